//! Dead-letter queues (KIP-1191). The partition leader writes a record to a dead-letter topic for
//! each record that a share group gives up on.
mod batch;
mod settings;
mod source_records;
mod topic;
mod writer;

pub(crate) use writer::DeadLetterWriter;
