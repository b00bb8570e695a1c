//! Tests behavior specific to the typed API: types, errors and stores.

use std::time::Duration;

use ottla_streams::{
    Consumed, ErrorKind, KStream, KTable, KeyValueStore, Materialized, Processor, ProcessorContext,
    PunctuationType, Record, Result, SessionStore, SessionWindows, Stores, StreamsBuilder,
    StreamsConfig, TimeWindows, TopologyTestDriver, VersionedKeyValueStore, Window, WindowStore,
    timestamp_extractor,
};

fn config() -> StreamsConfig {
    StreamsConfig::new([("application.id", "test")])
}

/// Creates a test driver for steps that read the topic `in`.
fn driver(
    config: &StreamsConfig,
    steps: impl FnOnce(&StreamsBuilder) -> Result<()>,
) -> Result<TopologyTestDriver> {
    let builder = StreamsBuilder::new(config);
    steps(&builder)?;
    TopologyTestDriver::new(&builder.build()?, config, 0)
}

#[test]
fn build_returns_the_first_step_error() {
    let builder = StreamsBuilder::new(&config());
    let stream: KStream<String, String> = builder.stream("in");
    stream
        .named("no name!")
        .filter(|_, _| true)
        .named("nor this!")
        .to_table()
        .to_stream()
        .to("out");
    let error = builder.build().err().expect("illegal names should be rejected");
    assert_eq!(error.kind(), ErrorKind::Topology);
    assert!(error.message().contains("no name!"), "{error}");
}

#[test]
fn rejected_settings_come_out_of_build() {
    let config = StreamsConfig::new([("application.id", "a"), ("topology.optimization", "most")]);
    let error = StreamsBuilder::new(&config)
        .build()
        .err()
        .expect("an unknown optimization should be rejected");
    assert_eq!(error.kind(), ErrorKind::Config);
}

#[test]
fn null_keys_fail_when_passed_to_a_typed_function() -> Result<()> {
    let driver = driver(&config(), |builder| {
        let stream: KStream<String, String> = builder.stream("in");
        stream.map_values(str::to_uppercase).to("values");
        stream.filter(|key, _| key.is_empty()).to("keys");
        Ok(())
    })?;
    let input = driver.create_input_topic::<Option<String>, String>("in");
    let error = input.pipe_input(None, "a").expect_err("the filter should fail on a null key");
    let cause = error.cause().expect("a cause");
    assert_eq!(cause.kind(), ErrorKind::NullPointer);
    assert!(cause.message().contains("Option<String>"), "{cause}");
    Ok(())
}

#[test]
fn errors_of_functions_reach_the_handler() -> Result<()> {
    let mut config = config();
    config.set(
        "processing.exception.handler",
        "org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler",
    );
    config.set("errors.dead.letter.queue.topic.name", "failed");
    let driver = driver(&config, |builder| {
        let stream: KStream<String, String> = builder.stream("in");
        stream.map_values(|value| value.parse::<i64>()).to("out");
        Ok(())
    })?;
    let input = driver.create_input_topic::<String, String>("in");
    ["1", "one", "2"].iter().try_for_each(|value| input.pipe_input("k", value))?;
    let output = driver.create_output_topic::<String, i64>("out");
    assert_eq!(output.read_values_to_list()?, [1, 2]);
    let failed = driver.create_output_topic::<String, String>("failed").read_record()?;
    assert_eq!(failed.value, "one");
    let message = failed.headers.iter().find(|(name, _)| name == "__streams.errors.message");
    let message = message.and_then(|(_, message)| message.clone()).expect("a message");
    assert_eq!(&message[..], b"invalid digit found in string");
    Ok(())
}

#[test]
fn extracted_timestamps_choose_windows() -> Result<()> {
    let driver = driver(&config(), |builder| {
        let timestamps = timestamp_extractor::<String, i64>(|_, value, _| value);
        let consumed =
            Consumed { timestamp_extractor: Some(timestamps), ..Consumed::named("source") };
        builder
            .stream_with::<String, i64>("in", consumed)
            .group_by_key()
            .windowed_by(TimeWindows::of_size_with_no_grace(10)?)
            .count_with(Materialized::named("counts"));
        Ok(())
    })?;
    let input = driver.create_input_topic::<String, i64>("in");
    [1, 5, 12].iter().try_for_each(|value| input.pipe_input("k", *value))?;
    let mut stores = driver.stores();
    let mut counts: WindowStore<String, i64> = stores.get_state_store("counts")?;
    assert_eq!(counts.fetch("k", 0)?, Some(2));
    assert_eq!(counts.fetch_range("k", 0, 10)?, [(0, 2), (10, 1)]);
    let all = counts.all()?;
    assert_eq!((&all[1].0.key[..], all[1].0.window), ("k", Window { start: 10, end: 20 }));
    Ok(())
}

#[test]
fn joins_by_foreign_key_follow_the_partitioners_of_their_tables() -> Result<()> {
    let outcome = |partitions: &'static [i32]| {
        let driver = driver(&config(), |builder| {
            let orders: KTable<String, String> = builder.table("orders");
            let customers: KTable<String, String> = builder.table("customers");
            let customers = customers.partitioned_by(move |_, name, _| {
                (name == "ann").then(|| partitions.iter().copied().collect())
            });
            let pair = |order: &str, customer: &str| format!("{order}+{customer}");
            orders.join_foreign_key(&customers, str::to_owned, pair).to_stream().to("out");
            Ok(())
        })?;
        driver.create_input_topic::<String, String>("customers").pipe_input("ann", "Ann")?;
        driver.create_input_topic::<String, String>("orders").pipe_input("1", "ann")?;
        driver.create_output_topic::<String, String>("out").read_values_to_list()
    };
    assert_eq!(outcome(&[0])?, ["ann+Ann"]);
    let error = outcome(&[0, 1]).expect_err("a subscription must go to exactly one partition");
    assert!(format!("{error:?}").contains("should be a singleton set"), "{error:?}");
    Ok(())
}

/// Counts values in several stores and forwards the counts on punctuation.
struct Counter;

impl Processor<String, i64, String, i64> for Counter {
    fn init(&mut self, context: &mut ProcessorContext<'_, String, i64>) -> Result<()> {
        let minute = Duration::from_secs(60);
        context.schedule(minute, PunctuationType::WallClockTime, |context, now| {
            let mut sums: KeyValueStore<String, i64> = context.get_state_store("sums")?;
            let sums = sums.all()?.into_iter();
            sums.map(|(key, sum)| Record::new(key, sum, now))
                .try_for_each(|record| context.forward(record))
        })?;
        Ok(())
    }

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, String, i64>,
        record: Record<String, i64>,
    ) -> Result<()> {
        let mut sums: KeyValueStore<String, i64> = context.get_state_store("sums")?;
        let sum = sums.get(record.key())?.unwrap_or(0) + record.value();
        sums.put(record.key(), sum)?;
        let mut history: VersionedKeyValueStore<String, i64> =
            context.get_state_store("history")?;
        history.put(record.key(), sum, record.timestamp())
    }
}

#[test]
fn processors_use_stores_and_the_clock() -> Result<()> {
    let driver = driver(&config(), |builder| {
        let sums = Stores::in_memory_key_value_store("sums");
        let history = Stores::persistent_versioned_key_value_store("history", 1000)?;
        builder
            .add_state_store(&Stores::timestamped_builder_of::<String, i64>(sums))
            .add_state_store(&Stores::builder_of::<String, i64>(history));
        builder.stream::<String, i64>("in").process(|| Counter, &["sums", "history"]).to("out");
        Ok(())
    })?;
    let input = driver.create_input_topic::<String, i64>("in");
    input.pipe_input_at("a", 1, 10)?;
    input.pipe_input_at("a", 2, 20)?;
    let output = driver.create_output_topic::<String, i64>("out");
    assert!(output.is_empty());
    driver.advance_wall_clock_time(Duration::from_secs(60))?;
    let record = output.read_record()?;
    assert_eq!((&record.key[..], record.value, record.timestamp), ("a", 3, 60_000));
    let mut stores = driver.stores();
    let mut sums: KeyValueStore<String, i64> = stores.get_state_store("sums")?;
    assert_eq!(sums.get_with_timestamp("a")?.map(|row| (row.value, row.timestamp)), Some((3, 20)));
    let mut history: VersionedKeyValueStore<String, i64> = stores.get_state_store("history")?;
    assert_eq!(history.get_as_of("a", 15)?.map(|version| version.value), Some(1));
    Ok(())
}

#[test]
fn grouping_drops_null_keys() -> Result<()> {
    let driver = driver(&config(), |builder| {
        let stream: KStream<Option<String>, i64> = builder.stream("in");
        stream
            .group_by_key()
            .windowed_by(SessionWindows::of_inactivity_gap_with_no_grace(10)?)
            .reduce_with(|left, right| left + right, Materialized::named("sums"));
        Ok(())
    })?;
    let input = driver.create_input_topic::<Option<String>, i64>("in");
    input.pipe_input(None, 1)?;
    input.pipe_input(Some("a"), 2)?;
    input.pipe_input_at(Some("a"), 3, 7)?;
    assert_eq!(driver.dropped_records(), 1);
    let mut stores = driver.stores();
    let mut sums: SessionStore<String, i64> = stores.get_state_store("sums")?;
    assert_eq!(sums.fetch_session("a", Window { start: 0, end: 7 })?, Some(5));
    Ok(())
}
