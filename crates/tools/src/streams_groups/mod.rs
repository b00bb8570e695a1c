//! `ottla streams-groups`: manages Kafka Streams groups, like `kafka-streams-groups.sh`.
//!
//! # Layout
//! - `command`: the entry point, which dispatches to an action
//! - `options`: the options and their valid combinations
//! - `list`, `describe`, `reset`, `delete`: the actions
//! - `tables`, `topology`: the output of `describe`
//! - `internal_topics`: topics that can be deleted with a group

mod command;
mod delete;
mod describe;
mod internal_topics;
mod list;
mod options;
mod reset;
mod tables;
mod topology;

pub use command::run;
