//! Dead-letter queues (KIP-1191). The partition leader writes a record to a dead-letter topic for
//! each record that a share group gives up on.
//!
//! # Layout
//! - `writer`: writes the dead-letter records and archives the originals
//! - `topic`: checks that a topic may be used as a dead-letter queue
//! - `batch`: builds the headers and batches
//! - `source_records`: reads the original records for copying
//! - `settings`: warns about misconfigured dead-letter topics
mod batch;
mod settings;
mod source_records;
mod topic;
mod writer;

pub(crate) use writer::DeadLetterWriter;
