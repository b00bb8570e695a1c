//! Dead letters (KIP-1191): the leader of a partition tells another topic of the records that a share group gives up.
//!
//! # Layout
//! - `writer`: from records that are given up to batches that a topic has acknowledged
//! - `topic`: the topics that may take dead letters; `letters`: their headers and batches
//! - `originals`: the records that they copy; `settings`: the groups' dead-letter topics that cannot work
mod letters;
mod originals;
mod settings;
mod topic;
mod writer;

pub(crate) use writer::DeadLetterWriter;
