//! The company's Streams application. It runs as a separate process, by invoking a single test
//! function of this binary.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Bytes;
use ottla_serializers::{Deserializer, Field, RegistryClient, RegistryClientConfig};
use ottla_streams::{
    BufferConfig, Json, KStream, KTable, KafkaStreams, Result, State, StreamsBuilder,
    StreamsConfig, Suppressed, TimeWindows, TopicSelection,
};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::harness::process::Process;
use crate::harness::records::Settings;
use crate::harness::wait::WAIT_TIMEOUT;

/// Length of the windows in which orders are counted.
pub const WINDOW_MS: i64 = 5_000;

/// Environment variables for the process's settings and the registry's address.
const SETTINGS: &str = "OTTLA_TEST_APPLICATION";
const REGISTRY: &str = "OTTLA_TEST_REGISTRY";

/// An order as the application reads it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i64,
}

/// Returns the application's process, with its state under `directory`.
pub fn process(directory: &Path) -> Process {
    let program = std::env::current_exe().expect("this program has a path");
    let mut process = Process::new("streams", directory, program);
    let test = ["life::application::runs_until_it_is_stopped", "--exact"];
    process.arguments = test.iter().chain(&["--nocapture"]).map(|&word| word.to_owned()).collect();
    process
}

/// Gives the process its settings.
pub fn configure(process: &mut Process, settings: &Settings, registry: &str) {
    let own = [
        ("application.id", "company"),
        ("state.dir", "state"),
        ("processing.guarantee", "exactly_once_v2"),
        ("replication.factor", "3"),
        ("session.timeout.ms", "3000"),
        ("heartbeat.interval.ms", "500"),
        // Shorter than an outage.
        ("producer.delivery.timeout.ms", "6000"),
        ("producer.request.timeout.ms", "3000"),
        ("request.timeout.ms", "3000"),
    ];
    let own = own.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let lines = settings.iter().chain(&own).map(|(key, value)| format!("{key}={value}\n"));
    process.environment = vec![
        (SETTINGS, lines.collect()),
        (REGISTRY, registry.to_owned()),
        ("RUST_BACKTRACE", "0".to_owned()),
    ];
}

/// Returns whether the last state that the process printed is `RUNNING`.
pub fn is_in_running_state(process: &Process) -> bool {
    let output = process.output();
    output.lines().rev().find_map(|line| line.strip_prefix("state ")) == Some("RUNNING")
}

fn steps(builder: &StreamsBuilder, orders: Reader) -> Result<()> {
    let orders: KStream<String, Json<Order>> =
        builder.stream::<String, Bytes>("orders").map_values(move |order| orders.read(order));
    let customers: KTable<String, String> = builder.table("customers");
    orders.join_table(&customers, |order, name| format!("{} {name}", order.id)).to("named");
    orders
        .group_by_key()
        .windowed_by(TimeWindows::of_size_with_no_grace(WINDOW_MS)?)
        .count()
        .suppress(Suppressed::until_window_closes(BufferConfig::unbounded())?)
        .to_stream_with_key(|key, _| format!("{}@{}", key.key, key.window.start))
        .map_values(|count| count.map(|count| count.to_string()))
        .to("closed");
    let visits: KStream<String, String> =
        builder.stream(TopicSelection::Pattern("visits-.*".to_owned()));
    let visits = visits.group_by_key().count().to_stream();
    visits.map_values(|count| count.map(|count| count.to_string())).to("visited");
    Ok(())
}

/// Reads orders using their writer schemas.
struct Reader {
    deserializer: Deserializer,
    runtime: Runtime,
}

impl Reader {
    fn new(registry: &str) -> Reader {
        let registry =
            RegistryClient::new(RegistryClientConfig::new(registry)).expect("the config is valid");
        let deserializer = Deserializer::new(Arc::new(registry), Field::Value);
        Reader { deserializer, runtime: Runtime::new().expect("the runtime starts") }
    }

    /// Decodes an order. The lookup of a new schema is retried until the registry responds.
    fn read(&self, order: &Bytes) -> Json<Order> {
        let read = async {
            let mut attempts = tokio::time::interval(Duration::from_millis(200));
            loop {
                attempts.tick().await;
                match self.deserializer.deserialize("orders", order).await {
                    Ok(order) => break Json(order),
                    Err(error) => println!("an order waits for its schema: {error}"),
                }
            }
        };
        // The caller is on another runtime, where `block_on` is not allowed.
        std::thread::scope(|scope| {
            scope.spawn(|| self.runtime.block_on(read)).join().expect("an order")
        })
    }
}

#[test]
fn runs_until_it_is_stopped() {
    // The company test starts this function as a separate process.
    let Ok(settings) = std::env::var(SETTINGS) else {
        println!("skipped: this is the entry point of a process that another test starts");
        return;
    };
    let levels = std::env::var("OTTLA_LOG")
        .ok()
        .and_then(|levels| levels.parse::<Targets>().ok())
        .unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let lines = tracing_subscriber::fmt::layer().with_ansi(false);
    tracing_subscriber::registry().with(lines).with(levels).init();
    let registry = std::env::var(REGISTRY).expect("an address");
    let config = StreamsConfig::new(settings.lines().filter_map(|line| line.split_once('=')));
    let builder = StreamsBuilder::new(&config);
    steps(&builder, Reader::new(&registry)).expect("valid steps");
    let topology = builder.build().expect("a valid topology");
    let runtime = Runtime::new().expect("the runtime starts");
    runtime.block_on(async {
        let streams = KafkaStreams::new(&topology, config).expect("the config is valid");
        streams.set_state_listener(|state, _| println!("state {state}")).expect("the instance has not been started yet");
        let mut stop = signal(SignalKind::terminate()).expect("signals can be caught");
        streams.start().expect("startup succeeds");
        tokio::select! {
            ended = streams.wait_for(State::NotRunning) => panic!("the application stopped unexpectedly: {ended:?}"),
            _ = stop.recv() => assert!(streams.close(WAIT_TIMEOUT).await, "the application should close in time"),
        }
    });
}
