//! Sets aside a compacted log that may date from an earlier assignment of its replica.
//!
//! The cleaners wait only for assigned replicas. A broker that is offline while its replica is
//! removed and added again never learns of the removal, and would keep values whose tombstones are
//! gone. The metadata cannot distinguish that log from an interrupted copy, but a copy that began
//! within `delete.retention.ms` has missed nothing.

use ottla_log::LogConfig;
use ottla_metadata::PartitionImage;

use super::ReplicaManager;
use super::deletion::UnclaimedLog;

impl ReplicaManager {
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
        if !config.cleanup_policy.compact || !is_replaceable || found.log.size() == 0 {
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

    /// Restarts a broker whose replica has one record and has left the ISR. Returns true if the log
    /// is set aside.
    fn is_set_aside(adding: &[i32], leader: i32, delete_retention_ms: i64) -> bool {
        let mut fixture = Fixture::new();
        let topic_id = fixture.create_replicated("t", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.partition("t", 0).append(batch(&["old"]), append(1)).expect("appended");
        fixture.apply([
            config("t", "cleanup.policy", Some("compact")),
            config("t", "delete.retention.ms", Some(&delete_retention_ms.to_string())),
            MetadataRecord::PartitionChange(PartitionChangeRecord {
                topic_id,
                partition_id: 0,
                leader,
                isr: Some(vec![2]),
                adding_replicas: Some(adding.to_vec()),
                ..PartitionChangeRecord::default()
            }),
        ]);
        fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        let Fixture { disk, clock, image, broker } = fixture;
        drop(broker);
        let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
        let has_stray = fixture.subdirectories("/data").iter().any(|name| name.ends_with("-stray"));
        let log_end = fixture.partition("t", 0).log_offsets().expect("open").log_end;
        assert_eq!(log_end == 0, has_stray);
        has_stray
    }

    #[tokio::test]
    async fn only_an_old_log_of_a_replica_that_is_being_added_is_set_aside() {
        assert!(is_set_aside(&[BROKER], 2, 0));
        assert!(!is_set_aside(&[], 2, 0), "the replica was only absent");
        assert!(!is_set_aside(&[BROKER], -1, 0), "no leader has the log");
        assert!(!is_set_aside(&[BROKER], 2, i64::MAX), "the copy is recent");
    }
}
