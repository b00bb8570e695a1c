//! The input values that `DISTINCT` calls, and `MIN` and `MAX` with retractions, must keep.
//!
//! Each group has a sorted map for each such call, named by the group's key and the call's index
//! as a varint. A [`DistinctSet`] uses the map of its first call.
//!
//! - `DISTINCT` maps the arguments, encoded as a key, to one varint for each call of the set: the
//!   number of rows that pass the call's filter. Over a stream, the number stops at 1.
//! - `MIN` and `MAX` map a value's sort key to the number of rows as a varint, then the value.

use bytes::Bytes;
use ottla_streams_core::Result;

use super::kernels::add_count;
use super::layout::{CallMask, DistinctSet};
use super::{malformed, prefix};
use crate::batch::write_sort_value;
use crate::datum::Datum;
use crate::executor::operator::State;
use crate::executor::sorted_maps::SortedMaps;
use crate::stored::{self, read_value, read_varint, write_varint};

/// The number of entries to remove in one step.
pub(super) const PAGE_ENTRIES: usize = 1024;

/// A value of a [`DistinctSet`], and the calls that it applies to.
#[derive(Clone, Copy)]
pub(super) struct DistinctValue<'a> {
    pub set: &'a DistinctSet,
    pub calls: CallMask,
    pub key: &'a [u8],
}

impl<'a> DistinctValue<'a> {
    pub fn from_entry(set: &'a DistinctSet, key: &'a [u8], mut counts: &[u8]) -> Result<Self> {
        let mut calls = 0;
        for position in 0..set.calls.len() {
            let count = read_varint(&mut counts).ok_or_else(malformed)?;
            calls |= CallMask::from(count > 0) << position;
        }
        Ok(Self { set, calls, key })
    }
}

/// The maps of all groups.
pub(super) struct Values {
    pub maps: SortedMaps,
    count_max: i64,
    name: Vec<u8>,
    key: Vec<u8>,
    entry: Vec<u8>,
}

/// The map of one group and call.
pub(super) struct ValueMap<'a> {
    values: &'a mut Values,
    state: &'a mut dyn State,
}

impl Values {
    pub fn new(has_retractions: bool) -> Self {
        Self {
            maps: SortedMaps::new(prefix::VALUES),
            count_max: if has_retractions { i64::MAX } else { 1 },
            name: Vec::new(),
            key: Vec::new(),
            entry: Vec::new(),
        }
    }

    pub fn map<'a>(
        &'a mut self,
        state: &'a mut dyn State,
        group: &[u8],
        call: usize,
    ) -> ValueMap<'a> {
        self.name.clear();
        self.name.extend_from_slice(group);
        write_varint(call as i64, &mut self.name);
        ValueMap { values: self, state }
    }
}

impl ValueMap<'_> {
    /// Counts a distinct value. Returns the calls for which the value appeared or disappeared.
    pub fn add_distinct(self, value: DistinctValue<'_>, weight: i64) -> Result<CallMask> {
        let Values { maps, count_max, name, entry, .. } = self.values;
        let stored = maps.value(self.state, name, value.key)?;
        let mut counts = stored;
        let mut changed_calls = 0;
        let mut has_rows = false;
        entry.clear();
        for position in 0..value.set.calls.len() {
            let previous = counts.as_mut().map_or(Some(0), read_varint).ok_or_else(malformed)?;
            let mut count = previous;
            if value.calls & (1 << position) != 0 {
                count = count.saturating_add(weight).clamp(0, *count_max);
            }
            changed_calls |= CallMask::from((previous > 0) != (count > 0)) << position;
            has_rows |= count > 0;
            write_varint(count, entry);
        }
        let entry = has_rows.then_some(&entry[..]);
        if entry != stored {
            maps.put(self.state, name, value.key, entry)?;
        }
        Ok(changed_calls)
    }

    /// Counts an argument of `MIN` or `MAX`.
    pub fn add_sorted(self, value: &Datum, is_descending: bool, weight: i64) -> Result<()> {
        let Values { maps, name, key, entry, .. } = self.values;
        key.clear();
        write_sort_value(value, is_descending, key);
        let mut count = match maps.value(self.state, name, key)? {
            Some(mut stored) => read_varint(&mut stored).ok_or_else(malformed)?,
            None => 0,
        };
        add_count(&mut count, weight);
        entry.clear();
        write_varint(count, entry);
        stored::write(value, entry);
        maps.put(self.state, name, key, (count > 0).then_some(entry))
    }

    /// Returns the result of `MIN` or `MAX`.
    pub fn first_sorted(self) -> Result<Datum> {
        let Values { maps, name, .. } = self.values;
        let Some((_, mut entry)) = maps.first(self.state, name, &[])? else {
            return Ok(Datum::Null);
        };
        read_varint(&mut entry).and_then(|_| read_value(&mut entry)).ok_or_else(malformed)
    }

    /// Removes and returns a bounded number of entries.
    pub fn take_page(self) -> Result<Vec<(Bytes, Bytes)>> {
        let Values { maps, name, .. } = self.values;
        let entries = maps.range(self.state, name, &[], PAGE_ENTRIES)?;
        for (key, _) in &entries {
            maps.put(self.state, name, key, None)?;
        }
        Ok(entries)
    }
}
