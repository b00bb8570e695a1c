//! Saves a copy of acknowledged records that are about to be truncated.
//!
//! The copy is a `-stray` directory of segment files, which brokers ignore and `kafka-dump-log.sh`
//! reads.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::records::{BatchHeader, HEADER_BYTES};
use ottla_world::disk::write_all_at;
use ottla_world::{Disk, OpenMode};

use super::steps::SEGMENTS_PER_STEP;
use super::{FileSlice, LogLock, LogSteps};
use crate::directory::stray_name;
use crate::names::FileKind;
use crate::{Error, Result};

/// The number of bytes that are copied at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Records that can be copied without the log's lock.
#[derive(Debug)]
pub struct SetAside {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    slices: Vec<FileSlice>,
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Locates the records from `offset` on. `unique` becomes part of the directory's name.
    pub fn set_aside(&mut self, offset: i64, unique: &str) -> Result<SetAside> {
        let (mut records, mut rest) = self.locked(|log| {
            let records = SetAside {
                disk: Arc::clone(&log.disk),
                directory: log.directory.with_file_name(stray_name(log.partition(), unique)),
                slices: Vec::new(),
            };
            Ok((records, offset.clamp(log.log_start, log.log_end)..log.log_end))
        })?;
        while !rest.is_empty() {
            rest.start = self.locked(|log| {
                let next = log.segments.range(rest.start + 1..).nth(SEGMENTS_PER_STEP - 1);
                let end = next.map_or(rest.end, |(base_offset, _)| rest.end.min(*base_offset));
                records.slices.extend(log.slices(rest.start..end)?);
                Ok(end)
            })?;
        }
        Ok(records)
    }
}

impl SetAside {
    /// Writes and syncs the copy, and returns its directory. An incomplete copy is removed.
    pub fn write(self) -> Result<PathBuf> {
        if let Err(error) = self.write_files() {
            let _ = self.disk.remove_dir_all(&self.directory);
            return Err(error);
        }
        Ok(self.directory)
    }

    fn write_files(&self) -> Result<()> {
        let directory = self.directory.as_path();
        self.disk.create_dir_all(directory).map_err(Error::io("create", directory))?;
        for slice in self.slices.iter().filter(|slice| !slice.is_empty()) {
            let first = slice.clone().truncated(HEADER_BYTES).read()?;
            let header =
                BatchHeader::read(&first).map_err(|error| slice.corrupt(error.to_string()))?;
            self.copy(slice, &FileKind::Records.path(directory, header.base_offset))?;
        }
        for path in directory.ancestors().take(2) {
            self.disk.sync_dir(path).map_err(Error::io("sync", path))?;
        }
        Ok(())
    }

    fn copy(&self, slice: &FileSlice, path: &Path) -> Result<()> {
        let file = self.disk.open(path, OpenMode::CreateNew).map_err(Error::io("create", path))?;
        for position in (0..slice.len()).step_by(CHUNK_BYTES) {
            let bytes = slice.clone().after(position).truncated(CHUNK_BYTES).read()?;
            write_all_at(file.as_ref(), &mut [IoSlice::new(&bytes)], position as u64)
                .map_err(Error::io("write", path))?;
        }
        file.sync_all().map_err(Error::io("sync", path))
    }
}
