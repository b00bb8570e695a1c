//! The processor API for window stores.

use std::ops::Bound;

use bytes::{Bytes, BytesMut};

use super::batch::Cursor;
use super::builder::StoreShape;
use super::key_value::{check_writable, reversed};
use super::layout::{EntryKey, KeyLayout};
use super::row_value::RowValue;
use super::rows::Bounds;
use crate::error::{Error, Result};
use crate::task::{Operation, ProcessorContext};
use crate::value::{Row, Value};
use crate::windows::{Window, WindowedKey};

/// A window store, plain or timestamped. Times are in milliseconds since the Unix epoch.
pub struct WindowStore<'c, 'a> {
    pub(crate) context: &'c mut ProcessorContext<'a>,
    pub(crate) id: usize,
    pub(crate) is_read_only: bool,
}

/// The fields of `Shape::Window` that this module uses.
struct WindowShape {
    size: i64,
    duplicates: bool,
    layout: KeyLayout,
}

impl WindowStore<'_, '_> {
    fn shape(&mut self) -> Result<WindowShape> {
        match self.context.slot(self.id).shape {
            StoreShape::Window { size, duplicates, layout, .. } => {
                Ok(WindowShape { size, duplicates, layout })
            }
            _ => Err(Error::unsupported("the store is not a window store")),
        }
    }

    /// Sets the value for a window. `None` deletes it, except in a store that retains duplicates.
    pub fn put(
        &mut self,
        key: &Value,
        value: Option<&Value>,
        timestamp: i64,
        window_start: i64,
    ) -> Result<()> {
        check_writable(self.is_read_only)?;
        let store_key = self.encode_key(key, window_start)?;
        self.put_at(store_key, value, timestamp)
    }

    /// Returns the row for `key` in the window that starts at `window_start`, if any.
    pub fn fetch(&mut self, key: &Value, window_start: i64) -> Result<Option<Row>> {
        let store_key = self.encode_key(key, window_start)?;
        let found = self.fetch_at(&store_key)?;
        self.context.state.key_buffer = store_key;
        Ok(found)
    }

    /// Encodes a window's store key into the task's scratch buffer. An operator that reads and then
    /// writes the same window only has to encode it once.
    pub(crate) fn encode_key(&mut self, key: &Value, window_start: i64) -> Result<BytesMut> {
        let layout = self.shape()?.layout;
        let mut store_key = self.context.take_key_buffer();
        let slot = self.context.slot(self.id);
        layout.write(&mut store_key, window_start, slot.rows.sequence, |out| {
            slot.write_key(key, out)
        })?;
        Ok(store_key)
    }

    /// Like `put`, with an already encoded store key.
    pub(crate) fn put_at(
        &mut self,
        mut store_key: BytesMut,
        value: Option<&Value>,
        timestamp: i64,
    ) -> Result<()> {
        let shape = self.shape()?;
        let value =
            value.map(|value| self.context.row_value(self.id, value, timestamp)).transpose()?;
        if shape.duplicates {
            let slot = self.context.slot(self.id);
            // Each entry's store key ends with a unique sequence number.
            slot.rows.sequence = (slot.rows.sequence + 1) & 0x7FFF_FFFF;
            let end = store_key.len() - size_of::<i64>();
            store_key[end..].copy_from_slice(&slot.rows.sequence.to_be_bytes());
            if value.is_none() {
                // There is nothing to delete, but an in-memory store still advances its time, and
                // the tombstone is still logged.
                let store_key = store_key.freeze();
                if shape.layout == KeyLayout::Memory {
                    self.context.store_row(self.id, &store_key, None);
                }
                return self.context.log_row(self.id, &store_key, None);
            }
        }
        self.context.write(self.id, &store_key, value)?;
        self.context.state.key_buffer = store_key;
        Ok(())
    }

    pub(crate) fn fetch_at(&mut self, store_key: &[u8]) -> Result<Option<Row>> {
        let shape = self.shape()?;
        if shape.duplicates && shape.layout == KeyLayout::Memory {
            return Ok(None);
        }
        let found = self.context.read(self.id, store_key)?;
        Ok(found.map(|(value, timestamp)| Row { value, timestamp }))
    }

    /// Returns the windows for `key` that start in `from..=to`, ordered by start time.
    pub fn fetch_range(&mut self, key: &Value, from: i64, to: i64) -> Result<Vec<(i64, Row)>> {
        let WindowShape { layout, duplicates, .. } = self.shape()?;
        let slot = self.context.slot(self.id);
        let key = slot.key_bytes(key)?;
        let from = from.max(0);
        // A global store is written by another task, which cannot invalidate this task's probes.
        let can_probe =
            duplicates && !slot.is_global && matches!(layout, KeyLayout::KeyFirst { .. });
        let entries = if can_probe && from <= to {
            self.probe(&key, from, to)?
        } else {
            self.scan_key(&key, from, to, 0)?
        };
        self.decode_rows(entries)
    }

    /// Like `fetch_range`, but includes the windows that expired within the last `margin_ms`.
    pub(crate) fn fetch_range_with_margin(
        &mut self,
        key: &Value,
        from: i64,
        to: i64,
        margin_ms: i64,
    ) -> Result<Vec<(i64, Row)>> {
        let key = self.context.slot(self.id).key_bytes(key)?;
        let entries = self.scan_key(&key, from.max(0), to, margin_ms)?;
        self.decode_rows(entries)
    }

    fn decode_rows(&mut self, entries: Vec<(i64, RowValue)>) -> Result<Vec<(i64, Row)>> {
        let slot = self.context.slot(self.id);
        let row = |(time, value): (i64, RowValue)| {
            let (value, timestamp) = slot.decode_row(&value)?;
            Ok((time, Row { value, timestamp }))
        };
        entries.into_iter().map(row).collect()
    }

    /// Like `scan_key`, but uses the probe cache.
    fn probe(&mut self, key: &Bytes, from: i64, to: i64) -> Result<Vec<(i64, RowValue)>> {
        let started_at = self.context.start_timer();
        let slot = self.context.slot(self.id);
        let unexpired_from = slot.oldest().map_or(from, |(_, oldest)| oldest.max(from));
        if let Some(entries) = slot.probes.get(key, unexpired_from, to) {
            self.context.record_latency(self.id, Operation::Fetch, started_at);
            return Ok(entries);
        }
        // A join's range moves forward with each record, so read ahead. The extra range is usually
        // in the future and therefore empty.
        let scan_to = to.saturating_add((to - from) / 2);
        let mut entries = self.scan_key(key, from, scan_to, 0)?;
        self.context.slot(self.id).probes.insert(key, from, scan_to, &entries);
        entries.retain(|(time, _)| *time <= to);
        Ok(entries)
    }

    /// Returns the start times and values of a key's windows that start in `from..=to`.
    fn scan_key(
        &mut self,
        key: &Bytes,
        from: i64,
        to: i64,
        margin_ms: i64,
    ) -> Result<Vec<(i64, RowValue)>> {
        let layout = self.shape()?.layout;
        let entries = self.context.fetch_key(self.id, layout, key, from, to, margin_ms)?;
        Ok(entries.into_iter().map(|(entry, value)| (entry.time, value)).collect())
    }

    /// Like `fetch_range`, with the latest window first.
    pub fn backward_fetch_range(
        &mut self,
        key: &Value,
        from: i64,
        to: i64,
    ) -> Result<Vec<(i64, Row)>> {
        self.fetch_range(key, from, to).map(reversed)
    }

    /// Returns the windows that start in `from..=to`, for all keys.
    pub fn fetch_all(&mut self, from: i64, to: i64) -> Result<Vec<(WindowedKey, Row)>> {
        let bounds = self.shape()?.layout.span(from, to);
        let entries = self.context.scan(self.id, &bounds)?;
        self.windows(entries, from, to)
    }

    /// Returns the next batch of windows in the order of [`all`](Self::all), and advances `cursor`.
    pub fn next_batch(&mut self, cursor: &mut Cursor) -> Result<Vec<(WindowedKey, Row)>> {
        self.shape()?;
        let entries = self.context.next_rows(self.id, cursor)?;
        self.windows(entries, 0, i64::MAX)
    }

    fn windows(
        &mut self,
        entries: Vec<(Bytes, RowValue)>,
        from: i64,
        to: i64,
    ) -> Result<Vec<(WindowedKey, Row)>> {
        let shape = self.shape()?;
        let slot = self.context.slot(self.id);
        let mut windows = Vec::new();
        for (key, value) in entries {
            let entry = shape.layout.decode(&key);
            if entry.time < from || entry.time > to {
                continue;
            }
            let window = Window::of_size(entry.time, shape.size).validate_time_window()?;
            let (value, timestamp) = slot.decode_row(&value)?;
            let key = WindowedKey { key: slot.deserialize_key(&entry.key)?, window };
            windows.push((key, Row { value, timestamp }));
        }
        Ok(windows)
    }

    /// Returns all windows.
    pub fn all(&mut self) -> Result<Vec<(WindowedKey, Row)>> {
        self.fetch_all(0, i64::MAX)
    }

    /// Returns all windows in reverse order.
    pub fn backward_all(&mut self) -> Result<Vec<(WindowedKey, Row)>> {
        self.all().map(reversed)
    }
}

impl KeyLayout {
    /// Returns key bounds that cover all entries with a time in `from..=to`.
    pub(super) fn span(self, from: i64, to: i64) -> Bounds {
        let end = Self::after_segment(self.segment(to)).map_or(Bound::Unbounded, Bound::Excluded);
        (Bound::Included(self.lower_bound(from)), end)
    }
}

impl ProcessorContext<'_> {
    /// Returns the entries for a key within a time range, in store order. Entries that expired
    /// within the last `margin_ms` are included, unless their segment has been dropped.
    pub(super) fn fetch_key(
        &mut self,
        store: usize,
        layout: KeyLayout,
        key: &Bytes,
        from: i64,
        to: i64,
        margin_ms: i64,
    ) -> Result<Vec<(EntryKey, RowValue)>> {
        if from > to {
            return Ok(Vec::new());
        }
        let is_match =
            |entry: &EntryKey| entry.key == *key && entry.time >= from && entry.time <= to;
        let oldest = self.slot(store).oldest();
        let oldest = oldest.map(|(layout, time)| (layout, time.saturating_sub(margin_ms)));
        let mut found = Vec::new();
        for bounds in self.key_ranges(store, layout, key, from, to)? {
            let entries = self
                .scan_from(store, &bounds, oldest)?
                .into_iter()
                .map(|(bytes, value)| (layout.decode(&bytes), value));
            found.extend(entries.filter(|(entry, _)| is_match(entry)));
        }
        Ok(found)
    }

    /// Returns the key ranges to scan for a given key and time range. A key-first layout needs one
    /// range per non-empty segment.
    fn key_ranges(
        &mut self,
        store: usize,
        layout: KeyLayout,
        key: &Bytes,
        from: i64,
        to: i64,
    ) -> Result<Vec<Bounds>> {
        if !matches!(layout, KeyLayout::KeyFirst { .. }) {
            return Ok(vec![layout.span(from, to)]);
        }
        let last = layout.segment(to);
        let mut ranges = Vec::new();
        let mut next = Some(layout.lower_bound(from));
        while let Some(start) = next {
            let Some(segment) =
                self.slot(store).segment_from(start)?.filter(|found| *found <= last)
            else {
                break;
            };
            let prefix = [&segment.to_be_bytes()[..], &key[..]].concat();
            let low = [&prefix[..], &from.to_be_bytes()].concat();
            let high = [&prefix[..], &to.to_be_bytes(), &[u8::MAX; 8]].concat();
            ranges.push((Bound::Included(low.into()), Bound::Included(high.into())));
            next = KeyLayout::after_segment(segment);
        }
        Ok(ranges)
    }
}
