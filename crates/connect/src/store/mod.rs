//! Storage for the configurations, statuses and offsets of a worker or group.

mod configs;
mod java_map;
mod offsets;
mod source_offsets;
mod statuses;
mod topic_log;

pub use configs::{
    Change, ConfigRecord, Configs, RestartRequest, SessionKey, TargetState, records,
};
pub use java_map::MapEntry as OffsetEntry;
pub use offsets::{OffsetCache, OffsetLog, OffsetPair, OffsetStore};
pub use source_offsets::{ConnectorOffsets, OFFSETS_TOPIC};
pub use statuses::{RunState, STATUSES_MAX, Status, StatusRecord, StatusStore};
pub use topic_log::{LogRecord, TopicLog, create as create_topic};

use std::collections::BTreeSet;
use std::fmt;

/// Identifies a connector task.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TaskId {
    pub connector: String,
    pub task: usize,
}

impl TaskId {
    /// Creates a task ID.
    pub fn new(connector: &str, task: usize) -> Self {
        Self { connector: connector.to_owned(), task }
    }
}

/// The unit of assignment: a connector or one of its tasks.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Unit {
    pub connector: String,
    /// `None` means the connector itself.
    pub task: Option<usize>,
}

/// A worker's connectors and tasks.
pub type Assignment = BTreeSet<Unit>;

impl fmt::Display for TaskId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.connector, self.task)
    }
}
