//! The control batch that makes a log forget its producers (`MIRROR_PID_RESET` in KIP-1279).
//!
//! A mirrored log holds another cluster's producer IDs. Without a reset, a local producer with one of
//! these IDs would be fenced, or its batches would be acknowledged as duplicates and dropped.

use bytes::BytesMut;
use ottla_wire::records::{BatchBuilder, BatchHeader, BatchOptions};

/// Version 0 and the control type 20340. Apache has not assigned a type yet, and Kafka's brokers and
/// clients skip the types that they do not know.
const KEY: [u8; 4] = [0, 0, 0x4f, 0x74];

/// Version 0, padded to the size of a transaction marker for clients that assume that size.
const VALUE: [u8; 6] = [0; 6];

/// Builds a producer reset. No transaction may be open where it is appended.
pub fn producer_reset(now_ms: i64) -> BytesMut {
    let mut builder =
        BatchBuilder::new(BatchOptions { is_control: true, ..BatchOptions::default() });
    builder.append(now_ms.max(0), Some(&KEY), Some(&VALUE), &[]).expect("the record is valid");
    builder.build().expect("the batch has a record")
}

/// Returns true for a producer reset. The only other control batches without a producer are in the
/// metadata log, which has no producers to forget.
pub(crate) fn is_producer_reset(header: &BatchHeader) -> bool {
    header.is_control() && !header.has_producer_id()
}
