//! Aggregation, with or without grouping and windows.
//!
//! An operator assigns each input row to its groups, and [`Groups`] then updates one aggregate
//! call at a time for the whole batch. Results are deferred until the next flush.

pub(super) mod accumulator;
mod decimal_sum;
pub(super) mod exact_sum;
mod groups;
pub(super) mod kernels;
pub(super) mod layout;
mod partial;
mod ranked;
mod spelling;
mod statistics;
#[cfg(test)]
mod tests;
mod value_list;
mod values;
mod windowed;
mod windows;

use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::error::{Error, ErrorKind};

use self::groups::Groups;
use self::layout::Layout;
use self::partial::{PartialAggregate, Slices};
use self::windowed::WindowedAggregate;
use crate::batch::Batch;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::standard::plan::{Aggregate, Node, QueryMode, Windowing, Windows};
use crate::types::Columns;

/// The first byte of a state key. The module that writes each kind of entry documents it.
mod prefix {
    pub const GROUPS: u8 = 0;
    pub const VALUES: u8 = 1;
    pub const SEQUENCE: u8 = 2;
    pub const WATERMARK: u8 = 3;
    pub const TIMERS: u8 = 4;
    pub const SESSIONS: u8 = 5;
    pub const ROWS: u8 = 6;
    pub const ROW_NUMBER: u8 = 7;
}

/// The input on which an aggregate without `GROUP BY` learns that its sources have had a record.
const START_SIGNAL: usize = 1;

/// An aggregation that is split around a shuffle.
pub(crate) struct TwoPhase {
    /// The columns of the shuffled rows. The grouping columns come first.
    pub columns: Columns,
    /// Combines the input rows between two flushes, and has no state.
    pub partial: OperatorFactory,
    pub merge: OperatorFactory,
}

/// Returns the operator for an input that is partitioned by the grouping columns.
pub(crate) fn single(
    aggregate: &Aggregate,
    input: &Node,
    output: &Node,
    mode: QueryMode,
) -> OperatorFactory {
    factory(Arc::new(Layout::new(aggregate, input, output, mode)), InputKind::Rows)
}

/// Splits a persistent query's aggregation. Returns `None` for a table, for windows without
/// [`Slices`], and for functions whose state can grow or depends on the order of the rows, as the
/// spelling of a distinct value does.
pub(crate) fn two_phase(aggregate: &Aggregate, input: &Node, output: &Node) -> Option<TwoPhase> {
    let layout = Arc::new(Layout::new(aggregate, input, output, QueryMode::Persistent));
    let has_spellings = layout.distinct_sets.iter().any(|set| set.keeps_spellings);
    if layout.has_retractions || layout.other_functions() > 0 || has_spellings {
        return None;
    }
    let slices = match &layout.windows {
        Some(rules) => Some(Slices::new(rules)?),
        None => None,
    };
    Some(TwoPhase {
        columns: partial::columns(&layout),
        merge: factory(Arc::clone(&layout), InputKind::Partials),
        partial: Arc::new(move || Box::new(PartialAggregate::new(&layout, slices))),
    })
}

/// Returns an operator that emits the rows of each session with its bounds, when it closes.
pub(super) fn session_rows(windows: Windows, partition: &[usize], node: &Node) -> OperatorFactory {
    let window = Some(Windowing::Function(windows));
    let sessions =
        Aggregate { groups: partition.to_vec(), calls: Vec::new(), window, keeps_spellings: false };
    // Only timers emit the rows, so the operator runs in the same way in every mode.
    let layout = Arc::new(Layout::new(&sessions, node, node, QueryMode::Persistent));
    Arc::new(move || Box::new(WindowedAggregate::with_session_rows(&layout)))
}

fn factory(layout: Arc<Layout>, input: InputKind) -> OperatorFactory {
    if layout.windows.is_some() {
        Arc::new(move || Box::new(WindowedAggregate::new(&layout, input)))
    } else {
        Arc::new(move || Box::new(GroupAggregate::new(&layout, input)))
    }
}

#[derive(Clone, Copy)]
enum InputKind {
    Rows,
    /// The output of [`PartialAggregate`].
    Partials,
}

impl InputKind {
    fn key_columns(self, layout: &Layout) -> Vec<usize> {
        match self {
            Self::Rows => layout.groups.clone(),
            Self::Partials => (0..layout.groups.len()).collect(),
        }
    }
}

/// An aggregation without windows.
struct GroupAggregate {
    layout: Arc<Layout>,
    input: InputKind,
    key_columns: Vec<usize>,
    groups: Groups,
}

impl GroupAggregate {
    fn new(layout: &Arc<Layout>, input: InputKind) -> Self {
        let key_columns = input.key_columns(layout);
        Self { layout: Arc::clone(layout), input, key_columns, groups: Groups::new(layout) }
    }
}

impl Operator for GroupAggregate {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if input == START_SIGNAL {
            return self.groups.ensure_global_result(context, batch.times[0]);
        }
        // `SELECT DISTINCT` over a stream does not need to count duplicates.
        let skips_duplicates =
            self.layout.calls.len() == self.layout.spelled_groups && !self.layout.has_retractions;
        let mut key = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            batch.write_key(row, &self.key_columns, &mut key);
            let slot = self.groups.load(context, &key)?;
            if skips_duplicates && self.groups.rows(slot) > 0 {
                continue;
            }
            self.groups.add(context, self.input, &batch, row, slot)?;
        }
        self.groups.accumulate(context, &batch)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let is_finished = self.layout.mode == QueryMode::OneTime && inputs[0].is_end();
        if is_finished && self.layout.is_global() {
            self.groups.ensure_global_result(context, 0)?;
        }
        Ok(false)
    }

    fn has_deferred(&self) -> bool {
        self.groups.has_changes()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        self.groups.flush(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.groups.save(state)
    }

    fn evict(&mut self) {
        self.groups.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
    }
}

fn malformed() -> Error {
    Error::new(ErrorKind::Serialization, "the data is not a valid aggregation state")
}

/// Returns the memory that a vector has allocated for its elements.
fn capacity_bytes<T>(elements: &Vec<T>) -> usize {
    elements.capacity() * size_of::<T>()
}
