//! Lists a table's versions in arrival order, and decides when the stream has caught up with them.
//!
//! The state has a map from each version's number to its description under the prefix 1, and the
//! last of those numbers under the key 2.

use ottla_streams_core::Result;

use super::{STREAM, TABLE};
use crate::batch::ROWS_MAX;
use crate::executor::operator::State;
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
}

impl History {
    pub fn new() -> Self {
        Self {
            arrivals: SortedMaps::new(1),
            last_number: Counter::new(&[2]),
            merged_number: 0,
            next_merge: None,
        }
    }

    /// Lists a version, and returns its number.
    pub fn push(&mut self, state: &mut dyn State, version: &[u8]) -> Result<[u8; 8]> {
        let number = self.last_number.increment(state)?.to_be_bytes();
        self.arrivals.put(state, &[], &number, Some(version))?;
        Ok(number)
    }

    /// Calls `merge` with the number and the description of the oldest versions that the stream has
    /// caught up with. Returns true if some may remain.
    pub fn advance(
        &mut self,
        inputs: &[Progress],
        state: &mut dyn State,
        mut merge: impl FnMut(&mut dyn State, &[u8], &[u8]) -> Result<()>,
    ) -> Result<bool> {
        let last_number = self.last_number.get(state)?;
        // After a restart, the age of the versions is unknown until all senders have reported.
        if last_number == self.merged_number || inputs[TABLE].complete_at == i64::MIN {
            return Ok(false);
        }
        let (last, known_at) =
            *self.next_merge.get_or_insert((last_number, inputs[TABLE].known_at));
        if inputs[STREAM].complete_at < known_at {
            return Ok(false);
        }
        let mut arrivals = self.arrivals.range(state, &[], &[], ROWS_MAX)?;
        arrivals.retain(|(number, _)| number[..] <= last.to_be_bytes()[..]);
        for (number, version) in &arrivals {
            merge(state, number, version)?;
            self.arrivals.put(state, &[], number, None)?;
        }
        let has_more = arrivals.len() == ROWS_MAX;
        if !has_more {
            self.merged_number = last;
            self.next_merge = None;
        }
        Ok(has_more)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.arrivals.save(state)?;
        self.last_number.save(state)
    }

    pub fn evict(&mut self) {
        self.arrivals.evict();
    }

    pub fn memory_bytes(&self) -> usize {
        self.arrivals.memory_bytes()
    }
}
