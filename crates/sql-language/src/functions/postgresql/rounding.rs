//! `ROUND`, `TRUNC`, `CEIL`, `FLOOR` and `SIGN`. With one argument, they convert an integer to a
//! double, as PostgreSQL does.

use ottla_java::decimal::{Decimal, Rounding};

use crate::datum::Datum;
use crate::functions::numbers::{PLACES_MAX, decimal_places_arg};
use crate::functions::{FunctionRegistry, decimal_arg, double_arg};
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry) {
    let directions: [(&str, fn(f64) -> f64, Rounding); 4] = [
        ("CEIL", f64::ceil, Rounding::Ceiling),
        ("FLOOR", f64::floor, Rounding::Floor),
        // PostgreSQL rounds a double's half to even, but its averages are decimals, and ours are doubles.
        ("ROUND", f64::round, Rounding::HalfUp),
        ("TRUNC", f64::trunc, Rounding::Down),
    ];
    for (name, round, rounding) in directions {
        register_double(functions, name, round);
        let result = |kinds: &[Option<SqlType>]| with_carry(kinds[0].as_ref()?, Some(0));
        functions.add_with_result_rule(name, "DECIMAL", result, move |a| {
            Ok(Datum::Decimal(decimal_arg(a, 0).with_scale(0, rounding)))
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

/// Adds the overloads with a number of decimal places, which keep the argument's scale.
fn register_places(functions: &mut FunctionRegistry, name: &str, rounding: Rounding) {
    let result = |kinds: &[Option<SqlType>]| with_carry(kinds[0].as_ref()?, None);
    functions.add_with_result_rule(name, "DECIMAL, INTEGER", result, move |a| {
        let number = decimal_arg(a, 0);
        let rounded = number.with_scale(decimal_places_arg(a)?, rounding);
        Ok(Datum::Decimal(rounded.with_scale(number.scale, Rounding::Down)))
    });
    // PostgreSQL lacks this overload, but its averages and roots are decimals, and ours are doubles.
    functions.add_strict(name, "DOUBLE, INTEGER", "DOUBLE", move |a| {
        let Some(number) = a[0].as_decimal() else { return Ok(a[0].clone()) };
        Ok(Datum::Double(number.with_scale(decimal_places_arg(a)?, rounding).to_double()))
    });
}

/// Returns the type of a rounded number, which has one more integer digit because 9.6 becomes 10.
fn with_carry(kind: &SqlType, new_scale: Option<u32>) -> Option<SqlType> {
    let (precision, scale) = kind.precision_and_scale()?;
    let new_scale = new_scale.unwrap_or(scale);
    Some(SqlType::Decimal(precision.saturating_sub(scale) + 1 + new_scale, new_scale))
}

/// Returns the type to which a call's result is converted if the call rounds a decimal to a
/// constant number of places.
pub fn rounded_type(
    function: &str,
    result: Option<&SqlType>,
    constants: &[Option<&Datum>],
) -> Option<SqlType> {
    let ("ROUND" | "TRUNC", Some(SqlType::Decimal(precision, scale)), [_, Some(places)]) =
        (function, result, constants)
    else {
        return None;
    };
    let places = u32::try_from(places.as_i64()?.max(0)).ok()?;
    (places <= PLACES_MAX).then(|| SqlType::Decimal(precision - scale + places, places))
}
