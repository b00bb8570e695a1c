//! Election safety, leader and candidate completeness, and the quorum superset property for one
//! partition.
//!
//! A record is committed once a leader's high watermark has passed it. Leaders of that epoch and of
//! later epochs must have the record, whereas a deposed leader need not. Every replica that the
//! controller could elect must have it too, which fails long before a record is lost.

use std::collections::BTreeMap;

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_metadata::{PartitionImage, directory};
use ottla_replicas::{ReplicaRole, ReplicaStatus};

use super::ledger::Ledger;
use super::snapshot::ReplicaSnapshot;
use super::{require, watermark};
use crate::exemptions::Exemption;
use crate::{Violation, coverage};

#[derive(Default)]
pub(super) struct PartitionHistory {
    pub ledger: Ledger,
    /// True if the faults exceed what the partition is configured to survive.
    pub may_lose_records: bool,
    /// True if the topic is diskless in the newest metadata.
    pub is_diskless: bool,
    /// The offset to which a mirror skips, because the source starts there.
    pub mirror_start: i64,
    leaders: BTreeMap<LeaderEpoch, NodeId>,
    /// The leader epoch of each replica in its latest sample.
    sampled_epochs: BTreeMap<NodeId, LeaderEpoch>,
    /// The highest high watermark of each epoch's leader.
    committed_ends: BTreeMap<LeaderEpoch, i64>,
    newest_partition_epoch: PartitionEpoch,
    was_diskless: bool,
}

impl PartitionHistory {
    /// Checks simultaneous snapshots of the running replicas. `metadata` is the newest committed
    /// state of the partition.
    pub fn check(
        &mut self,
        metadata: &PartitionImage,
        replicas: &mut BTreeMap<NodeId, ReplicaSnapshot>,
    ) -> Result<(), Violation> {
        self.record_leader(metadata.leader, metadata.leader_epoch)?;
        for (node, replica) in replicas.iter() {
            self.record(*node, &replica.status)?;
        }
        for (node, replica) in replicas {
            self.check_replica(*node, replica, metadata).map_err(
                |Violation { property, detail }| {
                    let status = replica.status;
                    Violation::new(
                        property,
                        format!("node {node}: {detail}\n{status:?}\n{metadata:?}"),
                    )
                },
            )?;
        }
        Ok(())
    }

    fn record(&mut self, node: NodeId, status: &ReplicaStatus) -> Result<(), Violation> {
        self.newest_partition_epoch = self.newest_partition_epoch.max(status.partition_epoch);
        self.was_diskless |= status.is_diskless || status.journaled_end.is_some();
        self.ledger.is_compacted |= status.is_compacted;
        if status.role != ReplicaRole::Follower {
            self.record_leader(node, status.leader_epoch)?;
        }
        if status.role == ReplicaRole::Leader {
            let is_new_leader = !self.committed_ends.contains_key(&status.leader_epoch);
            let previous_end = self.committed_ends.range(..status.leader_epoch).next_back();
            if is_new_leader && previous_end.is_some_and(|(_, end)| status.offsets.log_end < *end) {
                coverage::hit("election that loses committed records");
            }
            let end = self.committed_ends.entry(status.leader_epoch).or_default();
            *end = status.offsets.high_watermark.max(*end);
        }
        // A node that is starting or stopping is not sampled, but it can be elected.
        let previous = self.sampled_epochs.insert(node, status.leader_epoch);
        let mut skipped = previous.map_or(0, |epoch| epoch.0 + 1)..status.leader_epoch.0;
        let may_have_led = skipped.any(|epoch| !self.leaders.contains_key(&LeaderEpoch(epoch)));
        if may_have_led || self.leaders.values().any(|leader| *leader == node) {
            self.ledger.deleted_before = self.ledger.deleted_before.max(status.offsets.log_start);
        }
        Ok(())
    }

    fn record_leader(&mut self, node: NodeId, epoch: LeaderEpoch) -> Result<(), Violation> {
        let leader = *self.leaders.entry(epoch).or_insert(node);
        require!(
            leader == node,
            "election safety",
            "epoch {epoch} has leaders {leader} and {node}"
        );
        Ok(())
    }

    fn check_replica(
        &mut self,
        node: NodeId,
        replica: &mut ReplicaSnapshot,
        metadata: &PartitionImage,
    ) -> Result<(), Violation> {
        self.ledger.check_written(replica)?;
        check_quorum_superset(replica, metadata)?;
        check_availability(&replica.status, metadata)?;
        if !self.may_lose_records {
            let end = self.check_completeness(node, &replica.status, metadata)?;
            self.ledger.check_committed(replica, end.max(replica.status.offsets.high_watermark))?;
        }
        let Some(previous) = &replica.previous else { return Ok(()) };
        let has_fallen = replica.status.offsets.high_watermark < previous.offsets.high_watermark;
        let may_truncate = self.may_lose_records
            || Exemption::DisklessTruncation.applies_if(self.was_diskless && has_fallen);
        watermark::check_move(previous, &replica.status, may_truncate)
    }

    /// Checks that the log is long enough, and returns the offset up to which it must be complete.
    fn check_completeness(
        &self,
        node: NodeId,
        status: &ReplicaStatus,
        metadata: &PartitionImage,
    ) -> Result<i64, Violation> {
        let log_end = status.offsets.log_end;
        let mut end = 0;
        if status.role == ReplicaRole::Leader {
            end = self.committed_end(status.leader_epoch);
            require!(
                log_end >= end,
                "leader completeness",
                "the leader lacks the committed offsets {log_end}..{end}"
            );
        }
        if !self.is_candidate(node, metadata) {
            return Ok(end);
        }
        let committed_end = self.committed_end(metadata.leader_epoch);
        if self.is_diskless {
            Exemption::IncompleteDisklessCandidate.applies_if(log_end < committed_end);
            return Ok(end);
        }
        require!(
            log_end >= committed_end,
            "candidate completeness",
            "an electable replica lacks the committed offsets {log_end}..{committed_end}"
        );
        Ok(committed_end)
    }

    /// Returns the end of the records that were committed in `epoch` or earlier.
    fn committed_end(&self, epoch: LeaderEpoch) -> i64 {
        let ends = self.committed_ends.range(..=epoch).map(|(_, end)| *end);
        ends.max().filter(|end| *end > self.mirror_start).unwrap_or(0)
    }

    /// Returns true if the replica could be elected.
    fn is_candidate(&self, node: NodeId, metadata: &PartitionImage) -> bool {
        // An AlterPartition response can reach the leader before any sampled image has the change.
        let is_current = metadata.partition_epoch >= self.newest_partition_epoch;
        is_current
            && (metadata.isr.contains(&node) || metadata.elr.contains(&node))
            && metadata.directory_of(node) != Some(directory::LOST)
    }
}

/// Checks that a leader that can commit waits for every replica that the controller could elect.
fn check_quorum_superset(
    replica: &ReplicaSnapshot,
    metadata: &PartitionImage,
) -> Result<(), Violation> {
    let status = &replica.status;
    let can_commit =
        status.role == ReplicaRole::Leader && status.has_min_isr && !status.has_eligible_replicas;
    let is_comparable = status.leader_epoch == metadata.leader_epoch
        && status.partition_epoch <= metadata.partition_epoch;
    if can_commit && is_comparable {
        for candidate in metadata.isr.iter().chain(&metadata.elr) {
            require!(
                replica.isr.contains(candidate) || status.joining == Some(*candidate),
                "quorum superset",
                "the leader waits for {:?}, but not for the electable replica {candidate}",
                replica.isr
            );
        }
    }
    Ok(())
}

/// Checks that a leader accepts writes while only replicas that are being added are out of sync.
fn check_availability(status: &ReplicaStatus, metadata: &PartitionImage) -> Result<(), Violation> {
    let is_current_leader =
        status.role == ReplicaRole::Leader && status.partition_epoch == metadata.partition_epoch;
    let is_in_sync = metadata
        .replicas
        .iter()
        .all(|node| metadata.isr.contains(node) || metadata.adding.contains(node));
    if is_current_leader && is_in_sync {
        require!(status.has_min_isr, "availability", "the leader rejects writes with a full ISR");
    }
    Ok(())
}
