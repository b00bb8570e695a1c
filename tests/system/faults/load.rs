//! The load during fault injection: an idempotent producer, a consumer group and a transactional
//! copier. Each record is a number.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use history::{Expect, Guarantee, check_records};
use ottla_client::{Bytes, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_streams::{ExceptionResponse, KStream, KafkaStreams, StreamsBuilder, StreamsConfig};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::harness::cluster::Cluster;
use crate::harness::wait::WAIT_TIMEOUT;

/// The input topic and its copy.
pub const TOPIC: &str = "written";
pub const COPY: &str = "copied";

/// Delay between produced records.
const SEND_INTERVAL: Duration = Duration::from_millis(4);

/// A producer, a group, and a copier.
pub struct Load {
    should_stop: Arc<AtomicBool>,
    written: JoinHandle<usize>,
    read: JoinHandle<Vec<Bytes>>,
    copier: Copier,
}

impl Load {
    pub fn start(runtime: &Runtime, cluster: &Cluster) -> Load {
        let _inside = runtime.enter();
        let servers = cluster.bootstrap();
        let should_stop = Arc::new(AtomicBool::new(false));
        let sent = Arc::new(AtomicUsize::new(0));
        let write = write(servers.clone(), Arc::clone(&should_stop), Arc::clone(&sent));
        let written = runtime.spawn(write);
        let read = runtime.spawn(read(servers.clone(), Arc::clone(&should_stop), sent));
        Load { should_stop, written, read, copier: Copier::start(&servers) }
    }

    /// Stops the load. Checks that the topic and its copy have every record exactly once and in
    /// order, and that the group has read them all.
    #[track_caller]
    pub fn finish(self, runtime: &Runtime, cluster: &Cluster) {
        self.should_stop.store(true, Ordering::Relaxed);
        let written = runtime.block_on(self.written).expect("every record was written");
        let read = runtime.block_on(self.read).expect("the group reads to the end");
        let check = |name, found: Vec<Bytes>| {
            let sent = (0..written).map(|number| (number.to_string().into(), Expect::Present));
            check_records(name, Guarantee::InOrder, sent, (0..).zip(found))
                .expect("the records match the writes");
        };
        check(TOPIC, cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC));
        check("the group", read);
        println!("{written} records, none lost, doubled or out of order");
        check(COPY, runtime.block_on(read_copy(&cluster.bootstrap(), written)));
        runtime.block_on(self.copier.streams.close(WAIT_TIMEOUT));
        println!("{written} records copied in transactions, each once");
    }
}

/// A program that copies the topic in transactions.
struct Copier {
    streams: KafkaStreams,
    _state: TempDir,
}

impl Copier {
    fn start(servers: &str) -> Copier {
        let state = tempfile::tempdir().expect("temp dir is created");
        let directory = state.path().display().to_string();
        let config = StreamsConfig::new([
            ("application.id", "copier"),
            ("bootstrap.servers", servers),
            ("state.dir", &directory),
            ("processing.guarantee", "exactly_once_v2"),
            ("commit.interval.ms", "300"),
        ]);
        let builder = StreamsBuilder::new(&config);
        let records: KStream<Option<String>, String> = builder.stream(TOPIC);
        records.to(COPY);
        let streams = KafkaStreams::new(&builder.build().expect("the config is valid"), config)
            .expect("the config is valid");
        let replace = |_: &ottla_streams::Error| ExceptionResponse::ReplaceThread;
        streams
            .set_uncaught_exception_handler(replace)
            .expect("the instance has not been started yet");
        streams.start().expect("startup succeeds");
        Copier { streams, _state: state }
    }
}

/// Reads the copy's committed values until there are `count` of them or the time is up.
async fn read_copy(servers: &str, count: usize) -> Vec<Bytes> {
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", servers),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
        ("group.id", "judges"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("a consumer");
    consumer.subscribe([COPY]).await.expect("subscribed");
    let mut values = Vec::new();
    let started_at = tokio::time::Instant::now();
    while values.len() < count && started_at.elapsed() < 2 * WAIT_TIMEOUT {
        let records = consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds");
        values.extend(records.into_iter().map(|record| record.value.expect("a value")));
    }
    consumer.close(WAIT_TIMEOUT).await.expect("close succeeds");
    values
}

/// Writes numbers until `should_stop` is set, and returns the count.
async fn write(servers: String, should_stop: Arc<AtomicBool>, sent: Arc<AtomicUsize>) -> usize {
    let properties = [
        ("bootstrap.servers", servers.as_str()),
        ("acks", "all"),
        ("enable.idempotence", "true"),
        ("reconnect.backoff.max.ms", "100"),
        ("linger.ms", "1"),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let config = ProducerConfig::from_properties(&BTreeMap::from(properties));
    let producer =
        Producer::new(config.expect("the config is valid").config).expect("the config is valid");
    let mut deliveries = Vec::new();
    let mut ticker = tokio::time::interval(SEND_INTERVAL);
    while !should_stop.load(Ordering::Relaxed) {
        let record = ProducerRecord::new(TOPIC, deliveries.len().to_string());
        deliveries.push(producer.send(record).await.expect("the record is queued"));
        ticker.tick().await;
    }
    let count = deliveries.len();
    for (number, delivery) in deliveries.into_iter().enumerate() {
        let written = delivery.await.expect("the write succeeds");
        // A duplicate may be acknowledged without the original's offset.
        assert!([-1, number as i64].contains(&written.offset), "{number}: {written:?}");
    }
    sent.store(count, Ordering::Release);
    producer.close(Duration::from_secs(30)).await.expect("close succeeds");
    count
}

/// Consumes in a group up to the last written record. Returns the values, except for those that
/// were redelivered after a fault.
async fn read(servers: String, should_stop: Arc<AtomicBool>, sent: Arc<AtomicUsize>) -> Vec<Bytes> {
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", servers.as_str()),
        ("group.id", "readers"),
        ("auto.offset.reset", "earliest"),
        ("auto.commit.interval.ms", "100"),
        ("reconnect.backoff.max.ms", "100"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("a consumer");
    consumer.subscribe([TOPIC]).await.expect("subscribed");
    let mut values = Vec::new();
    let mut next = 0;
    loop {
        for record in consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds") {
            if record.offset >= next {
                next = record.offset + 1;
                values.push(record.value.expect("a value"));
            }
        }
        let written = sent.load(Ordering::Acquire);
        if should_stop.load(Ordering::Relaxed) && written > 0 && next >= written as i64 {
            break;
        }
    }
    consumer.close(Duration::from_secs(30)).await.expect("close succeeds");
    values
}
