//! The read and write paths of a store: through the cache to the underlying rows and the changelog.

use std::ops::Bound;

use bytes::{BufMut, Bytes, BytesMut};

use super::builder::Shape;
use super::cache::{Dirty, Write};
use super::layout::{EntryKey, EntryRef, Layout};
use super::row_value::{RowValue, Stamped};
use super::rows::{Bounds, is_empty, overlay};
use super::slot::{Listener, Slot};
use crate::error::Result;
use crate::gate::{LeavingRecord, left_out};
use crate::record::{Headers, Record, RecordContext, check_timestamp};
use crate::task::{Operation, ProcessorContext, ProducerRecord};
use crate::value::{Change, Value};
use crate::windows::{Window, WindowedKey};

impl ProcessorContext<'_> {
    pub(crate) fn slot(&mut self, store: usize) -> &mut Slot {
        &mut self.state.stores[store]
    }

    /// Takes the empty scratch buffer for a serialized key. The caller returns it to `state.place`
    /// for reuse.
    pub(super) fn take_key_buffer(&mut self) -> BytesMut {
        let mut place = std::mem::take(&mut self.state.place);
        place.clear();
        place
    }

    /// Reads a row, checking the cache first. Includes the timestamp if the store is timestamped.
    pub(super) fn read(&mut self, store: usize, key: &[u8]) -> Result<Option<Stamped>> {
        let begun = self.begin();
        let found = self.read_row(store, key);
        let operation = match self.slot(store).windows() {
            Some(_) => Operation::Fetch,
            None => Operation::Get,
        };
        self.end(store, operation, begun);
        found
    }

    fn read_row(&mut self, store: usize, key: &[u8]) -> Result<Option<Stamped>> {
        if let Some(cache) = &mut self.slot(store).cache {
            let found = cache.get(key);
            self.looked_up(store, found.is_some());
            if let Some(found) = found {
                return found.map(|row| self.slot(store).stamped_of(&row)).transpose();
            }
        }
        // Queries do not populate the cache. Standby updates bypass the cache, so the entries would
        // go stale.
        let is_processing = self.state.record.is_some();
        let slot = self.slot(store);
        let Some(bytes) = slot.stored(&Bytes::copy_from_slice(key))? else { return Ok(None) };
        let stamped = slot.read_value(&bytes)?;
        let cache = slot.cache.as_mut().filter(|_| is_processing);
        if let (Some(cache), Shape::KeyValue { .. }) = (cache, slot.shape) {
            let (value, timestamp) = &stamped;
            let row = match slot.value.exact_size(value) {
                Some(_) => RowValue::Value {
                    value: value.clone(),
                    timestamp: timestamp.unwrap_or_default(),
                    size: bytes.len(),
                },
                None => RowValue::Bytes(bytes),
            };
            cache.put(key, Some(row), None);
            self.make_room(store)?;
        }
        Ok(Some(stamped))
    }

    /// Writes a row to the cache, or directly to an uncached store. `place` is the encoded `key`.
    pub(super) fn write(
        &mut self,
        store: usize,
        key: &Value,
        place: &[u8],
        value: Option<RowValue>,
    ) -> Result<()> {
        let begun = self.begin();
        let operation = match (&value, self.slot(store).shape) {
            (None, Shape::KeyValue { .. }) => Operation::Delete,
            (None, Shape::Session { .. }) => Operation::Remove,
            _ => Operation::Put,
        };
        let written = self.write_row(store, key, place, value);
        self.end(store, operation, begun);
        written
    }

    /// Fails if the changelog's gate rejects the row.
    pub(super) fn check_row(&self, store: usize, key: &[u8], value: &RowValue) -> Result<()> {
        let slot = &self.state.stores[store];
        let record = self.state.record.as_ref();
        let (Some(gate), Some(topic)) = (&slot.gate, &slot.changelog) else { return Ok(()) };
        let takes = gate.takes(&LeavingRecord {
            key_bytes: Some(key.len()),
            value_bytes: Some(value.len()),
            timestamp: match value {
                _ if !slot.is_timestamped => record.map_or(0, |record| record.timestamp),
                RowValue::Bytes(bytes) => split_stamp(bytes).0,
                RowValue::Value { timestamp, .. } => *timestamp,
            },
            now: self.state.wall_clock,
            source: record.map(|record| &record.metadata),
        });
        if takes { Ok(()) } else { Err(left_out(topic)) }
    }

    fn write_row(
        &mut self,
        store: usize,
        key: &Value,
        place: &[u8],
        value: Option<RowValue>,
    ) -> Result<()> {
        if let Some(value) = &value {
            self.check_row(store, place, value)?;
        }
        let slot = &mut self.state.stores[store];
        let record = &self.state.record;
        if let Some(context) = record {
            slot.move_on(&context.metadata);
        }
        match &mut slot.cache {
            Some(cache) => {
                let context = match record {
                    None => RecordContext::of_punctuation(0),
                    Some(context) if self.state.settings.keeps_source => {
                        context.clone().for_cache()
                    }
                    Some(context) => context.without_source(),
                };
                let is_needed = slot.listener.is_some() && slot.key.exact_size(key).is_some();
                let key = is_needed.then(|| key.clone());
                // An extended session is deleted and then put under a new key. Skip eviction so
                // that both are flushed together.
                let is_growing = value.is_none() && matches!(slot.shape, Shape::Session { .. });
                cache.put(place, value, Some(Write { context, key }));
                if is_growing { Ok(()) } else { self.make_room(store) }
            }
            None => {
                let value = value.map(|value| self.row_bytes(store, value)).transpose()?;
                self.write_through(store, &Bytes::copy_from_slice(place), value)
            }
        }
    }

    /// Serializes a row for the underlying store.
    fn row_bytes(&mut self, store: usize, row: RowValue) -> Result<Bytes> {
        let (value, timestamp) = match row {
            RowValue::Bytes(bytes) => return Ok(bytes),
            RowValue::Value { value, timestamp, .. } => (value, timestamp),
        };
        let slot = &self.state.stores[store];
        if slot.rows.unwritten().is_none() {
            // In-memory rows are long-lived, so each gets its own allocation.
            return slot.value_bytes(&value, timestamp);
        }
        let written = slot.write_value(&value, timestamp, self.state.flushed.memory());
        let bytes = self.state.flushed.take();
        written.map(|()| bytes)
    }

    /// Writes a row to the underlying store and the changelog.
    fn write_through(&mut self, store: usize, key: &Bytes, value: Option<Bytes>) -> Result<()> {
        self.store_row(store, key, value.clone());
        if let Shape::KeyValue { capacity: Some(capacity), .. } = self.slot(store).shape
            && let Some(eldest) = self.slot(store).rows.touch(key, capacity)
        {
            self.log_row(store, &eldest, None)?;
        }
        self.log_row(store, key, value)
    }

    /// Writes a row to the underlying store, or drops it if its window has expired.
    pub(super) fn store_row(&mut self, store: usize, key: &Bytes, value: Option<Bytes>) {
        if !self.slot(store).store(key, value) {
            self.state.dropped += 1;
        }
    }

    /// Writes a row to the changelog. Windowed keys use Kafka's format, and the row's timestamp
    /// becomes the record timestamp.
    pub(super) fn log_row(
        &mut self,
        store: usize,
        key: &Bytes,
        value: Option<Bytes>,
    ) -> Result<()> {
        let slot = &self.state.stores[store];
        if slot.changelog.is_none() {
            return Ok(());
        }
        let now = self.state.record.as_ref().map_or(0, |context| context.timestamp);
        let (value, timestamp) = match value {
            Some(value) if slot.is_timestamped => {
                let (timestamp, value) = split_stamp(&value);
                (Some(value), timestamp)
            }
            value => (value, now),
        };
        let key = match slot.shape {
            Shape::Window { layout, .. } => {
                let EntryRef { key, time, second } = layout.read(key);
                let memory = self.state.written.memory();
                memory.put_slice(key);
                memory.put_i64(time);
                memory.put_i32(i32::try_from(second).unwrap_or(i32::MAX));
                self.state.written.take()
            }
            Shape::Session { layout, .. } => {
                let (key, window) = session_of(layout, key);
                [&key[..], &window.end.to_be_bytes(), &window.start.to_be_bytes()].concat().into()
            }
            _ => key.clone(),
        };
        self.log_at(store, key, value, timestamp)
    }

    /// Writes a timestamped record to the store's changelog, if any. Fails if the timestamp is
    /// negative.
    pub(super) fn log_at(
        &mut self,
        store: usize,
        key: Bytes,
        value: Option<Bytes>,
        timestamp: i64,
    ) -> Result<()> {
        if self.slot(store).changelog.is_some() {
            check_timestamp(timestamp)?;
        }
        self.log(store, key, value, Some(timestamp));
        Ok(())
    }

    /// Adds a record to a store's changelog, if it has one.
    pub(super) fn log(
        &mut self,
        store: usize,
        key: Bytes,
        value: Option<Bytes>,
        timestamp: Option<i64>,
    ) {
        let Some(topic) = self.slot(store).changelog.clone() else { return };
        let partition = Some(self.state.settings.partition);
        self.state.produced.push(ProducerRecord {
            topic,
            partition,
            partition_by: None,
            key: Some(key),
            value,
            timestamp,
            headers: Vec::new(),
        });
    }

    /// Evicts from a store's cache until the task's caches fit within their combined limit.
    fn make_room(&mut self, store: usize) -> Result<()> {
        while self.state.cached_bytes() > self.state.settings.cache_size {
            let Some(cache) = &mut self.slot(store).cache else { return Ok(()) };
            if cache.is_next_dirty() {
                let rows = cache.take_dirty();
                self.flush_rows(store, rows)?;
            }
            let Some(rows) = self.slot(store).cache.as_mut().and_then(|cache| cache.evict()) else {
                return Ok(());
            };
            self.flush_rows(store, rows)?;
        }
        Ok(())
    }

    /// Flushes the dirty entries of a store's cache.
    pub(crate) fn flush_cache(&mut self, store: usize) -> Result<()> {
        let begun = self.begin();
        let Some(cache) = &mut self.slot(store).cache else { return Ok(()) };
        let rows = cache.take_dirty();
        let flushed = self.flush_rows(store, rows);
        self.end(store, Operation::Flush, begun);
        flushed
    }

    fn flush_rows(&mut self, store: usize, rows: Vec<Dirty>) -> Result<()> {
        let deleted: Vec<_> =
            rows.iter().filter(|row| row.value.is_none()).map(|row| row.key.clone()).collect();
        for mut row in rows {
            let (context, key) = row.write.take().map(|write| (write.context, write.key)).unzip();
            let context = std::mem::replace(&mut self.state.record, context);
            let outcome = self.flush_row(store, row, key.flatten());
            self.state.record = context;
            outcome?;
        }
        if let Some(cache) = &mut self.slot(store).cache {
            deleted.iter().for_each(|key| cache.delete(key));
        }
        Ok(())
    }

    /// Writes a flushed row and forwards it. `key` is the deserialized key, if available.
    fn flush_row(&mut self, store: usize, row: Dirty, key: Option<Value>) -> Result<()> {
        if let Shape::Window { layout, size, .. } = self.slot(store).shape {
            Window::of_size(layout.read(&row.key).time, size).of_time()?;
        }
        let bytes = row.value.clone().map(|value| self.row_bytes(store, value)).transpose()?;
        let Some(listener) = self.slot(store).listener else {
            return self.write_through(store, &row.key, bytes);
        };
        let needs_old = row.value.is_none() || listener.sends_old;
        let old = if needs_old { self.slot(store).stored(&row.key)? } else { None };
        if row.value.is_none() && old.is_none() {
            return Ok(());
        }
        self.write_through(store, &row.key, bytes)?;
        let old = old.filter(|_| listener.sends_old).map(RowValue::Bytes);
        let record = self.flushed_record(store, &row.key, key, row.value, old)?;
        self.forward_from(listener.node, record)
    }

    /// Builds the table update for a flushed row from its new and old values.
    fn flushed_record(
        &mut self,
        store: usize,
        place: &Bytes,
        key: Option<Value>,
        new: Option<RowValue>,
        old: Option<RowValue>,
    ) -> Result<Record> {
        let context = self.state.record.as_ref();
        let (mut timestamp, mut headers) = context
            .map_or_else(Default::default, |context| (context.timestamp, context.headers.clone()));
        let stores_headers = self.state.settings.config.stores_headers();
        let slot = self.slot(store);
        let mut window_end = None;
        let window = match slot.shape {
            Shape::Window { layout, size, .. } => {
                Some(Window::of_size(layout.read(place).time, size))
            }
            Shape::Session { layout, .. } => {
                let (_, window) = session_of(layout, place);
                window_end = Some(window.end);
                if stores_headers {
                    headers = Headers::default();
                }
                Some(window)
            }
            _ => None,
        };
        let key = key.map_or_else(|| slot.key_at(place), Ok)?;
        let key = match window {
            Some(window) => Value::new(WindowedKey { key, window }),
            None => key,
        };
        let new = new.map(|row| slot.stamped_of(&row)).transpose()?;
        let old = old.map(|row| slot.stamped_of(&row)).transpose()?;
        if let Some((_, Some(stamp))) = &new {
            timestamp = *stamp;
        }
        let value = |stamped: Option<(Value, Option<i64>)>| stamped.map(|(value, _)| value);
        let value = Change::latest(value(new), value(old)).into_value();
        Ok(Record { key: Some(key), value, timestamp: window_end.unwrap_or(timestamp), headers })
    }

    /// Returns the rows in a range from the store and its cache, ordered by encoded key.
    pub(super) fn scan(&mut self, store: usize, bounds: &Bounds) -> Result<Vec<(Bytes, RowValue)>> {
        let oldest = self.slot(store).oldest();
        self.scan_from(store, bounds, oldest)
    }

    /// Like `scan`, but `oldest` sets the time before which stored windows are skipped.
    pub(super) fn scan_from(
        &mut self,
        store: usize,
        bounds: &Bounds,
        oldest: Option<(Layout, i64)>,
    ) -> Result<Vec<(Bytes, RowValue)>> {
        if is_empty(bounds) {
            return Ok(Vec::new());
        }
        let begun = self.begin();
        let found = self.scan_rows(store, bounds, oldest);
        let operation = match (self.slot(store).windows(), bounds) {
            (Some(_), _) => Operation::Fetch,
            (None, (Bound::Unbounded, Bound::Unbounded)) => Operation::All,
            (None, _) => Operation::Range,
        };
        self.end(store, operation, begun);
        found
    }

    fn scan_rows(
        &mut self,
        store: usize,
        bounds: &Bounds,
        oldest: Option<(Layout, i64)>,
    ) -> Result<Vec<(Bytes, RowValue)>> {
        let slot = self.slot(store);
        let is_live =
            |key: &Bytes| oldest.is_none_or(|(layout, oldest)| layout.read(key).time >= oldest);
        let stored = slot
            .rows
            .range(bounds.clone())
            .filter(|row| row.as_ref().map_or(true, |(key, _)| is_live(key)))
            .map(|row| row.map(|(key, value)| (key, RowValue::Bytes(value))));
        match &slot.cache {
            None => stored.collect(),
            Some(cache) => {
                let cached = cache.range(bounds.clone());
                overlay(cached.map(|(key, value)| (key, value.cloned())), stored).collect()
            }
        }
    }
}

impl Slot {
    pub(crate) fn key_bytes(&self, key: &Value) -> Result<Bytes> {
        self.key.serialize(&self.serde_topic, key)
    }

    pub(super) fn key_of(&self, bytes: &Bytes) -> Result<Value> {
        self.key.deserialize(&self.serde_topic, bytes)
    }

    /// Deserializes the record key from an encoded store key.
    fn key_at(&self, place: &Bytes) -> Result<Value> {
        match self.windows() {
            Some((layout, _)) => self.key_of(&layout.decode(place).key),
            None => self.key_of(place),
        }
    }

    /// Deserializes a stored value, with its timestamp if the store is timestamped.
    pub(super) fn read_value(&self, bytes: &Bytes) -> Result<Stamped> {
        if self.is_timestamped {
            let (timestamp, value) = split_stamp(bytes);
            let value = self.value.deserialize(&self.serde_topic, &value)?;
            return Ok((value, Some(timestamp)));
        }
        Ok((self.value.deserialize(&self.serde_topic, bytes)?, None))
    }

    pub(crate) fn listen(&mut self, listener: Listener) -> bool {
        self.listener = self.cache.is_some().then_some(listener);
        self.cache.is_some()
    }
}

/// Decodes the key and window of a session entry. In-memory stores invert the start so that later
/// starts sort first.
pub(super) fn session_of(layout: Layout, key: &Bytes) -> (Bytes, Window) {
    let EntryKey { key, time: end, second } = layout.decode(key);
    let start = if layout == Layout::Memory { i64::MAX.wrapping_sub(second) } else { second };
    (key, Window { start, end })
}

pub(super) fn split_stamp(bytes: &Bytes) -> (i64, Bytes) {
    let mut stamp = [0; 8];
    stamp.copy_from_slice(&bytes[..8]);
    (i64::from_be_bytes(stamp), bytes.slice(8..))
}
