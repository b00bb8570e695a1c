//! The same topologies as in `Instance.java`. Output topic names are prefixed with the application
//! ID.

use std::time::Duration;

use ottla_streams::{
    Error, ErrorKind, JoinWindows, KStream, KTable, Materialized, Result, SessionWindows,
    StreamsBuilder, TimeWindows,
};

const SECOND: Duration = Duration::from_secs(1);
/// Long enough that no record is dropped as late.
const GRACE: Duration = Duration::from_secs(24 * 3600);

/// Adds the named topology to `builder`.
pub fn add(name: &str, builder: &StreamsBuilder, application: &str) -> Result<()> {
    let output = |topic: &str| format!("{application}.{topic}");
    match name {
        "judged" => {
            counts(builder, &output)?;
            joins(builder, &output)
        }
        "filter-and-map" => {
            let input: KStream<String, String> = builder.stream("input");
            input
                .filter(|_, value| !value.ends_with('7'))
                .map(|key, value| (value.to_owned(), key.to_uppercase()))
                .to(&output("results"));
            Ok(())
        }
        "windowed-count" => {
            let input: KStream<String, String> = builder.stream("input");
            let counts = input
                .group_by_key()
                .windowed_by(TimeWindows::of_size_and_grace(60 * SECOND, GRACE)?);
            counts.count().to_stream().to(&output("results"));
            Ok(())
        }
        "stream-table-join" => {
            let input: KStream<String, String> = builder.stream("input");
            let rows: KTable<String, String> = builder.table("rows");
            input.join_table(&rows, |value, row| format!("{value}{row}")).to(&output("results"));
            Ok(())
        }
        "restore" => {
            let input: KStream<String, String> = builder.stream("input");
            input.group_by_key().count_with(Materialized::named("counts"));
            Ok(())
        }
        unknown => {
            let message = format!("there is no topology {unknown}");
            Err(Error::new(ErrorKind::IllegalArgument, message))
        }
    }
}

/// Counts words, and counts lines per time window and per session.
fn counts(builder: &StreamsBuilder, output: &impl Fn(&str) -> String) -> Result<()> {
    let text = |count: Option<i64>| count.map(|count| count.to_string());
    let lines: KStream<String, String> = builder.stream("lines");
    lines
        .flat_map_values(|line| line.split(' ').map(str::to_owned).collect())
        .group_by(|_, word| word.to_owned())
        .count_with(Materialized::named("words"))
        .to_stream()
        .map_values(text)
        .to(&output("words"));
    let by_key = lines.group_by_key();
    by_key
        .windowed_by(TimeWindows::of_size_and_grace(10 * SECOND, GRACE)?)
        .count()
        .to_stream_with_key(|key, _| format!("{}@{}", key.key, key.window.start))
        .map_values(text)
        .to(&output("windows"));
    by_key
        .windowed_by(SessionWindows::of_inactivity_gap_and_grace(5 * SECOND, GRACE)?)
        .count()
        .to_stream_with_key(|key, _| format!("{}@{}/{}", key.key, key.window.start, key.window.end))
        .map_values(text)
        .to(&output("sessions"));
    Ok(())
}

/// Adds stream-stream, stream-table, table-table and foreign-key joins.
fn joins(builder: &StreamsBuilder, output: &impl Fn(&str) -> String) -> Result<()> {
    let clicks: KStream<String, String> = builder.stream("clicks");
    let searches: KStream<String, String> = builder.stream("searches");
    let customers: KTable<String, String> = builder.table("customers");
    let profiles: KTable<String, String> = builder.table("profiles");
    let orders: KTable<String, String> = builder.table("orders");
    let pair = |left: &str, right: &str| format!("{left}+{right}");
    clicks
        .join(&searches, pair, JoinWindows::of_time_difference_and_grace(2 * SECOND, GRACE)?)
        .to(&output("pairs"));
    clicks.join_table(&customers, pair).to(&output("enriched"));
    customers.join(&profiles, pair).to_stream().to(&output("profiles"));
    // An order's value starts with its customer.
    let customer = |order: &str| order.split(':').next().map(str::to_owned);
    orders.join_foreign_key(&customers, customer, pair).to_stream().to(&output("orders"));
    Ok(())
}
