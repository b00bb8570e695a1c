//! Tests consumer groups.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::{MemberToRemove, OffsetAndMetadata};
use ottla_client::consumer::{Assignor, Consumer, ConsumerConfig, OffsetReset, RebalanceListener};

use crate::clients::consumer::{POLL, read, values};
use crate::clients::node::Node;

/// Rebalance listener events: `+` assigned, `-` revoked, `!` lost, each with a partition count.
pub type RebalanceEvents = Arc<Mutex<Vec<String>>>;

pub struct Listener(pub RebalanceEvents);

impl Listener {
    fn record(&self, mark: char, partitions: &[TopicPartition]) {
        self.0.lock().expect("no thread panicked").push(format!("{mark}{}", partitions.len()));
    }
}

impl RebalanceListener for Listener {
    fn assigned(&mut self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        self.record('+', partitions);
        Vec::new()
    }

    fn revoked(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        self.record('-', partitions);
        Vec::new()
    }

    fn lost(&mut self, partitions: &[TopicPartition]) {
        self.record('!', partitions);
    }
}

fn config(node: &Node, group: &str, assignors: &[Assignor]) -> ConsumerConfig {
    ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        assignors: assignors.to_vec(),
        heartbeat_interval: Duration::from_millis(100),
        ..ConsumerConfig::new(&node.address, Some(group))
    }
}

/// Polls both consumers until each has `share` partitions, and returns the values that they read.
pub async fn settle(first: &mut Consumer, second: &mut Consumer, share: usize) -> Vec<u32> {
    let mut found = Vec::new();
    let timeout = tokio::time::Instant::now() + POLL;
    while first.assignment().len() != share || second.assignment().len() != share {
        assert!(tokio::time::Instant::now() < timeout, "the group never settles");
        for consumer in [&mut *first, &mut *second] {
            let records =
                consumer.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
            found.extend(records.iter().filter_map(|record| {
                std::str::from_utf8(record.value.as_deref()?).ok()?.parse::<u32>().ok()
            }));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remaining_members_take_over_partitions() {
    let node = Node::start();
    for assignors in [
        vec![Assignor::Range, Assignor::CooperativeSticky],
        vec![Assignor::RoundRobin],
        vec![Assignor::Sticky],
        vec![Assignor::CooperativeSticky],
    ] {
        let name = assignors[0].name();
        node.create(name, 4).await;
        for partition in 0..4u32 {
            let partition = i32::try_from(partition).expect("the number is in range");
            node.write(name, partition, 0..5).await;
        }
        let events = RebalanceEvents::default();
        let mut first =
            Consumer::new(config(&node, name, &assignors)).expect("the config is valid");
        first.subscribe([name]).await.expect("subscribe succeeds");
        first.set_rebalance_listener(Listener(Arc::clone(&events))).expect("subscribed");
        let alone = read(&mut first, 20).await;
        assert_eq!(alone.len(), 20, "{name}: every record is read exactly once");
        let mut second =
            Consumer::new(config(&node, name, &assignors)).expect("the config is valid");
        second.subscribe([name]).await.expect("subscribe succeeds");
        let again = settle(&mut first, &mut second, 2).await;
        assert!(again.is_empty(), "{name}: offsets are committed before partitions are revoked");
        let kept: BTreeSet<_> = first.assignment().into_iter().collect();
        assert!(second.assignment().iter().all(|key| !kept.contains(key)), "{name}");
        let eager = !assignors.iter().all(|assignor| assignor.is_cooperative());
        let revoked = if eager { "-4" } else { "-2" };
        let words = events.lock().expect("no thread panicked").join(" ");
        assert!(words.contains(revoked), "{name}: {words}");

        first.close(POLL).await.expect("close succeeds");
        node.write(name, 0, 50..52).await;
        node.write(name, 3, 60..62).await;
        let mut after = values(&read(&mut second, 4).await);
        after.sort_unstable();
        assert_eq!(
            after,
            [50, 51, 60, 61],
            "{name}: the new owner resumes from the committed offsets and reads nothing twice"
        );
        second.close(POLL).await.expect("close succeeds");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn patterns_match_new_topics_and_partitions() {
    let node = Node::start();
    node.create("log-a", 1).await;
    node.create("other", 1).await;
    node.write("log-a", 0, 0..2).await;
    node.write("other", 0, 90..92).await;
    let mut config = config(&node, "pattern", &[Assignor::Range]);
    config.client.metadata_max_age = Duration::from_millis(200);
    let mut consumer = Consumer::new(config).expect("the config is valid");
    consumer.subscribe_matching(|topic| topic.starts_with("log-")).expect("subscribe succeeds");
    assert_eq!(values(&read(&mut consumer, 2).await), [0, 1]);
    node.create("log-b", 1).await;
    node.write("log-b", 0, 10..12).await;
    assert_eq!(values(&read(&mut consumer, 2).await), [10, 11]);
    node.grow("log-a", 2).await;
    node.write("log-a", 1, 20..22).await;
    assert_eq!(values(&read(&mut consumer, 2).await), [20, 21]);
    assert_eq!(consumer.subscription(), ["log-a", "log-b"]);
    let mixed = consumer.subscribe(["other"]).await;
    assert!(mixed.is_err(), "names and patterns do not mix");
    consumer.unsubscribe().await;
    assert!(consumer.assignment().is_empty());
    consumer.subscribe(["other"]).await.expect("subscribe succeeds");
    assert_eq!(values(&read(&mut consumer, 2).await), [90, 91]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn static_members_keep_partitions_over_a_restart() {
    let node = Node::start();
    node.create("t", 2).await;
    node.write("t", 0, 0..2).await;
    let fixed = |instance: &str| ConsumerConfig {
        group_instance_id: Some(instance.to_owned()),
        ..config(&node, "static", &[Assignor::Range])
    };
    let mut first = Consumer::new(fixed("one")).expect("the config is valid");
    first.subscribe(["t"]).await.expect("subscribe succeeds");
    read(&mut first, 2).await;
    let generation = first.group_metadata().expect("a group").generation;
    first.close(POLL).await.expect("close succeeds");
    node.write("t", 1, 7..8).await;
    let mut again = Consumer::new(fixed("one")).expect("the config is valid");
    again.subscribe(["t"]).await.expect("subscribe succeeds");
    assert_eq!(values(&read(&mut again, 1).await), [7]);
    let metadata = again.group_metadata().expect("a group");
    assert_eq!(metadata.generation, generation, "no rebalance took place");

    let mut duplicate = Consumer::new(fixed("one")).expect("the config is valid");
    duplicate.subscribe(["t"]).await.expect("subscribe succeeds");
    let joined = async {
        while duplicate.assignment().is_empty() {
            duplicate.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        }
    };
    tokio::time::timeout(POLL, joined).await.expect("the new member gets the partitions");
    let fenced = async {
        loop {
            if let Err(error) = again.poll(Duration::from_millis(20)).await {
                return error;
            }
        }
    };
    let error = tokio::time::timeout(POLL, fenced).await.expect("the old member is fenced");
    assert_eq!(error.code(), Some(ottla_wire::ErrorCode::FencedInstanceId));
}

/// Commits offset 5 for the first set of revoked partitions, and nothing afterward.
struct CommitOnRevoke(bool);

impl RebalanceListener for CommitOnRevoke {
    fn revoked(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        let is_first = std::mem::replace(&mut self.0, false);
        let offset = OffsetAndMetadata { offset: 5, leader_epoch: None, metadata: String::new() };
        let revoked = partitions.iter().filter(|_| is_first);
        revoked.map(|key| (key.clone(), offset.clone())).collect()
    }
}

// On a single thread, nothing runs between the poll that revokes partitions and closing the
// consumer.
#[tokio::test]
async fn offsets_of_revoked_partitions_are_committed_before_a_member_leaves() {
    let node = Node::start();
    node.create("t", 4).await;
    let config =
        ConsumerConfig { auto_commit: None, ..config(&node, "g", &[Assignor::CooperativeSticky]) };
    for leaves in [true, false] {
        let mut first = Consumer::new(config.clone()).expect("the config is valid");
        first
            .subscribe_with_listener(["t"], CommitOnRevoke(true))
            .await
            .expect("subscribe succeeds");
        let mut second = Consumer::new(config.clone()).expect("the config is valid");
        let timeout = tokio::time::Instant::now() + POLL;
        while first.assignment().len() < 4 {
            assert!(
                tokio::time::Instant::now() < timeout,
                "timed out waiting for the first member's assignment"
            );
            first.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        }
        second.subscribe(["t"]).await.expect("subscribe succeeds");
        while first.assignment().len() == 4 {
            assert!(
                tokio::time::Instant::now() < timeout,
                "timed out waiting for a partition to be revoked"
            );
            second.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
            first.poll(Duration::ZERO).await.expect("the poll succeeds");
        }
        if leaves {
            first.close(POLL).await.expect("close succeeds")
        } else {
            first.unsubscribe().await
        }
        let committed =
            node.admin().list_group_offsets("g", None).await.expect("the server responds");
        let offsets =
            committed.into_iter().filter_map(|(_, offset)| offset.expect("the lookup succeeds"));
        assert_eq!(offsets.map(|committed| committed.offset).collect::<Vec<_>>(), [5, 5]);
        second.close(POLL).await.expect("close succeeds");
        node.admin().delete_groups(&["g".to_owned()]).await.expect("the server responds");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_are_removed_while_they_join_lose_their_partitions() {
    let node = Node::start();
    node.create("t", 4).await;
    let config = config(&node, "g", &[Assignor::CooperativeSticky]);
    let events = RebalanceEvents::default();
    let mut first = Consumer::new(config.clone()).expect("the config is valid");
    let listener = Listener(Arc::clone(&events));
    first.subscribe_with_listener(["t"], listener).await.expect("subscribe succeeds");
    let mut second = Consumer::new(config.clone()).expect("the config is valid");
    second.subscribe(["t"]).await.expect("subscribe succeeds");
    settle(&mut first, &mut second, 2).await;

    let timeout = tokio::time::Instant::now() + POLL;
    while first.is_rebalancing() || second.is_rebalancing() {
        assert!(tokio::time::Instant::now() < timeout, "the group never settles");
        first.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        second.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
    }
    // The second member does not rejoin yet, so the first member has to wait for it.
    let mut third = Consumer::new(config).expect("the config is valid");
    third.subscribe(["t"]).await.expect("subscribe succeeds");
    while !first.is_rebalancing() {
        assert!(tokio::time::Instant::now() < timeout, "timed out waiting for a rebalance");
        third.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        first.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
    }
    let member = MemberToRemove::MemberId(first.group_metadata().expect("a group").member_id);
    let removed = node.admin().remove_group_members("g", &[member], None).await;
    assert!(removed.expect("the server responds").iter().all(|(_, outcome)| outcome.is_ok()));
    let words = || events.lock().expect("no thread panicked").join(" ");
    while !words().contains("!2") {
        assert!(tokio::time::Instant::now() < timeout, "{}", words());
        for consumer in [&mut first, &mut second, &mut third] {
            consumer.poll(Duration::from_millis(20)).await.expect("the poll succeeds");
        }
    }
}
