//! The value of a record in a repartition topic. The record has no key.
//!
//! ```text
//! message   = version:u8 (1)  shuffle:u16  sender:i32  (0:u8 rows | 1:u8 heartbeat | 2:u8 barrier)
//! rows      = sequence:i64  known_at:i64  has_backlog:u8  row*
//! row       = weight:varint  time:varint  length:u32  values, as Batch::write_row encodes them
//! heartbeat = senders:i32  watermark:i64  is_idle:u8  complete_at:i64  known_at:i64
//!             session_lag_ms:i64, unless it is zero
//! barrier   = number:i64, unless it is zero
//! ```
//!
//! Numbers of a fixed size are big-endian. A `rows` message without a row is a receiver's request
//! for heartbeats. Only the topics of views have [barriers](barrier).

use bytes::{Buf, BufMut, Bytes};

use crate::batch::Batch;
use crate::executor::progress::Progress;
use crate::stored::{read_varint, write_varint};

const VERSION: u8 = 1;
const ROWS: u8 = 0;
const HEARTBEAT: u8 = 1;
const BARRIER: u8 = 2;
const HEADER_BYTES_MAX: usize = 40;

#[derive(Debug, PartialEq)]
pub(super) struct Message<'a> {
    pub shuffle: usize,
    /// The sending task's partition.
    pub sender: i32,
    pub body: Body<'a>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Body<'a> {
    Rows {
        /// Increases with each message of a table's changes. Zero for other rows.
        sequence: i64,
        /// See [`Progress::known_at`].
        known_at: i64,
        /// Whether the sender has more input waiting.
        has_backlog: bool,
        rows: &'a [u8],
    },
    Heartbeat {
        /// The number of tasks in the sender's stage.
        senders: i32,
        progress: Progress,
    },
    Barrier(i64),
}

/// Returns the value of a record that a task consumes only when it has no work left. Once the
/// task has committed an offset after that record, all earlier rows have had their full effect.
pub fn barrier() -> Bytes {
    numbered_barrier(0)
}

/// Returns a [`barrier`] that its sender can recognize.
pub(in crate::executor) fn numbered_barrier(number: i64) -> Bytes {
    Message { shuffle: 0, sender: 0, body: Body::Barrier(number) }.encode()
}

impl<'a> Message<'a> {
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(HEADER_BYTES_MAX);
        out.put_u8(VERSION);
        out.put_u16(u16::try_from(self.shuffle).expect("the size of a plan is limited"));
        out.put_i32(self.sender);
        match self.body {
            Body::Rows { sequence, known_at, has_backlog, rows } => {
                out.put_u8(ROWS);
                out.put_i64(sequence);
                out.put_i64(known_at);
                out.put_u8(has_backlog.into());
                out.put_slice(rows);
            }
            Body::Barrier(number) => {
                out.put_u8(BARRIER);
                if number != 0 {
                    out.put_i64(number);
                }
            }
            Body::Heartbeat { senders, progress } => {
                out.put_u8(HEARTBEAT);
                out.put_i32(senders);
                out.put_i64(progress.watermark);
                out.put_u8(progress.is_idle.into());
                out.put_i64(progress.complete_at);
                out.put_i64(progress.known_at);
                if progress.session_lag_ms != 0 {
                    out.put_i64(progress.session_lag_ms);
                }
            }
        }
        out.into()
    }

    pub fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        if bytes.try_get_u8().ok()? != VERSION {
            return None;
        }
        let shuffle = bytes.try_get_u16().ok()?.into();
        let sender = bytes.try_get_i32().ok()?;
        let body = match bytes.try_get_u8().ok()? {
            ROWS => Body::Rows {
                sequence: bytes.try_get_i64().ok()?,
                known_at: bytes.try_get_i64().ok()?,
                has_backlog: bytes.try_get_u8().ok()? != 0,
                rows: bytes,
            },
            HEARTBEAT => Body::Heartbeat {
                senders: bytes.try_get_i32().ok()?,
                progress: Progress {
                    watermark: bytes.try_get_i64().ok()?,
                    is_idle: bytes.try_get_u8().ok()? != 0,
                    complete_at: bytes.try_get_i64().ok()?,
                    known_at: bytes.try_get_i64().ok()?,
                    session_lag_ms: if bytes.is_empty() { 0 } else { bytes.try_get_i64().ok()? },
                },
            },
            BARRIER if bytes.is_empty() => Body::Barrier(0),
            BARRIER => Body::Barrier(bytes.try_get_i64().ok()?),
            _ => return None,
        };
        Some(Self { shuffle, sender, body })
    }
}

/// A row in a message.
pub(super) struct EncodedRow<'a> {
    pub weight: i64,
    pub time: i64,
    pub values: &'a [u8],
}

pub(super) fn write_row(batch: &Batch, row: usize, out: &mut Vec<u8>) {
    write_varint(batch.weights[row], out);
    write_varint(batch.times[row], out);
    out.extend_from_slice(&[0; 4]);
    let start = out.len();
    batch.write_row(row, out);
    // The producer rejects a record long before this saturates.
    let length = u32::try_from(out.len() - start).unwrap_or(u32::MAX);
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
}

/// Reads a row and advances `rows` past it.
pub(super) fn read_row<'a>(rows: &mut &'a [u8]) -> Option<EncodedRow<'a>> {
    let weight = read_varint(rows)?;
    let time = read_varint(rows)?;
    let length = rows.try_get_u32().ok()? as usize;
    Some(EncodedRow { weight, time, values: rows.split_off(..length)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_truncation_is_detected() {
        let body = Body::Rows { sequence: 4, known_at: 5, has_backlog: true, rows: &[] };
        let rows = Message { shuffle: 2, sender: 3, body };
        let expected = b"\x01\0\x02\0\0\0\x03\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\x01";
        assert_eq!(rows.encode(), &expected[..]);
        let progress = Progress {
            watermark: 6,
            is_idle: true,
            complete_at: 7,
            known_at: 8,
            session_lag_ms: 0,
        };
        let heartbeat = Message { body: Body::Heartbeat { senders: 9, progress }, ..rows };
        for message in [rows, heartbeat] {
            let bytes = message.encode();
            assert!((0..bytes.len()).all(|length| Message::decode(&bytes[..length]).is_none()));
            assert_eq!(Message::decode(&bytes), Some(message));
        }
    }
}
