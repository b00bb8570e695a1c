//! Lists a table's versions in arrival order, and decides when the stream has caught up with them.
//!
//! The stream has caught up when it has delivered the records that existed before the version. If an
//! earlier operator holds rows back for the watermark, their frontier must also pass the version.
//!
//! The state has three parts, by the first byte of the key:
//! - 1: a map from each version's number to its [`position`](super::position) and its description.
//! - 2: the last of those numbers.
//! - 4: a [`TimeQueue`] of the entries of that map that wait only for the frontier.

use ottla_streams_core::Result;

use super::{STREAM, TABLE};
use crate::batch::ROWS_MAX;
use crate::executor::entries::read_integers;
use crate::executor::operator::State;
use crate::executor::operators::timed::TimeQueue;
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::executor::state::Counter;

pub(super) struct History {
    arrivals: SortedMaps,
    last_number: Counter,
    /// The versions up to this number are known to have been merged into base rows.
    merged_number: i64,
    /// A version's number, and the wall-clock time as of which the stream must be complete before
    /// the versions up to that number are merged.
    next_merge: Option<(i64, i64)>,
    /// How far the stream's timestamps can be behind the watermark, if its rows are held back.
    lag_ms: Option<i64>,
    held: TimeQueue,
}

pub(super) struct Version<'a> {
    pub number: [u8; 8],
    pub position: [u8; 8],
    pub description: &'a [u8],
}

impl<'a> Version<'a> {
    fn decode(entry: &'a [u8]) -> Result<Self> {
        let (integers, description) = read_integers(entry)?;
        let [number, position] = integers.map(i64::to_be_bytes);
        Ok(Self { number, position, description })
    }
}

impl History {
    pub fn new(lag_ms: Option<i64>) -> Self {
        Self {
            arrivals: SortedMaps::new(1),
            last_number: Counter::new(&[2]),
            merged_number: 0,
            next_merge: None,
            lag_ms,
            held: TimeQueue::new(4),
        }
    }

    /// Lists a version, and returns its number.
    pub fn push(
        &mut self,
        state: &mut dyn State,
        position: [u8; 8],
        description: &[u8],
    ) -> Result<[u8; 8]> {
        let number = self.last_number.increment(state)?.to_be_bytes();
        self.arrivals.put(state, &[], &number, Some(&[&position, description].concat()))?;
        Ok(number)
    }

    /// Calls `merge` for the oldest versions that the stream has caught up with. Returns true if
    /// some may remain.
    pub fn advance(
        &mut self,
        inputs: &[Progress],
        state: &mut dyn State,
        mut merge: impl FnMut(&mut dyn State, Version<'_>) -> Result<()>,
    ) -> Result<bool> {
        let entries = self.take_delivered(inputs, state)?;
        for entry in &entries {
            let version = Version::decode(entry)?;
            if self.lag_ms.is_some() {
                self.held.push(state, i64::MAX ^ i64::from_be_bytes(version.position), entry)?;
            } else {
                merge(state, version)?;
            }
        }
        let has_more = entries.len() == ROWS_MAX;
        let Some(lag_ms) = self.lag_ms else { return Ok(has_more) };
        let lag_ms = lag_ms.saturating_add(inputs[STREAM].session_lag_ms);
        let frontier = inputs[STREAM].watermark.saturating_sub(lag_ms);
        for _ in 0..ROWS_MAX {
            let Some((_, entry)) = self.held.pop_before(state, frontier)? else {
                return Ok(has_more);
            };
            merge(state, Version::decode(&entry)?)?;
        }
        Ok(true)
    }

    /// Removes the oldest arrivals whose preceding stream records have been delivered.
    fn take_delivered(
        &mut self,
        inputs: &[Progress],
        state: &mut dyn State,
    ) -> Result<Vec<Vec<u8>>> {
        let last_number = self.last_number.get(state)?;
        // After a restart, the age of the versions is unknown until all senders have reported.
        if last_number == self.merged_number || inputs[TABLE].complete_at == i64::MIN {
            return Ok(Vec::new());
        }
        let (last, known_at) =
            *self.next_merge.get_or_insert((last_number, inputs[TABLE].known_at));
        if inputs[STREAM].complete_at < known_at {
            return Ok(Vec::new());
        }
        let mut arrivals = self.arrivals.range(state, &[], &[], ROWS_MAX)?;
        arrivals.retain(|(number, _)| number[..] <= last.to_be_bytes()[..]);
        for (number, _) in &arrivals {
            self.arrivals.put(state, &[], number, None)?;
        }
        if arrivals.len() < ROWS_MAX {
            self.merged_number = last;
            self.next_merge = None;
        }
        Ok(arrivals.iter().map(|(number, rest)| [&number[..], &rest[..]].concat()).collect())
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.arrivals.save(state)?;
        self.held.save(state)?;
        self.last_number.save(state)
    }

    pub fn evict(&mut self) {
        self.arrivals.evict();
        self.held.evict();
    }

    pub fn memory_bytes(&self) -> usize {
        self.arrivals.memory_bytes() + self.held.memory_bytes()
    }
}
