//! The data files for uncommitted rows: one open file per table partition, plus the files already
//! uploaded.

use std::collections::BTreeMap;

use ottla_file_formats::parquet::Value;

use crate::columns::Columns;
use crate::data_file::{DATA_FILE_SUFFIX, OpenFile};
use crate::error::Error;
use crate::files::{FileIo, NameGenerator};
use crate::manifest::DataFile;
use crate::partitioning::{
    BoundSpec, Partition, PartitionBy, PartitionValue, PartitioningError, Specs,
};

/// The size at which an open file is uploaded. Compaction creates larger files later.
const FILE_BYTES_MAX: usize = 32 << 20;

/// Memory overhead of an open file per table field, excluding its rows.
const FIELD_OVERHEAD_BYTES: usize = 512;

/// Maximum number of open files. Opening another uploads the least recently used file.
const OPEN_FILES_MAX: usize = 256;

/// The number and total size of uploaded files that trigger a commit.
const WRITTEN_FILES_MAX: usize = 512;
const WRITTEN_BYTES_MAX: i64 = 1 << 30;

/// The position of a pending row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowPosition {
    /// The index in [`PendingFiles::files`].
    pub file: usize,
    pub row: i64,
}

pub struct PendingFiles {
    unpartitioned: Partition,
    partition_by: Option<PartitionBy>,
    specs: Specs,
    /// The cached spec for `partition_by`, with the column version that it was computed for.
    spec: Option<(u64, Result<BoundSpec, PartitioningError>)>,
    /// The version of the columns in all open files.
    version: u64,
    open: BTreeMap<Partition, OpenEntry>,
    open_bytes: usize,
    /// Uploaded files, keyed by the order in which they were opened.
    written: BTreeMap<usize, DataFile>,
    written_bytes: i64,
    pushed_rows: u64,
}

struct OpenEntry {
    file: OpenFile,
    next: RowPosition,
    overhead_bytes: usize,
    /// The value of `pushed_rows` when a row was last added to this file.
    used_at: u64,
}

impl OpenEntry {
    fn bytes(&self) -> usize {
        self.file.bytes() + self.overhead_bytes
    }
}

impl PendingFiles {
    pub fn new(unpartitioned_id: i64, partition_by: Option<PartitionBy>, specs: Specs) -> Self {
        Self {
            unpartitioned: Partition { spec_id: unpartitioned_id, value: PartitionValue::Null },
            partition_by,
            specs,
            spec: None,
            version: 0,
            open: BTreeMap::new(),
            open_bytes: 0,
            written: BTreeMap::new(),
            written_bytes: 0,
            pushed_rows: 0,
        }
    }

    /// Adds a row with these columns to its partition's file.
    pub async fn push(
        &mut self,
        files: &dyn FileIo,
        names: &mut NameGenerator,
        columns: &Columns,
        row: &[Value],
    ) -> Result<RowPosition, Error> {
        if self.version != columns.version {
            self.close_all(files).await?;
            self.version = columns.version;
        }
        let partition = self
            .spec(columns)
            .and_then(|spec| spec.partition_of(row))
            .unwrap_or_else(|| self.unpartitioned.clone());
        if !self.open.contains_key(&partition) {
            self.open_file(files, names, columns, &partition).await?;
        }
        let open = self.open.get_mut(&partition).expect("the file was opened above");
        self.open_bytes -= open.bytes();
        open.file.push(row)?;
        self.open_bytes += open.bytes();
        self.pushed_rows += 1;
        open.used_at = self.pushed_rows;
        let position = open.next;
        open.next.row += 1;
        if open.file.bytes() >= FILE_BYTES_MAX {
            self.close(files, Some(partition)).await?;
        }
        Ok(position)
    }

    /// Returns the partition spec for rows with these columns.
    pub fn spec(&mut self, columns: &Columns) -> Option<&BoundSpec> {
        let partition_by = self.partition_by.as_ref()?;
        self.spec.take_if(|(version, _)| *version != columns.version);
        let (_, spec) = self.spec.get_or_insert_with(|| {
            (columns.version, partition_by.spec(&columns.fields, &self.specs))
        });
        spec.as_ref().ok()
    }

    /// Returns the ID of the unpartitioned spec, if partitioning is disabled.
    pub fn unpartitioned_spec_id(&self) -> Option<i64> {
        self.partition_by.is_none().then_some(self.unpartitioned.spec_id)
    }

    /// Returns the error from the last call to [`PendingFiles::spec`], if any rows have been written.
    pub fn partitioning_error(&self) -> Option<&PartitioningError> {
        let (_, spec) = self.spec.as_ref().filter(|_| self.pushed_rows > 0)?;
        spec.as_ref().err()
    }

    /// Returns the memory used by the open files.
    pub fn open_bytes(&self) -> usize {
        self.open_bytes
    }

    pub fn is_full(&self) -> bool {
        self.written.len() >= WRITTEN_FILES_MAX || self.written_bytes >= WRITTEN_BYTES_MAX
    }

    pub async fn close_largest(&mut self, files: &dyn FileIo) -> Result<(), Error> {
        let largest = self
            .open
            .iter()
            .max_by_key(|(_, open)| open.bytes())
            .map(|(partition, _)| partition.clone());
        self.close(files, largest).await
    }

    pub async fn close_all(&mut self, files: &dyn FileIo) -> Result<(), Error> {
        while let Some(first) = self.open.keys().next().cloned() {
            self.close(files, Some(first)).await?;
        }
        Ok(())
    }

    /// Returns all pending files. Call [`PendingFiles::close_all`] first.
    pub fn files(&self) -> Vec<DataFile> {
        assert!(self.open.is_empty(), "all files must be closed first");
        self.written.values().cloned().collect()
    }

    /// Clears the pending files after a successful commit, and adopts the table's current `specs`.
    pub fn on_commit(&mut self, specs: Specs) {
        self.written.clear();
        self.written_bytes = 0;
        if self.specs != specs {
            self.specs = specs;
            self.spec = None;
        }
    }

    async fn open_file(
        &mut self,
        files: &dyn FileIo,
        names: &mut NameGenerator,
        columns: &Columns,
        partition: &Partition,
    ) -> Result<(), Error> {
        if self.open.len() >= OPEN_FILES_MAX {
            let oldest = self
                .open
                .iter()
                .min_by_key(|(_, open)| open.used_at)
                .map(|(partition, _)| partition.clone());
            self.close(files, oldest).await?;
        }
        let location = names.location("data", DATA_FILE_SUFFIX);
        let open = OpenEntry {
            file: OpenFile::new(location, &columns.fields, partition.clone())?,
            next: RowPosition { file: self.open.len() + self.written.len(), row: 0 },
            overhead_bytes: columns.last_id.unsigned_abs() as usize * FIELD_OVERHEAD_BYTES,
            used_at: self.pushed_rows,
        };
        self.open_bytes += open.bytes();
        self.open.insert(partition.clone(), open);
        Ok(())
    }

    async fn close(
        &mut self,
        files: &dyn FileIo,
        partition: Option<Partition>,
    ) -> Result<(), Error> {
        let Some(open) = partition.and_then(|partition| self.open.remove(&partition)) else {
            return Ok(());
        };
        self.open_bytes -= open.bytes();
        let file = open.file.write(files).await?.expect("an open file has at least one row");
        self.written_bytes += file.bytes;
        self.written.insert(open.next.file, file);
        Ok(())
    }
}
