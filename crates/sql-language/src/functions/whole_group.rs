//! Aggregate functions that need all values of a group, such as percentiles and `STRING_AGG`.

use std::sync::Arc;

use super::aggregate::{AggregateFunction, AggregateInputs, Fold, GroupFunction};
use super::aggregates::{Collect, nested};
use super::{CallResult, FunctionRegistry, array_arg, string_arg};
use crate::datum::Datum;
use crate::interval::Interval;
use crate::rules::Collation;
use crate::types::SqlType;

/// The result type and the implementation for some arguments.
type Instance = Result<(SqlType, GroupFunction), String>;

pub(super) fn register(functions: &mut FunctionRegistry) {
    add(functions, "ARRAY_AGG", "T", |inputs| {
        let array = |values: &[Datum]| {
            if values.is_empty() { Datum::Null } else { Datum::Array(values.into()) }
        };
        Ok((SqlType::array(inputs.arguments[0].clone()), Arc::new(array)))
    });
    add(functions, "STRING_AGG", "STRING, !STRING", |inputs| {
        let separator = string_arg(inputs.constants, 0).to_owned();
        let join = move |values: &[Datum]| {
            let texts: Vec<_> = values.iter().filter_map(Datum::as_str).collect();
            if texts.is_empty() { Datum::Null } else { Datum::string(texts.join(&separator)) }
        };
        Ok((SqlType::String, Arc::new(join)))
    });
    add(functions, "MEDIAN", "DOUBLE", |_| {
        Ok((SqlType::Double, Arc::new(|values: &[Datum]| interpolate(&sorted(values, false), 0.5))))
    });
    for direction in ["", ", !BOOLEAN"] {
        for kind in ["DOUBLE", "INTERVAL"] {
            add(functions, "PERCENTILE_CONT", &format!("{kind}, !DOUBLE{direction}"), |inputs| {
                percentile(inputs, interpolate)
            });
        }
        add(functions, "PERCENTILE_DISC", &format!("T, !DOUBLE{direction}"), |inputs| {
            percentile(inputs, |values, fraction| {
                let position = (fraction * values.len() as f64).ceil() as usize;
                values.get(position.saturating_sub(1)).copied().cloned().unwrap_or_default()
            })
        });
        add(functions, "MODE", &format!("T{direction}"), |inputs| {
            let is_descending = is_descending(inputs);
            let mode = move |values: &[Datum]| {
                let values = sorted(values, is_descending);
                // Of equally frequent values, the first in the order wins.
                let longest =
                    values.chunk_by(|left, right| left == right).rev().max_by_key(|run| run.len());
                longest.map_or(Datum::Null, |run| run[0].clone())
            };
            Ok((inputs.arguments[0].clone(), Arc::new(mode)))
        });
    }
}

/// Registers `SUM` and `AVG` of intervals.
pub(super) fn register_interval_sums(functions: &mut FunctionRegistry) {
    fn total(values: &[Datum], divisor: impl Fn(usize) -> f64) -> Datum {
        let lengths: Vec<_> = values.iter().filter_map(as_interval).collect();
        let sum = lengths.iter().try_fold(Interval::default(), |sum, length| sum.plus(*length));
        let result = sum
            .filter(|_| !lengths.is_empty())
            .and_then(|sum| sum.scaled(|field| field / divisor(lengths.len())));
        result.map_or(Datum::Null, Datum::Interval)
    }
    add(functions, "SUM", "INTERVAL", |_| {
        Ok((SqlType::Interval, Arc::new(|values: &[Datum]| total(values, |_| 1.0))))
    });
    add(functions, "AVG", "INTERVAL", |_| {
        Ok((SqlType::Interval, Arc::new(|values: &[Datum]| total(values, |count| count as f64))))
    });
}

fn add(
    functions: &mut FunctionRegistry,
    name: &str,
    params: &str,
    instantiate: fn(&AggregateInputs<'_>) -> Instance,
) {
    let overload = AggregateFunction::new(params, true, move |inputs| {
        instantiate(inputs).map(|(result, function)| nested(result, WholeGroup(function)))
    });
    functions.add_aggregate(name, overload);
}

fn is_descending(inputs: &AggregateInputs<'_>) -> bool {
    matches!(inputs.constants.last(), Some(Datum::Boolean(true)))
}

fn percentile(inputs: &AggregateInputs<'_>, select: fn(&[&Datum], f64) -> Datum) -> Instance {
    let fraction = inputs.constants[0].as_f64().filter(|fraction| (0.0..=1.0).contains(fraction));
    let fraction = fraction
        .ok_or_else(|| format!("The percentile {} is not between 0 and 1.", inputs.constants[0]))?;
    let is_descending = is_descending(inputs);
    let function = move |values: &[Datum]| select(&sorted(values, is_descending), fraction);
    Ok((inputs.arguments[0].clone(), Arc::new(function)))
}

/// Returns the values that are not null, in order.
fn sorted(values: &[Datum], is_descending: bool) -> Vec<&Datum> {
    let mut sorted: Vec<_> = values.iter().filter(|value| !value.is_null()).collect();
    sorted.sort_unstable_by(|left, right| Collation::CodePoint.compare(left, right));
    if is_descending {
        sorted.reverse();
    }
    sorted
}

fn interpolate(values: &[&Datum], fraction: f64) -> Datum {
    let Some(last) = values.len().checked_sub(1) else { return Datum::Null };
    let position = fraction * last as f64;
    let lower = values[position.floor() as usize];
    let upper = values[position.ceil() as usize];
    let weight = position.fract();
    match (lower, upper) {
        _ if lower == upper => lower.clone(),
        (Datum::Double(lower), Datum::Double(upper)) => {
            Datum::Double(lower + weight * (upper - lower))
        }
        (Datum::Interval(lower), Datum::Interval(upper)) => {
            let part =
                upper.plus(lower.negated()).and_then(|gap| gap.scaled(|field| field * weight));
            part.and_then(|part| lower.plus(part)).map_or(Datum::Null, Datum::Interval)
        }
        _ => Datum::Null,
    }
}

fn as_interval(value: &Datum) -> Option<Interval> {
    match value {
        Datum::Interval(length) => Some(*length),
        _ => None,
    }
}

/// Keeps a group's values in an array.
struct WholeGroup(GroupFunction);

const VALUES: Collect = Collect { limit: usize::MAX, is_set: false };

impl Fold for WholeGroup {
    fn initial(&self) -> Datum {
        VALUES.initial()
    }

    fn add(&self, state: Datum, arguments: &[Datum], order: i64) -> CallResult {
        VALUES.add(state, arguments, order)
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        VALUES.undo(state, arguments)
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        VALUES.merge(left, right)
    }

    fn result(&self, state: &Datum) -> Datum {
        (self.0)(array_arg(std::slice::from_ref(state), 0))
    }

    fn group_function(&self) -> Option<GroupFunction> {
        Some(Arc::clone(&self.0))
    }
}
