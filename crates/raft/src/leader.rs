//! The leader's tracking of replica progress and of the offset that a majority has reached.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_time::MonotonicMillis;

use crate::event::Token;
use crate::log_index::LogPosition;
use crate::replica::ReplicaKey;
use crate::voter_changes::VoterChange;
use crate::voter_set::VoterSet;

/// An observer that has not fetched for this long is forgotten.
const OBSERVER_SESSION_MS: i64 = 5 * 60 * 1000;
/// A replica can become a voter if it has caught up and has fetched within this time.
const CAUGHT_UP_MS: i64 = 60 * 60 * 1000;
/// Maximum number of parked fetches. Each replica has one fetch in flight. Beyond this limit, the
/// oldest fetch gets an empty response.
pub(crate) const PARKED_FETCHES_MAX: usize = 10_000;

/// Leader state.
#[derive(Clone, Debug)]
pub(crate) struct Leader {
    local_key: ReplicaKey,
    /// The log end offset at the time of election. The high watermark is unknown until a majority
    /// has a record from this epoch.
    pub epoch_start: i64,
    pub high_watermark: Option<i64>,
    voters: BTreeMap<NodeId, ReplicaProgress>,
    observers: BTreeMap<ReplicaKey, ReplicaProgress>,
    /// Voters that have fetched since the last successful quorum check.
    fetched: BTreeSet<NodeId>,
    /// The leader resigns at this time unless a majority has fetched by then.
    pub check_quorum_deadline: MonotonicMillis,
    quorum_timeout_ms: i64,
    /// When to next check for voters that are not fetching.
    pub announce_at: MonotonicMillis,
    pub accumulator: BatchAccumulator,
    pub parked: Vec<ParkedFetch>,
    pub voter_change: Option<VoterChange>,
    /// With `kraft.version` 0, the voter details that the voters themselves reported. `None` once
    /// an upgrade is appended.
    pub described_voters: Option<VoterSet>,
    pub is_resigning: bool,
}

/// A replica's position and activity.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaProgress {
    pub key: ReplicaKey,
    pub end: Option<i64>,
    pub fetched_at: Option<MonotonicMillis>,
    pub caught_up_at: Option<MonotonicMillis>,
    /// The leader's log end offset at the last fetch.
    leader_end: i64,
}

/// Controller batches that are buffered so that they can share a sync.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchAccumulator {
    pub batches: Vec<Bytes>,
    pub bytes: usize,
    /// The offset after the last buffered batch.
    pub end: Option<i64>,
    pub append_at: MonotonicMillis,
}

/// A fetch waiting for records or for a higher high watermark.
#[derive(Clone, Debug)]
pub(crate) struct ParkedFetch {
    pub token: Token,
    pub version: i16,
    pub listener: String,
    pub position: LogPosition,
    pub bytes_max: i32,
    pub until: MonotonicMillis,
}

impl ReplicaProgress {
    fn new(key: ReplicaKey) -> Self {
        Self { key, end: None, fetched_at: None, caught_up_at: None, leader_end: 0 }
    }
}

impl Leader {
    pub fn new(
        local_key: ReplicaKey,
        epoch_start: i64,
        voters: &VoterSet,
        fetch_timeout_ms: i64,
        now: MonotonicMillis,
    ) -> Self {
        let progress = |key: ReplicaKey| (key.id, ReplicaProgress::new(key));
        // Longer than the fetch timeout, within which followers detect a dead leader.
        let quorum_timeout_ms = fetch_timeout_ms * 3 / 2;
        Self {
            local_key,
            epoch_start,
            high_watermark: None,
            voters: voters.iter().map(|voter| progress(voter.key)).collect(),
            observers: BTreeMap::new(),
            fetched: BTreeSet::new(),
            check_quorum_deadline: now + quorum_timeout_ms,
            quorum_timeout_ms,
            announce_at: now,
            accumulator: BatchAccumulator::default(),
            parked: Vec::new(),
            voter_change: None,
            described_voters: None,
            is_resigning: false,
        }
    }

    /// Applies the log's voter set. A removed voter becomes an observer.
    pub fn set_voters(&mut self, voters: &VoterSet, now: MonotonicMillis) {
        let mut old = std::mem::take(&mut self.voters);
        for voter in voters.iter() {
            let known = match old.remove(&voter.key.id) {
                Some(progress) if progress.key.matches(voter.key) => Some(progress),
                Some(progress) => {
                    self.observers.insert(progress.key, progress);
                    None
                }
                None => None,
            };
            let known = known.or_else(|| self.observers.remove(&voter.key));
            let progress = ReplicaProgress {
                key: voter.key,
                ..known.unwrap_or(ReplicaProgress::new(voter.key))
            };
            self.voters.insert(voter.key.id, progress);
        }
        self.observers.extend(old.into_values().map(|progress| (progress.key, progress)));
        self.check_quorum_deadline = now + self.quorum_timeout_ms;
    }

    /// Records a fetch, which means that the replica has synced everything before `offset`.
    pub fn record_fetch(
        &mut self,
        key: ReplicaKey,
        offset: i64,
        leader_end: i64,
        now: MonotonicMillis,
    ) {
        let progress = self.progress_mut(key);
        if offset >= leader_end {
            progress.caught_up_at = Some(now);
        } else if progress.leader_end > 0 && offset >= progress.leader_end {
            progress.caught_up_at = progress.caught_up_at.max(progress.fetched_at);
        }
        progress.leader_end = leader_end;
        progress.fetched_at = Some(now);
        progress.end = Some(offset);
        self.record_contact(key, now);
    }

    /// Records that a replica is still following this leader.
    pub fn record_contact(&mut self, key: ReplicaKey, now: MonotonicMillis) {
        if self.is_voter(key) {
            self.fetched.insert(key.id);
        }
        let own = usize::from(self.is_voter(self.local_key));
        if self.fetched.len() + own > self.voters.len() / 2 {
            self.fetched.clear();
            self.check_quorum_deadline = now + self.quorum_timeout_ms;
        }
    }

    /// Records that the leader has synced its log up to `end`. Returns the high watermark if it
    /// advanced.
    pub fn on_synced(&mut self, end: i64) -> Option<i64> {
        self.progress_mut(self.local_key).end = Some(end);
        self.advance_high_watermark()
    }

    /// Advances the high watermark to the offset that a majority of voters has reached.
    ///
    /// Records from earlier epochs are never committed by counting replicas, because a later leader
    /// could still overwrite them. They become committed once a majority has a record from this
    /// epoch.
    pub fn advance_high_watermark(&mut self) -> Option<i64> {
        let mut ends: Vec<Option<i64>> = self.voters.values().map(|voter| voter.end).collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let reached = ends.get(self.voters.len() / 2).copied().flatten()?;
        let is_higher = reached > self.epoch_start && Some(reached) > self.high_watermark;
        is_higher.then(|| {
            self.high_watermark = Some(reached);
            reached
        })
    }

    /// Returns true if the replica is a voter.
    pub fn is_voter(&self, key: ReplicaKey) -> bool {
        self.voters.get(&key.id).is_some_and(|voter| voter.key.matches(key))
    }

    /// Returns true if this leader is the only voter, so it cannot lose its majority.
    pub fn is_only_voter(&self) -> bool {
        self.voters.len() == 1 && self.is_voter(self.local_key)
    }

    /// Returns the other voters, most up-to-date first.
    pub fn successors(&self) -> Vec<ReplicaKey> {
        let mut others: Vec<&ReplicaProgress> =
            self.voters.values().filter(|voter| !voter.key.matches(self.local_key)).collect();
        others.sort_by_key(|voter| (std::cmp::Reverse(voter.end), voter.key));
        others.into_iter().map(|voter| voter.key).collect()
    }

    /// Returns the other voters that have not fetched for `silence_ms`.
    pub fn silent_voters(&self, silence_ms: i64, now: MonotonicMillis) -> Vec<ReplicaKey> {
        let others = self.voters.values().filter(|voter| !voter.key.matches(self.local_key));
        let silent = others
            .filter(|voter| voter.fetched_at.is_none_or(|at| now.millis_since(at) >= silence_ms));
        silent.map(|voter| voter.key).collect()
    }

    /// Returns true if an observer can become a voter without delaying commits.
    pub fn is_caught_up(&self, key: ReplicaKey, now: MonotonicMillis) -> bool {
        self.observers.get(&key).is_some_and(|observer| {
            observer.caught_up_at.is_some()
                && observer.fetched_at.is_some_and(|at| now.millis_since(at) < CAUGHT_UP_MS)
        })
    }

    /// Returns the voters in ascending ID order.
    pub fn voters(&self) -> impl Iterator<Item = &ReplicaProgress> {
        self.voters.values()
    }

    /// Returns the observers that have fetched recently, and forgets the rest.
    pub fn observers(&mut self, now: MonotonicMillis) -> impl Iterator<Item = &ReplicaProgress> {
        let local_key = self.local_key;
        self.observers.retain(|key, observer| {
            *key == local_key
                || observer.fetched_at.is_some_and(|at| now.millis_since(at) < OBSERVER_SESSION_MS)
        });
        self.observers.values()
    }

    fn progress_mut(&mut self, key: ReplicaKey) -> &mut ReplicaProgress {
        if self.is_voter(key) {
            self.voters.entry(key.id).or_insert_with(|| ReplicaProgress::new(key))
        } else {
            self.observers.entry(key).or_insert_with(|| ReplicaProgress::new(key))
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;

    use crate::replica::Endpoints;
    use crate::voter_set::{VersionRange, Voter};

    use super::*;

    fn key(id: i32) -> ReplicaKey {
        ReplicaKey { id: NodeId(id), directory_id: Uuid::from_bytes([id as u8; 16]) }
    }

    fn voters(ids: &[i32]) -> VoterSet {
        VoterSet::new(ids.iter().map(|id| Voter {
            key: key(*id),
            endpoints: Endpoints::default(),
            kraft_versions: VersionRange::default(),
        }))
    }

    #[test]
    fn records_of_earlier_epochs_wait_for_one_of_this_epoch() {
        let mut leader = Leader::new(key(1), 10, &voters(&[1, 2, 3]), 2000, MonotonicMillis::ZERO);
        assert_eq!(leader.on_synced(11), None);
        leader.record_fetch(key(2), 10, 11, MonotonicMillis::ZERO);
        assert_eq!(
            leader.advance_high_watermark(),
            None,
            "a majority is at offset 10, but has no record from this epoch"
        );
        leader.record_fetch(key(2), 11, 11, MonotonicMillis::ZERO);
        assert_eq!(leader.advance_high_watermark(), Some(11));
        leader.record_fetch(key(2), 5, 11, MonotonicMillis::ZERO);
        assert_eq!((leader.advance_high_watermark(), leader.high_watermark), (None, Some(11)));
    }

    #[test]
    fn removed_leader_does_not_count_itself() {
        let mut leader = Leader::new(key(1), 0, &voters(&[1, 2, 3]), 2000, MonotonicMillis::ZERO);
        leader.set_voters(&voters(&[2, 3]), MonotonicMillis::ZERO);
        assert_eq!(leader.on_synced(5), None);
        leader.record_fetch(key(2), 5, 5, MonotonicMillis::ZERO);
        assert_eq!(leader.advance_high_watermark(), None, "one of two is not a majority");
        leader.record_fetch(key(3), 4, 5, MonotonicMillis::ZERO);
        assert_eq!(leader.advance_high_watermark(), Some(4));
    }

    #[test]
    fn replica_with_another_directory_is_an_observer() {
        let mut leader = Leader::new(key(1), 0, &voters(&[1, 2]), 2000, MonotonicMillis::ZERO);
        leader.on_synced(5);
        let replaced = ReplicaKey { id: NodeId(2), directory_id: Uuid::ONE };
        leader.record_fetch(replaced, 5, 5, MonotonicMillis::ZERO);
        assert_eq!(leader.advance_high_watermark(), None);
        assert!(
            leader.is_caught_up(replaced, MonotonicMillis::ZERO)
                && !leader.is_caught_up(key(2), MonotonicMillis::ZERO)
        );
        assert_eq!(leader.observers(MonotonicMillis::ZERO).count(), 1);
        assert_eq!(leader.observers(MonotonicMillis(OBSERVER_SESSION_MS)).count(), 0);
    }

    #[test]
    fn majority_that_fetches_keeps_the_leader() {
        let mut leader =
            Leader::new(key(1), 0, &voters(&[1, 2, 3, 4, 5]), 2000, MonotonicMillis::ZERO);
        leader.record_contact(key(2), MonotonicMillis(1000));
        leader.record_contact(key(2), MonotonicMillis(1001));
        assert_eq!(
            leader.check_quorum_deadline,
            MonotonicMillis(3000),
            "two of five is not a majority"
        );
        leader.record_contact(key(4), MonotonicMillis(1500));
        assert_eq!(leader.check_quorum_deadline, MonotonicMillis(4500));
        assert_eq!(
            leader.silent_voters(1000, MonotonicMillis(1500)).len(),
            4,
            "other signs of life do not count as fetches"
        );
    }
}
