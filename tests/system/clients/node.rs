//! A node on 127.0.0.1, for which the test certificates are valid, with helpers for its topics.

use std::process::Command;

use ottla_client::admin::{Admin, CreateTopicsOptions, NewPartitions, NewTopic, TopicRef};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_client::{ClientConfig, Cluster};

use crate::harness::address::free_address;
use crate::harness::node::{self, Setup};

/// Returns a command for the program under test.
pub fn ottla() -> Command {
    Command::new(node::program())
}

pub struct Node {
    pub address: String,
    running: Option<node::Node>,
    setup: Setup,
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
        let mut setup = Setup::at(free_address()).env("KAFKA_OPTS", options);
        setup.change("group.initial.rebalance.delay.ms", 0);
        // `write` uses timestamps from 1970, so with a chosen retention, the first retention run
        // would delete the records during a slow test.
        setup.change("log.initial.task.delay.ms", 3_600_000);
        for setting in settings {
            let (key, value) = setting.split_once('=').expect("a setting is KEY=VALUE");
            setup.change(key, value);
        }
        Node { address: setup.address().to_string(), running: Some(setup.start()), setup }
    }

    /// Kills the node but keeps its data.
    pub fn stop(&mut self) {
        self.running.take().expect("the node is running").kill();
    }

    /// Restarts a stopped node with the same data and address.
    pub fn restart(&mut self) {
        self.running = Some(self.setup.start());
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
