//! PostgreSQL's functions for dates, times, timestamps and intervals.

mod age;
mod construct;
mod extract;
mod justify;
mod modifiers;
mod overlaps;
mod series;
mod template;
mod to_char;
mod truncate;

use crate::datetime::calendar::{DAY_US, checked_timestamp, is_infinite, is_infinite_date};
use crate::datetime::{self, Field, Zone};
use crate::datum::Datum;
use crate::functions::{CallResult, FunctionContext, FunctionRegistry, integer_arg, string_arg};
use crate::interval::{self, Interval};
use crate::parser::query::unit_milliseconds;
use crate::types::SqlType;
pub(super) use extract::field_type;
use template::Template;

/// The two timestamp types. The first is preferred for an argument that fits both.
const TIMESTAMPS: [&str; 2] = ["TIMESTAMPTZ", "LOCAL_TIMESTAMP"];

/// The functions that read the time of their statement, with their result types.
const CLOCK_FUNCTIONS: [(&str, &str); 6] = [
    ("NOW", "TIMESTAMPTZ"),
    ("TRANSACTION_TIMESTAMP", "TIMESTAMPTZ"),
    ("STATEMENT_TIMESTAMP", "TIMESTAMPTZ"),
    ("LOCALTIMESTAMP", "LOCAL_TIMESTAMP"),
    ("LOCALTIME", "LOCAL_TIME"),
    ("CURRENT_DATE", "DATE"),
];

pub(super) fn register(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    age::register(functions);
    construct::register(functions);
    extract::register(functions);
    justify::register(functions);
    modifiers::register(functions);
    overlaps::register(functions);
    series::register(functions);
    to_char::register(functions);
    truncate::register(functions);
    register_clock(functions, function_context);
    register_conversions(functions);
    register_ksqldb_arithmetic(functions);
    for kind in ["TIMESTAMPTZ", "LOCAL_TIMESTAMP", "DATE", "INTERVAL"] {
        functions.add_strict("ISFINITE", kind, "BOOLEAN", |a| Ok(Datum::Boolean(is_finite(&a[0]))));
    }
}

/// Checks a constant argument. Returns `None` if the function is not one of this module.
pub(super) fn check_constant(
    function: &str,
    index: usize,
    value: &Datum,
    kinds: &[Option<SqlType>],
) -> Option<Result<(), String>> {
    Some(match (function, index, value) {
        ("DATE_PART" | "DATE_TRUNC", 0, Datum::String(name)) => Field::from_name(name).map(drop),
        ("DATE_TRUNC", 2, Datum::String(name)) | ("TIMEZONE", 0, Datum::String(name)) => {
            Zone::from_argument(name).map(drop)
        }
        ("DATE_BIN", 0, Datum::Interval(stride)) => truncate::stride_us(*stride).map(drop),
        ("TO_CHAR", 1, Datum::String(template)) => {
            to_char::check_template(kinds[0].as_ref(), template)
        }
        ("TO_DATE" | "TO_TIMESTAMP" | "TO_CHAR" | "DATE_PART" | "DATE_TRUNC" | "DATE_BIN", ..) => {
            Ok(())
        }
        _ => return None,
    })
}

fn register_clock(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    for (name, result) in CLOCK_FUNCTIONS {
        let now = function_context.now.clone();
        functions.add_zoned(name, "", result, move |_, zone| {
            Ok(datetime::clock_value(name, now(), zone).unwrap_or_default())
        });
    }
    let now = function_context.now.clone();
    functions.add_strict("CLOCK_TIMESTAMP", "", "TIMESTAMPTZ", move |_| {
        checked_timestamp(i128::from(now()) * 1000).map(Datum::Timestamptz)
    });
}

fn register_conversions(functions: &mut FunctionRegistry) {
    for kind in ["TIMESTAMPTZ", "LOCAL_TIMESTAMP", "DATE", "STRING"] {
        functions.add_zoned("DATE", kind, "DATE", |a, zone| cast(&a[0], &SqlType::Date, zone));
    }
    for zone in ["STRING", "INTERVAL"] {
        functions.add_strict("TIMEZONE", &format!("{zone}, TIMESTAMPTZ"), "LOCAL_TIMESTAMP", |a| {
            cast(&a[1], &SqlType::LocalTimestamp, &zone_of(&a[0])?)
        });
        functions.add_strict("TIMEZONE", &format!("{zone}, LOCAL_TIMESTAMP"), "TIMESTAMPTZ", |a| {
            cast(&a[1], &SqlType::Timestamptz, &zone_of(&a[0])?)
        });
    }
    functions.add_zoned("TO_TIMESTAMP", "STRING, STRING", "TIMESTAMPTZ", |a, zone| {
        Template::new(string_arg(a, 1)).scan(string_arg(a, 0))?.to_timestamp(zone)
    });
    functions.add_strict("TO_DATE", "STRING, STRING", "DATE", |a| {
        Template::new(string_arg(a, 1)).scan(string_arg(a, 0))?.to_date()
    });
}

/// Registers ksqlDB's `TIMESTAMPADD` and its relatives, for which a day always has 24 hours.
fn register_ksqldb_arithmetic(functions: &mut FunctionRegistry) {
    let kinds = TIMESTAMPS.map(|kind| ("TIMESTAMP", kind));
    for (prefix, kind) in kinds.into_iter().chain([("TIME", "LOCAL_TIME")]) {
        for (suffix, sign) in [("ADD", 1), ("SUB", -1)] {
            let params = format!("UNIT, INTEGER, {kind}");
            functions.add_strict(&format!("{prefix}{suffix}"), &params, kind, move |a| {
                let unit_ms = unit_milliseconds(string_arg(a, 0)).ok_or("Unknown unit of time")?;
                let length_us = i128::from(integer_arg(a, 1)) * i128::from(sign * unit_ms * 1000);
                let length = Interval::from_length_us(length_us);
                datetime::shift(&a[2], interval::in_range(length.checked())?, &Zone::UTC)
            });
        }
    }
}

fn is_finite(value: &Datum) -> bool {
    match *value {
        Datum::Date(day) => !is_infinite_date(day),
        Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us) => !is_infinite(time_us),
        _ => true,
    }
}

fn cast(value: &Datum, to: &SqlType, zone: &Zone) -> CallResult {
    datetime::convert(value, to, zone, None).expect("the signature's type has this cast")
}

/// Returns the zone that a name or an interval east of UTC selects.
fn zone_of(value: &Datum) -> Result<Zone, String> {
    match value {
        Datum::Interval(Interval { months: 0, days: 0, us })
            if us.unsigned_abs() < 7 * DAY_US as u64 =>
        {
            Ok(Zone::from_offset_us(us - us % 1_000_000))
        }
        Datum::Interval(length) => Err(format!(
            "interval time zone \"{length}\" must be less than a week, without months or days"
        )),
        _ => Zone::from_argument(value.as_str().unwrap_or_default()),
    }
}

/// Returns an interval argument. A time counts as the interval since midnight.
fn interval_arg(arguments: &[Datum], index: usize) -> Interval {
    match arguments[index] {
        Datum::Interval(length) => length,
        _ => Interval { months: 0, days: 0, us: integer_arg(arguments, index) },
    }
}

/// Returns the zone in which a timestamp has its fields, which is `zone` only for a `timestamptz`.
fn zone_for<'z>(timestamp: &Datum, zone: &'z Zone) -> &'z Zone {
    static UTC: Zone = Zone::UTC;
    if matches!(timestamp, Datum::Timestamptz(_)) { zone } else { &UTC }
}

/// Returns a timestamp with the same type as `model`.
fn timestamp_like(model: &Datum, time_us: i64) -> Datum {
    match model {
        Datum::Timestamptz(_) => Datum::Timestamptz(time_us),
        _ => Datum::LocalTimestamp(time_us),
    }
}

/// Returns the message for a field that a value's type lacks.
fn unsupported_unit(name: &str, value: &Datum) -> String {
    let kind = match value {
        Datum::Date(_) => "date",
        Datum::LocalTime(_) => "time without time zone",
        Datum::LocalTimestamp(_) => "timestamp without time zone",
        Datum::Timestamptz(_) => "timestamp with time zone",
        _ => "interval",
    };
    format!("unit \"{}\" not supported for type {kind}", name.to_lowercase())
}
