//! Debezium's signals: requests sent to a running source through a table or a topic.

mod config;
mod listener;
mod lists;
mod reading;
mod signal;
mod topic;

pub use config::{SignalConfig, is_consumer_key, keys};
pub use listener::Signals;
pub use lists::{TableLists, inventory_of};
pub use reading::{ChunkError, Database, TextRow};
pub use signal::{Action, Execute, Pattern, Signal};
