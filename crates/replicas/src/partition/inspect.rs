//! A read-only view of a replica, from which the simulator checks the replication invariants.

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_log::Offsets;

use super::Partition;
use super::leadership::Role;

/// A replica's own view of its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaRole {
    Leader,
    /// Elected, but still recovering the log from object storage.
    Recovering,
    /// Elected, but fenced in object storage by a newer leader.
    Fenced,
    Follower,
}

/// The state of a replica. It is cheap to take and to compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub role: ReplicaRole,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub has_min_isr: bool,
    /// True if the replica knows of eligible replicas outside the ISR, which stop a leader's commits.
    pub has_eligible_replicas: bool,
    pub has_isr_proposal: bool,
    /// The replica that the pending proposal adds to the ISR.
    pub joining: Option<NodeId>,
    pub offsets: Offsets,
    pub local_log_start: i64,
    /// The end of the synced records, if commits wait for the disk and the end is known.
    pub synced_end: Option<i64>,
    /// The end of the uploaded records, if commits wait for object storage.
    pub journaled_end: Option<i64>,
    /// Changes when the replica is deleted and created again.
    pub generation: u64,
    /// Index of the log directory.
    pub directory: usize,
    /// Number of times that the log has moved to another directory.
    pub moves: u64,
    /// Number of truncations and compactions since the log was opened.
    pub rewrites: u64,
    pub is_compacted: bool,
    pub is_diskless: bool,
    pub is_offline: bool,
    pub is_disk_full: bool,
}

impl Partition {
    /// Returns the replica's state, or `None` if its log is closed.
    #[must_use]
    pub fn status(&self) -> Option<ReplicaStatus> {
        let state = self.state.lock();
        let log = state.log.as_ref()?;
        let (role, leader) = match &state.leadership.role {
            Role::Leader(leader) => (ReplicaRole::Leader, Some(leader)),
            Role::Recovering(_) => (ReplicaRole::Recovering, None),
            Role::Fenced => (ReplicaRole::Fenced, None),
            Role::Truncating(_) | Role::Follower => (ReplicaRole::Follower, None),
        };
        // While a log cannot use the WAL, its durable end omits what the WAL synced earlier.
        let knows_synced_end = log.syncs() && !log.waits_for_flush();
        Some(ReplicaStatus {
            role,
            leader_epoch: state.leadership.leader_epoch(),
            partition_epoch: state.leadership.assignment.partition_epoch,
            has_min_isr: state.isr_len() >= state.min_isr(),
            has_eligible_replicas: state.leadership.assignment.has_eligible_replicas,
            has_isr_proposal: leader.is_some_and(|leader| leader.proposal().is_some()),
            joining: leader.and_then(|leader| leader.joining()),
            offsets: log.offsets(),
            local_log_start: log.local_log_start_offset(),
            synced_end: knows_synced_end.then(|| log.durable_end()),
            journaled_end: state.stored.journaling().map(|journal| journal.end),
            generation: self.generation(),
            directory: self.directory(),
            moves: state.moves,
            rewrites: log.rewrites(),
            is_compacted: log.config().cleanup_policy.compact,
            is_diskless: state.stored.settings.is_diskless,
            is_offline: log.is_offline(),
            is_disk_full: log.is_disk_full(),
        })
    }

    /// Returns the ISR as this replica knows it. It changes only with the partition epoch.
    #[must_use]
    pub fn isr(&self) -> Vec<NodeId> {
        self.state.lock().leadership.assignment.isr.clone()
    }
}
