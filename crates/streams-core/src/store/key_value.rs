//! The processor API for key-value stores.

use std::ops::Bound;

use bytes::{Bytes, BytesMut};

use super::batch::Cursor;
use super::row_value::RowValue;
use super::rows::Bounds;
use crate::error::{Error, Result};
use crate::task::ProcessorContext;
use crate::value::{Row, Value};

/// A key-value store, plain or with timestamps.
pub struct KeyValueStore<'c, 'a> {
    pub(crate) context: &'c mut ProcessorContext<'a>,
    pub(crate) id: usize,
    pub(crate) is_read_only: bool,
}

impl KeyValueStore<'_, '_> {
    /// Returns the row for `key`, or `None` if it is absent.
    pub fn get(&mut self, key: &Value) -> Result<Option<Row>> {
        let store_key = self.encode_key(key)?;
        let found = self.context.read(self.id, &store_key)?;
        self.context.state.key_buffer = store_key;
        Ok(found.map(|(value, timestamp)| Row { value, timestamp }))
    }

    /// Returns the row for `key` from the underlying store, bypassing the cache.
    pub fn get_uncached(&mut self, key: &Value) -> Result<Option<Row>> {
        let slot = self.context.slot(self.id);
        let key = slot.key_bytes(key)?;
        let Some(bytes) = slot.stored(&key)? else { return Ok(None) };
        let (value, timestamp) = slot.read_value(&bytes)?;
        Ok(Some(Row { value, timestamp }))
    }

    /// Sets the row for `key`. `None` deletes it. `timestamp` is ignored unless the store is
    /// timestamped.
    pub fn put(&mut self, key: &Value, value: Option<&Value>, timestamp: i64) -> Result<()> {
        self.check_writable()?;
        let store_key = self.encode_key(key)?;
        let value =
            value.map(|value| self.context.row_value(self.id, value, timestamp)).transpose()?;
        self.context.write(self.id, &store_key, value)?;
        self.context.state.key_buffer = store_key;
        Ok(())
    }

    /// Serializes a key into the task's scratch buffer, which the caller must return.
    fn encode_key(&mut self, key: &Value) -> Result<BytesMut> {
        let mut store_key = self.context.take_key_buffer();
        self.context.slot(self.id).write_key(key, &mut store_key)?;
        Ok(store_key)
    }

    /// Sets the row for `key` only if it is absent. Returns the existing row, if any.
    pub fn put_if_absent(
        &mut self,
        key: &Value,
        value: Option<&Value>,
        timestamp: i64,
    ) -> Result<Option<Row>> {
        let found = self.get(key)?;
        if found.is_none() {
            self.put(key, value, timestamp)?;
        }
        Ok(found)
    }

    /// Deletes and returns the row for a key.
    pub fn delete(&mut self, key: &Value) -> Result<Option<Row>> {
        let found = self.get(key)?;
        self.put(key, None, 0)?;
        Ok(found)
    }

    /// Returns all rows, ordered by serialized key.
    pub fn all(&mut self) -> Result<Vec<(Value, Row)>> {
        self.rows(&(Bound::Unbounded, Bound::Unbounded))
    }

    /// Returns all rows in descending key order.
    pub fn reverse_all(&mut self) -> Result<Vec<(Value, Row)>> {
        self.all().map(reversed)
    }

    /// Returns the rows in an inclusive key range. `None` means unbounded.
    pub fn range(&mut self, from: Option<&Value>, to: Option<&Value>) -> Result<Vec<(Value, Row)>> {
        let slot = self.context.slot(self.id);
        let bound = |key: Option<&Value>| match key {
            Some(key) => slot.key_bytes(key).map(Bound::Included),
            None => Ok(Bound::Unbounded),
        };
        let bounds = (bound(from)?, bound(to)?);
        self.rows(&bounds)
    }

    /// Like `range`, in descending key order.
    pub fn reverse_range(
        &mut self,
        from: Option<&Value>,
        to: Option<&Value>,
    ) -> Result<Vec<(Value, Row)>> {
        self.range(from, to).map(reversed)
    }

    /// Returns the rows whose serialized key starts with `prefix`.
    pub fn prefix_scan(&mut self, prefix: &Bytes) -> Result<Vec<(Value, Row)>> {
        let end = prefix_upper_bound(prefix).map_or(Bound::Unbounded, Bound::Excluded);
        self.rows(&(Bound::Included(prefix.clone()), end))
    }

    /// Returns the approximate number of rows, excluding rows that exist only in the cache.
    pub fn approximate_num_entries(&mut self) -> usize {
        self.context.slot(self.id).rows.len()
    }

    /// Returns the next batch of rows, ordered by serialized key, and advances `cursor`.
    pub fn next_batch(&mut self, cursor: &mut Cursor) -> Result<Vec<(Value, Row)>> {
        let rows = self.context.next_rows(self.id, cursor)?;
        self.decoded(rows)
    }

    fn rows(&mut self, bounds: &Bounds) -> Result<Vec<(Value, Row)>> {
        let rows = self.context.scan(self.id, bounds)?;
        self.decoded(rows)
    }

    fn decoded(&mut self, rows: Vec<(Bytes, RowValue)>) -> Result<Vec<(Value, Row)>> {
        let slot = self.context.slot(self.id);
        let row = |(key, value): (Bytes, RowValue)| {
            let (value, timestamp) = slot.decode_row(&value)?;
            Ok((slot.deserialize_key(&key)?, Row { value, timestamp }))
        };
        rows.into_iter().map(row).collect()
    }

    fn check_writable(&self) -> Result<()> {
        check_writable(self.is_read_only)
    }
}

pub(super) fn check_writable(is_read_only: bool) -> Result<()> {
    if is_read_only {
        return Err(Error::unsupported("Global store is read only"));
    }
    Ok(())
}

pub(super) fn reversed<T>(mut rows: Vec<T>) -> Vec<T> {
    rows.reverse();
    rows
}

/// Returns the exclusive upper bound of all keys that start with `prefix`, or `None` if there is no
/// such bound.
pub(crate) fn prefix_upper_bound(prefix: &[u8]) -> Option<Bytes> {
    let end = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut next = prefix[..=end].to_vec();
    next[end] += 1;
    Some(next.into())
}
