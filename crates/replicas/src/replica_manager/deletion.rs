//! Deletes the logs of deleted partitions, and sets aside stray logs that are not in the metadata.
//!
//! A deleted log is renamed immediately and removed after `file.delete.delay.ms`.
//!
//! A failover removes a diskless partition's replica before the new leader has rebuilt the log. If
//! an object is damaged, the removed replica has the only complete copy. Its log therefore stays
//! unclaimed until a leader serves the partition, and is used again if the partition moves back.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use ottla_java::hex::to_hex;
use ottla_log::Log;
use ottla_metadata::LeaderRecovery;
use ottla_metadata::config::tiering::is_diskless;
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Random;

use super::ReplicaManager;
use crate::partition::Partition;

/// A log found on disk that has not been matched to a replica in the metadata.
#[derive(Debug)]
pub(super) struct UnclaimedLog {
    pub(super) directory: usize,
    pub(super) log: Log,
}

/// The files of a deleted partition, to be removed when they are due.
#[derive(Debug)]
pub(super) struct DeletedLog {
    pub(super) due_ms: i64,
    pub(super) directory: usize,
    pub(super) path: PathBuf,
}

impl ReplicaManager {
    /// Deletes a hosted partition. Its directory is renamed with a `-delete` suffix and removed
    /// later.
    pub(super) fn delete(&self, partition: &Partition, now_ms: i64) {
        let Some(mut log) = self.detach(partition, now_ms) else { return };
        if !self.awaits_recovery(log.partition(), log.topic_id()) {
            return self.delete_future_log(log, partition.directory(), now_ms);
        }
        // The WAL cannot request a flush of an unclaimed log, so its entries would never be freed.
        if log.uses_wal()
            && let Err(error) = log.flush(now_ms)
        {
            partition.report(&error);
        }
        self.keep_until_recovered(partition.directory(), log);
    }

    /// Stops a partition that requests can no longer find, and returns its log.
    pub(super) fn detach(&self, partition: &Partition, now_ms: i64) -> Option<Log> {
        *self.retired.lock() += partition.counters().counts();
        self.wals.unregister(partition);
        if let Some(fetchers) = self.fetchers.get() {
            fetchers.unfollow(partition);
        }
        let log = partition.take_log();
        self.jobs.forget(&partition.name());
        // From this point on, a future log can no longer be promoted.
        let copy = partition.take_future(|_| true);
        if let Some((copy, directory)) = copy {
            self.delete_future_log(copy, directory, now_ms);
        }
        log
    }

    /// Returns true if a diskless partition has no leader that has recovered it.
    pub(super) fn awaits_recovery(&self, name: &TopicPartition, topic_id: Option<Uuid>) -> bool {
        let image = self.cluster.image();
        let Some(topic) = topic_id.and_then(|id| image.topics.by_id(id)) else { return false };
        image.configs.topic(&topic.name).is_some_and(|own| is_diskless(own))
            && topic.partition(name.partition).is_some_and(|known| {
                !known.has_leader() || known.leader_recovery == LeaderRecovery::Recovering
            })
    }

    fn keep_until_recovered(&self, directory: usize, log: Log) {
        tracing::info!(
            partition = %log.partition(),
            "keeping the log of a removed replica until the new leader serves the partition"
        );
        if let Some(topic_id) = log.topic_id() {
            self.delete_when_loaded(log.partition(), topic_id);
        }
        self.register_log(directory, log);
    }

    /// Deletes the kept logs whose partitions have recovered or no longer exist. The caller holds
    /// the state change lock.
    pub(super) fn discard_recovered(&self) {
        if !self.is_caught_up() {
            return;
        }
        let is_obsolete = |name: &TopicPartition, kept: &mut UnclaimedLog| {
            !self.hosts(name) && !self.awaits_recovery(name, kept.log.topic_id())
        };
        let obsolete: Vec<_> = self.unclaimed.lock().extract_if(is_obsolete).collect();
        for (_, UnclaimedLog { directory, log }) in obsolete {
            self.discard(directory, log);
        }
    }

    pub(super) fn delete_log(&self, directory: usize, log: Log, due_ms: i64) {
        let partition = log.partition().clone();
        let unique = self.unique_suffix();
        match self.directories[directory].log_directory.delete_log(log, &unique) {
            Ok(path) => {
                tracing::info!(%partition, "log deleted");
                self.remove_at(due_ms, directory, path);
            }
            Err(error) => {
                tracing::error!(%partition, %error, "cannot delete a log");
                self.jobs.deletion.failed(&partition, &error);
            }
        }
    }

    /// Sets aside logs that are not in the metadata, either because their topic was deleted while
    /// this broker was down or because metadata was lost. Call this once, after reporting lost
    /// replicas and reconciling with up-to-date metadata.
    pub fn discard_unclaimed(&self) {
        let _state_change_guard = self.state_change_lock.lock();
        self.is_caught_up.store(true, Ordering::Release);
        let unclaimed = std::mem::take(&mut *self.unclaimed.lock());
        for (_, UnclaimedLog { directory, log }) in unclaimed {
            self.discard(directory, log);
        }
        self.discard_unclaimed_failed();
        for (directory, open) in self.directories.iter().enumerate() {
            if !self.states.is_offline(directory) {
                open.log_directory.inventory().begin();
            }
        }
        self.remove_orphaned_future_logs(self.environment.clock.now_ms());
        self.reconcile_remote_tasks();
    }

    /// Disposes of a log that has no partition. It is deleted if its topic was deleted since
    /// startup or the partition has completed a failover, and is set aside otherwise.
    pub(super) fn discard(&self, directory: usize, log: Log) {
        if self.awaits_recovery(log.partition(), log.topic_id()) {
            return self.keep_until_recovered(directory, log);
        }
        let is_deleted = self.take_pending_deletion(log.partition(), log.topic_id());
        if is_deleted || self.has_failed_over(&log) {
            let due_ms =
                self.environment.clock.now_ms().saturating_add(log.config().file_delete_delay_ms);
            self.delete_log(directory, log, due_ms);
        } else {
            self.mark_stray(directory, log);
        }
    }

    /// Records that a replica was deleted while its log was not open.
    pub(super) fn delete_when_loaded(&self, name: &TopicPartition, topic_id: Uuid) {
        // Keep the first ID, because the log on disk predates any later topic with the same name.
        self.delete_when_loaded.lock().entry(name.clone()).or_insert(topic_id);
    }

    /// Removes a pending deletion, and returns true if this log's replica was deleted while the log
    /// was not open.
    pub(super) fn take_pending_deletion(
        &self,
        name: &TopicPartition,
        topic_id: Option<Uuid>,
    ) -> bool {
        let deleted = self.delete_when_loaded.lock().remove(name);
        deleted.is_some_and(|deleted| topic_id.is_none_or(|own| own == deleted))
    }

    /// Infers the topic ID of a log whose `partition.metadata` is missing or corrupt, if possible.
    pub(super) fn former_topic_id(&self, directory: usize, name: &TopicPartition) -> Option<Uuid> {
        let listed = self.directories[directory].log_directory.inventory().topic_id(name);
        listed.or_else(|| self.delete_when_loaded.lock().get(name).copied())
    }

    /// Returns true if a log of an unknown topic has records whose topic ID was lost in a power
    /// failure. They were never flushed, and may belong to a deleted topic with the same name.
    pub(super) fn has_lost_topic_id(&self, directory: usize, log: &Log) -> bool {
        let log_directory = &self.directories[directory].log_directory;
        log.log_end_offset() > 0 && log_directory.inventory().is_complete()
    }

    /// Returns true if the log's diskless partition has failed over to other brokers. Such logs are
    /// normal after a restart.
    fn has_failed_over(&self, log: &Log) -> bool {
        let image = self.cluster.image();
        let Some(topic) = log.topic_id().and_then(|id| image.topics.by_id(id)) else {
            return false;
        };
        let partition = topic.partition(log.partition().partition);
        image.configs.topic(&topic.name).is_some_and(|own| is_diskless(own))
            && partition.is_some_and(|known| !known.replicas.contains(&self.settings.broker_id))
    }

    /// Renames a log that belongs to an unknown topic, preserving its records.
    pub(super) fn mark_stray(&self, directory: usize, log: Log) {
        let partition = log.partition().clone();
        let unique = self.unique_suffix();
        match self.directories[directory].log_directory.mark_stray(log, &unique) {
            Ok(path) => tracing::warn!(
                %partition, path = %path.display(),
                "log set aside: its topic is not in the metadata; its records are kept"
            ),
            Err(error) => {
                tracing::error!(%partition, %error, "cannot set a log aside");
                self.jobs.deletion.failed(&partition, &error);
            }
        }
    }

    /// Deletes a copy of a log that is no longer needed.
    pub(super) fn delete_future_log(&self, log: Log, directory: usize, now_ms: i64) {
        let delay_ms = log.config().file_delete_delay_ms;
        self.delete_log(directory, log, now_ms.saturating_add(delay_ms));
    }

    /// Schedules the removal of files.
    pub(super) fn remove_at(&self, due_ms: i64, directory: usize, path: PathBuf) {
        self.deleted.lock().push(DeletedLog { due_ms, directory, path });
    }

    pub(super) fn unique_suffix(&self) -> String {
        unique_suffix(self.environment.random.as_ref())
    }
}

/// Returns 32 random hexadecimal digits.
pub(super) fn unique_suffix(random: &dyn Random) -> String {
    let mut bytes = [0; 16];
    random.fill(&mut bytes);
    to_hex(&bytes)
}
