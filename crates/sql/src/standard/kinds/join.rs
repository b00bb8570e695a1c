//! Chooses the method of a join from the kinds of its inputs, and derives its time columns.

use crate::error::Result;
use crate::parser::syntax::SourceKind::{self, Stream, Table};
use crate::parser::syntax::{Expr, JoinType, Location};
use crate::standard::graph::{Graph, JoinMethod, JoinStep, Relation, RelationId, Step};
use crate::standard::plan::{JoinOutput, QueryForm, TimeBounds};
use crate::standard::time::{Span, TIMESTAMP, Time, Timing};
use crate::standard::time_bounds::JoinTimes;
use crate::standard::unsupported;

const BOUNDS_EXAMPLE: &str = "b.ROWTIME BETWEEN a.ROWTIME AND a.ROWTIME + INTERVAL '1' HOUR";

pub(super) fn derive(graph: &mut Graph<'_>, id: RelationId, timings: &[Timing]) -> Result<Timing> {
    let times =
        graph.relations[id].inputs.iter().flat_map(|input| timings[*input].times.keys().copied());
    let fine = times
        .filter(|time| graph.columns.get(*time).is_some_and(|time| time.kind.has_microseconds()))
        .collect();
    let has_fixed_days = graph.zone().is_fixed();
    let is_continuous = graph.is_continuous();
    let form = graph.form;
    let mut kinds = [0, 1].map(|side| graph.relations[graph.relations[id].inputs[side]].kind);
    let Relation { step: Step::Join(join), inputs, filters, location, .. } =
        &mut graph.relations[id]
    else {
        unreachable!("the relation is a join")
    };
    let has_pairs = join.output == JoinOutput::Pairs;
    if join.is_temporal && (kinds != [Stream, Table] || !is_lookup_type(join.kind)) {
        let hint = "Put a stream first, and join a table with JOIN or LEFT JOIN.";
        return unsupported(*location, "This join with FOR SYSTEM_TIME", hint);
    }
    if has_pairs && join.kind == JoinType::Inner && kinds == [Table, Stream] {
        kinds.reverse();
        inputs.reverse();
        for equality in &mut join.equalities {
            std::mem::swap(&mut equality.left, &mut equality.right);
        }
    }
    let times = JoinTimes {
        left: &timings[inputs[0]],
        right: &timings[inputs[1]],
        fine: &fine,
        has_fixed_days,
    };
    join.method = match (kinds, join.kind) {
        _ if let Some(bounds) = take_bounds(join, filters, times) => JoinMethod::Interval(bounds),
        _ if join.is_temporal => lookup(times.left),
        _ if is_continuous && form == QueryForm::Relational => JoinMethod::Changes,
        _ if form == QueryForm::Final && kinds != [Stream, Stream] && kinds.contains(&Stream) => {
            let construct = format!("With EMIT FINAL, {} with a table", join.name);
            let hint = "Its result could change later. Write JOIN t FOR SYSTEM_TIME AS OF s.time, \
                        or remove EMIT FINAL.";
            return unsupported(*location, &construct, hint);
        }
        _ if is_continuous => continuous_method(join, kinds, times.left, *location)?,
        ([Stream, Table], JoinType::Inner | JoinType::Left) => JoinMethod::FinalTable,
        ([Stream, Stream], _) if !has_pairs => JoinMethod::FinalTable,
        _ => JoinMethod::Changes,
    };
    let needs_key = has_pairs && matches!(join.method, JoinMethod::Lookup(_));
    join.equalities
        .retain(|equality| !equality.is_constant() || needs_key && equality.left.is_constant);
    Ok(joined_timing(join, times))
}

fn is_lookup_type(kind: JoinType) -> bool {
    matches!(kind, JoinType::Inner | JoinType::Left)
}

fn lookup(stream: &Timing) -> JoinMethod {
    JoinMethod::Lookup(stream.times.get(&TIMESTAMP).map_or(0, |time| time.at(TIMESTAMP).lag_ms))
}

/// Finds the time bounds, and removes the terms that they replace.
fn take_bounds(
    join: &mut JoinStep,
    filters: &mut Vec<Expr>,
    times: JoinTimes<'_>,
) -> Option<TimeBounds> {
    if join.equalities.iter().any(|equality| equality.matches_null) {
        return None;
    }
    // In an outer join, `WHERE` does not decide which rows match.
    let filters = if join.kind == JoinType::Inner { filters } else { &mut Vec::new() };
    let bounds =
        times.bounds(join.equality_terms.iter().chain(&join.conditions).chain(&*filters))?;
    join.conditions.retain(|term| !times.is_implied(term, bounds));
    filters.retain(|term| !times.is_implied(term, bounds));
    Some(bounds)
}

/// Returns the method of a continuous join that has no time bounds.
fn continuous_method(
    join: &JoinStep,
    kinds: [SourceKind; 2],
    left: &Timing,
    location: Location,
) -> Result<JoinMethod> {
    let has_pairs = join.output == JoinOutput::Pairs;
    match (kinds, join.kind) {
        ([Stream, Stream], _) => {
            let construct = format!("A stream-stream {} without time bounds", join.name);
            let advice = if has_pairs {
                "Add WITHIN, equate both window bounds, or give ON"
            } else {
                "Give the subquery's WHERE"
            };
            let hint = format!(
                "{advice} a lower and an upper bound on the time columns, such as {BOUNDS_EXAMPLE}."
            );
            unsupported(location, &construct, &hint)
        }
        _ if join.within.is_some() => {
            unsupported(location, "WITHIN in a join with a table", "Remove the WITHIN clause.")
        }
        ([Table, right], _) if right == Table || !has_pairs => Ok(JoinMethod::Changes),
        ([Stream, Table], kind) if is_lookup_type(kind) => Ok(lookup(left)),
        ([left, right], kind) => {
            let construct =
                format!("A {} of a {} with a {}", kind.keywords(), left.name(), right.name());
            unsupported(location, &construct, "Put the stream first, and use JOIN or LEFT JOIN.")
        }
    }
}

fn joined_timing(join: &JoinStep, inputs: JoinTimes<'_>) -> Timing {
    let mut left = inputs.left.clone();
    let mut right = inputs.right.clone();
    left.ungrouped = left.ungrouped.or(right.ungrouped).filter(|_| !equates_windows(join, inputs));
    if let JoinMethod::Interval(bounds) = join.method {
        let left_time = left.times[&bounds.left.column];
        let right_time = right.times[&bounds.right.column];
        let difference = Span::new(bounds.lower_ms, bounds.upper_ms);
        left.hold(left_time, right_time.lag_ms + difference.high);
        right.hold(right_time, left_time.lag_ms - difference.low);
        for time in right.times.values_mut() {
            time.offset = left_time.offset + difference + time.minus(right_time);
        }
    } else {
        right.times.values_mut().for_each(|time| time.offset = Span::ALL);
    }
    if join.output != JoinOutput::Pairs
        || matches!(join.method, JoinMethod::Lookup(_) | JoinMethod::FinalTable)
    {
        return left;
    }
    let preserves = |side| join.kind == side || join.kind == JoinType::Full;
    // A pair is at least as late as the row that completes it. Only unmatched rows are delayed.
    let take_timestamp = |held: &mut Timing, input: &Timing, side| {
        let mut time = held.times.remove(&TIMESTAMP)?;
        if !preserves(side) {
            time.lag_ms = input.times[&TIMESTAMP].lag_ms;
        }
        Some(time)
    };
    let timestamp = take_timestamp(&mut left, inputs.left, JoinType::Left)
        .zip(take_timestamp(&mut right, inputs.right, JoinType::Right))
        .and_then(|(left, right)| Time::any_of(TIMESTAMP, &[left, right]));
    left.times.values_mut().for_each(|time| time.is_nullable |= preserves(JoinType::Right));
    right.times.values_mut().for_each(|time| time.is_nullable |= preserves(JoinType::Left));
    left.times.extend(right.times);
    left.times.extend(timestamp.map(|time| (TIMESTAMP, time)));
    left.windows.extend(right.windows);
    left
}

/// Returns true if the join equates both bounds of a window of each input.
fn equates_windows(join: &JoinStep, inputs: JoinTimes<'_>) -> bool {
    let equates = |left, right| {
        join.equalities.iter().any(|one| one.left.column == left && one.right.column == right)
    };
    inputs.left.windows.iter().any(|left| {
        inputs
            .right
            .windows
            .iter()
            .any(|right| equates(left[0], right[0]) && equates(left[1], right[1]))
    })
}
