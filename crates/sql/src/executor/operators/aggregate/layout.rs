//! Decides how each call of an aggregation is computed. The stored state depends on these choices.

use std::sync::Arc;

use super::accumulator::{Accumulator, Accumulators, States};
use super::decimal_sum::DecimalSum;
use super::kernels::{Count, DoubleSum, Extreme, IntegerSum, RegistryFold, SignedSum};
use super::spelling::Spelling;
use super::statistics::{DecimalStatistic, DoubleStatistic};
use super::value_list::ValueList;
use super::windows::WindowRules;
use crate::batch::{Batch, SortKey};
use crate::functions::aggregate::{Fold, Ranking, Statistic};
use crate::parser::syntax::SourceKind;
use crate::rules::{Collation, Rules};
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
    /// The first [`spelled_groups`](Self::spelled_groups) calls compute the grouping columns.
    pub calls: Vec<Call>,
    /// The number of grouping columns if their values do not come from the key, or else 0.
    pub spelled_groups: usize,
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
    /// `None` for a spelling.
    fold: Option<Arc<dyn Fold>>,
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
    DecimalStatistic(Statistic),
    DoubleStatistic(Statistic),
    Spelling { has_retractions: bool },
    Extreme { is_max: bool },
    Other,
}

/// The input of a call's accumulator.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum CallInput {
    Rows,
    /// Each value when its first row is added, and when its last row is retracted.
    Distinct,
    /// The first of the group's sorted values, for `MIN` and `MAX` with retractions.
    Sorted {
        is_descending: bool,
    },
    /// The result, which is maintained in the group's sorted values.
    Ranked(Ranking),
}

/// The `DISTINCT` calls with the same arguments, which share one entry for each value.
pub(super) struct DistinctSet {
    pub arguments: Vec<usize>,
    pub calls: Vec<usize>,
    /// Whether an entry has the spellings of the arguments. Such a set has one call, because calls
    /// with different filters see different spellings.
    pub keeps_spellings: bool,
}

impl Layout {
    pub fn new(aggregate: &Aggregate, input: &Node, output: &Node, mode: QueryMode) -> Self {
        let has_spellings = |columns: &[usize]| {
            aggregate.keeps_spellings
                && columns.iter().any(|column| input.columns[*column].1.has_spellings())
        };
        let spelled = aggregate.groups.iter().filter(|_| has_spellings(&aggregate.groups));
        let mut calls: Vec<_> = spelled.map(|column| Call::spelling(*column, input)).collect();
        let spelled_groups = calls.len();
        calls.extend(aggregate.calls.iter().map(|call| Call::new(call, input)));
        let windows = aggregate.window.map(WindowRules::new);
        // Otherwise, each group's result is computed only once.
        if mode != QueryMode::OneTime && windows.is_none() {
            calls.iter_mut().for_each(Call::maintain_ranking);
        }
        Self {
            mode,
            groups: aggregate.groups.clone(),
            distinct_sets: distinct_sets(&calls, has_spellings),
            calls,
            spelled_groups,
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

    /// Returns the number of calls whose state can grow, or can depend on the order of the rows.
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
        let results = self.output.iter().skip(self.groups.len() - self.spelled_groups);
        let calls = self.calls.iter().zip(results);
        calls.map(|(call, (_, result))| call.accumulator(result, bytes_max)).collect()
    }

    /// Returns the indexes of a ranked call's maps. The first is the call's own index.
    pub fn ranked_maps(&self, call: usize) -> [usize; 3] {
        [0, 1, 2].map(|map| call + map * self.calls.len())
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
            ("SUM" | "AVG", [kind]) if kind.is_integer() => Function::IntegerSum { is_average },
            ("SUM" | "AVG", [kind]) if kind.is_floating() => Function::DoubleSum { is_average },
            ("SUM", [SqlType::Decimal(..)]) => Function::DecimalSum,
            ("MIN" | "MAX", [_]) => Function::Extreme { is_max: call.name == "MAX" },
            _ => match (call.fold.statistic(), types.first()) {
                (Some(statistic), Some(SqlType::Double)) => Function::DoubleStatistic(statistic),
                (Some(statistic), _) => Function::DecimalStatistic(statistic),
                (None, _) => Function::Other,
            },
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
        let fold = Some(Arc::clone(&call.fold));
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

    fn spelling(column: usize, input: &Node) -> Self {
        Self {
            function: Function::Spelling { has_retractions: input.kind == SourceKind::Table },
            input: CallInput::Rows,
            fold: None,
            arguments: vec![column],
            filter: None,
            order: Vec::new(),
            rules: Rules::Postgresql,
            must_recompute: false,
        }
    }

    /// Moves the values of a percentile or a mode from the call's state to sorted maps.
    fn maintain_ranking(&mut self) {
        if self.rules == Rules::Postgresql
            && let Some(ranking) = self.fold.as_ref().and_then(|fold| fold.ranking())
        {
            self.input = CallInput::Ranked(ranking);
        }
    }

    fn fold(&self) -> Arc<dyn Fold> {
        self.fold.clone().expect("only a spelling has no function")
    }

    /// Returns the order of the values of `MIN` or `MAX` in a sorted map, and whether equal values
    /// of a type with spellings have separate entries.
    pub fn sorted_order(&self, kind: &SqlType) -> (Collation, bool) {
        match self.rules {
            Rules::Postgresql => (Collation::Postgresql, kind.has_spellings()),
            _ => (Collation::Utf16, false),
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
                || self.fold().group_function().is_some())
    }

    /// Creates the call's accumulator. `bytes_max` limits the size of a state that can grow.
    pub fn accumulator(&self, result: &SqlType, bytes_max: usize) -> Box<dyn Accumulator> {
        match self.function {
            // It only holds the result.
            _ if matches!(self.input, CallInput::Ranked(_)) => {
                States::boxed(self, Extreme { is_max: true, collation: Collation::CodePoint })
            }
            Function::Count => States::boxed(self, Count),
            Function::DecimalStatistic(statistic) => {
                States::boxed(self, DecimalStatistic(statistic))
            }
            Function::DoubleStatistic(statistic) => States::boxed(self, DoubleStatistic(statistic)),
            Function::Spelling { has_retractions } => {
                States::boxed(self, Spelling { has_retractions })
            }
            Function::IntegerSum { is_average } => {
                States::boxed(self, IntegerSum { is_average, result: result.clone() })
            }
            Function::DoubleSum { is_average } => {
                let fails_at_overflow = self.rules == Rules::Postgresql;
                let sum = DoubleSum { is_average, fails_at_overflow, result: result.clone() };
                if self.rules == Rules::Postgresql && !is_average {
                    States::boxed(self, SignedSum(sum))
                } else {
                    States::boxed(self, sum)
                }
            }
            Function::Extreme { is_max } => {
                States::boxed(self, Extreme { is_max, collation: self.rules.collation() })
            }
            Function::DecimalSum if self.rules.is_standard() => {
                States::boxed(self, DecimalSum::new(result))
            }
            Function::Other if self.needs_all_values() => {
                States::boxed(self, ValueList { fold: self.fold(), order: self.order.clone() })
            }
            Function::DecimalSum | Function::Other => States::boxed(
                self,
                RegistryFold {
                    fold: self.fold(),
                    is_null_without_values: self.function == Function::DecimalSum,
                    bytes_max,
                },
            ),
        }
    }
}

fn distinct_sets(calls: &[Call], has_spellings: impl Fn(&[usize]) -> bool) -> Vec<DistinctSet> {
    let mut sets: Vec<DistinctSet> = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        if call.input != CallInput::Distinct {
            continue;
        }
        let keeps_spellings = call.function != Function::Count && has_spellings(&call.arguments);
        let shared = sets.iter_mut().find(|set| {
            set.arguments == call.arguments
                && set.calls.len() < CallMask::BITS as usize
                && !(keeps_spellings || set.keeps_spellings)
        });
        match shared {
            Some(set) => set.calls.push(index),
            None => {
                let arguments = call.arguments.clone();
                sets.push(DistinctSet { arguments, calls: vec![index], keeps_spellings });
            }
        }
    }
    sets
}
