//! Applies metadata to a partition, unless that would mean waiting for its disk.
//! `replica_manager/deferred` repeats the updates that had to be skipped.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_ids::{LeaderEpoch, NodeId};

use super::lock::PartitionGuard;
use super::settings::TopicTiering;
use super::state::PartitionState;
use super::{Assignment, IsrProposal, Partition, SnapshotSettings, TopicSettings};

/// A partition that is locked for one update.
pub(crate) struct Update<'a> {
    partition: &'a Arc<Partition>,
    state: PartitionGuard<'a>,
}

impl Partition {
    /// Locks the partition for an update. Returns `None` if the update has to be deferred.
    pub(crate) fn begin_update(self: &Arc<Self>) -> Option<Update<'_>> {
        Some(Update { partition: self, state: self.lock_for_update()? })
    }

    pub(super) fn lock_for_update(&self) -> Option<PartitionGuard<'_>> {
        if !self.cluster.defers_updates.load(Ordering::Acquire) {
            Some(self.state.lock())
        } else if self.is_stalled() {
            None
        } else {
            self.state.lock_unless_stuck()
        }
    }

    /// Returns true while an update is deferred.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Acquire)
    }

    pub(crate) fn set_outdated(&self, is_outdated: bool) {
        self.is_outdated.store(is_outdated, Ordering::Release);
        self.waiters.changed();
    }

    /// Returns the leader and its epoch if a deferred update starts a new leader epoch.
    pub(super) fn unapplied_leader(&self) -> Option<(NodeId, LeaderEpoch)> {
        if !self.is_outdated() {
            return None;
        }
        let image = self.cluster.image();
        let known = image.partition(self.identity.topic_id, self.identity.index)?;
        let is_newer = known.leader_epoch > self.summary().leader_epoch;
        is_newer.then_some((known.leader, known.leader_epoch))
    }
}

impl Update<'_> {
    /// Applies an assignment. A leader epoch must start with the snapshot settings from the same
    /// metadata image.
    ///
    /// # Errors
    /// Fails if the log cannot be written, which takes the partition offline.
    pub(crate) fn assign(
        mut self,
        assignment: Assignment,
        snapshots: SnapshotSettings,
    ) -> ottla_log::Result<()> {
        self.state.set_snapshot_settings(snapshots);
        self.partition.assign(self.state, assignment)
    }

    /// Applies the topic's settings.
    pub(crate) fn configure(
        self,
        settings: Arc<TopicSettings>,
        tiering: TopicTiering,
        snapshots: SnapshotSettings,
    ) {
        let Self { partition, mut state } = self;
        state.set_tiering(tiering, partition.cluster.has_store());
        state.set_snapshot_settings(snapshots);
        partition.update_settings(state, settings);
    }

    /// Returns the pending ISR change, if any.
    pub(crate) fn isr_proposal(self) -> Option<IsrProposal> {
        self.state.leadership.leader_state()?.proposal().cloned()
    }
}

impl PartitionState {
    fn set_tiering(&mut self, topic: TopicTiering, has_store: bool) {
        self.deletes_on_disable = topic.deletes_on_disable;
        if topic.tiering.is_some() {
            self.stored.set_has_full_snapshot(false);
        }
        if let Some(log) = self.log.as_mut().filter(|log| log.tiering() != topic.tiering.as_ref()) {
            // The tiering task completes the leader epochs.
            log.configure_tiering(topic.tiering);
        }
        if let Some(log) = self.log.as_mut().filter(|_| has_store) {
            log.allow_tiering();
        }
    }

    fn set_snapshot_settings(&mut self, settings: SnapshotSettings) {
        self.stored.has_been_diskless |= settings.is_diskless;
        self.stored.settings = settings;
        self.enable_prefix_guarantee_if_needed();
    }
}
