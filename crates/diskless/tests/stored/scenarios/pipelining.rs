//! Tests for uploads that overtake each other. In each, object 0 is delayed while object 1 arrives.
use std::time::Duration;

use ottla_diskless::{Leader, SWEEP_GRACE};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_object_store::ObjectStore;
use tokio::time::timeout;

use super::formats::fingerprint;
use super::{acknowledged, broker, fail_over, produce, rebuilt};
use crate::node::{Handle, Kind, Node, View, World, partition};

const SECOND_OBJECT: &str = "wal/1/1/00000000000000000001";

/// Starts a broker with three partitions. Both objects have a new record for partitions 0 and 1.
async fn overtaken() -> (World, Node, Vec<Leader<Handle>>) {
    let mut world = World::new(1, &[Kind::Plain; 3], 1000);
    world.in_flight_max = 2;
    let node = broker(&world, 1);
    let mut leaders = Vec::new();
    for index in 0..3 {
        leaders.push(fail_over(&node, index, 0).await.0);
    }
    let mut delay = Duration::from_secs(1);
    node.link.delay_journal_writes(move || (std::mem::take(&mut delay), Duration::ZERO));
    for _ in 0..2 {
        produce(&node, 0, 0, 1);
        produce(&node, 1, 0, 1);
        timeout(Duration::from_millis(10), node.upload()).await.unwrap_err();
    }
    assert_eq!(world.keys("wal/1/1/0"), [SECOND_OBJECT]);
    assert_eq!(acknowledged(&world, 0), 0);
    (world, node, leaders)
}

#[tokio::test(start_paused = true)]
async fn an_upload_that_never_arrived_is_not_a_lost_object() {
    let (world, _node, _leaders) = overtaken().await;
    let store = world.log_store();
    store.rebuild(&partition(2), &mut world.new_log(2)).await.unwrap();
    assert_eq!(store.missing_journal_object(&partition(2)), None);
    let second = broker(&world, 2);
    fail_over(&second, 2, 1).await;
    // This fence follows object 1, whose entry must not depend on object 0.
    fail_over(&second, 0, 1).await;
    assert_eq!(acknowledged(&world, 0), 2);
}

#[tokio::test(start_paused = true)]
async fn unfenced_partition_continues_and_can_be_restored_after_every_upload() {
    let (world, node, _leaders) = overtaken().await;
    let _leader = fail_over(&broker(&world, 2), 0, 1).await;
    for _ in 0..3 {
        node.upload().await.unwrap();
        assert!(rebuilt(&world, 1).await.log_end_offset() >= acknowledged(&world, 1));
        node.link.delay_journal_writes(|| (Duration::from_millis(100), Duration::ZERO));
    }
    assert_eq!((acknowledged(&world, 0), acknowledged(&world, 1)), (0, 2));
}

#[tokio::test(start_paused = true)]
async fn sweep_keeps_an_unread_fence_below_the_last_object() {
    let (world, node, _leaders) = overtaken().await;
    let second = broker(&world, 2);
    for index in 0..3 {
        fail_over(&second, index, 1).await;
    }
    let topics = (0..3).map(|index| (partition(index).topic_id, true)).collect();
    let brokers = [(NodeId(2), BrokerEpoch(2))].into();
    world.log_store().sweep(&View { offset: 10, topics, brokers }, SWEEP_GRACE).await.unwrap();
    node.upload().await.unwrap();
    assert_eq!(acknowledged(&world, 0), 0);
}

#[tokio::test(start_paused = true)]
async fn restore_from_the_previous_manifest_stops_at_the_fence() {
    let (world, node, _leaders) = overtaken().await;
    let prefix = format!("{}/0/manifest-", partition(0).topic_id);
    let key = world.keys(&prefix).remove(0);
    let previous = world.store.get(&key).await.unwrap();
    fail_over(&broker(&world, 2), 0, 1).await;
    while acknowledged(&world, 1) < 2 {
        node.upload().await.unwrap();
    }
    world.store.delete(&world.keys(&prefix)[0]).await.unwrap();
    world.store.put(&key, previous).await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 0);
}

/// Earlier releases are safe only because they reject this version.
#[tokio::test(start_paused = true)]
async fn claims_and_overlapping_objects_keep_their_bytes_in_version_2() {
    let (world, _node, _leaders) = overtaken().await;
    let mut found = Vec::new();
    for key in [&world.keys("/manifest-")[0], SECOND_OBJECT] {
        assert_eq!(world.store.get(key).await.unwrap()[4..6], [0, 2]);
        found.push(fingerprint(&world, key).await);
    }
    assert_eq!(found, [(145, 4_120_711_846), (467, 873_949_244)]);
}
