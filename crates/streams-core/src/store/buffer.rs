//! The suppression buffer, which holds the latest update for each key until it is emitted.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::{BufMut, Bytes, BytesMut};

use crate::error::Result;
use crate::record::RecordContext;
use crate::task::ProcessorContext;
use crate::value::{Change, Value};

/// Buffered updates, ordered by the time at which each key was first buffered.
#[derive(Default)]
pub(crate) struct SuppressBuffer {
    times: HashMap<Bytes, i64>,
    updates: BTreeMap<(i64, Bytes), Update>,
    /// Keys changed since the last changelog write, in order. `is_dirty` holds the same keys as a
    /// set.
    dirty: Vec<Bytes>,
    is_dirty: HashSet<Bytes>,
    size: usize,
}

/// The changelog format version, sent in the `v` header.
pub(super) const VERSION: u8 = 3;

/// A serialized update. `prior` is the key's value before it was first buffered.
pub(super) struct Update {
    pub prior: Option<Bytes>,
    pub old: Option<Bytes>,
    pub new: Option<Bytes>,
    pub context: RecordContext,
}

impl SuppressBuffer {
    pub(super) fn insert(&mut self, key: Bytes, time: i64, update: Update) {
        self.size += update.size(&key);
        self.times.insert(key.clone(), time);
        self.updates.insert((time, key), update);
    }

    fn mark_dirty(&mut self, key: Bytes) {
        if self.is_dirty.insert(key.clone()) {
            self.dirty.push(key);
        }
    }

    pub(super) fn remove(&mut self, key: &Bytes) {
        let Some(time) = self.times.remove(key) else { return };
        if let Some(update) = self.updates.remove(&(time, key.clone())) {
            self.size -= update.size(key);
        }
    }
}

/// A deserialized update that is about to be emitted.
pub(crate) struct Buffered {
    pub key: Value,
    pub change: Change,
    pub context: RecordContext,
}

impl Update {
    fn size(&self, key: &Bytes) -> usize {
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        let old = if self.prior == self.old { 0 } else { length(&self.old) };
        8 + key.len() + length(&self.prior) + old + length(&self.new) + self.context.size()
    }

    /// Serializes the update in Kafka's changelog format.
    fn write(&self, time: i64) -> Bytes {
        let mut bytes = BytesMut::new();
        write_context(&mut bytes, &self.context);
        put_nullable(&mut bytes, self.prior.as_ref());
        match &self.old {
            Some(_) if self.prior == self.old => bytes.put_i32(-2),
            old => put_nullable(&mut bytes, old.as_ref()),
        }
        put_nullable(&mut bytes, self.new.as_ref());
        bytes.put_i64(time);
        bytes.freeze()
    }
}

pub(super) fn put_nullable(bytes: &mut BytesMut, value: Option<&Bytes>) {
    match value {
        Some(value) => {
            bytes.put_i32(i32::try_from(value.len()).unwrap_or(i32::MAX));
            bytes.put_slice(value);
        }
        None => bytes.put_i32(-1),
    }
}

/// Serializes a record context in Kafka's format.
pub(super) fn write_context(bytes: &mut BytesMut, context: &RecordContext) {
    bytes.put_i64(context.timestamp);
    bytes.put_i64(context.metadata.offset);
    let topic = context.metadata.topic.as_deref().unwrap_or_default();
    put_nullable(bytes, Some(&Bytes::copy_from_slice(topic.as_bytes())));
    bytes.put_i32(context.metadata.partition);
    let headers = context.headers.to_vec();
    bytes.put_i32(i32::try_from(headers.len()).unwrap_or(i32::MAX));
    for (key, value) in headers {
        put_nullable(bytes, Some(&key.into()));
        put_nullable(bytes, value.as_ref());
    }
}

impl ProcessorContext<'_> {
    /// Buffers an update, replacing any buffered update for the same key.
    pub(crate) fn buffer(
        &mut self,
        store: usize,
        time: i64,
        key: &Value,
        change: &Change,
    ) -> Result<()> {
        let context = self.record_context().for_cache();
        let slot = self.slot(store);
        let key = slot.key_bytes(key)?;
        let write = |value: &Option<Value>| {
            value.as_ref().map(|value| slot.value.serialize(&slot.serde_topic, value)).transpose()
        };
        let old = write(&change.old)?;
        let new = write(&change.new)?;
        let is_logged = slot.changelog.is_some();
        let buffer = &mut slot.buffer;
        let time = *buffer.times.entry(key.clone()).or_insert(time);
        let buffer_key = (time, key.clone());
        let last = buffer.updates.remove(&buffer_key);
        buffer.size -= last.as_ref().map_or(0, |last| last.size(&key));
        let prior = last.map_or_else(|| old.clone(), |last| last.prior);
        let update = Update { prior, old, new, context };
        buffer.size += update.size(&key);
        buffer.updates.insert(buffer_key, update);
        if is_logged {
            buffer.mark_dirty(key);
        }
        Ok(())
    }

    /// Returns the time of the oldest buffered update.
    pub(crate) fn buffered_since(&mut self, store: usize) -> Option<i64> {
        let oldest = self.slot(store).buffer.updates.first_key_value();
        oldest.map(|((time, _), _)| *time)
    }

    /// Returns the oldest buffered update. It remains buffered until `remove_oldest_buffered` is called.
    pub(crate) fn next_buffered(&mut self, store: usize) -> Result<Option<Buffered>> {
        let slot = self.slot(store);
        let Some(((_, key), update)) = slot.buffer.updates.first_key_value() else {
            return Ok(None);
        };
        let read = |value: &Option<Bytes>| {
            value.as_ref().map(|value| slot.value.deserialize(&slot.serde_topic, value)).transpose()
        };
        let change = Change::latest(read(&update.new)?, read(&update.old)?);
        let key = slot.deserialize_key(key)?;
        Ok(Some(Buffered { key, change, context: update.context.clone() }))
    }

    /// Removes the oldest update.
    pub(crate) fn remove_oldest_buffered(&mut self, store: usize) {
        let slot = self.slot(store);
        let is_logged = slot.changelog.is_some();
        let buffer = &mut slot.buffer;
        let Some(((_, key), update)) = buffer.updates.pop_first() else { return };
        buffer.times.remove(&key);
        buffer.size -= update.size(&key);
        if is_logged {
            buffer.mark_dirty(key);
        }
    }

    /// Returns the number of buffered updates and their size in bytes.
    pub(crate) fn buffer_size(&mut self, store: usize) -> (usize, usize) {
        let buffer = &self.slot(store).buffer;
        (buffer.updates.len(), buffer.size)
    }

    /// Returns the value that a key had before it was buffered, or `None` if it is not buffered.
    pub(crate) fn prior_value(
        &mut self,
        store: usize,
        key: &Value,
    ) -> Result<Option<Option<Value>>> {
        let slot = self.slot(store);
        let key = slot.key_bytes(key)?;
        let Some(time) = slot.buffer.times.get(&key) else { return Ok(None) };
        let Some(update) = slot.buffer.updates.get(&(*time, key)) else { return Ok(None) };
        let prior = update.prior.as_ref();
        prior.map(|value| slot.value.deserialize(&slot.serde_topic, value)).transpose().map(Some)
    }

    /// Writes the buffer's dirty keys to its changelog.
    pub(crate) fn log_buffer(&mut self, store: usize) {
        self.slot(store).buffer.is_dirty.clear();
        for key in std::mem::take(&mut self.slot(store).buffer.dirty) {
            let buffer = &self.slot(store).buffer;
            let time = buffer.times.get(&key).copied();
            let update = time.and_then(|time| {
                let update = buffer.updates.get(&(time, key.clone()))?;
                Some(update.write(time))
            });
            let is_tombstone = update.is_none();
            self.log(store, key, update, None);
            if let (Some(record), false) = (self.state.produced.last_mut(), is_tombstone) {
                record.headers.push(("v".to_owned(), Some(Bytes::from_static(&[VERSION]))));
            }
        }
    }
}
