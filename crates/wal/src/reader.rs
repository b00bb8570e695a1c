//! Reads the write-ahead log (WAL) at startup.
//!
//! Reading starts at the oldest live file generation and stops at the first incomplete
//! commit. Neither that commit nor any later commit was acknowledged, because a write begins only
//! after the previous write is on disk.
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::{TopicIdPartition, Uuid};
use ottla_world::disk::{read_exact_at, read_up_to};
use ottla_world::{Disk, File, OpenMode};

use super::file::{parse_slot, path};
use super::layout::{
    BLOCK_BYTES, COMMIT_HEADER_BYTES, CommitId, ENTRY_HEADER_BYTES, EntryHeader, FileHeader,
    commit_entry_bytes, is_commit_valid, padded,
};
use super::recovery::{LogPlan, RecoveryPlan, WalPosition};
use crate::error::{Error, Result};

/// Suffix given to a WAL file that belongs to another directory.
const STRAY_SUFFIX: &str = "-stray";

/// The entries in a directory's WAL that its logs may need.
#[derive(Debug)]
pub struct Replay {
    files: BTreeMap<usize, ReplayFile>,
    logs: BTreeMap<TopicIdPartition, LogPlan>,
    /// The header of the latest generation.
    pub(crate) newest: Option<FileHeader>,
}

#[derive(Debug)]
struct ReplayFile {
    file: Arc<dyn File>,
    path: PathBuf,
    bytes: u64,
    header: Option<FileHeader>,
}

impl Replay {
    /// Reads the WAL in `directory`, whose `directory.id` is `directory_id`. `is_clean_shutdown` indicates
    /// a clean shutdown, after which all entries are ignored.
    ///
    /// # Errors
    /// Fails on I/O errors. Corruption is not an error: the WAL is read up to that point.
    pub fn read(
        disk: &dyn Disk,
        directory: &Path,
        directory_id: Uuid,
        is_clean_shutdown: bool,
    ) -> Result<Replay> {
        let mut replay = Replay { files: BTreeMap::new(), logs: BTreeMap::new(), newest: None };
        for entry in disk.read_dir(directory).map_err(Error::io("list", directory))? {
            if let Some(slot) = parse_slot(&entry.name).filter(|_| !entry.is_dir)
                && let Some(found) = ReplayFile::open(disk, directory, slot, directory_id)?
            {
                replay.files.insert(slot, found);
            }
        }
        let headers = replay.files.values().filter_map(|found| found.header);
        replay.newest = headers.max_by_key(|header| header.generation);
        if let Some(newest) = replay.newest.filter(|_| !is_clean_shutdown) {
            replay.plan(&newest)?;
        }
        Ok(replay)
    }

    /// Returns true if there is nothing to replay.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Returns the logs that have entries to replay.
    pub fn logs(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.logs.keys().copied()
    }

    /// Returns the entries to replay for a log.
    pub fn log(&self, key: TopicIdPartition) -> Option<&LogPlan> {
        self.logs.get(&key)
    }

    /// Reads the records for an append in the recovery plan.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn records(&self, location: WalPosition) -> Result<Bytes> {
        let found = &self.files[&location.slot];
        let mut records = vec![0; location.bytes as usize];
        read_exact_at(found.file.as_ref(), &mut records, location.position)
            .map_err(Error::io("read", &found.path))?;
        Ok(records.into())
    }

    /// Returns true if only logs with a replay marker may use the entries.
    pub fn needs_markers(&self) -> bool {
        self.newest.is_some_and(|header| header.needs_markers)
    }

    /// Returns all files, oldest first.
    pub(crate) fn oldest_first(&self) -> VecDeque<PathBuf> {
        let mut files: Vec<&ReplayFile> = self.files.values().collect();
        files.sort_by_key(|found| found.header.map(|header| header.generation));
        files.into_iter().map(|found| found.path.clone()).collect()
    }

    /// Reads all generations that are still needed.
    fn plan(&mut self, newest: &FileHeader) -> Result<()> {
        let mut plan = RecoveryPlan::default();
        let mut sequence = None;
        for generation in newest.oldest_generation..=newest.generation {
            let has_generation = |(_, found): &(&usize, &ReplayFile)| {
                found.header.is_some_and(|header| header.generation == generation)
            };
            let file = self.files.iter().find(has_generation);
            let starts =
                file.and_then(|(_, found)| found.header).map(|header| header.first_sequence);
            let (Some((slot, found)), true) =
                (file, sequence.is_none_or(|next| starts == Some(next)))
            else {
                tracing::error!(
                    generation,
                    newest = newest.generation,
                    "the write-ahead log is damaged: acknowledged records in it may be lost"
                );
                break;
            };
            sequence = Some(found.plan(*slot, &mut plan)?);
        }
        self.logs = plan.logs;
        Ok(())
    }
}

impl ReplayFile {
    /// Opens a file and reads its header. A file from another directory is renamed and ignored.
    fn open(
        disk: &dyn Disk,
        directory: &Path,
        slot: usize,
        directory_id: Uuid,
    ) -> Result<Option<ReplayFile>> {
        let path = path(directory, slot);
        let file = disk.open(&path, OpenMode::Write).map_err(Error::io("open", &path))?;
        let bytes = file.len().map_err(Error::io("stat", &path))?;
        let mut block = vec![0; BLOCK_BYTES as usize];
        let read = read_up_to(file.as_ref(), &mut block, 0).map_err(Error::io("read", &path))?;
        let header = FileHeader::decode(&block[..read]);
        if header.is_some_and(|header| header.directory_id != directory_id) {
            let mut stray_path = path.clone().into_os_string();
            stray_path.push(STRAY_SUFFIX);
            let stray_path = PathBuf::from(stray_path);
            tracing::warn!(
                path = %stray_path.display(),
                "renaming a write-ahead log file that belongs to another log directory: its \
                 records will not be restored"
            );
            disk.rename(&path, &stray_path).map_err(Error::io("rename", &path))?;
            return Ok(None);
        }
        Ok(Some(ReplayFile { file, path, bytes, header }))
    }

    /// Adds every valid commit to `plan` and returns the next sequence number.
    fn plan(&self, slot: usize, plan: &mut RecoveryPlan) -> Result<u64> {
        let header = self.header.expect("only files with a header are replayed");
        let FileHeader { directory_id, generation, first_sequence: mut sequence, .. } = header;
        let mut position = BLOCK_BYTES;
        let mut commit = Vec::new();
        loop {
            let id = CommitId { directory_id, generation, sequence };
            let Some(entries) = self.read_commit(position, id, &mut commit)? else { break };
            if apply_entries(entries, slot, position, plan).is_none() {
                let path = self.path.display();
                tracing::error!(%path, position, "write-ahead log commit has a valid checksum but invalid entries; later \
                     commits will not be restored");
                break;
            }
            position += padded(commit.len() as u64);
            sequence += 1;
        }
        tracing::debug!(path = %self.path.display(), generation, sequence, position, "write-ahead log file read");
        Ok(sequence)
    }

    /// Reads one commit and returns its entries, or `None` if it is missing or incomplete.
    fn read_commit<'a>(
        &self,
        position: u64,
        id: CommitId,
        commit: &'a mut Vec<u8>,
    ) -> Result<Option<&'a [u8]>> {
        let read = |buffer: &mut [u8], at: u64| {
            read_up_to(self.file.as_ref(), buffer, at).map_err(Error::io("read", &self.path))
        };
        commit.clear();
        commit.resize(COMMIT_HEADER_BYTES, 0);
        let bytes_read = read(commit, position)?;
        let Some(entry_bytes) = commit_entry_bytes(&commit[..bytes_read], id) else {
            return Ok(None);
        };
        let end = position + (COMMIT_HEADER_BYTES + entry_bytes) as u64;
        if end > self.bytes {
            return Ok(None);
        }
        commit.resize(COMMIT_HEADER_BYTES + entry_bytes, 0);
        let bytes_read =
            read(&mut commit[COMMIT_HEADER_BYTES..], position + COMMIT_HEADER_BYTES as u64)?;
        let is_valid = bytes_read == entry_bytes && is_commit_valid(commit);
        Ok(is_valid.then(|| &commit[COMMIT_HEADER_BYTES..]))
    }
}

/// Adds a commit's entries to `plan`. Returns `None` if they are corrupt.
fn apply_entries(
    entries: &[u8],
    slot: usize,
    position: u64,
    plan: &mut RecoveryPlan,
) -> Option<()> {
    let mut at = 0;
    while at < entries.len() {
        let header = EntryHeader::decode(&entries[at..])?;
        at += ENTRY_HEADER_BYTES;
        let location = WalPosition {
            slot,
            position: position + (COMMIT_HEADER_BYTES + at) as u64,
            bytes: header.bytes,
        };
        plan.apply(&header, location);
        at += header.bytes as usize;
    }
    Some(())
}
