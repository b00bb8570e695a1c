//! A node and a standalone worker for connector tests, with helpers that write and read string
//! records.

use std::cell::RefCell;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use ottla_client::consumer::OffsetReset;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::harness::wait::retry;

/// The timeout when waiting for a condition. After an outage, a task may back off for over 30
/// seconds.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Settings that make a killed worker drop out of its groups quickly.
const WORKER: [&str; 2] =
    ["consumer.session.timeout.ms=6000", "consumer.heartbeat.interval.ms=200"];

pub const STRING_CONVERTERS: &str = "key.converter=org.apache.kafka.connect.storage.StringConverter
    value.converter=org.apache.kafka.connect.storage.StringConverter";
pub const DEAD_LETTERS: &str = "errors.tolerance=all
    errors.deadletterqueue.topic.name=dead
    errors.deadletterqueue.topic.replication.factor=1
    errors.deadletterqueue.context.headers.enable=true";

pub struct Platform {
    worker: Option<Worker>,
    pub node: Node,
    /// Connector names and configurations, which are resubmitted to a new worker.
    connectors: RefCell<Vec<(String, String)>>,
    directory: TempDir,
    runtime: Runtime,
}

impl Platform {
    /// Starts a node and a worker, and creates single-partition topics.
    pub fn start(topics: &[&str]) -> Platform {
        let mut platform = Platform {
            worker: None,
            node: Node::start_with(&["group.min.session.timeout.ms=100"]),
            connectors: RefCell::default(),
            directory: TempDir::new().expect("temp dir is created"),
            runtime: Runtime::new().expect("the runtime starts"),
        };
        topics.iter().for_each(|topic| platform.runtime.block_on(platform.node.create(topic, 1)));
        platform.start_worker();
        platform
    }

    pub fn worker(&self) -> &Worker {
        self.worker.as_ref().expect("the worker runs")
    }

    /// Kills the worker with SIGKILL.
    pub fn kill_worker(&mut self) {
        self.worker = None;
    }

    pub fn start_worker(&mut self) {
        self.start_worker_with(&[]);
    }

    /// Starts the worker with further settings.
    pub fn start_worker_with(&mut self, settings: &[&str]) {
        let settings = [&WORKER, settings].concat();
        self.worker = Some(Worker::start(&self.node, self.directory.path(), &settings, &[]));
        self.connectors.take().iter().for_each(|(name, lines)| self.configure(name, lines));
    }

    /// Creates or reconfigures a connector from `KEY=VALUE` lines.
    pub fn configure(&self, name: &str, lines: &str) {
        let path = format!("/connectors/{name}/config");
        let (status, response) = self.worker().send("PUT", &path, Some(&json(name, lines)));
        assert!(status < 300, "{response}");
        self.connectors.borrow_mut().push((name.to_owned(), lines.to_owned()));
    }

    /// Writes keys and values; an empty value is a tombstone.
    pub fn write<T: ToString>(&self, topic: &str, records: impl IntoIterator<Item = (T, T)>) {
        self.send(records.into_iter().map(|(key, value)| {
            let record = ProducerRecord::new(topic, value.to_string()).with_key(key.to_string());
            ProducerRecord {
                value: record.value.clone().filter(|value| !value.is_empty()),
                ..record
            }
        }));
    }

    pub fn send(&self, records: impl IntoIterator<Item = ProducerRecord>) {
        self.runtime.block_on(async {
            let producer = Producer::new(ProducerConfig::new(&self.node.address))
                .expect("the config is valid");
            for record in records {
                drop(producer.send(record).await.expect("the record is queued"));
            }
            producer.flush().await;
        });
    }

    /// Reads a topic from the beginning until the records satisfy `is_complete`.
    pub fn read(
        &self,
        topic: &str,
        is_complete: impl Fn(&[ConsumerRecord]) -> bool,
    ) -> Vec<ConsumerRecord> {
        self.runtime.block_on(async {
            let config = ConsumerConfig::new(&self.node.address, None);
            let config = ConsumerConfig { offset_reset: OffsetReset::Earliest, ..config };
            let mut consumer = Consumer::new(config).expect("the config is valid");
            let partitions = consumer.partitions_of(topic).await.expect("the server responds");
            consumer.assign(&partitions).await.expect("assign succeeds");
            let mut records = Vec::<ConsumerRecord>::new();
            let started_at = Instant::now();
            while !is_complete(&records) {
                let values: Vec<_> = records.iter().map(ConsumerRecord::value_str).collect();
                assert!(started_at.elapsed() < WAIT_TIMEOUT, "{topic} has only {values:?}");
                records.extend(
                    consumer.poll(Duration::from_millis(50)).await.expect("the poll succeeds"),
                );
            }
            records
        })
    }
}

/// Converts configuration lines to a JSON request body. The last value of a setting wins.
pub fn json(name: &str, lines: &str) -> String {
    let pairs: std::collections::BTreeMap<&str, &str> = lines
        .lines()
        .filter_map(|line| line.trim().split_once('='))
        .chain([("name", name)])
        .collect();
    Json::object(pairs.into_iter().map(|(key, value)| (key, Json::from(value)))).to_string()
}

/// Formats a record's headers as `KEY=VALUE`, one per line.
pub fn headers(record: &ConsumerRecord) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let lines = record.headers.iter().map(|header| {
        format!("{}={}\n", text(&header.key), text(header.value.as_deref().unwrap_or_default()))
    });
    lines.collect()
}

/// Waits until the result of `text` satisfies `holds`, and prints the last result on timeout.
#[track_caller]
pub fn until(mut text: impl FnMut() -> String, holds: impl Fn(&str) -> bool) -> String {
    retry(WAIT_TIMEOUT, || {
        let text = text();
        if holds(&text) { Ok(text) } else { Err(text) }
    })
}

/// Runs a program and returns its standard output, regardless of its exit status.
pub fn output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("the program runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the absolute path of a certificate, key or key store fixture.
pub fn fixture(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../security/fixtures");
    directory.join(name).display().to_string()
}
