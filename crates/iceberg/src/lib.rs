//! Pure. Writes topics as Apache Iceberg tables (format version 2): columns, files and snapshots.
//!
//! All I/O goes through the caller's [`FileIo`], and the time and random seeds are arguments. This
//! crate never modifies a table or deletes a file. It writes files under new names, and they become
//! part of the table once a catalog accepts the [`Commit`] that references them.
//!
//! # Layout
//! - `writer`: turns records into data files and commits, exactly once
//! - `progress`: the offsets stored in a table
//! - `columns`: maps registry schemas to columns, and values to rows
//! - [`maintenance`]: file and manifest compaction, snapshot expiration and orphan file cleanup
//! - [`metadata`]: table metadata, and commits in the REST catalog's format
//! - `manifest`: manifests and manifest lists
//! - `snapshot`: builds a table's next snapshot
//! - `data_file`: Parquet data files
//! - `deletes`: position deletes
//! - `partitioning`: partition specs, and the partition of a row
//! - `memory`: the memory limit shared by all writers on a node
//! - `files`: the interface to object storage, and the naming of new files

mod columns;
mod data_file;
mod deletes;
mod error;
mod files;
#[doc(hidden)]
pub mod fuzzing;
pub mod maintenance;
mod manifest;
mod memory;
pub mod metadata;
mod partitioning;
mod progress;
mod record;
mod snapshot;
#[cfg(test)]
mod tests;
mod writer;

pub use error::Error;
pub use files::FileIo;
pub use memory::MemoryPool;
pub use metadata::{AppliedCommit, Commit, CommitError, TableMetadata};
pub use ottla_iceberg_progress::{History, Incidents, LastRecord, PartitionHistory, Progress};
pub use partitioning::{PartitionBy, PartitioningError};
pub use record::{Mode, Record, Source, WriteMode};
pub use writer::{Writer, WriterOptions};
