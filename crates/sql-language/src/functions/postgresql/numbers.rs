//! Mathematical functions. An argument outside a function's domain is an error, as is an overflow.

use std::f64::consts::PI;

use ottla_java::decimal::Decimal;

use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, decimal_arg, double_arg, integer_arg};
use crate::numeric::{self, DIVISION_BY_ZERO, NumericResult};
use crate::types::SqlType;

type DoubleResult = Result<f64, &'static str>;

/// The function for `GENERATE_SERIES` in `FROM`.
const SERIES: &str = "ARRAY_SERIES";
const SERIES_LENGTH_MAX: i64 = 1_000_000;
const RADIANS_PER_DEGREE: f64 = PI / 180.0;

pub(super) fn register(functions: &mut FunctionRegistry, shared: &FunctionRegistry) {
    functions.add_strict("ABS", "SMALLINT", "SMALLINT", |a| {
        Datum::from_integer(magnitude(a, 0), &SqlType::Smallint)
    });
    functions
        .add_strict("ABS", "REAL", "REAL", |a| Ok(Datum::Real((double_arg(a, 0) as f32).abs())));
    functions.add_strict("MOD", "SMALLINT, SMALLINT", "SMALLINT", |a| {
        let remainder = integer_arg(a, 0).checked_rem(integer_arg(a, 1));
        Datum::from_integer(remainder.ok_or(DIVISION_BY_ZERO)?.into(), &SqlType::Smallint)
    });
    for name in [SERIES, "ABS", "MOD"] {
        functions
            .scalar
            .entry(name.to_owned())
            .or_default()
            .extend_from_slice(&shared.scalar[name]);
    }
    for params in ["DECIMAL, DECIMAL", "DECIMAL, DECIMAL, DECIMAL"] {
        functions.add_strict(SERIES, params, "ARRAY<NUMERIC>", series);
    }
    register_floating_point(functions);
    register_integers(functions);
    register_exact(functions);
    for params in ["DOUBLE, DOUBLE, DOUBLE, INTEGER", "DECIMAL, DECIMAL, DECIMAL, INTEGER"] {
        functions.add_strict("WIDTH_BUCKET", params, "INTEGER", width_bucket);
    }
}

fn register_exact(functions: &mut FunctionRegistry) {
    let common_log = |number: &Decimal| numeric::log(&Decimal::new(10, 0), number);
    let unary: [(&str, fn(&Decimal) -> NumericResult); 6] = [
        ("EXP", numeric::exp),
        ("LN", numeric::ln),
        ("LOG", common_log),
        ("LOG10", common_log),
        ("SQRT", numeric::sqrt),
        ("TRIM_SCALE", |number| Ok(numeric::trimmed(number))),
    ];
    for (name, function) in unary {
        functions.add_strict(name, "DECIMAL", "NUMERIC", move |a| {
            function(&decimal_arg(a, 0)).map(Datum::Decimal)
        });
    }
    let binary: [(&str, fn(&Decimal, &Decimal) -> NumericResult); 3] = [
        ("DIV", |a, b| numeric::checked(truncated_quotient(a, b).ok_or(DIVISION_BY_ZERO)?)),
        ("LOG", numeric::log),
        ("POWER", numeric::power),
    ];
    for (name, function) in binary {
        functions.add_strict(name, "DECIMAL, DECIMAL", "NUMERIC", move |a| {
            function(&decimal_arg(a, 0), &decimal_arg(a, 1)).map(Datum::Decimal)
        });
    }
    functions
        .add_strict("SCALE", "DECIMAL", "INTEGER", |a| Ok(Datum::Integer(decimal_arg(a, 0).scale)));
    functions.add_strict("MIN_SCALE", "DECIMAL", "INTEGER", |a| {
        Ok(Datum::Integer(numeric::trimmed(&decimal_arg(a, 0)).scale))
    });
}

fn register_floating_point(functions: &mut FunctionRegistry) {
    let unary: [(&str, fn(f64) -> DoubleResult); 14] = [
        ("ACOS", |x| in_domain(x, x.acos())),
        ("ASIN", |x| in_domain(x, x.asin())),
        ("CBRT", |x| Ok(x.cbrt())),
        ("COS", |x| in_domain(x, x.cos())),
        ("COT", |x| in_domain(x, 1.0 / x.tan())),
        ("DEGREES", |x| in_range(x / RADIANS_PER_DEGREE, x.is_finite() && x != 0.0)),
        ("EXP", |x| in_range(x.exp(), x.is_finite())),
        ("LN", |x| positive(x).map(f64::ln)),
        ("LOG", |x| positive(x).map(f64::log10)),
        ("LOG10", |x| positive(x).map(f64::log10)),
        ("RADIANS", |x| in_range(x * RADIANS_PER_DEGREE, x.is_finite() && x != 0.0)),
        ("SIN", |x| in_domain(x, x.sin())),
        ("SQRT", square_root),
        ("TAN", |x| in_domain(x, x.tan())),
    ];
    for (name, function) in unary {
        // PostgreSQL converts an integer to a double rather than to a decimal.
        for kind in ["DOUBLE", "INTEGER", "BIGINT"] {
            functions.add_strict(name, kind, "DOUBLE", move |a| {
                Ok(Datum::Double(function(double_arg(a, 0))?))
            });
        }
    }
    let binary: [(&str, &str, fn(f64, f64) -> DoubleResult); 3] = [
        // PostgreSQL lacks this overload.
        ("LOG", "DOUBLE, DOUBLE", logarithm),
        ("POWER", "DOUBLE, DOUBLE", power),
        ("POWER", "BIGINT, BIGINT", power),
    ];
    for (name, params, function) in binary {
        functions.add_strict(name, params, "DOUBLE", move |a| {
            Ok(Datum::Double(function(double_arg(a, 0), double_arg(a, 1))?))
        });
    }
}

fn in_domain(argument: f64, result: f64) -> DoubleResult {
    if result.is_nan() && !argument.is_nan() { Err("Input is out of range") } else { Ok(result) }
}

/// Rejects infinity and zero if the exact result is known to be neither.
fn in_range(result: f64, is_finite_and_nonzero: bool) -> DoubleResult {
    if is_finite_and_nonzero && result.is_infinite() {
        Err("Value out of range: overflow")
    } else if is_finite_and_nonzero && result == 0.0 {
        Err("Value out of range: underflow")
    } else {
        Ok(result)
    }
}

fn positive(number: f64) -> DoubleResult {
    if number == 0.0 {
        Err("Cannot take logarithm of zero")
    } else if number < 0.0 {
        Err("Cannot take logarithm of a negative number")
    } else {
        Ok(number)
    }
}

fn square_root(number: f64) -> DoubleResult {
    if number < 0.0 {
        Err("Cannot take square root of a negative number")
    } else {
        Ok(number.sqrt())
    }
}

fn logarithm(base: f64, number: f64) -> DoubleResult {
    let quotient = positive(number)?.ln() / positive(base)?.ln();
    if base == 1.0 {
        return Err(DIVISION_BY_ZERO);
    }
    // The quotient can miss an integer, as for the base 10 and the number 1000.
    let nearest = quotient.round() + 0.0;
    Ok(if base.powf(nearest) == number { nearest } else { quotient })
}

fn power(base: f64, exponent: f64) -> DoubleResult {
    if base == 0.0 && exponent < 0.0 {
        return Err("Zero raised to a negative power is undefined");
    }
    if base < 0.0 && exponent.is_finite() && exponent.fract() != 0.0 {
        return Err("A negative number raised to a non-integer power yields a complex result");
    }
    in_range(base.powf(exponent), base.is_finite() && base != 0.0 && exponent.is_finite())
}

fn register_integers(functions: &mut FunctionRegistry) {
    // A sum is narrowed to the first type.
    for kind in [SqlType::Bigint, SqlType::Integer] {
        let name = kind.base_type_name();
        let params = format!("{name}, {name}");
        let result = kind.clone();
        functions.add_strict("GCD", &params, name, move |a| {
            Datum::from_integer(gcd(magnitude(a, 0), magnitude(a, 1)), &result)
        });
        functions.add_strict("LCM", &params, name, move |a| {
            let divisor = gcd(magnitude(a, 0), magnitude(a, 1)).max(1);
            Datum::from_integer(magnitude(a, 0) / divisor * magnitude(a, 1), &kind)
        });
        functions.add_strict("TO_HEX", name, "STRING", |a| {
            Ok(Datum::string(match &a[0] {
                Datum::Integer(number) => format!("{number:x}"),
                _ => format!("{:x}", integer_arg(a, 0)),
            }))
        });
    }
}

fn magnitude(arguments: &[Datum], index: usize) -> i128 {
    i128::from(integer_arg(arguments, index)).abs()
}

fn gcd(left: i128, right: i128) -> i128 {
    if right == 0 { left } else { gcd(right, left % right) }
}

/// Returns the integer part of a quotient, or `None` on division by zero.
fn truncated_quotient(dividend: &Decimal, divisor: &Decimal) -> Option<Decimal> {
    let multiple = dividend.minus(&dividend.remainder(divisor)?);
    multiple.divided_by(divisor, 0)
}

fn series(arguments: &[Datum]) -> CallResult {
    let [start, end] = [0, 1].map(|index| decimal_arg(arguments, index));
    let step = arguments.get(2).and_then(Datum::as_decimal).unwrap_or_else(|| Decimal::new(1, 0));
    let steps = truncated_quotient(&end.minus(&start), &step);
    let steps = steps.ok_or("GENERATE_SERIES step cannot be zero")?;
    if end != start && (end < start) != step.is_negative() {
        return Ok(Datum::array([]));
    }
    let digits = i64::from(start.plus(&step).precision().max(end.precision()));
    if steps > Decimal::new(SERIES_LENGTH_MAX * 40 / digits.max(40), 0) {
        return Err("GENERATE_SERIES has too many elements".to_owned());
    }
    let numbers = std::iter::successors(Some(start), |number| Some(number.plus(&step)));
    Ok(Datum::array(numbers.take(steps.to_bigint() as usize + 1).map(Datum::Decimal)))
}

fn width_bucket(arguments: &[Datum]) -> CallResult {
    let [value, first, last] = [0, 1, 2].map(|index| match &arguments[index] {
        // Negative zero would be less than zero.
        Datum::Double(number) => Datum::Double(number + 0.0),
        exact => exact.clone(),
    });
    let [x, start, end, buckets] = [0, 1, 2, 3].map(|index| double_arg(arguments, index));
    let count = integer_arg(arguments, 3);
    if count <= 0 {
        return Err("The number of buckets must be greater than zero".to_owned());
    }
    let is_floating = value.is_floating();
    if is_floating && (x.is_nan() || !start.is_finite() || !end.is_finite()) || first == last {
        return Err("The bounds must be finite and different, and the value a number".to_owned());
    }
    let direction = first.cmp(&last);
    let bucket = if value.cmp(&first) == direction {
        0
    } else if value.cmp(&last) != direction {
        count + 1
    } else if is_floating {
        let preceding = buckets * (x - start) / (end - start);
        // PostgreSQL 15 converts such a result to an integer, which C does not define.
        if !preceding.is_finite() {
            return Err("This bucket is not supported, because the bounds are too far apart for \
                        DOUBLE PRECISION. Cast the arguments to NUMERIC"
                .to_owned());
        }
        #[expect(clippy::cast_possible_truncation, reason = "it is at most one above the count")]
        let bucket = (preceding + 1.0) as i64;
        bucket
    } else {
        let [x, start, end, buckets] = [0, 1, 2, 3].map(|index| decimal_arg(arguments, index));
        // As in PostgreSQL 15, the quotient is rounded, which can reach the next bucket.
        let preceding = numeric::divide(&x.minus(&start).times(&buckets), &end.minus(&start))?;
        preceding.to_bigint() + 1
    };
    Datum::from_integer(bucket.into(), &SqlType::Integer)
}
