//! Buffers for changes to encoded rows, shared by the operators on tables.

use ottla_streams_core::Result;

use crate::batch::{BatchBuilder, ROWS_MAX};
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::Context;
use crate::types::Columns;

const CHANGES_MAX: usize = 2 * ROWS_MAX;
const CHANGES_BYTES_MAX: usize = 4 << 20;

/// One of two passes over a set of changes. An operator that emits all retractions before any
/// insertion keeps its output in key order, whichever columns the key has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    Retract,
    Insert,
}

impl Pass {
    pub const BOTH: [Self; 2] = [Self::Retract, Self::Insert];

    /// Returns true if this pass emits the rows that have this weight.
    pub fn emits(self, weight: i64) -> bool {
        match self {
            Self::Retract => weight < 0,
            Self::Insert => weight > 0,
        }
    }
}

/// The net change of a row.
pub(super) struct Change<'a> {
    pub group: &'a [u8],
    pub row: &'a [u8],
    pub weight: i64,
    /// The latest time of the combined changes.
    pub time: i64,
}

/// Sums the weights of equal rows, and forgets the rows whose changes cancel out.
#[derive(Default)]
pub(super) struct NetChanges {
    sums: ByteMap<Sum>,
}

struct Sum {
    group_len: usize,
    weight: i64,
    time: i64,
}

impl NetChanges {
    /// Adds a change. The first `group_len` bytes are the row's group, and the rest is the row.
    pub fn add(&mut self, bytes: &[u8], group_len: usize, weight: i64, time: i64) {
        let slot = self.sums.find(bytes);
        let slot =
            slot.unwrap_or_else(|| self.sums.insert(bytes, Sum { group_len, weight: 0, time }));
        let sum = self.sums.value_mut(slot);
        sum.weight = sum.weight.saturating_add(weight);
        sum.time = sum.time.max(time);
        if sum.weight == 0 {
            self.sums.remove(slot);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Change<'_>> {
        self.sums.iter().map(|(bytes, sum)| {
            let (group, row) = bytes.split_at(sum.group_len);
            Change { group, row, weight: sum.weight, time: sum.time }
        })
    }

    pub fn is_empty(&self) -> bool {
        self.sums.is_empty()
    }

    /// Returns true if the changes should be passed on without waiting for more.
    pub fn is_full(&self) -> bool {
        self.sums.len() >= CHANGES_MAX || self.memory_bytes() >= CHANGES_BYTES_MAX
    }

    pub fn memory_bytes(&self) -> usize {
        self.sums.memory_bytes()
    }
}

/// Collects output rows and emits them in batches of bounded size.
pub(super) struct Output {
    pub rows: BatchBuilder,
}

impl Output {
    pub fn new(columns: &Columns) -> Self {
        Self { rows: BatchBuilder::new(columns) }
    }

    /// Ends the current row with encoded values.
    pub fn push(&mut self, values: &[u8], weight: i64, time: i64) -> Result<()> {
        self.rows.push_encoded(values)?;
        self.rows.end_row(weight, time);
        Ok(())
    }

    pub fn emit_if_full(&mut self, context: &mut dyn Context) -> Result<()> {
        if self.rows.is_full() { self.emit(context) } else { Ok(()) }
    }

    /// Emits the collected rows, if there are any.
    pub fn emit(&mut self, context: &mut dyn Context) -> Result<()> {
        if self.rows.is_empty() { Ok(()) } else { context.emit(self.rows.finish()) }
    }
}
