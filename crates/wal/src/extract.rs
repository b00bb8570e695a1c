//! Copies some logs' entries from a recovered write-ahead log (WAL) into a separate WAL.
//!
//! The WAL may hold the only copy of the latest records of a log that cannot be opened. Once they
//! are in that log's directory, the WAL is free for the other logs.
use std::io::IoSlice;
use std::path::Path;

use ottla_wire::TopicIdPartition;
use ottla_world::Disk;

use crate::buffer::{CommitQueue, WalAppend, WalEvent};
use crate::error::{Error, Result};
use crate::file::WalFile;
use crate::layout::{BLOCK_BYTES, CommitId, FileHeader};
use crate::reader::Replay;

/// Number of record bytes that are collected in memory before they are written.
const BUFFERED_BYTES_MAX: usize = 4 << 20;

impl Replay {
    /// Writes the entries of `logs` durably to a WAL in `directory`, for [`Replay::read`].
    ///
    /// # Errors
    /// Fails on an I/O error. The copy may then be incomplete.
    pub fn extract(
        &self,
        logs: &[TopicIdPartition],
        disk: &dyn Disk,
        directory: &Path,
    ) -> Result<()> {
        let Some(newest) = self.newest else { return Ok(()) };
        let header =
            FileHeader { generation: 0, oldest_generation: 0, first_sequence: 0, ..newest };
        let mut copy = Extract {
            file: WalFile::create(disk, directory, 0, 0)?,
            queue: CommitQueue::new(u64::MAX),
            position: BLOCK_BYTES,
            next: CommitId { directory_id: header.directory_id, generation: 0, sequence: 0 },
        };
        copy.file.write(&mut [IoSlice::new(&header.encode())], 0)?;
        let mut buffered_bytes = 0;
        for (key, plan) in logs.iter().filter_map(|key| Some((*key, self.log(*key)?))) {
            if let Some(offset) = plan.log_start {
                copy.queue.append_event(key, WalEvent::LogStartMoved(offset), 0);
            }
            for planned in &plan.appends {
                let records = self.records(planned.records)?;
                let append = WalAppend {
                    previous_end_offset: planned.previous_end_offset,
                    base_offset: planned.base_offset,
                    last_offset: planned.last_offset,
                    leader_epoch: planned.leader_epoch,
                    truncations: 0,
                    records: [&records, &[]],
                };
                assert!(copy.queue.append(key, &append), "the entry came from a commit");
                if planned.truncated_at <= planned.last_offset {
                    copy.queue.append_event(key, WalEvent::Truncated(planned.truncated_at), 0);
                }
                buffered_bytes += records.len();
                if buffered_bytes >= BUFFERED_BYTES_MAX {
                    copy.write_buffered()?;
                    buffered_bytes = 0;
                }
            }
        }
        copy.write_buffered()?;
        copy.file.sync()
    }

    /// Removes the files of an extracted WAL durably, once its log has flushed the records.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn remove_extracted(self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        for path in self.oldest_first() {
            disk.remove_file(&path).map_err(Error::io("remove", &path))?;
        }
        disk.sync_dir(directory).map_err(Error::io("sync", directory))
    }

    /// Returns true if `directory` has an extracted WAL.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn has_extracted(disk: &dyn Disk, directory: &Path) -> Result<bool> {
        let path = crate::file::path(directory, 0);
        disk.exists(&path).map_err(Error::io("stat", &path))
    }
}

/// A WAL that consists of one growing file.
struct Extract {
    file: WalFile,
    queue: CommitQueue,
    position: u64,
    next: CommitId,
}

impl Extract {
    fn write_buffered(&mut self) -> Result<()> {
        for mut commit in self.queue.take_all() {
            self.file.write(&mut [IoSlice::new(commit.seal(self.next))], self.position)?;
            self.position += commit.len();
            self.next.sequence += 1;
        }
        Ok(())
    }
}
