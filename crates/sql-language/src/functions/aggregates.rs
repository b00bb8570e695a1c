//! Aggregate functions that count, sum, compare and collect values.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_java::decimal::{Decimal, Rounding};

use super::aggregate::{AggregateFunction, AggregateInputs, AggregateInstance, Fold};
use super::distinct::CountDistinct;
use super::moments::{Correlation, Moments, Spread, Statistic};
use super::{CallResult, FunctionRegistry, array_arg, postgresql};
use crate::datum::Datum;
use crate::rules::Rules;
use crate::types::SqlType;

/// All numeric parameter types.
const NUMBERS: [&str; 4] = ["INTEGER", "BIGINT", "DOUBLE", "DECIMAL"];

/// The digits that a sum can have beyond those of its values.
const SUM_DIGITS: u32 = 19;

/// Returns a function that adds an overload. Its third argument is whether it supports tables.
fn registrar(
    functions: &mut FunctionRegistry,
) -> impl FnMut(&str, &str, bool, fn(&AggregateInputs<'_>) -> AggregateInstance) {
    |name, params, supports_tables, instantiate| {
        let overload =
            AggregateFunction::new(params, supports_tables, move |inputs| Ok(instantiate(inputs)));
        functions.add_aggregate(name, overload);
    }
}

/// Registers the functions that differ under the standard rules.
pub(super) fn register_standard(functions: &mut FunctionRegistry, rules: Rules) {
    let mut add = registrar(functions);
    for kind in NUMBERS {
        add("SUM", kind, true, |inputs| {
            let kind = match (&inputs.arguments[0], inputs.arguments[0].precision_and_scale()) {
                (SqlType::Integer, _) => SqlType::Bigint,
                (SqlType::Numeric, _) => {
                    return nested(SqlType::Numeric, postgresql::Statistic::Sum);
                }
                (_, Some((precision, scale))) => SqlType::Decimal(precision + SUM_DIGITS, scale),
                _ => SqlType::Double,
            };
            simple(kind.clone(), Sum { kind, is_list: false })
        });
    }
    if rules == Rules::Postgresql {
        add("HISTOGRAM", "STRING", true, |_| histogram(usize::MAX));
        add("SUM", "REAL", true, |_| nested(SqlType::Real, postgresql::Statistic::Sum));
        // A sum of doubles cannot undo a row exactly.
        for kind in NUMBERS {
            add("SUM_LIST", &format!("ARRAY<{kind}>"), kind != "DOUBLE", sum_of_lists);
        }
    } else {
        for kind in ["INTEGER", "BIGINT", "DOUBLE"] {
            add("AVG", kind, true, |_| nested(SqlType::Double, Moments(Statistic::Mean)));
        }
        add("STDDEV_SAMP", "DOUBLE", true, |_| nested(SqlType::Double, Spread::SAMPLE.deviation()));
    }
    add("MAX", "T", false, |inputs| simple(inputs.arguments[0].clone(), MinMax { is_max: true }));
    add("MIN", "T", false, |inputs| simple(inputs.arguments[0].clone(), MinMax { is_max: false }));
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    let mut add = registrar(functions);
    for name in ["BOOL_AND", "EVERY"] {
        add(name, "BOOLEAN", true, |_| nested(SqlType::Boolean, Truth { decisive: false }));
    }
    add("BOOL_OR", "BOOLEAN", true, |_| nested(SqlType::Boolean, Truth { decisive: true }));
    for name in ["VARIANCE", "VAR_SAMP"] {
        add(name, "DOUBLE", true, |_| nested(SqlType::Double, Spread::SAMPLE.variance()));
    }
    add("VAR_POP", "DOUBLE", true, |_| nested(SqlType::Double, Spread::POPULATION.variance()));
    add("STDDEV", "DOUBLE", true, |_| nested(SqlType::Double, Spread::SAMPLE.deviation()));
    add("STDDEV_POP", "DOUBLE", true, |_| nested(SqlType::Double, Spread::POPULATION.deviation()));
    for params in ["", "ANY"] {
        add("COUNT", params, true, |_| simple(SqlType::Bigint, Count));
    }
    add("COUNT_DISTINCT", "ANY", false, |_| nested(SqlType::Bigint, CountDistinct));
    for kind in NUMBERS {
        add("SUM", kind, true, |inputs| {
            let kind = inputs.arguments[0].clone();
            simple(kind.clone(), Sum { kind, is_list: false })
        });
        add("SUM_LIST", &format!("ARRAY<{kind}>"), true, sum_of_lists);
    }
    for kind in ["INTEGER", "BIGINT", "DOUBLE"] {
        add("AVG", kind, true, |_| nested(SqlType::Double, Moments(Statistic::Mean)));
        add("STDDEV_SAMP", kind, true, |_| nested(SqlType::Double, Moments(Statistic::Variance)));
        add("STDDEV_SAMPLE", kind, true, |_| {
            nested(SqlType::Double, Moments(Statistic::Deviation))
        });
        add("CORRELATION", &format!("{kind}, {kind}"), true, |_| {
            nested(SqlType::Double, Correlation)
        });
    }
    for kind in
        ["INTEGER", "BIGINT", "DOUBLE", "DECIMAL", "STRING", "BYTES", "DATE", "TIME", "TIMESTAMP"]
    {
        add("MAX", kind, false, |inputs| {
            simple(inputs.arguments[0].clone(), MinMax { is_max: true })
        });
        add("MIN", kind, false, |inputs| {
            simple(inputs.arguments[0].clone(), MinMax { is_max: false })
        });
    }
    add("COLLECT_LIST", "T", true, |inputs| {
        let limit = limit(inputs, "collect_list");
        nested(SqlType::array(inputs.arguments[0].clone()), Collect { limit, is_set: false })
    });
    add("COLLECT_SET", "T", false, |inputs| {
        let limit = limit(inputs, "collect_set");
        nested(SqlType::array(inputs.arguments[0].clone()), Collect { limit, is_set: true })
    });
    add("HISTOGRAM", "STRING", true, |_| histogram(HISTOGRAM_MAX));
    add("ATTR", "T", true, |inputs| nested(inputs.arguments[0].clone(), Attribute));
}

fn sum_of_lists(inputs: &AggregateInputs<'_>) -> AggregateInstance {
    let SqlType::Array(kind) = &inputs.arguments[0] else {
        return simple(SqlType::Bigint, Count);
    };
    simple((**kind).clone(), Sum { kind: (**kind).clone(), is_list: true })
}

fn histogram(limit: usize) -> AggregateInstance {
    nested(SqlType::map(SqlType::String, SqlType::Bigint), Histogram { limit })
}

fn simple(result: SqlType, fold: impl Fold + 'static) -> AggregateInstance {
    AggregateInstance { result, has_nested_state: false, fold: Arc::new(fold) }
}

pub(super) fn nested(result: SqlType, fold: impl Fold + 'static) -> AggregateInstance {
    AggregateInstance { result, has_nested_state: true, fold: Arc::new(fold) }
}

/// Returns the configured maximum number of elements to collect.
fn limit(inputs: &AggregateInputs<'_>, name: &str) -> usize {
    let key = format!("ksql.functions.{name}.limit");
    let limit = inputs.settings.get(&key).and_then(|limit| limit.parse().ok());
    limit.unwrap_or(i32::MAX as usize)
}

struct Count;

impl Fold for Count {
    fn initial(&self) -> Datum {
        Datum::Bigint(0)
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        let is_counted = arguments.first().is_none_or(|argument| !argument.is_null());
        Ok(Datum::Bigint(state.as_i64().unwrap_or(0) + i64::from(is_counted)))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let is_counted = arguments.first().is_none_or(|argument| !argument.is_null());
        Ok(Datum::Bigint(state.as_i64().unwrap_or(0) - i64::from(is_counted)))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(Datum::Bigint(left.as_i64().unwrap_or(0) + right.as_i64().unwrap_or(0)))
    }
}

/// Sums a column, or the elements of an array column. An integer or decimal sum is kept exactly,
/// and its result is null while it does not fit the column. The state of such an integer sum is a
/// decimal.
struct Sum {
    kind: SqlType,
    is_list: bool,
}

impl Sum {
    fn plus(&self, left: &Datum, right: &Datum, sign: i32) -> CallResult {
        Ok(match (left, right) {
            (_, Datum::Null) => left.clone(),
            (Datum::Double(left), _) => {
                Datum::Double(left + right.as_f64().unwrap_or(0.0) * f64::from(sign))
            }
            (Datum::Decimal(left), _) if self.kind.is_decimal() => {
                let right = right.as_decimal().unwrap_or(Decimal::new(0, 0));
                let sum = if sign < 0 { left.minus(&right) } else { left.plus(&right) };
                let scale = self.kind.precision_and_scale().map(|(_, scale)| scale.cast_signed());
                let scale = scale.unwrap_or(sum.scale);
                Datum::Decimal(sum.with_scale(scale, Rounding::HalfUp))
            }
            _ => {
                let integer = |value: &Datum| match value {
                    Datum::Decimal(sum) => {
                        i128::try_from(&sum.unscaled).map_err(|error| error.to_string())
                    }
                    other => Ok(other.as_i64().unwrap_or(0).into()),
                };
                let sum = integer(left)? + integer(right)? * i128::from(sign);
                Datum::from_integer(sum, &self.kind)
                    .unwrap_or_else(|_| Datum::Decimal(Decimal::new(sum, 0)))
            }
        })
    }

    fn fits(&self, state: &Datum) -> bool {
        match (state, &self.kind) {
            (Datum::Decimal(sum), SqlType::Decimal(precision, scale)) => {
                sum.fit(*precision, *scale).is_some()
            }
            (Datum::Decimal(_), kind) => *kind == SqlType::Numeric,
            _ => true,
        }
    }

    fn change(&self, state: Datum, arguments: &[Datum], sign: i32) -> CallResult {
        if !self.is_list {
            return self.plus(&state, &arguments[0], sign);
        }
        array_arg(arguments, 0)
            .iter()
            .try_fold(state, |state, element| self.plus(&state, element, sign))
    }
}

impl Fold for Sum {
    fn initial(&self) -> Datum {
        match &self.kind {
            SqlType::Integer => Datum::Integer(0),
            SqlType::Double => Datum::Double(0.0),
            SqlType::Decimal(_, scale) => {
                Datum::Decimal(Decimal::new(0, i32::try_from(*scale).unwrap_or(0)))
            }
            SqlType::Numeric => Datum::Decimal(Decimal::new(0, 0)),
            _ => Datum::Bigint(0),
        }
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        self.change(state, arguments, 1)
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        self.change(state, arguments, -1)
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        self.plus(&left, &right, 1)
    }

    fn result(&self, state: &Datum) -> Datum {
        if self.fits(state) { state.clone() } else { Datum::Null }
    }

    fn error(&self, state: &Datum) -> Option<String> {
        (!self.fits(state)).then(|| format!("Numeric field overflow: {state}"))
    }
}

struct MinMax {
    is_max: bool,
}

impl Fold for MinMax {
    fn initial(&self) -> Datum {
        Datum::Null
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        self.merge(state, arguments[0].clone())
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(match (&left, &right) {
            (Datum::Null, _) => right,
            (_, Datum::Null) => left,
            _ if self.is_max => left.max(right),
            _ => left.min(right),
        })
    }
}

pub(super) struct Collect {
    pub limit: usize,
    pub is_set: bool,
}

impl Collect {
    fn extend(&self, state: &Datum, values: &[Datum]) -> Datum {
        let mut elements = array_arg(std::slice::from_ref(state), 0).to_vec();
        for value in values {
            if elements.len() < self.limit && !(self.is_set && elements.contains(value)) {
                elements.push(value.clone());
            }
        }
        Datum::array(elements)
    }
}

impl Fold for Collect {
    fn initial(&self) -> Datum {
        Datum::array([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        Ok(self.extend(&state, arguments))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let mut elements = array_arg(&[state], 0).to_vec();
        if let Some(index) = elements.iter().position(|element| *element == arguments[0]) {
            elements.remove(index);
        }
        Ok(Datum::array(elements))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(self.extend(&left, array_arg(&[right], 0)))
    }
}

fn counts(state: Datum) -> BTreeMap<Datum, Datum> {
    match state {
        Datum::Map(counts) => Arc::unwrap_or_clone(counts),
        _ => BTreeMap::new(),
    }
}

/// Adjusts a value's count and removes the value when the count reaches zero.
fn count(counts: &mut BTreeMap<Datum, Datum>, value: &Datum, by: i64) {
    let count = counts.get(value).and_then(Datum::as_i64).unwrap_or(0) + by;
    match count {
        ..=0 => counts.remove(value),
        _ => counts.insert(value.clone(), Datum::Bigint(count)),
    };
}

/// Counts the occurrences of each string, and ignores new strings once it has `limit` of them.
struct Histogram {
    limit: usize,
}

/// ksqlDB's limit.
const HISTOGRAM_MAX: usize = 1000;

impl Fold for Histogram {
    fn initial(&self) -> Datum {
        Datum::map([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        let mut counts = counts(state);
        let value = &arguments[0];
        if !value.is_null() && (counts.len() < self.limit || counts.contains_key(value)) {
            count(&mut counts, value, 1);
        }
        Ok(Datum::Map(Arc::new(counts)))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let mut counts = counts(state);
        count(&mut counts, &arguments[0], -1);
        Ok(Datum::Map(Arc::new(counts)))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let mut merged = counts(left);
        for (value, number) in counts(right) {
            if merged.len() < self.limit || merged.contains_key(&value) {
                count(&mut merged, &value, number.as_i64().unwrap_or(0));
            }
        }
        Ok(Datum::Map(Arc::new(merged)))
    }
}

/// `BOOL_OR` or `BOOL_AND`, which one value decides. The state counts each value.
struct Truth {
    decisive: bool,
}

impl Fold for Truth {
    fn initial(&self) -> Datum {
        Attribute.initial()
    }

    fn add(&self, state: Datum, arguments: &[Datum], order: i64) -> CallResult {
        Attribute.add(state, arguments, order)
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        Attribute.undo(state, arguments)
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Attribute.merge(left, right)
    }

    fn result(&self, state: &Datum) -> Datum {
        let counts = counts(state.clone());
        let values = [self.decisive, !self.decisive].map(Datum::Boolean);
        values.into_iter().find(|value| counts.contains_key(value)).unwrap_or_default()
    }
}

/// Returns the value that all rows share, or null if they differ.
struct Attribute;

impl Fold for Attribute {
    fn initial(&self) -> Datum {
        Datum::map([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        let mut counts = counts(state);
        count(&mut counts, &arguments[0], 1);
        Ok(Datum::Map(Arc::new(counts)))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let mut counts = counts(state);
        count(&mut counts, &arguments[0], -1);
        Ok(Datum::Map(Arc::new(counts)))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let mut merged = counts(left);
        for (value, number) in counts(right) {
            count(&mut merged, &value, number.as_i64().unwrap_or(0));
        }
        Ok(Datum::Map(Arc::new(merged)))
    }

    fn result(&self, state: &Datum) -> Datum {
        let counts = counts(state.clone());
        let mut values = counts.into_keys();
        match (values.next(), values.next()) {
            (Some(value), None) => value,
            _ => Datum::Null,
        }
    }
}
