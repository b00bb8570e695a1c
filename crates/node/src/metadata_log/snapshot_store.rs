//! Writes and deletes snapshots according to `metadata.log.max.*` and `metadata.max.retention.*`.
//!
//! A separate thread writes each snapshot from an immutable image while the controller keeps
//! running. Intervals use monotonic time. Only the age of a snapshot is based on record timestamps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{ServerConfig, broker};
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::MonotonicMillis;
use ottla_world::{Disk, Worker};

use super::feature_check::{first_unsupported, levels_of};
use super::log::LogError;
use super::snapshot_file::{self, QuorumRecords, Snapshot, SnapshotId};

/// Interval between retention checks, and the delay before a deleted snapshot's file is removed.
/// Both match Kafka.
const CLEAN_INTERVAL_MS: i64 = 60_000;

/// How often the controller checks whether the writer thread has finished a snapshot.
const COLLECT_INTERVAL_MS: i64 = 100;

const SNAPSHOTS: JobKind = JobKind {
    name: "metadata-snapshot",
    summary: "Metadata snapshots cannot be written or deleted",
    hint: "The metadata log keeps growing, and restarts take longer. Check the free space and the permissions of \
           metadata.log.dir.",
    grace: JobKind::GRACE,
};

/// Subjects under which the job reports its results.
const WRITING: &str = "writing";
const DELETING: &str = "deleting";

/// Snapshot settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub record_bytes_max: u64,
    /// `metadata.log.max.snapshot.interval.ms`; `None` disables time-based snapshots.
    pub interval_ms: Option<i64>,
    /// `metadata.max.retention.bytes`; `None` means no limit.
    pub retention_bytes: Option<u64>,
    /// `metadata.max.retention.ms`; `None` means no limit.
    pub retention_ms: Option<i64>,
}

impl SnapshotPolicy {
    /// Reads the policy from a server's configuration.
    #[must_use]
    pub fn from_config(config: &ServerConfig) -> Self {
        let record_bytes = config.long(broker::METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS);
        let interval_ms = config.long(broker::METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS);
        let retention_ms = config.long(broker::METADATA_MAX_RETENTION_MS);
        Self {
            record_bytes_max: u64::try_from(record_bytes).unwrap_or(u64::MAX),
            interval_ms: Some(interval_ms).filter(|interval| *interval > 0),
            retention_bytes: u64::try_from(config.long(broker::METADATA_MAX_RETENTION_BYTES)).ok(),
            retention_ms: Some(retention_ms).filter(|retained| *retained >= 0),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct SnapshotSummary {
    bytes: u64,
    timestamp_ms: i64,
}

type WriteResult = Result<(SnapshotId, SnapshotSummary), LogError>;

/// The metadata log's snapshots.
#[derive(Debug)]
pub(super) struct SnapshotStore {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    policy: SnapshotPolicy,
    retained: BTreeMap<SnapshotId, SnapshotSummary>,
    /// Deleted snapshots whose renamed files remain, with the time to remove them.
    deleted: Vec<(MonotonicMillis, SnapshotId)>,
    /// The snapshot being fetched from another replica.
    fetching: Option<SnapshotId>,
    bytes_since: u64,
    last_ms: MonotonicMillis,
    cleaned_ms: MonotonicMillis,
    writing: Option<Worker<WriteResult>>,
    job: Job,
}

impl SnapshotStore {
    /// Lists the snapshots in a directory and reads the latest, if there is one. A corrupt snapshot
    /// is deleted if the log, which covers the offsets in `range`, reaches back to the previous
    /// snapshot.
    pub(super) fn load(
        disk: &Arc<dyn Disk>,
        directory: PathBuf,
        policy: SnapshotPolicy,
        range: Range<i64>,
        jobs: &JobMonitor,
        monotonic_ms: MonotonicMillis,
    ) -> Result<(Self, Option<(SnapshotId, Snapshot)>), LogError> {
        let failed =
            |error: std::io::Error| LogError::Read { offset: 0, detail: error.to_string() };
        let mut ids = snapshot_file::list(disk.as_ref(), &directory).map_err(failed)?;
        let mut snapshots = Self {
            disk: Arc::clone(disk),
            directory,
            policy,
            retained: BTreeMap::new(),
            deleted: Vec::new(),
            fetching: None,
            bytes_since: 0,
            last_ms: monotonic_ms,
            cleaned_ms: monotonic_ms,
            writing: None,
            job: jobs.job(&SNAPSHOTS),
        };
        let newest = loop {
            let Some(newest) = ids.pop() else { break None };
            let is_dispensable = match ids.last() {
                Some(older) => range.start <= older.offset,
                // A new replica fetched this snapshot and can fetch it again.
                None => range.end == 0 && newest.offset > 0,
            };
            match snapshots.read(newest) {
                Ok(read) => break Some((newest, read)),
                Err(error @ LogError::Read { .. }) if is_dispensable => {
                    snapshots.delete_corrupt(newest, &error, monotonic_ms)?;
                }
                Err(error) => return Err(error),
            }
        };
        for older in ids {
            if let Err(error) = snapshots.summarize(older) {
                snapshots.delete_corrupt(older, &error, monotonic_ms)?;
            }
        }
        Ok((snapshots, newest))
    }

    fn read(&mut self, id: SnapshotId) -> Result<Snapshot, LogError> {
        let read = snapshot_file::read(self.disk.as_ref(), &self.directory, id)?;
        self.summarize(id)?;
        Ok(read)
    }

    fn summarize(&mut self, id: SnapshotId) -> Result<(), LogError> {
        let (bytes, timestamp_ms) =
            snapshot_file::summary(self.disk.as_ref(), &self.directory, id)?;
        self.retained.insert(id, SnapshotSummary { bytes, timestamp_ms });
        Ok(())
    }

    fn delete_corrupt(
        &mut self,
        id: SnapshotId,
        cause: &LogError,
        monotonic_ms: MonotonicMillis,
    ) -> Result<(), LogError> {
        tracing::error!(snapshot = %id, error = %cause, "damaged metadata snapshot deleted: it is not needed");
        let deleted = snapshot_file::mark_deleted(self.disk.as_ref(), &self.directory, id);
        deleted.map_err(|error| LogError::Write(format!("snapshot {id}: {error}")))?;
        self.deleted.push((monotonic_ms + CLEAN_INTERVAL_MS, id));
        Ok(())
    }

    /// Returns the latest snapshot's ID and size.
    pub(super) fn newest(&self) -> Option<(SnapshotId, u64)> {
        self.retained.last_key_value().map(|(id, retained)| (*id, retained.bytes))
    }

    /// Writes a chunk of a fetched snapshot. Position 0 starts a new file and removes any earlier
    /// partial file.
    pub(super) fn write_chunk(
        &mut self,
        id: SnapshotId,
        position: i64,
        bytes: &Bytes,
    ) -> Result<(), LogError> {
        let disk = self.disk.as_ref();
        let directory = &self.directory;
        let failed = |error: std::io::Error| LogError::Write(format!("snapshot {id}: {error}"));
        if position == 0
            && let Some(unfinished) =
                self.fetching.replace(id).filter(|unfinished| *unfinished != id)
        {
            snapshot_file::remove_part(disk, directory, unfinished).map_err(failed)?;
        }
        snapshot_file::write_chunk(disk, directory, id, position, bytes).map_err(failed)
    }

    /// Reads and finalizes a fetched snapshot, and deletes older snapshots. An unusable snapshot is
    /// removed so that it is fetched again after a restart.
    pub(super) fn install(
        &mut self,
        id: SnapshotId,
        monotonic_ms: MonotonicMillis,
    ) -> Result<Snapshot, LogError> {
        self.finish();
        let disk = self.disk.as_ref();
        let directory = &self.directory;
        let failed = |error: std::io::Error| LogError::Write(format!("snapshot {id}: {error}"));
        let read =
            snapshot_file::read_fetched(disk, directory, id).and_then(
                |read| match first_unsupported(levels_of(&read.records)) {
                    Some(level) => Err(level.into()),
                    None => Ok(read),
                },
            );
        let read = match read {
            Ok(read) => read,
            Err(error) => {
                snapshot_file::remove_part(disk, directory, id).map_err(failed)?;
                return Err(error);
            }
        };
        snapshot_file::complete(disk, directory, id).map_err(failed)?;
        let (bytes, timestamp_ms) = snapshot_file::summary(disk, directory, id)?;
        for older in self.retained.keys().filter(|older| **older < id) {
            snapshot_file::mark_deleted(disk, directory, *older).map_err(failed)?;
            self.deleted.push((monotonic_ms + CLEAN_INTERVAL_MS, *older));
        }
        self.retained.retain(|retained, _| *retained > id);
        self.retained.insert(id, SnapshotSummary { bytes, timestamp_ms });
        self.fetching = None;
        self.bytes_since = 0;
        self.last_ms = monotonic_ms;
        Ok(read)
    }

    /// Accounts for `bytes` of newly committed records, and starts a snapshot of `image` if one is
    /// due by size or time. `quorum` supplies the snapshot's control records.
    pub(super) fn committed(
        &mut self,
        bytes: u64,
        image: &MetadataImage,
        quorum: impl FnOnce(SnapshotId) -> QuorumRecords,
        monotonic_ms: MonotonicMillis,
    ) {
        self.bytes_since = self.bytes_since.saturating_add(bytes);
        let is_overdue = self
            .policy
            .interval_ms
            .is_some_and(|interval| monotonic_ms.millis_since(self.last_ms) >= interval);
        let is_due = self.bytes_since >= self.policy.record_bytes_max || is_overdue;
        let id = SnapshotId::from_provenance(image.provenance);
        let newest = self.retained.last_key_value().map(|(id, _)| *id);
        if !is_due || self.writing.is_some() || newest.is_some_and(|newest| newest >= id) {
            return;
        }
        self.bytes_since = 0;
        self.last_ms = monotonic_ms;
        let disk = Arc::clone(&self.disk);
        let directory = self.directory.clone();
        let image = image.clone();
        let quorum = quorum(id);
        let write = async move {
            let bytes = snapshot_file::write(disk.as_ref(), &directory, &image, &quorum)?;
            tracing::info!(snapshot = %id, bytes, "metadata snapshot written");
            let timestamp_ms = image.provenance.timestamp_ms;
            Ok((id, SnapshotSummary { bytes, timestamp_ms }))
        };
        match Worker::spawn("snapshot", write) {
            Ok(worker) => self.writing = Some(worker),
            Err(error) => {
                tracing::error!(%error, "cannot start the thread that writes metadata snapshots");
                self.job.failed(WRITING, error);
            }
        }
    }

    /// Registers the new snapshot if the writer thread has finished.
    pub(super) fn collect(&mut self) {
        if self.writing.as_ref().is_some_and(Worker::is_finished) {
            self.finish();
        }
    }

    /// Waits for any snapshot write in progress.
    pub(super) fn finish(&mut self) {
        let Some(worker) = self.writing.take() else { return };
        let Some(written) = worker.join() else { return };
        match written {
            Ok((id, retained)) => {
                self.retained.insert(id, retained);
                self.job.succeeded(WRITING);
            }
            // The records are still in the log, and the next snapshot may succeed.
            Err(error) => {
                tracing::error!(%error, "cannot write a metadata snapshot");
                self.job.failed(WRITING, error);
            }
        }
    }

    /// Returns the next time to check for a finished or expired snapshot.
    pub(super) fn next_deadline(&self, monotonic_ms: MonotonicMillis) -> Option<MonotonicMillis> {
        let collect = self.writing.is_some().then_some(monotonic_ms + COLLECT_INTERVAL_MS);
        let is_pending = self.retained.len() > 1 || !self.deleted.is_empty();
        let clean = is_pending.then_some(self.cleaned_ms + CLEAN_INTERVAL_MS);
        collect.into_iter().chain(clean).min()
    }

    /// Returns true once every `CLEAN_INTERVAL_MS`, when old snapshots should be deleted.
    pub(super) fn is_time_to_clean(&mut self, monotonic_ms: MonotonicMillis) -> bool {
        if monotonic_ms.millis_since(self.cleaned_ms) < CLEAN_INTERVAL_MS {
            return false;
        }
        self.cleaned_ms = monotonic_ms;
        self.remove_deleted(monotonic_ms);
        true
    }

    /// Deletes the oldest snapshot if it exceeds the retention time, or if the snapshots and the
    /// log together exceed the retention size. Never deletes the latest snapshot. After a deletion,
    /// returns the oldest remaining snapshot; the log before it may be deleted too.
    pub(super) fn drop_oldest(
        &mut self,
        log_bytes: u64,
        now_ms: i64,
        monotonic_ms: MonotonicMillis,
    ) -> Option<SnapshotId> {
        let mut retained = self.retained.iter();
        let (id, oldest) = retained.next().map(|(id, retained)| (*id, *retained))?;
        let next = *retained.next()?.0;
        let total = log_bytes + self.retained.values().map(|retained| retained.bytes).sum::<u64>();
        let age_ms = now_ms.saturating_sub(oldest.timestamp_ms);
        let is_too_old = self.policy.retention_ms.is_some_and(|retained| age_ms > retained);
        let is_too_large = self.policy.retention_bytes.is_some_and(|retained| total > retained);
        if !is_too_old && !is_too_large {
            return None;
        }
        let deleted = snapshot_file::mark_deleted(self.disk.as_ref(), &self.directory, id);
        self.job.report(DELETING, &deleted);
        if let Err(error) = deleted {
            tracing::error!(snapshot = %id, %error, "cannot delete a metadata snapshot");
            return None;
        }
        tracing::info!(snapshot = %id, is_too_old, is_too_large, "metadata snapshot deleted");
        self.deleted.push((monotonic_ms + CLEAN_INTERVAL_MS, id));
        self.retained.remove(&id);
        Some(next)
    }

    fn remove_deleted(&mut self, monotonic_ms: MonotonicMillis) {
        let due: Vec<_> =
            self.deleted.extract_if(.., |(due_ms, _)| *due_ms <= monotonic_ms).collect();
        for (_, id) in due {
            let removed = snapshot_file::remove_deleted(self.disk.as_ref(), &self.directory, id);
            self.job.report(DELETING, &removed);
            if let Err(error) = removed {
                tracing::error!(snapshot = %id, %error, "cannot remove the file of a deleted metadata snapshot");
            }
        }
    }
}
