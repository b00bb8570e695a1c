//! A Streams application with every kind of state store. The stored state depends on this topology,
//! so it must not change.

use std::path::Path;
use std::time::Duration;

use ottla_streams::{
    BufferConfig, JoinWindows, KStream, KTable, KafkaStreams, Materialized, Result, State,
    StoreType, StreamsBuilder, StreamsConfig, Suppressed, TimeWindows,
};

use crate::harness::wait::WAIT_TIMEOUT;

/// Topics that the application reads: amounts by customer, payments, and names.
pub const INPUTS: [&str; 3] = ["orders", "payments", "names"];
/// Topics that the application writes.
pub const OUTPUTS: [&str; 5] = ["totals", "amounts", "closed", "named", "paid"];

const TEN_SECONDS: Duration = Duration::from_secs(10);

/// Starts the application with its state in `directory`, and waits until it is running.
pub async fn start(servers: &str, directory: &Path) -> KafkaStreams {
    let directory = directory.display().to_string();
    let config = StreamsConfig::new([
        ("application.id", "shop"),
        ("bootstrap.servers", servers),
        ("state.dir", &directory),
        ("commit.interval.ms", "100"),
        ("statestore.cache.max.bytes", "0"),
    ]);
    let builder = StreamsBuilder::new(&config);
    steps(&builder).expect("valid steps");
    let streams = KafkaStreams::new(&builder.build().expect("the config is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    let running = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running)).await;
    running.expect("should not time out").expect("the process is running");
    streams
}

fn steps(builder: &StreamsBuilder) -> Result<()> {
    let orders: KStream<String, i64> = builder.stream("orders");
    let payments: KStream<String, i64> = builder.stream("payments");
    let names: KTable<String, String> = builder.table("names");

    // A persistent store.
    let total = |_: &str, amount: i64, total: i64| total + amount;
    let totals = orders.group_by_key().aggregate_with(|| 0, total, Materialized::named("totals"));
    totals.to_stream().to("totals");

    // An in-memory store, downstream of a repartition topic.
    let in_memory =
        Materialized { store_type: Some(StoreType::InMemory), ..Materialized::named("amounts") };
    let amounts = orders.group_by(|_, amount| amount.to_string()).count_with(in_memory);
    amounts.to_stream().to("amounts");

    // A persistent window store, whose final counts are suppressed in memory.
    orders
        .group_by_key()
        .windowed_by(TimeWindows::of_size_with_no_grace(TEN_SECONDS)?)
        .count()
        .suppress(Suppressed::until_window_closes(BufferConfig::unbounded())?)
        .to_stream_with_key(|key, _| format!("{}@{}", key.key, key.window.start))
        .to("closed");

    orders.join_table(&names, |amount, name| format!("{name} {amount}")).to("named");
    let windows = JoinWindows::of_time_difference_with_no_grace(TEN_SECONDS)?;
    orders.join(&payments, |amount, paid| format!("{amount} {paid}"), windows).to("paid");
    Ok(())
}
