//! Maintains the calls with an `OVER` clause in a view or a subscription.
//!
//! The operator stores its input, but no results. A flush computes each changed partition twice,
//! before and after its changes, and emits the difference between the two results. The same holds
//! for the rows that fail. A result depends only on the stored entries: rows with equal sort keys
//! are in the order of their times, and then of their encodings. Retractions are therefore exact,
//! also after a restart.
//!
//! # Stored encoding
//!
//! The rows are in [`SortedMaps`] with prefix 0, and the group is the partition's key. The key is
//! the row, which in a stream follows its time. The value is the row's weight and its time. Integers
//! are big-endian and have 8 bytes.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::Result;

use super::Layout;
use crate::batch::{Batch, BatchBuilder};
use crate::executor::entries::{malformed_state, read_integers};
use crate::executor::failure::{Failure, RowId};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::operators::changes::{Change, NetChanges, Output, Pass};
use crate::executor::sorted_maps::{Cursor, SortedMaps};
use crate::parser::syntax::SourceKind;
use crate::standard::plan::{Analytic, Node};

/// A partition is computed in memory, so a larger one fails instead. The emitted rows of a stored
/// view depend on this limit and on [`ROW_OVERHEAD_BYTES`].
const PARTITION_BYTES_MAX: usize = 256 << 20;
/// The size of each copy of a row in addition to its values.
const ROW_OVERHEAD_BYTES: usize = 128;

/// Returns the operator. A result has the time of its row.
pub(crate) fn changing_partitions(
    analytic: &Analytic,
    input: &Node,
    output: &Node,
) -> OperatorFactory {
    let layout = Arc::new(Layout::new(analytic, input, output));
    let has_timed_keys = input.kind == SourceKind::Stream;
    let columns = output.columns.clone();
    Arc::new(move || {
        Box::new(ChangingPartitions {
            layout: Arc::clone(&layout),
            has_timed_keys,
            pending: NetChanges::default(),
            rows: SortedMaps::new(0),
            output: Output::new(&columns),
        })
    })
}

struct ChangingPartitions {
    layout: Arc<Layout>,
    /// Whether equal rows with different times have separate entries. That is possible only in a
    /// stream, because a retraction does not have the time of its row.
    has_timed_keys: bool,
    /// The changes since the last flush, grouped by partition.
    pending: NetChanges,
    rows: SortedMaps,
    output: Output,
}

impl Operator for ChangingPartitions {
    fn process(&mut self, _input: usize, batch: Batch, _context: &mut dyn Context) -> Result<()> {
        let mut bytes = Vec::new();
        for row in 0..batch.len() {
            bytes.clear();
            batch.write_key(row, &self.layout.analytic.partition, &mut bytes);
            let group_len = bytes.len();
            if self.has_timed_keys {
                bytes.extend_from_slice(&batch.times[row].to_be_bytes());
            }
            batch.write_row(row, &mut bytes);
            self.pending.add(&bytes, group_len, batch.weights[row], batch.times[row]);
        }
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        !self.pending.is_empty()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        let pending = std::mem::take(&mut self.pending);
        let mut changes: Vec<_> = pending.iter().collect();
        changes.sort_by_key(|change| change.group);
        for changes in changes.chunk_by(|left, right| left.group == right.group) {
            self.update_partition(changes, context)?;
        }
        self.output.emit(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.rows.save(state)
    }

    fn evict(&mut self) {
        self.rows.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.pending.memory_bytes() + self.rows.memory_bytes()
    }
}

impl ChangingPartitions {
    /// Stores the changes of one partition, and emits the results that differ.
    fn update_partition(
        &mut self,
        changes: &[Change<'_>],
        context: &mut dyn Context,
    ) -> Result<()> {
        let group = changes[0].group;
        let mut results = NetChanges::default();
        self.add_results(group, -1, &mut results, context)?;
        for change in changes {
            self.store(change, context)?;
        }
        self.add_results(group, 1, &mut results, context)?;
        for pass in Pass::BOTH {
            for result in results.iter().filter(|result| pass.emits(result.weight)) {
                self.output.push(result.row, result.weight, result.time)?;
                self.output.emit_if_full(context)?;
            }
        }
        Ok(())
    }

    /// Adds the results and the failures of a stored partition, with their weights times `sign`.
    fn add_results(
        &mut self,
        group: &[u8],
        sign: i64,
        results: &mut NetChanges,
        context: &mut dyn Context,
    ) -> Result<()> {
        let rows = self.read_partition(group, context)?;
        let held_bytes = self.memory_bytes();
        let mut context = SignedContext { outer: context, group, sign, results, held_bytes };
        let Some(rows) = rows else {
            let message = format!(
                "A partition of OVER is larger than the limit of {} MiB. Add PARTITION BY, or \
                 select fewer rows.",
                PARTITION_BYTES_MAX >> 20
            );
            context.report(None, &message);
            return Ok(());
        };
        if rows.is_empty() { Ok(()) } else { self.layout.emit_results(&rows, &mut context) }
    }

    /// Returns the rows of a partition in the order of their keys, or `None` if it is too large.
    fn read_partition(&mut self, group: &[u8], state: &mut dyn State) -> Result<Option<Batch>> {
        let time_len = if self.has_timed_keys { size_of::<i64>() } else { 0 };
        let mut rows = BatchBuilder::new(&self.layout.input.columns);
        let mut bytes = 0_usize;
        let mut cursor = Cursor::default();
        cursor.seek(&[]);
        while let Some(page) = cursor.next_page(&mut self.rows, state, group)? {
            for (key, value) in page.iter() {
                let ([weight, time], _) = read_integers(value)?;
                let row = key.get(time_len..).ok_or_else(malformed_state)?;
                let copies = usize::try_from(weight).map_err(|_| malformed_state())?;
                bytes = bytes.saturating_add(copies.saturating_mul(row.len() + ROW_OVERHEAD_BYTES));
                if bytes > PARTITION_BYTES_MAX {
                    return Ok(None);
                }
                rows.push_encoded(row)?;
                rows.end_row(weight, time);
            }
        }
        Ok(Some(rows.finish()))
    }

    /// Changes a row's weight. A row keeps its time, so that it keeps its position among its peers.
    fn store(&mut self, change: &Change<'_>, state: &mut dyn State) -> Result<()> {
        let [weight, time] = match self.rows.value(state, change.group, change.row)? {
            Some(value) => read_integers(value)?.0,
            None => [0, change.time],
        };
        let weight = weight.saturating_add(change.weight);
        let value = [weight, time].map(i64::to_be_bytes);
        self.rows.put(state, change.group, change.row, (weight > 0).then_some(value.as_flattened()))
    }
}

/// Collects the results of one partition, and makes its failures retractable.
struct SignedContext<'a> {
    outer: &'a mut dyn Context,
    group: &'a [u8],
    /// -1 for the partition before its changes, and 1 after them.
    sign: i64,
    results: &'a mut NetChanges,
    /// The memory of the operator.
    held_bytes: usize,
}

impl State for SignedContext<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.outer.get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.outer.put(key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.outer.scan(prefix, from, limit)
    }
}

impl Context for SignedContext<'_> {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        let mut bytes = Vec::new();
        for row in 0..batch.len() {
            bytes.clear();
            batch.write_row(row, &mut bytes);
            self.results.add(&bytes, 0, self.sign * batch.weights[row], batch.times[row]);
        }
        self.check_limits(0)
    }

    fn fails_rows(&self) -> bool {
        self.outer.fails_rows()
    }

    fn fail(&mut self, Failure { message, weight, .. }: Failure<'_>) {
        let id = RowId::new(&[self.group, message.as_bytes()]);
        self.outer.fail(Failure::retractable(message, id, self.sign * weight));
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        if self.sign > 0 {
            self.outer.log(origin, message);
        }
    }

    fn check_limits(&self, bytes: usize) -> Result<()> {
        let held_bytes = self.held_bytes + self.results.memory_bytes();
        self.outer.check_limits(bytes.saturating_add(held_bytes))
    }
}
