//! Per-topic remote storage counters, and the copy and fetch quotas.

use std::collections::BTreeMap;

use async_trait::async_trait;
use ottla_metadata::MetadataImage;
use ottla_tiered::{Activity, Observer, PartitionId};
use parking_lot::Mutex;

use super::quota::Quota;

/// Cumulative counters that correspond to Kafka's `BrokerTopicMetrics`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteCounts {
    /// `RemoteFetchRequestsPerSec`.
    pub fetch_requests: u64,
    /// `RemoteFetchBytesPerSec`.
    pub fetch_bytes: u64,
    /// `RemoteFetchErrorsPerSec`.
    pub fetch_errors: u64,
    /// `RemoteCopyRequestsPerSec`.
    pub copy_requests: u64,
    /// `RemoteCopyBytesPerSec`.
    pub copy_bytes: u64,
    /// `RemoteCopyErrorsPerSec`.
    pub copy_errors: u64,
    /// `RemoteDeleteRequestsPerSec`.
    pub delete_requests: u64,
    /// `RemoteDeleteErrorsPerSec`.
    pub delete_errors: u64,
    /// `BuildRemoteLogAuxStateRequestsPerSec`: attempts to initialize a follower from remote
    /// storage.
    pub bootstrap_requests: u64,
    /// `BuildRemoteLogAuxStateErrorsPerSec`.
    pub bootstrap_errors: u64,
}

/// Broker-wide and per-topic counters.
#[derive(Clone, Debug, Default)]
pub(super) struct AllCounts {
    pub total: RemoteCounts,
    pub by_topic: BTreeMap<String, RemoteCounts>,
}

/// Tracks a broker's remote storage usage.
#[derive(Debug, Default)]
pub(crate) struct RemoteAccounting {
    pub(super) copy_quota: Quota,
    pub(super) fetch_quota: Quota,
    pub(super) counts: Mutex<AllCounts>,
}

impl RemoteAccounting {
    /// Updates a topic's counters and the totals.
    pub fn add(&self, topic: &str, add: impl Fn(&mut RemoteCounts)) {
        let mut counts = self.counts.lock();
        add(&mut counts.total);
        add(counts.by_topic.entry(topic.to_owned()).or_default());
    }

    /// Waits until copies are within their quota.
    pub async fn wait_for_copy_quota(&self) {
        self.copy_quota.acquire(0).await;
    }

    /// Charges the copy quota for bytes already uploaded.
    pub fn count_copied(&self, bytes: u64) {
        self.copy_quota.adjust(0, usize::try_from(bytes).unwrap_or(usize::MAX));
    }

    /// Removes the counters for deleted topics. The totals still include them.
    pub(super) fn retain(&self, image: &MetadataImage) {
        self.counts.lock().by_topic.retain(|topic, _| image.topics.by_name(topic).is_some());
    }
}

#[async_trait]
impl Observer for RemoteAccounting {
    async fn before_copy(&self, bytes: u64) {
        self.copy_quota.acquire(bytes).await;
    }

    fn count(&self, partition: &PartitionId, activity: Activity) {
        self.add(&partition.topic, |counts| match activity {
            Activity::CopyStarted => counts.copy_requests += 1,
            Activity::Copied { bytes } => counts.copy_bytes += bytes,
            Activity::CopyFailed => counts.copy_errors += 1,
            Activity::DeleteStarted => counts.delete_requests += 1,
            Activity::DeleteFailed => counts.delete_errors += 1,
        });
    }
}
