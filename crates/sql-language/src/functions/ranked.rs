//! Aggregate functions that keep the greatest, earliest or latest values.

use std::sync::Arc;

use super::aggregate::{AggregateFunction, AggregateInputs, AggregateInstance, Fold};
use super::aggregates::nested;
use super::{CallResult, FunctionRegistry, array_arg};
use crate::datum::Datum;
use crate::functions::signature::ordered_types;
use crate::rules::Rules;
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry, rules: Rules) {
    for kind in ordered_types(rules) {
        let plain = AggregateFunction::new(&format!("{kind}, !INTEGER"), false, |inputs| {
            top(inputs, false)
        });
        functions.add_aggregate("TOPK", plain);
        let params = format!("{kind}, ANY, ANY..., !INTEGER");
        let with_columns = AggregateFunction::new(&params, false, top_with_columns);
        functions.add_aggregate("TOPK", with_columns);
        let distinct =
            AggregateFunction::new(&format!("{kind}, !INTEGER"), false, |inputs| top(inputs, true));
        functions.add_aggregate("TOPKDISTINCT", distinct);
    }
    for (name, is_latest) in [("EARLIEST_BY_OFFSET", false), ("LATEST_BY_OFFSET", true)] {
        for params in ["T", "T, !BOOLEAN", "T, !INTEGER", "T, !INTEGER, !BOOLEAN"] {
            let overload =
                AggregateFunction::new(params, false, move |inputs| by_offset(inputs, is_latest));
            functions.add_aggregate(name, overload);
        }
    }
}

/// Returns the integer constant argument, if any. Fails unless it is positive.
fn count_arg(inputs: &AggregateInputs<'_>) -> Result<Option<usize>, String> {
    let number = inputs.constants.iter().find_map(Datum::as_i64);
    let checked = |number: i64| usize::try_from(number).ok().filter(|number| *number > 0);
    number
        .map(|number| checked(number).ok_or("the number of values must be positive".to_owned()))
        .transpose()
}

/// Keeps the greatest values in descending order.
struct TopK {
    count: usize,
    is_distinct: bool,
    /// Struct field names, if additional columns are kept with each value.
    fields: Option<Vec<Arc<str>>>,
}

fn top(inputs: &AggregateInputs<'_>, is_distinct: bool) -> Result<AggregateInstance, String> {
    let count = count_arg(inputs)?.unwrap_or(1);
    let result = SqlType::array(inputs.arguments[0].clone());
    Ok(nested(result, TopK { count, is_distinct, fields: None }))
}

fn top_with_columns(inputs: &AggregateInputs<'_>) -> Result<AggregateInstance, String> {
    let count = count_arg(inputs)?.unwrap_or(1);
    let name =
        |index: usize| if index == 0 { "sort_col".to_owned() } else { format!("col{}", index - 1) };
    let fields: Vec<_> = inputs
        .arguments
        .iter()
        .enumerate()
        .map(|(index, kind)| (name(index), kind.clone()))
        .collect();
    let names = fields.iter().map(|(name, _)| Arc::from(&name[..])).collect();
    let result = SqlType::array(SqlType::Struct(fields));
    Ok(nested(result, TopK { count, is_distinct: false, fields: Some(names) }))
}

fn sort_key(value: &Datum) -> &Datum {
    match value {
        Datum::Struct(fields) => fields.first().map_or(value, |(_, first)| first),
        _ => value,
    }
}

impl TopK {
    /// Returns true if a value with this sort key would leave the state unchanged.
    fn ignores(&self, state: &Datum, key: &Datum) -> bool {
        let kept = array_arg(std::slice::from_ref(state), 0);
        let is_outranked =
            kept.len() == self.count && kept.last().is_some_and(|last| sort_key(last) >= key);
        is_outranked || (self.is_distinct && kept.contains(key))
    }

    fn extend(&self, state: &Datum, values: impl IntoIterator<Item = Datum>) -> Datum {
        let mut kept = array_arg(std::slice::from_ref(state), 0).to_vec();
        for value in values {
            if self.is_distinct && kept.contains(&value) {
                continue;
            }
            let index = kept.iter().position(|other| sort_key(other) < sort_key(&value));
            kept.insert(index.unwrap_or(kept.len()), value);
            kept.truncate(self.count);
        }
        Datum::array(kept)
    }
}

impl Fold for TopK {
    fn initial(&self) -> Datum {
        Datum::array([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        if arguments[0].is_null() || self.ignores(&state, &arguments[0]) {
            return Ok(state);
        }
        let value = match &self.fields {
            Some(names) => {
                Datum::Struct(names.iter().cloned().zip(arguments.iter().cloned()).collect())
            }
            None => arguments[0].clone(),
        };
        Ok(self.extend(&state, [value]))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(self.extend(&left, array_arg(&[right], 0).iter().cloned()))
    }
}

/// Keeps the earliest or latest values in processing order. The state is a list of (sequence
/// number, value) pairs in ascending order.
struct ByOffset {
    is_latest: bool,
    ignores_nulls: bool,
    /// Number of values to keep, or `None` to return a single value instead of an array.
    count: Option<usize>,
}

fn by_offset(inputs: &AggregateInputs<'_>, is_latest: bool) -> Result<AggregateInstance, String> {
    let count = count_arg(inputs)?;
    let ignores_nulls = !inputs.constants.contains(&Datum::Boolean(false));
    let kind = inputs.arguments[0].clone();
    let result = if count.is_some() { SqlType::array(kind) } else { kind };
    Ok(nested(result, ByOffset { is_latest, ignores_nulls, count }))
}

fn sequence_number(row: &Datum) -> Option<i64> {
    array_arg(std::slice::from_ref(row), 0).first().and_then(Datum::as_i64)
}

impl ByOffset {
    fn truncate(&self, mut rows: Vec<Datum>) -> Datum {
        rows.sort_by_key(sequence_number);
        let count = self.count.unwrap_or(1);
        if self.is_latest {
            drop(rows.drain(..rows.len().saturating_sub(count)))
        } else {
            rows.truncate(count)
        }
        Datum::array(rows)
    }
}

impl Fold for ByOffset {
    fn initial(&self) -> Datum {
        Datum::array([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], order: i64) -> CallResult {
        if self.ignores_nulls && arguments[0].is_null() {
            return Ok(state);
        }
        let rows = array_arg(std::slice::from_ref(&state), 0);
        let count = self.count.unwrap_or(1);
        if !self.is_latest && rows.len() == count {
            return Ok(state);
        }
        // The previous value may have been added by a server whose clock is ahead.
        let order = rows.last().and_then(sequence_number).map_or(order, |last| order.max(last + 1));
        let row = Datum::array([Datum::Bigint(order), arguments[0].clone()]);
        let dropped = if self.is_latest { (rows.len() + 1).saturating_sub(count) } else { 0 };
        Ok(Datum::array(rows[dropped..].iter().cloned().chain([row]).take(count)))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let left = [left];
        let right = [right];
        Ok(self.truncate(array_arg(&left, 0).iter().chain(array_arg(&right, 0)).cloned().collect()))
    }

    fn result(&self, state: &Datum) -> Datum {
        let value = |row: &Datum| {
            array_arg(std::slice::from_ref(row), 0).get(1).cloned().unwrap_or_default()
        };
        let mut values = array_arg(std::slice::from_ref(state), 0).iter().map(value);
        match self.count {
            Some(_) => Datum::array(values),
            None => values.next().unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds all values with the same sequence number, and formats the result.
    fn result(fold: &dyn Fold, values: &[i32]) -> String {
        let mut state = fold.initial();
        for (position, value) in (0..).zip(values) {
            state = fold.add(state, &[*value, position].map(Datum::Integer), 0).expect("a state");
        }
        fold.result(&state).to_string()
    }

    #[test]
    fn top_k_keeps_the_earlier_of_equal_values() {
        let fields = Some(vec!["v".into(), "at".into()]);
        let fold = TopK { count: 2, is_distinct: false, fields };
        assert_eq!(result(&fold, &[5, 1, 3, 3, 2]), "[Struct{v=5,at=0}, Struct{v=3,at=2}]");
    }

    #[test]
    fn by_offset_keeps_processing_order_if_the_sequence_does_not_advance() {
        for (is_latest, expected) in [(false, "[4, 3]"), (true, "[2, 1]")] {
            let fold = ByOffset { is_latest, ignores_nulls: true, count: Some(2) };
            assert_eq!(result(&fold, &[4, 3, 2, 1]), expected);
        }
    }
}
