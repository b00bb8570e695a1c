//! The topologies from `Golden.java`, written with the typed API.

use std::time::Duration;

use ottla_streams::{
    BufferConfig, Consumed, EmitStrategy, Error, FixedKeyProcessor, FixedKeyProcessorContext,
    FixedKeyRecord, GlobalKTable, Grouped, JoinWindows, Joined, KStream, KTable, KeyValueStore,
    Materialized, Printed, Processor, ProcessorContext, Produced, Record, Repartitioned, Result,
    SessionWindows, SlidingWindows, StoreContext, Stores, StreamJoined, StreamsBuilder, Suppressed,
    TimeWindows,
};

const SECOND: Duration = Duration::from_secs(1);

/// A scenario's name, steps and input topics.
pub type Scenario = (&'static str, fn(&StreamsBuilder) -> Result<()>, &'static [&'static str]);

pub const SCENARIOS: [Scenario; 11] = [
    ("word count", word_count, &["lines"]),
    ("steps", steps, &["in-1", "in-2"]),
    ("windows", windows, &["in"]),
    ("stream joins", stream_joins, &["left", "right"]),
    ("table joins", table_joins, &["table-1", "table-2"]),
    ("transformed", transformed, &["table-1", "table-2", "in"]),
    ("grouped table", grouped_table, &["table"]),
    ("enriched", enriched, &["table-1", "in", "table-2"]),
    ("cogrouped", cogrouped, &["in-1", "in-2"]),
    ("processors", processors, &["in"]),
    ("names", names, &["in", "table"]),
];

fn number(text: &str) -> i64 {
    text.parse().expect("expected numeric input")
}

/// Joins two strings with a plus sign.
fn pair(left: &str, right: &str) -> String {
    format!("{left}+{right}")
}

/// Like `pair`, but writes a missing side as `null`, as Java does.
fn pair_or_null(left: Option<&str>, right: Option<&str>) -> String {
    pair(left.unwrap_or("null"), right.unwrap_or("null"))
}

fn word_count(builder: &StreamsBuilder) -> Result<()> {
    let lines: KStream<String, String> = builder.stream("lines");
    lines
        .flat_map_values(|line| {
            format!("Word{line} ALL").to_lowercase().split(' ').map(str::to_owned).collect()
        })
        .group_by(|_, word| word.to_owned())
        .count_with(Materialized::named("counts"))
        .to_stream()
        .to("out");
    Ok(())
}

fn steps(builder: &StreamsBuilder) -> Result<()> {
    let lines: KStream<String, String> = builder.stream(["in-1", "in-2"]);
    let numbers = lines
        .filter(|_, value| value != "0")
        .filter_not(|_, value| value == "1")
        .map_values(|value| value.parse::<i64>());
    numbers
        .peek(|_, _| {})
        .map(|key, value| (value, key.to_owned()))
        .flat_map(|number, text| vec![(text.to_owned(), number), (format!("{text}!"), number + 1)])
        .to("out-pairs");
    let mut split = numbers.split();
    let high = split.branch(|_, value| value > 6);
    let middle = split.branch(|_, value| value > 4);
    let low = split.default_branch();
    high.to("out-high");
    middle.merge(&low).to("out-low");
    lines.select_key(|_, value| value.to_owned()).repartition().to("out-by-value");
    let again = Repartitioned { number_of_partitions: Some(1), ..Repartitioned::named("again") };
    lines
        .select_key(|_, value| value.to_owned())
        .repartition_with(again)
        .flat_map_values_with_key(|key, value| vec![key.to_owned(), value.to_owned()])
        .to_extracted(|_, _, metadata| {
            format!("out-{}", metadata.topic.as_ref().map_or(0, |topic| topic.len()))
        });
    lines.map_values_with_key(|key, value| format!("{key}{value}")).print(Printed::to(|_| {}));
    lines.for_each(|_, _| {});
    Ok(())
}

fn windows(builder: &StreamsBuilder) -> Result<()> {
    let lines: KStream<String, String> = builder.stream("in");
    let grouped = lines.map_values(number).group_by_key();
    grouped
        .windowed_by(TimeWindows::of_size_and_grace(2 * SECOND, 3 * SECOND)?)
        .count()
        .to_stream()
        .to("out-tumbling");
    grouped
        .windowed_by(TimeWindows::of_size_with_no_grace(4 * SECOND)?.advance_by(SECOND)?)
        .reduce(|left, right| left + right)
        .to_stream()
        .to("out-hopping");
    grouped
        .windowed_by(SlidingWindows::of_time_difference_and_grace(SECOND, SECOND)?)
        .aggregate(|| 0_i64, |_, value, sum| sum + value)
        .to_stream()
        .to("out-sliding");
    grouped
        .windowed_by(SessionWindows::of_inactivity_gap_and_grace(SECOND, SECOND)?)
        .aggregate(|| 0_i64, |_, value, sum| sum + value, |_, left, right| left + right)
        .to_stream()
        .to("out-sessions");
    grouped
        .windowed_by(TimeWindows::of_size_and_grace(SECOND, SECOND)?)
        .count()
        .suppress(Suppressed::until_window_closes(BufferConfig::unbounded())?)
        .to_stream_with_key(|windowed, _| format!("{}{}", windowed.key, windowed.window.start))
        .to("out-final");
    grouped
        .windowed_by(TimeWindows::of_size_with_no_grace(SECOND)?)
        .emit_strategy(EmitStrategy::OnWindowClose)
        .count_with(Materialized::named("closed"))
        .to_stream()
        .to("out-closed");
    Ok(())
}

fn stream_joins(builder: &StreamsBuilder) -> Result<()> {
    let left: KStream<String, String> = builder.stream("left");
    let right: KStream<String, String> = builder.stream("right");
    let windows = JoinWindows::of_time_difference_and_grace(SECOND, 2 * SECOND)?;
    left.join_with_key(&right, |key, first, second| format!("{key}{first}{second}"), windows)
        .to("out-inner");
    left.left_join(&right, |first, second| pair_or_null(Some(first), second), windows)
        .to("out-left");
    left.outer_join_with(&right, pair_or_null, windows.before(0)?, StreamJoined::named("both"))
        .to("out-outer");
    Ok(())
}

fn table_joins(builder: &StreamsBuilder) -> Result<()> {
    let first: KTable<String, String> = builder.table("table-1");
    let second: KTable<String, String> =
        builder.table_with("table-2", Consumed::default(), Materialized::named("two"));
    let left = |first: &str, second: Option<&str>| pair_or_null(Some(first), second);
    first.join(&second, pair).to_stream().to("out-inner");
    first.left_join_with(&second, left, Materialized::named("joined")).to_stream().to("out-left");
    first.outer_join(&second, pair_or_null).to_stream().to("out-outer");
    first
        .join_foreign_key(&second, |value| format!("k{}", number(value) % 4), pair)
        .to_stream()
        .to("out-foreign");
    first
        .left_join_foreign_key(&second, |value| (value != "7").then(|| format!("k{value}")), left)
        .to_stream()
        .to("out-foreign-left");
    Ok(())
}

fn transformed(builder: &StreamsBuilder) -> Result<()> {
    let names: KTable<String, String> =
        builder.table_with("table-2", Consumed::default(), Materialized::named("names"));
    let store = names.queryable_store_name().expect("the table has a store").to_owned();
    let table: KTable<String, String> = builder.table("table-1");
    let lookup = move |context: &mut StoreContext<'_>, _: &str, value: Option<&str>| {
        let Some(value) = value else { return Ok(None) };
        let mut names: KeyValueStore<String, String> = context.get_state_store(&store)?;
        let name = names.get(&format!("k{value}"))?;
        Ok::<_, Error>(Some(pair_or_null(Some(value), name.as_deref())))
    };
    let named = table.transform_values(lookup.clone(), &["names"]);
    named.to_stream().to("out-named");
    let kept = table.transform_values_with(lookup, &["names"], Materialized::named("kept"));
    builder
        .stream::<String, String>("in")
        .join_table(&kept, |value, row| format!("{value}/{row}"))
        .to("out-joined");
    named
        .group_by(|_, value| (value.to_owned(), value.to_owned()))
        .count()
        .to_stream()
        .to("out-count");
    Ok(())
}

fn grouped_table(builder: &StreamsBuilder) -> Result<()> {
    let table: KTable<String, String> = builder.table("table");
    let grouped = table
        .filter(|_, value| value != "3")
        .map_values_with(number, Materialized::named("numbers"))
        .group_by(|_, value| (format!("odd{}", value % 2), value));
    grouped.count().to_stream().to("out-count");
    grouped.reduce(|sum, value| sum + value, |sum, value| sum - value).to_stream().to("out-sum");
    grouped
        .aggregate(
            String::new,
            |_, value, all| format!("{all}+{value}"),
            |_, value, all| format!("{all}-{value}"),
        )
        .to_stream()
        .to("out-all");
    Ok(())
}

fn enriched(builder: &StreamsBuilder) -> Result<()> {
    let stream: KStream<String, String> = builder.stream("in");
    let table: KTable<String, String> = builder.table("table-1");
    let store = Stores::persistent_versioned_key_value_store("versions", 60_000)?;
    let versioned = Materialized { store_supplier: Some(store), ..Materialized::default() };
    let versioned: KTable<String, String> =
        builder.table_with("table-2", Consumed::default(), versioned);
    let global: GlobalKTable<String, String> = builder.global_table("global");
    let left = |first: &str, second: Option<&str>| pair_or_null(Some(first), second);
    stream.join_table(&table, pair).to("out-inner");
    stream.left_join_table(&table, left).to("out-left");
    stream.select_key(|_, value| format!("k{value}")).join_table(&table, pair).to("out-rekeyed");
    let with_grace = Joined { grace_period: Some(2000), ..Joined::named("patient") };
    stream.join_table_with(&versioned, pair, with_grace).to("out-versioned");
    stream.left_join_global_table(&global, |_, value| value.to_owned(), left).to("out-global");
    stream.to_table_with(Materialized::named("newest")).to_stream().to("out-newest");
    Ok(())
}

fn cogrouped(builder: &StreamsBuilder) -> Result<()> {
    let first = builder.stream::<String, String>("in-1").group_by_key();
    let second = builder.stream::<String, String>("in-2").group_by(|key, _| key.to_owned());
    let both = first
        .cogroup(|_, value, all: String| format!("{all}+{value}"))
        .cogroup(&second, |_, value, all| format!("{all}*{value}"));
    both.aggregate(String::new).to_stream().to("out-all");
    both.windowed_by(TimeWindows::of_size_with_no_grace(5 * SECOND)?)
        .aggregate(String::new)
        .to_stream()
        .to("out-windows");
    both.windowed_by(SessionWindows::of_inactivity_gap_with_no_grace(SECOND)?)
        .aggregate(String::new, |_, left, right| format!("{left}{right}"))
        .to_stream()
        .to("out-sessions");
    Ok(())
}

/// Forwards a record only if its value differs from the previous value for the same key.
struct Changes;

impl Processor<String, String, String, i64> for Changes {
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, String, i64>,
        record: Record<String, String>,
    ) -> Result<()> {
        let mut last: KeyValueStore<String, i64> = context.get_state_store("last")?;
        let value = number(record.value()) / 4;
        if last.get(record.key())? == Some(value) {
            return Ok(());
        }
        last.put(record.key(), value)?;
        let timestamp = record.timestamp() + 1;
        context.forward(record.with_value(value).with_timestamp(timestamp))
    }
}

struct Offsets;

impl FixedKeyProcessor<String, String, String> for Offsets {
    fn process(
        &mut self,
        context: &mut FixedKeyProcessorContext<'_, String, String>,
        record: FixedKeyRecord<String, String>,
    ) -> Result<()> {
        let offset = context.record_metadata().map_or(-1, |metadata| metadata.offset);
        let value = format!("{}@{offset}", record.value());
        context.forward(record.with_value(value))
    }
}

fn processors(builder: &StreamsBuilder) -> Result<()> {
    let last = Stores::builder_of::<String, i64>(Stores::in_memory_key_value_store("last"));
    builder.add_state_store(&last);
    let stream: KStream<String, String> = builder.stream("in");
    stream.process(|| Changes, &["last"]).to("out-changes");
    stream.process_values(|| Offsets, &[]).to("out-offsets");
    Ok(())
}

fn names(builder: &StreamsBuilder) -> Result<()> {
    let stream: KStream<String, String> = builder.stream_with("in", Consumed::named("source"));
    let table: KTable<String, String> =
        builder.table_with("table", Consumed::named("rows"), Materialized::default());
    stream
        .named("everything")
        .filter(|_, _| true)
        .named("louder")
        .map_values(|value| format!("{value}!"))
        .group_by_with(|_, value| value.to_owned(), Grouped::named("by-value"))
        .windowed_by(TimeWindows::of_size_with_no_grace(SECOND)?)
        .named("counted")
        .count_with(Materialized::named("counts"))
        .named("updates")
        .to_stream()
        .to_with("out-counts", Produced::named("sink"));
    let mut split = stream.named("split-").split();
    let long = split.named("long").branch(|_, value| value.len() > 1);
    let short = split.named("short").default_branch();
    let join = |value: &str, row: &str| format!("{value}{row}");
    short.join_table_with(&table, join, Joined::named("enriched")).to("out-joined");
    long.named("merged").merge(&stream).to("out-merged");
    let queried = table.named("asked").map_values(|value| format!("{value}?"));
    table.named("twice").join(&queried, join).named("twice-updates").to_stream().to("out-twice");
    Ok(())
}
