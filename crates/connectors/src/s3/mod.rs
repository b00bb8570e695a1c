//! `S3Sink`: records as objects in a bucket, with the settings, names and formats of Confluent's sink.
//!
//! The records of a partition are gathered in a *round* of files. All files of a round end together, and offsets are
//! committed up to the first round that is not uploaded. A task that reads records again begins a file at each name that the
//! bucket has already, so it replaces every object of its predecessor, wherever that one has ended its rounds.
//!
//! # Layout
//! - `connector`; `keys`, `config`: its settings
//! - `task`: batches, failures of the store, the bound on memory
//! - `partition`: the rounds of one partition, and their ends; `round`: the files of one
//! - `existing`: names that the bucket has already; `object`: one upload
//! - `partitioner`, `time`: pure: the folder of a record
//! - `shape`: pure: value, key and headers of records with the same schemas; `projection`: a value under another schema
//! - `format`: pure: bytes of objects; `columns`: Connect's data as Parquet's

mod columns;
mod config;
mod connector;
mod existing;
mod format;
mod keys;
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
