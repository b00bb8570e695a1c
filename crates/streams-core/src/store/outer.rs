//! The store for unmatched records in a left or outer join, ordered by time, side and key.

use std::ops::Bound;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::row_value::RowValue;
use crate::error::Result;
use crate::serde::LazySerde;
use crate::task::ProcessorContext;
use crate::value::Value;

/// A side of a join. For equal timestamps, right records are emitted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Right = 0,
    Left = 1,
}

/// The values for a given key, timestamp and side.
pub(crate) struct OuterEntry {
    pub store_key: Bytes,
    pub timestamp: i64,
    pub side: Side,
    pub key: Value,
    pub values: Vec<Value>,
}

impl ProcessorContext<'_> {
    /// Encodes a store key from a timestamp, a side and a record key.
    pub(crate) fn outer_key(
        &mut self,
        store: usize,
        timestamp: i64,
        side: Side,
        key: &Value,
    ) -> Result<Bytes> {
        let key = self.slot(store).key_bytes(key)?;
        Ok([&timestamp.to_be_bytes()[..], &[side as u8], &key[..]].concat().into())
    }

    /// Appends a value to the list under a store key.
    pub(crate) fn outer_add(
        &mut self,
        store: usize,
        store_key: &Bytes,
        value: &Value,
        serde: &LazySerde,
    ) -> Result<()> {
        let value = serde.get(self)?.serialize(&self.slot(store).serde_topic, value)?;
        let slot = self.slot(store);
        // The first byte identifies the value's side.
        let value = [&store_key[8..9], &value[..]].concat();
        let mut values = slot.rows.get(store_key)?.as_ref().map(read_list).unwrap_or_default();
        values.push(value.into());
        let values = write_list(&values);
        self.check_row(store, store_key, Some(&RowValue::Bytes(values.clone())))?;
        self.outer_set(store, store_key, Some(values));
        Ok(())
    }

    /// Removes all values under a store key, if there are any.
    pub(crate) fn outer_remove(&mut self, store: usize, store_key: &Bytes) -> Result<()> {
        if self.slot(store).rows.get(store_key)?.is_some() {
            self.outer_set(store, store_key, None);
        }
        Ok(())
    }

    fn outer_set(&mut self, store: usize, store_key: &Bytes, values: Option<Bytes>) {
        let timestamp = self.record_context().timestamp;
        self.slot(store).rows.set(store_key, values.clone());
        self.log(store, store_key.clone(), values, Some(timestamp));
    }

    /// Returns the first entry after the store key `after`, or the very first entry for `None`.
    pub(crate) fn outer_next(
        &mut self,
        store: usize,
        after: Option<&Bytes>,
        serdes: &[LazySerde; 2],
    ) -> Result<Option<OuterEntry>> {
        let serdes = [serdes[0].get(self)?, serdes[1].get(self)?];
        let slot = self.slot(store);
        let from = after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.clone()));
        let Some((store_key, values)) = slot.rows.first((from, Bound::Unbounded))? else {
            return Ok(None);
        };
        let timestamp = (&store_key[..8]).get_i64();
        let side = if store_key[8] == Side::Left as u8 { Side::Left } else { Side::Right };
        let key = slot.deserialize_key(&store_key.slice(9..))?;
        let read =
            |value: Bytes| serdes[side as usize].deserialize(&slot.serde_topic, &value.slice(1..));
        let values = read_list(&values).into_iter().map(read).collect::<Result<_>>()?;
        Ok(Some(OuterEntry { store_key, timestamp, side, key, values }))
    }
}

/// Serializes a list of variable-length values in Kafka's format.
fn write_list(values: &[Bytes]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u8(1);
    bytes.put_i32(i32::try_from(values.len()).unwrap_or(i32::MAX));
    for value in values {
        bytes.put_i32(i32::try_from(value.len()).unwrap_or(i32::MAX));
        bytes.put_slice(value);
    }
    bytes.freeze()
}

fn read_list(bytes: &Bytes) -> Vec<Bytes> {
    let mut rest = bytes.slice(1..);
    let count = rest.get_i32();
    let value = |_| {
        let length = usize::try_from(rest.get_i32()).unwrap_or_default();
        rest.split_to(length)
    };
    (0..count).map(value).collect()
}
