//! Numeric functions.

use ottla_java::decimal::{Decimal, Rounding};

use super::{CallResult, FunctionContext, FunctionRegistry, double_arg, integer_arg};
use crate::datum::Datum;
use crate::expression::operators::evaluate_comparison;
use crate::functions::signature::ordered_types;
use crate::parser::syntax::Comparison;
use crate::rules::Rules;
use crate::types::SqlType;

/// The type of a `DOUBLE` or a string that is cast to `NUMERIC` without a precision.
const NUMERIC_PRECISION: u32 = 60;
const NUMERIC_SCALE: u32 = 20;
/// The most decimal places to which a number can be rounded.
pub(super) const PLACES_MAX: u32 = 1000;

pub(super) fn register(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    register_floating_point(functions);
    register_signs(functions);
    register_rounding(functions);
    register_extremes(functions, Rules::Ksqldb);
    register_conversions(functions);
    let random = function_context.random.clone();
    functions.add_lenient("RANDOM", "", "DOUBLE", move |_| {
        #[expect(clippy::cast_precision_loss, reason = "53 bits fit")]
        let fraction = (random() >> 11) as f64 / (1_u64 << 53) as f64;
        Ok(Datum::Double(fraction))
    });
    functions.add_lenient("PI", "", "DOUBLE", |_| Ok(Datum::Double(std::f64::consts::PI)));
    for params in ["DOUBLE, DOUBLE, DOUBLE, DOUBLE", "DOUBLE, DOUBLE, DOUBLE, DOUBLE, STRING"] {
        functions.add_lenient("GEO_DISTANCE", params, "DOUBLE", |a| {
            if a.iter().take(4).any(Datum::is_null) {
                return Ok(Datum::Null);
            }
            let unit = a.get(4).and_then(Datum::as_str).unwrap_or_default();
            let radius = match unit.trim().to_uppercase().as_str() {
                "" | "KM" | "KILOMETER" | "KILOMETERS" | "KILOMETRE" | "KILOMETRES" => 6371.0,
                "MI" | "MILE" | "MILES" => 3959.0,
                _ => return Err(format!("The unit of GEO_DISTANCE must be MI or KM, got {unit}")),
            };
            geo_distance([0, 1, 2, 3].map(|number| double_arg(a, number)), radius)
        });
    }
}

fn geo_distance([lat1, lon1, lat2, lon2]: [f64; 4], radius: f64) -> CallResult {
    if lat1.abs() > 90.0 || lat2.abs() > 90.0 || lon1.abs() > 180.0 || lon2.abs() > 180.0 {
        return Err("valid latitude values for GeoDistance function are in the range of -90 to 90, valid longitude \
                    values are in the range of -180 to 180 decimal degrees"
            .to_owned());
    }
    let latitude = (lat2 - lat1).to_radians();
    let longitude = (lon2 - lon1).to_radians();
    let a = (latitude / 2.0).sin().powi(2)
        + (longitude / 2.0).sin().powi(2) * lat1.to_radians().cos() * lat2.to_radians().cos();
    Ok(Datum::Double(radius * (2.0 * a.sqrt().asin())))
}

fn register_floating_point(functions: &mut FunctionRegistry) {
    let unary: [(&str, fn(f64) -> f64); 17] = [
        ("ACOS", f64::acos),
        ("ASIN", f64::asin),
        ("ATAN", f64::atan),
        ("CBRT", f64::cbrt),
        ("COS", f64::cos),
        ("COSH", f64::cosh),
        ("COT", |x| 1.0 / x.tan()),
        ("DEGREES", f64::to_degrees),
        ("EXP", f64::exp),
        ("LN", f64::ln),
        ("LOG", f64::ln),
        ("RADIANS", f64::to_radians),
        ("SIN", f64::sin),
        ("SINH", f64::sinh),
        ("SQRT", f64::sqrt),
        ("TAN", f64::tan),
        ("TANH", f64::tanh),
    ];
    for (name, function) in unary {
        functions.add_strict(name, "DOUBLE", "DOUBLE", move |a| {
            Ok(Datum::Double(function(double_arg(a, 0))))
        });
    }
    functions.add_strict("LOG10", "DOUBLE", "DOUBLE", |a| match double_arg(a, 0) {
        number if number <= 0.0 => Err("The argument of LOG10 must be positive".to_owned()),
        number => Ok(Datum::Double(number.log10())),
    });
    let binary: [(&str, fn(f64, f64) -> f64); 3] = [
        ("ATAN2", f64::atan2),
        ("POWER", f64::powf),
        ("LOG", |base, x| if base <= 0.0 || base == 1.0 { f64::NAN } else { x.ln() / base.ln() }),
    ];
    for (name, function) in binary {
        functions.add_strict(name, "DOUBLE, DOUBLE", "DOUBLE", move |a| {
            Ok(Datum::Double(function(double_arg(a, 0), double_arg(a, 1))))
        });
    }
}

/// All numeric parameter types.
const NUMBERS: [&str; 4] = ["INTEGER", "BIGINT", "DOUBLE", "DECIMAL"];

fn register_signs(functions: &mut FunctionRegistry) {
    for kind in NUMBERS {
        functions.add_strict("ABS", kind, kind, |a| {
            Ok(match &a[0] {
                Datum::Integer(number) => {
                    Datum::from_integer(i128::from(*number).abs(), &SqlType::Integer)?
                }
                Datum::Bigint(number) => {
                    Datum::from_integer(i128::from(*number).abs(), &SqlType::Bigint)?
                }
                Datum::Double(number) => Datum::Double(number.abs()),
                Datum::Decimal(number) if number.is_negative() => Datum::Decimal(number.negated()),
                other => other.clone(),
            })
        });
        functions.add_strict("SIGN", kind, "INTEGER", |a| {
            let number = double_arg(a, 0);
            Ok(Datum::Integer(i32::from(number > 0.0) - i32::from(number < 0.0)))
        });
        let directions = [("CEIL", Rounding::Ceiling), ("FLOOR", Rounding::Floor)];
        for (name, rounding) in directions {
            functions.add_strict(name, kind, kind, move |a| {
                Ok(match &a[0] {
                    Datum::Double(number) if rounding == Rounding::Floor => {
                        Datum::Double(number.floor())
                    }
                    Datum::Double(number) => Datum::Double(number.ceil()),
                    Datum::Decimal(number) => Datum::Decimal(
                        number.with_scale(0, rounding).with_scale(number.scale, Rounding::Down),
                    ),
                    other => other.clone(),
                })
            });
        }
    }
}

/// Rounds half up to `digits` decimal places, or truncates toward zero if `truncates` is set.
fn rounded(number: &Decimal, digits: i32, truncates: bool) -> Decimal {
    if truncates {
        return number.with_scale(digits, Rounding::Down);
    }
    let half = Decimal::new(5, digits.saturating_add(1));
    number.plus(&half).with_scale(digits, Rounding::Floor)
}

fn register_rounding(functions: &mut FunctionRegistry) {
    for (name, truncates) in [("ROUND", false), ("TRUNC", true)] {
        for kind in ["INTEGER", "BIGINT"] {
            functions.add_strict(name, kind, kind, |a| Ok(a[0].clone()));
            functions.add_strict(name, &format!("{kind}, INTEGER"), kind, |a| Ok(a[0].clone()));
        }
        functions.add_strict(name, "DOUBLE", "BIGINT", move |a| {
            let number = double_arg(a, 0);
            let integer = if truncates { number.trunc() } else { (number + 0.5).floor() };
            #[expect(clippy::cast_possible_truncation, reason = "saturates as in Java")]
            let integer = integer as i64;
            Ok(Datum::Bigint(integer))
        });
        functions.add_strict(name, "DOUBLE, INTEGER", "DOUBLE", move |a| {
            let number = double_arg(a, 0);
            let digits = decimal_places_arg(a)?;
            Ok(Datum::Double(match Decimal::from_double(number) {
                Some(exact) => rounded(&exact, digits, truncates).to_double() + 0.0,
                None => number,
            }))
        });
        functions.add_with_result_rule(
            name,
            "DECIMAL",
            |kinds| {
                let digits = kinds.first()?.as_ref()?.precision_and_scale();
                Some(digits.map_or(SqlType::Numeric, |(precision, scale)| {
                    SqlType::Decimal((precision - scale).max(1), 0)
                }))
            },
            move |a| {
                Ok(a[0]
                    .as_decimal()
                    .map_or(Datum::Null, |number| Datum::Decimal(rounded(&number, 0, truncates))))
            },
        );
        functions.add_strict(name, "DECIMAL, INTEGER", "DECIMAL", move |a| {
            let Some(number) = a[0].as_decimal() else { return Ok(Datum::Null) };
            let digits = decimal_places_arg(a)?;
            if digits >= number.scale {
                return Ok(Datum::Decimal(number));
            }
            let rounded = rounded(&number, digits, truncates);
            Ok(Datum::Decimal(rounded.with_scale(number.scale, Rounding::Down)))
        });
    }
}

/// Returns the number of decimal places, which is the second argument.
pub(super) fn decimal_places_arg(arguments: &[Datum]) -> Result<i32, String> {
    let digits = i32::try_from(integer_arg(arguments, 1)).unwrap_or(i32::MAX);
    if digits.unsigned_abs() > PLACES_MAX {
        return Err(format!("Cannot round to {digits} digits"));
    }
    Ok(digits)
}

fn register_conversions(functions: &mut FunctionRegistry) {
    for kind in ["INTEGER", "BIGINT", "DECIMAL"] {
        functions.add_strict("MOD", &format!("{kind}, {kind}"), kind, |a| {
            let operands = a[0].as_decimal().zip(a[1].as_decimal());
            let remainder = operands.and_then(|(dividend, divisor)| dividend.remainder(&divisor));
            let remainder = remainder.ok_or("Division by zero")?;
            match a[0] {
                Datum::Integer(_) => {
                    Datum::from_integer(remainder.to_bigint().into(), &SqlType::Integer)
                }
                Datum::Bigint(_) => Ok(Datum::Bigint(remainder.to_bigint())),
                _ => Ok(Datum::Decimal(remainder)),
            }
        });
    }
    let decimal_type = |kinds: &[Option<SqlType>]| {
        if kinds[0] == Some(SqlType::Numeric) {
            return Some(SqlType::Numeric);
        }
        let exact = kinds[0].as_ref().and_then(SqlType::precision_and_scale);
        let (precision, scale) = exact.unwrap_or((NUMERIC_PRECISION, NUMERIC_SCALE));
        Some(SqlType::Decimal(precision, scale))
    };
    for kind in NUMBERS.into_iter().chain(["STRING"]) {
        functions.add_with_result_rule("NUMERIC", kind, decimal_type, |a| {
            let number = match &a[0] {
                // As in PostgreSQL, a double has 15 significant digits.
                Datum::Double(number) => Decimal::parse(&format!("{number:.14e}")),
                Datum::String(text) => Decimal::parse(text.trim()),
                exact => return Ok(exact.as_decimal().map_or(Datum::Null, Datum::Decimal)),
            };
            let fitted = number.and_then(|number| number.fit(NUMERIC_PRECISION, NUMERIC_SCALE));
            fitted
                .map(Datum::Decimal)
                .ok_or_else(|| format!("Cannot convert '{}' to NUMERIC", a[0]))
        });
    }
}

pub(super) fn register_extremes(functions: &mut FunctionRegistry, rules: Rules) {
    let order = move |left: &&Datum, right: &&Datum| rules.collation().compare(left, right);
    if rules == Rules::Postgresql {
        for (name, operator) in [("GREATEST", Comparison::Greater), ("LEAST", Comparison::Less)] {
            functions.add_lenient(name, "T, T...", "T", move |a| {
                // Of equal values such as 1.0 and 1.00, PostgreSQL keeps the first.
                let extreme = a.iter().filter(|value| !value.is_null()).reduce(|best, next| {
                    let is_better = evaluate_comparison(operator, next, best, rules) == Some(true);
                    if is_better { next } else { best }
                });
                Ok(extreme.cloned().unwrap_or_default())
            });
        }
        return;
    }
    let standard = ["INTERVAL", "UUID", "BOOLEAN"].into_iter().filter(|_| rules == Rules::Standard);
    for kind in ordered_types(rules).chain(standard) {
        let params = format!("{kind}, {kind}...");
        functions.add_lenient("GREATEST", &params, kind, move |a| {
            Ok(a.iter().filter(|value| !value.is_null()).max_by(order).cloned().unwrap_or_default())
        });
        functions.add_lenient("LEAST", &params, kind, move |a| {
            Ok(a.iter().filter(|value| !value.is_null()).min_by(order).cloned().unwrap_or_default())
        });
    }
}
