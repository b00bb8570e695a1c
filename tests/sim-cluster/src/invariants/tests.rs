//! Shows that each property fails when it should, and tolerates what the protocol allows.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_log::Offsets;
use ottla_metadata::{MetadataImage, PartitionImage, Provenance};
use ottla_replicas::{ReplicaRole, ReplicaStatus};
use ottla_wire::messages::PartitionRecord;
use ottla_wire::records::{BatchHeader, HEADER_BYTES};

use super::partition::PartitionHistory;
use super::quorum::QuorumHistory;
use super::snapshot::ReplicaSnapshot;
use super::{recovery, watermark};
use crate::Violation;

fn violated(outcome: Result<(), Violation>) -> Option<&'static str> {
    outcome.err().map(|violation| violation.property)
}

/// A replica in epoch 0 with `end` committed batches of one record each.
fn replica(role: ReplicaRole, end: i64) -> ReplicaSnapshot {
    let mut replica = ReplicaSnapshot::new(ReplicaStatus {
        role,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        has_min_isr: true,
        has_eligible_replicas: false,
        has_isr_proposal: false,
        joining: None,
        offsets: Offsets { log_start: 0, high_watermark: end, last_stable: end, log_end: end },
        local_log_start: 0,
        synced_end: None,
        journaled_end: None,
        generation: 0,
        moves: 0,
        directory: 0,
        rewrites: 0,
        is_compacted: false,
        is_diskless: false,
        is_offline: false,
        is_disk_full: false,
    });
    replica.isr = vec![NodeId(1), NodeId(2)];
    replica.batches.extend((0..end).map(|base_offset| BatchHeader {
        base_offset,
        base_sequence: base_offset as i32,
        count: 1,
        ..BatchHeader::decode(&[0; HEADER_BYTES])
    }));
    replica
}

/// A partition that starts out healthy, with three records and node 1 as its leader.
struct Fixture {
    metadata: PartitionImage,
    first: ReplicaSnapshot,
    second: ReplicaSnapshot,
    may_lose_records: bool,
    is_diskless: bool,
}

impl Fixture {
    fn new() -> Self {
        let metadata = PartitionImage::from_record(&PartitionRecord {
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            ..PartitionRecord::default()
        });
        let first = replica(ReplicaRole::Leader, 3);
        let second = replica(ReplicaRole::Follower, 3);
        Self { metadata, first, second, may_lose_records: false, is_diskless: false }
    }

    fn elect_second(&mut self, log_end: i64) {
        self.metadata.leader = NodeId(2);
        self.metadata.leader_epoch = LeaderEpoch(1);
        self.metadata.isr = vec![NodeId(2)];
        self.second = replica(ReplicaRole::Leader, log_end);
        self.second.status.leader_epoch = LeaderEpoch(1);
    }

    fn violated(&self) -> Option<&'static str> {
        let mut history = PartitionHistory::default();
        history.may_lose_records = self.may_lose_records;
        history.is_diskless = self.is_diskless;
        let mut replicas =
            BTreeMap::from([(NodeId(1), self.first.clone()), (NodeId(2), self.second.clone())]);
        violated(history.check(&self.metadata, &mut replicas))
    }

    fn settled(&self) -> Result<(), String> {
        let replicas = [(NodeId(1), self.first.status), (NodeId(2), self.second.status)].into();
        recovery::check_settled(&self.metadata, &replicas, 0)
    }
}

#[test]
fn epoch_has_one_leader() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.violated(), None);
    fixture.second.status.role = ReplicaRole::Leader;
    assert_eq!(fixture.violated(), Some("election safety"));
}

#[test]
fn new_leader_must_be_complete_but_deposed_leader_need_not() {
    let mut fixture = Fixture::new();
    fixture.elect_second(5);
    assert_eq!(fixture.violated(), None);
    fixture.elect_second(2);
    assert_eq!(fixture.violated(), Some("leader completeness"));
    fixture.may_lose_records = true;
    assert_eq!(fixture.violated(), None);
}

#[test]
fn isr_and_elr_must_be_complete_unless_diskless() {
    let mut fixture = Fixture::new();
    fixture.second = replica(ReplicaRole::Follower, 2);
    assert_eq!(fixture.violated(), Some("candidate completeness"));
    fixture.metadata.isr = vec![NodeId(1)];
    assert_eq!(fixture.violated(), None);
    fixture.metadata.elr = vec![NodeId(2)];
    assert_eq!(fixture.violated(), Some("candidate completeness"));
    fixture.first.status.is_diskless = true;
    assert_eq!(
        fixture.violated(),
        Some("candidate completeness"),
        "the topic is no longer diskless"
    );
    fixture.is_diskless = true;
    assert_eq!(fixture.violated(), None);
}

#[test]
fn leader_must_wait_for_every_candidate() {
    let mut fixture = Fixture::new();
    fixture.first.isr = vec![NodeId(1)];
    assert_eq!(fixture.violated(), Some("quorum superset"));
    fixture.first.status.joining = Some(NodeId(2));
    assert_eq!(fixture.violated(), None);
}

#[test]
fn logs_must_match_even_if_loss_is_permitted() {
    let mut fixture = Fixture { may_lose_records: true, ..Fixture::new() };
    fixture.second.batches[1].crc = 7;
    assert_eq!(fixture.violated(), Some("log matching"));
    fixture.second.batches[1].partition_leader_epoch = 1;
    assert_eq!(fixture.violated(), Some("log matching"), "the last batch has another predecessor");
}

#[test]
fn committed_batch_cannot_be_replaced() {
    let mut fixture = Fixture::new();
    fixture.second.batches[2].partition_leader_epoch = 1;
    assert_eq!(fixture.violated(), Some("consistent read"));
}

#[test]
fn committed_batch_vanishes_only_through_deletion_or_compaction() {
    let mut fixture = Fixture::new();
    fixture.second.batches.remove(0);
    assert_eq!(fixture.violated(), Some("consistent read"));
    fixture.second.status.local_log_start = 1;
    assert_eq!(fixture.violated(), None);
    fixture.second.batches.pop();
    assert_eq!(fixture.violated(), Some("consistent read"));
    fixture.second.status.is_compacted = true;
    fixture.second.batches[0].count = 0;
    assert_eq!(fixture.violated(), None);
}

#[test]
fn sequence_cannot_repeat() {
    let mut fixture = Fixture::new();
    fixture.first.batches[2].base_sequence = 1;
    assert_eq!(fixture.violated(), Some("consecutive sequences"));
}

#[test]
fn high_watermark_cannot_fall() {
    let mut fixture = Fixture::new();
    fixture.second.previous = Some(fixture.second.status);
    fixture.second.status.offsets.high_watermark = 2;
    assert_eq!(fixture.violated(), Some("monotonic high watermark"));
}

#[test]
fn commit_requires_an_unfenced_leader_and_durable_records() {
    let leader = replica(ReplicaRole::Leader, 2).status;
    let offsets = replica(ReplicaRole::Leader, 3).status.offsets;
    for (before, expected) in [
        (ReplicaStatus { synced_end: Some(3), journaled_end: Some(3), ..leader }, None),
        (ReplicaStatus { role: ReplicaRole::Fenced, ..leader }, Some("no commit after fencing")),
        (ReplicaStatus { journaled_end: Some(2), ..leader }, Some("upload before commit")),
        (ReplicaStatus { synced_end: Some(2), ..leader }, Some("sync before commit")),
    ] {
        let after = ReplicaStatus { offsets, ..before };
        assert_eq!(violated(watermark::check_move(&before, &after, false)), expected);
    }
}

#[test]
fn recovery_reports_what_is_missing() {
    let reason = |change: fn(&mut Fixture)| {
        let mut fixture = Fixture::new();
        change(&mut fixture);
        fixture.settled().unwrap_err()
    };
    assert_eq!(Fixture::new().settled(), Ok(()));
    assert!(reason(|case| case.metadata.isr.truncate(1)).contains("not in the ISR"));
    assert!(reason(|case| case.metadata.adding.push(NodeId(2))).contains("reassignment"));
    assert!(reason(|case| case.first.status.role = ReplicaRole::Fenced).contains("no leader"));
    assert!(reason(|case| case.first.status.has_isr_proposal = true).contains("ISR change"));
    assert!(reason(|case| case.second.status.offsets.log_start = 1).contains("log start"));
    assert!(reason(|case| case.second.status.offsets.log_end = 4).contains("log end"));
    assert!(reason(|case| case.second.status.offsets.high_watermark = 2).contains("uncommitted"));
    assert!(reason(|case| case.second.status.offsets.last_stable = 2).contains("transaction"));
}

fn image(offset: i64, epoch: i32, next_producer_id: i64) -> Arc<MetadataImage> {
    let provenance = Provenance { offset, epoch: LeaderEpoch(epoch), timestamp_ms: 0 };
    Arc::new(MetadataImage { provenance, next_producer_id, ..MetadataImage::empty() })
}

#[test]
fn committed_metadata_must_match() {
    let mut quorum = QuorumHistory::default();
    let mut check = |image| violated(quorum.check_image(NodeId(1), &image));
    assert_eq!(check(image(5, 1, 1000)), None);
    assert_eq!(check(image(5, 1, 1000)), None);
    assert_eq!(check(image(5, 1, 2000)), Some("metadata log matching"));
    assert_eq!(check(image(4, 2, 1000)), Some("metadata log matching"));
}

#[test]
fn quorum_leader_must_be_unique_and_complete() {
    let mut quorum = QuorumHistory::default();
    quorum.check_image(NodeId(1), &image(5, 1, 1000)).unwrap();
    let behind = image(4, 1, 0);
    let mut check =
        |node, epoch| violated(quorum.check_leader(NodeId(node), LeaderEpoch(epoch), &behind));
    assert_eq!(check(1, 1), None);
    assert_eq!(check(2, 1), Some("quorum election safety"));
    assert_eq!(check(2, 2), Some("quorum leader completeness"));
}
