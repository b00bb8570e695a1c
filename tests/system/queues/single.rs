//! One node with a job topic and a dead-letter topic.

use ottla_client::{AcknowledgeType, ProducerRecord, ShareConsumer, ShareRecord};

use super::{DEAD_LETTERS, GROUP, SETTINGS, TOPIC};
use crate::harness::node::{Node, Setup};
use crate::harness::records::{self, at};
use crate::harness::wait::WAIT_TIMEOUT;

pub const EARLIEST: &str = "share.auto.offset.reset=earliest";

pub struct Queue {
    pub node: Node,
    pub setup: Setup,
}

impl Queue {
    pub fn start(partitions: i32) -> Queue {
        let settings = SETTINGS.lines().filter_map(|line| line.split_once('='));
        let setup = settings.fold(Setup::new(), |setup, (key, value)| setup.set(key, value));
        let queue = Queue { node: setup.start(), setup };
        queue.tool("topics", &format!("--create --topic {TOPIC} --partitions {partitions}"));
        let allowed = "--config errors.deadletterqueue.group.enable=true";
        queue.tool("topics", &format!("--create --topic {DEAD_LETTERS} {allowed}"));
        queue
    }

    /// Kills the node, lets `meanwhile` change its files, and restarts it.
    pub fn crash(self, meanwhile: impl FnOnce(&Setup)) -> Queue {
        let Queue { node, setup } = self;
        node.kill();
        meanwhile(&setup);
        Queue { node: setup.start(), setup }
    }

    pub fn servers(&self) -> String {
        self.setup.address().to_string()
    }

    /// Runs a tool that must succeed, and returns its standard error.
    #[track_caller]
    pub fn tool(&self, subcommand: &str, arguments: &str) -> String {
        let mut command = self.setup.command();
        command
            .args([subcommand, "--bootstrap-server", &self.servers()])
            .args(arguments.split(' '));
        let output = command.output().expect("the tool starts");
        assert!(output.status.success(), "{subcommand} {arguments}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Changes the group's settings, and returns the tool's warnings.
    #[track_caller]
    pub fn configure(&self, settings: &str) -> String {
        self.tool("configs", &format!("--group {GROUP} --alter --add-config {settings}"))
    }

    /// Appends a job. All jobs have the same key.
    pub async fn send(&self, partition: i32, job: &str) {
        let record = ProducerRecord::new(TOPIC, job.to_owned()).with_key("key");
        records::write(&at(&self.servers()), vec![record.with_partition(partition)]).await;
    }

    pub async fn member(&self) -> ShareConsumer {
        super::member(&self.servers(), &[]).await
    }
}

/// Waits for the next records, which must be these jobs.
pub async fn take(member: &mut ShareConsumer, jobs: &[&str]) -> Vec<ShareRecord> {
    let records = member.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
    assert_eq!(records.iter().filter_map(|record| record.value_str()).collect::<Vec<_>>(), jobs);
    records
}

/// Acknowledges records, and waits until the acknowledgments are stored.
pub async fn commit(member: &mut ShareConsumer, records: &[ShareRecord], kind: AcknowledgeType) {
    for record in records {
        member.acknowledge(record, kind).expect("a record from the last poll");
    }
    for (partition, result) in member.commit_sync().await {
        result.unwrap_or_else(|error| panic!("{partition}: {error}"));
    }
}

/// Accepts the next records, which must be these jobs.
pub async fn accept(member: &mut ShareConsumer, jobs: &[&str]) {
    let records = take(member, jobs).await;
    commit(member, &records, AcknowledgeType::Accept).await;
}
