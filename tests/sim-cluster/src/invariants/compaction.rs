//! Compaction makes progress, and the replicas of a partition agree on the value of each key.
//!
//! Each replica compacts on its own schedule, so the ledger has to accept gaps between batches.
//! The comparison of the replicas detects a gap that compaction cannot have caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use ottla_replicas::{Partition, ReplicaStatus};
use ottla_wire::TopicIdPartition;
use ottla_wire::records::ControlType;

use super::{RunningNode, require};
use crate::Violation;

/// The part of a committed record that matters to compaction.
struct Entry {
    key: Option<Bytes>,
    offset: i64,
    is_tombstone: bool,
    delete_horizon_ms: Option<i64>,
    /// Whether the record is in a closed segment, and so can be compacted.
    is_closed: bool,
}

/// The replicas that were due for compaction at one moment, with the number of rewrites until then.
pub struct PendingCompactions(Vec<(i32, Arc<Partition>, u64)>);

/// Compares the replicas of the `topics`. All replicas of each partition must have the same log end
/// offset.
pub fn check_compacted_replicas(
    nodes: &[RunningNode],
    topics: &BTreeSet<String>,
) -> Result<(), Violation> {
    let mut partitions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for node in nodes {
        for (key, replica, status) in node.online_replicas() {
            if status.is_compacted || topics.contains::<str>(replica.topic()) {
                partitions.entry(key).or_default().push((node.id, replica, status));
            }
        }
    }
    partitions.values().try_for_each(|replicas| check_agreement(replicas))
}

fn check_agreement(replicas: &[(i32, Arc<Partition>, ReplicaStatus)]) -> Result<(), Violation> {
    let start = replicas.iter().map(|(.., status)| status.local_log_start).max().unwrap_or(0);
    let mut first = None;
    for (node, replica, _) in replicas {
        let name = describe(*node, replica);
        let entries = read_entries(replica)
            .map_err(|error| Violation::new("log consistency", format!("{name}: {error}")))?;
        let mut latest: BTreeMap<_, _> =
            entries.into_iter().map(|it| (it.key.clone(), it)).collect();
        // Whether a tombstone has already expired makes no difference to the key's value.
        latest.retain(|_, entry| entry.offset >= start && !entry.is_tombstone);
        let offsets: BTreeMap<_, _> =
            latest.into_iter().map(|(key, it)| (key, it.offset)).collect();
        let (first_node, expected) = first.get_or_insert_with(|| (node, offsets.clone()));
        for key in offsets.keys().chain(expected.keys()) {
            let found = offsets.get(key);
            let expected = expected.get(key);
            require!(
                found == expected,
                "compacted replicas agree",
                "{name} has key {key:?} at {found:?}, and node {first_node} at {expected:?}"
            );
        }
    }
    Ok(())
}

/// Succeeds if no closed segment of a compacted topic has a superseded record, or a tombstone that
/// expired before `expired_before_ms`. The error says what is left.
pub fn check_fully_compacted(nodes: &[RunningNode], expired_before_ms: i64) -> Result<(), String> {
    for node in nodes {
        for (_, replica, _) in compacted_replicas(node) {
            let name = describe(node.id, &replica);
            let entries = read_entries(&replica).map_err(|error| format!("{name}: {error}"))?;
            if let Some(offset) = first_superseded(&entries) {
                return Err(format!("{name} still has the superseded record at offset {offset}"));
            }
            if let Some(entry) = entries.iter().find(|entry| entry.has_expired(expired_before_ms)) {
                return Err(format!("{name} still has the tombstone at offset {}", entry.offset));
            }
        }
    }
    Ok(())
}

/// Returns true if the next compaction of some replica has to remove a tombstone.
pub fn has_expired_tombstones(nodes: &[RunningNode], now_ms: i64) -> bool {
    let entries = nodes
        .iter()
        .flat_map(compacted_replicas)
        .flat_map(|(_, replica, _)| read_entries(&replica));
    entries.flatten().any(|entry| entry.has_expired(now_ms))
}

impl PendingCompactions {
    /// Finds the replicas of `topic` that have superseded records. No transaction may write to the
    /// topic, and its `min.cleanable.dirty.ratio` must be 0.
    pub fn find(nodes: &[RunningNode], topic: &str) -> Self {
        let mut pending = Vec::new();
        for node in nodes {
            for (_, replica, status) in compacted_replicas(node) {
                if **replica.topic() == *topic && has_superseded_record(&replica) {
                    pending.push((node.id, replica, status.rewrites));
                }
            }
        }
        Self(pending)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Succeeds if each replica has been compacted since, or its log has been closed.
    pub fn check_done(&self) -> Result<(), String> {
        let is_waiting = |(_, replica, rewrites): &&(i32, Arc<Partition>, u64)| {
            replica.status().is_some_and(|status| status.rewrites == *rewrites)
        };
        match self.0.iter().find(is_waiting) {
            Some((node, replica, _)) => {
                Err(format!("{} is never compacted", describe(*node, replica)))
            }
            None => Ok(()),
        }
    }
}

impl Entry {
    fn has_expired(&self, now_ms: i64) -> bool {
        self.is_tombstone && self.delete_horizon_ms.is_some_and(|horizon| horizon < now_ms)
    }
}

/// Returns the compacted replicas, except those of internal topics.
fn compacted_replicas(
    node: &RunningNode,
) -> impl Iterator<Item = (TopicIdPartition, Arc<Partition>, ReplicaStatus)> {
    node.online_replicas()
        .filter(|(_, replica, status)| status.is_compacted && !replica.topic().starts_with("__"))
}

fn describe(node: i32, replica: &Partition) -> String {
    format!("{}-{} on node {node}", replica.topic(), replica.index())
}

fn has_superseded_record(replica: &Partition) -> bool {
    read_entries(replica).is_ok_and(|entries| first_superseded(&entries).is_some())
}

/// Returns the offset of a record whose key appears again in a closed segment.
fn first_superseded(entries: &[Entry]) -> Option<i64> {
    let mut offsets = BTreeMap::new();
    let mut closed = entries.iter().filter(|entry| entry.is_closed);
    closed.find_map(|entry| offsets.insert(&entry.key, entry.offset))
}

/// Returns the committed records from the log start offset, in order.
fn read_entries(replica: &Partition) -> Result<Vec<Entry>> {
    let (batches, start, (active_base, _)) = replica
        .with_log(|log| (log.scan_batches(0, 0), log.local_log_start_offset(), log.end_position()))
        .context("the log is closed")?;
    let mut entries = Vec::new();
    let mut markers = BTreeMap::new();
    // Read backward, so that each transaction marker precedes its records.
    for batch in batches?.iter().rev() {
        batch.check_crc()?;
        let is_committed = !batch.is_transactional()
            || markers.get(&batch.producer_id) == Some(&Some(ControlType::Commit));
        for record in batch.reader()? {
            let record = record?;
            if batch.is_control() {
                markers.insert(batch.producer_id, ControlType::from_key(record.key.as_deref())?);
            } else if is_committed && record.offset >= start {
                entries.push(Entry {
                    key: record.key,
                    offset: record.offset,
                    is_tombstone: record.value.is_none(),
                    delete_horizon_ms: batch.delete_horizon_ms(),
                    is_closed: record.offset < active_base,
                });
            }
        }
    }
    entries.sort_by_key(|entry| entry.offset);
    Ok(entries)
}
