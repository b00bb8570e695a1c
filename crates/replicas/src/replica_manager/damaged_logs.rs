//! Replaces logs that cannot be opened because a segment is damaged.
//!
//! While the replica is in the ISR or the ELR, the controller may elect it. If another replica can
//! take its place, the broker therefore first reports it as lost. Once another broker leads the
//! partition, the log is set aside and replicated again. The damaged log is never deleted, and it
//! stays in place if it may be the only complete copy.
//!
//! Startup never truncates a log below its recovery point. A log with damage there stays closed
//! until it is replicated again or salvaged.

use ottla_metadata::{MetadataImage, PartitionImage, directory};
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};

use super::ReplicaManager;
use super::failed_logs::FailedLog;

impl ReplicaManager {
    /// Takes the next step for each damaged log. The caller holds the state change lock, and then
    /// creates the missing logs.
    pub(super) fn replace_damaged(&self, image: &MetadataImage) {
        if !self.is_caught_up() {
            return;
        }
        let own = self.settings.broker_id;
        let failed = self.failed.lock().clone();
        let mut damaged: Vec<_> = failed.into_iter().filter(|(_, log)| log.is_damaged).collect();
        damaged.sort_by(|(left, _), (right, _)| left.cmp(right));
        for (name, FailedLog { directory, topic_id, .. }) in damaged {
            let Some(topic_id) = topic_id else { continue };
            let Some(partition) = image.partition(topic_id, name.partition) else { continue };
            if self.states.is_offline(directory) || !self.hosts(&name) {
                continue;
            }
            let PartitionImage { isr, elr, .. } = partition;
            if isr.contains(&own) || elr.contains(&own) {
                // A zero ID means that the metadata does not track directories.
                let known = partition.directory_of(own);
                let can_report = known.is_some_and(|id| id != directory::LOST && id != Uuid::ZERO);
                if can_report && isr.iter().chain(elr.iter()).any(|replica| *replica != own) {
                    let replica = TopicIdPartition::new(topic_id, name.partition);
                    self.report_assignment(replica, directory::LOST);
                }
            } else if partition.has_leader() {
                self.set_damaged_aside(directory, &name);
            }
        }
    }

    fn set_damaged_aside(&self, directory: usize, name: &TopicPartition) {
        let log_directory = &self.directories[directory].log_directory;
        let path = match log_directory.mark_failed_stray(name, &self.unique_suffix()) {
            Ok(path) => path,
            Err(error) => {
                self.jobs.opening.failed(name, &error);
                return self.states.report(directory, &error);
            }
        };
        tracing::warn!(partition = %name, path = %path.display(), "damaged log set aside: replicating it again from the leader");
        self.jobs.damage.failed(path.display(), "the log was damaged, and has been set aside");
        self.jobs.opening.succeeded(name);
        self.loading.forget_failed(directory, name);
        self.failed.lock().remove(name);
        self.missing.lock().insert(name.clone());
    }
}
