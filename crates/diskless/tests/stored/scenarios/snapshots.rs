//! Tests for pieces and the manifest chain.
use ottla_diskless::Error;
use ottla_ids::{BrokerEpoch, LeaderEpoch};

use super::{PRODUCER, broker, damage, fail_over, journal_one, lead, produce, rebuilt};
use crate::node::{Kind, World, partition};

#[tokio::test(start_paused = true)]
async fn an_unchanged_log_costs_no_request() {
    let world = World::new(1, &[Kind::Compacted], 1000);
    let node = broker(&world, 1);
    let (mut leader, _) = fail_over(&node, 0, 0).await;
    produce(&node, 0, 0, 30);
    assert!(leader.snapshot().await.unwrap().is_written);
    node.journal.trim().await.unwrap();
    let requests = world.store.requests();
    assert!(!leader.snapshot().await.unwrap().is_written);
    assert_eq!(node.journal.upload().await.unwrap(), None);
    node.journal.trim().await.unwrap();
    assert_eq!(world.store.requests(), requests);
}

#[tokio::test(start_paused = true)]
async fn many_small_snapshots_leave_few_pieces_and_copy_each_record_a_few_times() {
    let world = World::new(1, &[Kind::Plain], 8000);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    let mut uploaded = 0;
    for _ in 0..400 {
        produce(&node, 0, 0, 1);
        uploaded += leader.snapshot().await.unwrap().bytes;
    }
    let size = node.log(0, |log| log.size());
    assert!(uploaded < 10 * size, "uploaded {uploaded} bytes for a {size}-byte log");
    assert!(world.keys("/piece-").len() <= 14, "{:?}", world.keys("/piece-"));
    assert_eq!(world.keys("/manifest-").len(), 1);
    node.delete_records(0, 399);
    leader.snapshot().await.unwrap();
    assert_eq!(world.keys("/piece-").len(), 1);
    assert_eq!(rebuilt(&world, 0).await.log_start_offset(), 399);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_ends_at_the_high_watermark_with_the_producers_of_that_offset() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 3);
    node.produce(0, PRODUCER, &[(0, Some(0))]);
    assert_eq!(leader.snapshot().await.unwrap().end, 3);
    assert_eq!(rebuilt(&world, 0).await.active_producers()[0].last_sequence, 2);
}

#[tokio::test(start_paused = true)]
async fn a_key_whose_tombstone_was_cleaned_between_two_snapshots_stays_deleted() {
    // A claim defers the comparison of old pieces, which must then happen later.
    for is_claim in [false, true] {
        let world = World::new(1, &[Kind::Compacted], 200);
        let node = broker(&world, 1);
        let mut leader = lead(&node, 0);
        produce(&node, 0, 7, 2);
        leader.snapshot().await.unwrap();
        node.produce(0, PRODUCER, &[(7, None)]);
        for _ in 0..2 {
            produce(&node, 0, 0, 20);
            node.maintain(0);
        }
        if is_claim {
            node.lead(0, LeaderEpoch(1), 10, true).0.claim().await.unwrap();
        } else {
            leader.snapshot().await.unwrap();
        }
        assert_eq!(rebuilt(&world, 0).await.size(), node.log(0, |log| log.size()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_producer_whose_batches_have_expired_is_known_to_the_next_leader() {
    let world = World::new(1, &[Kind::Expiring], 300);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let (mut leader, _) = fail_over(&first, 0, 0).await;
    first.produce(0, 2, &[(0, Some(0)), (0, Some(1))]);
    produce(&first, 0, 0, 40);
    leader.snapshot().await.unwrap();
    first.maintain(0);
    leader.snapshot().await.unwrap();
    let _leader = fail_over(&second, 0, 1).await;
    assert!(second.log(0, |log| log.log_start_offset()) > 2);
    let expected = first.log(0, |log| log.active_producers());
    assert_eq!(second.log(0, |log| log.active_producers()), expected);
    // Without a checkpoint, recovery rebuilds producer state only from the batches.
    journal_one(&second, 0).await;
    second.disk.kill();
    let third = second.restart(BrokerEpoch(5));
    fail_over(&third, 0, 2).await;
    assert_eq!(third.log(0, |log| log.active_producers())[1..], expected[1..]);
}

#[tokio::test(start_paused = true)]
async fn a_former_leader_stops_although_its_next_number_is_free_again() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let mut former = lead(&first, 0);
    former.snapshot().await.unwrap();
    for epoch in 1..4 {
        lead(&second, epoch).snapshot().await.unwrap();
    }
    produce(&first, 0, 0, 1);
    assert!(matches!(
        former.snapshot().await,
        Err(Error::Superseded { leader_epoch: LeaderEpoch(3) })
    ));
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_log_of_an_unclean_leader_replaces_the_snapshot() {
    let world = World::new(1, &[Kind::Plain], 200);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let mut former = lead(&first, 0);
    produce(&first, 0, 0, 10);
    former.snapshot().await.unwrap();
    std::mem::take(&mut *world.histories[0].lock());
    let mut leader = lead(&second, 1);
    produce(&second, 0, 1, 4);
    leader.snapshot().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 4);
    assert_eq!(world.keys("/piece-").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn damage_is_reported_and_a_leader_without_a_claim_replaces_a_damaged_manifest() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 3);
    leader.snapshot().await.unwrap();
    for part in ["/piece-", "/manifest-"] {
        let key = &world.keys(part)[0];
        damage(&world, key, 30).await;
        let mut log = world.new_log(0);
        let error = world.log_store().rebuild(&partition(0), &mut log).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("cannot read memory:///{key}: its checksum does not match")
        );
    }
    lead(&node, 1).snapshot().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 3);
}
