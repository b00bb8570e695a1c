//! The position and fetch state of each assigned partition. Performs no I/O.
//!
//! A position includes its topic ID. If the metadata has another ID, the consumer fetches that
//! topic from offset 0, but keeps the position until the topic's leader responds. Stale metadata
//! alone therefore never moves a position.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::TopicPartition;
use ottla_client_core::origins::{OffsetOrigins, is_other_topic};
use ottla_wire::Uuid;
use tokio::time::Instant;

use super::config::OffsetReset;
use super::discontinuity::Discontinuity;

/// How long to wait for a leader that recognizes a position's leader epoch.
const EPOCH_WAIT_MAX: Duration = Duration::from_secs(30);

/// Maximum number of discontinuities to keep for the application. Older ones are only in the log.
const DISCONTINUITIES_MAX: usize = 10_000;

/// Maximum number of revoked partitions whose topic IDs are remembered.
const REVOKED_ORIGINS_MAX: usize = 10_000;

/// Offset of the next record to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// The leader epoch of the last consumed record, which lets the broker report truncation
    /// (KIP-320).
    pub(super) leader_epoch: Option<i32>,
    /// The topic that the offset belongs to. Zero if it is not known yet, or if the brokers have no
    /// topic IDs.
    pub(super) topic_id: Uuid,
}

impl Position {
    pub(super) fn new(topic_id: Uuid, offset: i64) -> Self {
        Self { offset, leader_epoch: None, topic_id }
    }
}

/// How to look up a position that is not known yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The group's committed offset.
    Committed,
    /// A reset with the given policy.
    Reset(OffsetReset),
    /// A reset with the configured policy, because this position is out of range.
    OutOfRange(Position),
}

/// The state of an assigned partition.
#[derive(Clone, Debug)]
pub(super) struct PartitionState {
    pub(super) position: Result<Position, Lookup>,
    pub(super) paused: bool,
    /// End of the readable records in the last response: the high watermark, or the last stable offset for
    /// `read_committed`.
    pub(super) end: Option<i64>,
    /// See [`Consumer::compaction_horizon`](crate::Consumer::compaction_horizon).
    pub(super) compaction_horizon: i64,
    /// The follower that the leader chose as the preferred read replica (KIP-392), and when its
    /// lease expires.
    preferred: Option<(i32, Instant)>,
    /// The position under the previous topic ID. It is resumed if that ID returns, which happens if
    /// an isolated broker still serves a deleted topic.
    displaced: Option<Position>,
    /// The offset that the application looked up since the last fetch. It is in the current topic.
    pub(super) listed_offset: Option<i64>,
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

    /// Returns the position to fetch from in the topic with this ID, if known.
    pub(super) fn position_in(&self, topic_id: Uuid) -> Option<Position> {
        let position = self.position.ok()?;
        if is_other_topic(position.topic_id, topic_id) {
            let displaced = self.displaced.filter(|displaced| displaced.topic_id == topic_id);
            return Some(displaced.unwrap_or(Position::new(topic_id, 0)));
        }
        Some(if topic_id.is_zero() { position } else { Position { topic_id, ..position } })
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
    pub(super) origins: Arc<OffsetOrigins>,
    discontinuities: VecDeque<Discontinuity>,
    /// Whether the application logs the discontinuities instead.
    pub(super) is_quiet: bool,
}

impl Positions {
    /// Adds partitions that are not assigned yet. `lookup` determines how their positions are
    /// found.
    pub(super) fn add(&mut self, partitions: &[TopicPartition], lookup: Lookup) {
        for partition in partitions {
            self.last_version += 1;
            self.origins.record_assignment(partition);
            self.partitions.entry(partition.clone()).or_insert(PartitionState {
                position: Err(lookup),
                paused: false,
                end: None,
                compaction_horizon: 0,
                preferred: None,
                displaced: None,
                listed_offset: None,
                epoch_rejected_since: None,
                resumes_at: None,
                needs_validation: false,
                version: self.last_version,
            });
        }
        if self.origins.partition_count() > self.partitions.len() + REVOKED_ORIGINS_MAX {
            self.origins.retain(&self.partitions.keys().cloned().collect());
        }
    }

    /// Removes these partitions.
    pub(super) fn remove(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.partitions.remove(partition);
        }
    }

    /// Removes all other partitions, and forgets their topic IDs.
    pub(super) fn retain(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.partitions.retain(|known, _| partitions.contains(known));
        self.origins.retain(partitions);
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
        state.displaced = None;
        state.epoch_rejected_since = None;
        true
    }

    /// Like [`seek`](Self::seek), for an offset that the application gave without a topic ID.
    pub(super) fn seek_to_offset(&mut self, partition: &TopicPartition, offset: i64) -> bool {
        let Some(state) = self.partitions.get(partition) else { return false };
        let is_for_current_topic = offset == 0
            || state.listed_offset == Some(offset)
            || matches!(state.position, Err(Lookup::Reset(_)));
        let known = self.origins.topic_with(partition, offset);
        let known = known.or(state.position.ok().map(|position| position.topic_id));
        let topic_id = known.filter(|_| !is_for_current_topic).unwrap_or_default();
        self.seek(partition, Ok(Position::new(topic_id, offset)))
    }

    /// Sets a position that a broker has supplied or accepted. Returns true if the position that it
    /// replaces was in another topic.
    pub(super) fn confirm(&mut self, partition: &TopicPartition, position: Position) -> bool {
        let Some(state) = self.partitions.get_mut(partition) else { return false };
        let new_id = position.topic_id;
        state.listed_offset = None;
        let displaced = match std::mem::replace(&mut state.position, Ok(position)) {
            Ok(before) | Err(Lookup::OutOfRange(before)) => Some(before),
            Err(_) => None,
        };
        let displaced = displaced.filter(|before| is_other_topic(before.topic_id, new_id));
        if displaced.is_some() {
            // Responses from the other topic may still be buffered or in flight.
            self.last_version += 1;
            state.version = self.last_version;
            state.displaced = displaced;
            state.end = None;
            state.compaction_horizon = 0;
        }
        let recorded = self.origins.record(partition, new_id, position.offset);
        if let Some(old_id) = displaced.map(|before| before.topic_id).or(recorded) {
            self.report(Discontinuity::Recreated { partition: partition.clone(), old_id, new_id });
        }
        displaced.is_some()
    }

    /// Logs a discontinuity and keeps it for the application.
    pub(super) fn report(&mut self, discontinuity: Discontinuity) {
        if !self.is_quiet {
            tracing::warn!(partition = %discontinuity.partition(), "{discontinuity}");
        }
        if self.discontinuities.len() == DISCONTINUITIES_MAX {
            self.discontinuities.pop_front();
        }
        self.discontinuities.push_back(discontinuity);
    }

    pub(super) fn take_discontinuities(&mut self) -> Vec<Discontinuity> {
        std::mem::take(&mut self.discontinuities).into()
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
            self.origins.record(partition, position.topic_id, position.offset);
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
        let at = |offset| Position::new(Uuid::ZERO, offset);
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

    #[test]
    fn another_topic_id_starts_at_zero_and_a_returning_id_resumes() {
        let key = TopicPartition::new("t", 0);
        let [old_id, new_id] = [1, 2].map(|byte| Uuid::from_bytes([byte; 16]));
        let mut positions = Positions::default();
        positions.add(std::slice::from_ref(&key), Lookup::Committed);
        let old = Position { offset: 10, leader_epoch: Some(3), topic_id: old_id };
        assert!(!positions.confirm(&key, old));
        let state = |positions: &Positions| positions.get(&key).expect("assigned").clone();
        assert_eq!(state(&positions).position_in(Uuid::ZERO), Some(old));
        let start = Position::new(new_id, 0);
        assert_eq!(state(&positions).position_in(new_id), Some(start));
        assert_eq!(positions.take_discontinuities(), []);

        assert!(positions.confirm(&key, start));
        let recreated = Discontinuity::Recreated { partition: key.clone(), old_id, new_id };
        assert_eq!(positions.take_discontinuities(), [recreated]);
        assert_eq!(state(&positions).position_in(old_id), Some(old));

        positions.seek_to_offset(&key, 7);
        assert_eq!(state(&positions).position_in(new_id), Some(start), "7 was an old offset");
    }
}
