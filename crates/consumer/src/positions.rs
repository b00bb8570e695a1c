//! The position and fetch state of each assigned partition. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client_core::TopicPartition;
use ottla_wire::Uuid;
use tokio::time::Instant;

use super::config::OffsetReset;

/// How long to wait for a leader that recognizes a position's leader epoch.
const EPOCH_WAIT_MAX: Duration = Duration::from_secs(30);

/// Offset of the next record to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// The leader epoch of the last consumed record, which lets the broker report truncation
    /// (KIP-320).
    pub(super) leader_epoch: Option<i32>,
}

/// How to look up a position that is not known yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The group's committed offset.
    Committed,
    /// A reset with the given policy.
    Reset(OffsetReset),
    /// A reset with the configured policy, because the position is out of range.
    OutOfRange,
}

/// The state of an assigned partition.
#[derive(Clone, Debug)]
pub(super) struct PartitionState {
    pub(super) position: Result<Position, Lookup>,
    pub(super) paused: bool,
    /// End of the readable records in the last response: the high watermark, or the last stable offset for
    /// `read_committed`.
    pub(super) end: Option<i64>,
    /// The follower that the leader chose as the preferred read replica (KIP-392), and when its
    /// lease expires.
    preferred: Option<(i32, Instant)>,
    /// The topic ID that the last response referred to.
    pub(super) topic_id: Option<Uuid>,
    /// When the leader first rejected the position's leader epoch as unknown.
    pub(super) epoch_rejected_since: Option<Instant>,
    /// The end of the backoff after a broker rejected the position.
    pub(super) resumes_at: Option<Instant>,
    /// Whether a follower rejected the position, so that the leader has to serve the next fetch.
    pub(super) needs_validation: bool,
    /// The position version, which changes on every assignment or seek. Responses for an older
    /// version are dropped.
    pub(super) version: u64,
}

impl PartitionState {
    /// Returns the follower to fetch from instead of the leader, unless its lease has expired.
    pub(super) fn preferred_replica(&self, now: Instant) -> Option<i32> {
        self.preferred.filter(|(_, expires_at)| now < *expires_at).map(|(node, _)| node)
    }

    /// Returns the position to fetch from, if known. Drops the leader epoch if the topic ID has
    /// changed, because epochs restart when a topic is recreated.
    pub(super) fn position_in(&self, topic_id: Uuid) -> Option<Position> {
        let position = self.position.ok()?;
        let is_other = self.topic_id.is_some_and(|known| known != topic_id);
        Some(if is_other { Position { leader_epoch: None, ..position } } else { position })
    }

    /// Backs off to wait for a leader that recognizes the position's epoch. If none appears in
    /// time, assumes that the epoch belongs to a deleted topic with the same name and discards it.
    pub(super) fn handle_unknown_epoch(&mut self, partition: &TopicPartition, delay: Duration) {
        let now = Instant::now();
        self.resumes_at = Some(now + delay);
        let since = *self.epoch_rejected_since.get_or_insert(now);
        let has_timed_out = now.duration_since(since) >= EPOCH_WAIT_MAX;
        if let Some(position) = self.position.as_mut().ok().filter(|_| has_timed_out) {
            tracing::warn!(%partition, epoch = position.leader_epoch, "no leader recognizes the position's leader epoch; discarding the epoch");
            position.leader_epoch = None;
            self.epoch_rejected_since = None;
        }
    }

    /// Fetches from follower `node` until `expires_at`. Choosing the same follower again does not
    /// extend its lease, so the leader is consulted periodically.
    pub(super) fn prefer_replica(&mut self, node: i32, now: Instant, expires_at: Instant) {
        if self.preferred_replica(now) != Some(node) {
            self.preferred = Some((node, expires_at));
        }
    }
}

/// State of all assigned partitions.
#[derive(Debug, Default)]
pub(super) struct Positions {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    last_version: u64,
}

impl Positions {
    /// Adds partitions that are not assigned yet. `lookup` determines how their positions are
    /// found.
    pub(super) fn add(&mut self, partitions: &[TopicPartition], lookup: Lookup) {
        for partition in partitions {
            self.last_version += 1;
            self.partitions.entry(partition.clone()).or_insert(PartitionState {
                position: Err(lookup),
                paused: false,
                end: None,
                preferred: None,
                topic_id: None,
                epoch_rejected_since: None,
                resumes_at: None,
                needs_validation: false,
                version: self.last_version,
            });
        }
    }

    /// Removes these partitions.
    pub(super) fn remove(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.partitions.remove(partition);
        }
    }

    /// Removes all other partitions.
    pub(super) fn retain(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.partitions.retain(|known, _| partitions.contains(known));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn assigned(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(super) fn get(&self, partition: &TopicPartition) -> Option<&PartitionState> {
        self.partitions.get(partition)
    }

    pub(super) fn get_mut(&mut self, partition: &TopicPartition) -> Option<&mut PartitionState> {
        self.partitions.get_mut(partition)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicPartition, &PartitionState)> {
        self.partitions.iter()
    }

    /// Sets the position and invalidates earlier fetches for the partition. Returns false if the
    /// partition is not assigned.
    pub(super) fn seek(
        &mut self,
        partition: &TopicPartition,
        position: Result<Position, Lookup>,
    ) -> bool {
        let Some(state) = self.partitions.get_mut(partition) else { return false };
        self.last_version += 1;
        state.version = self.last_version;
        state.position = position;
        state.preferred = None;
        state.epoch_rejected_since = None;
        true
    }

    /// Fetches the partition from its leader again.
    pub(super) fn forget_preferred_replica(&mut self, partition: &TopicPartition) {
        if let Some(state) = self.partitions.get_mut(partition) {
            state.preferred = None;
        }
    }

    /// Moves the position past records that a poll returns.
    pub(super) fn advance(&mut self, partition: &TopicPartition, position: Position) {
        if let Some(state) = self.partitions.get_mut(partition) {
            state.position = Ok(position);
        }
    }

    /// Returns the partitions that need a position lookup, with their position versions.
    pub(super) fn lookups(&self) -> Vec<(TopicPartition, Lookup, u64)> {
        let lookups = self.partitions.iter().filter_map(|(key, state)| {
            state.position.err().map(|lookup| (key.clone(), lookup, state.version))
        });
        lookups.collect()
    }

    /// Returns all known positions, which are the offsets to auto-commit.
    pub(super) fn consumed(&self) -> Vec<(TopicPartition, Position)> {
        let known = self.partitions.iter();
        known.filter_map(|(key, state)| Some((key.clone(), state.position.ok()?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeking_changes_the_version_and_advancing_keeps_it() {
        let key = TopicPartition::new("t", 0);
        let mut positions = Positions::default();
        positions.add(std::slice::from_ref(&key), Lookup::Committed);
        let at = |offset| Position { offset, leader_epoch: None };
        let version = |positions: &Positions| positions.get(&key).expect("assigned").version;
        let assigned = version(&positions);
        assert_eq!(positions.lookups(), vec![(key.clone(), Lookup::Committed, assigned)]);
        assert!(positions.seek(&key, Ok(at(5))));
        let sought = version(&positions);
        assert!(sought > assigned);
        positions.advance(&key, at(9));
        assert_eq!(version(&positions), sought);
        assert_eq!(positions.consumed(), vec![(key.clone(), at(9))]);
        positions.retain(&BTreeSet::new());
        assert!(!positions.seek(&key, Ok(at(1))), "removed from the assignment");
    }
}
