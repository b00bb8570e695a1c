//! Pure. Topics as tables of Apache Iceberg, format version 2: columns, files, snapshots.
//!
//! Files are reached through the caller's [`Files`]; the time and random seeds are arguments. Nothing here changes a table:
//! files are written under new names, and count once a catalog has taken the [`Commit`] that names them. Nothing here deletes.
//!
//! # Layout
//! - `writer`: records to data files and commits, exactly once; `progress`: the offsets that a table holds
//! - `columns`: schemas of the registry to columns, values to rows
//! - [`upkeep`]: small files, manifests, old snapshots, orphans
//! - [`metadata`]: a table's JSON, and commits as the REST catalog has them
//! - `manifest`: manifests and their lists; `snapshot`: the next snapshot of a table
//! - `data_file`: rows in Parquet; `deletes`: rows that are deleted by their position
//! - `partitioning`: partition specs, and the partition of a row
//! - `memory`: the bound that all writers of a node share
//! - `files`: the door to the store, and names of new files

mod columns;
mod data_file;
mod deletes;
mod error;
mod files;
#[doc(hidden)]
pub mod fuzzing;
mod manifest;
mod memory;
pub mod metadata;
mod partitioning;
mod progress;
mod record;
mod snapshot;
#[cfg(test)]
mod tests;
pub mod upkeep;
mod writer;

pub use error::Error;
pub use files::Files;
pub use memory::MemoryPool;
pub use metadata::{Applied, Commit, Refusal, TableMetadata};
pub use partitioning::PartitionBy;
pub use progress::{History, Incidents, LastRecord, PartitionHistory, Progress};
pub use record::{Mode, Record, Source, WriteMode};
pub use writer::{Writer, WriterOptions};
