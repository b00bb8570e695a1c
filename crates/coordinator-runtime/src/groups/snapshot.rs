//! A point-in-time copy of a shard's groups and offsets, for metrics.

use std::collections::BTreeMap;

use ottla_group_coordinator::{GroupCoordinator, GroupCounters, GroupState};
use ottla_replicas::ReplicaManager;

/// A shard's groups and offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupsSnapshot {
    /// Number of groups by state.
    pub groups: BTreeMap<GroupState, usize>,
    /// Events since the shard was loaded.
    pub counters: GroupCounters,
    pub offsets: Vec<OffsetSnapshot>,
    /// Each group's ID with each topic that its members subscribe to.
    pub subscriptions: Vec<(String, String)>,
}

/// A committed offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetSnapshot {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    /// Consumption rate over the last minute, in thousandths of a record per second.
    pub rate_millis: i64,
}

impl GroupsSnapshot {
    pub(super) fn capture(machine: &GroupCoordinator, now_ms: i64) -> Self {
        let offsets = machine.committed_offsets().map(|committed| OffsetSnapshot {
            group: committed.group_id.to_owned(),
            topic: committed.topic.to_owned(),
            partition: committed.partition,
            offset: committed.offset,
            rate_millis: committed.rate_millis(now_ms),
        });
        let subscriptions =
            machine.subscriptions().map(|(group, topic)| (group.to_owned(), topic.to_owned()));
        Self {
            groups: machine.groups_by_state(),
            counters: machine.counters(),
            offsets: offsets.collect(),
            subscriptions: subscriptions.collect(),
        }
    }
}

/// Returns the lag between a committed offset and the high watermark, or `None` if this broker has
/// no replica of the partition. Without a committed offset, all records are unread.
pub fn consumer_lag(
    partitions: &ReplicaManager,
    topic: &str,
    index: i32,
    committed: Option<i64>,
) -> Option<i64> {
    let log = partitions.get(topic, index)?.log_offsets().ok()?;
    Some(log.high_watermark.saturating_sub(committed.unwrap_or(log.log_start)).max(0))
}
