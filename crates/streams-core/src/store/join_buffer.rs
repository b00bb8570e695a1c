//! The grace period buffer for a stream-table join, which delays stream records so that the
//! versioned table can catch up.

use std::ops::Bound;

use bytes::{Bytes, BytesMut};

use super::buffer::{put_nullable, write_context};
use super::builder::StoreShape;
use crate::error::{Error, ErrorKind, Result};
use crate::record::{Record, RecordContext};
use crate::task::ProcessorContext;

/// A buffered record with its original context.
pub(crate) struct BufferedRecord {
    pub(super) record: Record,
    pub(super) context: RecordContext,
}

/// Returns the store key prefix for a timestamp: Kafka's time-first marker byte, then the
/// timestamp.
fn time_prefix(timestamp: i64) -> [u8; 9] {
    let mut store_key = [0; 9];
    store_key[1..].copy_from_slice(&timestamp.to_be_bytes());
    store_key
}

impl ProcessorContext<'_> {
    /// Buffers a record. Returns false if its grace period has already elapsed. As in Kafka
    /// Streams, a null key is an error, even in a left join.
    pub(crate) fn buffer_for_join(&mut self, store: usize, record: &Record) -> Result<bool> {
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            let part = if record.key.is_none() { "key" } else { "value" };
            return Err(Error::new(ErrorKind::NullPointer, format!("{part} cannot be null")));
        };
        let context = self.record_context().for_cache();
        let slot = self.slot(store);
        let StoreShape::JoinBuffer { grace } = slot.shape else { return Ok(false) };
        if slot.rows.observed_time - grace > record.timestamp {
            return Ok(false);
        }
        slot.rows.observed_time = slot.rows.observed_time.max(record.timestamp);
        slot.rows.sequence += 1;
        let key = slot.key_bytes(key)?;
        let value = slot.value.serialize(&slot.serde_topic, value)?;
        let number = i32::try_from(slot.rows.sequence).unwrap_or(i32::MAX);
        let mut entry = BytesMut::new();
        write_context(&mut entry, &context);
        put_nullable(&mut entry, None);
        put_nullable(&mut entry, None);
        put_nullable(&mut entry, Some(&value));
        let store_key =
            [&time_prefix(record.timestamp)[..], &key[..], &number.to_be_bytes()].concat();
        let store_key = Bytes::from(store_key);
        slot.rows.set(&store_key, Some(value));
        let held = BufferedRecord { record: record.clone(), context };
        slot.join_buffer.insert(store_key.clone(), held);
        self.log(store, store_key, Some(entry.freeze()), None);
        Ok(true)
    }

    /// Removes and returns the oldest record whose grace period has elapsed, with its context.
    pub(crate) fn take_due_record(&mut self, store: usize) -> Option<(Record, RecordContext)> {
        let slot = self.slot(store);
        let StoreShape::JoinBuffer { grace } = slot.shape else { return None };
        let end =
            Bytes::copy_from_slice(&time_prefix((slot.rows.observed_time - grace + 1).max(0)));
        let due = slot.join_buffer.range::<Bytes, _>((Bound::Unbounded, Bound::Excluded(&end)));
        let store_key = due.map(|(store_key, _)| store_key.clone()).next()?;
        slot.rows.set(&store_key, None);
        let BufferedRecord { record, context } = slot.join_buffer.remove(&store_key)?;
        self.log(store, store_key, None, None);
        Some((record, context))
    }
}
