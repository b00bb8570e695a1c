//! Reads and writes metadata snapshot files (`<offset>-<epoch>.checkpoint`) in KRaft's format.
//!
//! A snapshot consists of a header batch with control records, batches of metadata records, and a
//! footer batch, with offsets starting at 0. The file is renamed to its final name once it is
//! complete and synced.

use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_metadata::{MetadataImage, MetadataVersion, Provenance};
use ottla_raft::{LogIndex, LogPosition};
use ottla_wire::codec::Message;
use ottla_wire::messages::{
    KRaftVersionRecord, MetadataRecord, SnapshotFooterRecord, SnapshotHeaderRecord,
};
use ottla_wire::records::{
    Batch, BatchBuilder, BatchOptions, Batches, ControlType, Record, control_batch,
};
use ottla_world::disk::{read_file, read_up_to, write_all_at};
use ottla_world::{Disk, OpenMode};

use super::feature_check::{first_unsupported, levels_of};
use super::log::{BATCH_BYTES_MAX, LogError, decode, decode_known};

/// Target size of a snapshot batch.
const BATCH_BYTES: usize = 1024 * 1024;

/// Maximum size of a snapshot.
const FILE_BYTES_MAX: u64 = 4 << 30;

/// Maximum size of a header batch.
const HEADER_BYTES: usize = 64 * 1024;

const SUFFIX: &str = ".checkpoint";
const PART_SUFFIX: &str = ".checkpoint.part";
const DELETED_SUFFIX: &str = ".checkpoint.deleted";

/// Identifies a snapshot that covers all records before `offset`, the last of which was appended in
/// `epoch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    pub offset: i64,
    pub epoch: LeaderEpoch,
}

impl std::fmt::Display for SnapshotId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{:020}-{:010}", self.offset, self.epoch)
    }
}

impl From<LogPosition> for SnapshotId {
    fn from(LogPosition { epoch, offset }: LogPosition) -> Self {
        Self { offset, epoch }
    }
}

impl From<SnapshotId> for LogPosition {
    fn from(SnapshotId { offset, epoch }: SnapshotId) -> Self {
        Self { epoch, offset }
    }
}

impl SnapshotId {
    /// Returns the snapshot ID for an image with this provenance.
    #[must_use]
    pub fn from_provenance(provenance: Provenance) -> Self {
        Self { offset: provenance.offset + 1, epoch: provenance.epoch.max(LeaderEpoch(0)) }
    }

    /// Parses a snapshot file name.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (offset, epoch) = name.strip_suffix(SUFFIX)?.split_once('-')?;
        if offset.len() != 20 || epoch.len() != 10 {
            return None;
        }
        Some(Self { offset: offset.parse().ok()?, epoch: epoch.parse().ok()? })
    }

    fn path(self, directory: &Path, suffix: &str) -> PathBuf {
        directory.join(format!("{self}{suffix}"))
    }
}

/// The latest quorum control record of each type. These records are part of a snapshot's header.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct QuorumRecords {
    version: Option<Bytes>,
    voters: Option<Bytes>,
}

impl QuorumRecords {
    /// Returns the records for a snapshot that ends at `end`. A static quorum has none.
    pub(crate) fn as_of(index: &LogIndex, end: i64) -> Self {
        let level = index.kraft_version_before(end);
        let version = KRaftVersionRecord { k_raft_version: level, ..KRaftVersionRecord::default() };
        let voters = index.voters_before(end).and_then(|voters| encode(&voters.to_record()));
        Self { version: (level > 0).then(|| encode(&version)).flatten(), voters }
    }

    fn record(&mut self, record: &Record) {
        match ControlType::from_key(record.key.as_deref()) {
            Ok(Some(ControlType::KRaftVersion)) => self.version.clone_from(&record.value),
            Ok(Some(ControlType::KRaftVoters)) => self.voters.clone_from(&record.value),
            _ => {}
        }
    }

    /// Returns `kraft.version`. Without a record it is 0, which means a static quorum.
    pub(crate) fn kraft_version(&self) -> i16 {
        let record = self.version.as_ref().map(|value| KRaftVersionRecord::decode_exact(value, 0));
        record.and_then(Result::ok).map_or(0, |record| record.k_raft_version)
    }

    fn iter(&self) -> impl Iterator<Item = (ControlType, &[u8])> {
        let version = self.version.iter().map(|value| (ControlType::KRaftVersion, &**value));
        version.chain(self.voters.iter().map(|value| (ControlType::KRaftVoters, &**value)))
    }
}

fn encode(record: &impl Message) -> Option<Bytes> {
    record.encode_to_bytes(0).ok()
}

/// Snapshot contents.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) records: Vec<MetadataRecord>,
    pub(crate) quorum: QuorumRecords,
    /// Time at which its last record was appended.
    pub(crate) timestamp_ms: i64,
}

/// Lists the snapshots in a directory, oldest first, and removes partial and deleted snapshot
/// files.
pub(super) fn list(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<SnapshotId>> {
    let mut found = Vec::new();
    for entry in disk.read_dir(directory)? {
        if entry.name.ends_with(PART_SUFFIX) || entry.name.ends_with(DELETED_SUFFIX) {
            disk.remove_file(&directory.join(&entry.name))?;
        } else {
            found.extend(SnapshotId::parse(&entry.name));
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Writes an image as a snapshot, and returns its size.
pub(crate) fn write(
    disk: &dyn Disk,
    directory: &Path,
    image: &MetadataImage,
    quorum: &QuorumRecords,
) -> Result<u64, LogError> {
    let id = SnapshotId::from_provenance(image.provenance);
    let failed = |error: &dyn std::fmt::Display| LogError::Write(format!("snapshot {id}: {error}"));
    let part = id.path(directory, PART_SUFFIX);
    let file = disk.open(&part, OpenMode::Truncate).map_err(|error| failed(&error))?;
    let mut bytes = 0;
    for_each_batch(image, quorum, |batch| {
        write_all_at(file.as_ref(), &mut [IoSlice::new(&batch)], bytes)
            .map_err(|error| failed(&error))?;
        bytes += batch.len() as u64;
        Ok(())
    })?;
    let finish = || {
        file.sync_all()?;
        disk.rename(&part, &id.path(directory, SUFFIX))?;
        disk.sync_dir(directory)
    };
    finish().map_err(|error| failed(&error))?;
    Ok(bytes)
}

/// Encodes an image as a snapshot without a voter set.
pub(crate) fn to_bytes(image: &MetadataImage) -> Result<Bytes, LogError> {
    let mut bytes = Vec::new();
    for_each_batch(image, &QuorumRecords::default(), |batch| {
        bytes.extend_from_slice(&batch);
        Ok(())
    })?;
    Ok(bytes.into())
}

/// Calls `emit` with each batch of the snapshot, in order.
fn for_each_batch(
    image: &MetadataImage,
    quorum: &QuorumRecords,
    mut emit: impl FnMut(Bytes) -> Result<(), LogError>,
) -> Result<(), LogError> {
    let Provenance { timestamp_ms, .. } = image.provenance;
    let epoch = SnapshotId::from_provenance(image.provenance).epoch;
    let level = image.metadata_version().unwrap_or(MetadataVersion::LATEST);
    let options = |base_offset: i64| BatchOptions {
        base_offset,
        partition_leader_epoch: epoch.0,
        ..BatchOptions::default()
    };
    let failed = |error: &dyn std::fmt::Display| LogError::Write(error.to_string());
    let header =
        SnapshotHeaderRecord { last_contained_log_timestamp: timestamp_ms, ..Default::default() };
    let header = header.encode_to_bytes(0).map_err(|error| failed(&error))?;
    let mut control = vec![(ControlType::SnapshotHeader, &*header)];
    control.extend(quorum.iter());
    let batch =
        control_batch(options(0), timestamp_ms, &control).map_err(|error| failed(&error))?;
    emit(batch.freeze())?;
    let mut next = control.len() as i64;
    let mut builder = BatchBuilder::new(options(next));
    for record in image.records() {
        let value = record.encode(level.record_version(&record)).map_err(|error| failed(&error))?;
        builder.append(timestamp_ms, None, Some(&value), &[]).map_err(|error| failed(&error))?;
        next += 1;
        if builder.uncompressed_bytes() >= BATCH_BYTES {
            let full = std::mem::replace(&mut builder, BatchBuilder::new(options(next)));
            emit(full.build().map_err(|error| failed(&error))?.freeze())?;
        }
    }
    if !builder.is_empty() {
        emit(builder.build().map_err(|error| failed(&error))?.freeze())?;
    }
    let footer = SnapshotFooterRecord::default();
    let footer = footer.encode_to_bytes(0).map_err(|error| failed(&error))?;
    let control = [(ControlType::SnapshotFooter, &*footer)];
    let batch =
        control_batch(options(next), timestamp_ms, &control).map_err(|error| failed(&error))?;
    emit(batch.freeze())
}

/// Writes a chunk of a fetched snapshot to its partial file. Position 0 starts a new file.
pub(super) fn write_chunk(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
    position: i64,
    bytes: &Bytes,
) -> io::Result<()> {
    let mode = if position == 0 { OpenMode::Truncate } else { OpenMode::Write };
    let file = disk.open(&id.path(directory, PART_SUFFIX), mode)?;
    write_all_at(file.as_ref(), &mut [IoSlice::new(bytes)], u64::try_from(position).unwrap_or(0))
}

/// Syncs a fetched snapshot and renames it to its final name.
pub(super) fn complete(disk: &dyn Disk, directory: &Path, id: SnapshotId) -> io::Result<()> {
    let part = id.path(directory, PART_SUFFIX);
    disk.open(&part, OpenMode::Write)?.sync_all()?;
    disk.rename(&part, &id.path(directory, SUFFIX))?;
    disk.sync_dir(directory)
}

/// Removes a snapshot's partial file.
pub(super) fn remove_part(disk: &dyn Disk, directory: &Path, id: SnapshotId) -> io::Result<()> {
    match disk.remove_file(&id.path(directory, PART_SUFFIX)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Reads the beginning of a snapshot file, which includes the header batch.
pub(super) fn read_header(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
) -> Result<Bytes, LogError> {
    let failed = |error: io::Error| LogError::Read {
        offset: id.offset,
        detail: format!("snapshot {id}: {error}"),
    };
    let file = disk.open(&id.path(directory, SUFFIX), OpenMode::Read).map_err(failed)?;
    let mut start = vec![0; HEADER_BYTES];
    let filled = read_up_to(file.as_ref(), &mut start, 0).map_err(failed)?;
    start.truncate(filled);
    Ok(start.into())
}

/// Reads part of a snapshot file.
pub(super) fn read_chunk(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
    position: u64,
    bytes_max: usize,
) -> io::Result<Bytes> {
    let file = disk.open(&id.path(directory, SUFFIX), OpenMode::Read)?;
    let left = usize::try_from(file.len()?.saturating_sub(position)).unwrap_or(usize::MAX);
    let mut part = vec![0; left.min(bytes_max)];
    let filled = read_up_to(file.as_ref(), &mut part, position)?;
    part.truncate(filled);
    Ok(part.into())
}

/// Reads only a snapshot's size and the time at which its last record was appended.
pub(super) fn summary(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
) -> Result<(u64, i64), LogError> {
    let failed = |detail: &dyn std::fmt::Display| LogError::Read {
        offset: id.offset,
        detail: format!("snapshot {id}: {detail}"),
    };
    let bytes = disk.metadata(&id.path(directory, SUFFIX)).map_err(|error| failed(&error))?.len;
    let batch = Batch::first(&read_header(disk, directory, id)?).map_err(|error| failed(&error))?;
    let records = batch.records(BATCH_BYTES_MAX).map_err(|error| failed(&error))?;
    let first = records.iter().next().ok_or_else(|| failed(&"its header is empty"))?;
    let value = first.map_err(|error| failed(&error))?.value.unwrap_or_default();
    let header = SnapshotHeaderRecord::decode_exact(&value, 0).map_err(|error| failed(&error))?;
    Ok((bytes, header.last_contained_log_timestamp))
}

/// Reads a snapshot and checks that it is complete.
pub(crate) fn read(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
) -> Result<Snapshot, LogError> {
    read_whole(disk, &id.path(directory, SUFFIX), id)
}

/// Reads a fetched snapshot from its partial file and checks that it is complete.
pub(super) fn read_fetched(
    disk: &dyn Disk,
    directory: &Path,
    id: SnapshotId,
) -> Result<Snapshot, LogError> {
    read_whole(disk, &id.path(directory, PART_SUFFIX), id)
}

fn read_whole(disk: &dyn Disk, path: &Path, id: SnapshotId) -> Result<Snapshot, LogError> {
    let file = read_file(disk, path, FILE_BYTES_MAX).map_err(|error| unreadable(id, error))?;
    parse(file.into(), id)
}

fn unreadable(id: SnapshotId, detail: impl std::fmt::Display) -> LogError {
    LogError::Read { offset: id.offset, detail: format!("snapshot {id}: {detail}") }
}

/// Parses a snapshot and checks that it is complete.
pub(crate) fn parse(file: Bytes, id: SnapshotId) -> Result<Snapshot, LogError> {
    let failed = |detail: String| unreadable(id, detail);
    let mut snapshot =
        Snapshot { records: Vec::new(), quorum: QuorumRecords::default(), timestamp_ms: -1 };
    let mut has_header = false;
    let mut has_footer = false;
    for batch in Batches::new(file) {
        let batch = batch.map_err(|error| failed(error.to_string()))?;
        batch.check_crc().map_err(|error| failed(error.to_string()))?;
        if !batch.view().header().attributes.is_control() {
            let records = decode(&batch).map_err(|error| {
                // A newer version may have written unknown record types. Feature levels come first,
                // so they can explain the failure.
                let known = decode_known(&batch);
                let levels = levels_of(snapshot.records.iter().chain(&known));
                first_unsupported(levels).map_or_else(|| failed(error.to_string()), LogError::from)
            })?;
            snapshot.records.extend(records.into_iter().map(|(_, record)| record));
            continue;
        }
        let records = batch.records(BATCH_BYTES_MAX).map_err(|error| failed(error.to_string()))?;
        for record in records.iter() {
            let record = record.map_err(|error| failed(error.to_string()))?;
            match ControlType::from_key(record.key.as_deref()) {
                Ok(Some(ControlType::SnapshotHeader)) => {
                    has_header = true;
                    let value = record.value.unwrap_or_default();
                    let header = SnapshotHeaderRecord::decode_exact(&value, 0)
                        .map_err(|error| failed(error.to_string()))?;
                    snapshot.timestamp_ms = header.last_contained_log_timestamp;
                }
                Ok(Some(ControlType::SnapshotFooter)) => has_footer = true,
                _ => snapshot.quorum.record(&record),
            }
        }
    }
    if has_header && has_footer {
        return Ok(snapshot);
    }
    Err(failed("its header or footer is missing".to_owned()))
}

/// Deletes a snapshot: its file is renamed now and removed by [`remove_deleted`].
pub(super) fn mark_deleted(disk: &dyn Disk, directory: &Path, id: SnapshotId) -> io::Result<()> {
    disk.rename(&id.path(directory, SUFFIX), &id.path(directory, DELETED_SUFFIX))
}

/// Removes a deleted snapshot's renamed file.
pub(super) fn remove_deleted(disk: &dyn Disk, directory: &Path, id: SnapshotId) -> io::Result<()> {
    match disk.remove_file(&id.path(directory, DELETED_SUFFIX)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
