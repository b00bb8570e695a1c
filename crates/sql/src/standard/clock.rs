//! Turns a view's conditions on `NOW()` into relations whose rows enter and leave as time passes.
//!
//! Such a condition compares a *value* of the row with a *bound*, which depends only on the clock
//! and advances with it. The condition therefore holds for one period, which the row determines.

use std::convert::Infallible;

use super::expressions::{columns_of, volatile_function};
use super::graph::{ColumnId, Graph, Relation, RelationId, Role, Step};
use super::plan::{CLOCK_MAX_MS, ClockCondition, JoinOutput};
use super::{error_at, unsupported};
use crate::error::Result;
use crate::expression::Form;
use crate::parser::syntax::{
    Arithmetic, Comparison, Expr, IN_ZONE, JoinType, Location, TYPE_LIMIT,
};
use crate::stack::ensure_stack;
use crate::types::SqlType;

pub(super) const CLOCK_HINT: &str = "Without EMIT FINAL, a view's WHERE or HAVING can compare it \
    with a row's time, as in t > NOW() - INTERVAL '1 hour', and join such conditions with AND. For \
    any other purpose, use it in a SELECT from the view.";

/// Keeps the rows that satisfy conditions on the clock.
#[derive(Clone)]
pub(super) struct ClockStep {
    /// Comparisons of a value with a bound, in that order.
    pub terms: Vec<Expr>,
    /// The column that stands for `NOW()` in the terms. No relation has it.
    pub clock: ColumnId,
    /// Whether a row can stop satisfying the terms.
    pub removes_rows: bool,
}

impl Graph<'_> {
    /// Returns true if the query's conditions on `NOW()` follow the clock.
    pub fn follows_clock(&self) -> bool {
        self.is_view() && self.is_relational() && self.is_postgresql()
    }
}

/// Returns the result type of a function without arguments, if the function reads the clock.
pub(super) fn clock_type(function: &str) -> Option<SqlType> {
    match function {
        "NOW" | "STATEMENT_TIMESTAMP" | "TRANSACTION_TIMESTAMP" => Some(SqlType::Timestamptz),
        "LOCALTIMESTAMP" => Some(SqlType::LocalTimestamp),
        "CURRENT_DATE" => Some(SqlType::Date),
        _ => None,
    }
}

/// Returns true if a term reads the clock in a way that a view can follow.
pub(super) fn is_clock_term(term: &Expr) -> bool {
    is_volatile(term) && split(term).is_some()
}

/// Moves each relation's conditions on the clock to a new relation after it. This changes the IDs of
/// all relations, so it returns the new ID of `result`.
pub(super) fn add_filters(graph: &mut Graph<'_>, result: RelationId) -> Result<RelationId> {
    let relations = graph.reachable_from(result);
    let mut terms = relations.iter().flat_map(|id| {
        let relation = &graph.relations[*id];
        relation.step.expressions().into_iter().chain(&relation.filters)
    });
    if !graph.follows_clock() || !terms.any(is_clock_term) {
        return Ok(result);
    }
    let clock = graph.add_column("NOW()", SqlType::Timestamptz, Role::Plain);
    let mut new_ids = Vec::new();
    for mut relation in std::mem::take(&mut graph.relations) {
        relation.inputs.iter_mut().for_each(|input| *input = new_ids[*input]);
        let step = take_step(&mut relation, clock);
        let filter = step.map(|step| Relation {
            step: Step::ClockFilter(step),
            inputs: vec![graph.relations.len()],
            filters: Vec::new(),
            columns: relation.columns.clone(),
            ..relation
        });
        graph.relations.push(relation);
        graph.relations.extend(filter);
        new_ids.push(graph.relations.len() - 1);
    }
    check_lookups(graph, new_ids[result])?;
    Ok(new_ids[result])
}

/// Compiles a term of a [`ClockStep`] for rows with this layout.
pub(super) fn compile(
    graph: &Graph<'_>,
    term: &Expr,
    clock: ColumnId,
    layout: &[ColumnId],
    location: Location,
) -> Result<ClockCondition> {
    // The compiler converts the operands as it does in a one-time query.
    let compile = |layout: Vec<ColumnId>| graph.compile(term, &layout, &graph.describe(&layout));
    let for_rows = compile([layout, &[clock]].concat())?;
    let for_clock = compile([&[clock], layout].concat())?;
    let condition = match (&*for_rows.typed.form, &*for_clock.typed.form) {
        (Form::Compare(comparison, value, ..), Form::Compare(_, _, bound, _))
            if [value, bound]
                .iter()
                .all(|side| side.kind.as_ref().is_some_and(SqlType::has_date)) =>
        {
            let text = for_rows.text.clone();
            ClockCondition {
                value: value.clone(),
                comparison: *comparison,
                bound: bound.clone(),
                text,
            }
        }
        _ => return unsupported(location, &format!("{} in a view", for_rows.text), CLOCK_HINT),
    };
    for clock_ms in [0, CLOCK_MAX_MS] {
        condition.bound_at(clock_ms).map_err(|message| {
            error_at(location, format!("Cannot compute {}: {message}", condition.text))
        })?;
    }
    Ok(condition)
}

/// Removes a relation's conditions on the clock, and returns the step that applies them.
fn take_step(relation: &mut Relation, clock: ColumnId) -> Option<ClockStep> {
    let mut terms: Vec<_> = relation.filters.extract_if(.., |term| is_clock_term(term)).collect();
    if let Step::Join(join) = &mut relation.step
        && join.kind == JoinType::Inner
        && join.output == JoinOutput::Pairs
    {
        terms.extend(join.conditions.extract_if(.., |term| is_clock_term(term)));
    }
    let (terms, others): (Vec<_>, Vec<_>) =
        terms.iter().filter_map(split).flatten().partition(is_volatile);
    relation.filters.extend(others);
    (!terms.is_empty()).then(|| ClockStep {
        removes_rows: terms.iter().any(removes_rows),
        terms: terms.iter().map(|term| with_clock_column(term, clock)).collect(),
        clock,
    })
}

/// Rejects a condition on the clock before a join whose result must never change.
fn check_lookups(graph: &Graph<'_>, result: RelationId) -> Result<()> {
    let is_filter = |id: &RelationId| matches!(graph.relations[*id].step, Step::ClockFilter(_));
    for id in graph.reachable_from(result) {
        let relation = &graph.relations[id];
        if matches!(&relation.step, Step::Join(join) if join.is_temporal)
            && graph.reachable_from(id).iter().any(is_filter)
        {
            let construct = "NOW() in an input of a join with FOR SYSTEM_TIME";
            return unsupported(relation.location, construct, "Filter the result of the join.");
        }
    }
    Ok(())
}

/// Returns terms that together equal a term. Each either does not read the clock, or compares a
/// value with a bound.
fn split(term: &Expr) -> Option<Vec<Expr>> {
    let both = |first: &Expr, second: &Expr| Some([split(first)?, split(second)?].concat());
    let compare =
        |operator, left: &Expr, right: &Expr| Expr::compare(operator, left.clone(), right.clone());
    ensure_stack(|| match term {
        _ if !is_volatile(term) => Some(vec![term.clone()]),
        Expr::And(left, right) => both(left, right),
        Expr::Between(value, low, high) => both(
            &compare(Comparison::GreaterOrEqual, value, low),
            &compare(Comparison::LessOrEqual, value, high),
        ),
        Expr::Not(inner) if let Expr::Compare(operator, left, right) = &**inner => {
            split(&compare(operator.opposite(), left, right))
        }
        // The binder guards a subquery's terms that can fail in this way.
        Expr::Case(branches, None) if let [(guard, inner)] = &branches[..] => both(guard, inner),
        Expr::Call(name, arguments) if name == IN_ZONE => {
            let in_zone = |part| Expr::call(IN_ZONE, [part, arguments[1].clone()]);
            Some(split(&arguments[0])?.into_iter().map(in_zone).collect())
        }
        Expr::Compare(
            Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct,
            ..,
        ) => None,
        Expr::Compare(operator, value, bound) if !is_volatile(value) && is_bound(bound) => {
            Some(vec![compare(*operator, value, bound)])
        }
        Expr::Compare(operator, bound, value) if !is_volatile(value) && is_bound(bound) => {
            Some(vec![compare(operator.mirrored(), value, bound)])
        }
        _ => None,
    })
}

/// Returns true for the clock, after any shifts, truncations and conversions.
fn is_bound(expression: &Expr) -> bool {
    let is_constant = |part: &Expr| !is_volatile(part) && columns_of([part]).is_empty();
    let mut part = expression;
    loop {
        part = match part {
            Expr::Call(name, arguments) if arguments.is_empty() => {
                return clock_type(name).is_some();
            }
            Expr::Call(name, arguments) => {
                let time = match &name[..] {
                    "DATE" | IN_ZONE | TYPE_LIMIT => 0,
                    "DATE_BIN" | "DATE_TRUNC" | "TIMEZONE" => 1,
                    "TIMESTAMPADD" | "TIMESTAMPSUB" => 2,
                    _ => return false,
                };
                let mut indexed = arguments.iter().enumerate();
                if !indexed.all(|(index, argument)| is_constant(argument) == (index != time)) {
                    return false;
                }
                let Some(argument) = arguments.get(time) else { return false };
                argument
            }
            Expr::Cast(time, kind) if kind.has_date() => time,
            Expr::Arithmetic(Arithmetic::Add | Arithmetic::Subtract, time, length)
                if is_constant(length) =>
            {
                time
            }
            Expr::Arithmetic(Arithmetic::Add, length, time) if is_constant(length) => time,
            _ => return false,
        };
    }
}

/// Returns true if a comparison of a value with a bound can become false.
fn removes_rows(term: &Expr) -> bool {
    match term {
        Expr::Call(_, in_zone) => removes_rows(&in_zone[0]),
        Expr::Compare(comparison, ..) => ClockCondition::can_end(*comparison),
        _ => unreachable!("a term on the clock is a comparison"),
    }
}

fn with_clock_column(term: &Expr, clock: ColumnId) -> Expr {
    let Ok(replaced) = term.replace::<Infallible>(&mut |part| {
        let Expr::Call(name, arguments) = part else { return Ok(None) };
        Ok(clock_type(name).filter(|_| arguments.is_empty()).map(|kind| match kind {
            SqlType::Timestamptz => Expr::Resolved(clock),
            kind => Expr::Cast(Box::new(Expr::Resolved(clock)), kind),
        }))
    });
    replaced
}

fn is_volatile(expression: &Expr) -> bool {
    volatile_function(expression).is_some()
}
