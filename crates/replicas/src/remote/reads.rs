//! Reads from remote storage for fetches and timestamp lookups.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_log::{Isolation, ReadOptions, TimestampOffset};
use ottla_supervision::JobKind;
use ottla_tiered::{Error, PartitionId};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::RemoteLogManager;
use super::cache::{Cache, ChunkSource, Limits, PendingRead};
use super::chunk::{Chunk, ChunkSlice};
use crate::partition::{ReplicaLog, timestamp};

/// Backoff before retrying a read that returned nothing.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// Minimum time between warnings, because an outage affects every consumer of old records.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// How long a partition is considered failing after its last failed read. This is longer than the
/// request timeout but shorter than the grace period, so a single failure is not reported.
const FAILURE_LIFETIME: Duration = Duration::from_secs(33);

pub(super) const READ: JobKind = JobKind {
    name: "remote-read",
    summary: "Remote segments cannot be read",
    hint: "Consumers of these records wait. Check the bucket. If an object is permanently lost, move the log start \
           offset past it with `ottla delete-records`.",
    grace: Duration::from_secs(45),
};

/// The state of a broker's remote reads.
#[derive(Debug, Default)]
pub(super) struct Reads {
    pub cache: Mutex<Cache>,
    /// Total time spent in reads.
    pub time: Mutex<Duration>,
    warned_at: Mutex<Option<Instant>>,
    /// The time of each partition's last failed read. A successful read does not clear it, because
    /// that read may be from a different segment.
    failed_at: Mutex<HashMap<String, Instant>>,
}

impl Reads {
    /// Frees cached records that have not been fetched recently.
    pub fn expire(&self) {
        self.cache.lock().expire(Instant::now());
    }

    fn warn(&self, partition: &PartitionId, failure: &Error) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            let error = failure as &dyn std::error::Error;
            tracing::warn!(%partition, error, "cannot read remote records: consumers will wait and retry");
        }
    }
}

impl RemoteLogManager {
    /// Returns the records at an offset below `local_start`. Returns `None` if they are not cached
    /// yet, and wakes the partition's waiters once the read completes.
    pub fn fetch(
        self: &Arc<Self>,
        log: ReplicaLog,
        options: &ReadOptions,
        local_start: i64,
    ) -> Option<ChunkSlice> {
        let source = ChunkSource {
            partition: log.partition.key(),
            leader_epoch: log.leader_epoch,
            has_aborted: options.isolation == Isolation::TransactionCommitted,
        };
        let readers = self.readers.size();
        let reads_max = readers + self.config.load().waiting_reads_max;
        let limits = Limits { reads_max, reads_ahead_max: readers, local_start };
        let (part, read) = self.reads.cache.lock().fetch(source, options, limits, Instant::now());
        if let Some(read) = read {
            self.spawn(Arc::clone(self).serve(log, read, options.isolation));
        }
        part
    }

    /// Clears the job monitor's failures for partitions whose reads have stopped failing.
    pub(super) fn expire_read_failures(&self) {
        let mut failed_at = self.reads.failed_at.lock();
        failed_at.retain(|_, at| at.elapsed() < FAILURE_LIFETIME);
        self.read_job.retain(|partition| failed_at.contains_key(partition));
    }

    async fn serve(self: Arc<Self>, log: ReplicaLog, read: PendingRead, isolation: Isolation) {
        let start_offset = read.offset;
        let max_bytes = read.bytes_max;
        let options = ReadOptions { start_offset, max_bytes, min_one_batch: true, isolation };
        let chunk = self.readers.run(self.read(&log, options)).await;
        if chunk.is_none() {
            sleep(RETRY_BACKOFF).await;
        }
        self.reads.cache.lock().finish(read, chunk, Instant::now());
        log.partition.waiters().changed();
    }

    /// Reads one chunk. Failures are not returned to the consumer, which would stop or skip records
    /// that are only temporarily unavailable.
    async fn read(&self, log: &ReplicaLog, options: ReadOptions) -> Option<Chunk> {
        let id = log.partition.remote_id();
        let quota = &self.accounting.fetch_quota;
        quota.acquire(options.max_bytes as u64).await;
        let started_at = Instant::now();
        let read = self.storage.read(&id, log, options).await;
        *self.reads.time.lock() += started_at.elapsed();
        let bytes = read.as_ref().map_or(0, |read| read.records.len());
        quota.adjust(options.max_bytes, bytes);
        let failure = read
            .as_ref()
            .err()
            .filter(|error| !matches!(error, Error::Cancelled | Error::OutOfRange { .. }));
        self.accounting.add(&id.topic, |counts| {
            counts.fetch_requests += 1;
            counts.fetch_bytes += bytes as u64;
            counts.fetch_errors += u64::from(failure.is_some());
        });
        if let Some(failure) = failure {
            log.report(failure);
            self.reads.warn(&id, failure);
            self.reads.failed_at.lock().insert(id.to_string(), Instant::now());
            self.read_job.failed(&id, failure);
        }
        read.ok().and_then(Chunk::new)
    }

    /// Searches remote and local records for the first record at or after `time`, or for
    /// [`timestamp::MAX`].
    pub async fn search(
        &self,
        log: &ReplicaLog,
        time: i64,
        time_limit: Option<Duration>,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let id = log.partition.remote_id();
        let search = self.readers.run(async {
            match time {
                timestamp::MAX => self.storage.max_timestamp_offset(&id, log).await,
                _ => self.storage.offset_for_timestamp(&id, log, time).await,
            }
        });
        let time_limit = time_limit.unwrap_or(self.config.load().list_offsets_timeout);
        let found = timeout(time_limit, search).await.map_err(|_| ErrorCode::RequestTimedOut)?;
        found.map_err(|failure| match failure {
            Error::Cancelled => ErrorCode::NotLeaderOrFollower,
            Error::Log(ottla_log::Error::RecordTooLarge { .. }) => ErrorCode::InvalidRecord,
            failure => {
                log.report(&failure);
                self.reads.warn(&id, &failure);
                ErrorCode::KafkaStorageError
            }
        })
    }
}
