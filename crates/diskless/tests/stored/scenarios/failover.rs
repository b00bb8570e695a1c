//! Tests for fencing, failover with different local logs, and corrupt journals.
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_diskless::{Error, JournalId};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_object_store::{Faults, ObjectStore};

use super::{
    PRODUCER, acknowledged, broker, damage, fail_over, journal_one, lead, produce, rebuilt,
};
use crate::history::batches_of;
use crate::node::{Kind, Node, World, partition};
use crate::topic::advance_time;

#[tokio::test(start_paused = true)]
async fn fencing_stops_acknowledgments_only_for_the_fenced_partition() {
    let world = World::new(1, &[Kind::Plain; 2], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let (mut former, handle) = fail_over(&first, 0, 0).await;
    let _other = fail_over(&first, 1, 0).await;
    journal_one(&first, 0).await;
    let _leader = fail_over(&second, 0, 1).await;
    produce(&first, 0, 0, 1);
    journal_one(&first, 1).await;
    first.journal.upload().await.unwrap();
    assert!(*handle.is_fenced.lock());
    assert_eq!((acknowledged(&world, 0), acknowledged(&world, 1)), (1, 1));
    assert!(matches!(
        former.snapshot().await,
        Err(Error::Superseded { leader_epoch: LeaderEpoch(1) })
    ));
    assert_eq!(world.log_store().claimed_epoch(&partition(0)).await.unwrap(), Some(LeaderEpoch(1)));
}

#[tokio::test(start_paused = true)]
async fn fence_at_a_trimmed_sequence_number_is_invalid() {
    let world = World::new(1, &[Kind::Plain; 2], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    let (mut other, _) = fail_over(&first, 1, 0).await;
    second.link.pauses_at_journal.store(true, Ordering::Relaxed);
    let meanwhile = async {
        second.link.is_paused.subscribe().wait_for(|is_paused| *is_paused).await.unwrap();
        journal_one(&first, 1).await;
        other.snapshot().await.unwrap();
        first.journal.trim().await.unwrap();
        journal_one(&first, 0).await;
        second.link.is_paused.send_replace(false);
    };
    tokio::join!(fail_over(&second, 0, 1), meanwhile);
    assert_eq!(second.log(0, |log| log.log_end_offset()), 1);
}

#[tokio::test(start_paused = true)]
async fn busy_writer_does_not_starve_the_new_leader() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let (_former, handle) = fail_over(&first, 0, 0).await;
    world.store.set_faults(Faults { delay_max: Duration::from_millis(4), ..Faults::default() });
    // The old leader writes three objects for each request that the new leader makes.
    let busy = async {
        for _ in 0..400 {
            second.link.is_paused.send_replace(true);
            for _ in 0..3 {
                journal_one(&first, 0).await;
            }
            second.link.is_paused.send_replace(false);
            advance_time(Duration::from_millis(1)).await;
            if *handle.is_fenced.lock() {
                return;
            }
        }
        panic!("the writer was never fenced");
    };
    tokio::join!(fail_over(&second, 0, 1), busy);
    assert_eq!(second.log(0, |log| log.log_end_offset()), acknowledged(&world, 0));
}

#[tokio::test(start_paused = true)]
async fn the_partitions_of_a_dead_broker_share_one_fence_and_its_indexes() {
    const PARTITIONS: usize = 20;
    const OBJECTS: u64 = 50;
    let world = World::new(1, &[Kind::Plain; PARTITIONS], 1 << 20);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let mut former = Vec::new();
    for index in 0..PARTITIONS {
        former.push(fail_over(&first, index, 0).await);
    }
    for _ in 0..OBJECTS {
        (0..PARTITIONS).for_each(|index| produce(&first, index, 0, 1));
        first.journal.upload().await.unwrap();
    }
    let objects = world.keys("wal/1/").len();
    let requests = world.store.requests();
    let mut leaders =
        Vec::from_iter((0..PARTITIONS).map(|index| second.lead(index, LeaderEpoch(1), 10, true)));
    leaders.iter_mut().for_each(|(leader, _)| leader.register_failover());
    for (leader, handle) in &mut leaders {
        leader.fail_over().await.unwrap();
        handle.serve();
    }
    assert_eq!(world.keys("wal/1/").len(), objects + 1);
    assert!(world.store.requests() - requests < OBJECTS + 10 * PARTITIONS as u64);
}

#[tokio::test(start_paused = true)]
async fn a_stale_claim_does_not_cut_the_records_of_a_later_epoch() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let former = fail_over(&node, 0, 0).await;
    journal_one(&node, 0).await;
    drop((former, lead(&node, 1)));
    produce(&node, 0, 0, 5);
    node.resign(0);
    fail_over(&node, 0, 2).await;
    fail_over(&broker(&world, 2), 0, 3).await;
    assert_eq!(acknowledged(&world, 0), 6);
}

#[tokio::test(start_paused = true)]
async fn a_stale_replica_loses_the_keys_whose_tombstones_are_cleaned() {
    let world = World::new(1, &[Kind::Compacted], 300);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let (mut former, _) = fail_over(&first, 0, 0).await;
    produce(&first, 0, 7, 1);
    former.snapshot().await.unwrap();
    first.resign(0);
    let (mut leader, _) = fail_over(&second, 0, 1).await;
    second.produce(0, PRODUCER, &[(7, None)]);
    for _ in 0..2 {
        produce(&second, 0, 0, 20);
        leader.snapshot().await.unwrap();
        second.maintain(0);
    }
    leader.snapshot().await.unwrap();
    fail_over(&first, 0, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_compacted_log_has_all_records_after_a_loss_of_power() {
    for seed in 0..30 {
        let world = World::new(seed, &[Kind::Compacted], 10_000);
        let node = broker(&world, 1);
        let _former = fail_over(&node, 0, 0).await;
        (0..30).for_each(|key| produce(&node, 0, key, 1));
        node.journal.upload().await.unwrap();
        node.disk.crash();
        let node = node.restart(BrokerEpoch(5));
        fail_over(&node, 0, 1).await;
        assert_eq!(node.log(0, |log| batches_of(log, 0..30)).unwrap().len(), 30, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn locally_acknowledged_records_survive_failover_of_a_compacted_log() {
    let world = World::new(1, &[Kind::Compacted], 10_000);
    let node = broker(&world, 1);
    let former = fail_over(&node, 0, 0).await;
    produce(&node, 0, 0, 30);
    node.journal.upload().await.unwrap();
    produce(&node, 0, 1, 3);
    // With diskless mode disabled, the topic acknowledges records from the claimed epoch. It is
    // re-enabled before the next snapshot.
    drop((former, lead(&node, 1)));
    node.maintain(0);
    node.disk.kill();
    fail_over(&node.restart(BrokerEpoch(5)), 0, 2).await;
    assert_eq!(acknowledged(&world, 0), 33);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_starts_again_in_the_same_leader_epoch_fences_its_former_process() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let (_former, handle) = fail_over(&first, 0, 0).await;
    journal_one(&first, 0).await;
    let second = Node::new(&world, JournalId { node_id: NodeId(1), broker_epoch: BrokerEpoch(5) });
    let _leader = fail_over(&second, 0, 0).await;
    journal_one(&first, 0).await;
    assert!(*handle.is_fenced.lock());
    assert_eq!(acknowledged(&world, 0), 1);
}

#[tokio::test(start_paused = true)]
async fn deleted_records_stay_deleted() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    produce(&first, 0, 0, 5);
    first.journal.upload().await.unwrap();
    first.delete_records(0, 3);
    first.journal.upload().await.unwrap();
    fail_over(&second, 0, 1).await;
    assert_eq!(second.log(0, |log| log.log_start_offset()), 3);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_or_lost_object_stops_the_failover_and_is_named() {
    // The object and position to corrupt: an index, a batch, the last index, and a missing object.
    for (number, position) in [(1, Some(20)), (1, Some(-1)), (2, Some(20)), (1, None)] {
        let world = World::new(1, &[Kind::Plain], 1000);
        let first = broker(&world, 1);
        let second = broker(&world, 2);
        let _former = fail_over(&first, 0, 0).await;
        for _ in 0..3 {
            journal_one(&first, 0).await;
        }
        let key = format!("wal/1/1/{number:020}");
        let whole = world.store.get(&key).await.unwrap();
        match position {
            Some(position) => damage(&world, &key, position).await,
            None => world.store.delete(&key).await.unwrap(),
        }
        let (mut leader, handle) = second.lead(0, LeaderEpoch(1), 10, true);
        let error = leader.fail_over().await.unwrap_err();
        assert!(
            matches!(&error, Error::Unreadable { url, .. } if url.contains("wal/1/1/")),
            "{error}"
        );
        world.store.put(&key, whole).await.unwrap();
        leader.fail_over().await.unwrap();
        handle.serve();
    }
}

#[tokio::test(start_paused = true)]
async fn a_log_that_ends_within_the_claimed_epoch_keeps_the_start_of_that_epoch() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 0).await;
    journal_one(&first, 0).await;
    second.log(0, |log| {
        let fetched = first.log(0, |log| log.slices(0..1).unwrap()[0].read().unwrap());
        log.append_as_follower(fetched, LeaderEpoch(0), 0).unwrap();
    });
    journal_one(&first, 0).await;
    fail_over(&second, 0, 1).await;
    assert_eq!(second.log(0, |log| log.epoch_for_offset(0)), Some(LeaderEpoch(0)));
}

#[tokio::test(start_paused = true)]
async fn older_snapshot_does_not_refill_a_log_whose_records_were_all_deleted() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let mut former = lead(&node, 0);
    produce(&node, 0, 0, 5);
    former.snapshot().await.unwrap();
    node.delete_records(0, 5);
    drop(former);
    node.resign(0);

    fail_over(&node, 0, 1).await;
    assert_eq!(node.log(0, |log| log.log_start_offset()), 5);
    assert_eq!(rebuilt(&world, 0).await.log_start_offset(), 5);
}
