//! `S3Sink`, which writes records to a bucket with the settings, object names and formats of
//! Confluent's sink.
//!
//! A partition's records are collected in a *round*: a set of files that are closed together.
//! Offsets are committed only up to the start of the first round that is not fully uploaded, so a
//! crash never loses records.
//!
//! After a crash, the next task rereads records that may already be in the bucket, and it may
//! rotate files at different points. An object's name contains its first offset, and the task
//! starts a new file at every offset for which an object already exists. It therefore overwrites
//! each of its predecessor's uncommitted objects instead of duplicating their records, as long as
//! each record maps to the same directory as before.
//!
//! # Layout
//! - `connector`, `keys`, `config`: the connector and its settings
//! - `task`: batches, storage failures and the memory limit
//! - `partition`: the rounds of one partition, and rotation
//! - `round`: the files of one round
//! - `existing`: objects that are already in the bucket
//! - `identity`: the topic that those objects belong to
//! - `access`: checks the bucket and the credentials
//! - `object`: one upload
//! - `partitioner`, `time`: choose a record's directory; no I/O
//! - `shape`: encoders for records with the same schemas; no I/O
//! - `projection`: converts a value to another schema version
//! - `format`: the output formats; no I/O
//! - `columns`: converts Connect data to Parquet

mod access;
mod columns;
mod config;
mod connector;
mod existing;
mod format;
mod identity;
mod keys;
mod native;
mod object;
mod partition;
mod partitioner;
mod projection;
mod round;
mod shape;
mod task;
#[cfg(test)]
mod tests;
mod time;

pub use connector::S3Sink;
