//! Restores a store from its changelog.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::buffer::{Update, VERSION};
use super::builder::StoreShape;
use super::instance::StoreInstance;
use super::join_buffer::BufferedRecord;
use super::layout::EntryKey;
use crate::error::{Error, ErrorKind, Result};
use crate::record::{Header, Headers, Record, RecordContext, RecordMetadata};
use crate::task::InputRecord;

impl StoreInstance {
    /// Applies a changelog record, and advances the store's time no further than `time_max`.
    pub(crate) fn restore(&mut self, record: &InputRecord, time_max: i64) -> Result<()> {
        let Some(key) = &record.key else { return Ok(()) };
        // Copy, because long-lived slices would keep the whole fetch buffer alive.
        let value = record.value.as_ref().map(|value| {
            if self.is_timestamped {
                stamped(record.timestamp, value)
            } else {
                Bytes::copy_from_slice(value)
            }
        });
        match self.shape {
            StoreShape::KeyValue { capacity, .. } => {
                let value = value.map(|value| self.to_stored(value));
                self.rows.set(key, value);
                if let Some(capacity) = capacity {
                    self.rows.touch(key, capacity);
                }
            }
            StoreShape::Window { layout, duplicates, .. } => {
                let (key, mut rest) = split_end(key, 12).ok_or_else(|| self.unreadable())?;
                let time = rest.get_i64();
                let second = i64::from(rest.get_i32());
                if duplicates {
                    self.rows.sequence = self.rows.sequence.max(second);
                }
                self.store_until(&layout.encode(&EntryKey { key, time, second }), value, time_max);
            }
            StoreShape::Session { layout, .. } => {
                let (key, mut rest) = split_end(key, 16).ok_or_else(|| self.unreadable())?;
                let end = rest.get_i64();
                let start = rest.get_i64();
                let entry = EntryKey::for_session(layout, key, start, end);
                self.store_until(&layout.encode(&entry), value, time_max);
            }
            StoreShape::Versioned { retention } => {
                self.observe(record.timestamp.min(time_max));
                let oldest = self.rows.observed_time - retention;
                if record.timestamp >= oldest {
                    self.rows.put_version(key, value, record.timestamp, oldest)?;
                }
            }
            StoreShape::Outer => self.rows.set(key, value),
            StoreShape::Suppress => {
                self.restore_update(&Bytes::copy_from_slice(key), value, &record.headers)?
            }
            StoreShape::JoinBuffer { .. } => {
                self.restore_held(&Bytes::copy_from_slice(key), value, time_max)?
            }
        }
        Ok(())
    }

    fn restore_update(
        &mut self,
        key: &Bytes,
        value: Option<Bytes>,
        headers: &[Header],
    ) -> Result<()> {
        self.buffer.remove(key);
        let Some(mut bytes) = value else { return Ok(()) };
        let version = headers.iter().find(|(name, _)| name == "v");
        if version.and_then(|(_, version)| version.as_deref()) != Some(&[VERSION]) {
            return Err(self.unreadable());
        }
        let update = Update::read(&mut bytes).ok_or_else(|| self.unreadable())?;
        let time = bytes.try_get_i64().map_err(|_| self.unreadable())?;
        self.buffer.insert(key.clone(), time, update);
        Ok(())
    }

    fn restore_held(
        &mut self,
        store_key: &Bytes,
        value: Option<Bytes>,
        time_max: i64,
    ) -> Result<()> {
        let Some(mut bytes) = value else {
            self.rows.set(store_key, None);
            self.join_buffer.remove(store_key);
            return Ok(());
        };
        let update = Update::read(&mut bytes).ok_or_else(|| self.unreadable())?;
        let (key, mut number) = split_end(store_key, 4).ok_or_else(|| self.unreadable())?;
        if key.len() < 9 {
            return Err(self.unreadable());
        }
        let timestamp = (&key[1..9]).get_i64();
        self.rows.sequence = self.rows.sequence.max(i64::from(number.get_i32()));
        self.observe(timestamp.min(time_max));
        let value = update.new.as_ref();
        let value =
            value.map(|value| self.value.deserialize(&self.serde_topic, value)).transpose()?;
        let headers = update.context.headers.clone();
        let record =
            Record { key: Some(self.deserialize_key(&key.slice(9..))?), value, timestamp, headers };
        self.rows.set(store_key, update.new);
        self.join_buffer
            .insert(store_key.clone(), BufferedRecord { record, context: update.context });
        Ok(())
    }

    fn unreadable(&self) -> Error {
        let message =
            format!("the changelog of store {} has a record in an unknown format", self.name);
        Error::new(ErrorKind::ProcessorState, message)
    }
}

fn stamped(timestamp: i64, value: &Bytes) -> Bytes {
    let mut bytes = BytesMut::with_capacity(value.len() + 8);
    bytes.put_i64(timestamp);
    bytes.put_slice(value);
    bytes.freeze()
}

/// Splits off the last `length` bytes.
fn split_end(bytes: &Bytes, length: usize) -> Option<(Bytes, Bytes)> {
    let index = bytes.len().checked_sub(length)?;
    Some((bytes.slice(..index), bytes.slice(index..)))
}

/// Reads length-prefixed bytes. Returns `Some(None)` for null and `None` if the input is truncated.
fn read_nullable(bytes: &mut Bytes) -> Option<Option<Bytes>> {
    let length = bytes.try_get_i32().ok()?;
    let Ok(length) = usize::try_from(length) else { return Some(None) };
    (length <= bytes.len()).then(|| Some(bytes.split_to(length)))
}

fn read_context(bytes: &mut Bytes) -> Option<RecordContext> {
    let timestamp = bytes.try_get_i64().ok()?;
    let offset = bytes.try_get_i64().ok()?;
    let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).ok();
    let topic = text(read_nullable(bytes)??)?;
    let partition = bytes.try_get_i32().ok()?;
    let mut headers = Vec::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        headers.push((text(read_nullable(bytes)??)?, read_nullable(bytes)?));
    }
    let topic = (!topic.is_empty()).then(|| topic.into());
    let metadata = RecordMetadata { topic, partition, offset };
    Some(RecordContext { timestamp, headers: Headers::new(headers), metadata, raw: None })
}

impl Update {
    /// Reads an update in Kafka's format. Returns `None` if the input is truncated.
    fn read(bytes: &mut Bytes) -> Option<Self> {
        let context = read_context(bytes)?;
        let prior = read_nullable(bytes)?;
        let is_prior = bytes.len() >= 4 && (&bytes[..4]).get_i32() == -2;
        let old = read_nullable(bytes)?;
        let old = if is_prior { prior.clone() } else { old };
        let new = read_nullable(bytes)?;
        Some(Self { prior, old, new, context })
    }
}
