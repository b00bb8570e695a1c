//! Debezium's signals: requests sent to a running source through a table or a topic.
//!
//! # Layout
//! - `listener`: the part of a reader that handles signals and drives incremental snapshots
//! - `reading`: reads one chunk between the watermarks of its window
//! - `topic`: consumes signals from Kafka
//! - `lists`: compact form of the table list in record offsets
//! - `signal`, `config` (pure): the signal format and settings

mod config;
mod listener;
mod lists;
mod reading;
mod signal;
mod topic;

pub use config::{SignalConfig, is_consumer_key, keys};
pub use listener::Signals;
pub use lists::TableLists;
pub use reading::{ChunkError, Database, TextRow};
pub use signal::{Action, Execute, Pattern, Signal};
