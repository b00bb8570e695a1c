//! Cached row values, which are either already serialized or serialized lazily on flush.

use bytes::{BufMut, Bytes, BytesMut};

use super::instance::StoreInstance;
use crate::error::Result;
use crate::serde::Serde;
use crate::task::ProcessorContext;
use crate::value::Value;

/// A value, and its timestamp if the store keeps one.
pub(super) type Stamped = (Value, Option<i64>);

/// Size of a value's timestamp prefix.
pub(super) const TIMESTAMP_BYTES: usize = 8;

/// Row value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RowValue {
    /// A value in its stored form.
    Bytes(Bytes),
    /// A value whose serialization is deferred and cannot fail. `size` is its stored size,
    /// including any timestamp.
    Value { value: Value, timestamp: i64, size: usize },
}

impl RowValue {
    /// Returns the stored size in bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Value { size, .. } => *size,
        }
    }
}

impl ProcessorContext<'_> {
    /// Prepares a value for writing to a store.
    pub(super) fn row_value(
        &mut self,
        store: usize,
        value: &Value,
        timestamp: i64,
    ) -> Result<RowValue> {
        let slot = &self.state.stores[store];
        if slot.can_use_arena() {
            self.arena_bytes(store, value, timestamp).map(RowValue::Bytes)
        } else {
            slot.row_value(value, timestamp)
        }
    }

    /// Serializes a value that stays in memory only until the next write to disk.
    pub(super) fn arena_bytes(
        &mut self,
        store: usize,
        value: &Value,
        timestamp: i64,
    ) -> Result<Bytes> {
        let slot = &self.state.stores[store];
        let written = slot.write_value(value, timestamp, self.state.flush_arena.buffer());
        let bytes = self.state.flush_arena.take();
        written.map(|()| bytes)
    }
}

impl StoreInstance {
    /// Returns true if all written values can share allocations. An overwritten value then occupies
    /// memory until the commit. That memory is bounded because the journal counts every write.
    pub fn can_use_arena(&self) -> bool {
        self.is_journaled
            && self.changelog.is_some()
            && self.cache.is_none()
            && self.rows.unwritten().is_some()
    }

    /// Prepares a value for writing, deferring serialization if possible.
    pub fn row_value(&self, value: &Value, timestamp: i64) -> Result<RowValue> {
        match self.value.exact_size(value).filter(|_| self.cache.is_some()) {
            Some(size) => {
                let size = size + if self.is_timestamped { TIMESTAMP_BYTES } else { 0 };
                Ok(RowValue::Value { value: value.clone(), timestamp, size })
            }
            None => self.value_bytes(value, timestamp).map(RowValue::Bytes),
        }
    }

    /// Returns a row's value, with its timestamp if the store is timestamped.
    pub fn decode_row(&self, row: &RowValue) -> Result<Stamped> {
        match row {
            RowValue::Bytes(bytes) => self.read_value(bytes),
            RowValue::Value { value, timestamp, .. } => {
                Ok((value.clone(), self.is_timestamped.then_some(*timestamp)))
            }
        }
    }

    /// Serializes a value, prefixed with its timestamp if the store is timestamped.
    pub fn value_bytes(&self, value: &Value, timestamp: i64) -> Result<Bytes> {
        match (self.is_timestamped, self.value.exact_size(value)) {
            (false, _) => self.value.serialize(&self.serde_topic, value),
            (true, Some(size)) => {
                let mut bytes = BytesMut::with_capacity(TIMESTAMP_BYTES + size);
                self.write_value(value, timestamp, &mut bytes)?;
                Ok(bytes.freeze())
            }
            (true, None) => {
                let value = self.value.serialize(&self.serde_topic, value)?;
                Ok([&timestamp.to_be_bytes()[..], &value[..]].concat().into())
            }
        }
    }

    /// Like `value_bytes`, but appends to `out`.
    pub fn write_value(&self, value: &Value, timestamp: i64, out: &mut BytesMut) -> Result<()> {
        if self.is_timestamped {
            out.put_i64(timestamp);
        }
        write(&*self.value, &self.serde_topic, value, out)
    }

    /// Appends a serialized key to `out`.
    pub fn write_key(&self, key: &Value, out: &mut BytesMut) -> Result<()> {
        write(&*self.key, &self.serde_topic, key, out)
    }
}

fn write(serde: &dyn Serde, topic: &str, value: &Value, out: &mut BytesMut) -> Result<()> {
    if !serde.serialize_into(topic, value, out)? {
        out.put_slice(&serde.serialize(topic, value)?);
    }
    Ok(())
}
