//! Makes a log forget the producers of a mirror's source.
//!
//! A mirrored log holds another cluster's producer IDs. Without a reset, a local producer with one of
//! these IDs would be fenced, or its batches would be acknowledged as duplicates and dropped.
//!
//! The cluster's metadata has the offset of the reset, and the log is told that offset before it is
//! opened or appended to. Every replay that passes the offset then forgets the same producers. A
//! control batch (`MIRROR_PID_RESET` in KIP-1279) has the same effect. It repairs a log that has lost
//! the end of its stop.

use bytes::BytesMut;
use ottla_wire::records::{BatchBuilder, BatchHeader, BatchOptions};

use super::Producers;

/// Version 0 and the control type 20340. Apache has not assigned a type yet, and Kafka's brokers and
/// clients skip the types that they do not know.
const KEY: [u8; 4] = [0, 0, 0x4f, 0x74];

/// Version 0, padded to the size of a transaction marker for clients that assume that size.
const VALUE: [u8; 6] = [0; 6];

impl Producers {
    /// Sets the offset before which all producers belong to another cluster.
    pub(crate) fn set_reset_offset(&mut self, offset: Option<i64>) {
        self.reset_offset = offset;
        self.set_end_offset(self.end_offset);
    }

    /// Forgets the producers if the state is about to reach or pass the reset on its way to `offset`.
    pub(super) fn reset_on_the_way_to(&mut self, offset: i64) {
        if self.reset_offset.is_some_and(|reset| (self.end_offset..=offset).contains(&reset)) {
            // A transaction is open only in a log that has lost the stop's abort markers. Its leader
            // appends them again, followed by the control batch.
            self.producers.retain(|_, producer| producer.transaction_start.is_some());
        }
    }
}

/// Builds the control batch, which takes `offset_count` offsets. No transaction may be open where it
/// is appended.
pub fn producer_reset(now_ms: i64, offset_count: i32) -> BytesMut {
    let mut builder =
        BatchBuilder::new(BatchOptions { is_control: true, ..BatchOptions::default() });
    builder.append(now_ms.max(0), Some(&KEY), Some(&VALUE), &[]).expect("the record is valid");
    builder.set_last_offset(i64::from(offset_count) - 1);
    builder.build().expect("the batch has a record")
}

/// Returns true for a producer reset. The only other control batches without a producer are in the
/// metadata log, which has no producers to forget.
pub(crate) fn is_producer_reset(header: &BatchHeader) -> bool {
    header.is_control() && !header.has_producer_id()
}
