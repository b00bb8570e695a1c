//! Keeps the first row of each partition of a stream.
//!
//! # Stored encoding
//!
//! The state key is 0 and the partition key. The value is the length of the row's position, as a
//! big-endian 4-byte integer, followed by the position and the row. The position ends with the
//! time. It needs no arrival number, because the stored row arrived before any new row.

use std::cmp::Ordering;

use bytes::{Buf, BufMut};
use ottla_streams_core::Result;

use super::write_position;
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::entries::{Entries, Entry, malformed_state, overwrite};
use crate::executor::operator::{Context, Operator, State};
use crate::executor::operators::changes::Output;
use crate::executor::page::Page;
use crate::standard::plan::Rank;
use crate::types::Columns;

pub(super) struct First {
    rank: Rank,
    winners: Entries<Winner>,
    /// The changed partitions, each with its stored value as of the last flush.
    pending: Page,
    output: Output,
}

#[derive(Default)]
struct Winner {
    value: Vec<u8>,
    is_pending: bool,
}

impl First {
    pub fn new(rank: Rank, columns: &Columns) -> Self {
        Self {
            rank,
            winners: Entries::new(0),
            pending: Page::default(),
            output: Output::new(columns),
        }
    }
}

impl Operator for First {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let mut partition = Vec::new();
        let mut position = Vec::new();
        let mut value = Vec::new();
        for row in (0..batch.len()).filter(|&row| batch.weights[row] > 0) {
            partition.clear();
            batch.write_key(row, &self.rank.partition, &mut partition);
            write_position(&self.rank, &batch, row, &[batch.times[row]], &mut position);
            let stored = split(&self.winners.get(context, &partition)?.value);
            let wins = stored.is_none_or(|(stored, _)| match position.as_slice().cmp(stored) {
                Ordering::Less => true,
                Ordering::Equal => self.rank.prefers_later,
                Ordering::Greater => false,
            });
            if !wins {
                continue;
            }

            let winner = self.winners.change(context, &partition)?;
            if !winner.is_pending {
                winner.is_pending = true;
                self.pending.push(&partition, &winner.value);
            }
            value.clear();
            value.put_u32(position.len() as u32);
            value.extend_from_slice(&position);
            batch.write_row(row, &mut value);
            overwrite(&mut winner.value, &value);
        }
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        !self.pending.is_empty()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        for (partition, old) in std::mem::take(&mut self.pending).iter() {
            let winner = self.winners.get(context, partition)?;
            winner.is_pending = false;
            let (position, new_row) = split(&winner.value).ok_or_else(malformed_state)?;
            let old_row = split(old).map(|(_, row)| row);
            if old_row == Some(new_row) {
                continue;
            }
            let time = i64::from_be_bytes(*position.last_chunk().ok_or_else(malformed_state)?);
            let time = if self.rank.prefers_later { !time } else { time };
            for (row, weight) in old_row.map(|row| (row, -1)).into_iter().chain([(new_row, 1)]) {
                self.output.rows.push_encoded(row)?;
                if self.rank.has_number {
                    self.output.rows.push(Datum::Bigint(1));
                }
                self.output.rows.end_row(weight, time);
            }
            self.output.emit_if_full(context)?;
        }
        self.output.emit(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.winners.save(state)
    }

    fn evict(&mut self) {
        self.winners.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.winners.memory_bytes() + self.pending.heap_bytes()
    }
}

impl Entry for Winner {
    fn decode(bytes: &[u8]) -> Option<Self> {
        split(bytes).map(|_| Self { value: bytes.to_vec(), is_pending: false })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        self.value.save(state, key)
    }

    fn is_empty(&self) -> bool {
        self.value.is_empty()
    }

    fn heap_bytes(&self) -> usize {
        self.value.heap_bytes()
    }
}

/// Splits a stored value into the position and the row. Returns `None` for an empty partition.
fn split(mut value: &[u8]) -> Option<(&[u8], &[u8])> {
    let position_len = value.try_get_u32().ok()?;
    value.split_at_checked(position_len as usize)
}
