//! Metrics for snapshots and the journal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::progress::StoragePhase;
use crate::ReplicaManager;

/// The current state of a broker's snapshots and journal.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogStoreReport {
    pub counts: LogStoreCounts,
    /// Totals per topic for the snapshotted partitions that this broker leads.
    pub by_topic: BTreeMap<Arc<str>, StoredTopicReport>,
}

/// Cumulative counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogStoreCounts {
    pub snapshots: u64,
    pub snapshot_bytes: u64,
    pub snapshot_errors: u64,
    /// Number of failed attempts to complete a failover or claim the journal.
    pub claim_errors: u64,
    /// Number of journal objects uploaded.
    pub uploads: u64,
    pub upload_bytes: u64,
    pub upload_time: Duration,
    pub upload_errors: u64,
}

/// Totals for the partitions that this broker leads in a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredTopicReport {
    /// An upper bound on the age of changes that are not in a snapshot.
    pub snapshot_lag: Duration,
    /// Partitions that are unavailable until they have been recovered from object storage.
    pub recovering: u64,
    /// Diskless partitions that are serving but have not claimed the journal in their leader epoch.
    pub unclaimed: u64,
    /// Diskless partitions that have claimed the journal, so that all acknowledged records are in
    /// object storage.
    pub claimed: u64,
    /// Bytes waiting to be uploaded to the journal.
    pub unjournaled_bytes: u64,
}

impl LogStoreCounts {
    pub(super) fn uploaded(&mut self, bytes: u64, time: Duration) {
        self.uploads += 1;
        self.upload_bytes += bytes;
        self.upload_time += time;
    }

    pub(super) fn on_failure(&mut self, phase: StoragePhase) {
        match phase {
            StoragePhase::Recovering | StoragePhase::Switching => self.claim_errors += 1,
            StoragePhase::Diskless | StoragePhase::Snapshots => self.snapshot_errors += 1,
        }
    }
}

impl ReplicaManager {
    /// Returns snapshot and journal metrics, or `None` if the broker does not use object storage.
    #[must_use]
    pub fn log_store_report(&self) -> Option<LogStoreReport> {
        let manager = self.cluster.log_store.load_full()?;
        let mut by_topic: BTreeMap<Arc<str>, StoredTopicReport> = BTreeMap::new();
        for (partition, progress) in manager.partition_tasks.progress() {
            let topic = by_topic.entry(Arc::clone(partition.topic())).or_default();
            if !partition.is_lock_stuck() {
                let lag = progress.lag(&partition).unwrap_or_default();
                topic.snapshot_lag = topic.snapshot_lag.max(lag);
                topic.unjournaled_bytes += partition.unjournaled_bytes();
            }
            match progress.phase {
                StoragePhase::Recovering => topic.recovering += 1,
                StoragePhase::Switching => topic.unclaimed += 1,
                StoragePhase::Diskless => topic.claimed += 1,
                StoragePhase::Snapshots => {}
            }
        }
        let counts = *manager.counts.lock();
        Some(LogStoreReport { counts, by_topic })
    }
}
