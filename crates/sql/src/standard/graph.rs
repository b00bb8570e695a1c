//! The planner's intermediate form: a graph of relations with uncompiled expressions.
//!
//! A column has one ID in the whole query, which it keeps when it is selected or renamed. No
//! relation merely drops columns, so a key stays available even if a subquery does not select it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use super::clock::ClockStep;
use super::expressions::{columns_of, replace_columns, volatile_function};
use super::plan::{
    Aggregate, Analytic, JoinOutput, Over, QueryForm, QueryMode, Rank, Scalar, TimeBounds,
    TimeColumn, Windows,
};
use super::{error_at, unsupported};
use crate::catalog::Source;
use crate::datetime::{Zone, session_zone};
use crate::datum::Datum;
use crate::error::{Error, Result, refuse};
use crate::expression::TypeDetails;
use crate::expression::memory::MemoryLimit;
use crate::functions::FunctionBody;
use crate::interval::Interval;
use crate::parser::syntax::{Expr, JoinType, Location, SourceKind, WindowKind, Within};
use crate::parser::without_needless_quotes;
use crate::planner::Planner;
use crate::rules::Rules;
use crate::types::Columns;
use crate::types::SqlType;

/// Maximum number of relations, both in the graph and with every use of a `WITH` name expanded.
const RELATIONS_MAX: usize = 500;
/// The limit with expanded `WITH` names for a one-time query. Query 14 of TPC-DS needs it.
const EXPANDED_MAX: usize = 1500;
/// Maximum number of columns in a query.
const COLUMNS_MAX: usize = 20_000;
/// Maximum number of types nested in an expression's type. Each subquery can double it.
const TYPE_PARTS_MAX: usize = 10_000;
/// Maximum nesting depth of an expression's type, which the stored encoding must be able to read.
const TYPE_DEPTH_MAX: usize = 100;
/// Maximum precision of a computed decimal. Each subquery can double it.
const PRECISION_MAX: u32 = 10_000;

/// Maximum number of operators, operands and columns that are compiled for a query that is not a
/// persistent ksqlDB statement, counting each time that planning checks an expression.
const COMPILED_TERMS_MAX: usize = 5_000_000;

/// An index into [`Graph::columns`].
pub(super) type ColumnId = usize;
/// An index into [`Graph::relations`].
pub(super) type RelationId = usize;

pub(super) struct Graph<'p> {
    pub planner: &'p Planner<'p>,
    pub mode: QueryMode,
    pub form: QueryForm,
    pub columns: Vec<Column>,
    /// Inputs precede their readers. Only [`Step::Reference`] shares its input with other readers.
    pub relations: Vec<Relation>,
    compiled_terms: Cell<usize>,
}

#[derive(Clone)]
pub(super) struct Column {
    /// The name in messages and in `EXPLAIN`, which need not be unique.
    pub label: String,
    /// The alias of the column's source in a join, which distinguishes equal labels.
    pub qualifier: Option<String>,
    pub kind: SqlType,
    pub role: Role,
    /// Whether the values are the milliseconds of a record's time or of its window.
    pub is_record_time: bool,
    pub details: TypeDetails,
}

/// The planner's knowledge of a column's values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Plain,
    /// The values of a source's time column. They need not follow the watermark in every relation.
    Time,
    /// `window_start` or `window_end`.
    WindowBound,
    RowNumber,
    /// A NULL without a type. It counts as a string unless `UNION ALL` gives it a type.
    UntypedNull,
}

pub(super) struct Relation {
    pub step: Step,
    pub inputs: Vec<RelationId>,
    /// Conditions on the step's output.
    pub filters: Vec<Expr>,
    pub columns: BTreeSet<ColumnId>,
    /// This field and the next two depend on the conditions, so `kinds` sets them after binding.
    pub kind: SourceKind,
    /// Whether rows can be retracted. A one-time query reads only the final rows of a table.
    pub retracts: bool,
    /// The start and end of the window whose final rows an aggregate or a rank emits.
    pub window: Option<[ColumnId; 2]>,
    pub location: Location,
    /// The number of relations that this one depends on, counting each use of a shared one.
    pub size: usize,
}

/// An operation. The plan's types hold column IDs here, instead of indexes.
#[derive(Clone)]
pub(super) enum Step {
    /// A source, with an ID for each of its row columns.
    Scan(Arc<Source>, Vec<ColumnId>),
    SingleRow,
    /// A use of a `WITH` name. Maps each input column to a new ID, because the name can occur twice.
    Reference(BTreeMap<ColumnId, ColumnId>),
    /// Adds computed columns.
    Compute(BTreeMap<ColumnId, Expr>),
    TableFunctions(Vec<TableFunction>),
    /// Conditions on `NOW()` in a view. Until they have been moved, they are ordinary filters.
    ClockFilter(ClockStep),
    /// Maps each output column to a column of every input.
    Union(BTreeMap<ColumnId, Vec<ColumnId>>),
    /// The rows that the previous iteration of a [`Step::Recursion`] has added.
    WorkingTable(Vec<ColumnId>),
    /// A recursive query, whose inputs are its initial term, its working table and its recursive
    /// term. `outputs` is as for a union.
    Recursion {
        outputs: BTreeMap<ColumnId, Vec<ColumnId>>,
        is_all: bool,
    },
    /// Grouping columns keep their IDs. `results` has a column for each call.
    Aggregate {
        aggregate: Aggregate,
        results: Vec<ColumnId>,
        bounds: Vec<ColumnId>,
        /// The error to report if the input is a table.
        table_error: Option<Error>,
    },
    Join(JoinStep),
    Rank {
        rank: Rank,
        number: ColumnId,
        /// The column that makes the rows final, if the result is a stream.
        time: Option<TimeColumn>,
    },
    /// Adds the start and end of each row's windows.
    Windows {
        windows: Windows,
        partition: Vec<ColumnId>,
        bounds: [ColumnId; 2],
    },
    /// `results` has a column for each call.
    Over {
        over: Over,
        results: Vec<ColumnId>,
    },
    /// `results` has a column for each call.
    Analytic {
        analytic: Analytic,
        results: Vec<ColumnId>,
    },
}

#[derive(Clone)]
pub(super) struct TableFunction {
    pub arguments: Vec<Expr>,
    pub body: FunctionBody,
    pub result: ColumnId,
}

#[derive(Clone)]
pub(super) struct JoinStep {
    pub kind: JoinType,
    pub output: JoinOutput,
    /// The construct's name for messages.
    pub name: &'static str,
    pub method: JoinMethod,
    /// The `WITHIN` clause, which is also one of the conditions.
    pub within: Option<Within>,
    /// Whether the right side has `FOR SYSTEM_TIME AS OF`.
    pub is_temporal: bool,
    pub equalities: Vec<Equality>,
    /// The equalities as they were written.
    pub equality_terms: Vec<Expr>,
    /// The other terms of the `ON` clause.
    pub conditions: Vec<Expr>,
    /// The columns that the inputs select, on which the key of a top-N depends.
    pub selected: Vec<ColumnId>,
}

impl JoinStep {
    pub fn new(kind: JoinType, output: JoinOutput, conditions: Vec<Expr>) -> Self {
        Self {
            kind,
            output,
            name: "JOIN",
            method: JoinMethod::Changes,
            within: None,
            is_temporal: false,
            equalities: Vec::new(),
            equality_terms: Vec::new(),
            conditions,
            selected: Vec::new(),
        }
    }

    /// Creates a semi join or an anti join.
    pub fn test(output: JoinOutput, conditions: Vec<Expr>) -> Self {
        let kind = if output == JoinOutput::Matched { JoinType::Inner } else { JoinType::Left };
        Self::new(kind, output, conditions)
    }

    /// Also requires pairs of columns to be equal or both NULL. Each pair has one type.
    pub fn with_identical(mut self, pairs: Vec<[ColumnId; 2]>) -> Self {
        let operand = |column| Operand { column, converted: column, is_constant: false };
        self.equalities.extend(pairs.into_iter().map(|[left, right]| Equality {
            left: operand(left),
            right: operand(right),
            matches_null: true,
        }));
        self
    }
}

/// How a join treats its inputs, which `kinds` decides.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JoinMethod {
    /// Follows the changes of both inputs.
    Changes,
    /// Joins a stream with a table as of each row's timestamp, which has this lag.
    Lookup(i64),
    /// Joins a stream with a table's final rows in a one-time query, on any columns.
    FinalTable,
    Interval(TimeBounds),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Equality {
    pub left: Operand,
    pub right: Operand,
    /// Whether NULL equals NULL, which only a relational query needs.
    pub matches_null: bool,
}

impl Equality {
    /// Returns true if a side is a constant, which can complete the key of a lookup. Such an
    /// equality is also one of the join's conditions.
    pub fn is_constant(&self) -> bool {
        self.left.is_constant || self.right.is_constant
    }
}

/// A side of an equality.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Operand {
    pub column: ColumnId,
    /// The column after its conversion to the common type of both sides.
    pub converted: ColumnId,
    pub is_constant: bool,
}

impl Step {
    /// Returns the expressions that the step evaluates.
    pub fn expressions(&self) -> Vec<&Expr> {
        match self {
            Self::Compute(values) => values.values().collect(),
            Self::TableFunctions(calls) => calls.iter().flat_map(|call| &call.arguments).collect(),
            Self::Join(join) => join.conditions.iter().collect(),
            Self::ClockFilter(filter) => filter.terms.iter().collect(),
            _ => Vec::new(),
        }
    }

    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        match self {
            Self::Compute(values) => values.values_mut().collect(),
            Self::TableFunctions(calls) => {
                calls.iter_mut().flat_map(|call| &mut call.arguments).collect()
            }
            Self::Join(join) => join.conditions.iter_mut().collect(),
            Self::ClockFilter(filter) => filter.terms.iter_mut().collect(),
            _ => Vec::new(),
        }
    }
}

impl<'p> Graph<'p> {
    pub fn new(planner: &'p Planner<'p>, mode: QueryMode, form: QueryForm) -> Self {
        Self {
            planner,
            mode,
            form,
            columns: Vec::new(),
            relations: Vec::new(),
            compiled_terms: Cell::new(0),
        }
    }

    pub fn is_continuous(&self) -> bool {
        self.mode != QueryMode::OneTime
    }

    pub fn is_relational(&self) -> bool {
        self.form == QueryForm::Relational
    }

    /// Returns false for a stored query that keeps the names and types of an earlier release.
    pub fn is_postgresql(&self) -> bool {
        self.planner.rules == Rules::Postgresql
    }

    /// Returns the name that the query's language has for one of Ottla's own columns.
    pub fn folded(&self, name: &str) -> String {
        if self.is_postgresql() { name.to_lowercase() } else { name.to_owned() }
    }

    pub fn zone(&self) -> Zone {
        session_zone(self.planner.settings)
            .ok()
            .filter(|_| self.is_postgresql())
            .unwrap_or(Zone::UTC)
    }

    /// Returns true if an interval moves an instant differently than it does in UTC.
    pub fn depends_on_zone(&self, length: Interval) -> bool {
        length.months != 0 && !self.zone().is_utc() || length.days != 0 && !self.zone().is_fixed()
    }

    /// Returns true if an expression must not be evaluated for rows that the query's text excludes.
    pub fn fails_rows(&self) -> bool {
        self.planner.rules.fails_rows()
    }

    /// Returns true for a materialized view or a subscription.
    pub fn is_view(&self) -> bool {
        self.is_continuous() && self.form != QueryForm::Ksqldb
    }

    /// Returns true for a stored standard query.
    pub fn is_persistent_ksqldb(&self) -> bool {
        self.form == QueryForm::Ksqldb
    }

    /// Returns true if windows depend on the time columns of streams. Otherwise, they only group
    /// rows. A one-time query follows time if it has sessions or ksqlDB's `WINDOW` clause.
    pub fn follows_time(&self, relations: &[RelationId]) -> bool {
        let needs_time = |id: &RelationId| match &self.relations[*id].step {
            Step::Windows { windows, .. } => matches!(windows.kind, WindowKind::Session(_)),
            Step::Aggregate { aggregate, .. } => aggregate.window.is_some(),
            _ => false,
        };
        !self.is_relational() || relations.iter().any(needs_time)
    }

    pub fn add_column(&mut self, label: impl Into<String>, kind: SqlType, role: Role) -> ColumnId {
        self.columns.push(Column {
            label: label.into(),
            qualifier: None,
            kind,
            role,
            is_record_time: false,
            details: TypeDetails::default(),
        });
        self.columns.len() - 1
    }

    /// Sets the details of a column's type to those of the expression that computes it.
    pub fn inherit_details(&mut self, column: ColumnId, expression: &Expr) {
        let details = self.details_of(expression).for_type(&self.columns[column].kind);
        self.columns[column].details = details;
    }

    pub fn details_of(&self, expression: &Expr) -> TypeDetails {
        if !self.is_postgresql() {
            return TypeDetails::default();
        }
        TypeDetails::of(expression, &|leaf| match leaf {
            Expr::Resolved(column) | Expr::Outer(column) => self.columns[*column].details,
            _ => TypeDetails::default(),
        })
    }

    /// Adds a relation. Fails if the query becomes too large.
    pub fn add(
        &mut self,
        step: Step,
        inputs: Vec<RelationId>,
        location: Location,
    ) -> Result<RelationId> {
        let read = || inputs.iter().map(|input| &self.relations[*input]);
        let size = 1 + read().map(|input| input.size).sum::<usize>();
        if size > if self.is_continuous() { RELATIONS_MAX } else { EXPANDED_MAX }
            || self.relations.len() >= RELATIONS_MAX
            || self.columns.len() > COLUMNS_MAX
        {
            let message = format!(
                "The query is too large. It may have {RELATIONS_MAX} steps and {COLUMNS_MAX} columns, \
                 counting each use of a WITH name. Split it into several statements."
            );
            return Err(error_at(location, message));
        }
        let inherited = read().flat_map(|input| input.columns.iter().copied());
        let columns = match &step {
            Step::Scan(_, columns) | Step::WorkingTable(columns) => {
                columns.iter().copied().collect()
            }
            Step::Reference(renamed) => renamed.values().copied().collect(),
            Step::Compute(values) => inherited.chain(values.keys().copied()).collect(),
            Step::TableFunctions(calls) => {
                inherited.chain(calls.iter().map(|call| call.result)).collect()
            }
            Step::Union(outputs) | Step::Recursion { outputs, .. } => {
                outputs.keys().copied().collect()
            }
            Step::Aggregate { aggregate, results, bounds, .. } => {
                aggregate.groups.iter().chain(results).chain(bounds).copied().collect()
            }
            Step::Join(join) if join.output != JoinOutput::Pairs => {
                self.relations[inputs[0]].columns.clone()
            }
            Step::Windows { bounds, .. } => inherited.chain(*bounds).collect(),
            Step::Over { results, .. } | Step::Analytic { results, .. } => {
                inherited.chain(results.iter().copied()).collect()
            }
            Step::SingleRow | Step::ClockFilter(_) | Step::Join(_) => inherited.collect(),
            Step::Rank { number, .. } => inherited.chain([*number]).collect(),
        };
        self.relations.push(Relation {
            step,
            inputs,
            filters: Vec::new(),
            columns,
            kind: SourceKind::Stream,
            retracts: false,
            window: None,
            location,
            size,
        });
        Ok(self.relations.len() - 1)
    }

    /// Returns the relations that lead to `result`, inputs first. Unused `WITH` queries do not.
    pub fn reachable_from(&self, result: RelationId) -> Vec<RelationId> {
        let mut reached = BTreeSet::from([result]);
        for id in (0..=result).rev() {
            if reached.contains(&id) {
                reached.extend(&self.relations[id].inputs);
            }
        }
        reached.into_iter().collect()
    }

    /// Returns the relations that a recursion computes in each iteration: its working table, and
    /// those that depend on it. Returns none for any other step.
    pub fn iterated(&self, id: RelationId) -> BTreeSet<RelationId> {
        let Relation { step: Step::Recursion { .. }, inputs, .. } = &self.relations[id] else {
            return BTreeSet::new();
        };
        let mut iterated = BTreeSet::from([inputs[1]]);
        for id in self.reachable_from(inputs[2]) {
            if self.relations[id].inputs.iter().any(|input| iterated.contains(input)) {
                iterated.insert(id);
            }
        }
        iterated
    }

    /// Returns the columns of enclosing queries that a relation or its inputs read.
    pub fn outer_columns(&self, result: RelationId) -> BTreeSet<ColumnId> {
        let mut columns = BTreeSet::new();
        for relation in self.reachable_from(result).into_iter().map(|id| &self.relations[id]) {
            for expression in relation.step.expressions().into_iter().chain(&relation.filters) {
                expression.visit(&mut |part| {
                    if let Expr::Outer(column) = part {
                        columns.insert(*column);
                    }
                });
            }
        }
        columns
    }

    /// Returns those of `relations` that read `input`.
    pub fn readers(&self, relations: &[RelationId], input: RelationId) -> Vec<RelationId> {
        relations.iter().copied().filter(|id| self.relations[*id].inputs.contains(&input)).collect()
    }

    /// Returns the types of columns, with unique names. A name is extended at its start, because
    /// the compiler recognizes `ROWTIME` and the window bounds by their suffix.
    pub fn describe(&self, layout: &[ColumnId]) -> Columns {
        let mut taken = BTreeSet::new();
        let describe = |(index, id): (usize, &ColumnId)| {
            let Column { label, qualifier, kind, .. } = &self.columns[*id];
            let mut name = qualifier
                .as_ref()
                .map_or_else(|| label.clone(), |alias| format!("{alias}_{label}"));
            while !taken.insert(name.clone()) {
                name = format!("_{index}_{name}");
            }
            (name, kind.clone())
        };
        layout.iter().enumerate().map(describe).collect()
    }

    /// Compiles an expression over rows with this layout, whose description is `columns`.
    pub fn compile(
        &self,
        expression: &Expr,
        layout: &[ColumnId],
        columns: &Columns,
    ) -> Result<Scalar> {
        let named =
            replace_columns(expression, |id| Expr::column(&columns[index_of(layout, id)].0));
        named.visit(&mut |_| self.compiled_terms.update(|count| count + 1 + layout.len() / 16));
        if self.compiled_terms.get() > COMPILED_TERMS_MAX && !self.is_persistent_ksqldb() {
            refuse!("The query is too complex to plan. Split it into several statements.");
        }
        let mut compiler = self.planner.compiler(columns);
        compiler.memory_limit = MemoryLimit::STANDARD;
        if self.is_postgresql() {
            compiler.record_times = (0..layout.len())
                .filter(|index| self.columns[layout[*index]].is_record_time)
                .collect();
            compiler.details = layout.iter().map(|id| self.columns[*id].details).collect();
        }
        Ok(Scalar { typed: compiler.compile(&named)?, text: self.text(expression) })
    }

    /// Checks an expression and returns its type, which is `None` for an untyped NULL.
    pub fn type_of(&self, expression: &Expr) -> Result<Option<SqlType>> {
        // A subquery or an outer column is not part of any layout yet, and only its type matters.
        let Ok(typed) = expression.replace::<Infallible>(&mut |part| {
            Ok(match part {
                Expr::Outer(column) => Some(Expr::Resolved(*column)),
                Expr::Subquery(subquery) => subquery.bound.as_ref().map(|(_, kind)| {
                    Expr::Cast(Box::new(Expr::Literal(Datum::Null)), kind.clone())
                }),
                _ => None,
            })
        });
        let layout: Vec<_> = columns_of([&typed]).into_iter().collect();
        let kind = self.compile(&typed, &layout, &self.describe(&layout))?.typed.kind;
        if kind.as_ref().is_some_and(is_too_large) {
            refuse!(
                "The type of {} is too large. It may have {TYPE_PARTS_MAX} fields, {TYPE_DEPTH_MAX} \
                 levels and a precision of {PRECISION_MAX}.",
                self.text(expression)
            );
        }
        Ok(kind)
    }

    /// Formats an expression for messages and `EXPLAIN`.
    pub fn text(&self, expression: &Expr) -> String {
        let text = self.labeled(expression).to_string();
        if self.is_postgresql() { without_needless_quotes(text) } else { text }
    }

    /// Replaces an expression's columns with their labels, for printing.
    pub fn labeled(&self, expression: &Expr) -> Expr {
        // A label can be the text of an expression, and a variable is printed without quotes.
        let Ok(labeled) = expression.replace::<Infallible>(&mut |part| match part {
            Expr::Resolved(id) | Expr::Outer(id) => Ok(Some(Expr::Variable(self.name(*id)))),
            _ => Ok(None),
        });
        labeled
    }

    /// Formats a column for messages and `EXPLAIN`.
    pub fn name(&self, id: ColumnId) -> String {
        let Column { label, qualifier, .. } = &self.columns[id];
        qualifier.as_ref().map_or_else(|| label.clone(), |alias| format!("{alias}.{label}"))
    }

    /// Rejects volatile functions whose values would have to be computed again to retract a row.
    /// The result is exempt, because its rows are deleted by key.
    pub fn check_volatile_functions(&self, relations: &[RelationId]) -> Result<()> {
        for id in relations {
            let relation = &self.relations[*id];
            let is_final_projection = relations.last() == Some(id)
                && matches!(relation.step, Step::Compute(_))
                && relation.filters.is_empty();
            if !relation.retracts || is_final_projection {
                continue;
            }
            let mut expressions = relation.step.expressions().into_iter().chain(&relation.filters);
            let Some(name) = expressions.find_map(volatile_function) else { continue };
            let hint = "Over a table, use it only for a non-key column of the outermost SELECT.";
            return unsupported(
                relation.location,
                &format!("{name}() over rows that can change"),
                hint,
            );
        }
        Ok(())
    }
}

fn is_too_large(kind: &SqlType) -> bool {
    let mut pending = vec![(kind, 0)];
    for _ in 0..=TYPE_PARTS_MAX {
        let Some((kind, depth)) = pending.pop() else { break };
        match kind {
            _ if depth > TYPE_DEPTH_MAX => return true,
            SqlType::Decimal(precision, _) if *precision > PRECISION_MAX => return true,
            SqlType::Array(element) => pending.push((element, depth + 1)),
            SqlType::Map(key, value) => pending.extend([(&**key, depth + 1), (value, depth + 1)]),
            SqlType::Struct(fields) => {
                pending.extend(fields.iter().map(|(_, field)| (field, depth + 1)));
            }
            _ => {}
        }
    }
    !pending.is_empty()
}

/// Returns the position of a column in a row.
pub(super) fn index_of(layout: &[ColumnId], column: ColumnId) -> usize {
    layout.iter().position(|id| *id == column).expect("pruning keeps every column that is read")
}
