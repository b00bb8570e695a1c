//! The figures of snapshots and the journal, for the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::progress::Phase;
use crate::ReplicaManager;

/// Snapshots and journal of a broker at one moment.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogStoreReport {
    pub counts: LogStoreCounts,
    /// The topics of which this broker leads partitions that get snapshots.
    pub by_topic: BTreeMap<Arc<str>, StoredTopicReport>,
}

/// Counts that only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogStoreCounts {
    pub snapshots: u64,
    pub snapshot_bytes: u64,
    pub snapshot_errors: u64,
    /// Tries to take a partition over, or to claim the journal for it, that failed.
    pub claim_errors: u64,
    /// Objects of the journal.
    pub uploads: u64,
    pub upload_bytes: u64,
    pub upload_time: Duration,
    pub upload_errors: u64,
}

/// The partitions of a topic that this broker leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredTopicReport {
    /// The greatest age that a change may have which the snapshots lack.
    pub snapshot_lag: Duration,
    /// Partitions that serve nothing until they are taken over from the store.
    pub taking_over: u64,
    /// Diskless partitions that serve, and have not claimed the journal in their leader epoch.
    pub unclaimed: u64,
    /// Diskless partitions that have: the store has all that they acknowledge.
    pub claimed: u64,
    /// Bytes that wait for the journal.
    pub unjournaled_bytes: u64,
}

impl LogStoreCounts {
    pub(super) fn uploaded(&mut self, bytes: u64, time: Duration) {
        self.uploads += 1;
        self.upload_bytes += bytes;
        self.upload_time += time;
    }

    pub(super) fn failed(&mut self, phase: Phase) {
        match phase {
            Phase::TakingOver | Phase::Switching => self.claim_errors += 1,
            Phase::Diskless | Phase::Snapshots => self.snapshot_errors += 1,
        }
    }
}

impl ReplicaManager {
    /// The figures of snapshots and the journal; `None` on a broker without a store.
    #[must_use]
    pub fn log_store_report(&self) -> Option<LogStoreReport> {
        let manager = self.cluster.log_store.load_full()?;
        let mut by_topic: BTreeMap<Arc<str>, StoredTopicReport> = BTreeMap::new();
        for (partition, progress) in manager.duties.progress() {
            let topic = by_topic.entry(Arc::clone(partition.topic())).or_default();
            let lag = progress.lag(&partition).unwrap_or_default();
            topic.snapshot_lag = topic.snapshot_lag.max(lag);
            topic.unjournaled_bytes += partition.unjournaled_bytes();
            match progress.phase {
                Phase::TakingOver => topic.taking_over += 1,
                Phase::Switching => topic.unclaimed += 1,
                Phase::Diskless => topic.claimed += 1,
                Phase::Snapshots => {}
            }
        }
        let counts = *manager.counts.lock();
        Some(LogStoreReport { counts, by_topic })
    }
}
