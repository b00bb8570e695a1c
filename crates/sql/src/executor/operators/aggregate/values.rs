//! The input values that `DISTINCT` calls, and `MIN` and `MAX` with retractions, must keep.
//!
//! Each group has a sorted map for each such call, named by the group's key and the call's index
//! as a varint. A [`DistinctSet`] uses the map of its first call.
//!
//! - `DISTINCT` maps the arguments, encoded as a key, to one varint for each call of the set: the
//!   number of rows that pass the call's filter. Over a stream, the number stops at 1. A set
//!   that keeps spellings has the arguments' [`Spellings`] instead.
//! - `MIN` and `MAX` map a value's sort key to the number of rows as a varint, then the value.

use bytes::Bytes;
use ottla_streams_core::Result;

use super::kernels::add_count;
use super::layout::{CallMask, DistinctSet};
use super::spelling::Spellings;
use super::{malformed, prefix};
use crate::batch::write_sort_value;
use crate::datum::{Datum, Row};
use crate::executor::operator::State;
use crate::executor::sorted_maps::SortedMaps;
use crate::rules::Collation;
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

/// An entry of a map that counts values.
pub(super) struct Counted {
    pub key: Vec<u8>,
    pub count: i64,
    pub value: Vec<u8>,
}

impl<'a> DistinctValue<'a> {
    pub fn from_entry(set: &'a DistinctSet, key: &'a [u8], mut counts: &'a [u8]) -> Result<Self> {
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
    /// Counts a distinct value. Returns the calls for which the value appeared or disappeared, and
    /// if there are any, sets the arguments for them.
    pub fn add_distinct(
        self,
        value: DistinctValue<'_>,
        weight: i64,
        arguments: &mut Row,
    ) -> Result<CallMask> {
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
        if changed_calls != 0 {
            read_arguments(value.key, arguments)?;
        }
        let entry = has_rows.then_some(&entry[..]);
        if entry != stored {
            maps.put(self.state, name, value.key, entry)?;
        }
        Ok(changed_calls)
    }

    /// Counts one spelling of a distinct value. Returns the spellings that stand for the value
    /// before and after.
    pub fn add_spelling(
        self,
        key: &[u8],
        spelling: &[u8],
        weight: i64,
    ) -> Result<[Option<Vec<u8>>; 2]> {
        let Values { maps, count_max, name, entry, .. } = self.values;
        let mut spellings = match maps.value(self.state, name, key)? {
            Some(_) if *count_max == 1 => return Ok([None, None]),
            Some(mut stored) => Spellings::read(&mut stored).ok_or_else(malformed)?,
            None => Spellings::default(),
        };
        let before = spellings.first().map(<[u8]>::to_vec);
        spellings.add(spelling, weight);
        let after = spellings.first().map(<[u8]>::to_vec);
        entry.clear();
        spellings.write(entry);
        maps.put(self.state, name, key, after.is_some().then_some(entry))?;
        Ok([before, after])
    }

    /// Counts an argument of `MIN` or `MAX`. See [`Call::sorted_order`](super::layout::Call).
    pub fn add_sorted(
        self,
        value: &Datum,
        is_descending: bool,
        (collation, keeps_spelling): (Collation, bool),
        weight: i64,
    ) -> Result<()> {
        let mut buffer = std::mem::take(&mut self.values.key);
        buffer.clear();
        write_sort_value(value, is_descending, collation, &mut buffer);
        let length = buffer.len();
        stored::write(value, &mut buffer);
        let key = if keeps_spelling { &buffer } else { &buffer[..length] };
        let Self { values, state } = self;
        ValueMap { values, state }.add(key, &buffer[length..], weight)?;
        values.key = buffer;
        Ok(())
    }

    /// Adds to a key's count, and removes the entry at 0. Returns the previous and the new count.
    pub fn add(self, key: &[u8], value: &[u8], weight: i64) -> Result<[i64; 2]> {
        let Self { values, state } = self;
        let previous = ValueMap { values, state }.count(key)?;
        let mut count = previous;
        add_count(&mut count, weight);
        let Values { maps, name, entry, .. } = values;
        entry.clear();
        write_varint(count, entry);
        entry.extend_from_slice(value);
        if count != previous {
            maps.put(state, name, key, (count > 0).then_some(entry))?;
        }
        Ok([previous, count])
    }

    pub fn count(self, key: &[u8]) -> Result<i64> {
        let Values { maps, name, .. } = self.values;
        let Some(mut entry) = maps.value(self.state, name, key)? else { return Ok(0) };
        read_varint(&mut entry).ok_or_else(malformed)
    }

    pub fn first(self) -> Result<Option<Counted>> {
        let Values { maps, name, .. } = self.values;
        let Some((key, mut entry)) = maps.first(self.state, name, &[])? else { return Ok(None) };
        let count = read_varint(&mut entry).ok_or_else(malformed)?;
        Ok(Some(Counted { key: key.to_vec(), count, value: entry.to_vec() }))
    }

    /// Returns the first value whose key is at least `from`, or NULL.
    pub fn first_value(self, from: &[u8]) -> Result<Datum> {
        let Values { maps, name, .. } = self.values;
        let Some((_, mut entry)) = maps.first(self.state, name, from)? else {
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

/// Replaces `arguments` with the encoded values.
pub(super) fn read_arguments(mut encoded: &[u8], arguments: &mut Row) -> Result<()> {
    arguments.clear();
    while !encoded.is_empty() {
        arguments.push(read_value(&mut encoded).ok_or_else(malformed)?);
    }
    Ok(())
}
