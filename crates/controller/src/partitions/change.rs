//! Builds the record that takes a partition from its current state to a target state.
//!
//! Building a change completes a reassignment whose new replicas are in sync, updates the eligible
//! leader replicas, and elects a leader if the current leader cannot stay. If nothing changes, no
//! record is produced.
//!
//! # Eligible leader replicas (KIP-966)
//! The high watermark does not advance while the ISR is smaller than `min.insync.replicas`. A
//! replica that leaves the ISR as it drops below that size, or while it is below, therefore still
//! has every committed record and is added to the eligible leader replicas (ELR). A replica loses
//! its eligibility if it may have lost data: after an unclean shutdown, or when a reassignment
//! removes it. Once the ISR reaches the minimum size again, the high watermark can advance, so the
//! ELR is cleared.
//!
//! Ottla adds one case. If the controller shrinks the ISR to one machine, that machine may already
//! have lost power, and with it the records that it had not synced. The replicas on other machines
//! therefore stay eligible until the leader confirms the ISR with an AlterPartition request. By then
//! it has begun to sync, and until then it does not advance the high watermark.
//!
//! An election chooses from the ISR, or from the ELR if the ISR is empty. Neither choice loses
//! committed records. If both sets are empty, the last known leader is elected when it returns. Any
//! other replica is elected only if unclean election is allowed or all replicas have lost their
//! logs. These fallback elections are unclean: they reset the ISR to the new leader, clear the ELR,
//! and mark the partition as recovering.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_AUTO_FORMAT;
use ottla_metadata::config::tiering::is_diskless;
use ottla_metadata::{
    LeaderRecovery, MetadataImage, MetadataVersion, NO_LEADER, PartitionImage, directory,
};
use ottla_wire::messages::PartitionChangeRecord;
use ottla_wire::{TopicIdPartition, Uuid};

use crate::controller::Controller;

/// The `leader` value in a record that does not change the leader.
pub(crate) const NO_LEADER_CHANGE: i32 = -2;
/// The `leader_recovery_state` value in a record that does not change that state.
const NO_RECOVERY_CHANGE: i8 = -1;

/// The type of leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// Elects the preferred replica if it is in sync, otherwise the current leader, otherwise
    /// another in-sync replica.
    Preferred,
    /// Keeps the current leader if possible, otherwise elects an in-sync replica.
    Online,
    /// Like `Online`, but elects an out-of-sync replica as a last resort.
    Unclean,
    /// Elects this broker, which recovers the records from object storage.
    Failover(NodeId),
}

/// A builder for a partition change record.
pub(crate) struct PartitionChange<'a> {
    image: &'a MetadataImage,
    partition: &'a PartitionImage,
    key: TopicIdPartition,
    version: MetadataVersion,
    elr_enabled: bool,
    min_isr: usize,
    may_lead: Box<dyn Fn(NodeId) -> bool + 'a>,
    is_online: Box<dyn Fn(NodeId, Uuid) -> bool + 'a>,
    default_directory: Box<dyn Fn(NodeId) -> Uuid + 'a>,
    is_diskless: Box<dyn Fn() -> bool + 'a>,
    file: &'a ServerConfig,
    pub election: Election,
    pub isr: Vec<NodeId>,
    pub replicas: Vec<NodeId>,
    pub removing: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub recovery: LeaderRecovery,
    /// True if the leader has proposed `isr`.
    pub is_from_leader: bool,
    /// A replica that may have lost records.
    pub unclean_shutdown: Option<NodeId>,
    /// Directories chosen by brokers.
    pub directories: BTreeMap<NodeId, Uuid>,
    elr: Vec<NodeId>,
    last_known_elr: Vec<NodeId>,
}

impl Controller {
    /// Starts a partition change. `may_lead` excludes brokers that must not lead even if they are
    /// in sync.
    pub(crate) fn change<'a>(
        &'a self,
        key: TopicIdPartition,
        partition: &'a PartitionImage,
        may_lead: impl Fn(NodeId) -> bool + 'a,
    ) -> PartitionChange<'a> {
        let topic = self.image.topics.by_id(key.topic_id);
        let min_isr = topic.map_or(1, |topic| self.effective_min_isr(topic));
        self.change_with_min_isr(min_isr, key, partition, may_lead)
    }

    /// Like `change`, for a topic whose `min.insync.replicas` is already known.
    pub(super) fn change_with_min_isr<'a>(
        &'a self,
        min_isr: usize,
        key: TopicIdPartition,
        partition: &'a PartitionImage,
        may_lead: impl Fn(NodeId) -> bool + 'a,
    ) -> PartitionChange<'a> {
        let directories =
            partition.replicas.iter().copied().zip(partition.directories.iter().copied());
        PartitionChange {
            image: &self.image,
            partition,
            key,
            version: self.metadata_version(),
            elr_enabled: self.elr_enabled(),
            min_isr,
            may_lead: Box::new(may_lead),
            is_online: Box::new(|replica, directory| {
                let broker = self.image.broker(replica);
                broker.is_some_and(|broker| broker.has_online_directory(directory))
            }),
            default_directory: Box::new(|broker| self.default_directory(broker)),
            is_diskless: Box::new(move || {
                let topic = self.image.topics.by_id(key.topic_id);
                let own = topic.and_then(|topic| self.image.configs.topic(&topic.name));
                own.is_some_and(|own| is_diskless(own))
            }),
            file: &self.settings.server,
            election: Election::Online,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing.clone(),
            adding: partition.adding.clone(),
            recovery: partition.leader_recovery,
            is_from_leader: false,
            unclean_shutdown: None,
            directories: directories.collect(),
            elr: partition.elr.clone(),
            last_known_elr: partition.last_known_elr.clone(),
        }
    }
}

impl PartitionChange<'_> {
    /// Builds the record, or returns `None` if nothing changes.
    pub fn build(mut self) -> Option<PartitionChangeRecord> {
        let mut record = PartitionChangeRecord {
            partition_id: self.key.partition,
            topic_id: self.key.topic_id,
            ..Default::default()
        };
        self.complete_reassignment();
        self.update_elr();
        self.elect(&mut record);
        self.bump_epoch_for_removed_replicas(&mut record);
        self.record_elr(&mut record);
        let may_be_set = !self.isr.is_empty() || self.elr_enabled;
        if record.isr.is_none() && may_be_set && self.isr != self.partition.isr {
            record.isr = Some(NodeId::to_wire(&self.isr));
        }
        self.bump_epoch_for_shrunk_isr(&mut record);
        self.record_last_known_leader(&mut record);
        self.record_assignment(&mut record);
        if self.recovery != self.partition.leader_recovery {
            record.leader_recovery_state = self.recovery.code();
        }
        if is_no_change(&record) {
            return None;
        }
        self.assert_invariants(&record);
        Some(record)
    }

    /// Asserts that the record keeps a consistent partition consistent.
    fn assert_invariants(&self, record: &PartitionChangeRecord) {
        let before = self.partition;
        // A replayed log can contain any state, and negative IDs are reserved values in the record.
        let has_valid_ids = before.replicas.iter().chain(&self.replicas).all(|id| id.is_valid());
        if !has_valid_ids || before.check_consistency().is_err() {
            return;
        }
        let mut after = before.clone();
        after.merge(record);
        assert_eq!(after.check_consistency(), Ok(()), "{record:?} must not corrupt {before:?}");
        let keeps_replicas = before.replicas.iter().all(|id| after.replicas.contains(id));
        assert!(
            keeps_replicas || after.leader_epoch != before.leader_epoch,
            "removing a replica must bump the leader epoch: {record:?} changes {before:?}"
        );
        assert!(
            after.elr.iter().all(|id| before.isr.contains(id) || before.elr.contains(id)),
            "only an in-sync replica can join the ELR: {record:?} changes {before:?}"
        );
    }

    /// Completes a reassignment once every new replica is in sync. A replica added by one
    /// reassignment and removed by the next appears in both lists and does not delay completion.
    fn complete_reassignment(&mut self) {
        if self.removing.is_empty() && self.adding.is_empty() {
            return;
        }
        let keep = |ids: &[NodeId]| -> Vec<NodeId> {
            ids.iter().copied().filter(|id| !self.removing.contains(id)).collect()
        };
        let isr = keep(&self.isr);
        let replicas = keep(&self.replicas);
        let in_sync = |ids: &[NodeId]| ids.iter().all(|id| isr.contains(id));
        let shrinks = self.adding.len() < self.removing.len();
        if !self.removing.is_empty() && (isr.is_empty() || replicas.is_empty())
            || !in_sync(&keep(&self.adding))
            || shrinks && !in_sync(&replicas)
        {
            return;
        }
        self.isr = isr;
        self.replicas = replicas;
        self.removing.clear();
        self.adding.clear();
    }

    /// Updates the ELR (KIP-966). While the ISR is below `min.insync.replicas`, replicas that leave
    /// it remain eligible.
    fn update_elr(&mut self) {
        if !self.elr_enabled {
            return;
        }
        // As on the leader, replicas that a reassignment is still adding do not raise the minimum.
        let replication_factor =
            self.replicas.iter().filter(|id| !self.adding.contains(id)).count();
        let has_enough = self.isr.len() >= self.min_isr.min(replication_factor.max(1));
        if has_enough && (self.is_from_leader || !self.image.share_one_machine(&self.isr)) {
            self.elr.clear();
            self.last_known_elr.clear();
            return;
        }
        let mut candidates = [self.elr.as_slice(), &self.partition.isr].concat();
        let is_out = |id: &NodeId, isr: &[NodeId]| !isr.contains(id);
        // A broker deletes a removed replica's log, so the replica starts empty if it is added
        // back.
        let has_all =
            |id: &NodeId| self.replicas.contains(id) && self.unclean_shutdown != Some(*id);
        self.elr =
            candidates.iter().copied().filter(|id| is_out(id, &self.isr) && has_all(id)).collect();
        sort_and_dedup(&mut self.elr);
        if has_enough {
            self.elr.retain(|id| self.image.has_other_machine(self.isr[0], [*id].into_iter()));
            self.last_known_elr.clear();
            return;
        }
        candidates.append(&mut self.last_known_elr);
        candidates.retain(|id| is_out(id, &self.isr) && !self.elr.contains(id));
        sort_and_dedup(&mut candidates);
        self.last_known_elr = candidates;
    }

    fn elect(&mut self, record: &mut PartitionChangeRecord) {
        let (leader, unclean) = self.choose_leader();
        if leader == self.partition.leader {
            return;
        }
        if self.elr.contains(&leader) {
            self.isr = vec![leader];
            self.elr.retain(|id| *id != leader);
        }
        record.leader = leader.0;
        if unclean {
            // Records may be lost here: followers truncate to the new leader's log.
            record.isr = Some(vec![leader.0]);
        }
        // Even an in-sync replica of a diskless partition may lack records that object storage has acknowledged.
        if unclean || (leader != NO_LEADER && (self.is_diskless)()) {
            if self.partition.leader_recovery != LeaderRecovery::Recovering {
                record.leader_recovery_state = LeaderRecovery::Recovering.code();
            }
            self.recovery = LeaderRecovery::Recovering;
        }
    }

    /// Returns the new leader and whether the election is unclean.
    fn choose_leader(&self) -> (NodeId, bool) {
        let others = match self.election {
            Election::Preferred => {
                if let Some(preferred) =
                    self.replicas.first().filter(|id| self.is_valid_leader(**id))
                {
                    return (*preferred, false);
                }
                self.replicas.get(1..).unwrap_or_default()
            }
            Election::Online | Election::Unclean => &self.replicas,
            Election::Failover(new_leader) => return (new_leader, true),
        };
        if self.is_valid_leader(self.partition.leader) {
            return (self.partition.leader, false);
        }
        if let Some(online) = others.iter().find(|id| self.is_valid_leader(**id)) {
            return (*online, false);
        }
        if let Some(leader) = self.last_known_leader() {
            return (leader, true);
        }
        if let Some(leader) = self.any_if_all_are_lost() {
            return (leader, true);
        }
        if self.election == Election::Unclean {
            let is_lost = |id: &&NodeId| self.is_lost(**id) && (self.may_lead)(**id);
            // A leader without its records is better than no leader.
            let last = self.replicas.iter().find(|id| self.can_lead(**id));
            if let Some(unclean) = last.or_else(|| self.replicas.iter().find(is_lost)) {
                return (*unclean, true);
            }
        }
        (NO_LEADER, false)
    }

    /// Returns true if the broker may lead and the replica's directory is online. Uses the
    /// directory after this change, so that a replica moved off a failed disk can lead immediately.
    fn can_lead(&self, replica: NodeId) -> bool {
        let directory = self.directories.get(&replica);
        (self.may_lead)(replica)
            && directory.is_none_or(|directory| (self.is_online)(replica, *directory))
            || self.is_lost(replica) && self.may_lead_lost(replica)
    }

    /// Returns true if the replica lost its records because its broker came back with an empty
    /// disk.
    fn is_lost(&self, replica: NodeId) -> bool {
        self.directories.get(&replica) == Some(&directory::LOST)
    }

    /// Returns true if a lost replica may lead, which requires that all replicas are lost. Once
    /// elected, it stays leader while its broker has yet to report the new directory.
    fn may_lead_lost(&self, replica: NodeId) -> bool {
        (self.may_lead)(replica) && (self.partition.leader == replica || self.are_all_lost())
    }

    /// Returns true if no replica can return with its records. With `ottla.auto.format`, nobody has
    /// confirmed that the disks are gone: their volumes may just not be mounted. The records of a
    /// diskless partition are in the bucket either way.
    fn are_all_lost(&self) -> bool {
        self.replicas.iter().all(|id| self.is_lost(*id))
            && (!self.file.flag(OTTLA_AUTO_FORMAT) || (self.is_diskless)())
    }

    /// If all replicas are lost, returns the first that may lead. No data is left to preserve, so
    /// there is no reason to wait.
    fn any_if_all_are_lost(&self) -> Option<NodeId> {
        let mut replicas = self.replicas.iter().copied().filter(|_| self.are_all_lost());
        replicas.find(|id| (self.may_lead)(*id))
    }

    fn is_valid_leader(&self, replica: NodeId) -> bool {
        let in_sync = self.isr.contains(&replica);
        let eligible = self.isr.is_empty() && self.elr.contains(&replica);
        (in_sync || eligible) && self.can_lead(replica)
    }

    /// Returns the last known leader if the ISR and ELR are both empty and its broker is available.
    fn last_known_leader(&self) -> Option<NodeId> {
        if !self.elr_enabled || !self.elr.is_empty() || !self.isr.is_empty() {
            return None;
        }
        match self.partition.last_known_elr.as_slice() {
            [leader] if self.replicas.contains(leader) && self.can_lead(*leader) => Some(*leader),
            _ => None,
        }
    }

    /// Bumps the leader epoch so that removed replicas learn of their removal.
    fn bump_epoch_for_removed_replicas(&self, record: &mut PartitionChangeRecord) {
        let lost = self.partition.replicas.iter().any(|id| !self.replicas.contains(id));
        if record.leader == NO_LEADER_CHANGE && lost {
            record.leader = self.partition.leader.0;
        }
    }

    /// Bumps the leader epoch when the ISR shrinks, as required before 3.6-IV0 (KAFKA-15021).
    fn bump_epoch_for_shrunk_isr(&self, record: &mut PartitionChangeRecord) {
        if self.version >= MetadataVersion(12) || record.leader != NO_LEADER_CHANGE {
            return;
        }
        if let Some(isr) = &record.isr
            && self.partition.isr.iter().any(|id| !isr.contains(&id.0))
        {
            record.leader = self.partition.leader.0;
        }
    }

    fn record_elr(&mut self, record: &mut PartitionChangeRecord) {
        let unclean = record.isr.is_some();
        if unclean || !self.elr_enabled {
            self.elr.clear();
            self.last_known_elr.clear();
        }
        if self.elr != self.partition.elr {
            record.eligible_leader_replicas = Some(NodeId::to_wire(&self.elr));
        }
    }

    /// Stores the last leader in `last_known_elr` while the partition is leaderless (balanced
    /// recovery).
    fn record_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.elr_enabled {
            if !self.partition.last_known_elr.is_empty() {
                record.last_known_elr = Some(Vec::new());
            }
            return;
        }
        let known = &self.partition.last_known_elr;
        let empties = record.isr.as_ref().is_some_and(Vec::is_empty);
        let stays_led = self.partition.has_leader() && NodeId(record.leader) != NO_LEADER;
        if let Some(last) = self.last_leader().filter(|_| empties) {
            if *known != [last] {
                record.last_known_elr = Some(vec![last.0]);
            }
        } else if (record.leader >= 0 || stays_led) && !known.is_empty() {
            record.last_known_elr = Some(Vec::new());
        }
    }

    /// Returns the current leader or, for a leaderless partition, the sole ISR member.
    fn last_leader(&self) -> Option<NodeId> {
        match self.partition.isr.as_slice() {
            _ if self.partition.has_leader() => Some(self.partition.leader),
            [last] => Some(*last),
            _ => None,
        }
    }

    fn record_assignment(&self, record: &mut PartitionChangeRecord) {
        if self.version.supports_directories() {
            let directories: Vec<Uuid> = self
                .replicas
                .iter()
                .map(|id| {
                    let chosen = self.directories.get(id).copied();
                    chosen.unwrap_or_else(|| (self.default_directory)(*id))
                })
                .collect();
            if directories != self.partition.directories {
                record.directories = Some(directories);
            }
        }
        let set_if_changed = |target: &[NodeId], current: &[NodeId]| {
            (target != current).then(|| NodeId::to_wire(target))
        };
        record.replicas = set_if_changed(&self.replicas, &self.partition.replicas);
        record.removing_replicas = set_if_changed(&self.removing, &self.partition.removing);
        record.adding_replicas = set_if_changed(&self.adding, &self.partition.adding);
    }
}

fn sort_and_dedup(ids: &mut Vec<NodeId>) {
    ids.sort_unstable();
    ids.dedup();
}

fn is_no_change(record: &PartitionChangeRecord) -> bool {
    record.isr.is_none()
        && record.leader == NO_LEADER_CHANGE
        && record.replicas.is_none()
        && record.removing_replicas.is_none()
        && record.adding_replicas.is_none()
        && record.leader_recovery_state == NO_RECOVERY_CHANGE
        && record.directories.is_none()
        && record.eligible_leader_replicas.is_none()
        && record.last_known_elr.is_none()
}

impl Controller {
    /// Returns the directory for a broker's new replica, if it can be known in advance.
    pub(crate) fn default_directory(&self, broker: NodeId) -> Uuid {
        match self.image.broker(broker).map(|broker| broker.directories.as_slice()) {
            None => directory::UNASSIGNED,
            Some([]) => directory::MIGRATING,
            Some([only]) => *only,
            Some(_) => directory::UNASSIGNED,
        }
    }
}
