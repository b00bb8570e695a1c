//! Emits the effect of the rows that have entered or left the top.
//!
//! Each row stores its number. The rows between two moves all shift by the same amount, and are not
//! read if that amount is 0. The cost is therefore proportional to the output, and not to N.

use ottla_streams_core::Result;

use super::top::{COUNTS_KEY, Move, RankedRow};
use crate::datum::Datum;
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::{Context, State};
use crate::executor::operators::changes::{NetChanges, Output, Pass};
use crate::executor::sorted_maps::{Cursor, SortedMaps};
use crate::stored;
use crate::types::Columns;

pub(super) struct Difference {
    has_number: bool,
    /// Cancels a retraction and an insertion with equal values. They are common only for a table,
    /// where an update of a column that the query does not read causes them.
    net: Option<NetChanges>,
    output: Output,
    buffer: Vec<u8>,
}

/// A move with its partition and key.
type KeyedMove<'a> = (&'a [u8], &'a Move);

/// The stored rows of one partition.
struct Partition<'a> {
    key: &'a [u8],
    rows: &'a mut SortedMaps,
}

impl Difference {
    pub fn new(columns: &Columns, has_number: bool, is_table: bool) -> Self {
        let net = is_table.then(NetChanges::default);
        Self { has_number, net, output: Output::new(columns), buffer: Vec::new() }
    }

    /// Emits all retractions and then all insertions, and updates the stored row numbers.
    pub fn emit(
        &mut self,
        moves: &ByteMap<Move>,
        rows: &mut SortedMaps,
        context: &mut dyn Context,
    ) -> Result<()> {
        let mut moves: Vec<KeyedMove<'_>> = moves.iter().collect();
        moves.sort_unstable_by_key(|(path, _)| *path);
        let mut cursor = Cursor::default();
        for pass in Pass::BOTH {
            for moves in moves.chunk_by(|a, b| partition_key(*a) == partition_key(*b)) {
                let mut partition = Partition { key: partition_key(moves[0]), rows };
                self.emit_partition(pass, &mut partition, moves, &mut cursor, context)?;
            }
        }
        self.emit_net(context)?;
        self.output.emit(context)
    }

    /// Visits the moves from the partition's first row to its last, in descending key order.
    fn emit_partition(
        &mut self,
        pass: Pass,
        partition: &mut Partition<'_>,
        mut moves: &[KeyedMove<'_>],
        cursor: &mut Cursor,
        context: &mut dyn Context,
    ) -> Result<()> {
        let mut shift = 0;
        let mut shift_time = 0;
        while let Some(&(path, moved)) = moves.split_off_last() {
            let key = &path[partition.key.len()..];
            match (pass, &moved.removed) {
                (Pass::Retract, Some(row)) => {
                    self.push(RankedRow::decode(row)?, -1, moved.time, context)?
                }
                (Pass::Insert, None) => self.emit_entered(partition, key, moved.time, context)?,
                _ => {}
            }
            shift += if moved.removed.is_some() { -1 } else { 1 };
            shift_time = shift_time.max(moved.time);
            if !self.has_number || shift == 0 {
                continue;
            }

            let next_key =
                moves.last().map_or(COUNTS_KEY, |(path, _)| &path[partition.key.len()..]);
            cursor.seek_between(next_key, key);
            while let Some(page) = cursor.next_page(partition.rows, context, partition.key)? {
                for (key, row) in page.iter() {
                    let mut row = RankedRow::decode(row)?;
                    if pass == Pass::Retract {
                        self.push(row, -1, shift_time, context)?;
                    } else {
                        row.number += shift;
                        self.push(row, 1, shift_time, context)?;
                        row.encode(&mut self.buffer);
                        partition.rows.put(context, partition.key, key, Some(&self.buffer))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Emits a row that has entered. All rows before it already have their new numbers.
    fn emit_entered(
        &mut self,
        partition: &mut Partition<'_>,
        key: &[u8],
        time: i64,
        context: &mut dyn Context,
    ) -> Result<()> {
        let number =
            if self.has_number { self.previous_number(partition, key, context)? + 1 } else { 0 };
        let Some(row) = partition.rows.value(context, partition.key, key)? else { return Ok(()) };
        let row = RankedRow { number, ..RankedRow::decode(row)? };
        self.push(row, 1, time, context)?;
        if self.has_number {
            row.encode(&mut self.buffer);
            partition.rows.put(context, partition.key, key, Some(&self.buffer))?;
        }
        Ok(())
    }

    /// Returns the number of the row before the one with this key, or 0.
    fn previous_number(
        &mut self,
        partition: &mut Partition<'_>,
        key: &[u8],
        state: &mut dyn State,
    ) -> Result<i64> {
        key.clone_into(&mut self.buffer);
        self.buffer.push(0);
        match partition.rows.first(state, partition.key, &self.buffer)? {
            Some((_, row)) => Ok(RankedRow::decode(row)?.number),
            None => Ok(0),
        }
    }

    /// Adds a row to the output. Its time is at least that of the change that caused it.
    fn push(
        &mut self,
        row: RankedRow<'_>,
        weight: i64,
        time: i64,
        context: &mut dyn Context,
    ) -> Result<()> {
        let time = time.max(row.time);
        let Some(net) = &mut self.net else {
            self.output.rows.push_encoded(row.values)?;
            if self.has_number {
                self.output.rows.push(Datum::Bigint(row.number));
            }
            self.output.rows.end_row(weight, time);
            return self.output.emit_if_full(context);
        };
        row.values.clone_into(&mut self.buffer);
        if self.has_number {
            stored::write(&Datum::Bigint(row.number), &mut self.buffer);
        }
        net.add(&self.buffer, 0, weight, time);
        if net.is_full() { self.emit_net(context) } else { Ok(()) }
    }

    fn emit_net(&mut self, context: &mut dyn Context) -> Result<()> {
        let Some(net) = self.net.as_mut().map(std::mem::take) else { return Ok(()) };
        for pass in Pass::BOTH {
            for change in net.iter().filter(|change| pass.emits(change.weight)) {
                self.output.push(change.row, change.weight, change.time)?;
                self.output.emit_if_full(context)?;
            }
        }
        Ok(())
    }
}

fn partition_key((path, moved): KeyedMove<'_>) -> &[u8] {
    &path[..moved.partition_len]
}
