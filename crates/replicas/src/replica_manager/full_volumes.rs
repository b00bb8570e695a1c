//! Frees space in a log directory whose volume is full, and resumes its logs.

use ottla_log::{Log, PendingWork};

use super::ReplicaManager;

impl ReplicaManager {
    /// Frees space if the directory is full, resumes the logs that have space again, and tells the
    /// controller which replicas have none.
    pub fn resume_full_logs_in(&self, directory: usize, now_ms: i64) {
        if self.states.is_offline(directory) {
            // An offline directory is reported separately.
            return self.jobs.wal.succeeded(self.path(directory).display());
        }
        let full_logs = self.partitions_waiting_for(PendingWork::Resumption, directory);
        self.maintain_wal(directory, !full_logs.is_empty());
        if !full_logs.is_empty() || self.lacks_space_for(directory, 0) {
            self.free_space(directory, now_ms);
        }
        for partition in full_logs {
            partition.resume(now_ms);
            let _state_change_guard = self.state_change_lock.lock();
            let image = self.cluster.image();
            if let Some(known) = image.partition(partition.topic_id(), partition.index()) {
                self.compare_assignment(&partition, known);
            }
        }
    }

    /// Resumes the logs and moves of every directory.
    #[cfg(test)]
    pub(crate) fn resume_full_logs(&self, now_ms: i64) {
        self.directory_indexes().for_each(|directory| self.resume_full_logs_in(directory, now_ms));
        self.restart_postponed_moves(now_ms);
    }

    /// Lets the WAL give its space back or resume, and reports it while it is suspended.
    fn maintain_wal(&self, directory: usize, has_full_logs: bool) {
        let Some(wal) = self.directories[directory].log_directory.wal() else { return };
        wal.maintain(has_full_logs);
        self.jobs.wal.report(self.path(directory).display(), &wal.problem().map_or(Ok(()), Err));
    }

    /// Applies retention and removes deleted files now, instead of after
    /// `log.retention.check.interval.ms` and `file.delete.delay.ms`.
    fn free_space(&self, directory: usize, now_ms: i64) {
        for partition in self.partitions_in(directory) {
            // The log has logged the error itself.
            if let Some(Err(error)) =
                partition.with_recovered_log(|log| roll_if_all_deleted(log, now_ms))
            {
                partition.report(&error);
            }
        }
        self.run_retention_in(directory, now_ms);
        for partition in self.partitions_waiting_for(PendingWork::FileRemoval, directory) {
            // The cleaner opens segments by name, so the files of a compacted log have to wait.
            if !partition.settings().log.cleanup_policy.compact
                && let Err(error) = partition.remove_deleted_files(i64::MAX)
            {
                partition.report(&error);
            }
        }
        for deleted in self.deleted.lock().iter_mut() {
            if deleted.directory == directory {
                deleted.due_ms = now_ms;
            }
        }
        self.remove_deleted_in(directory, now_ms);
    }
}

/// Rolls a log whose records have all been deleted, so that its last segment can be removed.
fn roll_if_all_deleted(log: &mut Log, now_ms: i64) -> ottla_log::Result<()> {
    if log.log_start_offset() < log.log_end_offset() || log.is_disk_full() || log.is_offline() {
        return Ok(());
    }
    log.roll(now_ms)
}
