//! The shop: a node and all services that use it, in one directory.

use std::fs;
use std::io::Write as _;
use std::net::SocketAddrV4;
use std::path::Path;
use std::process::Command;

use ottla_client::ProducerRecord;
use ottla_streams::KafkaStreams;
use tokio::runtime::Runtime;

use crate::harness::differences::Differences;
use crate::harness::node::{Node, Setup};
use crate::harness::records::{self, Settings, number, text};
use crate::harness::service::Service;
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, until};
use crate::kept::{application, schemas, statements};

/// Timestamp of the first order, aligned to a ten-second window.
const MORNING: i64 = 1_767_225_600_000;

pub struct Shop {
    application: Option<KafkaStreams>,
    pub sql: Service,
    pub connect: Service,
    pub registry: Service,
    node: Option<Node>,
    pub setup: Setup,
    runtime: Runtime,
}

impl Shop {
    /// Unpacks and starts an archived shop.
    pub fn unpack(archive: &Path) -> Shop {
        let setup = Setup::new();
        run(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(setup.directory()));
        Shop::start(setup)
    }

    /// Starts an empty shop.
    pub fn open() -> Shop {
        Shop::start(Setup::new())
    }

    /// Starts the shop in a node's directory.
    pub fn start(setup: Setup) -> Shop {
        // The records and offsets are as old as the release, and must not expire.
        let never = i32::MAX;
        let setup = setup
            .set("log.retention.check.interval.ms", never)
            .set("log.initial.task.delay.ms", never)
            .set("offsets.retention.minutes", never)
            .set("transactional.id.expiration.ms", never)
            .set("group.initial.rebalance.delay.ms", 0)
            .set("auto.create.topics.enable", false);
        let node = setup.start();
        let host = *setup.address().ip();
        let location =
            |name: &str, port| (setup.directory().join(name), SocketAddrV4::new(host, port));
        let servers = setup.address();
        let (directory, address) = location("registry", 8081);
        let settings = format!("kafkastore.bootstrap.servers=PLAINTEXT://{servers}\n");
        let mut registry = Service::registry(&directory, address, &settings);
        registry.start();
        let (directory, address) = location("sql", 8088);
        let settings = format!(
            "bootstrap.servers={servers}\nksql.schema.registry.url=http://{}\n\
             ksql.streams.state.dir=state\nksql.streams.commit.interval.ms=100\n\
             ksql.streams.cache.max.bytes.buffering=0\n\
             ksql.streams.__emit.interval.ms.kstreams.windowed.aggregation__=0\n",
            registry.address
        );
        let mut sql = Service::sql(&directory, address, &settings);
        sql.start();
        let (directory, address) = location("connect", 8083);
        let settings = format!(
            "bootstrap.servers={servers}\ngroup.id=workers\nconfig.storage.topic=connect-configs\n\
             offset.storage.topic=connect-offsets\nstatus.storage.topic=connect-status\n\
             offset.storage.partitions=1\nstatus.storage.partitions=1\n\
             config.storage.replication.factor=1\noffset.storage.replication.factor=1\n\
             status.storage.replication.factor=1\nexactly.once.source.support=enabled\n\
             scheduled.rebalance.max.delay.ms=0\noffset.flush.interval.ms=100\n\
             key.converter=org.apache.kafka.connect.storage.StringConverter\n\
             value.converter=org.apache.kafka.connect.storage.StringConverter\n"
        );
        let mut connect = Service::connect(&directory, address, &settings);
        connect.start();
        let runtime = Runtime::new().expect("the runtime starts");
        let mut shop =
            Shop { application: None, sql, connect, registry, node: Some(node), setup, runtime };
        if shop.tool("topics", &["--list"]).contains("orders") {
            shop.work();
        }
        shop
    }

    /// Starts the application.
    fn work(&mut self) {
        let servers = self.setup.address().to_string();
        let state = self.setup.directory().join("state");
        self.application = Some(self.runtime.block_on(application::start(&servers, &state)));
    }

    /// Runs the workload that produces the stored state.
    pub fn begin(&mut self) {
        let own = ["lines", "people"];
        for topic in application::INPUTS.into_iter().chain(application::OUTPUTS).chain(own) {
            self.tool("topics", &["--create", "--topic", topic, "--partitions", "1"]);
        }
        schemas::register(&self.registry);
        // Avro: the schema ID, followed by a length-prefixed string.
        let ulm = b"\0\0\0\0\x01\x06Ulm".to_vec();
        self.write(vec![
            record("names", "ann", 0, b"Ann".to_vec()),
            record("names", "bob", 0, b"Bob".to_vec()),
            record("people", "ann", 0, ulm),
            amount("orders", "ann", 1, 3),
            amount("orders", "ann", 11, 5),
            amount("orders", "bob", 12, 7),
            amount("orders", "ann", 14, 5),
            amount("payments", "bob", 18, 7),
        ]);
        self.work();
        for statement in statements::STATEMENTS {
            self.sql.run(statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
        }
        self.append_lines("one\ntwo\n");
        for (name, config) in [
            (
                "reader",
                r#"{"connector.class":"FileStreamSource","file":"lines.txt","topic":"lines"}"#,
            ),
            (
                "writer",
                r#"{"connector.class":"FileStreamSink","file":"copy.txt","topics":"lines"}"#,
            ),
        ] {
            self.connect.request_ok("PUT", &format!("/connectors/{name}/config"), config);
        }
        self.wait_for("totals", 4);
        self.wait_for("paid", 1);
        self.wait_for("SUMS", 4);
        self.wait_for("TENS", 1);
        self.wait_for("PLACED", 3);
        self.wait_for("SETTLED", 1);
        self.wait_for_copy("one\ntwo\n");
    }

    /// Sends more input, which closes the open windows and reads the earlier state of every kind of
    /// store.
    pub fn sell_more(&self) {
        self.write(vec![amount("orders", "ann", 22, 9), amount("payments", "ann", 23, 9)]);
        self.wait_for("paid", 3);
        self.wait_for("SETTLED", 3);
        self.write(vec![amount("orders", "cal", 35, 5)]);
        self.append_lines("three\n");
        self.wait_for("totals", 6);
        self.wait_for("SUMS", 6);
        self.wait_for_copy("one\ntwo\nthree\n");
    }

    /// Returns the differences from the results expected for the whole input.
    pub fn differences(&self) -> Differences {
        let mut differences = Differences::default();
        let mut numbers = |topic: &str, expected: &[&str]| {
            let format_record = |record: &ottla_client::ConsumerRecord| {
                format!("{} {}", text(record.key.as_ref()), number(record.value.as_ref()))
            };
            let records = self.read(topic);
            differences.compare(
                topic,
                &records.iter().map(format_record).collect::<Vec<_>>(),
                expected,
            );
        };
        numbers("totals", &["ann 3", "ann 8", "bob 7", "ann 13", "ann 22", "cal 5"]);
        numbers("amounts", &["3 1", "5 1", "7 1", "5 2", "9 1", "5 3"]);
        let closed = [("ann", 0, 1), ("ann", 10, 2), ("bob", 10, 1), ("ann", 20, 1)];
        let closed = closed
            .map(|(name, second, count)| format!("{name}@{} {count}", MORNING + second * 1000));
        numbers("closed", &closed.each_ref().map(String::as_str));
        let mut texts = |topic: &str, expected: &[&str]| {
            let records = self.read(topic);
            let mut values: Vec<String> =
                records.iter().map(|record| text(record.value.as_ref())).collect();
            values.sort();
            differences.compare(topic, &values, expected);
        };
        texts("named", &["Ann 3", "Ann 5", "Ann 5", "Ann 9", "Bob 7"]);
        texts("paid", &["5 9", "7 7", "9 9"]);
        texts("lines", &["one", "three", "two"]);
        texts(
            "SUMS",
            &[
                r#"{"N":1,"TOTAL":3}"#,
                r#"{"N":1,"TOTAL":5}"#,
                r#"{"N":1,"TOTAL":7}"#,
                r#"{"N":2,"TOTAL":8}"#,
                r#"{"N":3,"TOTAL":13}"#,
                r#"{"N":4,"TOTAL":22}"#,
            ],
        );
        texts("TENS", &[r#"{"N":1}"#, r#"{"N":1}"#, r#"{"N":1}"#, r#"{"N":2}"#]);
        let placed = [3, 5, 5, 9].map(|amount| format!(r#"{{"AMOUNT":{amount},"TOWN":"Ulm"}}"#));
        texts("PLACED", &placed.each_ref().map(String::as_str));
        texts(
            "SETTLED",
            &[
                r#"{"O_AMOUNT":5,"PAID":9}"#,
                r#"{"O_AMOUNT":7,"PAID":7}"#,
                r#"{"O_AMOUNT":9,"PAID":9}"#,
            ],
        );
        let doubled = self.read("DOUBLED").len().to_string();
        differences.compare("records of DOUBLED", &[doubled], &["6"]);
        differences
    }

    /// Shuts the application and the queries down cleanly.
    pub fn stop_work(&mut self) {
        let application = self.application.take().expect("the process was started");
        assert!(
            self.runtime.block_on(application.close(WAIT_TIMEOUT)),
            "the application should close in time"
        );
        self.sql.process.stop();
    }

    /// Stops everything else.
    pub fn stop(&mut self) {
        for part in [&mut self.connect, &mut self.registry] {
            part.process.stop();
        }
        self.node.take().expect("the process is running").stop();
    }

    /// Kills the node and the registry, and deletes all state except the connectors' files. The
    /// other services must already be stopped.
    pub fn lose(mut self) -> Setup {
        self.node.take().expect("the process is running").kill();
        self.registry.process.kill();
        for state in ["data", "state", "sql/state"] {
            fs::remove_dir_all(self.setup.directory().join(state)).expect("the removal succeeds");
        }
        self.setup
    }

    /// Stops the remaining services and archives the directory.
    pub fn pack(mut self, archive: &Path) {
        self.stop();
        let directory = self.setup.directory();
        let mut tar = Command::new("tar");
        tar.args(["--sparse", "--exclude=output", "--exclude=*.properties.*", "-C"]).arg(directory);
        tar.env("GZIP", "-9").arg("-czf").arg(archive).arg(".");
        run(&mut tar);
    }

    /// Runs a tool that must succeed.
    #[track_caller]
    pub fn tool(&self, subcommand: &str, arguments: &[&str]) -> String {
        let tools = Tools::at(&self.setup, self.setup.address().port(), "");
        tools
            .run(subcommand, arguments)
            .unwrap_or_else(|error| panic!("{subcommand} {arguments:?}: {error}"))
    }

    fn settings(&self) -> Settings {
        records::at(&self.setup.address().to_string())
    }

    fn write(&self, all: Vec<ProducerRecord>) {
        self.runtime.block_on(records::write(&self.settings(), all));
    }

    fn read(&self, topic: &str) -> Vec<ottla_client::ConsumerRecord> {
        self.runtime.block_on(records::read(&self.settings(), topic))
    }

    /// Waits until a topic has at least `count` records.
    #[track_caller]
    fn wait_for(&self, topic: &str, count: usize) {
        until(&format!("{count} records in {topic}"), || {
            (self.read(topic).len() >= count).then_some(())
        });
    }

    /// Appends lines to the file that the source connector reads.
    fn append_lines(&self, lines: &str) {
        let path = self.setup.directory().join("connect/lines.txt");
        // Rewriting the file would truncate it, and the source could then read it from the start.
        let file = fs::File::options().create(true).append(true).open(path);
        file.and_then(|mut file| file.write_all(lines.as_bytes())).expect("the write succeeds");
    }

    /// Waits until the sink connector has written each of these lines exactly once.
    #[track_caller]
    fn wait_for_copy(&self, lines: &str) {
        let path = self.setup.directory().join("connect/copy.txt");
        until(&format!("a copy of {lines:?}"), || {
            (fs::read_to_string(&path).ok()? == lines).then_some(())
        });
    }
}

/// Returns a record with a timestamp `second` seconds after `MORNING`.
fn record(topic: &str, key: &str, second: i64, value: Vec<u8>) -> ProducerRecord {
    let record = ProducerRecord::new(topic, value).with_key(key.to_owned());
    record.with_timestamp(MORNING + second * 1000)
}

fn amount(topic: &str, customer: &str, second: i64, amount: i64) -> ProducerRecord {
    record(topic, customer, second, amount.to_be_bytes().to_vec())
}

#[track_caller]
pub(super) fn run(command: &mut Command) {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{output:?}");
}
