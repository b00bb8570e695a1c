//! `ottla dump-log`: prints the contents of the files in a log directory, like `kafka-dump-log.sh`.
//!
//! # Layout
//! - `segment`: segments and metadata snapshots
//! - `index_files`: offset and time indexes
//! - `state_files`: producer snapshots and transaction indexes
//! - `decode`, `remote`: decoding the records of internal topics
//! - `batches`: reading a segment batch by batch
//! - `report`: output settings and the inconsistencies found

mod batches;
mod decode;
mod index_files;
mod remote;
mod report;
mod segment;
mod state_files;
#[cfg(test)]
mod tests;
mod verb;

use report::{Findings, Settings, absolute, base_offset, sibling_path, file_name, optional_long};
pub use command::run;
