//! Computes the calls with an `OVER` clause from all rows of their partitions.
//!
//! The operator of a one-time query sorts all rows at the end of its input, and then computes one
//! partition at a time. A view applies the same computation to the [`partitions`] that change.

mod frame;
mod partitions;
mod sliding;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use ottla_streams_core::Result;

use self::frame::Partition;
pub(crate) use self::partitions::changing_partitions;
use super::aggregate::kernels::heap_bytes;
use super::held_rows::{HeldRows, copied_row_bytes, rows_per_batch};
use crate::batch::{Batch, SortKey, Vector};
use crate::datum::Datum;
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::parser::syntax::SourceKind;
use crate::rules::Collation;
use crate::standard::plan::{Analytic, AnalyticCall, AnalyticFunction, Node};
use crate::stored::value_len;
use crate::types::{Columns, SqlType};

/// Returns the operator for a one-time query.
pub(crate) fn analytic(analytic: &Analytic, input: &Node, output: &Node) -> OperatorFactory {
    let layout = Arc::new(Layout::new(analytic, input, output));
    Arc::new(move || {
        Box::new(AnalyticCalls { layout: Arc::clone(&layout), held: HeldRows::default() })
    })
}

struct Layout {
    analytic: Analytic,
    input: Node,
    /// The column of each call.
    results: Columns,
}

struct AnalyticCalls {
    layout: Arc<Layout>,
    held: HeldRows,
}

impl Operator for AnalyticCalls {
    fn process(&mut self, _input: usize, batch: Batch, _context: &mut dyn Context) -> Result<()> {
        self.held.push(batch);
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        self.held.rows() > 0
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        let batch = self.held.take_all(&self.layout.input.columns);
        self.layout.emit_results(&batch, context)
    }

    fn memory_bytes(&self) -> usize {
        self.held.memory_bytes()
    }
}

impl Layout {
    fn new(analytic: &Analytic, input: &Node, output: &Node) -> Self {
        Self {
            analytic: analytic.clone(),
            // The aggregate functions see only the current rows, even if the input is a table.
            input: Node { kind: SourceKind::Stream, ..input.clone() },
            results: output.columns[input.columns.len()..].to_vec(),
        }
    }

    /// Emits the rows of whole partitions with their results. Rows with equal sort keys are in the
    /// order of their times, and then in the order of the batch.
    fn emit_results(&self, batch: &Batch, context: &mut dyn Context) -> Result<()> {
        let Self { analytic, results, .. } = self;
        let ascending = |column: &usize| SortKey {
            column: *column,
            is_descending: false,
            has_highest_nulls: false,
            collation: Collation::Postgresql,
        };
        let partition_order: Vec<_> = analytic.partition.iter().map(ascending).collect();
        let partition_keys = SortKeys::new(batch, &partition_order);
        let order_keys = SortKeys::new(batch, &analytic.order);

        let copies = |row: usize| {
            usize::try_from(batch.weights[row]).expect("a partition has no retractions")
        };
        let count = (0..batch.len()).map(copies).fold(0, usize::saturating_add);
        let mut memory_bytes =
            batch.memory_bytes() + partition_keys.memory_bytes() + order_keys.memory_bytes();
        let row_bytes = 4 * size_of::<usize>() + results.len() * size_of::<Datum>();
        memory_bytes = memory_bytes.saturating_add(count.saturating_mul(row_bytes));
        context.check_limits(memory_bytes)?;
        let mut rows: Vec<_> =
            (0..batch.len()).flat_map(|row| std::iter::repeat_n(row, copies(row))).collect();
        rows.sort_by_key(|row| (partition_keys.get(*row), order_keys.get(*row), batch.times[*row]));

        let mut values = vec![Vec::with_capacity(count); results.len()];
        let mut failed = BTreeSet::new();
        for rows in
            rows.chunk_by(|left, right| partition_keys.get(*left) == partition_keys.get(*right))
        {
            let partition =
                Partition::new(batch, rows, analytic.order.last(), |row| order_keys.get(row));
            for ((call, (_, kind)), values) in analytic.calls.iter().zip(results).zip(&mut values) {
                let failed = &mut failed;
                let mut output =
                    Results { values, failed, memory_bytes: &mut memory_bytes, context };
                self.compute(call, kind, &partition, &mut output)?;
            }
        }

        let longest = |values: &Vec<Datum>| {
            values.iter().filter(|value| value.as_str().is_some()).map(value_len).max().unwrap_or(0)
        };
        let rows_max =
            rows_per_batch(copied_row_bytes(batch) + values.iter().map(longest).sum::<usize>());
        for (index, rows) in rows.chunks(rows_max).enumerate() {
            let mut result = batch.take(rows);
            result.weights.fill(1);
            for ((_, kind), values) in results.iter().zip(&values) {
                let mut vector = Vector::with_capacity(kind, rows.len());
                for value in &values[index * rows_max..][..rows.len()] {
                    vector.push_value(value.into());
                }
                result.columns.push(Arc::new(vector));
            }
            if !failed.is_empty() {
                let is_kept = |row: &usize| !failed.contains(&(index * rows_max + row));
                result = result.take(&Vec::from_iter((0..rows.len()).filter(is_kept)));
            }
            context.emit(result)?;
        }
        Ok(())
    }

    /// Appends a call's result for each row of a partition.
    fn compute(
        &self,
        call: &AnalyticCall,
        kind: &SqlType,
        partition: &Partition<'_>,
        output: &mut Results<'_>,
    ) -> Result<()> {
        let count = partition.rows.len();
        let value_at = |column: usize, position: usize| {
            partition.batch.columns[column].get(partition.rows[position])
        };
        let frames = || (0..count).map(|position| partition.frame(&call.frame, position));
        let number = |number: usize| Datum::Bigint(number as i64);
        let result: &dyn Fn(usize) -> Datum = match &call.function {
            AnalyticFunction::Aggregate(aggregate) if call.frame.exclusion.is_some() => {
                let frames = (0..count).map(|position| partition.parts(&call.frame, position));
                return sliding::aggregate_parts(
                    aggregate,
                    &self.input,
                    kind,
                    partition,
                    frames,
                    output,
                );
            }
            AnalyticFunction::Aggregate(call) => {
                return sliding::aggregate(call, &self.input, kind, partition, frames(), output);
            }
            AnalyticFunction::RowNumber => &|position| number(position + 1),
            AnalyticFunction::Rank => &|position| number(partition.peers(position).start + 1),
            AnalyticFunction::DenseRank => &|position| number(partition.group(position) + 1),
            AnalyticFunction::PercentRank => &|position| {
                Datum::Double(partition.peers(position).start as f64 / (count - 1).max(1) as f64)
            },
            AnalyticFunction::CumulativeDistribution => {
                &|position| Datum::Double(partition.peers(position).end as f64 / count as f64)
            }
            AnalyticFunction::Tile(tiles) => {
                &|position| Datum::Integer(tile(position, count, *tiles) as i32)
            }
            AnalyticFunction::Shift { value, rows, default } => &|position| {
                let other =
                    position.checked_add_signed(*rows as isize).filter(|other| *other < count);
                match other {
                    Some(other) => value_at(*value, other),
                    None => default.map_or(Datum::Null, |column| value_at(column, position)),
                }
            },
            AnalyticFunction::Value { value, position: wanted } => &|position| {
                let [first, second, third] = partition.parts(&call.frame, position);
                let mut frame = first.chain(second).chain(third);
                let other =
                    wanted.map_or(frame.clone().next_back(), |wanted| frame.nth(wanted - 1));
                other.map_or(Datum::Null, |other| value_at(*value, other))
            },
        };
        (0..count).try_for_each(|position| output.push(result(position)))
    }
}

/// Returns the number of a row's tile. The first tiles get the rows that are left over.
fn tile(position: usize, rows: usize, tiles: usize) -> usize {
    let size = rows / tiles;
    let larger_tiles = rows % tiles;
    match position.checked_sub(larger_tiles * (size + 1)) {
        None => position / (size + 1) + 1,
        Some(rest) => larger_tiles + rest / size + 1,
    }
}

/// The results of one call, which count toward the query's memory.
struct Results<'a> {
    values: &'a mut Vec<Datum>,
    /// The positions of the rows for which any call has failed.
    failed: &'a mut BTreeSet<usize>,
    memory_bytes: &'a mut usize,
    context: &'a mut dyn Context,
}

impl Results<'_> {
    fn push(&mut self, value: Datum) -> Result<()> {
        *self.memory_bytes += heap_bytes(&value);
        self.values.push(value);
        self.context.check_limits(*self.memory_bytes)
    }

    fn fail(&mut self, message: &str) -> Result<()> {
        if self.failed.insert(self.values.len()) {
            self.context.report(None, message);
        }
        self.push(Datum::Null)
    }
}

/// The encoded sort key of each row of a batch.
struct SortKeys {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
}

impl SortKeys {
    fn new(batch: &Batch, order: &[SortKey]) -> Self {
        let mut bytes = Vec::new();
        let mut ranges = Vec::with_capacity(batch.len());
        for row in 0..batch.len() {
            let start = bytes.len();
            batch.write_sort_key(row, order, &mut bytes);
            ranges.push(start..bytes.len());
        }
        Self { bytes, ranges }
    }

    fn get(&self, row: usize) -> &[u8] {
        &self.bytes[self.ranges[row].clone()]
    }

    fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.ranges[..])
    }
}
