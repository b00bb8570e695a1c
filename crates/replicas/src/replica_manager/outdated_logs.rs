//! Sets aside a compacted log that may date from an earlier assignment of its replica.
//!
//! The cleaners wait only for assigned replicas. A broker that is offline while its replica is
//! removed and added again never learns of the removal, and would keep values whose tombstones are
//! gone. The metadata cannot distinguish that log from an interrupted copy, but a copy that began
//! within `delete.retention.ms` has missed nothing.

use std::collections::BTreeSet;

use ottla_log::LogConfig;
use ottla_metadata::{MetadataImage, PartitionImage, TopicImage};

use super::deletion::UnclaimedLog;
use super::{ReplicaManager, ReplicaState};

impl ReplicaManager {
    /// Detaches the compacted logs whose replicas were removed and added again since `previous`, as
    /// happens to a broker that was cut off. They are then checked like logs that were found on disk.
    pub(super) fn detach_readded(
        &self,
        previous: &MetadataImage,
        topic: &TopicImage,
        indices: &BTreeSet<i32>,
        now_ms: i64,
    ) {
        let Some(hosted) = self.topic_by_id(topic.id) else { return };
        let own = self.settings.broker_id;
        for &index in indices {
            let is_adding = topic
                .partition(index)
                .is_some_and(|known| known.adding.contains(&own) && !known.isr.contains(&own));
            let was_complete = || {
                previous.partition(topic.id, index).is_some_and(|known| {
                    known.replicas.contains(&own) && !known.adding.contains(&own)
                })
            };
            if is_adding
                && was_complete()
                && let ReplicaState::Online(partition) = hosted.replica(index)
                && partition.settings().log.cleanup_policy.compact
            {
                hosted.set(index, ReplicaState::Absent);
                if let Some(log) = self.detach(&partition, now_ms) {
                    self.register_log(partition.directory(), log);
                }
                partition.set_outdated(false);
            }
        }
    }

    /// Returns the log that was found on disk, unless the replica has to be copied again.
    pub(super) fn keep_unless_outdated(
        &self,
        found: UnclaimedLog,
        partition: &PartitionImage,
        config: &LogConfig,
    ) -> Option<UnclaimedLog> {
        let own = self.settings.broker_id;
        let name = found.log.partition().clone();
        let is_replaceable = partition.adding.contains(&own)
            && !partition.isr.contains(&own)
            && !partition.elr.contains(&own)
            && partition.has_leader()
            && !self.awaits_recovery(&name, found.log.topic_id());
        let is_compacted = config.cleanup_policy.compact || found.log.cleaned_to() > 0;
        if !is_compacted || !is_replaceable || found.log.size() == 0 {
            return Some(found);
        }
        let retained_since_ms = self.cluster.now_ms().saturating_sub(config.delete_retention_ms);
        if found.log.oldest_file_ms().is_ok_and(|oldest_ms| oldest_ms > retained_since_ms) {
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
}

#[cfg(test)]
mod tests {
    use ottla_ids::BrokerEpoch;
    use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};

    use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};

    /// Updates a broker whose replica has one record and has left the ISR. Returns true if the log
    /// is set aside.
    fn is_set_aside(adding: &[i32], leader: i32, delete_retention_ms: i64, restarts: bool) -> bool {
        let mut fixture = Fixture::new();
        let topic_id = fixture.create_replicated("t", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.partition("t", 0).append(batch(&["old"]), append(1)).expect("appended");
        let configs = [
            config("t", "cleanup.policy", Some("compact")),
            config("t", "delete.retention.ms", Some(&delete_retention_ms.to_string())),
        ];
        let change = MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id,
            partition_id: 0,
            leader,
            isr: Some(vec![2]),
            adding_replicas: Some(adding.to_vec()),
            ..PartitionChangeRecord::default()
        });
        if restarts {
            // In this order, only the restart checks the log.
            fixture.apply([change]);
            fixture.apply(configs);
            fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
            let Fixture { disk, clock, image, broker } = fixture;
            drop(broker);
            fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
        } else {
            fixture.apply(configs);
            fixture.apply([change]);
        }
        let has_stray = fixture.subdirectories("/data").iter().any(|name| name.ends_with("-stray"));
        let log_end = fixture.partition("t", 0).log_offsets().expect("open").log_end;
        assert_eq!(log_end == 0, has_stray);
        has_stray
    }

    #[tokio::test]
    async fn only_an_old_log_of_a_replica_that_is_being_added_is_set_aside() {
        for restarts in [true, false] {
            assert!(is_set_aside(&[BROKER], 2, 0, restarts));
            assert!(!is_set_aside(&[], 2, 0, restarts), "the replica was only absent");
            assert!(!is_set_aside(&[BROKER], -1, 0, restarts), "no leader has the log");
            assert!(!is_set_aside(&[BROKER], 2, i64::MAX, restarts), "the copy is recent");
        }
    }
}
