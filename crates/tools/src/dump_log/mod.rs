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
mod command;
mod decode;
mod index_files;
mod remote;
mod report;
mod segment;
mod state_files;
#[cfg(test)]
mod tests;

pub use command::run;
use report::{Findings, Settings, absolute, base_offset, file_name, optional_long, sibling_path};
