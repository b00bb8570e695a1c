//! Aggregate functions that need all values of a group, such as percentiles and `STRING_AGG`.

use std::sync::Arc;

use super::aggregate::{AggregateFunction, AggregateInputs, Fold, GroupFunction};
use super::aggregates::{Collect, nested};
use super::ranking::{Measure, Ranking};
use super::{CallResult, FunctionRegistry, array_arg, string_arg};
use crate::datum::Datum;
use crate::interval::{self, Interval};
use crate::rules::{Collation, Rules};
use crate::text_form::dimensions;
use crate::types::SqlType;

/// The result type and the implementation for some arguments.
type Instance = Result<(SqlType, GroupFunction), String>;

pub(super) fn register(functions: &mut FunctionRegistry) {
    add_whole_group(functions, "ARRAY_AGG", "T", |inputs| {
        let array = |values: &[Datum]| {
            Ok(if values.is_empty() { Datum::Null } else { Datum::Array(values.into()) })
        };
        Ok((SqlType::array(inputs.arguments[0].clone()), Arc::new(array)))
    });
    add_whole_group(functions, "STRING_AGG", "STRING, !STRING", |inputs| {
        let separator = string_arg(inputs.constants, 0).to_owned();
        let join = move |values: &[Datum]| {
            let texts: Vec<_> = values.iter().filter_map(Datum::as_str).collect();
            Ok(if texts.is_empty() { Datum::Null } else { Datum::string(texts.join(&separator)) })
        };
        Ok((SqlType::String, Arc::new(join)))
    });
    add_ranking(functions, "MEDIAN", "DOUBLE", Collation::CodePoint, |_| {
        Ok(Measure::Continuous(0.5))
    });
    register_continuous(functions, Collation::CodePoint, |constants| {
        fraction(&constants[0]).map(Measure::ContinuousMs)
    });
    register_discrete(functions, Collation::CodePoint);
}

fn register_discrete(functions: &mut FunctionRegistry, collation: Collation) {
    for direction in ["", ", !BOOLEAN"] {
        add_ranking(
            functions,
            "PERCENTILE_DISC",
            &format!("T, !DOUBLE{direction}"),
            collation,
            |constants| fraction(&constants[0]).map(Measure::Discrete),
        );
        add_ranking(functions, "MODE", &format!("T{direction}"), collation, |_| Ok(Measure::Mode));
    }
}

/// Registers the functions that have another result in PostgreSQL's language.
pub(super) fn register_postgresql(functions: &mut FunctionRegistry) {
    add_whole_group(functions, "ARRAY_AGG", "T", |inputs| {
        let has_arrays = matches!(inputs.arguments[0], SqlType::Array(_));
        let array = move |values: &[Datum]| {
            let is_filled = |lengths: Vec<usize>| lengths.len() > 1 && !lengths.contains(&0);
            match values {
        [] => Ok(Datum::Null),
        _ if !has_arrays || dimensions(values).is_some_and(is_filled) => Ok(Datum::Array(values.into())),
        _ => Err("Cannot accumulate arrays that are null, are empty or differ in length. Use JSONB_AGG".to_owned()),
    }
        };
        Ok((SqlType::array(inputs.arguments[0].clone()), Arc::new(array)))
    });
    register_continuous(functions, Collation::Postgresql, |constants| {
        fraction(&constants[0]).map(Measure::Continuous)
    });
    register_discrete(functions, Collation::Postgresql);
}

fn register_continuous(
    functions: &mut FunctionRegistry,
    collation: Collation,
    measure: fn(&[Datum]) -> Result<Measure, String>,
) {
    for direction in ["", ", !BOOLEAN"] {
        for kind in ["DOUBLE", "INTERVAL"] {
            let params = format!("{kind}, !DOUBLE{direction}");
            add_ranking(functions, "PERCENTILE_CONT", &params, collation, measure);
        }
    }
}

/// Registers `SUM` and `AVG` of intervals.
pub(super) fn register_interval_sums(functions: &mut FunctionRegistry, rules: Rules) {
    for (name, is_average) in [("SUM", false), ("AVG", true)] {
        add_whole_group(functions, name, "INTERVAL", move |_| {
            let total = move |values: &[Datum]| interval_total(values, is_average, rules);
            Ok((SqlType::Interval, Arc::new(total)))
        });
    }
}

fn interval_total(values: &[Datum], is_average: bool, rules: Rules) -> CallResult {
    let mut lengths = values.iter().filter_map(as_interval);
    let count = lengths.clone().count();
    if count == 0 {
        return Ok(Datum::Null);
    }
    let divisor = if is_average { count as f64 } else { 1.0 };
    if rules != Rules::Postgresql {
        let sum = lengths.try_fold(Interval::default(), Interval::plus_ksqldb);
        let result = sum.and_then(|sum| sum.scaled_ksqldb(|field| field / divisor));
        return Ok(result.map_or(Datum::Null, Datum::Interval));
    }
    let mut result = lengths.try_fold(Interval::default(), Interval::plus);
    if is_average {
        result = result.and_then(|sum| sum.scaled(|field| field / divisor));
    }
    interval::in_range(result).map(Datum::Interval)
}

pub(super) fn add_whole_group(
    functions: &mut FunctionRegistry,
    name: &str,
    params: &str,
    instantiate: impl Fn(&AggregateInputs<'_>) -> Instance + Send + Sync + 'static,
) {
    let overload = AggregateFunction::new(params, true, move |inputs| {
        let (result, function) = instantiate(inputs)?;
        Ok(nested(result, WholeGroup { function, ranking: None }))
    });
    functions.add_aggregate(name, overload);
}

fn add_ranking(
    functions: &mut FunctionRegistry,
    name: &str,
    params: &str,
    collation: Collation,
    measure: fn(&[Datum]) -> Result<Measure, String>,
) {
    let overload = AggregateFunction::new(params, true, move |inputs| {
        let measure = measure(inputs.constants)?;
        let is_descending = matches!(inputs.constants.last(), Some(Datum::Boolean(true)));
        let function = Arc::new(move |values: &[Datum]| {
            Ok(measure.of_sorted(&sorted(values, is_descending, collation), collation))
        });
        let ranking = Some(Ranking { measure, is_descending });
        Ok(nested(inputs.arguments[0].clone(), WholeGroup { function, ranking }))
    });
    functions.add_aggregate(name, overload);
}

fn fraction(value: &Datum) -> Result<f64, String> {
    let fraction = value.as_f64().filter(|fraction| (0.0..=1.0).contains(fraction));
    fraction.ok_or_else(|| format!("The percentile {value} is not between 0 and 1."))
}

/// Returns the values that are not null, in order.
fn sorted(values: &[Datum], is_descending: bool, collation: Collation) -> Vec<&Datum> {
    let mut sorted: Vec<_> = values.iter().filter(|value| !value.is_null()).collect();
    sorted.sort_unstable_by(|left, right| collation.compare(left, right));
    if is_descending {
        sorted.reverse();
    }
    sorted
}

fn as_interval(value: &Datum) -> Option<Interval> {
    match value {
        Datum::Interval(length) => Some(*length),
        _ => None,
    }
}

/// Keeps a group's values in an array.
struct WholeGroup {
    function: GroupFunction,
    ranking: Option<Ranking>,
}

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

    /// Only the functions that ksqlDB's statements lack can fail.
    fn result(&self, state: &Datum) -> Datum {
        (self.function)(array_arg(std::slice::from_ref(state), 0)).unwrap_or_default()
    }

    fn group_function(&self) -> Option<GroupFunction> {
        Some(Arc::clone(&self.function))
    }

    fn ranking(&self) -> Option<Ranking> {
        self.ranking
    }
}
