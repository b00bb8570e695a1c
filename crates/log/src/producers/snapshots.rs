//! Writes, loads and removes producer snapshots.
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::ProducerEpoch;
use ottla_wire::records::BatchHeader;
use ottla_world::disk::replace_file_unsynced;

use super::entry::Producer;
use super::snapshot;
use super::state::Producers;
use crate::error::{Error, Result};
use crate::names::{DELETED_SUFFIX, FileKind, with_suffix};

impl Producers {
    /// Reloads the latest snapshot in `start..=end` and removes the snapshots outside that range.
    /// The caller replays the batches that follow.
    pub(crate) fn reload(&mut self, start: i64, end: i64, now_ms: i64) -> Result<()> {
        self.remove_snapshots_outside(start, end)?;
        self.clear();
        self.log_start = start;
        self.end_offset = start;
        while let Some(offset) = self.snapshots.last().copied() {
            match self.load_unexpired(offset, now_ms) {
                Ok(()) => break,
                Err(error @ Error::Corrupt { .. }) => {
                    tracing::warn!(%error, "damaged producer snapshot removed");
                    self.remove_snapshot(offset)?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the offset of the latest snapshot in `start..=end`.
    pub(crate) fn newest_snapshot_within(&self, start: i64, end: i64) -> Option<i64> {
        self.snapshots.range(..=end).next_back().copied().filter(|offset| *offset >= start)
    }

    /// Loads the snapshot at `offset` into an empty state, without its expired producers.
    pub(crate) fn load_unexpired(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        let mut producers = snapshot::read(self.disk.as_ref(), &self.snapshot_path(offset))?;
        producers.retain(|producer| !self.is_expired(producer, now_ms));
        self.load(offset, producers);
        Ok(())
    }

    /// Replaces this state with an `earlier` state of the same log, and removes the later snapshots.
    pub(crate) fn rewind_to(&mut self, earlier: Producers, log_start: i64) -> Result<()> {
        self.remove_snapshots_after(earlier.end_offset)?;
        self.clear();
        self.producers = earlier.producers;
        self.ongoing = earlier.ongoing;
        self.unreplicated = earlier.unreplicated;
        self.ended_from = self.ended_from.into_iter().chain(earlier.ended_from).min();
        self.end_offset = earlier.end_offset;
        self.unread_before = earlier.unread_before;
        self.ends_unread_before = earlier.ends_unread_before;
        self.saves_earlier |= earlier.saves_earlier;
        self.log_start_moved(log_start);
        Ok(())
    }

    fn load(&mut self, offset: i64, producers: Vec<Producer>) {
        self.begin_unread_at(offset);
        self.unread_before = (!producers.is_empty()).then_some(offset);
        for producer in producers {
            // Recovery writes snapshots before the log knows that it is tiered.
            self.saves_earlier |= producer.earlier().next().is_some();
            if let Some(first) = producer.transaction_start {
                self.ongoing.insert(first, producer.producer_id);
            }
            self.producers.insert(producer.producer_id, producer);
        }
        self.reset_on_the_way_to(offset);
    }

    /// Loads the snapshot at `offset` into an empty state without modifying any file. Returns false
    /// if the snapshot is missing or corrupt.
    pub(crate) fn read_snapshot_at(&mut self, offset: i64) -> Result<bool> {
        match snapshot::read(self.disk.as_ref(), &self.snapshot_path(offset)) {
            Ok(producers) => self.load(offset, producers),
            Err(Error::Corrupt { .. }) => return Ok(false),
            Err(error) if error.is_path_error() => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// Returns the state in the latest valid snapshot at or below `offset`, or an empty state at
    /// offset 0.
    pub(crate) fn newest_snapshot_up_to(&self, offset: i64) -> Result<Producers> {
        let mut producers = self.empty_at(0);
        for at in self.snapshots.range(..=offset).rev() {
            if producers.read_snapshot_at(*at)? {
                break;
            }
        }
        Ok(producers)
    }

    /// Decodes `bytes` as the state at `offset`.
    pub(crate) fn decode_snapshot(&self, offset: i64, bytes: &Bytes) -> Result<Producers> {
        let mut producers = self.empty_at(offset);
        producers.load(offset, snapshot::decode(&self.snapshot_path(offset), bytes)?);
        Ok(producers)
    }

    /// Replaces this state with another replica's snapshot. Returns the path for the caller to
    /// sync.
    pub(crate) fn replace(&mut self, offset: i64, bytes: &Bytes) -> Result<PathBuf> {
        let producers = snapshot::decode(&self.snapshot_path(offset), bytes)?;
        let path = self.add_snapshot(offset, bytes)?;
        self.clear();
        self.load(offset, producers);
        Ok(path)
    }

    /// Encodes this state as a snapshot.
    pub(crate) fn snapshot_bytes(&self) -> Result<Bytes> {
        let path = self.snapshot_path(self.end_offset);
        snapshot::encode(&path, self.producers.values(), self.saves_earlier).map(Bytes::from)
    }

    /// Makes future snapshots include every retained batch for each producer.
    pub(crate) fn save_earlier_batches(&mut self) {
        self.saves_earlier = true;
    }

    /// Checks that `bytes` is a valid snapshot.
    pub(crate) fn check_snapshot(&self, offset: i64, bytes: &Bytes) -> Result<()> {
        snapshot::decode(&self.snapshot_path(offset), bytes).map(drop)
    }

    /// Writes a snapshot, which may come from another replica. Returns the path for the caller to
    /// sync.
    pub(crate) fn add_snapshot(&mut self, offset: i64, bytes: &[u8]) -> Result<PathBuf> {
        let path = self.snapshot_path(offset);
        replace_file_unsynced(self.disk.as_ref(), &path, bytes)
            .map_err(Error::io("write", &path))?;
        self.snapshots.insert(offset);
        Ok(path)
    }

    /// Returns the offsets of the snapshot files.
    pub(crate) fn into_snapshots(self) -> BTreeSet<i64> {
        self.snapshots
    }

    fn snapshot_path(&self, offset: i64) -> PathBuf {
        FileKind::ProducerSnapshot.path(&self.directory, offset)
    }

    /// Returns the offset of the loaded snapshot if `header` may duplicate a batch from before it.
    /// A snapshot may hold only each producer's last batch, but five can be in flight.
    pub(crate) fn unread_before(&self, header: &BatchHeader) -> Option<i64> {
        let offset = self.unread_before?;
        let producer = self.producers.get(&header.producer_id)?;
        producer.may_have_earlier(ProducerEpoch(header.producer_epoch), offset).then_some(offset)
    }

    /// Returns the offset of the loaded snapshot until the batches before it have been read.
    pub(crate) fn unread_end(&self) -> Option<i64> {
        self.unread_before
    }

    /// Returns an empty state for a replay starting at `offset`.
    pub(crate) fn empty_at(&self, offset: i64) -> Producers {
        let disk = Arc::clone(&self.disk);
        let snapshots = BTreeSet::new();
        let mut beginning = Producers::open(disk, &self.directory, self.expiration_ms, snapshots);
        beginning.end_offset = offset;
        beginning.saves_earlier = self.saves_earlier;
        beginning.reset_offset = self.reset_offset;
        beginning
    }

    /// Adds the batches that were read from before the snapshot. This is needed only once.
    pub(crate) fn remember_earlier(&mut self, earlier: &Producers) {
        for (producer_id, producer) in &mut self.producers {
            if let Some(earlier) = earlier.producers.get(producer_id) {
                producer.remember_earlier(earlier);
            }
        }
        self.unread_before = None;
    }

    /// Removes snapshots outside of `start..=end`.
    pub(crate) fn remove_snapshots_outside(&mut self, start: i64, end: i64) -> Result<()> {
        let outside: Vec<i64> = (self.snapshots.iter().copied())
            .filter(|offset| !(start..=end).contains(offset))
            .collect();
        outside.into_iter().try_for_each(|offset| self.remove_snapshot(offset))
    }

    /// Writes a snapshot at the end offset, unless one exists or the log has neither records nor
    /// producers. Returns the new file's path for the caller to sync.
    pub(crate) fn take_snapshot(&mut self) -> Result<Option<PathBuf>> {
        let is_needless = match self.snapshots.last() {
            Some(newest) => self.end_offset <= *newest,
            None => self.end_offset <= self.log_start && self.producers.is_empty(),
        };
        if is_needless {
            return Ok(None);
        }
        self.add_snapshot(self.end_offset, &self.snapshot_bytes()?).map(Some)
    }

    /// Removes snapshots that belong to no segment, except the latest snapshot past the last base
    /// offset, which a clean shutdown leaves.
    pub(crate) fn remove_stray_snapshots(&mut self, base_offsets: &BTreeSet<i64>) -> Result<()> {
        let newest = base_offsets.last().copied().unwrap_or(0);
        let mut stray: Vec<i64> = self.snapshots.difference(base_offsets).copied().collect();
        if stray.last().is_some_and(|last| *last > newest) {
            stray.pop();
        }
        for offset in stray {
            self.remove_snapshot(offset)?;
        }
        Ok(())
    }

    /// Removes snapshots after `offset`: the state is replayed from the records.
    pub(crate) fn remove_snapshots_after(&mut self, offset: i64) -> Result<()> {
        let after: Vec<i64> = self.snapshots.iter().copied().filter(|at| *at > offset).collect();
        after.into_iter().try_for_each(|at| self.remove_snapshot(at))
    }

    /// Renames the snapshot at `offset` so that it will be removed with its segment; returns the new path.
    pub(crate) fn retire_snapshot(&mut self, offset: i64) -> Result<Option<PathBuf>> {
        if !self.snapshots.remove(&offset) {
            return Ok(None);
        }
        let path = self.snapshot_path(offset);
        let retired = with_suffix(&path, DELETED_SUFFIX);
        match self.disk.rename(&path, &retired) {
            Ok(()) => Ok(Some(retired)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("rename", &path)(error)),
        }
    }

    pub(crate) fn remove_snapshot(&mut self, offset: i64) -> Result<()> {
        self.snapshots.remove(&offset);
        let path = self.snapshot_path(offset);
        match self.disk.remove_file(&path) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::io("remove", &path)(error)),
        }
    }
}
