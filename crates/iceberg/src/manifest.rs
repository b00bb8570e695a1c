//! Manifests, which list a table's files, and manifest lists, which list a snapshot's manifests.
//! Both are Avro files.

mod read;
mod write;

use std::collections::BTreeMap;

pub use read::{read_entries, read_list};
pub use write::{list_bytes, manifest_bytes};

use crate::partitioning::Partition;

/// Values of an entry's `content`. A delete manifest uses [`POSITION_DELETES`] for both kinds of
/// deletes.
pub const DATA: i64 = 0;
pub const POSITION_DELETES: i64 = 1;
pub const EQUALITY_DELETES: i64 = 2;

/// An entry in a manifest list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    pub location: String,
    pub bytes: i64,
    pub spec_id: i64,
    pub content: i64,
    pub sequence_number: i64,
    pub min_sequence_number: i64,
    pub snapshot_id: i64,
    /// Counts for each [`EntryStatus`], in the order added, existing, deleted.
    pub files: [i64; 3],
    pub rows: [i64; 3],
    /// One summary per field of the partition spec.
    pub partitions: Vec<PartitionSummary>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSummary {
    pub contains_null: bool,
    pub contains_nan: Option<bool>,
    pub lower_bound: Option<Vec<u8>>,
    pub upper_bound: Option<Vec<u8>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryStatus {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// A manifest entry, with the inherited snapshot ID and sequence numbers filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestEntry {
    pub status: EntryStatus,
    pub snapshot_id: i64,
    pub sequence_number: i64,
    pub file_sequence_number: i64,
    pub file: DataFile,
}

/// A data file or delete file. Its statistics are keyed by field ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataFile {
    pub content: i64,
    pub location: String,
    pub format: String,
    /// The value is meaningless if the spec is not one of [`BoundSpec::all_supported`](crate::partitioning::BoundSpec::all_supported).
    pub partition: Partition,
    pub rows: i64,
    pub bytes: i64,
    pub column_sizes: BTreeMap<i64, i64>,
    pub value_counts: BTreeMap<i64, i64>,
    pub null_counts: BTreeMap<i64, i64>,
    pub nan_counts: BTreeMap<i64, i64>,
    pub lower_bounds: BTreeMap<i64, Vec<u8>>,
    pub upper_bounds: BTreeMap<i64, Vec<u8>>,
    pub equality_ids: Vec<i64>,
}

impl Manifest {
    pub fn live_files(&self) -> i64 {
        self.files[0].saturating_add(self.files[1])
    }

    pub fn live_rows(&self) -> i64 {
        self.rows[0].saturating_add(self.rows[1])
    }
}
