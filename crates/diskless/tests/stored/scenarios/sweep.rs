//! Tests for garbage collection and lost objects.
use std::time::Duration;

use bytes::Bytes;
use ottla_diskless::{LogStore, LogStoreDependencies, SWEEP_GRACE};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_object_store::ObjectStore;

use super::{broker, fail_over, journal_one, lead, produce, rebuilt};
use crate::node::{HOUR, Kind, View, World, partition};
use crate::topic::advance_time;

/// Returns an image without brokers. Leaders in these tests use the image at offset 10.
fn view(offset: i64, snapshots_enabled: Option<bool>) -> View {
    let topics =
        snapshots_enabled.map(|wants| (partition(0).topic_id, wants)).into_iter().collect();
    View { offset, topics, ..View::default() }
}

async fn swept(world: &World, view: View) -> u64 {
    world.log_store().sweep(&view, SWEEP_GRACE).await.unwrap().objects
}

#[tokio::test(start_paused = true)]
async fn deleted_topic_is_swept_immediately_unless_the_image_is_stale_or_foreign() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 3);
    leader.snapshot().await.unwrap();
    assert_eq!(swept(&world, view(11, Some(false))).await, 0, "the grace period has not elapsed");
    assert_eq!(swept(&world, view(9, None)).await, 0);
    let foreign = LogStore::simulated(
        LogStoreDependencies { cluster_id: "theirs".to_owned(), ..world.parts() },
        1000,
    );
    assert_eq!(foreign.sweep(&view(11, None), Duration::ZERO).await.unwrap().objects, 0);
    assert_eq!(swept(&world, view(11, None)).await, 2);
    assert_eq!(world.store.keys(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_does_not_build_on_the_pieces_of_a_swept_snapshot() {
    let world = World::new(1, &[Kind::Plain], 200);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 10);
    leader.snapshot().await.unwrap();
    advance_time(2 * HOUR).await;
    swept(&world, view(11, Some(false))).await;
    assert_eq!(world.store.keys().len(), 1);
    assert_eq!(world.log_store().describe(&partition(0)).await.unwrap(), None);
    produce(&node, 0, 0, 1);
    leader.snapshot().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 11);
}

#[tokio::test(start_paused = true)]
async fn orphaned_piece_is_deleted_once_its_manifest_cannot_be_written() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    lead(&node, 0).snapshot().await.unwrap();
    let piece = |number: u64| {
        format!("snapshots/{}/0/piece-{number:020}-{:016x}", partition(0).topic_id, 7)
    };
    for number in [1, 2] {
        world.store.put(&piece(number), Bytes::from("late")).await.unwrap();
    }
    swept(&world, view(11, Some(true))).await;
    assert_eq!(world.keys("/piece-"), [piece(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_journal_stays_while_it_is_claimed_and_its_fence_a_day_longer() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    journal_one(&first, 0).await;
    advance_time(100 * HOUR).await;
    assert_eq!(swept(&world, view(11, Some(true))).await, 0);
    let _leader = fail_over(&second, 0, 1).await;
    swept(&world, view(11, Some(true))).await;
    let left = ["wal/1/1/00000000000000000001", "wal/1/1/start-00000000000000000001"];
    assert_eq!(world.keys("wal/1/"), left);
    advance_time(25 * HOUR).await;
    swept(&world, View { brokers: [(NodeId(1), BrokerEpoch(1))].into(), ..view(11, Some(true)) })
        .await;
    assert_eq!(world.keys("wal/1/"), left);
    swept(&world, view(11, Some(true))).await;
    assert_eq!(world.keys("wal/1/"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn records_of_a_registered_broker_that_never_returns_are_deleted() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    journal_one(&first, 0).await;
    let _leader = fail_over(&second, 0, 1).await;
    let registered = || View {
        brokers: [(NodeId(1), BrokerEpoch(1)), (NodeId(2), BrokerEpoch(2))].into(),
        ..view(11, Some(true))
    };
    assert_eq!(swept(&world, registered()).await, 0, "the grace period has not elapsed");
    advance_time(2 * HOUR).await;
    swept(&world, registered()).await;
    let left = ["wal/1/1/00000000000000000001", "wal/1/1/start-00000000000000000001"];
    assert_eq!(world.keys("wal/1/"), left);
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 1);
}

#[tokio::test(start_paused = true)]
async fn pieces_and_journal_stay_when_the_manifest_is_lost() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let (mut leader, _handle) = fail_over(&node, 0, 0).await;
    journal_one(&node, 0).await;
    leader.snapshot().await.unwrap();
    journal_one(&node, 0).await;
    for key in world.keys("/manifest-") {
        world.store.delete(&key).await.unwrap();
    }
    let before = world.store.keys();
    advance_time(100 * HOUR).await;
    let error = world.log_store().sweep(&view(11, Some(true)), SWEEP_GRACE).await.unwrap_err();
    assert!(error.to_string().contains("no manifest"), "{error}");
    assert_eq!(world.store.keys(), before);
}

#[tokio::test(start_paused = true)]
async fn lost_object_with_the_last_records_of_a_partition_is_reported_until_it_is_given_up() {
    let world = World::new(1, &[Kind::Plain, Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = (fail_over(&first, 0, 0).await, fail_over(&first, 1, 0).await);
    for index in [0, 0, 1] {
        journal_one(&first, index).await;
    }
    let lost = "wal/1/1/00000000000000000001";
    world.store.delete(lost).await.unwrap();

    let store = world.log_store();
    let mut log = world.new_log(0);
    store.rebuild(&partition(0), &mut log).await.unwrap();
    assert_eq!(log.log_end_offset(), 1);
    assert_eq!(store.missing_journal_object(&partition(0)), Some(world.store.url(lost)));
    let (mut leader, _handle) = second.lead(0, LeaderEpoch(1), 10, true);
    let error = leader.fail_over().await.unwrap_err();
    assert!(error.to_string().contains(lost), "{error}");

    world.store.put(lost, Bytes::new()).await.unwrap();
    leader.fail_over().await.unwrap();
    assert_eq!(second.log(0, |log| log.log_end_offset()), 1);
}

#[tokio::test(start_paused = true)]
async fn records_after_lost_objects_are_kept_once_all_of_these_are_given_up() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    for _ in 0..4 {
        journal_one(&first, 0).await;
    }
    let lost = ["wal/1/1/00000000000000000002", "wal/1/1/00000000000000000001"];
    for key in lost {
        world.store.delete(key).await.unwrap();
    }

    let (mut leader, _handle) = second.lead(0, LeaderEpoch(1), 10, true);
    for key in lost {
        let error = leader.fail_over().await.unwrap_err();
        assert!(error.to_string().contains(key), "{error}");
        world.store.put(key, Bytes::new()).await.unwrap();
    }
    leader.fail_over().await.unwrap();
    assert_eq!(second.log(0, |log| log.log_end_offset()), 4);

    leader.snapshot().await.unwrap();
    let mut log = world.new_log(0);
    world.log_store().rebuild(&partition(0), &mut log).await.unwrap();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 4));
}

#[tokio::test(start_paused = true)]
async fn rebuilds_of_all_partitions_read_the_journal_once() {
    const PARTITIONS: usize = 8;
    const OBJECTS: u64 = 100;
    let world = World::new(1, &[Kind::Plain; PARTITIONS], 1000);
    let node = broker(&world, 1);
    let mut leaders = Vec::new();
    for index in 0..PARTITIONS {
        leaders.push(fail_over(&node, index, 0).await);
    }
    for _ in 0..OBJECTS {
        journal_one(&node, 0).await;
    }
    let store = world.log_store();
    let before = world.store.requests();
    for index in 0..PARTITIONS {
        let mut log = world.new_log(index);
        store.rebuild(&partition(index), &mut log).await.unwrap();
        world.histories[index].lock().check(&log).unwrap();
    }
    let requests = world.store.requests() - before;
    assert!(requests < 2 * OBJECTS, "{requests} requests");
}
