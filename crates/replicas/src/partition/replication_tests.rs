//! Tests which replicas determine the high watermark and which may join the ISR.

use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use ottla_log::EpochEnd;
use ottla_metadata::config::BrokerValues;
use ottla_wire::messages::{
    BrokerRegistrationChangeRecord, MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord,
};
use ottla_wire::records::BatchOptions;
use ottla_wire::{ErrorCode, Uuid};

use super::{IsrDecision, IsrProposal, Partition, PartitionRequest};
use crate::fixture::replication::{
    FollowerFetch, LeaderResponse, apply_response, handle_fetch, next_fetch,
};
use crate::fixture::{BROKER, Fixture, START_MS, append, batch, batch_with, config};
use crate::waiters::{Waiter, WakeCondition};

const FOLLOWER: i32 = 2;

/// Longer than `replica.lag.time.max.ms`, during which a recently caught-up follower still holds
/// back the high watermark.
const LONG: Duration = Duration::from_secs(60);

/// A partition that this broker leads, with these replicas in sync.
fn leader(fixture: &mut Fixture, min_isr: &str, isr: &[i32]) -> (Uuid, Arc<Partition>) {
    let configs = [("min.insync.replicas", min_isr)];
    let id = fixture.create_replicated("a", 1, &configs, &[BROKER, FOLLOWER], isr);
    (id, fixture.partition("a", 0))
}

fn registered(epoch: i64, fenced: bool) -> MetadataRecord {
    let record = RegisterBrokerRecord {
        broker_id: FOLLOWER,
        broker_epoch: epoch,
        fenced,
        ..RegisterBrokerRecord::default()
    };
    MetadataRecord::RegisterBroker(record)
}

fn isr_change(topic_id: Uuid, isr: &[i32]) -> MetadataRecord {
    let record = PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        isr: Some(isr.to_vec()),
        ..PartitionChangeRecord::default()
    };
    MetadataRecord::PartitionChange(record)
}

/// Handles a follower fetch at `end` in the current leader epoch.
fn fetch(partition: &Partition, end: i64, broker_epoch: i64) -> LeaderResponse {
    fetch_in(partition, 0..end, broker_epoch)
}

/// Like [`fetch`], for a follower whose log covers the range `log`.
fn fetch_in(partition: &Partition, log: Range<i64>, broker_epoch: i64) -> LeaderResponse {
    let (_, leader_epoch) = partition.leader();
    let request = PartitionRequest {
        fetch_offset: log.end,
        log_start_offset: log.start,
        bytes_max: 1000,
        current_leader_epoch: Some(leader_epoch),
        last_fetched_epoch: None,
    };
    handle_fetch(
        partition,
        &FollowerFetch { leader_epoch, request },
        (NodeId(FOLLOWER), BrokerEpoch(broker_epoch)),
    )
}

fn put(partition: &Arc<Partition>, value: &str) {
    partition.append(batch(&[value]), append(1)).expect("the replica should be the leader");
}

fn high_watermark(partition: &Partition) -> i64 {
    partition.log_offsets().expect("open").high_watermark
}

#[tokio::test]
async fn high_watermark_does_not_advance_below_min_isr() {
    let mut fixture = Fixture::new();
    let (id, partition) = leader(&mut fixture, "2", &[BROKER]);
    put(&partition, "x");
    fetch(&partition, 1, -1);
    assert_eq!(high_watermark(&partition), 0, "one replica is in sync");
    fixture.apply([isr_change(id, &[BROKER, FOLLOWER])]);
    assert_eq!(high_watermark(&partition), 1);
}

#[tokio::test]
async fn records_of_earlier_epochs_commit_without_a_new_one() {
    let mut fixture = Fixture::new();
    let (id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    put(&partition, "x");
    fixture.move_leadership(id, BROKER);
    assert_eq!(
        (partition.leader(), high_watermark(&partition)),
        ((NodeId(BROKER), LeaderEpoch(1)), 0)
    );
    fetch(&partition, 1, -1);
    assert_eq!(high_watermark(&partition), 1);
}

#[tokio::test]
async fn replica_joins_isr_only_with_its_registered_epoch() {
    let mut fixture = Fixture::new();
    let (_, partition) = leader(&mut fixture, "1", &[BROKER]);
    fixture.apply([registered(7, false)]);
    let before = fetch(&partition, 0, 5);
    assert!(
        matches!(before, LeaderResponse::Rejected(ErrorCode::NotLeaderOrFollower)),
        "should reject a fetch from the previous process, whose records may have been lost: \
         {before:?}"
    );
    assert!(matches!(fetch(&partition, 0, 9), LeaderResponse::Records { .. }));
    assert_eq!(partition.isr_proposal(), None, "the new process is not in the metadata yet");
    fetch(&partition, 0, 7);
    let proposal = partition.isr_proposal().expect("the follower is fully caught up");
    assert_eq!(
        proposal.brokers,
        [(NodeId(BROKER), BrokerEpoch::NONE), (NodeId(FOLLOWER), BrokerEpoch(7))]
    );
}

#[tokio::test]
async fn follower_is_not_throttled_once_the_high_watermark_waits_for_it() {
    let mut fixture = Fixture::new();
    let (_, partition) = leader(&mut fixture, "1", &[BROKER]);
    let throttled = config("a", "leader.replication.throttled.replicas", Some("*"));
    fixture.apply([registered(7, false), throttled]);
    let rate = ("leader.replication.throttled.rate".to_owned(), "0".to_owned());
    let values = BrokerValues::new(Arc::new([rate].into()), NodeId(BROKER), &fixture.image);
    fixture.partitions().configure(&values);
    let has_records = |end| match fetch(&partition, end, 7) {
        LeaderResponse::Records { records, .. } => !records.is_empty(),
        other => panic!("{other:?}"),
    };
    put(&partition, "x");
    assert!(!has_records(0));
    put(&partition, "y");
    assert!(has_records(1));
    put(&partition, "z");
    assert_eq!(high_watermark(&partition), 2);
}

#[tokio::test]
async fn high_watermark_does_not_wait_for_the_backlog_of_a_restarted_follower() {
    let mut fixture = Fixture::new();
    let (id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    fixture.apply([registered(7, false)]);
    fetch(&partition, 0, 7);
    fixture.apply([isr_change(id, &[BROKER]), registered(8, false)]);
    put(&partition, "x");
    fetch(&partition, 0, 8);
    put(&partition, "y");
    assert_eq!(high_watermark(&partition), 2);
}

#[tokio::test]
async fn fenced_brokers_copy_and_are_not_in_sync() {
    let mut fixture = Fixture::new();
    let (_, partition) = leader(&mut fixture, "1", &[BROKER]);
    put(&partition, "x");
    fixture.apply([registered(7, true)]);
    let LeaderResponse::Records { records, .. } = fetch(&partition, 0, 7) else {
        panic!("the request was rejected")
    };
    assert!(!records.is_empty());
    fetch(&partition, 1, 7);
    assert_eq!(partition.isr_proposal(), None);
    let unfenced = BrokerRegistrationChangeRecord {
        broker_id: FOLLOWER,
        broker_epoch: 7,
        fenced: -1,
        ..BrokerRegistrationChangeRecord::default()
    };
    fixture.apply([MetadataRecord::BrokerRegistrationChange(unfenced)]);
    fetch(&partition, 1, 7);
    assert!(partition.isr_proposal().is_some());
}

#[tokio::test]
async fn follower_on_a_full_volume_neither_joins_the_isr_nor_delays_commits() {
    let mut fixture = Fixture::new();
    let (topic_id, partition) = leader(&mut fixture, "1", &[BROKER]);
    let assigned = |id| {
        let directories = Some(vec![ottla_metadata::directory::UNASSIGNED, id]);
        let record =
            PartitionChangeRecord { topic_id, partition_id: 0, directories, ..Default::default() };
        MetadataRecord::PartitionChange(record)
    };
    let id = Uuid::from_halves(7, 7);
    fixture.apply([registered(7, false), assigned(ottla_metadata::directory::full(id))]);
    fetch(&partition, 0, 7);
    put(&partition, "x");
    assert_eq!((partition.isr_proposal(), high_watermark(&partition)), (None, 1));
    fixture.apply([assigned(id)]);
    fetch(&partition, 1, 7);
    assert!(partition.isr_proposal().is_some());
}

#[tokio::test]
async fn records_on_every_replica_commit_while_full_volumes_keep_the_isr_too_small() {
    let full = ottla_metadata::directory::full(Uuid::from_halves(7, 7));
    // Broker 3 never fetches, and may be an eligible leader replica.
    for (replicas, expected) in [(&[BROKER, FOLLOWER][..], 1), (&[BROKER, FOLLOWER, 3], 0)] {
        let mut fixture = Fixture::new();
        let configs = [("min.insync.replicas", "2")];
        let topic_id = fixture.create_replicated("a", 1, &configs, replicas, &[BROKER]);
        let mut directories = vec![ottla_metadata::directory::UNASSIGNED];
        directories.resize(replicas.len(), full);
        let directories = Some(directories);
        let record =
            PartitionChangeRecord { topic_id, partition_id: 0, directories, ..Default::default() };
        fixture.apply([registered(7, false), MetadataRecord::PartitionChange(record)]);
        let partition = fixture.partition("a", 0);
        put(&partition, "x");
        put(&partition, "y");
        fetch(&partition, 1, 7);
        assert_eq!(high_watermark(&partition), expected, "{replicas:?}");
    }
}

/// Creates a partition with one record and a pending proposal to add the follower to the ISR.
fn proposing(fixture: &mut Fixture) -> (Uuid, Arc<Partition>, IsrProposal) {
    let (id, partition) = leader(fixture, "1", &[BROKER]);
    fixture.apply([registered(7, false)]);
    put(&partition, "x");
    fetch(&partition, 1, 7);
    let proposal = partition.isr_proposal().expect("the follower is fully caught up");
    (id, partition, proposal)
}

fn accepted(partition_epoch: i32) -> IsrDecision {
    IsrDecision::Current {
        isr: vec![NodeId(BROKER), NodeId(FOLLOWER)],
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(partition_epoch),
    }
}

#[tokio::test]
async fn late_decision_does_not_replace_newer_metadata() {
    let mut fixture = Fixture::new();
    let (id, partition, proposal) = proposing(&mut fixture);
    fixture.apply([isr_change(id, &[BROKER, FOLLOWER])]);
    fixture.apply([isr_change(id, &[BROKER])]);
    assert!(!partition.on_isr_decision(&proposal, accepted(1)));
    fixture.clock.advance(LONG);
    put(&partition, "y");
    assert_eq!(high_watermark(&partition), 2, "the follower has left again");
}

#[tokio::test]
async fn late_metadata_does_not_replace_a_newer_decision() {
    let mut fixture = Fixture::new();
    let (id, partition, proposal) = proposing(&mut fixture);
    assert!(!partition.on_isr_decision(&proposal, accepted(2)));
    fixture.apply([isr_change(id, &[BROKER])]);
    fixture.clock.advance(LONG);
    put(&partition, "y");
    assert_eq!(high_watermark(&partition), 1, "the follower is in sync and lacks the record");
    fetch(&partition, 2, 7);
    assert_eq!(high_watermark(&partition), 2);
}

/// The task that responds to a producer may run after the broker has lost leadership.
#[tokio::test]
async fn records_that_were_committed_are_acknowledged_by_a_former_leader() {
    let mut fixture = Fixture::new();
    let (topic_id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    let put = || partition.append(batch(&["x"]), append(-1)).expect("a leader");
    let committed = put();
    let uncommitted = put();
    fetch(&partition, 1, -1);
    assert_eq!(partition.is_acknowledged(&uncommitted, -1), Ok(false));
    fixture.move_leadership(topic_id, FOLLOWER);
    let rejected = Err(ErrorCode::NotLeaderOrFollower);
    for _ in 0..2 {
        assert_eq!(partition.is_acknowledged(&committed, -1), Ok(true));
        assert_eq!(partition.is_acknowledged(&uncommitted, -1), rejected);
        // A new epoch with the same leader changes nothing.
        fixture.move_leadership(topic_id, FOLLOWER);
    }
    fixture.move_leadership(topic_id, BROKER);
    assert_eq!(partition.is_acknowledged(&uncommitted, -1), rejected);
}

/// The new leader has replicated the records, and its followers soon will.
#[tokio::test]
async fn records_that_the_next_leader_commits_are_acknowledged_by_the_former_one() {
    let mut fixture = Fixture::new();
    let (topic_id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    let put = || partition.append(batch(&["x"]), append(-1)).expect("a leader");
    let copied = put();
    let lost = put();
    fixture.move_leadership(topic_id, FOLLOWER);
    assert!(partition.awaits_next_leader(&copied) && partition.awaits_next_leader(&lost));
    let end = EpochEnd { leader_epoch: LeaderEpoch(0), end_offset: 1 };
    let position = partition.follow_position(LeaderEpoch(1)).unwrap();
    partition
        .truncate_to_leader(LeaderEpoch(1), position, end, START_MS)
        .expect("the replica should be a follower");
    assert!(partition.awaits_next_leader(&copied) && !partition.awaits_next_leader(&lost));
    let fetch = next_fetch(&partition, LeaderEpoch(1)).expect("the replica should be a follower");
    let response =
        LeaderResponse::Records { records: Bytes::new(), high_watermark: 1, log_start_offset: 0 };
    assert!(apply_response(&partition, &fetch, response, START_MS));
    assert_eq!(partition.is_acknowledged(&copied, -1), Ok(true));
    assert_eq!(partition.is_acknowledged(&lost, -1), Err(ErrorCode::NotLeaderOrFollower));
}

#[tokio::test]
async fn former_leader_does_not_delay_the_retry_of_an_idempotent_producer() {
    let mut fixture = Fixture::new();
    let (topic_id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let put =
        || partition.append(batch_with(options.clone(), &["x"]), append(-1)).expect("a leader");
    let appends = [put(), put()];
    fixture.move_leadership(topic_id, FOLLOWER);
    for appended in appends {
        assert_eq!(partition.is_acknowledged(&appended, -1), Err(ErrorCode::NotLeaderOrFollower));
        assert!(!partition.awaits_next_leader(&appended));
    }
}

#[tokio::test]
async fn deletions_wait_for_every_live_follower_and_for_no_other() {
    let mut fixture = Fixture::new();
    let (id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    fixture.apply([registered(7, false)]);
    for value in ["x", "y"] {
        put(&partition, value);
    }
    assert_eq!(
        partition.low_watermark(),
        Ok(-1),
        "the follower's log start offset is not known yet"
    );
    fetch(&partition, 2, 7);
    let deletion = partition.delete_records(2).expect("the records are committed");
    assert_eq!((deletion.requested, deletion.low_watermark), (2, 0));
    let waiter = Waiter::for_commit();
    let _registration = partition.waiters().register(&waiter, WakeCondition::Deleted(2));
    fixture.apply([registered(7, true), isr_change(id, &[BROKER])]);
    waiter.woken().await;
    assert_eq!(partition.low_watermark(), Ok(2), "the follower is down");
    // After a restart, the follower may have lost its log.
    fixture.apply([registered(9, false)]);
    assert_eq!(partition.low_watermark(), Ok(-1));
}

/// An eligible replica is elected automatically if the leader fails, and would bring the records
/// back.
#[tokio::test]
async fn deletions_wait_for_eligible_replicas_that_are_down() {
    let mut fixture = Fixture::new();
    let (topic_id, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    fixture.apply([registered(7, false)]);
    put(&partition, "x");
    fetch(&partition, 1, 7);
    let eligible = |isr: &[i32], elr: &[i32]| {
        let record = PartitionChangeRecord {
            topic_id,
            partition_id: 0,
            isr: Some(isr.to_vec()),
            eligible_leader_replicas: Some(elr.to_vec()),
            ..PartitionChangeRecord::default()
        };
        MetadataRecord::PartitionChange(record)
    };
    fixture.apply([registered(7, true), eligible(&[BROKER], &[FOLLOWER])]);
    assert_eq!(partition.delete_records(1).expect("the records are committed").low_watermark, 0);
    let waiter = Waiter::for_commit();
    let _registration = partition.waiters().register(&waiter, WakeCondition::Deleted(1));
    fixture.apply([eligible(&[BROKER], &[])]);
    waiter.woken().await;
    assert_eq!(partition.low_watermark(), Ok(1));
}

#[tokio::test]
async fn replica_joins_once_it_lacks_the_deleted_records_too() {
    let mut fixture = Fixture::new();
    let (_, partition) = leader(&mut fixture, "1", &[BROKER]);
    fixture.apply([registered(7, false)]);
    for value in ["x", "y"] {
        put(&partition, value);
    }
    partition.delete_records(1).expect("the records are committed");
    fetch_in(&partition, 0..2, 7);
    assert_eq!(partition.isr_proposal(), None);
    fetch_in(&partition, 1..2, 7);
    assert!(partition.isr_proposal().is_some());
}

/// A stalled disk keeps its partition locked, which must not delay `acks=all` on other partitions.
#[tokio::test]
async fn lagging_followers_are_found_while_another_partition_is_busy() {
    let mut fixture = Fixture::new();
    fixture.create_replicated("busy", 1, &[], &[BROKER, FOLLOWER], &[BROKER, FOLLOWER]);
    let (_, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    put(&partition, "x");
    fixture.clock.advance(LONG);
    let busy = fixture.partition("busy", 0);
    let partitions = fixture.partitions();
    std::thread::scope(|scope| {
        let (started_sender, started_receiver) = mpsc::channel();
        let (end, ends) = mpsc::channel();
        scope.spawn(move || {
            busy.with_log(|_| {
                started_sender.send(()).expect("the test should be waiting");
                let _ = ends.recv_timeout(LONG);
            })
        });
        started_receiver.recv().expect("the partition should be locked");
        partitions.maybe_shrink_isrs();
        let proposed = partitions.take_isr_proposals();
        end.send(()).expect("the partition should still be locked");
        let proposed = proposed.iter().map(|(partition, _)| &**partition.topic());
        assert_eq!(proposed.collect::<Vec<_>>(), ["a"]);
    });
}

#[tokio::test]
async fn partition_whose_disk_hangs_does_not_hold_up_changes_of_brokers() {
    let mut fixture = Fixture::new();
    let (_, partition) = leader(&mut fixture, "1", &[BROKER, FOLLOWER]);
    let _registration = partition.waiters().register(&Waiter::for_commit(), WakeCondition::Bytes);
    let (hangs, hanging) = mpsc::channel();
    let (end, ended) = mpsc::channel();
    // A write holds its partition's lock.
    let write = move || {
        partition.with_log(|_| {
            hangs.send(()).expect("the test should be waiting");
            ended.recv_timeout(Duration::from_secs(20))
        })
    };
    let write = std::thread::spawn(write);
    hanging.recv().expect("the write should start");
    fixture.apply([registered(7, false)]);
    let _ = end.send(());
    assert_eq!(write.join().expect("no panic"), Some(Ok(())), "the change waited for the disk");
}
