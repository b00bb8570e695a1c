//! Tracks how far a view's source tasks have read, and compares that with cuts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::task::batch::ReadPosition;

use crate::cuts::{Frontier, Offsets};

/// A source topic of a view.
pub(super) struct Input {
    pub topic: Arc<str>,
    /// Whether the view needs the last record of each key.
    is_table: bool,
    /// The number of partitions that the topic is known to have.
    pub partition_count: i32,
    /// The partitions whose tasks are running.
    pub partitions: BTreeMap<i32, Partition>,
}

#[derive(Default)]
pub(super) struct Partition {
    /// No record from this offset on has been consumed.
    consumed: i64,
    position: Option<ReadPosition>,
    /// Whether a fetched record is waiting at the position.
    has_record: bool,
    /// The task's predecessor may have passed compacted records. Their horizon is lost, but is not
    /// beyond the first end offset that this task learns.
    inherited_horizon: i64,
    /// Whether the task has rows that it has not passed on.
    pub has_deferred: bool,
}

/// How a partition's position has changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Movement {
    None,
    Forward,
    /// The topic was recreated or truncated.
    Backward,
}

impl Partition {
    pub fn on_consumed(&mut self, end: i64) {
        self.consumed = end;
    }

    pub fn set_position(&mut self, position: ReadPosition, has_record: bool) -> Movement {
        self.has_record = has_record;
        let previous = self.position.replace(position);
        if previous.is_none() {
            self.consumed = position.offset;
            self.inherited_horizon = if position.offset > 0 { i64::MAX } else { 0 };
        }
        self.inherited_horizon = self.inherited_horizon.min(position.end.unwrap_or(i64::MAX));
        self.consumed = self.consumed.min(position.offset);
        let ids = previous.and_then(|previous| previous.topic_id).zip(position.topic_id);
        if ids.is_some_and(|(old, new)| old != new) {
            return Movement::Backward;
        }
        match previous.map_or(position.offset, |previous| previous.offset) {
            offset if offset < position.offset => Movement::Forward,
            offset if offset > position.offset => Movement::Backward,
            _ => Movement::None,
        }
    }

    /// Returns the first offset that may have an unread record.
    pub fn offset(&self) -> i64 {
        self.position.map_or(0, |position| position.offset)
    }

    fn end(&self) -> Option<i64> {
        self.position?.end
    }
}

impl Input {
    pub fn new(topic: Arc<str>, is_table: bool) -> Self {
        Self { topic, is_table, partition_count: 1, partitions: BTreeMap::new() }
    }

    pub fn has_all_tasks(&self) -> bool {
        (0..self.partition_count).all(|partition| self.partitions.contains_key(&partition))
    }

    /// Returns the ID of the topic, unless the tasks disagree because it has just been recreated.
    pub fn topic_id(&self) -> Option<u128> {
        let mut ids = self.partitions.values().filter_map(|one| one.position?.topic_id);
        ids.next().filter(|first| ids.all(|id| id == *first))
    }

    pub fn knows_ends(&self) -> bool {
        self.partitions.values().all(|partition| partition.end().is_some())
    }

    /// Returns the offsets up to which the topic is known to have committed records.
    pub fn ends(&self) -> Offsets {
        let end = |partition: &Partition| partition.offset().max(partition.end().unwrap_or(0));
        self.partitions.iter().map(|(index, partition)| (*index, end(partition))).collect()
    }

    /// Returns the lowest offsets at which the tasks could stop.
    pub fn consumed(&self) -> Offsets {
        self.partitions.iter().map(|(index, partition)| (*index, partition.consumed)).collect()
    }

    /// Returns the offsets that the tasks have reached.
    pub fn positions(&self) -> Offsets {
        self.partitions.iter().map(|(index, partition)| (*index, partition.offset())).collect()
    }

    /// Returns false if the tasks have passed the frontier, or if compaction has left too few records
    /// before it.
    pub fn can_stop_at(&self, frontier: &Frontier) -> bool {
        let limits = &frontier[&self.topic];
        self.partitions.iter().all(|(index, partition)| {
            let needed = limits.get(*index)..self.horizon(partition);
            partition.consumed <= needed.start
                && !(partition.has_record && needed.contains(&partition.offset()))
        })
    }

    pub fn has_reached(&self, frontier: &Frontier) -> bool {
        let offset = |index| self.partitions.get(&index).map_or(0, Partition::offset);
        frontier[&self.topic].iter().all(|(index, limit)| offset(index) >= limit)
            && self.is_past_compaction()
            && self.partitions.values().all(|partition| !partition.has_deferred)
    }

    /// Returns true if the consumed records amount to a state that the topic has had.
    pub fn is_past_compaction(&self) -> bool {
        self.partitions.values().all(|partition| partition.offset() >= self.horizon(partition))
    }

    fn horizon(&self, partition: &Partition) -> i64 {
        let position = partition.position.filter(|_| self.is_table);
        position.map_or(0, |position| position.compaction_horizon.max(partition.inherited_horizon))
    }
}
