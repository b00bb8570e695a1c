//! The rows of a table by join key, each with the times during which it exists.
//!
//! An insertion starts a lifetime. A retraction ends the latest lifetime of an equal row that has
//! started by then, which leaves the earlier ones for retractions that arrive out of time order.
//! When the stream has caught up, a start becomes [`BASE`] and an ended lifetime is removed.
//!
//! Ended lifetimes are sorted by *class*, which is the binary logarithm of their duration, and then
//! by their end. Those of a class that include a given time all end shortly after that time, so a
//! search does not read the whole history of a key.
//!
//! # Stored encoding
//!
//! Integers are big-endian and have 8 bytes. Both [`SortedMaps`] are grouped by join key.
//!
//! | Prefix | Key | Value |
//! |---|---|---|
//! | 0 | a current row, and the [`position`] of its start | its weight |
//! | 3 | the class (1 byte), the end, and the number in the history | the start's position, the row |
//!
//! The [`History`] describes an entry by its prefix, the join key's length (4 bytes), the join key,
//! and the entry's key without the number.

use ottla_streams_core::Result;

use super::history::History;
use super::{BASE, position};
use crate::executor::entries::{malformed_state, read_integers};
use crate::executor::operator::{Context, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::{Cursor, SortedMaps};
use crate::stored::{read_bytes, write_bytes};

const CURRENT: u8 = 0;
const ENDED: u8 = 3;

pub(super) struct Lifetimes {
    keeps_history: bool,
    /// Without values, all rows are empty, and therefore equal.
    has_values: bool,
    current: SortedMaps,
    ended: SortedMaps,
    history: History,
    cursor: Cursor,
}

impl Lifetimes {
    pub fn new(keeps_history: bool, lag_ms: Option<i64>, has_values: bool) -> Self {
        Self {
            keeps_history,
            has_values,
            current: SortedMaps::new(CURRENT),
            ended: SortedMaps::new(ENDED),
            history: History::new(lag_ms),
            cursor: Cursor::default(),
        }
    }

    pub fn insert(
        &mut self,
        state: &mut dyn State,
        key: &[u8],
        row: &[u8],
        copies: i64,
        time: i64,
    ) -> Result<()> {
        let start = if self.keeps_history { position(time) } else { BASE };
        let entry = [row, &start].concat();
        if add_weight(&mut self.current, state, key, &entry, copies)? == 0 && self.keeps_history {
            self.history.push(state, start, &describe(CURRENT, key, &entry))?;
        }
        Ok(())
    }

    /// Ends the lifetimes of some copies of a row. Absent copies are ignored.
    pub fn retract(
        &mut self,
        state: &mut dyn State,
        key: &[u8],
        row: &[u8],
        mut copies: i64,
        time: i64,
    ) -> Result<()> {
        let end = position(time);
        // A retraction that is earlier than its row still removes the row.
        for from in [&[row, &end].concat()[..], row] {
            while copies > 0
                && let Some((entry, _)) = self.current.first(state, key, from)?
                && entry.starts_with(row)
            {
                let entry = entry.to_vec();
                copies -= add_weight(&mut self.current, state, key, &entry, -copies)?;
                let (_, start) = split_start(&entry)?;
                if self.keeps_history && start > end {
                    let class = (u64::from_be_bytes(start) - u64::from_be_bytes(end)).ilog2() as u8;
                    let ended = ended_key(class, time.cast_unsigned());
                    let number = self.history.push(state, end, &describe(ENDED, key, &ended))?;
                    let ended = [&ended[..], &number].concat();
                    self.ended.put(state, key, &ended, Some(&[&start, row].concat()))?;
                }
            }
        }
        Ok(())
    }

    /// Returns true if a key has a row at this time that passes the test.
    pub fn any(
        &mut self,
        context: &mut dyn Context,
        key: &[u8],
        time: i64,
        mut test: impl FnMut(&mut dyn Context, &[u8]) -> Result<bool>,
    ) -> Result<bool> {
        let now = position(time);
        if self.has_values {
            self.cursor.seek(&[]);
            while let Some(page) = self.cursor.next_page(&mut self.current, context, key)? {
                for (entry, _) in page.iter() {
                    let (row, start) = split_start(entry)?;
                    if start >= now && test(context, row)? {
                        return Ok(true);
                    }
                }
            }
        } else if self.current.first(context, key, &now)?.is_some() {
            return test(context, &[]);
        }

        let first_end = time.cast_unsigned() + 1;
        let mut from = ended_key(0, first_end);
        while let Some((&[class @ 0..64, ..], _)) = self.ended.first(context, key, &from)? {
            let until = first_end.saturating_add(u64::MAX >> (63 - class));
            self.cursor.seek_between(&ended_key(class, first_end), &ended_key(class, until));
            while let Some(page) = self.cursor.next_page(&mut self.ended, context, key)? {
                for (_, value) in page.iter() {
                    let (start, row) = value.split_first_chunk().ok_or_else(malformed_state)?;
                    if now <= *start && test(context, row)? {
                        return Ok(true);
                    }
                }
            }
            from = ended_key(class + 1, first_end);
        }
        Ok(false)
    }

    /// Forgets the times that the stream has caught up with. Returns true if some may remain.
    pub fn advance(&mut self, inputs: &[Progress], state: &mut dyn State) -> Result<bool> {
        self.history.advance(inputs, state, |state, version| {
            let (prefix, mut entry) =
                version.description.split_first().ok_or_else(malformed_state)?;
            let key = read_bytes(&mut entry).ok_or_else(malformed_state)?;
            if *prefix == ENDED {
                return self.ended.put(state, key, &[entry, &version.number].concat(), None);
            }
            let weight = add_weight(&mut self.current, state, key, entry, i64::MIN)?;
            let base = [split_start(entry)?.0, &BASE].concat();
            add_weight(&mut self.current, state, key, &base, weight)?;
            Ok(())
        })
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.current.save(state)?;
        self.ended.save(state)?;
        self.history.save(state)
    }

    pub fn evict(&mut self) {
        self.current.evict();
        self.ended.evict();
        self.history.evict();
        self.cursor = Cursor::default();
    }

    pub fn memory_bytes(&self) -> usize {
        self.current.memory_bytes() + self.ended.memory_bytes() + self.history.memory_bytes()
    }
}

/// Changes an entry's weight, and removes it unless the result is positive. Returns the old weight.
fn add_weight(
    maps: &mut SortedMaps,
    state: &mut dyn State,
    key: &[u8],
    entry: &[u8],
    change: i64,
) -> Result<i64> {
    let [old] = match maps.value(state, key, entry)? {
        Some(value) => read_integers(value)?.0,
        None => [0],
    };
    let new = old.saturating_add(change).max(0);
    if new != old {
        maps.put(state, key, entry, (new > 0).then_some(&new.to_be_bytes()))?;
    }
    Ok(old)
}

/// Splits the key of a current entry into the row and the position of its start.
fn split_start(entry: &[u8]) -> Result<(&[u8], [u8; 8])> {
    entry.split_last_chunk().map(|(row, start)| (row, *start)).ok_or_else(malformed_state)
}

fn ended_key(class: u8, end: u64) -> [u8; 9] {
    let mut key = [class; 9];
    key[1..].copy_from_slice(&end.to_be_bytes());
    key
}

fn describe(prefix: u8, key: &[u8], entry: &[u8]) -> Vec<u8> {
    let mut version = vec![prefix];
    write_bytes(key, &mut version);
    version.extend_from_slice(entry);
    version
}
