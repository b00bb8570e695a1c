//! `ottla streams-application-reset`: resets a Kafka Streams application so that it reprocesses its
//! input, like `kafka-streams-application-reset.sh`.
//!
//! # Layout
//! - `command`: the entry point, which runs the steps
//! - `options`: the options and their valid combinations
//! - `members`: instances that are still in the group
//! - `positions`: the offsets at which the application resumes
//! - `offset_file`: offset files
//! - `internal_topics`: repartition and changelog topics
//! - `error`: the tool's errors

mod command;
mod error;
mod internal_topics;
mod members;
mod offset_file;
mod options;
mod positions;

pub use command::run;
