//! The operators and functions of arrays. The first position in each dimension is 1.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::are_equal;
use crate::datum::{Datum, leaves};
use crate::functions::strings::count;
use crate::functions::{CallResult, FunctionRegistry, array_arg, integer_arg, string_arg};
use crate::parser::syntax::{ANY_OF, CONCATENATION, ELEMENTS, SLICE};
use crate::rules::Collation;
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry) {
    let concatenations: [(&str, &str, fn(&[Datum]) -> CallResult); 3] = [
        ("ARRAY_CAT", "ARRAY<T>, ARRAY<T>", |a| {
            Ok(if a.iter().all(Datum::is_null) {
                Datum::Null
            } else {
                Datum::array([array_arg(a, 0), array_arg(a, 1)].concat())
            })
        }),
        ("ARRAY_APPEND", "ARRAY<T>, T", |a| Ok(Datum::array([array_arg(a, 0), &a[1..]].concat()))),
        ("ARRAY_PREPEND", "T, ARRAY<T>", |a| Ok(Datum::array([&a[..1], array_arg(a, 1)].concat()))),
    ];
    for (name, params, body) in concatenations {
        functions.add_lenient(name, params, "ARRAY<T>", body);
        functions.add_lenient(CONCATENATION, params, "ARRAY<T>", body);
    }
    let innermost = |kinds: &[Option<SqlType>]| {
        let mut kind = kinds[0].as_ref()?;
        while let SqlType::Array(element) = kind {
            kind = element;
        }
        Some(SqlType::array(kind.clone()))
    };
    functions.add_with_result_rule(ELEMENTS, "ARRAY<T>", innermost, |a| {
        Ok(Datum::array(leaves(array_arg(a, 0)).into_iter().cloned()))
    });
    functions.add_strict("CARDINALITY", "ARRAY<T>", "INTEGER", |a| {
        Ok(count(leaves(array_arg(a, 0)).len()))
    });
    register_comparisons(functions);
    functions.add_lenient(ANY_OF, "T, ARRAY<T>, STRING", "BOOLEAN", |a| Ok(any_of(a)));
    register_searches(functions);
    register_bounds(functions);
    functions.add_strict(SLICE, "ARRAY<T>, BIGINT, BIGINT", "ARRAY<T>", |a| {
        let elements = array_arg(a, 0);
        let bound = |position: i64| position.clamp(0, elements.len() as i64) as usize;
        let range = bound(integer_arg(a, 1).saturating_sub(1))..bound(integer_arg(a, 2));
        Ok(Datum::Array(elements.get(range).unwrap_or_default().into()))
    });
}

fn register_comparisons(functions: &mut FunctionRegistry) {
    /// Yields whether each element of the second array is in the first. NULL is in no array.
    fn found<'a>(within: &'a [Datum], elements: &'a [Datum]) -> impl Iterator<Item = bool> {
        let compare = |left: &&Datum, right: &&Datum| Collation::Postgresql.compare(left, right);
        let mut within = leaves(within);
        within.retain(|value| !value.is_null());
        within.sort_unstable_by(compare);
        let is_within =
            move |element| within.binary_search_by(|one| compare(one, &element)).is_ok();
        leaves(elements).into_iter().map(is_within)
    }
    type Test = fn(&[Datum], &[Datum]) -> bool;
    let operators: [(&str, Test); 3] = [
        ("@>", |left, right| found(left, right).all(|is_found| is_found)),
        ("<@", |left, right| found(right, left).all(|is_found| is_found)),
        ("&&", |left, right| found(left, right).any(|is_found| is_found)),
    ];
    for (name, test) in operators {
        functions.add_strict(name, "ARRAY<T>, ARRAY<T>", "BOOLEAN", move |a| {
            Ok(Datum::Boolean(test(array_arg(a, 0), array_arg(a, 1))))
        });
    }
}

/// Evaluates `value operator ANY (array)`, in which NULL is an unknown value.
fn any_of(arguments: &[Datum]) -> Datum {
    let [value, Datum::Array(elements), _] = arguments else { return Datum::Null };
    let is_known = |element: &&Datum| !value.is_null() && !element.is_null();
    let holds = |element| {
        string_arg(arguments, 2).contains(match Collation::Postgresql.compare(value, element) {
            Ordering::Less => '<',
            Ordering::Equal => '=',
            Ordering::Greater => '>',
        })
    };
    if elements.iter().filter(is_known).any(holds) {
        Datum::Boolean(true)
    } else if elements.iter().all(|element| is_known(&element)) {
        Datum::Boolean(false)
    } else {
        Datum::Null
    }
}

fn register_searches(functions: &mut FunctionRegistry) {
    fn positions(arguments: &[Datum]) -> impl Iterator<Item = i32> {
        let elements = (1..).zip(array_arg(arguments, 0));
        let found = elements.filter(|(_, element)| are_equal(element, &arguments[1]));
        found.map(|(position, _)| position)
    }
    let unless_null =
        |array: &Datum, result| Ok(if array.is_null() { Datum::Null } else { result });
    for params in ["ARRAY<T>, T", "ARRAY<T>, T, INTEGER"] {
        functions.add_lenient("ARRAY_POSITION", params, "INTEGER", |a| {
            // PostgreSQL does not look at the initial position if it has nothing to search for.
            let is_candidate = |element: &Datum| element.is_null() || !a[1].is_null();
            if array_arg(a, 0).iter().any(is_candidate) && a.get(2).is_some_and(Datum::is_null) {
                return Err("The initial position must not be null".to_owned());
            }
            let position = positions(a).find(|position| i64::from(*position) >= integer_arg(a, 2));
            Ok(position.map_or(Datum::Null, Datum::Integer))
        });
    }
    functions.add_lenient("ARRAY_POSITIONS", "ARRAY<T>, T", "ARRAY<INTEGER>", move |a| {
        unless_null(&a[0], Datum::array(positions(a).map(Datum::Integer)))
    });
    functions.add_lenient("ARRAY_REMOVE", "ARRAY<T>, T", "ARRAY<T>", move |a| {
        let others = array_arg(a, 0).iter().filter(|element| !are_equal(element, &a[1]));
        unless_null(&a[0], Datum::array(others.cloned()))
    });
    functions.add_lenient("ARRAY_REPLACE", "ARRAY<T>, T, T", "ARRAY<T>", move |a| {
        let replace =
            |element: &Datum| if are_equal(element, &a[1]) { &a[2] } else { element }.clone();
        unless_null(&a[0], Datum::array(array_arg(a, 0).iter().map(replace)))
    });
}

fn register_bounds(functions: &mut FunctionRegistry) {
    let bounds: [(&str, fn(usize) -> usize); 3] = [
        ("ARRAY_LENGTH", |length| length),
        ("ARRAY_UPPER", |length| length),
        ("ARRAY_LOWER", |_| 1),
    ];
    for (name, bound) in bounds {
        functions.add_strict(name, "ARRAY<T>, INTEGER", "INTEGER", move |a| {
            let length = dimension_length(array_arg(a, 0), integer_arg(a, 1))?;
            Ok(length.map_or(Datum::Null, |length| count(bound(length))))
        });
    }
    // PostgreSQL lacks this overload.
    functions
        .add_strict("ARRAY_LENGTH", "ARRAY<T>", "INTEGER", |a| Ok(count(array_arg(a, 0).len())));
}

/// Returns the length of a dimension, if the array has it. An empty array has none.
fn dimension_length(elements: &[Datum], dimension: i64) -> Result<Option<usize>, String> {
    if dimension <= 1 {
        return Ok(Some(elements.len()).filter(|length| dimension == 1 && *length > 0));
    }
    let mut lengths = BTreeSet::new();
    for element in elements {
        lengths.insert(match element {
            Datum::Array(inner) => dimension_length(inner, dimension - 1)?,
            _ => None,
        });
    }
    if lengths.len() > 1 {
        return Err("The inner arrays lack matching dimensions".to_owned());
    }
    Ok(lengths.pop_first().flatten())
}
