//! Debezium's signals: requests to a running source, by rows of a table or records of a topic.
//!
//! # Layout
//! - `listener`: the part of a reader that takes signals and drives incremental snapshots
//! - `reading`: one chunk from a database, between the marks of its window
//! - `topic`: signals from Kafka
//! - `lists`: short form of the list of tables in the offsets of records
//! - `signal`, `config`: pure: the format of signals, and their settings

mod config;
mod listener;
mod lists;
mod reading;
mod signal;
mod topic;

pub use config::{SignalConfig, is_consumer_key, keys};
pub use listener::Signals;
pub use lists::Lists;
pub use reading::{Database, Failure, Texts};
pub use signal::{Action, Execute, Pattern, Signal};
