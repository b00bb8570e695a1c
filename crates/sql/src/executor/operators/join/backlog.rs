//! The changes that a join has accepted but not finished: the current round, and a queue per input.
//!
//! # Stored encoding
//!
//! Integers are big-endian and have 8 bytes. An empty backlog has no state.
//!
//! | State key | Value |
//! |---|---|
//! | 2 | the round's input and length, each queue's start and end, the position's row and candidate |
//! | 3, index | the weight of the matches so far, and a change of the round |
//! | 4 + input, number | 1 for the last change of a set or else 0, and a queued change |
//!
//! A change consists of its weight, its time, the length of its group, the group and the row.

use std::cmp::Reverse;
use std::ops::Range;

use ottla_streams_core::Result;

use super::cost;
use crate::executor::entries::{malformed_state, read_integers};
use crate::executor::operator::State;
use crate::executor::operators::changes::{Change, NetChanges};

const HEADER_KEY: &[u8] = &[2];
const ROUND_PREFIX: u8 = 3;
const QUEUE_PREFIXES: [u8; 2] = [4, 5];
/// No further set of queued changes is added to a round after this [`cost`] has been read.
const DEQUEUE_COST_MAX: usize = 4 << 20;

#[derive(Default)]
pub(super) struct Backlog {
    pub round: Round,
    /// The numbers of each input's queued changes.
    queues: [Range<usize>; 2],
    is_loaded: bool,
    has_stored_header: bool,
    stored_round_len: usize,
}

/// Changes of one input that are joined together. Their size is bounded in a persistent query, so
/// they stay in memory when the cache is evicted.
#[derive(Default)]
pub(super) struct Round {
    pub input: usize,
    /// The unfinished changes by group, each group's insertions first. The last group is next.
    pub changes: Vec<RoundChange>,
    /// The number of leading changes that need not be saved again.
    pub saved_len: usize,
    pub position: Position,
}

/// The next pair to join in a group.
#[derive(Default)]
pub(super) struct Position {
    /// A row of the other side, or empty for the first one.
    pub candidate: Vec<u8>,
    /// The number of changes that have been joined with the candidate, of those that the band allows.
    pub row: usize,
}

#[derive(Default)]
pub(super) struct RoundChange {
    /// The group, followed by the row.
    bytes: Vec<u8>,
    group_len: usize,
    weight: i64,
    time: i64,
    /// The total weight of the matches found so far, if the input counts its matches.
    matches: i64,
}

impl Backlog {
    /// Returns true if work remains, or if that is unknown because the state has not been read.
    pub fn has_work(&self) -> bool {
        !self.is_loaded
            || !self.round.is_finished()
            || self.queues.iter().any(|queue| !queue.is_empty())
    }

    /// Reads the stored backlog on the first call.
    pub fn load(&mut self, state: &mut dyn State) -> Result<()> {
        if !self.is_loaded
            && let Some(header) = state.get(HEADER_KEY)?
        {
            let (integers, candidate) = read_integers(&header)?;
            let [input @ 0..=1, len, left_start, left_end, right_start, right_end, row] =
                integers.map(|integer| integer as usize)
            else {
                return Err(malformed_state());
            };
            let mut changes = Vec::new();
            for index in 0..len {
                let (matches, change) = read_change(state, &key(ROUND_PREFIX, index))?;
                changes.push(RoundChange { matches, ..change });
            }
            let position = Position { candidate: candidate.to_vec(), row };
            self.round = Round { input, changes, saved_len: len, position };
            self.queues = [left_start..left_end, right_start..right_end];
            self.has_stored_header = true;
            self.stored_round_len = len;
        }
        self.is_loaded = true;
        Ok(())
    }

    /// Appends a set of changes to an input's queue.
    pub fn enqueue(
        &mut self,
        state: &mut dyn State,
        input: usize,
        changes: &NetChanges,
    ) -> Result<()> {
        let mut changes = changes.iter().peekable();
        while let Some(change) = changes.next() {
            let key = key(QUEUE_PREFIXES[input], self.queues[input].end);
            write_change(state, &key, i64::from(changes.peek().is_none()), &change)?;
            self.queues[input].end += 1;
        }
        Ok(())
    }

    /// Removes and combines an input's oldest changes, if it has any. A set is never split, so
    /// that both halves of an update are in the same round.
    pub fn dequeue(&mut self, state: &mut dyn State, input: usize) -> Result<Option<NetChanges>> {
        if self.queues[input].is_empty() {
            return Ok(None);
        }
        let mut changes = NetChanges::default();
        let mut spent = 0;
        for number in self.queues[input].by_ref() {
            let key = key(QUEUE_PREFIXES[input], number);
            let (is_last, change) = read_change(state, &key)?;
            state.put(&key, None)?;
            changes.add(&change.bytes, change.group_len, change.weight, change.time);
            spent += cost(change.bytes.len());
            if is_last == 1 && spent >= DEQUEUE_COST_MAX {
                break;
            }
        }
        Ok(Some(changes))
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.load(state)?;
        let len = self.round.changes.len();
        for (index, change) in self.round.changes.iter().enumerate().skip(self.round.saved_len) {
            write_change(state, &key(ROUND_PREFIX, index), change.matches, &change.as_change())?;
        }
        for index in len..self.stored_round_len {
            state.put(&key(ROUND_PREFIX, index), None)?;
        }
        self.round.saved_len = len;
        self.stored_round_len = len;

        if self.has_work() {
            let Round { input, position, .. } = &self.round;
            let [left, right] = &self.queues;
            let integers =
                [*input, len, left.start, left.end, right.start, right.end, position.row]
                    .map(|integer| (integer as u64).to_be_bytes());
            state
                .put(HEADER_KEY, Some(&[integers.as_flattened(), &position.candidate].concat()))?;
        } else if self.has_stored_header {
            state.put(HEADER_KEY, None)?;
        }
        self.has_stored_header = self.has_work();
        Ok(())
    }
}

impl Round {
    pub fn new(input: usize, changes: &NetChanges) -> Self {
        let mut changes: Vec<_> = changes.iter().collect();
        changes.sort_by_key(|change| (Reverse(change.group), change.weight < 0));
        Self { input, changes: changes.iter().map(RoundChange::new).collect(), ..Self::default() }
    }

    pub fn is_finished(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the total [`cost`] of the unfinished changes.
    pub fn cost(&self) -> usize {
        self.changes.iter().map(|change| cost(change.bytes.len())).sum()
    }

    /// Returns the index at which the last group starts.
    pub fn last_group(&self) -> Option<usize> {
        let mut groups = self.changes.chunk_by(|a, b| a.as_change().group == b.as_change().group);
        groups.next_back().map(|group| self.changes.len() - group.len())
    }
}

impl RoundChange {
    fn new(change: &Change<'_>) -> Self {
        let Change { group, row, weight, time } = *change;
        Self { bytes: [group, row].concat(), group_len: group.len(), weight, time, matches: 0 }
    }

    fn as_change(&self) -> Change<'_> {
        let (group, row) = self.bytes.split_at(self.group_len);
        Change { group, row, weight: self.weight, time: self.time }
    }

    /// Returns the change and the weight of its matches.
    pub fn parts(&mut self) -> (Change<'_>, &mut i64) {
        let (group, row) = self.bytes.split_at(self.group_len);
        (Change { group, row, weight: self.weight, time: self.time }, &mut self.matches)
    }
}

fn key(prefix: u8, number: usize) -> [u8; 9] {
    let mut key = [prefix; 9];
    key[1..].copy_from_slice(&(number as u64).to_be_bytes());
    key
}

/// Stores a change after a leading integer.
fn write_change(
    state: &mut dyn State,
    key: &[u8],
    leading: i64,
    change: &Change<'_>,
) -> Result<()> {
    let Change { group, row, weight, time } = *change;
    let integers = [leading, weight, time, group.len() as i64].map(i64::to_be_bytes);
    state.put(key, Some(&[integers.as_flattened(), group, row].concat()))
}

/// Returns a stored change and its leading integer. Under at-least-once, a task's former owner can
/// have deleted the entry. It then counts as a change with weight 0, which has no effect.
fn read_change(state: &mut dyn State, key: &[u8]) -> Result<(i64, RoundChange)> {
    let Some(value) = state.get(key)? else {
        return Ok((0, RoundChange::default()));
    };
    let ([leading, weight, time, group_len], bytes) = read_integers(&value)?;
    let (group, row) = bytes.split_at_checked(group_len as usize).ok_or_else(malformed_state)?;
    Ok((leading, RoundChange::new(&Change { group, row, weight, time })))
}
