//! `ottla dump-log`: prints the contents of the files in a log directory, like `kafka-dump-log.sh`.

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
