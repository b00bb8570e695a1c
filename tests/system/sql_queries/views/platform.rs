//! A cluster with separate SQL servers, and a producer.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Consumer, ConsumerConfig, ConsumerRecord, Producer, ProducerConfig, ProducerRecord,
};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::harness::apache_kafka;
use crate::harness::child::ChildProcess;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::sql_queries::postgres::POSTGRES_PORT;
use crate::sql_queries::server::SQL_PORT;

const POLL_TIMEOUT: Duration = Duration::from_millis(20);
const LOG_SETTINGS: &str = "log.retention.ms=-1\nlog.cleaner.backoff.ms=500\n";

pub struct Platform<Brokers = Cluster> {
    pub servers: Vec<Service>,
    producer: Producer,
    runtime: Runtime,
    bootstrap: String,
    pub cluster: Brokers,
}

impl Platform {
    pub fn start(brokers: usize, servers: u16) -> Self {
        let replicas = brokers.min(3);
        let settings = format!(
            "default.replication.factor={replicas}\noffsets.topic.replication.factor={replicas}\n\
             transaction.state.log.replication.factor={replicas}\ntransaction.state.log.min.isr=1\n\
             {LOG_SETTINGS}"
        );
        let cluster = Cluster::start(brokers, Voters::Configured, &settings);
        let bootstrap = cluster.bootstrap();
        let servers = start_servers(cluster.setup(1), &bootstrap, servers);
        Self::new(cluster, bootstrap, servers)
    }
}

impl Platform<(ChildProcess, Setup)> {
    /// Starts two SQL servers beside Apache Kafka.
    pub fn on_apache_kafka() -> Self {
        let setup = Setup::new();
        let (kafka, bootstrap) = apache_kafka::start(setup.directory(), |own| own + LOG_SETTINGS);
        let servers = start_servers(&setup, &bootstrap, 2);
        Self::new((kafka, setup), bootstrap, servers)
    }
}

fn start_servers(setup: &Setup, bootstrap: &str, count: u16) -> Vec<Service> {
    let start = |number: u16| {
        let address = SocketAddrV4::new(*setup.address().ip(), SQL_PORT + number);
        let postgres = SocketAddrV4::new(*address.ip(), POSTGRES_PORT + number);
        let settings = format!(
            "bootstrap.servers={bootstrap}\nksql.streams.state.dir=state\n\
             ottla.sql.postgres.listener={postgres}\n"
        );
        let directory = setup.directory().join(format!("sql-{number}"));
        let mut server = Service::sql(&directory, address, &settings);
        server.start();
        server
    };
    (1..=count).map(start).collect()
}

impl<Brokers> Platform<Brokers> {
    fn new(cluster: Brokers, bootstrap: String, servers: Vec<Service>) -> Self {
        let runtime = Runtime::new().expect("the runtime starts");
        let producer = runtime.block_on(async { Producer::new(ProducerConfig::new(&bootstrap)) });
        Self { servers, producer: producer.expect("valid settings"), runtime, bootstrap, cluster }
    }

    /// Runs statements in the shell, and returns their output as CSV.
    #[track_caller]
    pub fn run(&self, statements: &str) -> String {
        self.servers[0].run(statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    /// Returns the error of statements that must fail.
    #[track_caller]
    pub fn refusal(&self, statements: &str) -> String {
        self.servers[0].run(statements).expect_err("the statements are refused")
    }

    /// Returns the rows of a query in CSV, sorted.
    #[track_caller]
    pub fn rows(&self, query: &str) -> Vec<String> {
        sorted_rows(&self.run(query))
    }

    /// Waits until a query returns these rows in any order.
    #[track_caller]
    pub fn wait_for_rows(&self, query: &str, expected: &[&str]) {
        retry(WAIT_TIMEOUT, || {
            let rows = sorted_rows(&self.servers[0].run(query)?);
            if rows == expected { Ok(()) } else { Err(format!("{query} returns {rows:?}")) }
        });
    }

    /// Returns a view's entry in `SHOW VIEWS`.
    #[track_caller]
    pub fn view(&self, name: &str) -> Value {
        let request = json!({ "ksql": "SHOW VIEWS;" }).to_string();
        let response = self.servers[0].request_ok("POST", "/ksql", &request);
        let response: Value = serde_json::from_str(&response).expect("the response is JSON");
        let mut views = response[0]["views"].as_array().into_iter().flatten();
        views.find(|view| view["name"] == name).expect("the view is listed").clone()
    }

    pub fn kill_and_restart(&mut self, index: usize) {
        self.servers[index].process.kill();
        self.servers[index].start();
    }

    /// Produces records without keys to one partition.
    pub fn produce_lines(&self, topic: &str, partition: i32, lines: impl Iterator<Item = String>) {
        self.produce(lines.map(|line| ProducerRecord::new(topic, line).with_partition(partition)));
    }

    /// Returns the offset of each record.
    pub fn produce(&self, records: impl Iterator<Item = ProducerRecord>) -> Vec<i64> {
        self.runtime.block_on(send(&self.producer, records))
    }

    /// Returns a function that produces a record from any thread.
    pub fn producer(&self) -> impl Fn(ProducerRecord) + Sync {
        let Self { runtime, producer, .. } = self;
        |record| drop(runtime.block_on(send(producer, std::iter::once(record))))
    }

    /// Returns the committed records that the topics have now.
    pub fn consume(&self, topics: &[&str]) -> Vec<ConsumerRecord> {
        let config = ConsumerConfig {
            isolation: IsolationLevel::ReadCommitted,
            offset_reset: OffsetReset::Earliest,
            fetch_wait_max: POLL_TIMEOUT,
            ..ConsumerConfig::new(&self.bootstrap, None)
        };
        let read = async {
            let mut consumer = Consumer::new(config)?;
            let image = consumer.cluster().metadata_from_several(topics).await?;
            let partitions =
                Vec::from_iter(topics.iter().flat_map(|name| image.partitions_of(name)));
            consumer.assign(&partitions).await?;
            let mut records = Vec::new();
            for (partition, end) in consumer.end_offsets(&partitions).await? {
                while consumer.position(&partition).await? < end {
                    records.extend(consumer.poll(POLL_TIMEOUT).await?);
                }
            }
            Ok::<_, ottla_client::Error>(records)
        };
        self.runtime.block_on(read).expect("the topics are readable")
    }

    /// Writes records in a transaction that is aborted.
    pub fn produce_aborted(&self, records: impl Iterator<Item = ProducerRecord>) {
        self.produce_aborted_after(records, || {});
    }

    /// Like [`produce_aborted`](Self::produce_aborted), and calls `meanwhile` before the abort.
    pub fn produce_aborted_after(
        &self,
        records: impl Iterator<Item = ProducerRecord>,
        meanwhile: impl FnOnce(),
    ) {
        let config = ProducerConfig {
            transactional_id: Some("aborted".to_owned()),
            ..ProducerConfig::new(&self.bootstrap)
        };
        self.runtime.block_on(async {
            let producer = Producer::new(config).expect("valid settings");
            producer.init_transactions().await.expect("the coordinator is available");
            producer.begin_transaction().expect("no transaction is open");
            send(&producer, records).await;
            meanwhile();
            producer.abort_transaction().await.expect("the transaction is aborted");
        });
    }
}

async fn send(producer: &Producer, records: impl Iterator<Item = ProducerRecord>) -> Vec<i64> {
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await.expect("the producer accepts the record"));
    }
    let mut offsets = Vec::new();
    for delivery in deliveries {
        offsets.push(delivery.await.expect("the broker accepts the record").offset);
    }
    offsets
}

fn sorted_rows(csv: &str) -> Vec<String> {
    let mut rows: Vec<_> = csv.lines().skip(1).map(str::to_owned).collect();
    rows.sort();
    rows
}

pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set").as_millis() as i64
}
