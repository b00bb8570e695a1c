//! The stored rows of one side, by join key and in time order.
//!
//! A key's latest rows are in its *head*, so a key with few rows is a single state entry. Earlier
//! rows move to chunks, which a directory lists by their *bound*. A chunk has the rows after the
//! previous bound, up to and including its own. Rows that arrive in order change only the head.
//!
//! Each key has one valid timer, which its head records. The timer is never later than an unmatched
//! row. Other rows are removed several at a time, so a few of them can outlive their expiration.
//!
//! # Stored encoding
//!
//! Prefixes are relative to the side's first prefix. Bounds are encoded as [`Position`]s. A head
//! lists its timer, its replaced timers and its last bound's time, each as a count byte and varints.
//!
//! | Prefix | Content |
//! |---|---|
//! | 0 | by join key: three lists of times, and a [`Chunk`] |
//! | 1 | [`SortedMaps`] of the bounds, grouped by the join key's length (4 bytes) and the key |
//! | 2 | by bound: a [`Chunk`] |
//! | 3 | a [`TimeQueue`] of join keys |
//! | 4 | the highest time of any row so far |

use ottla_streams_core::Result;

use super::Budget;
use super::chunk::{Chunk, Position, TimedRow, Visit};
use crate::executor::entries::{Entries, Entry, malformed_state};
use crate::executor::operator::{Context, State};
use crate::executor::operators::timed::TimeQueue;
use crate::executor::sorted_maps::SortedMaps;
use crate::executor::state::Counter;
use crate::stored::{read_varint, write_bytes, write_varint};

/// How many of a key's remaining rows its next timer waits for.
const ROWS_PER_TIMER: usize = 16;
const REPLACED_TIMERS_MAX: usize = 8;

pub(super) struct Rows {
    heads: Entries<Head>,
    directory: Directory,
    chunks: Entries<Chunk>,
    timers: TimeQueue,
    /// Spares the other side its lookups while it is ahead of all these rows.
    highest_time: Counter,
}

impl Rows {
    /// Creates rows that own five prefixes, starting at `prefix`.
    pub fn new(prefix: u8) -> Self {
        Self {
            heads: Entries::new(prefix),
            directory: Directory { bounds: SortedMaps::new(prefix + 1), group: Vec::new() },
            chunks: Entries::new(prefix + 2),
            timers: TimeQueue::new(prefix + 3),
            highest_time: Counter::new(&[prefix + 4]),
        }
    }

    /// Adds a row whose number is higher than all others. A chunk can be twice as large as a head.
    pub fn insert(
        &mut self,
        state: &mut dyn State,
        key: &[u8],
        row: &TimedRow<'_>,
        head_bytes_max: usize,
    ) -> Result<()> {
        let time = row.position.time;
        self.highest_time.raise(state, time)?;
        let head = self.heads.change(state, key)?;
        if head.timer.is_none_or(|timer| time < timer) {
            let replaced = head.timer.replace(time);
            if head.replaced_timers.len() < REPLACED_TIMERS_MAX {
                head.replaced_timers.extend(replaced);
            }
            self.timers.push(state, time, key)?;
        }
        let front = if Some(time) < head.last_bound_time
            && let Some(bound) = self.directory.first(state, key, row.position)?
        {
            let chunk = self.chunks.change(state, &bound.encode())?;
            chunk.insert(row);
            let len = chunk.as_bytes().len();
            if len > 2 * head_bytes_max { chunk.split_front(len / 2) } else { None }
        } else {
            head.rows.insert(row);
            let is_full = head.rows.as_bytes().len() > head_bytes_max;
            if is_full { head.rows.split_front(head_bytes_max) } else { None }
        };
        let Some((bound, front)) = front else { return Ok(()) };
        head.last_bound_time = head.last_bound_time.max(Some(bound.time));
        *self.chunks.change(state, &bound.encode())? = front;
        self.directory.set(state, key, bound, true)
    }

    /// Visits a key's rows whose position is at least `from`, in order.
    pub fn visit(
        &mut self,
        context: &mut dyn Context,
        key: &[u8],
        mut from: Position,
        mut visitor: impl FnMut(&mut dyn Context, &TimedRow<'_>) -> Result<Visit>,
    ) -> Result<()> {
        if from.time > self.highest_time.get(context)? {
            return Ok(());
        }
        let head = self.heads.get(context, key)?;
        while Some(from.time) <= head.last_bound_time
            && let Some(bound) = self.directory.first(context, key, from)?
        {
            let chunk = self.chunks.get(context, &bound.encode())?;
            let visited = chunk.visit(from, |row| visitor(context, row))?;
            if chunk.is_empty() {
                self.directory.set(context, key, bound, false)?;
            }
            if visited.is_changed {
                self.chunks.change(context, &bound.encode())?;
            }
            if visited.is_stopped {
                return Ok(());
            }
            from = Position { number: bound.number + 1, ..bound };
        }
        if head.rows.visit(from, |row| visitor(context, row))?.is_changed {
            self.heads.change(context, key)?;
        }
        Ok(())
    }

    /// Removes rows whose time is below `horizon`, until no timer is due or the budget is spent.
    pub fn expire(
        &mut self,
        context: &mut dyn Context,
        horizon: i128,
        budget: &mut Budget,
        mut on_unmatched: impl FnMut(&mut dyn Context, &TimedRow<'_>) -> Result<()>,
    ) -> Result<()> {
        let has_expired = |time: i64| i128::from(time) < horizon;
        while !budget.is_spent()
            && self.timers.first_time(context)?.is_some_and(has_expired)
            && let Some((time, key)) = self.timers.pop_before(context, i64::MAX)?
        {
            let head = self.heads.get(context, &key)?;
            if head.timer != Some(time) {
                budget.spend(head.rows.as_bytes());
                continue;
            }
            let mut timer = None;
            let mut remaining = 0;
            self.visit(context, &key, Position::MIN, |context, row| {
                let is_paused = budget.is_spent();
                budget.spend(row.values);
                if has_expired(row.position.time) && !is_paused {
                    if row.is_unmatched {
                        on_unmatched(context, row)?;
                    }
                    return Ok(Visit::Remove);
                }
                timer = Some(row.position.time);
                remaining += 1;
                let is_last = is_paused || row.is_unmatched || remaining == ROWS_PER_TIMER;
                Ok(if is_last { Visit::Stop } else { Visit::Keep })
            })?;
            budget.spend(&key);
            let head = self.heads.change(context, &key)?;
            head.timer = timer;
            let is_queued = timer.is_some_and(|time| head.replaced_timers.contains(&time));
            head.replaced_timers.retain(|time| Some(*time) > timer);
            match timer {
                Some(_) if is_queued => {}
                Some(time) => self.timers.push(context, time, &key)?,
                None => *head = Head::default(),
            }
        }
        Ok(())
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.heads.save(state)?;
        self.directory.bounds.save(state)?;
        self.chunks.save(state)?;
        self.timers.save(state)?;
        self.highest_time.save(state)
    }

    pub fn evict(&mut self) {
        self.heads.evict();
        self.directory.bounds.evict();
        self.chunks.evict();
        self.timers.evict();
    }

    pub fn memory_bytes(&self) -> usize {
        self.heads.memory_bytes()
            + self.directory.bounds.memory_bytes()
            + self.chunks.memory_bytes()
            + self.timers.memory_bytes()
    }
}

/// The bounds of each key's chunks.
struct Directory {
    bounds: SortedMaps,
    group: Vec<u8>,
}

impl Directory {
    /// Returns the lowest bound that is at least `from`.
    fn first(
        &mut self,
        state: &mut dyn State,
        key: &[u8],
        from: Position,
    ) -> Result<Option<Position>> {
        self.select(key);
        let found = self.bounds.first(state, &self.group, &from.encode())?;
        found
            .map(|(mut bound, _)| Position::read(&mut bound).ok_or_else(malformed_state))
            .transpose()
    }

    fn set(
        &mut self,
        state: &mut dyn State,
        key: &[u8],
        bound: Position,
        exists: bool,
    ) -> Result<()> {
        self.select(key);
        self.bounds.put(state, &self.group, &bound.encode(), exists.then_some(&[]))
    }

    /// The length keeps the group of the empty key from being a prefix of the other groups.
    fn select(&mut self, key: &[u8]) {
        self.group.clear();
        write_bytes(key, &mut self.group);
    }
}

#[derive(Default)]
struct Head {
    /// `None` only if the key has no rows.
    timer: Option<i64>,
    /// Later timers that are still queued. Without this list, the timer of a row that is far ahead
    /// would be queued again whenever the rows before it have expired.
    replaced_timers: Vec<i64>,
    /// No bound has a later time. `None` if the key has never had a chunk.
    last_bound_time: Option<i64>,
    rows: Chunk,
}

impl Entry for Head {
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut read_times = || -> Option<Vec<i64>> {
            let count = *bytes.split_off_first()?;
            (0..count).map(|_| read_varint(&mut bytes)).collect()
        };
        let timer = read_times()?.pop();
        let replaced_timers = read_times()?;
        let last_bound_time = read_times()?.pop();
        Some(Self { timer, replaced_timers, last_bound_time, rows: Chunk::decode(bytes)? })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        if self.is_empty() {
            return state.put(key, None);
        }
        let mut bytes = Vec::with_capacity(size_of::<Self>() + self.rows.as_bytes().len());
        for times in [self.timer.as_slice(), &self.replaced_timers, self.last_bound_time.as_slice()]
        {
            bytes.push(times.len() as u8);
            for time in times {
                write_varint(*time, &mut bytes);
            }
        }
        bytes.extend_from_slice(self.rows.as_bytes());
        state.put(key, Some(&bytes))
    }

    fn is_empty(&self) -> bool {
        self.timer.is_none()
    }

    fn heap_bytes(&self) -> usize {
        self.rows.heap_bytes() + self.replaced_timers.capacity() * size_of::<i64>()
    }
}
