//! Decides how each call of an aggregation is computed. The stored state depends on these choices.

use std::sync::Arc;

use super::accumulator::{Accumulator, Accumulators, States};
use super::decimal_sum::DecimalSum;
use super::kernels::{Count, DoubleSum, Extreme, IntegerSum, RegistryFold};
use super::value_list::ValueList;
use super::windows::WindowRules;
use crate::batch::{Batch, SortKey};
use crate::functions::aggregate::Fold;
use crate::parser::syntax::SourceKind;
use crate::rules::Rules;
use crate::standard::plan::{Aggregate, AggregateCall, Node, QueryMode};
use crate::types::{Columns, SqlType};

/// The total size of a group's growing states, which must fit into one changelog record.
const GROUP_BYTES_MAX: usize = 7_000_000;
/// The size of one growing state, whose result should fit into a record of the default size.
const CALL_BYTES_MAX: usize = 900_000;

/// A subset of [`DistinctSet::calls`], with one bit for each position.
pub(super) type CallMask = u32;

/// The description of an aggregation that all its tasks share.
pub(super) struct Layout {
    pub mode: QueryMode,
    pub groups: Vec<usize>,
    pub calls: Vec<Call>,
    pub distinct_sets: Vec<DistinctSet>,
    pub output: Columns,
    pub has_retractions: bool,
    pub windows: Option<WindowRules>,
    /// Whether results are emitted only when their window closes.
    pub is_final: bool,
}

#[derive(Clone)]
pub(crate) struct Call {
    pub function: Function,
    pub input: CallInput,
    pub fold: Arc<dyn Fold>,
    pub arguments: Vec<usize>,
    pub filter: Option<usize>,
    /// See [`AggregateCall::order`].
    order: Vec<SortKey>,
    rules: Rules,
    /// Whether rows are retracted although the fold cannot remove them.
    must_recompute: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Function {
    Count,
    IntegerSum { is_average: bool },
    DoubleSum { is_average: bool },
    DecimalSum,
    Extreme { is_max: bool },
    Other,
}

/// The input of a call's accumulator.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallInput {
    Rows,
    /// Each value when its first row is added, and when its last row is retracted.
    Distinct,
    /// The first of the group's sorted values, for `MIN` and `MAX` with retractions.
    Sorted {
        is_descending: bool,
    },
}

/// The `DISTINCT` calls with the same arguments, which share one entry for each value.
pub(super) struct DistinctSet {
    pub arguments: Vec<usize>,
    pub calls: Vec<usize>,
}

impl Layout {
    pub fn new(aggregate: &Aggregate, input: &Node, output: &Node, mode: QueryMode) -> Self {
        let calls: Vec<_> = aggregate.calls.iter().map(|call| Call::new(call, input)).collect();
        let windows = aggregate.window.map(WindowRules::new);
        Self {
            mode,
            groups: aggregate.groups.clone(),
            distinct_sets: distinct_sets(&calls),
            calls,
            output: output.columns.clone(),
            has_retractions: input.kind == SourceKind::Table,
            windows,
            // The only flush of a one-time query already emits the final results.
            is_final: windows.is_some_and(|rules| rules.is_final()) && mode != QueryMode::OneTime,
        }
    }

    /// Returns true if there is only one group, which has a result even without rows.
    pub fn is_global(&self) -> bool {
        self.groups.is_empty() && self.windows.is_none()
    }

    /// Returns the number of calls to functions other than the five standard aggregates.
    pub fn other_functions(&self) -> usize {
        self.calls.iter().filter(|call| call.function == Function::Other).count()
    }

    /// Creates an accumulator for each call.
    pub fn accumulators(&self) -> Accumulators {
        let bytes_max = match self.mode {
            QueryMode::Persistent => {
                CALL_BYTES_MAX.min(GROUP_BYTES_MAX / self.other_functions().max(1))
            }
            QueryMode::Push | QueryMode::OneTime => usize::MAX,
        };
        let calls = self.calls.iter().zip(self.output.iter().skip(self.groups.len()));
        calls.map(|(call, (_, result))| call.accumulator(result, bytes_max)).collect()
    }

    /// Returns the calls of `set` whose filters accept a row.
    pub fn accepting_calls(&self, set: &DistinctSet, batch: &Batch, row: usize) -> CallMask {
        set.calls.iter().enumerate().fold(0, |mask, (position, call)| {
            mask | CallMask::from(self.calls[*call].accepts(batch, row)) << position
        })
    }
}

impl Call {
    pub fn new(call: &AggregateCall, input: &Node) -> Self {
        let types: Vec<_> = call.arguments.iter().map(|column| &input.columns[*column].1).collect();
        let is_average = call.name == "AVG";
        let function = match (&call.name[..], &types[..]) {
            ("COUNT", [] | [_]) => Function::Count,
            ("SUM" | "AVG", [SqlType::Integer | SqlType::Bigint]) => {
                Function::IntegerSum { is_average }
            }
            ("SUM" | "AVG", [SqlType::Double]) => Function::DoubleSum { is_average },
            ("SUM", [SqlType::Decimal(..)]) => Function::DecimalSum,
            ("MIN" | "MAX", [_]) => Function::Extreme { is_max: call.name == "MAX" },
            _ => Function::Other,
        };
        let must_recompute = input.kind == SourceKind::Table && !call.can_retract;
        let input = match function {
            Function::Extreme { is_max } if input.kind == SourceKind::Table => {
                CallInput::Sorted { is_descending: is_max }
            }
            Function::Extreme { .. } => CallInput::Rows,
            _ if call.is_distinct => CallInput::Distinct,
            _ => CallInput::Rows,
        };
        let fold = Arc::clone(&call.fold);
        Self {
            function,
            input,
            fold,
            arguments: call.arguments.clone(),
            filter: call.filter,
            order: call.order.clone(),
            rules: call.rules,
            must_recompute,
        }
    }

    /// Returns true if a row passes the call's filter.
    pub fn accepts(&self, batch: &Batch, row: usize) -> bool {
        self.filter.is_none_or(|column| batch.columns[column].is_true(row))
    }

    fn needs_all_values(&self) -> bool {
        self.rules.is_standard()
            && (self.must_recompute
                || !self.order.is_empty()
                || self.fold.group_function().is_some())
    }

    /// Creates the call's accumulator. `bytes_max` limits the size of a state that can grow.
    pub fn accumulator(&self, result: &SqlType, bytes_max: usize) -> Box<dyn Accumulator> {
        match self.function {
            Function::Count => States::boxed(self, Count),
            Function::IntegerSum { is_average } => {
                States::boxed(self, IntegerSum { is_average, result: result.clone() })
            }
            Function::DoubleSum { is_average } => States::boxed(self, DoubleSum { is_average }),
            Function::Extreme { is_max } => {
                States::boxed(self, Extreme { is_max, collation: self.rules.collation() })
            }
            Function::DecimalSum if self.rules.is_standard() => {
                States::boxed(self, DecimalSum::new(result))
            }
            Function::Other if self.needs_all_values() => States::boxed(
                self,
                ValueList { fold: Arc::clone(&self.fold), order: self.order.clone() },
            ),
            Function::DecimalSum | Function::Other => States::boxed(
                self,
                RegistryFold {
                    fold: Arc::clone(&self.fold),
                    is_null_without_values: self.function == Function::DecimalSum,
                    bytes_max,
                },
            ),
        }
    }
}

fn distinct_sets(calls: &[Call]) -> Vec<DistinctSet> {
    let mut sets: Vec<DistinctSet> = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        if call.input != CallInput::Distinct {
            continue;
        }
        let shared = sets.iter_mut().find(|set| {
            set.arguments == call.arguments && set.calls.len() < CallMask::BITS as usize
        });
        match shared {
            Some(set) => set.calls.push(index),
            None => {
                sets.push(DistinctSet { arguments: call.arguments.clone(), calls: vec![index] })
            }
        }
    }
    sets
}
