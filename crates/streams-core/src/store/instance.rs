//! A store's runtime state within a task: its rows, cache, serdes and changelog.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::access::split_timestamp;
use super::buffer::SuppressBuffer;
use super::builder::{StoreShape, StoreSpec};
use super::cache::Cache;
use super::join_buffer::BufferedRecord;
use super::layout::KeyLayout;
use super::probe_cache::ProbeCache;
use super::rows::{RowChange, Rows, StoredRows};
use crate::error::Result;
use crate::gate::GateRef;
use crate::record::RecordMetadata;
use crate::serde::SerdeRef;

/// The node that forwards updates when a store's cache is flushed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlushListener {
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
pub(crate) struct StoreInstance {
    pub name: Arc<str>,
    pub shape: StoreShape,
    pub key: SerdeRef,
    pub value: SerdeRef,
    pub is_timestamped: bool,
    /// True if the underlying store discards timestamps.
    discards_timestamps: bool,
    /// True for a global store, which all tasks can read but only its source topic updates.
    pub is_global: bool,
    /// True if the store had passed the time of the last commit when its task started.
    pub is_ahead: bool,
    /// The changelog topic, or `None` if logging is disabled.
    pub changelog: Option<Arc<str>>,
    /// True if the changelog records are held in the task's journal until the commit.
    pub is_journaled: bool,
    /// Checks whether the changelog would accept a row.
    pub gate: Option<GateRef>,
    /// The topic name passed to the serdes.
    pub serde_topic: Arc<str>,
    pub cache: Option<Cache>,
    pub listener: Option<FlushListener>,
    pub rows: Rows,
    /// A superset of the non-empty segments in `rows`. Built on the first lookup by key.
    segments: Option<BTreeSet<i64>>,
    pub(super) probes: ProbeCache,
    /// For each input partition, the offset of the last record that updated the store.
    pub position: Position,
    pub buffer: SuppressBuffer,
    /// The records in a join's grace period buffer, by store key.
    pub join_buffer: BTreeMap<Bytes, BufferedRecord>,
}

impl StoreInstance {
    /// Creates an empty store.
    pub fn new(spec: &StoreSpec, key: SerdeRef, value: SerdeRef, serde_topic: Arc<str>) -> Self {
        // A cache would collapse duplicates into one row.
        let is_cached =
            spec.is_cached && !matches!(spec.shape, StoreShape::Window { duplicates: true, .. });
        Self {
            name: spec.name[..].into(),
            shape: spec.shape,
            key,
            value,
            is_timestamped: spec.is_timestamped,
            discards_timestamps: spec.is_timestamped && spec.discards_timestamps,
            is_global: false,
            is_ahead: false,
            changelog: None,
            is_journaled: false,
            gate: None,
            serde_topic,
            cache: is_cached.then(Cache::default),
            listener: None,
            rows: Rows::new(),
            segments: None,
            probes: ProbeCache::default(),
            position: Position::new(),
            buffer: SuppressBuffer::default(),
            join_buffer: BTreeMap::new(),
        }
    }

    /// Attaches on-disk storage, which may already contain rows.
    pub fn attach_disk(&mut self, disk: Box<dyn StoredRows>) {
        self.rows.attach_disk(disk);
        self.segments = None;
        self.probes = ProbeCache::default();
    }

    /// Advances the store's position to the record that caused a write.
    pub fn advance_position(&mut self, record: &RecordMetadata) {
        let Some(topic) = &record.topic else { return };
        // A linear search is enough: there are few partitions, and the entry usually exists.
        let mut known =
            self.position.iter_mut().filter(|((_, partition), _)| *partition == record.partition);
        match known.find(|((known, _), _)| Arc::ptr_eq(known, topic) || known == topic) {
            Some((_, offset)) => *offset = record.offset.max(*offset),
            None => {
                self.position.insert((topic.clone(), record.partition), record.offset);
            }
        }
    }

    /// Returns the layout and retention of a window or session store.
    pub fn windows(&self) -> Option<(KeyLayout, i64)> {
        match self.shape {
            StoreShape::Window { retention, layout, .. }
            | StoreShape::Session { retention, layout } => Some((layout, retention)),
            _ => None,
        }
    }

    /// Returns a windowed store's layout and earliest unexpired time. Time-ordered windows live one
    /// millisecond longer, because that is when they are emitted.
    pub fn oldest(&self) -> Option<(KeyLayout, i64)> {
        let (layout, retention) = self.windows()?;
        let is_sent_last =
            matches!(self.shape, StoreShape::Window { layout: KeyLayout::TimeFirst { .. }, .. });
        Some((layout, self.rows.observed_time - retention + i64::from(!is_sent_last)))
    }

    /// Returns the earliest time that stays readable after an entry at `time` is stored. Sessions
    /// stay readable until their segment is dropped.
    pub fn retained_from(&self, time: i64) -> i64 {
        let Some((layout, retention)) = self.windows() else { return i64::MIN };
        let oldest = time - retention;
        match (self.shape, layout) {
            (_, KeyLayout::Memory) => oldest + 1,
            (
                StoreShape::Session { .. },
                KeyLayout::KeyFirst { segment } | KeyLayout::TimeFirst { segment },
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
            let stamp = self.is_timestamped.then(|| split_timestamp(&value).0);
            latest = latest.max(stamp).max(Some(layout.read(&key).time));
        }
        Ok(latest)
    }

    /// Returns the highest entry time in a windowed store, or `None` if it is empty.
    pub fn latest_entry(&self) -> Result<Option<i64>> {
        let Some((layout, _)) = self.windows() else { return Ok(None) };
        let mut rows = self.rows.range((Bound::Unbounded, Bound::Unbounded));
        rows.try_fold(None, |latest, row| Ok(latest.max(Some(layout.read(&row?.0).time))))
    }

    /// Returns true if the store's behavior depends on the latest time that it has seen.
    pub fn has_time(&self) -> bool {
        self.windows().is_some()
            || matches!(self.shape, StoreShape::Versioned { .. } | StoreShape::JoinBuffer { .. })
    }

    /// Advances the store's time. A windowed store drops its expired segments and returns the first
    /// segment that it keeps.
    pub fn observe(&mut self, time: i64) -> Option<i64> {
        self.rows.observed_time = self.rows.observed_time.max(time);
        let (layout, retention) = self.windows()?;
        let oldest = layout.segment(self.rows.observed_time - retention);
        let first = if layout == KeyLayout::Memory { oldest + 1 } else { oldest };
        if first > 0 {
            self.rows.drop_before(&first.to_be_bytes());
        }
        Some(first)
    }

    /// Returns true if a windowed store can no longer read an entry at this time.
    pub fn has_expired(&self, time: i64) -> bool {
        match self.shape {
            StoreShape::Session { .. } => time < self.retained_from(self.rows.observed_time),
            _ => self.oldest().is_some_and(|(_, oldest)| time < oldest),
        }
    }

    /// Reads a row from the underlying store. Expired windows are treated as absent.
    pub fn stored(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        if self.oldest().is_some_and(|(layout, oldest)| layout.read(key).time < oldest) {
            return Ok(None);
        }
        let value = self.rows.get(key)?;
        if let StoreShape::KeyValue { capacity: Some(capacity), .. } = self.shape {
            self.rows.touch(key, capacity);
        }
        Ok(value)
    }

    /// Returns a value in its stored form, clearing the timestamp if the store discards timestamps.
    pub fn to_stored(&self, value: Bytes) -> Bytes {
        if self.discards_timestamps {
            [&NO_TIME[..], &value[NO_TIME.len()..]].concat().into()
        } else {
            value
        }
    }

    /// Writes a row to the underlying store. Returns false if its window has expired.
    pub fn store(&mut self, key: &[u8], value: Option<Bytes>) -> bool {
        self.store_until(key, value, i64::MAX)
    }

    /// Like [`store`](Self::store), but advances the store's time no further than `time_max`.
    pub(super) fn store_until(&mut self, key: &[u8], value: Option<Bytes>, time_max: i64) -> bool {
        let value = value.map(|value| self.to_stored(value));
        if let Some((layout, _)) = self.windows() {
            let entry = layout.read(key);
            let time = entry.time;
            let first = self.observe(time.min(time_max)).expect("the store is windowed");
            if layout.segment(time) < first {
                return false;
            }
            self.probes.invalidate(entry.key);
            if let Some(segments) = &mut self.segments
                && segments.insert(layout.segment(time))
            {
                segments.retain(|segment| *segment >= first);
            }
            if time < 0 && layout == KeyLayout::Memory {
                // Kafka Streams would delete an entry with a negative time on the next access.
                return true;
            }
        }
        self.rows.set(key, value);
        true
    }

    /// Takes the changes to write to disk, including deletions of expired rows.
    pub fn take_changes(&mut self) -> Result<Vec<RowChange>> {
        if let (StoreShape::Versioned { retention }, Some(unwritten)) =
            (self.shape, self.rows.unwritten())
        {
            let oldest = self.rows.observed_time - retention;
            self.rows.sweep_versions(oldest, unwritten * SWEPT_PER_CHANGE)?;
        }
        if matches!(self.shape, StoreShape::Session { .. } | StoreShape::Outer) {
            // Most rows of these stores are short-lived, and every record causes a range scan.
            self.rows.drop_needless_deletions()?;
        }
        self.rows.take_changes(EXPIRED_MIN)
    }

    /// Returns the ID of the first segment that may have stored or cached rows, starting with the
    /// segment whose key prefix is `start`.
    pub fn segment_from(&mut self, start: Bytes) -> Result<Option<i64>> {
        let stored = self.stored_segment_from(&start)?;
        let cached = self.cache.as_ref().and_then(|cache| cache.range(start..).next());
        let cached = cached.map(|(key, _)| KeyLayout::segment_of(key));
        Ok(stored.into_iter().chain(cached).filter(|segment| *segment >= 0).min())
    }

    fn stored_segment_from(&mut self, start: &Bytes) -> Result<Option<i64>> {
        if self.is_global {
            // Another task writes the rows, so remembered segments would become stale.
            let first = self.rows.first((Bound::Included(start.clone()), Bound::Unbounded))?;
            return Ok(first.map(|(key, _)| KeyLayout::segment_of(&key)));
        }
        let segments = match &self.segments {
            Some(segments) => segments,
            None => self.segments.insert(self.find_segments()?),
        };
        Ok(segments.range(KeyLayout::segment_of(start)..).next().copied())
    }

    /// Finds the non-empty segments in the underlying store, with one seek for each.
    fn find_segments(&self) -> Result<BTreeSet<i64>> {
        let mut segments = BTreeSet::new();
        let mut start = Bound::Unbounded;
        while let Some((key, _)) = self.rows.first((start, Bound::Unbounded))? {
            let segment = KeyLayout::segment_of(&key);
            segments.insert(segment);
            match KeyLayout::after_segment(segment) {
                // Negative IDs sort last, and lookups never include negative times.
                Some(next) if segment >= 0 => start = Bound::Included(next),
                _ => break,
            }
        }
        Ok(segments)
    }
}
