//! `ROUND`, `TRUNC`, `CEIL`, `FLOOR` and `SIGN`. With one argument, they convert an integer to a
//! double, as PostgreSQL does.

use ottla_java::decimal::{Decimal, Rounding};

use crate::datum::Datum;
use crate::functions::numbers::{PLACES_MAX, decimal_places_arg};
use crate::functions::{FunctionRegistry, decimal_arg, double_arg, integer_arg};
use crate::numeric;
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry) {
    let directions: [(&str, fn(f64) -> f64, Rounding); 4] = [
        ("CEIL", f64::ceil, Rounding::Ceiling),
        ("FLOOR", f64::floor, Rounding::Floor),
        ("ROUND", f64::round_ties_even, Rounding::HalfUp),
        ("TRUNC", f64::trunc, Rounding::Down),
    ];
    for (name, round, rounding) in directions {
        register_double(functions, name, round);
        let result = |kinds: &[Option<SqlType>]| {
            Some(rounded_type(kinds[0].as_ref(), 0).unwrap_or(SqlType::Numeric))
        };
        functions.add_with_result_rule(name, "DECIMAL", result, move |a| {
            numeric::round(&decimal_arg(a, 0), 0, rounding).map(Datum::Decimal)
        });
    }
    register_places(functions, "ROUND", Rounding::HalfUp);
    register_places(functions, "TRUNC", Rounding::Down);
    register_double(functions, "SIGN", |x| f64::from(i8::from(x > 0.0) - i8::from(x < 0.0)));
    functions.add_strict("SIGN", "DECIMAL", "DECIMAL(1, 0)", |a| {
        let sign = decimal_arg(a, 0).cmp(&Decimal::new(0, 0));
        Ok(Datum::Decimal(Decimal::new(sign as i8, 0)))
    });
}

fn register_double(functions: &mut FunctionRegistry, name: &str, function: fn(f64) -> f64) {
    for kind in ["INTEGER", "BIGINT", "DOUBLE"] {
        functions.add_strict(name, kind, "DOUBLE", move |a| {
            Ok(Datum::Double(function(double_arg(a, 0))))
        });
    }
}

/// Adds the overloads with a number of decimal places.
fn register_places(functions: &mut FunctionRegistry, name: &str, rounding: Rounding) {
    functions.add_strict(name, "DECIMAL, INTEGER", "NUMERIC", move |a| {
        numeric::round(&decimal_arg(a, 0), integer_arg(a, 1), rounding).map(Datum::Decimal)
    });
    // PostgreSQL lacks this overload.
    functions.add_strict(name, "DOUBLE, INTEGER", "DOUBLE", move |a| {
        let Some(number) = a[0].as_decimal() else { return Ok(a[0].clone()) };
        Ok(Datum::Double(number.with_scale(decimal_places_arg(a)?, rounding).to_double()))
    });
}

/// Returns the type of a number with a fixed scale that is rounded to a constant number of places.
/// It has one more integer digit, because 9.6 becomes 10.
pub(super) fn rounded_type(kind: Option<&SqlType>, places: i64) -> Option<SqlType> {
    let (precision, scale) = kind?.precision_and_scale()?;
    let places = u32::try_from(places.max(0)).ok()?;
    let precision = places.checked_add(precision.saturating_sub(scale) + 1)?;
    (precision <= PLACES_MAX).then_some(SqlType::Decimal(precision, places))
}
