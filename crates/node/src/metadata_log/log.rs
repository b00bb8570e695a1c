//! The metadata log on disk (`__cluster_metadata-0`), in Kafka's record and batch formats.
//!
//! Each controller decision is a single batch, so it is appended atomically. Records covered by a
//! snapshot may be deleted from the log.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::{
    AppendError, Isolation, Log, LogConfig, OpenLogOptions, ReadOptions, RecoveryProgress,
    UnopenedLog,
};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{METADATA_LOG_SEGMENT_BYTES, METADATA_LOG_SEGMENT_MS};
use ottla_metadata::{ApplyError, MetadataImage, Provenance, Replayer};
use ottla_raft::{ElectionState, LogIndex, LogPosition, VoterSet};
use ottla_supervision::JobMonitor;
use ottla_time::MonotonicMillis;
use ottla_wire::DecodeError;
use ottla_wire::messages::MetadataRecord;
use ottla_wire::records::{BatchBuilder, BatchError, BatchOptions, BatchView, Batches};
use ottla_world::disk::{read_file, replace_file};
use ottla_world::{Disk, OpenMode};

use super::committed_file;
use super::feature_check::{UnsupportedLevel, first_unsupported, levels_of};
use super::snapshot_file::{self, QuorumRecords, Snapshot, SnapshotId};
use super::snapshot_store::{SnapshotPolicy, SnapshotStore};
use crate::error::StartError;
use crate::membership::has_role;

/// The log's directory in `metadata.log.dir`.
pub const DIRECTORY: &str = "__cluster_metadata-0";

/// The file that stores this replica's epoch, leader and vote.
const QUORUM_STATE: &str = "quorum-state";

/// Far more than the line of JSON that the file holds.
const QUORUM_STATE_BYTES_MAX: u64 = 64 * 1024;

/// Number of bytes to read at a time while loading.
const READ_BYTES: usize = 1024 * 1024;

/// Maximum decompressed size of a batch.
pub(crate) const BATCH_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of a metadata batch, as in Kafka.
pub(crate) const APPEND_BYTES_MAX: i32 = 8 * 1024 * 1024;

/// Why a batch cannot be decoded to metadata records.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidBatch {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error("the record at offset {offset} has no value")]
    NoValue { offset: i64 },
    #[error(transparent)]
    Record(#[from] DecodeError),
}

/// The current wall-clock time, for timestamps, and monotonic time, for deadlines.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    pub wall_ms: i64,
    pub monotonic_ms: MonotonicMillis,
}

/// A metadata log error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    #[error("cannot read the metadata log at offset {offset}: {detail}")]
    Read { offset: i64, detail: String },
    #[error("cannot write the metadata log: {0}")]
    Write(String),
    /// The disk has failed or the log has lost records, so retrying cannot succeed.
    #[error("the directory of the metadata log failed: {0}")]
    Broken(String),
    /// A committed record that this version can't apply.
    #[error("cannot apply the metadata log at offset {offset}: {detail}")]
    Apply { offset: i64, detail: String },
    /// A newer version of Kafka has raised a feature level.
    #[error(transparent)]
    UnsupportedLevel(#[from] UnsupportedLevel),
}

impl LogError {
    /// Classifies a write failure as retriable or fatal.
    fn from_write_error(error: &ottla_log::Error) -> Self {
        let detail = error.to_string();
        if error.is_disk_failure() { Self::Broken(detail) } else { Self::Write(detail) }
    }
}

/// The log and its snapshots.
#[derive(Debug)]
pub struct MetadataLog {
    log: Log,
    snapshots: SnapshotStore,
    directory: PathBuf,
    disk: Arc<dyn Disk>,
    /// The offset in `ottla-committed`.
    committed: i64,
}

/// The base image for replaying the log.
#[derive(Debug)]
pub struct StartingImage {
    /// From the newest snapshot; empty if there is none.
    pub image: MetadataImage,
    /// Offset of the first record that the image does not contain.
    pub next_offset: i64,
}

impl MetadataLog {
    /// Opens the log and truncates any incomplete write left by a crash. [`MetadataLog::replay`]
    /// continues from the returned image.
    ///
    /// # Errors
    /// The directory is unusable, the log is corrupt, or a newer version of Kafka wrote it.
    pub fn open(
        disk: &Arc<dyn Disk>,
        directory: &Path,
        config: &ServerConfig,
        jobs: &JobMonitor,
        now: Now,
    ) -> Result<(Self, StartingImage), StartError> {
        let Now { wall_ms, monotonic_ms } = now;
        let directory = directory.join(DIRECTORY);
        let failed = |error: &dyn std::error::Error| {
            StartError::caused_by("cannot open the metadata log", error)
                .hint(format!("check {} and its disk", directory.display()))
        };
        let unusable = |error: LogError| match error {
            LogError::UnsupportedLevel(level) => unsupported(&level),
            error => failed(&error),
        };
        let segment_bytes = config.long(METADATA_LOG_SEGMENT_BYTES);
        let log_config = LogConfig {
            segment_bytes: i32::try_from(segment_bytes).unwrap_or(i32::MAX),
            segment_ms: config.long(METADATA_LOG_SEGMENT_MS),
            retention_ms: -1,
            retention_bytes: -1,
            max_message_bytes: APPEND_BYTES_MAX,
            ..LogConfig::default()
        };
        let options = OpenLogOptions::new(directory.clone(), Arc::new(log_config), wall_ms);
        let found = UnopenedLog::find(Arc::clone(disk), options).map_err(|error| failed(&error))?;
        let committed =
            committed_file::read(disk.as_ref(), &directory).map_err(|error| failed(&error))?;
        let ids = snapshot_file::list(disk.as_ref(), &directory).map_err(|error| failed(&error))?;
        // A broker can fetch the records again, but the quorum relies on a controller's copy.
        if has_role(config, "controller") && committed > ids.last().map_or(0, |id| id.offset) {
            found.verify_up_to(committed).map_err(|error| match error {
                ottla_log::Error::Corrupt { .. } => damaged(&directory, &error),
                _ => failed(&error),
            })?;
        }
        let mut log = found.open(&RecoveryProgress::default()).map_err(|error| failed(&error))?;
        log.enable_prefix_guarantee();
        // See `storage::known_directories`, for which a missing marker is safe.
        let _ = disk.open(&directory.join(ottla_log::REPLAY_MARKER_FILE), OpenMode::Create);
        let policy = SnapshotPolicy::from_config(config);
        let range = log.log_start_offset()..log.log_end_offset();
        let (snapshots, newest) =
            SnapshotStore::load(disk, directory.clone(), policy, range, jobs, monotonic_ms)
                .map_err(unusable)?;
        let starting_image = starting_image(&mut log, newest, wall_ms).map_err(unusable)?;
        let disk = Arc::clone(disk);
        Ok((Self { log, snapshots, directory, disk, committed }, starting_image))
    }

    /// Reads `quorum-state`. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// An I/O error occurs, or the file is not in Kafka's format.
    pub fn election(&self) -> Result<Option<ElectionState>, LogError> {
        let path = self.directory.join(QUORUM_STATE);
        let failed = |error: &dyn std::fmt::Display| LogError::Read {
            offset: self.end(),
            detail: format!("{}: {error}", path.display()),
        };
        match read_file(self.disk.as_ref(), &path, QUORUM_STATE_BYTES_MAX) {
            Ok(text) => {
                let election = ElectionState::read(&String::from_utf8_lossy(&text));
                election.map(Some).map_err(|error| failed(&error))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&error)),
        }
    }

    /// Replaces `quorum-state` atomically.
    ///
    /// # Errors
    /// The disk fails.
    pub fn write_quorum_state(&self, text: &str) -> Result<(), LogError> {
        replace_file(self.disk.as_ref(), &self.directory.join(QUORUM_STATE), text.as_bytes())
            .map_err(|error| LogError::Write(error.to_string()))
    }

    /// Returns the log end offset.
    #[must_use]
    pub fn end(&self) -> i64 {
        self.log.log_end_offset()
    }

    /// Returns the log start offset.
    pub(crate) fn start(&self) -> i64 {
        self.log.log_start_offset()
    }

    /// Waits for any snapshot write in progress.
    #[cfg(test)]
    pub(super) fn finish_snapshot(&mut self) {
        self.snapshots.finish();
    }

    /// Returns the size of the log in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.log.size()
    }

    /// Appends batches whose offsets and epochs are already assigned, and returns the log end
    /// offset.
    ///
    /// # Errors
    /// The batches cannot be written or do not start at the log end offset.
    pub fn append(&mut self, batches: Bytes, now_ms: i64) -> Result<i64, LogError> {
        // Raft validates the sequence of epochs, so accept any epoch here.
        match self.log.append_as_follower(batches, LeaderEpoch(i32::MAX), now_ms) {
            Ok(_) => Ok(self.end()),
            Err(AppendError::Storage(fault)) => Err(LogError::from_write_error(&fault)),
            Err(error @ AppendError::Rejected(_)) => Err(LogError::Write(error.to_string())),
        }
    }

    /// Removes the records at and after `offset`.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub fn truncate(&mut self, offset: i64, now_ms: i64) -> Result<(), LogError> {
        if offset < self.committed {
            // An operator has rebuilt the quorum from a shorter log.
            self.record_committed(offset);
        }
        self.log
            .truncate_to(offset, now_ms)
            .map(drop)
            .map_err(|error| LogError::from_write_error(&error))
    }

    /// Syncs all appended records.
    ///
    /// # Errors
    /// The disk fails. The log must then be closed and reopened.
    pub fn flush(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.log.flush(now_ms).map_err(|error| LogError::from_write_error(&error))
    }

    /// Marks the records before `end` as committed. Only committed records may be replaced by a
    /// snapshot.
    ///
    /// # Errors
    /// The log is offline.
    pub fn commit_before(&mut self, end: i64) -> Result<(), LogError> {
        self.log.update_high_watermark(end).map_err(|error| LogError::from_write_error(&error))?;
        let synced = end.min(self.log.recovery_point());
        if synced > self.committed {
            self.record_committed(synced);
        }
        Ok(())
    }

    fn record_committed(&mut self, offset: i64) {
        self.committed = offset;
        if let Err(error) = committed_file::write(self.disk.as_ref(), &self.directory, offset) {
            tracing::warn!(%error, offset, "cannot record the committed offset of the metadata log");
        }
    }

    /// Accounts for `bytes` of newly committed records, and starts a snapshot of `image` if one is
    /// due by size or time. `index` supplies the quorum's control records.
    pub fn committed(
        &mut self,
        bytes: u64,
        image: &MetadataImage,
        index: &LogIndex,
        monotonic_ms: MonotonicMillis,
    ) {
        let quorum = |id: SnapshotId| QuorumRecords::as_of(index, id.offset);
        self.snapshots.committed(bytes, image, quorum, monotonic_ms);
    }

    /// Deletes snapshots that exceed retention, and the part of the log before the oldest remaining
    /// snapshot.
    ///
    /// # Errors
    /// An I/O error occurs. The log must then be closed and reopened.
    pub fn clean(&mut self, now_ms: i64, monotonic_ms: MonotonicMillis) -> Result<(), LogError> {
        self.snapshots.collect();
        if !self.snapshots.is_time_to_clean(monotonic_ms) {
            return Ok(());
        }
        let failed = |error: &dyn std::fmt::Display| LogError::Write(error.to_string());
        while let Some(oldest) = self.snapshots.drop_oldest(self.log.size(), now_ms, monotonic_ms) {
            self.log.increment_log_start_offset(oldest.offset).map_err(|error| failed(&error))?;
            self.log
                .delete_old_segments(now_ms)
                .map_err(|error| LogError::from_write_error(&error))?;
        }
        self.log.remove_deleted_files(now_ms).map_err(|error| LogError::from_write_error(&error))
    }

    /// Returns the next monotonic time at which [`MetadataLog::clean`] has work to do.
    #[must_use]
    pub fn next_deadline(&self, monotonic_ms: MonotonicMillis) -> Option<MonotonicMillis> {
        self.snapshots.next_deadline(monotonic_ms)
    }

    /// Builds the index of offsets, epochs and voters that the Raft replica needs. `static_voters`
    /// comes from `controller.quorum.voters`.
    ///
    /// # Errors
    /// The log or its latest snapshot cannot be read.
    pub fn index(&self, static_voters: VoterSet) -> Result<LogIndex, LogError> {
        let start = self.log.log_start_offset();
        let end = self.end();
        let mut epochs = Vec::new();
        let mut offset = start;
        while offset < end
            && let Some(epoch) = self.log.epoch_for_offset(offset)
            && let Some(known) = self.log.end_offset_for_epoch(epoch)
            && known.end_offset > offset
        {
            epochs.push(LogPosition { epoch, offset });
            offset = known.end_offset;
        }
        let mut index = LogIndex::recovered(static_voters, start, epochs);
        let mut next = start;
        let corrupt = |offset: i64, error: &dyn std::fmt::Display| LogError::Read {
            offset,
            detail: error.to_string(),
        };
        if let Some((id, bytes)) = self.snapshots.newest() {
            let first = snapshot_file::read_header(self.disk.as_ref(), &self.directory, id)?;
            let first = BatchView::first(&first).map_err(|error| corrupt(id.offset, &error))?;
            index
                .load_snapshot(id.into(), bytes, &first)
                .map_err(|error| corrupt(id.offset, &error))?;
            next = id.offset;
        }
        while next < end {
            let before = next;
            for batch in Batches::new(self.read(next, READ_BYTES)?) {
                let Ok(batch) = batch else { break };
                let view = batch.view();
                if view.header().base_offset >= next {
                    index.append(&view).map_err(|error| corrupt(next, &error))?;
                    next = view.header().next_offset();
                }
            }
            if next == before {
                return Err(corrupt(next, &"no complete batch was found"));
            }
        }
        Ok(index)
    }

    /// Writes a chunk of a fetched snapshot at `position`. Position 0 starts a new file.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub fn write_snapshot(
        &mut self,
        id: LogPosition,
        position: i64,
        bytes: &Bytes,
    ) -> Result<(), LogError> {
        self.snapshots.write_chunk(id.into(), position, bytes)
    }

    /// Replaces the log with a fetched snapshot and returns the snapshot's records.
    ///
    /// # Errors
    /// The snapshot is corrupt or from a newer version of Kafka, or an I/O error occurs.
    pub(crate) fn install_snapshot(
        &mut self,
        id: LogPosition,
        now: Now,
    ) -> Result<Snapshot, LogError> {
        let snapshot = self.snapshots.install(id.into(), now.monotonic_ms)?;
        self.log
            .truncate_fully_and_start_at(id.offset, now.wall_ms)
            .map_err(|error| LogError::from_write_error(&error))?;
        Ok(snapshot)
    }

    /// Returns the latest snapshot's ID and size.
    pub(crate) fn newest_snapshot(&self) -> Option<(SnapshotId, u64)> {
        self.snapshots.newest()
    }

    /// Reads a chunk of a snapshot for another replica.
    ///
    /// # Errors
    /// The snapshot cannot be read, possibly because it was deleted.
    pub fn read_snapshot(
        &self,
        id: LogPosition,
        position: i64,
        bytes_max: i32,
    ) -> Result<Bytes, LogError> {
        let position = u64::try_from(position).unwrap_or(0);
        let bytes_max = usize::try_from(bytes_max).unwrap_or(0);
        let id = SnapshotId::from(id);
        snapshot_file::read_chunk(self.disk.as_ref(), &self.directory, id, position, bytes_max)
            .map_err(|error| LogError::Read {
                offset: id.offset,
                detail: format!("snapshot {id}: {error}"),
            })
    }

    /// Reads up to `bytes_max` bytes starting at `offset`, but at least one batch. The last batch
    /// may be partial.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn read(&self, offset: i64, bytes_max: usize) -> Result<Bytes, LogError> {
        let failed = |detail: String| LogError::Read { offset, detail };
        let options = ReadOptions {
            start_offset: offset,
            max_bytes: bytes_max,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        let read = self.log.read(options).map_err(|error| failed(error.to_string()))?;
        read.slice.read().map_err(|error| failed(error.to_string()))
    }

    /// Calls `replay` for each batch in the offset range `next..end`, in order. Returns the total
    /// size in bytes.
    ///
    /// # Errors
    /// The log cannot be read, or contains a record that is unknown or cannot be applied.
    pub fn replay(
        &self,
        mut next: i64,
        end: i64,
        mut replay: impl FnMut(Vec<(i64, MetadataRecord)>, Provenance) -> Result<(), ApplyError>,
    ) -> Result<u64, LogError> {
        let mut replayed_bytes = 0;
        while next < end {
            let start = next;
            let failed = |detail: String| LogError::Read { offset: start, detail };
            let before = next;
            for batch in Batches::new(self.read(next, READ_BYTES)?) {
                let Ok(batch) = batch else { break };
                let header = *batch.view().header();
                if header.base_offset >= end {
                    return Ok(replayed_bytes);
                }
                if !header.attributes.is_control() {
                    let offset = header.base_offset;
                    let failed = |detail: String| LogError::Apply { offset, detail };
                    let mut records = decode(&batch).map_err(|error| failed(error.to_string()))?;
                    records.retain(|(offset, _)| *offset >= next);
                    let provenance = Provenance {
                        offset: header.last_offset(),
                        epoch: LeaderEpoch(header.partition_leader_epoch),
                        timestamp_ms: header.max_timestamp,
                    };
                    replay(records, provenance).map_err(|error| failed(error.to_string()))?;
                }
                replayed_bytes += batch.bytes().len() as u64;
                next = header.last_offset() + 1;
            }
            if next == before {
                return Err(failed("no complete batch was found".to_owned()));
            }
        }
        Ok(replayed_bytes)
    }

    /// Syncs and closes the log.
    ///
    /// # Errors
    /// The disk fails.
    pub fn close(mut self, now_ms: i64) -> Result<(), LogError> {
        self.snapshots.finish();
        self.log.close(now_ms).map_err(|error| LogError::Write(error.to_string()))?;
        Ok(())
    }
}

/// Encodes the records from a controller decision as a single batch at `position`.
///
/// # Errors
/// A record cannot be encoded in the version that `version_of` selects.
pub(crate) fn encode_batch(
    records: &[MetadataRecord],
    version_of: impl Fn(&MetadataRecord) -> i16,
    position: LogPosition,
    now_ms: i64,
) -> Result<Bytes, LogError> {
    let options = BatchOptions {
        base_offset: position.offset,
        partition_leader_epoch: position.epoch.0,
        ..BatchOptions::default()
    };
    let failed = |error: &dyn std::fmt::Display| LogError::Write(error.to_string());
    let mut builder = BatchBuilder::new(options);
    for record in records {
        let value = record.encode(version_of(record)).map_err(|error| failed(&error))?;
        builder.append(now_ms, None, Some(&value), &[]).map_err(|error| failed(&error))?;
    }
    let batch = builder.build().map_err(|error| failed(&error))?;
    Ok(batch.freeze())
}

/// Loads the image from the latest snapshot, or returns an empty image if there is no snapshot.
fn starting_image(
    log: &mut Log,
    newest: Option<(SnapshotId, Snapshot)>,
    now_ms: i64,
) -> Result<StartingImage, LogError> {
    let log_start = log.log_start_offset();
    let (id, snapshot) = match newest {
        // The initial snapshot holds the bootstrap records, which the controller appends to an
        // empty log.
        Some((id, first)) if id.offset == 0 && log_start == 0 => {
            (id, Snapshot { records: Vec::new(), ..first })
        }
        Some((id, snapshot)) if id.offset >= log_start => (id, snapshot),
        _ if log_start == 0 => {
            return Ok(StartingImage { image: MetadataImage::empty(), next_offset: 0 });
        }
        _ => {
            let detail = "no snapshot covers the records before the start of the log".to_owned();
            return Err(LogError::Read { offset: log_start, detail });
        }
    };
    if let Some(level) = first_unsupported(levels_of(&snapshot.records)) {
        return Err(level.into());
    }
    if id.offset > log.log_end_offset() {
        // Records in a snapshot were committed, so a log that ends before the snapshot has lost records.
        log.truncate_fully_and_start_at(id.offset, now_ms)
            .map_err(|error| LogError::Write(error.to_string()))?;
    }
    let provenance =
        Provenance { offset: id.offset - 1, epoch: id.epoch, timestamp_ms: snapshot.timestamp_ms };
    let mut replayer = Replayer::default();
    replayer.load_snapshot(&snapshot.records, provenance).map_err(|error| LogError::Read {
        offset: id.offset,
        detail: format!("snapshot {id}: {error}"),
    })?;
    tracing::info!(snapshot = %id, records = snapshot.records.len(), "metadata snapshot loaded");
    let kraft_version = snapshot.quorum.kraft_version();
    let image = MetadataImage { kraft_version, ..replayer.image().clone() };
    Ok(StartingImage { image, next_offset: id.offset })
}

/// Builds the error for a controller whose log has lost committed records.
fn damaged(directory: &Path, error: &ottla_log::Error) -> StartError {
    StartError::caused_by("committed records in the metadata log are damaged", error).hint(format!(
        "check the disk. If the other controllers have a leader, remove {} and restart the node, \
         which then fetches the records again. Otherwise, restore the log from a backup: removing \
         that file discards all metadata changes after the damage",
        directory.join(committed_file::FILE_NAME).display()
    ))
}

/// Builds the error for a log that only a newer version of Kafka can read.
pub(crate) fn unsupported(level: &UnsupportedLevel) -> StartError {
    StartError::new("cannot use a metadata log of a newer version of Kafka", level).hint(format!(
        "start that version of Apache Kafka on the directory and run \
         `kafka-features.sh --bootstrap-server HOST:PORT {}`",
        level.downgrade()
    ))
}

/// Decodes the known records in a batch, skipping any introduced by a newer version of Kafka.
pub(super) fn decode_known(batch: &ottla_wire::records::Batch) -> Vec<MetadataRecord> {
    let records = batch.records(BATCH_BYTES_MAX);
    let values = records.iter().flat_map(|records| records.iter().flatten());
    let decoded = values.filter_map(|record| MetadataRecord::decode(&record.value?).ok());
    decoded.map(|(record, _)| record).collect()
}

/// Decodes a batch's records, with their offsets.
pub(crate) fn decode(
    batch: &ottla_wire::records::Batch,
) -> Result<Vec<(i64, MetadataRecord)>, InvalidBatch> {
    let records = batch.records(BATCH_BYTES_MAX)?;
    let mut decoded = Vec::new();
    for record in records.iter() {
        let record = record?;
        let Some(value) = record.value else {
            return Err(InvalidBatch::NoValue { offset: record.offset });
        };
        let (message, _) = MetadataRecord::decode(&value)?;
        decoded.push((record.offset, message));
    }
    Ok(decoded)
}
