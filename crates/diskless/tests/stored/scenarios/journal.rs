//! Tests for journal uploads and trimming.
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use ottla_diskless::{Error, SWEEP_GRACE};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_object_store::{Faults, ObjectStore};

use super::{acknowledged, broker, fail_over, journal_one, produce, rebuilt};
use crate::node::{HOUR, Handle, Kind, View, World, partition};
use crate::topic::advance_time;

async fn snapshot_requested(handle: &Handle) -> bool {
    tokio::time::timeout(Duration::ZERO, handle.snapshot_requested.notified()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn upload_without_a_response_is_retried_with_the_same_records() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let _leader = fail_over(&node, 0, 0).await;
    produce(&node, 0, 0, 1);
    world.store.set_faults(Faults { lost_response: 1, ..Faults::default() });
    node.journal.upload().await.unwrap_err();
    world.store.set_faults(Faults::default());
    assert_eq!(acknowledged(&world, 0), 0);
    journal_one(&node, 0).await;
    assert_eq!(acknowledged(&world, 0), 1);
    node.journal.upload().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_fills_objects_of_bounded_size_and_delays_no_other_partition() {
    let world = World::new(1, &[Kind::Plain; 2], 1000);
    let node = broker(&world, 1);
    let _leaders = (fail_over(&node, 0, 0).await, fail_over(&node, 1, 0).await);
    produce(&node, 0, 0, 200);
    for (count, limit) in [(1, 1000), (2, 4000), (3, 4000)] {
        produce(&node, 1, 0, 1);
        let bytes = node.journal.upload().await.unwrap().unwrap().bytes;
        assert!((limit - 100..limit + 200).contains(&bytes), "{bytes}");
        assert_eq!(acknowledged(&world, 1), count);
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_pins_old_objects_is_asked_for_a_snapshot() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let (mut leader, handle) = fail_over(&node, 0, 0).await;
    for _ in 0..10 {
        journal_one(&node, 0).await;
    }
    node.journal.trim().await.unwrap();
    assert!(snapshot_requested(&handle).await);
    assert_eq!(world.keys("wal/").len(), 11);
    leader.snapshot().await.unwrap();
    node.journal.trim().await.unwrap();
    assert_eq!(world.keys("wal/"), ["wal/1/1/start-00000000000000000010"]);
}

#[tokio::test(start_paused = true)]
async fn the_records_of_a_partition_without_a_leader_move_out_of_the_journal() {
    let world = World::new(1, &[Kind::Plain], 200);
    let node = broker(&world, 1);
    let former = fail_over(&node, 0, 0).await;
    for _ in 0..7 {
        journal_one(&node, 0).await;
    }
    drop(former);
    for _ in 0..4 {
        node.journal.trim().await.unwrap();
    }
    assert_eq!(world.keys("wal/").len(), 1);
    fail_over(&broker(&world, 2), 0, 1).await;
}

#[tokio::test(start_paused = true)]
async fn leader_paused_past_fence_retention_acknowledges_nothing() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let (mut former, handle) = fail_over(&first, 0, 0).await;
    let _leader = fail_over(&second, 0, 1).await;
    advance_time(25 * HOUR).await;
    let topics = [(partition(0).topic_id, true)].into();
    let brokers = [(NodeId(2), BrokerEpoch(2))].into();
    world.log_store().sweep(&View { offset: 10, topics, brokers }, SWEEP_GRACE).await.unwrap();
    assert_eq!(world.keys("wal/1/"), [""; 0]);
    journal_one(&first, 0).await;
    first.journal.upload().await.unwrap();
    assert_eq!(acknowledged(&world, 0), 0);
    assert!(snapshot_requested(&handle).await);
    assert!(matches!(former.snapshot().await, Err(Error::Superseded { .. })));
}

#[tokio::test(start_paused = true)]
async fn unreadable_next_object_forces_new_claims() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let (mut leader, handle) = fail_over(&node, 0, 0).await;
    world.store.put("wal/1/1/00000000000000000000", Bytes::from("a damaged fence")).await.unwrap();
    journal_one(&node, 0).await;
    node.journal.upload().await.unwrap();
    assert_eq!(acknowledged(&world, 0), 0);
    assert!(snapshot_requested(&handle).await);
    leader.snapshot().await.unwrap();
    journal_one(&node, 0).await;
    assert_eq!((acknowledged(&world, 0), rebuilt(&world, 0).await.log_end_offset()), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn a_store_without_conditional_writes_is_rejected() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    node.link.ignores_conditions.store(true, Ordering::Relaxed);
    let (mut leader, _) = node.lead(0, LeaderEpoch(0), 10, true);
    assert!(matches!(leader.fail_over().await, Err(Error::ConditionalWritesUnsupported { .. })));
    assert!(matches!(leader.claim().await, Err(Error::ConditionalWritesUnsupported { .. })));
    assert_eq!(world.keys("snapshots/"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_is_written_during_a_snapshot_stays_in_the_journal() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let (mut leader, _) = fail_over(&node, 0, 0).await;
    journal_one(&node, 0).await;
    world.store.set_faults(Faults { delay_max: Duration::from_secs(1), ..Faults::default() });
    let (snapshot, ()) = tokio::join!(biased; leader.snapshot(), journal_one(&node, 0));
    assert_eq!((snapshot.unwrap().end, acknowledged(&world, 0)), (1, 2));
    node.journal.trim().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 2);
}
