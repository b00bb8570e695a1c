//! Array, map and null-handling functions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_java::order::sort_as_copied_hash_map;

use super::{CallResult, FunctionRegistry, array_arg, integer_arg};
use crate::datum::Datum;
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry) {
    register_conditionals(functions);
    register_sets(functions);
    register_arrays(functions);
    register_series(functions);
    register_maps(functions);
    register_table_functions(functions);
}

fn register_conditionals(functions: &mut FunctionRegistry) {
    functions.add_lenient("AS_VALUE", "T", "T", |a| Ok(a[0].clone()));
    functions.add_lenient("COALESCE", "T, T...", "T", |a| {
        Ok(a.iter().find(|value| !value.is_null()).cloned().unwrap_or_default())
    });
    functions.add_lenient("IFNULL", "T, T", "T", |a| Ok(a[usize::from(a[0].is_null())].clone()));
    functions.add_lenient("NULLIF", "T, T", "T", |a| {
        Ok(if a[0] == a[1] { Datum::Null } else { a[0].clone() })
    });
}

/// Removes duplicates, keeping the first occurrence of each value.
fn distinct<'a>(values: impl IntoIterator<Item = &'a Datum>) -> Datum {
    let mut seen = std::collections::BTreeSet::new();
    Datum::array(values.into_iter().filter(|value| seen.insert((*value).clone())).cloned())
}

/// Evaluates `value = ANY (array)`, in which NULL is an unknown value.
fn in_array(arguments: &[Datum]) -> Datum {
    let value = &arguments[0];
    let Datum::Array(elements) = &arguments[1] else { return Datum::Null };
    if !value.is_null() && elements.contains(value) {
        return Datum::Boolean(true);
    }
    let is_unknown = elements.iter().any(|element| value.is_null() || element.is_null());
    if is_unknown { Datum::Null } else { Datum::Boolean(false) }
}

fn register_sets(functions: &mut FunctionRegistry) {
    functions.add_lenient("ARRAY_CONTAINS", "ARRAY<T>, T", "BOOLEAN", |a| {
        Ok(Datum::Boolean(array_arg(a, 0).contains(&a[1])))
    });
    functions.add_lenient("IN_ARRAY", "T, ARRAY<T>", "BOOLEAN", |a| Ok(in_array(a)));
    functions.add_lenient("ARRAY_CONCAT", "ARRAY<T>, ARRAY<T>", "ARRAY<T>", |a| {
        if a[0].is_null() && a[1].is_null() {
            return Ok(Datum::Null);
        }
        Ok(Datum::array(array_arg(a, 0).iter().chain(array_arg(a, 1)).cloned()))
    });
    functions
        .add_strict("ARRAY_DISTINCT", "ARRAY<T>", "ARRAY<T>", |a| Ok(distinct(array_arg(a, 0))));
    functions.add_strict("ARRAY_EXCEPT", "ARRAY<T>, ARRAY<T>", "ARRAY<T>", |a| {
        let others = array_arg(a, 1);
        Ok(distinct(array_arg(a, 0).iter().filter(|value| !others.contains(value))))
    });
    functions.add_strict("ARRAY_INTERSECT", "ARRAY<T>, ARRAY<T>", "ARRAY<T>", |a| {
        let others = array_arg(a, 1);
        Ok(distinct(array_arg(a, 0).iter().filter(|value| others.contains(value))))
    });
    functions.add_strict("ARRAY_UNION", "ARRAY<T>, ARRAY<T>", "ARRAY<T>", |a| {
        Ok(distinct(array_arg(a, 0).iter().chain(array_arg(a, 1))))
    });
    functions.add_lenient("ARRAY_REMOVE", "ARRAY<T>, T", "ARRAY<T>", |a| {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        Ok(Datum::array(array_arg(a, 0).iter().filter(|value| **value != a[1]).cloned()))
    });
}

fn register_arrays(functions: &mut FunctionRegistry) {
    fn non_null(arguments: &[Datum]) -> impl Iterator<Item = &Datum> {
        array_arg(arguments, 0).iter().filter(|value| !value.is_null())
    }
    functions.add_strict("ARRAY_LENGTH", "ARRAY<T>", "INTEGER", |a| {
        Ok(Datum::Integer(i32::try_from(array_arg(a, 0).len()).unwrap_or(i32::MAX)))
    });
    functions.add_strict("ARRAY_MAX", "ARRAY<T>", "T", |a| {
        Ok(non_null(a).max().cloned().unwrap_or_default())
    });
    functions.add_strict("ARRAY_MIN", "ARRAY<T>", "T", |a| {
        Ok(non_null(a).min().cloned().unwrap_or_default())
    });
    let join = |a: &[Datum]| -> CallResult {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        let separator = match a.get(1) {
            None => ",",
            Some(separator) => separator.as_str().unwrap_or_default(),
        };
        if array_arg(a, 0)
            .iter()
            .any(|value| matches!(value, Datum::Array(_) | Datum::Map(_) | Datum::Struct(_)))
        {
            return Err(
                "hit element of type which is currently not supported by ARRAY_JOIN".to_owned()
            );
        }
        let texts: Vec<_> = array_arg(a, 0).iter().map(Datum::to_string).collect();
        Ok(Datum::string(texts.join(separator)))
    };
    functions.add_lenient("ARRAY_JOIN", "ARRAY<T>", "STRING", join);
    functions.add_lenient("ARRAY_JOIN", "ARRAY<T>, STRING", "STRING", join);
    let sort = |a: &[Datum]| -> CallResult {
        let mut elements: Vec<_> = array_arg(a, 0).to_vec();
        match a.get(1).and_then(Datum::as_str).unwrap_or("ASC").to_uppercase().as_str() {
            "ASC" | "ASCENDING" => {
                elements
                    .sort_by(|left, right| (left.is_null(), left).cmp(&(right.is_null(), right)));
            }
            "DESC" | "DESCENDING" => {
                elements.sort_by_key(|value| (value.is_null(), Reverse(value.clone())))
            }
            _ => return Ok(Datum::Null),
        }
        Ok(Datum::array(elements))
    };
    functions.add_strict("ARRAY_SORT", "ARRAY<T>", "ARRAY<T>", sort);
    functions.add_strict("ARRAY_SORT", "ARRAY<T>, STRING", "ARRAY<T>", sort);
    functions.add_lenient("SLICE", "ARRAY<T>, INTEGER, INTEGER", "ARRAY<T>", |a| {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        let elements = array_arg(a, 0);
        let from = if a[1].is_null() { 1 } else { integer_arg(a, 1) };
        let from = usize::try_from(from - 1).unwrap_or(usize::MAX);
        let to = if a[2].is_null() {
            elements.len()
        } else {
            usize::try_from(integer_arg(a, 2)).unwrap_or(0)
        };
        Ok(elements.get(from..to).map_or(Datum::Null, |part| Datum::array(part.iter().cloned())))
    });
}

/// Maximum number of elements in a series.
const SERIES_MAX: usize = 10_000_000;

fn register_series(functions: &mut FunctionRegistry) {
    for kind in ["INTEGER", "BIGINT"] {
        let result = format!("ARRAY<{kind}>");
        for params in [format!("{kind}, {kind}"), format!("{kind}, {kind}, INTEGER")] {
            functions.add_strict("ARRAY_SERIES", &params, &result, |a| {
                Ok(series(a, 1)?.unwrap_or_else(|| Datum::array([])))
            });
            functions.add_strict("GENERATE_SERIES", &params, &result, |a| {
                let default_step = if integer_arg(a, 1) < integer_arg(a, 0) { -1 } else { 1 };
                series(a, default_step)?
                    .ok_or_else(|| "GENERATE_SERIES step has wrong sign".to_owned())
            });
        }
    }
}

/// Returns the series for a start, an end and an optional step, or `None` if the step leads away from
/// the end.
fn series(arguments: &[Datum], default_step: i64) -> Result<Option<Datum>, String> {
    let from = integer_arg(arguments, 0);
    let to = integer_arg(arguments, 1);
    let step = if arguments.len() > 2 { integer_arg(arguments, 2) } else { default_step };
    if step == 0 {
        return Err("GENERATE_SERIES step cannot be zero".to_owned());
    }
    let distance = i128::from(to) - i128::from(from);
    if distance.signum() * i128::from(step.signum()) < 0 {
        return Ok(None);
    }
    let count = usize::try_from(distance / i128::from(step)).unwrap_or(usize::MAX);
    if count >= SERIES_MAX {
        return Err("GENERATE_SERIES has too many elements".to_owned());
    }
    let numbers = (0..=i64::try_from(count).unwrap_or(0)).map(|number| from + number * step);
    Ok(Some(Datum::array(numbers.map(|number| match arguments[0] {
        Datum::Integer(_) => Datum::Integer(i32::try_from(number).unwrap_or_default()),
        _ => Datum::Bigint(number),
    }))))
}

/// Returns the entries in the iteration order of Java's `HashMap`, for functions whose result
/// depends on that order.
pub fn in_hash_order(entries: &BTreeMap<Datum, Datum>) -> Vec<(&Datum, &Datum)> {
    let mut ordered: Vec<_> = entries.iter().collect();
    sort_as_copied_hash_map(&mut ordered, |(key, _)| key);
    ordered
}

fn map_arg(arguments: &[Datum], number: usize) -> Arc<BTreeMap<Datum, Datum>> {
    match arguments.get(number) {
        Some(Datum::Map(entries)) => entries.clone(),
        _ => Arc::default(),
    }
}

fn register_maps(functions: &mut FunctionRegistry) {
    functions.add_with_result_rule(
        "ENTRIES",
        "MAP<STRING, V>, BOOLEAN",
        |kinds| {
            let Some(SqlType::Map(key, value)) = kinds.first()?.as_ref() else { return None };
            let fields =
                vec![("K".to_owned(), (**key).clone()), ("V".to_owned(), (**value).clone())];
            Some(SqlType::array(SqlType::Struct(fields)))
        },
        |a| {
            let entries = map_arg(a, 0);
            let fields = |(key, value): (&Datum, &Datum)| {
                Datum::Struct([("K".into(), key.clone()), ("V".into(), value.clone())].into())
            };
            let is_sorted = a[1] == Datum::Boolean(true);
            let ordered =
                if is_sorted { entries.iter().collect() } else { in_hash_order(&entries) };
            Ok(Datum::array(ordered.into_iter().map(fields)))
        },
    );
    functions.add_strict("AS_MAP", "ARRAY<STRING>, ARRAY<V>", "MAP<STRING, V>", |a| {
        let values = array_arg(a, 1).iter().cloned().chain(std::iter::repeat(Datum::Null));
        Ok(Datum::map(array_arg(a, 0).iter().cloned().zip(values)))
    });
    functions.add_strict("MAP_KEYS", "MAP<K, V>", "ARRAY<K>", |a| {
        Ok(Datum::array(in_hash_order(&map_arg(a, 0)).into_iter().map(|(key, _)| key.clone())))
    });
    functions.add_strict("MAP_VALUES", "MAP<K, V>", "ARRAY<V>", |a| {
        Ok(Datum::array(in_hash_order(&map_arg(a, 0)).into_iter().map(|(_, value)| value.clone())))
    });
    functions.add_lenient("MAP_UNION", "MAP<K, V>, MAP<K, V>", "MAP<K, V>", |a| {
        if a[0].is_null() && a[1].is_null() {
            return Ok(Datum::Null);
        }
        let mut entries = (*map_arg(a, 0)).clone();
        entries.extend(map_arg(a, 1).iter().map(|(key, value)| (key.clone(), value.clone())));
        Ok(Datum::Map(Arc::new(entries)))
    });
}

fn register_table_functions(functions: &mut FunctionRegistry) {
    functions.add_table_function("EXPLODE", "ARRAY<T>", "T", |a| Ok(a[0].clone()));
    functions.add_table_function("CUBE_EXPLODE", "ARRAY<T>", "ARRAY<T>", |a| {
        let elements = array_arg(a, 0);
        if elements.len() > 20 {
            return Err("CUBE_EXPLODE takes at most 20 elements".to_owned());
        }
        // Elements that are already null produce no additional combinations.
        let non_null: Vec<_> =
            (0..elements.len()).filter(|index| !elements[*index].is_null()).collect();
        let combination = |bits: usize| {
            let mut row = vec![Datum::Null; elements.len()];
            for (number, index) in non_null.iter().rev().enumerate() {
                if bits >> number & 1 == 1 {
                    row[*index] = elements[*index].clone();
                }
            }
            Datum::array(row)
        };
        Ok(Datum::array((0..1 << non_null.len()).map(combination)))
    });
}

#[cfg(test)]
mod tests {
    use super::super::{FunctionContext, FunctionRegistry};
    use crate::datum::Datum;
    use crate::types::SqlType;

    #[test]
    fn series_with_extreme_bounds_does_not_overflow() {
        let functions = FunctionRegistry::new(&FunctionContext::default());
        let kinds = [Some(SqlType::Bigint), Some(SqlType::Bigint)];
        let resolved = functions
            .resolve("GENERATE_SERIES", &kinds, crate::rules::Rules::Ksqldb)
            .expect("a function");
        let series = |from, to| (resolved.body)(&[Datum::Bigint(from), Datum::Bigint(to)]);
        for (from, to) in [(0, i64::MIN), (i64::MIN, i64::MAX), (i64::MAX, i64::MIN)] {
            assert_eq!(series(from, to), Err("GENERATE_SERIES has too many elements".to_owned()));
        }
        let expected = Datum::array([i64::MIN + 1, i64::MIN].map(Datum::Bigint));
        assert_eq!(series(i64::MIN + 1, i64::MIN), Ok(expected));
    }
}
