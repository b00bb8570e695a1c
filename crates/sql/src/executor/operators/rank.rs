//! Keeps the first rows of each partition, for `ROW_NUMBER() OVER (…) <= N`.
//!
//! A row's *position* is its sort key, any [`Rank::ties`], its time and its arrival number within
//! the partition, so duplicates are separate rows and ties are decided the same way after a restart. The time and the
//! arrival number are big-endian 8-byte integers, with all bits inverted if later rows win ties.
//!
//! The first N rows are in the [`Top`]. A stream's other rows can never return and are dropped. A
//! table's other rows wait in order, and the first of them moves up when a top row is retracted.
//!
//! # Stored encoding
//!
//! The [`Top`] has prefix 0. A table has two more [`SortedMaps`]:
//!
//! | Prefix | Group | Key | Value |
//! |---|---|---|---|
//! | 1 | partition | position | a waiting row, encoded as in the top |
//! | 2 | row | time and arrival number, never inverted | empty |
//!
//! A retraction has only the row's values, and finds the position under prefix 2. Of several equal
//! rows it removes the earliest. [`first`] has its own encoding for the first row of a stream.

mod candidates;
mod difference;
mod first;
#[cfg(test)]
mod tests;
pub(super) mod top;

use std::sync::Arc;

use bytes::BufMut;
use ottla_streams_core::Result;

pub(crate) use self::candidates::candidates;
use self::difference::Difference;
use self::first::First;
use self::top::{Counts, RankedRow, Top};
use crate::batch::Batch;
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::sorted_maps::SortedMaps;
use crate::parser::syntax::SourceKind;
use crate::standard::plan::{Node, Rank};

/// Returns the operator for a ranking. A flush emits the difference to the last flush.
pub(crate) fn rank(rank: &Rank, input: &Node, output: &Node) -> OperatorFactory {
    let rank = rank.clone();
    let is_table = input.kind == SourceKind::Table;
    let columns = output.columns.clone();
    if rank.limit == 1 && !is_table {
        return Arc::new(move || Box::new(First::new(rank.clone(), &columns)));
    }
    Arc::new(move || {
        Box::new(TopN {
            rank: rank.clone(),
            limit: i64::try_from(rank.limit).unwrap_or(i64::MAX),
            is_table,
            top: Top::new(0),
            waiting: SortedMaps::new(1),
            arrivals: SortedMaps::new(2),
            difference: Difference::new(&columns, rank.has_number, is_table),
            partition: Vec::new(),
            position: Vec::new(),
            value: Vec::new(),
        })
    })
}

struct TopN {
    rank: Rank,
    limit: i64,
    is_table: bool,
    top: Top,
    waiting: SortedMaps,
    arrivals: SortedMaps,
    difference: Difference,
    /// The current row's partition key.
    partition: Vec<u8>,
    position: Vec<u8>,
    value: Vec<u8>,
}

impl Operator for TopN {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if self.limit == 0 {
            return Ok(());
        }
        for row in 0..batch.len() {
            self.partition.clear();
            batch.write_key(row, &self.rank.partition, &mut self.partition);
            let weight = batch.weights[row];
            let copies = if self.is_table { weight } else { weight.min(self.limit) };
            for _ in 0..copies {
                self.insert(&batch, row, context)?;
            }
            for _ in copies..0 {
                self.retract(&batch, row, context)?;
            }
        }
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        self.top.has_moves()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        let (moves, rows) = self.top.take_moves();
        self.difference.emit(&moves, rows, context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.top.save(state)?;
        self.waiting.save(state)?;
        self.arrivals.save(state)
    }

    fn evict(&mut self) {
        self.top.evict();
        self.waiting.evict();
        self.arrivals.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.top.memory_bytes() + self.waiting.memory_bytes() + self.arrivals.memory_bytes()
    }
}

impl TopN {
    fn insert(&mut self, batch: &Batch, row: usize, state: &mut dyn State) -> Result<()> {
        let time = batch.times[row];
        let Counts { rows, arrivals } = self.top.counts(state, &self.partition)?;
        write_position(&self.rank, batch, row, &[time, arrivals], &mut self.position);
        let is_full = rows >= self.limit;
        let enters = !is_full || self.top.precedes_last(state, &self.partition, &self.position)?;
        if !enters && !self.is_table {
            return Ok(());
        }

        RankedRow { time, number: 0, values: &[] }.encode(&mut self.value);
        let header_len = self.value.len();
        batch.write_row(row, &mut self.value);
        if self.is_table {
            let arrival = [time, arrivals].map(i64::to_be_bytes);
            self.arrivals.put(
                state,
                &self.value[header_len..],
                arrival.as_flattened(),
                Some(&[]),
            )?;
        }
        let counts = Counts { rows: rows + i64::from(!is_full), arrivals: arrivals + 1 };
        self.top.set_counts(state, &self.partition, counts)?;
        if !enters {
            return self.waiting.put(state, &self.partition, &self.position, Some(&self.value));
        }
        if is_full
            && let Some((position, value)) = self.top.remove_last(state, &self.partition, time)?
            && self.is_table
        {
            self.waiting.put(state, &self.partition, position, Some(value))?;
        }
        self.top.insert(state, &self.partition, &self.position, &self.value, time)
    }

    fn retract(&mut self, batch: &Batch, row: usize, state: &mut dyn State) -> Result<()> {
        self.value.clear();
        batch.write_row(row, &mut self.value);
        let Some((arrival, _)) = self.arrivals.first(state, &self.value, &[])? else {
            return Ok(());
        };
        let (arrival, _) = read_integers::<2>(arrival)?;
        self.arrivals.put(
            state,
            &self.value,
            arrival.map(i64::to_be_bytes).as_flattened(),
            None,
        )?;
        write_position(&self.rank, batch, row, &arrival, &mut self.position);

        let time = batch.times[row];
        if !self.top.remove(state, &self.partition, &self.position, time)? {
            return self.waiting.put(state, &self.partition, &self.position, None);
        }
        if let Some((position, value)) = self.waiting.first(state, &self.partition, &[])? {
            self.top.insert(state, &self.partition, position, value, time)?;
            position.clone_into(&mut self.position);
            return self.waiting.put(state, &self.partition, &self.position, None);
        }
        let counts = self.top.counts(state, &self.partition)?;
        self.top.set_counts(state, &self.partition, Counts { rows: counts.rows - 1, ..counts })
    }
}

/// Replaces `out` with a row's sort key, followed by the non-negative numbers that break ties.
pub(super) fn write_position(
    rank: &Rank,
    batch: &Batch,
    row: usize,
    tie_breakers: &[i64],
    out: &mut Vec<u8>,
) {
    out.clear();
    batch.write_sort_key(row, &rank.order, out);
    batch.write_columns(row, &rank.ties, out);
    for &number in tie_breakers {
        out.put_i64(if rank.prefers_later { !number } else { number });
    }
}
