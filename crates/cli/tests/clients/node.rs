//! A node process on a free loopback port, with its data in a temporary directory.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::thread;

use ottla_client::admin::{Admin, CreateTopicsOptions, NewPartitions, NewTopic, TopicRef};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{ClientConfig, Cluster};
use tempfile::TempDir;

/// Returns a command for the program under test: `OTTLA_TEST_PROGRAM` if set, otherwise this
/// build's binary.
pub fn ottla() -> Command {
    let chosen = std::env::var_os("OTTLA_TEST_PROGRAM");
    Command::new(chosen.unwrap_or_else(|| env!("CARGO_BIN_EXE_ottla").into()))
}

pub struct Node {
    child: Child,
    pub address: String,
    directory: TempDir,
    options: String,
    settings: Vec<String>,
}

impl Node {
    /// Starts a node and waits until it is listening.
    pub fn start() -> Node {
        Node::start_with(&[])
    }

    /// Starts a node with additional settings.
    pub fn start_with(settings: &[&str]) -> Node {
        Node::start_with_options("", settings)
    }

    /// Starts a node with additional settings, and with Java options in `KAFKA_OPTS`.
    pub fn start_with_options(options: &str, settings: &[&str]) -> Node {
        let directory = TempDir::new().expect("temp dir is created");
        let free = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = free.local_addr().expect("the socket is bound").to_string();
        drop(free);
        let child = Node::launch(&address, &directory, options, settings);
        let options = options.to_owned();
        let settings = settings.iter().map(|s| (*s).to_owned());
        Node { child, address, directory, options, settings: settings.collect() }
    }

    /// Kills the node but keeps its data.
    pub fn stop(&mut self) {
        self.child.kill().expect("it is running");
        self.child.wait().expect("the process exits");
    }

    /// Restarts a stopped node with the same data and address.
    pub fn restart(&mut self) {
        let settings: Vec<&str> = self.settings.iter().map(String::as_str).collect();
        self.child = Node::launch(&self.address, &self.directory, &self.options, &settings);
    }

    fn launch(address: &str, directory: &TempDir, options: &str, settings: &[&str]) -> Child {
        let mut command = ottla();
        command.arg("start").env("KAFKA_OPTS", options);
        for setting in [
            format!("listeners=PLAINTEXT://{address}"),
            format!("log.dirs={}", directory.path().join("data").display()),
            "group.initial.rebalance.delay.ms=0".to_owned(),
            "offsets.topic.num.partitions=3".to_owned(),
            // `write` uses timestamps from 1970, so the first retention run would delete the
            // records during a slow test.
            "log.initial.task.delay.ms=3600000".to_owned(),
        ] {
            command.args(["--override", &setting]);
        }
        for setting in settings {
            command.args(["--override", setting]);
        }
        command.current_dir(directory.path()).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::inherit()).spawn().expect("the binary starts");
        let mut output = BufReader::new(child.stdout.take().expect("stdio is piped"));
        let mut printed = String::new();
        while !printed.contains("stop with") {
            let size = output.read_line(&mut printed).expect("valid text");
            assert!(size > 0, "the node ended: {printed}");
        }
        // Drains the rest of its output, so that the pipe does not fill up.
        thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
        child
    }

    pub fn admin(&self) -> Admin {
        Admin::new(Cluster::new(ClientConfig::new(&self.address)).expect("the config is valid"))
    }

    pub async fn create(&self, topic: &str, partitions: i32) {
        let name = topic.to_owned();
        let partitions = Some(partitions);
        let topic = NewTopic { name, partitions, ..NewTopic::default() };
        let created = self.admin().create_topics(&[topic], CreateTopicsOptions::default()).await;
        for (name, outcome) in created.expect("the server responds") {
            outcome.unwrap_or_else(|error| panic!("{name}: {error}"));
        }
    }

    pub async fn grow(&self, topic: &str, partitions: i32) {
        let expected =
            NewPartitions { topic: topic.to_owned(), total: partitions, assignments: None };
        let grown = self.admin().create_partitions(&[expected], false).await;
        for (name, outcome) in grown.expect("the server responds") {
            outcome.unwrap_or_else(|error| panic!("{name}: {error}"));
        }
    }

    pub async fn delete(&self, topic: &str) {
        let gone = self.admin().delete_topics(&[TopicRef::Name(topic.to_owned())]).await;
        for (_, outcome) in gone.expect("the server responds") {
            outcome.unwrap_or_else(|error| panic!("{topic}: {error}"));
        }
    }

    /// Writes these values, in this order, with timestamps 1000, 2000, ...
    pub async fn write(&self, topic: &str, partition: i32, values: std::ops::Range<u32>) {
        let producer =
            Producer::new(ProducerConfig::new(&self.address)).expect("the config is valid");
        for value in values {
            let record = ProducerRecord {
                partition: Some(partition),
                timestamp: Some(i64::from(value + 1) * 1000),
                ..ProducerRecord::new(topic, value.to_string())
            };
            let delivery = producer.send(record).await.expect("the record is queued");
            drop(delivery);
        }
        producer.flush().await;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
