//! The cache of decoded groups. It does not know how rows are assigned to groups or windows.
//!
//! A group's key is its grouping values, followed by a [`WindowId`] if there are windows. Its
//! stored value is the number of rows, the highest time and any window's bounds, all as varints,
//! followed by the state of each call. Results are not stored: the row to retract is computed from
//! the states before their first change.
//!
//! If a function may depend on the order of rows, the sequence entry holds the next position in
//! that order as a varint.

mod input;
mod output;

use std::ops::Range;
use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::accumulator::{Accumulators, Assignment};
use super::layout::{CallInput, Layout};
use super::ranked::RankedValues;
use super::values::Values;
use super::{capacity_bytes, malformed, prefix};
use crate::datum::Row;
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::State;
use crate::functions::aggregate::Ranking;
use crate::stored::{read_varint, write_varint};

/// Distinguishes the windows that have the same grouping values.
pub(super) type WindowId = [u8; 8];

pub(super) struct Groups {
    layout: Arc<Layout>,
    keys: ByteMap<()>,
    /// Indexed by the slots of `keys`. A free slot has an empty group and empty states.
    groups: Vec<Group>,
    accumulators: Accumulators,
    values: Values,
    coverage: Coverage,
    /// The rows of the current batch that have not been accumulated.
    assignments: Vec<Assignment>,
    /// The slots that changed since the last flush, each with its part of `previous_results`.
    changed: Vec<(usize, Range<usize>)>,
    previous_results: Vec<u8>,
    unsaved: Vec<usize>,
    /// The position of the next row in processing order.
    sequence: i64,
    state_key: Vec<u8>,
    arguments: Row,
}

#[derive(Default)]
struct Group {
    rows: i64,
    time: i64,
    window: Option<Window>,
    /// Whether the group existed at the last flush.
    has_result: bool,
    /// Whether a call failed at the last flush. Valid while the group is changed.
    has_failed: bool,
    /// Whether the state has an entry for the group.
    is_stored: bool,
    /// Whether the slot is in [`Groups::changed`].
    is_changed: bool,
    /// Whether the slot is in [`Groups::unsaved`].
    is_unsaved: bool,
}

/// Which of the stored groups are in the cache.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    /// The state has not been read yet.
    Unknown,
    /// A new key does not need to be looked up in the state.
    Complete,
    Partial,
}

impl Groups {
    pub fn new(layout: &Arc<Layout>) -> Self {
        Self {
            layout: Arc::clone(layout),
            keys: ByteMap::default(),
            groups: Vec::new(),
            accumulators: layout.accumulators(),
            values: Values::new(layout.has_retractions),
            coverage: Coverage::Unknown,
            assignments: Vec::new(),
            changed: Vec::new(),
            previous_results: Vec::new(),
            unsaved: Vec::new(),
            sequence: 0,
            state_key: Vec::new(),
            arguments: Row::new(),
        }
    }

    /// Returns a group's slot. A group that does not exist is created without rows.
    pub fn load(&mut self, state: &mut dyn State, key: &[u8]) -> Result<usize> {
        if let Some(slot) = self.keys.find(key) {
            return Ok(slot);
        }
        let slot = self.insert(state, key)?;
        if self.coverage == Coverage::Partial
            && let Some(stored) = state.get(self.state_key(slot))?
        {
            self.read(slot, &stored)?;
        }
        Ok(slot)
    }

    /// Like [`load`](Self::load), for a group that is in the cache if it exists.
    pub fn load_cached(&mut self, state: &mut dyn State, key: &[u8]) -> Result<usize> {
        self.keys.find(key).map_or_else(|| self.insert(state, key), Ok)
    }

    pub fn rows(&self, slot: usize) -> i64 {
        self.groups[slot].rows
    }

    pub fn has_result(&self, slot: usize) -> bool {
        self.groups[slot].has_result
    }

    /// Returns a group's window, or `None` if the group is new.
    pub fn window(&self, slot: usize) -> Option<Window> {
        self.groups[slot].window
    }

    pub fn set_window(&mut self, slot: usize, window: Window) {
        self.mark_changed(slot);
        self.groups[slot].window = Some(window);
    }

    /// Removes a flushed group without retracting its row. Its values must be removed separately.
    pub fn remove(&mut self, state: &mut dyn State, slot: usize) -> Result<()> {
        assert!(!self.groups[slot].is_changed, "a group is flushed before it is removed");
        if self.groups[slot].is_stored {
            state.put(self.state_key(slot), None)?;
        }
        self.keys.remove(slot);
        self.groups[slot] = Group { is_unsaved: self.groups[slot].is_unsaved, ..Group::default() };
        self.reset(slot);
        Ok(())
    }

    /// Removes some of a group's values and returns their number, which is 0 if none were left.
    pub fn remove_values(&mut self, state: &mut dyn State, slot: usize) -> Result<usize> {
        let distinct = self.layout.distinct_sets.iter().map(|set| set.calls[0]);
        let calls = &self.layout.calls;
        let sorted =
            (0..calls.len()).filter(|call| matches!(calls[*call].input, CallInput::Sorted { .. }));
        let ranked = (0..calls.len())
            .filter(|call| matches!(calls[*call].input, CallInput::Ranked(_)))
            .flat_map(|call| self.layout.ranked_maps(call));
        let mut removed = 0;
        for call in distinct.chain(sorted).chain(ranked) {
            removed += self.values.map(state, self.keys.key(slot), call).take_page()?.len();
        }
        Ok(removed)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        let mut value = Vec::new();
        if !self.unsaved.is_empty() && self.layout.other_functions() > 0 {
            write_varint(self.sequence, &mut value);
            state.put(&[prefix::SEQUENCE], Some(&value))?;
        }
        for slot in std::mem::take(&mut self.unsaved) {
            let group = &mut self.groups[slot];
            group.is_unsaved = false;
            if group.has_result {
                group.is_stored = true;
                value.clear();
                self.write(slot, &mut value);
                state.put(self.state_key(slot), Some(&value))?;
            }
        }
        self.values.maps.save(state)
    }

    pub fn evict(&mut self) {
        self.keys = ByteMap::default();
        self.groups = Vec::new();
        self.accumulators = self.layout.accumulators();
        self.assignments = Vec::new();
        self.values.maps.evict();
        if self.coverage == Coverage::Complete {
            self.coverage = Coverage::Partial;
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes()
            + self.values.maps.memory_bytes()
            + self.accumulators.iter().map(|states| states.memory_bytes()).sum::<usize>()
            + capacity_bytes(&self.groups)
            + capacity_bytes(&self.changed)
            + capacity_bytes(&self.previous_results)
            + capacity_bytes(&self.unsaved)
    }

    fn ranked<'a>(
        &'a mut self,
        state: &'a mut dyn State,
        slot: usize,
        call: usize,
        ranking: Ranking,
    ) -> RankedValues<'a> {
        let maps = self.layout.ranked_maps(call);
        RankedValues { values: &mut self.values, state, group: self.keys.key(slot), maps, ranking }
    }

    fn insert(&mut self, state: &mut dyn State, key: &[u8]) -> Result<usize> {
        let slot = self.keys.insert(key, ());
        if slot == self.groups.len() {
            self.groups.push(Group::default());
            self.reset(slot);
        }
        if self.coverage == Coverage::Unknown {
            self.restore(state)?;
        }
        Ok(slot)
    }

    fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        let is_empty = state.scan(&[prefix::GROUPS], &[prefix::GROUPS], 1)?.is_empty();
        self.coverage = if is_empty { Coverage::Complete } else { Coverage::Partial };
        if let Some(stored) = state.get(&[prefix::SEQUENCE])? {
            self.sequence = read_varint(&mut &stored[..]).ok_or_else(malformed)?;
        }
        Ok(())
    }

    fn reset(&mut self, slot: usize) {
        for accumulator in &mut self.accumulators {
            accumulator.reset(slot);
        }
    }

    fn state_key(&mut self, slot: usize) -> &[u8] {
        self.state_key.clear();
        self.state_key.push(prefix::GROUPS);
        self.state_key.extend_from_slice(self.keys.key(slot));
        &self.state_key
    }

    fn write(&self, slot: usize, out: &mut Vec<u8>) {
        let group = &self.groups[slot];
        write_varint(group.rows, out);
        write_varint(group.time, out);
        if let Some(window) = group.window {
            write_varint(window.start, out);
            write_varint(window.end, out);
        }
        for accumulator in &self.accumulators {
            accumulator.write(slot, out);
        }
    }

    fn read(&mut self, slot: usize, mut bytes: &[u8]) -> Result<()> {
        let mut next = || read_varint(&mut bytes).ok_or_else(malformed);
        let group = &mut self.groups[slot];
        group.rows = next()?;
        group.time = next()?;
        if self.layout.windows.is_some() {
            group.window = Some(Window { start: next()?, end: next()? });
        }
        group.has_result = true;
        group.is_stored = true;
        self.accumulators.iter_mut().try_for_each(|states| states.read(slot, &mut bytes))
    }
}
