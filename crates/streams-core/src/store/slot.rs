//! The runtime state of one store in a task: its rows, cache, serdes and changelog.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::access::split_stamp;
use super::buffer::SuppressBuffer;
use super::builder::{Shape, StoreSpec};
use super::cache::Cache;
use super::held::HeldRecord;
use super::layout::Layout;
use super::rows::{RowChange, Rows};
use crate::error::Result;
use crate::gate::GateRef;
use crate::record::RecordMetadata;
use crate::serde::SerdeRef;

/// The node that forwards updates when a store's cache is flushed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listener {
    pub node: usize,
    pub sends_old: bool,
}

/// Minimum number of expired rows that each disk write deletes, if that many exist.
const EXPIRED_MIN: usize = 10_000;
/// Number of rows that a versioned store sweeps for expired versions per changed row.
const SWEPT_PER_CHANGE: usize = 4;

/// The timestamp written by stores that discard timestamps.
const NO_TIME: [u8; 8] = (-1_i64).to_be_bytes();

/// Offsets by topic and partition.
pub type Position = BTreeMap<(Arc<str>, i32), i64>;

/// A store instance owned by a task.
pub(crate) struct Slot {
    pub name: Arc<str>,
    pub shape: Shape,
    pub key: SerdeRef,
    pub value: SerdeRef,
    pub is_timestamped: bool,
    /// True if the underlying store discards timestamps.
    forgets_times: bool,
    /// True for a global store, which all tasks can read but only its source topic updates.
    pub is_global: bool,
    /// The changelog topic, or `None` if logging is disabled.
    pub changelog: Option<Arc<str>>,
    /// Checks whether the changelog would accept a row.
    pub gate: Option<GateRef>,
    /// The topic name passed to the serdes.
    pub serde_topic: Arc<str>,
    pub cache: Option<Cache>,
    pub listener: Option<Listener>,
    pub rows: Rows,
    /// For each input partition, the offset of the last record that updated the store.
    pub position: Position,
    pub buffer: SuppressBuffer,
    /// The records in a join's grace period buffer, by store key.
    pub held: BTreeMap<Bytes, HeldRecord>,
}

impl Slot {
    /// Creates an empty store.
    pub fn new(spec: &StoreSpec, key: SerdeRef, value: SerdeRef, serde_topic: Arc<str>) -> Self {
        // A cache would collapse duplicates into one row.
        let is_cached =
            spec.is_cached && !matches!(spec.shape, Shape::Window { duplicates: true, .. });
        Self {
            name: spec.name[..].into(),
            shape: spec.shape,
            key,
            value,
            is_timestamped: spec.is_timestamped,
            forgets_times: spec.is_timestamped && spec.forgets_times,
            is_global: false,
            changelog: None,
            gate: None,
            serde_topic,
            cache: is_cached.then(Cache::default),
            listener: None,
            rows: Rows::new(),
            position: Position::new(),
            buffer: SuppressBuffer::default(),
            held: BTreeMap::new(),
        }
    }

    /// Advances the store's position to the record that caused a write.
    pub fn move_on(&mut self, record: &RecordMetadata) {
        let Some(topic) = &record.topic else { return };
        // A linear search is enough: there are few partitions, and the entry usually exists.
        let mut known = self.position.iter_mut().filter(|((_, of), _)| *of == record.partition);
        match known.find(|((known, _), _)| Arc::ptr_eq(known, topic) || known == topic) {
            Some((_, offset)) => *offset = record.offset.max(*offset),
            None => {
                self.position.insert((topic.clone(), record.partition), record.offset);
            }
        }
    }

    /// Returns the layout and retention of a window or session store.
    pub fn windows(&self) -> Option<(Layout, i64)> {
        match self.shape {
            Shape::Window { retention, layout, .. } | Shape::Session { retention, layout } => {
                Some((layout, retention))
            }
            _ => None,
        }
    }

    /// Returns a windowed store's layout and earliest unexpired time. Time-ordered windows live one
    /// millisecond longer, because that is when they are emitted.
    pub fn oldest(&self) -> Option<(Layout, i64)> {
        let (layout, retention) = self.windows()?;
        let is_sent_last =
            matches!(self.shape, Shape::Window { layout: Layout::TimeFirst { .. }, .. });
        Some((layout, self.rows.observed - retention + i64::from(!is_sent_last)))
    }

    /// Returns the earliest time that stays readable after an entry at `time` is stored. Sessions
    /// stay readable until their segment is dropped.
    pub fn found_from(&self, time: i64) -> i64 {
        let Some((layout, retention)) = self.windows() else { return i64::MIN };
        let oldest = time - retention;
        match (self.shape, layout) {
            (_, Layout::Memory) => oldest + 1,
            (
                Shape::Session { .. },
                Layout::KeyFirst { segment } | Layout::TimeFirst { segment },
            ) => oldest / segment * segment,
            _ => oldest,
        }
    }

    /// Returns the highest record timestamp in a windowed store, or `None` if it is empty.
    pub fn latest_record(&self) -> Result<Option<i64>> {
        let Some((layout, _)) = self.windows() else { return Ok(None) };
        let mut latest = None;
        for row in self.rows.range((Bound::Unbounded, Bound::Unbounded)) {
            let (key, value) = row?;
            let stamp = self.is_timestamped.then(|| split_stamp(&value).0);
            latest = latest.max(stamp).max(Some(layout.read(&key).time));
        }
        Ok(latest)
    }

    /// Reads a row from the underlying store. Expired windows are treated as absent.
    pub fn stored(&mut self, key: &Bytes) -> Result<Option<Bytes>> {
        if self.oldest().is_some_and(|(layout, oldest)| layout.read(key).time < oldest) {
            return Ok(None);
        }
        let value = self.rows.get(key)?;
        if let Shape::KeyValue { capacity: Some(capacity), .. } = self.shape {
            self.rows.touch(key, capacity);
        }
        Ok(value)
    }

    /// Returns a value in its stored form, clearing the timestamp if the store discards timestamps.
    pub fn kept(&self, value: Bytes) -> Bytes {
        if self.forgets_times {
            [&NO_TIME[..], &value[NO_TIME.len()..]].concat().into()
        } else {
            value
        }
    }

    /// Writes a row to the underlying store. Returns false if its window has expired.
    pub fn store(&mut self, key: &Bytes, value: Option<Bytes>) -> bool {
        let value = value.map(|value| self.kept(value));
        if let Some((layout, retention)) = self.windows() {
            let time = layout.read(key).time;
            self.rows.observed = self.rows.observed.max(time);
            let oldest = layout.segment(self.rows.observed - retention);
            let is_expired = match layout {
                Layout::Memory => time <= oldest,
                _ => layout.segment(time) < oldest,
            };
            if is_expired {
                return false;
            }
            let first = if layout == Layout::Memory { oldest + 1 } else { oldest };
            if first > 0 {
                self.rows.drop_before(&first.to_be_bytes());
            }
            if time < 0 && layout == Layout::Memory {
                // Kafka Streams would delete an entry with a negative time on the next access.
                return true;
            }
        }
        self.rows.set(key, value);
        true
    }

    /// Takes the changes to write to disk, including deletions of expired rows.
    pub fn take_changes(&mut self) -> Result<Vec<RowChange>> {
        if let (Shape::Versioned { retention }, Some(unwritten)) =
            (self.shape, self.rows.unwritten())
        {
            let oldest = self.rows.observed - retention;
            self.rows.sweep_versions(oldest, unwritten * SWEPT_PER_CHANGE)?;
        }
        self.rows.take_changes(EXPIRED_MIN)
    }

    /// Returns the segment ID of the first stored or cached row at or after `start`.
    pub fn segment_from(&self, start: Bytes) -> Result<Option<i64>> {
        let stored = self.rows.first((Bound::Included(start.clone()), Bound::Unbounded))?;
        let cached = self.cache.as_ref().and_then(|cache| cache.range(start..).next());
        let found = [stored.as_ref().map(|(key, _)| key), cached.map(|(key, _)| key)];
        Ok(found.into_iter().flatten().min().map(Layout::segment_of))
    }
}
