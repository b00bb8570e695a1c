//! Tiered storage metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_tiered::TieringStatus;

use super::RemoteCounts;
use super::counts::AllCounts;
use super::pool::Pool;
use super::tasks::Task;
use crate::{Partition, ReplicaManager};

/// The current state of a broker's tiered storage.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RemoteReport {
    pub total: RemoteCounts,
    pub by_topic: BTreeMap<String, RemoteCounts>,
    /// The tiered partitions that the broker leads.
    pub partitions: Vec<RemotePartitionReport>,
    /// Idle fraction of the copy and expiration pools, from 0 to 1.
    pub tasks_idle: f64,
    /// Idle fraction of the reader pool, from 0 to 1.
    pub readers_idle: f64,
    pub waiting_reads: usize,
    /// Total time spent in reads.
    pub read_time: Duration,
    /// Total time that reads were throttled.
    pub fetch_throttled: Duration,
    /// Total time that copies were throttled.
    pub copy_throttled: Duration,
}

/// A tiered partition as of its last round.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RemotePartitionReport {
    pub topic: Arc<str>,
    pub index: i32,
    pub status: TieringStatus,
    /// Time taken to compute `status`.
    pub status_time: Duration,
    /// Time since a round last succeeded or a segment was copied.
    pub since_progress: Duration,
    /// Total log size as a percentage of `retention.bytes`, or 0 if there is no limit.
    pub retention_percent: u64,
    /// Local log size as a percentage of `local.retention.bytes`, or 0 if there is no limit.
    pub local_retention_percent: u64,
}

impl ReplicaManager {
    /// Returns tiered storage metrics, or `None` if tiered storage is disabled.
    #[must_use]
    pub fn remote_report(&self) -> Option<RemoteReport> {
        let remote = self.cluster.remote.load_full()?;
        let AllCounts { total, by_topic } = remote.accounting.counts.lock().clone();
        let leader_status = |task: &Task| {
            let progress = task.progress.lock();
            let partition = task.partition.upgrade().filter(|_| task.task_spec.is_leader)?;
            Some((partition, progress.status, progress.progressed_at.elapsed()))
        };
        let led: Vec<_> =
            remote.partition_tasks.tasks.lock().values().filter_map(leader_status).collect();
        let mut partitions: Vec<_> = (led.into_iter())
            .filter(|(partition, ..)| !partition.is_lock_stuck())
            .filter_map(|(partition, status, since)| partition_report(&partition, status, since))
            .collect();
        partitions
            .sort_by(|left, right| (&left.topic, left.index).cmp(&(&right.topic, right.index)));
        let reads = remote.reads.cache.lock().reads();
        let read_time = *remote.reads.time.lock();
        Some(RemoteReport {
            total,
            by_topic,
            partitions,
            tasks_idle: idle(&[&remote.copiers, &remote.expirers]),
            readers_idle: idle(&[&remote.readers]),
            waiting_reads: reads.saturating_sub(remote.readers.size()),
            read_time,
            fetch_throttled: remote.accounting.fetch_quota.throttled(),
            copy_throttled: remote.accounting.copy_quota.throttled(),
        })
    }
}

fn partition_report(
    partition: &Partition,
    (status, status_time): (TieringStatus, Duration),
    since_progress: Duration,
) -> Option<RemotePartitionReport> {
    let percent = |bytes: u64, limit: i64| {
        let limit = u64::try_from(limit).unwrap_or(0);
        bytes.saturating_mul(100).checked_div(limit).unwrap_or(0)
    };
    partition.with_log(|log| {
        let local_limit = log.tiering()?.effective_local_retention_bytes(log.config());
        let only_local = log.bytes_from(log.highest_remote_offset().unwrap_or(-1) + 1).ok()?;
        let bytes = status.remote_bytes + only_local;
        Some(RemotePartitionReport {
            topic: Arc::clone(partition.topic()),
            index: partition.index(),
            status,
            status_time,
            since_progress,
            retention_percent: percent(bytes, log.config().retention_bytes),
            local_retention_percent: percent(log.size(), local_limit),
        })
    })?
}

fn idle(pools: &[&Pool]) -> f64 {
    let sum = |count: fn(&Pool) -> usize| pools.iter().map(|pool| count(pool)).sum::<usize>();
    sum(Pool::idle) as f64 / sum(Pool::size).max(1) as f64
}
