//! Helpers for the MirrorMaker process and its clusters.

use std::process::Command;
use std::time::{Duration, Instant};

use ottla_client::TopicPartition;
use ottla_client::admin::{
    Acl, AclOperation, AclPermission, OffsetAndMetadata, PatternType, ResourceType,
};
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use tempfile::TempDir;

use crate::clients::node::{Node, ottla};
use crate::harness::address::free_port;
use crate::harness::child::ChildProcess;

/// The timeout when waiting for a condition.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// The setting that gives a node an authorizer.
pub const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The setting that lets tests and MirrorMaker do everything.
pub const SUPER_USER: &str = "super.users=User:ANONYMOUS";

/// A running MirrorMaker. Its log is printed if the test fails.
pub struct MirrorMaker {
    child: ChildProcess,
    _directory: TempDir,
}

impl MirrorMaker {
    /// Starts `ottla connect-mirror-maker` from `a` to `b`, with additional lines in its file.
    pub fn start(a: &Node, b: &Node, settings: &str) -> MirrorMaker {
        MirrorMaker::run(MirrorMaker::command(), &file(&a.address, &b.address, settings))
    }

    pub fn command() -> Command {
        let mut command = ottla();
        command.arg("connect-mirror-maker");
        command
    }

    /// Runs a MirrorMaker with a file that contains `properties`.
    pub fn run(mut command: Command, properties: &str) -> MirrorMaker {
        let directory = TempDir::new().expect("temp dir is created");
        let path = directory.path().join("mm2.properties");
        std::fs::write(&path, properties).expect("the write succeeds");
        let child = ChildProcess::spawn(command.arg(path)).expect("the program starts");
        MirrorMaker { child, _directory: directory }
    }

    pub fn log(&self) -> String {
        self.child.output()
    }

    /// Waits until the log contains `text`.
    pub async fn wait_for_log(&self, text: &str) {
        until(text, async || self.log().contains(text)).await;
    }

    /// Shuts the process down cleanly, and returns its log.
    pub fn stop(mut self) -> String {
        self.child.stop(TIMEOUT).expect("a clean shutdown");
        self.log()
    }
}

/// Returns a configuration file for replicating from the single node at `a` to the single node at
/// `b`, with short intervals.
pub fn file(a: &str, b: &str, settings: &str) -> String {
    format!(
        "clusters=a, b\na.bootstrap.servers={a}\nb.bootstrap.servers={b}\na->b.enabled=true\n\
         checkpoints.topic.replication.factor=1\nheartbeats.topic.replication.factor=1\n\
         offset-syncs.topic.replication.factor=1\noffset.storage.replication.factor=1\n\
         status.storage.replication.factor=1\nconfig.storage.replication.factor=1\n\
         offset.storage.partitions=1\nstatus.storage.partitions=1\n\
         b.offset.flush.interval.ms=100\nb.heartbeat.interval.ms=200\n\
         b.scheduled.rebalance.max.delay.ms=0\nrefresh.topics.interval.seconds=1\n\
         refresh.groups.interval.seconds=1\nemit.checkpoints.interval.seconds=1\n\
         sync.topic.acls.interval.seconds=1\nsync.topic.configs.interval.seconds=1\n\
         sync.group.offsets.enabled=true\nsync.group.offsets.interval.seconds=1\n{settings}\n"
    )
}

/// Returns the settings for one of several exactly-once processes, and the address at which the
/// others reach it.
pub fn exactly_once_on(host: &str) -> (String, String) {
    let address = format!("{host}:{}", free_port());
    let settings = format!(
        "tasks.max=4\nemit.heartbeats.enabled=false\nb.exactly.once.source.support=enabled\n\
         dedicated.mode.enable.internal.rest=true\n\
         listeners=http://{address}\n"
    );
    (settings, address)
}

/// Returns whether `condition` became true within `timeout`.
pub async fn within(timeout: Duration, mut condition: impl AsyncFnMut() -> bool) -> bool {
    let started_at = Instant::now();
    let mut ticks = tokio::time::interval(Duration::from_millis(200));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    while started_at.elapsed() < timeout {
        ticks.tick().await;
        if condition().await {
            return true;
        }
    }
    false
}

/// Waits until `condition` is true.
pub async fn until(description: &str, condition: impl AsyncFnMut() -> bool) {
    assert!(within(TIMEOUT, condition).await, "timed out waiting for: {description}");
}

/// Returns a literal topic ACL for any host.
pub fn topic_acl(
    topic: &str,
    user: &str,
    permission: AclPermission,
    operation: AclOperation,
) -> Acl {
    Acl {
        resource: ResourceType::Topic,
        name: topic.into(),
        pattern: PatternType::Literal,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation,
        permission,
    }
}

pub async fn create_acls(node: &Node, acls: &[Acl]) {
    let created = node.admin().create_acls(acls).await.expect("the server responds");
    assert!(created.iter().all(|(_, outcome)| outcome.is_ok()), "{created:?}");
}

pub async fn commit(node: &Node, group: &str, partition: &TopicPartition, offset: i64) {
    let offsets =
        [(partition.clone(), OffsetAndMetadata { offset, ..OffsetAndMetadata::default() })];
    let altered =
        node.admin().alter_group_offsets(group, &offsets).await.expect("the server responds");
    assert!(altered.iter().all(|(_, outcome)| outcome.is_ok()), "{altered:?}");
}

/// Returns a group's committed offset in a partition.
pub async fn committed_offset(node: &Node, group: &str, partition: &TopicPartition) -> Option<i64> {
    let listed = node.admin().list_group_offsets(group, None).await.ok()?;
    let (_, committed) = listed.into_iter().find(|(listed, _)| listed == partition)?;
    Some(committed.ok()??.offset)
}

/// Writes a record to partition 0 in a transaction that is aborted.
pub async fn write_aborted(node: &Node, topic: &str) {
    let config = ProducerConfig {
        transactional_id: Some("aborting".to_owned()),
        ..ProducerConfig::new(&node.address)
    };
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("the producer initializes");
    producer.begin_transaction().expect("the transaction begins");
    let delivery = producer.send(ProducerRecord::new(topic, "aborted").with_partition(0)).await;
    delivery.expect("the record is queued").await.expect("the write succeeds");
    producer.abort_transaction().await.expect("the abort succeeds");
}
