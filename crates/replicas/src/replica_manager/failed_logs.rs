//! Logs on disk that are unusable because they could not be opened or their directory has failed.
//!
//! Such a log keeps its replica offline, because an empty log in its place would hide its records.
//! That must stop once the replica is gone, and the log must never be adopted by a later topic with
//! the same name.

use ottla_log::{Error, LogConfig};
use ottla_wire::{TopicPartition, Uuid};

use super::ReplicaManager;

/// A log that cannot be used.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedLog {
    pub(super) directory: usize,
    /// `None` until the topic is identified from the files or the metadata.
    pub(super) topic_id: Option<Uuid>,
    /// True if a segment has invalid or missing records.
    pub(super) is_damaged: bool,
}

impl ReplicaManager {
    /// Remembers a log that could not be opened.
    pub(super) fn add_failed(&self, directory: usize, name: &TopicPartition, error: &Error) {
        let own = self.directories[directory].log_directory.read_topic_id(name).ok().flatten();
        let topic_id = own.or_else(|| self.former_topic_id(directory, name));
        let is_damaged = error.is_damaged_segment();
        self.failed.lock().insert(name.clone(), FailedLog { directory, topic_id, is_damaged });
    }

    /// Returns true if a failed log keeps this replica offline. A failed log from another topic is
    /// discarded.
    pub(super) fn claim_failed(&self, name: &TopicPartition, topic_id: Uuid) -> bool {
        let mut failed = self.failed.lock();
        let Some(log) = failed.get_mut(name) else { return false };
        let is_own = *log.topic_id.get_or_insert(topic_id) == topic_id;
        let directory = log.directory;
        drop(failed);
        if !is_own {
            return !self.discard_failed(name);
        }
        if !self.states.is_offline(directory) {
            // Add it to the inventory, so that it is reported as lost if an operator removes it,
            // and its topic stays known if recovery removes the ID file.
            self.directories[directory].log_directory.inventory().add(name, topic_id);
        }
        true
    }

    /// Discards the failed logs that no replica has claimed.
    pub(super) fn discard_unclaimed_failed(&self) {
        let names: Vec<TopicPartition> = self.failed.lock().keys().cloned().collect();
        for name in names.iter().filter(|name| !self.hosts(name)) {
            self.discard_failed(name);
        }
    }

    /// Frees the name of a failed log without opening it. The log is deleted if its replica was
    /// deleted since startup, and set aside otherwise. Returns false if the name is still in use.
    pub(super) fn discard_failed(&self, name: &TopicPartition) -> bool {
        let failed = self.failed.lock().get(name).copied();
        let Some(FailedLog { directory, topic_id, .. }) = failed else { return true };
        let is_deleted = self.take_pending_deletion(name, topic_id);
        // Leave an offline directory untouched. When it returns after a restart, the topic IDs are
        // compared.
        if !self.states.is_offline(directory) {
            if let Err(error) = self.rename_failed(directory, name, is_deleted) {
                tracing::error!(partition = %name, %error, "cannot rename a log that could not be opened");
                self.jobs.deletion.failed(name, &error);
                self.states.report(directory, &error);
                return false;
            }
            self.loading.forget_failed(directory, name);
        }
        self.failed.lock().remove(name);
        self.jobs.opening.succeeded(name);
        true
    }

    fn rename_failed(
        &self,
        directory: usize,
        name: &TopicPartition,
        is_deleted: bool,
    ) -> ottla_log::Result<()> {
        let log_directory = &self.directories[directory].log_directory;
        if is_deleted {
            let path = log_directory.delete_failed(name, &self.unique_suffix())?;
            tracing::info!(partition = %name, "log deleted");
            let delay_ms = LogConfig::default().file_delete_delay_ms;
            self.remove_at(
                self.environment.clock.now_ms().saturating_add(delay_ms),
                directory,
                path,
            );
        } else {
            let path = log_directory.mark_failed_stray(name, &self.unique_suffix())?;
            tracing::warn!(
                partition = %name, path = %path.display(),
                "log set aside: it cannot be opened, and the metadata assigns no such replica to this broker"
            );
        }
        Ok(())
    }
}
