//! Sets aside a compacted log that may date from an earlier assignment of its replica.
//!
//! The cleaners wait only for assigned replicas. A broker that is offline while its replica is
//! removed and added again never learns of the removal, and would keep values whose tombstones are
//! gone. The metadata therefore says in which partition epoch a replica was added, until that replica
//! is in sync. A log that has not been checked since that epoch is checked as soon as there is a
//! leader, and before the replica fetches from it.
//!
//! The metadata cannot distinguish an outdated log from an interrupted copy, so each copy begins with
//! a marker of that epoch.

use ottla_log::{Log, LogConfig};
use ottla_metadata::PartitionImage;
use ottla_wire::{TopicPartition, Uuid};

use super::deletion::UnclaimedLog;
use super::reconcile::Target;
use super::{ReplicaManager, ReplicaState, TopicReplicas};

impl ReplicaManager {
    /// Returns true if this broker's replica is new, and a leader has all of its committed records.
    pub(super) fn can_rebuild(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        known: &PartitionImage,
    ) -> bool {
        let own = self.settings.broker_id;
        known.added_in(own).is_some()
            && !known.isr.contains(&own)
            && !known.elr.contains(&own)
            && known.has_leader()
            && !self.awaits_recovery(name, Some(topic_id))
    }

    /// Detaches a compacted log whose check is due. It is then checked like a log that was found on
    /// disk.
    pub(super) fn detach_if_unchecked(
        &self,
        hosted: &TopicReplicas,
        index: i32,
        known: &PartitionImage,
        target: Target<'_>,
    ) {
        let Some(added_in) = known.added_in(self.settings.broker_id) else { return };
        let ReplicaState::Online(partition) = hosted.replica(index) else { return };
        // A replica that has fetched in this leader epoch may be joining the ISR right now.
        let is_due = partition.summary().leader_epoch < known.leader_epoch
            && !partition.is_checked_since(added_in)
            && self.can_rebuild(&partition.name(), hosted.id, known);
        if !is_due {
            return;
        }
        let config = self.settings.topic(target.image, &hosted.name).log;
        if partition.with_log(|log| is_compacted(log, &config)) != Some(true) {
            return partition.mark_checked(known.partition_epoch);
        }
        hosted.set(index, ReplicaState::Absent);
        if let Some(log) = self.detach(&partition, target.now_ms) {
            self.register_log(partition.directory(), log);
        }
        partition.set_outdated(false);
    }

    /// Returns the log that was found on disk, unless the replica has to be copied again.
    pub(super) fn keep_unless_outdated(
        &self,
        found: UnclaimedLog,
        topic_id: Uuid,
        known: &PartitionImage,
        config: &LogConfig,
    ) -> Option<UnclaimedLog> {
        let name = found.log.partition().clone();
        if !self.can_rebuild(&name, topic_id, known)
            || !is_compacted(&found.log, config)
            || found.log.size() == 0
        {
            return Some(found);
        }
        let added_in = known.added_in(self.settings.broker_id);
        if found.log.read_assignment_marker().is_ok_and(|marked| marked == added_in) {
            return Some(found);
        }
        let log_directory = &self.directories[found.directory].log_directory;
        match log_directory.mark_stray(found.log, &self.unique_suffix()) {
            Ok(path) => tracing::warn!(
                partition = %name, path = %path.display(),
                "log set aside: it may have missed deletions while its replica was not assigned; \
                 remove it once the replica is in sync"
            ),
            Err(error) => {
                tracing::error!(partition = %name, %error, "cannot set a log aside");
                self.jobs.deletion.failed(&name, &error);
            }
        }
        None
    }

    /// Marks the empty log of a new replica, so that its copy continues after a restart. Compaction
    /// may be enabled before then.
    pub(super) fn mark_new_copy(&self, log: &Log, known: &PartitionImage) {
        if let Some(added_in) = known.added_in(self.settings.broker_id).filter(|_| log.size() == 0)
            && let Err(error) = log.write_assignment_marker(added_in)
        {
            tracing::warn!(
                partition = %log.partition(), %error,
                "cannot mark a new replica: it may be copied again if the broker restarts before \
                 it is in sync"
            );
        }
    }
}

fn is_compacted(log: &Log, config: &LogConfig) -> bool {
    config.cleanup_policy.compact || log.cleaned_to() > 0
}

#[cfg(test)]
mod tests;
