//! A store's read and write paths: through the cache to the underlying rows and the changelog.

use std::ops::Bound;

use bytes::{BufMut, Bytes, BytesMut};

use super::builder::StoreShape;
use super::cache::{Cache, DirtyRow};
use super::instance::{FlushListener, StoreInstance};
use super::layout::{EntryRef, KeyLayout};
use super::row_value::{RowValue, Stamped};
use super::rows::{Bounds, is_empty, overlay};
use crate::error::Result;
use crate::gate::{LeavingRecord, dropped_record_error};
use crate::record::{Headers, Record, RecordContext, check_timestamp};
use crate::task::{Operation, ProcessorContext, ProducerRecord};
use crate::value::{Change, Value};
use crate::windows::{Window, WindowedKey};

impl ProcessorContext<'_> {
    pub(crate) fn slot(&mut self, store: usize) -> &mut StoreInstance {
        &mut self.state.stores[store]
    }

    /// Takes the empty scratch buffer for a serialized key. The caller returns it to `state.place`
    /// for reuse.
    pub(super) fn take_key_buffer(&mut self) -> BytesMut {
        let mut store_key = std::mem::take(&mut self.state.key_buffer);
        store_key.clear();
        store_key
    }

    /// Reads a row, checking the cache first. Includes the timestamp if the store is timestamped.
    pub(super) fn read(&mut self, store: usize, key: &[u8]) -> Result<Option<Stamped>> {
        let started_at = self.start_timer();
        let found = self.read_row(store, key);
        let operation = match self.slot(store).windows() {
            Some(_) => Operation::Fetch,
            None => Operation::Get,
        };
        self.record_latency(store, operation, started_at);
        found
    }

    fn read_row(&mut self, store: usize, key: &[u8]) -> Result<Option<Stamped>> {
        if let Some(cache) = &mut self.slot(store).cache {
            let found = cache.get(key);
            self.record_cache_lookup(store, found.is_some());
            if let Some(found) = found {
                return found.map(|row| self.slot(store).decode_row(&row)).transpose();
            }
        }
        // Queries do not populate the cache. Standby updates bypass the cache, so the entries would
        // go stale.
        let is_processing = self.state.record.is_some();
        let free_bytes = self.state.settings.cache_size.saturating_sub(self.state.cached_bytes());
        let slot = self.slot(store);
        let Some(bytes) = slot.stored(key)? else { return Ok(None) };
        let stamped = slot.read_value(&bytes)?;
        let cache = slot.cache.as_mut().filter(|_| is_processing);
        if let (Some(cache), StoreShape::KeyValue { .. }) = (cache, slot.shape)
            && (Cache::entry_size(key, bytes.len(), None) <= free_bytes || cache.accepts_read(key))
        {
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
            self.evict_to_limit(store)?;
        }
        Ok(Some(stamped))
    }

    /// Writes a row to the cache, or directly to an uncached store.
    pub(super) fn write(
        &mut self,
        store: usize,
        store_key: &[u8],
        value: Option<RowValue>,
    ) -> Result<()> {
        let started_at = self.start_timer();
        let operation = match (&value, self.slot(store).shape) {
            (None, StoreShape::KeyValue { .. }) => Operation::Delete,
            (None, StoreShape::Session { .. }) => Operation::Remove,
            _ => Operation::Put,
        };
        let written = self.write_row(store, store_key, value);
        self.record_latency(store, operation, started_at);
        written
    }

    /// Fails if the changelog's gate rejects the row or tombstone.
    pub(super) fn check_row(
        &self,
        store: usize,
        key: &[u8],
        value: Option<&RowValue>,
    ) -> Result<()> {
        let slot = &self.state.stores[store];
        let record = self.state.record.as_ref();
        let (Some(gate), Some(topic)) = (&slot.gate, &slot.changelog) else { return Ok(()) };
        let leaving = LeavingRecord {
            key_bytes: Some(key.len()),
            value_bytes: value.map(RowValue::len),
            headers: &[],
            timestamp: match value.filter(|_| slot.is_timestamped) {
                None => record.map_or(0, |record| record.timestamp),
                Some(RowValue::Bytes(bytes)) => split_timestamp(bytes).0,
                Some(RowValue::Value { timestamp, .. }) => *timestamp,
            },
            now: self.state.wall_clock,
            source: record.map(|record| &record.metadata),
        };
        let content = || match value {
            None => key.to_vec(),
            Some(RowValue::Bytes(bytes)) => [key, bytes].concat(),
            // A serialization error is raised when the row is written.
            Some(RowValue::Value { value, timestamp, .. }) => {
                [key, &slot.value_bytes(value, *timestamp).unwrap_or_default()].concat()
            }
        };
        if gate.takes_content(&leaving, &content) {
            Ok(())
        } else {
            Err(dropped_record_error(topic))
        }
    }

    fn write_row(&mut self, store: usize, store_key: &[u8], value: Option<RowValue>) -> Result<()> {
        self.check_row(store, store_key, value.as_ref())?;
        let slot = &mut self.state.stores[store];
        let record = &self.state.record;
        if let Some(context) = record {
            slot.advance_position(&context.metadata);
        }
        match &mut slot.cache {
            Some(cache) => {
                let context = match record {
                    None => RecordContext::for_punctuation(0),
                    Some(context) if self.state.settings.keeps_source => {
                        context.clone().for_cache()
                    }
                    Some(context) => context.without_source(),
                };
                // An extended session is deleted and then put under a new key. Skip eviction so
                // that both are flushed together.
                let is_growing =
                    value.is_none() && matches!(slot.shape, StoreShape::Session { .. });
                cache.put(store_key, value, Some(context));
                if is_growing { Ok(()) } else { self.evict_to_limit(store) }
            }
            None => {
                let value = value.map(|value| self.row_bytes(store, value)).transpose()?;
                self.write_through(store, store_key, value)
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
        self.arena_bytes(store, &value, timestamp)
    }

    /// Writes a row to the underlying store and the changelog.
    fn write_through(&mut self, store: usize, key: &[u8], value: Option<Bytes>) -> Result<()> {
        self.store_row(store, key, value.clone());
        if let StoreShape::KeyValue { capacity: Some(capacity), .. } = self.slot(store).shape
            && let Some(oldest) = self.slot(store).rows.touch(key, capacity)
        {
            self.log_row(store, &oldest, None)?;
        }
        self.log_row(store, key, value)
    }

    /// Writes a row to the underlying store, or drops it if its window has expired.
    pub(super) fn store_row(&mut self, store: usize, key: &[u8], value: Option<Bytes>) {
        if !self.slot(store).store(key, value) {
            self.state.dropped += 1;
        }
    }

    /// Writes a row to the changelog. Windowed keys use Kafka's format, and the row's timestamp
    /// becomes the record timestamp.
    pub(super) fn log_row(&mut self, store: usize, key: &[u8], value: Option<Bytes>) -> Result<()> {
        let slot = &self.state.stores[store];
        if slot.changelog.is_none() {
            return Ok(());
        }
        let now = self.state.record.as_ref().map_or(0, |context| context.timestamp);
        let (value, timestamp) = match value {
            Some(value) if slot.is_timestamped => {
                let (timestamp, value) = split_timestamp(&value);
                (Some(value), timestamp)
            }
            value => (value, now),
        };
        let key = match slot.shape {
            StoreShape::Window { layout, .. } => {
                let EntryRef { key, time, second } = layout.read(key);
                let memory = self.state.output_arena.buffer();
                memory.put_slice(key);
                memory.put_i64(time);
                memory.put_i32(i32::try_from(second).unwrap_or(i32::MAX));
                self.state.output_arena.take()
            }
            StoreShape::Session { layout, .. } => {
                let window = session_window(layout, key);
                [layout.read(key).key, &window.end.to_be_bytes(), &window.start.to_be_bytes()]
                    .concat()
                    .into()
            }
            _ => self.state.output_arena.copy(key),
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
        self.state.produce_with_store(
            store,
            ProducerRecord {
                topic,
                partition,
                partition_by: None,
                key: Some(key),
                value,
                timestamp,
                headers: Vec::new(),
            },
        );
    }

    /// Evicts from a store's cache until the task's caches fit within their combined limit.
    fn evict_to_limit(&mut self, store: usize) -> Result<()> {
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

    /// Flushes the dirty entries in a store's cache.
    pub(crate) fn flush_cache(&mut self, store: usize) -> Result<()> {
        let started_at = self.start_timer();
        let Some(cache) = &mut self.slot(store).cache else { return Ok(()) };
        let rows = cache.take_dirty();
        let flushed = self.flush_rows(store, rows);
        self.record_latency(store, Operation::Flush, started_at);
        flushed
    }

    fn flush_rows(&mut self, store: usize, rows: Vec<DirtyRow>) -> Result<()> {
        let deleted: Vec<_> =
            rows.iter().filter(|row| row.value.is_none()).map(|row| row.key.clone()).collect();
        for mut row in rows {
            let context = std::mem::replace(&mut self.state.record, row.write.take());
            let outcome = self.flush_row(store, row);
            self.state.record = context;
            outcome?;
        }
        if let Some(cache) = &mut self.slot(store).cache {
            deleted.iter().for_each(|key| cache.delete(key));
        }
        Ok(())
    }

    /// Writes a flushed row and forwards it.
    fn flush_row(&mut self, store: usize, row: DirtyRow) -> Result<()> {
        if let StoreShape::Window { layout, size, .. } = self.slot(store).shape {
            Window::of_size(layout.read(&row.key).time, size).validate_time_window()?;
        }
        let bytes = row.value.clone().map(|value| self.row_bytes(store, value)).transpose()?;
        let Some(listener) = self.slot(store).listener else {
            return self.write_through(store, &row.key, bytes);
        };
        let needs_old = row.value.is_none() || listener.sends_old;
        let old = if needs_old { self.slot(store).stored(&row.key)? } else { None };
        if row.value.is_none() && old.is_none() {
            // An expired session is not retracted, but it must not be merged a second time.
            let slot = self.slot(store);
            if matches!(slot.shape, StoreShape::Session { .. })
                && slot.rows.get(&row.key)?.is_some()
            {
                return self.write_through(store, &row.key, None);
            }
            return Ok(());
        }
        self.write_through(store, &row.key, bytes)?;
        let old = old.filter(|_| listener.sends_old).map(RowValue::Bytes);
        let record = self.flushed_record(store, &row.key, row.value, old)?;
        self.forward_from(listener.node, record)
    }

    /// Builds the table update for a flushed row from its new and old values.
    fn flushed_record(
        &mut self,
        store: usize,
        store_key: &[u8],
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
            StoreShape::Window { layout, size, .. } => {
                Some(Window::of_size(layout.read(store_key).time, size))
            }
            StoreShape::Session { layout, .. } => {
                let window = session_window(layout, store_key);
                window_end = Some(window.end);
                if stores_headers {
                    headers = Headers::default();
                }
                Some(window)
            }
            _ => None,
        };
        let key = slot.decode_key(store_key)?;
        let key = match window {
            Some(window) => Value::new(WindowedKey { key, window }),
            None => key,
        };
        let new = new.map(|row| slot.decode_row(&row)).transpose()?;
        let old = old.map(|row| slot.decode_row(&row)).transpose()?;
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
        oldest: Option<(KeyLayout, i64)>,
    ) -> Result<Vec<(Bytes, RowValue)>> {
        if is_empty(bounds) {
            return Ok(Vec::new());
        }
        let started_at = self.start_timer();
        let found = self.scan_rows(store, bounds, oldest);
        let operation = match (self.slot(store).windows(), bounds) {
            (Some(_), _) => Operation::Fetch,
            (None, (Bound::Unbounded, Bound::Unbounded)) => Operation::All,
            (None, _) => Operation::Range,
        };
        self.record_latency(store, operation, started_at);
        found
    }

    fn scan_rows(
        &mut self,
        store: usize,
        bounds: &Bounds,
        oldest: Option<(KeyLayout, i64)>,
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
                let cached = cache.range(bounds.clone()).map(|(key, value)| (key, value.clone()));
                overlay(cached, |key| cache.is_deleted(key), stored).collect()
            }
        }
    }
}

impl StoreInstance {
    pub(crate) fn key_bytes(&self, key: &Value) -> Result<Bytes> {
        self.key.serialize(&self.serde_topic, key)
    }

    pub(super) fn deserialize_key(&self, bytes: &Bytes) -> Result<Value> {
        self.key.deserialize(&self.serde_topic, bytes)
    }

    /// Deserializes the record key from an encoded store key.
    fn decode_key(&self, store_key: &[u8]) -> Result<Value> {
        let key = self.windows().map_or(store_key, |(layout, _)| layout.read(store_key).key);
        self.deserialize_key(&Bytes::copy_from_slice(key))
    }

    /// Deserializes a stored value, with its timestamp if the store is timestamped.
    pub(super) fn read_value(&self, bytes: &Bytes) -> Result<Stamped> {
        if self.is_timestamped {
            let (timestamp, value) = split_timestamp(bytes);
            let value = self.value.deserialize(&self.serde_topic, &value)?;
            return Ok((value, Some(timestamp)));
        }
        Ok((self.value.deserialize(&self.serde_topic, bytes)?, None))
    }

    pub(crate) fn set_listener(&mut self, listener: FlushListener) -> bool {
        self.listener = self.cache.is_some().then_some(listener);
        self.cache.is_some()
    }
}

/// Decodes the key and window of a session entry.
pub(super) fn decode_session(layout: KeyLayout, key: &Bytes) -> (Bytes, Window) {
    (layout.decode(key).key, session_window(layout, key))
}

/// Decodes the window of a session entry. In-memory stores invert the start so that later starts
/// sort first.
fn session_window(layout: KeyLayout, key: &[u8]) -> Window {
    let EntryRef { time: end, second, .. } = layout.read(key);
    let start = if layout == KeyLayout::Memory { i64::MAX.wrapping_sub(second) } else { second };
    Window { start, end }
}

pub(super) fn split_timestamp(bytes: &Bytes) -> (i64, Bytes) {
    let mut stamp = [0; 8];
    stamp.copy_from_slice(&bytes[..8]);
    (i64::from_be_bytes(stamp), bytes.slice(8..))
}
