//! Date, time and timestamp functions.

use jiff::tz::TimeZone;

use super::pattern_cache::date_pattern;
use super::{CallResult, FunctionContext, FunctionRegistry, integer_arg, string_arg};
use crate::datum::Datum;
use crate::parser::query::unit_milliseconds;
use crate::time::{self, DAY, Pattern, offset, parse_zone};

pub(super) fn register(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    register_arithmetic(functions);
    register_formatting(functions);
    register_parsing(functions);
    let now = function_context.now.clone();
    functions.add_lenient("UNIX_TIMESTAMP", "", "BIGINT", move |_| Ok(Datum::Bigint(now())));
    functions.add_strict("UNIX_TIMESTAMP", "TIMESTAMP", "BIGINT", |a| {
        Ok(Datum::Bigint(integer_arg(a, 0)))
    });
    let now = function_context.now.clone();
    functions
        .add_lenient("UNIX_DATE", "", "INTEGER", move |_| Ok(Datum::Integer(epoch_day(now()))));
    functions.add_strict("UNIX_DATE", "DATE", "INTEGER", |a| {
        Ok(Datum::Integer(to_i32(integer_arg(a, 0))))
    });
    functions.add_strict("FROM_UNIXTIME", "BIGINT", "TIMESTAMP", |a| {
        Ok(Datum::Timestamp(integer_arg(a, 0)))
    });
    functions
        .add_strict("FROM_DAYS", "INTEGER", "DATE", |a| Ok(Datum::Date(to_i32(integer_arg(a, 0)))));
    functions.add_strict("CONVERT_TZ", "TIMESTAMP, STRING, STRING", "TIMESTAMP", |a| {
        let time = integer_arg(a, 0);
        let from = parse_zone(string_arg(a, 1))?;
        let to = parse_zone(string_arg(a, 2))?;
        Ok(Datum::Timestamp(time - offset(time, &from) + offset(time, &to)))
    });
}

fn to_i32(number: i64) -> i32 {
    i32::try_from(number).unwrap_or_default()
}

fn epoch_day(milliseconds: i64) -> i32 {
    to_i32(milliseconds.div_euclid(DAY))
}

fn register_arithmetic(functions: &mut FunctionRegistry) {
    for (suffix, sign) in [("ADD", 1), ("SUB", -1)] {
        let span = move |a: &[Datum]| -> Result<i64, String> {
            let unit = unit_milliseconds(string_arg(a, 0)).ok_or("Unknown unit of time")?;
            integer_arg(a, 1)
                .checked_mul(unit * sign)
                .ok_or_else(|| "The interval is too long".to_owned())
        };
        functions.add_strict(&format!("DATE{suffix}"), "UNIT, INTEGER, DATE", "DATE", move |a| {
            Ok(Datum::Date(epoch_day(integer_arg(a, 2) * DAY + span(a)?)))
        });
        functions.add_strict(&format!("TIME{suffix}"), "UNIT, INTEGER, TIME", "TIME", move |a| {
            Ok(Datum::Time(to_i32((integer_arg(a, 2) + span(a)?).rem_euclid(DAY))))
        });
        let name = format!("TIMESTAMP{suffix}");
        functions.add_strict(&name, "UNIT, INTEGER, TIMESTAMP", "TIMESTAMP", move |a| {
            integer_arg(a, 2)
                .checked_add(span(a)?)
                .map(Datum::Timestamp)
                .ok_or("The timestamp is out of range".to_owned())
        });
    }
}

/// Returns the time zone in the third argument, or `default_zone` if the argument is omitted.
fn zone_arg(arguments: &[Datum], default_zone: &TimeZone) -> Result<TimeZone, String> {
    arguments.get(2).and_then(Datum::as_str).map_or_else(|| Ok(default_zone.clone()), parse_zone)
}

fn format_time(
    kind: &str,
    arguments: &[Datum],
    milliseconds: i64,
    default_zone: &TimeZone,
) -> CallResult {
    let pattern = string_arg(arguments, 1);
    let zone = zone_arg(arguments, default_zone)?;
    // Queries from earlier releases may use patterns that Java rejects.
    let text = date_pattern(pattern).map(|compiled| compiled.format(milliseconds, &zone));
    text.map(Datum::String).map_err(|error| {
        format!("Failed to format {kind} {} with formatter '{pattern}': {error}", arguments[0])
    })
}

fn register_formatting(functions: &mut FunctionRegistry) {
    functions.add_strict("FORMAT_DATE", "DATE, STRING", "STRING", |a| {
        format_time("date", a, integer_arg(a, 0) * DAY, &TimeZone::UTC)
    });
    functions.add_strict("FORMAT_TIME", "TIME, STRING", "STRING", |a| {
        format_time("time", a, integer_arg(a, 0), &TimeZone::UTC)
    });
    functions.add_strict("DATETOSTRING", "INTEGER, STRING", "STRING", |a| {
        format_time("date", a, integer_arg(a, 0) * DAY, &TimeZone::UTC)
    });
    for zone in ["", ", STRING"] {
        let params = format!("TIMESTAMP, STRING{zone}");
        functions.add_strict("FORMAT_TIMESTAMP", &params, "STRING", |a| {
            format_time("timestamp", a, integer_arg(a, 0), &TimeZone::UTC)
        });
    }
}

/// Registers the functions that default to the server's time zone.
pub(super) fn register_zoned(functions: &mut FunctionRegistry, default_zone: &TimeZone) {
    for zone in ["", ", STRING"] {
        let params = format!("BIGINT, STRING{zone}");
        let own = default_zone.clone();
        functions.add_strict("TIMESTAMPTOSTRING", &params, "STRING", move |a| {
            format_time("timestamp", a, integer_arg(a, 0), &own)
        });
        let params = format!("STRING, STRING{zone}");
        let own = default_zone.clone();
        functions.add_strict("STRINGTOTIMESTAMP", &params, "BIGINT", move |a| {
            parse_time("timestamp", a, false, &own).map(Datum::Bigint)
        });
    }
}

fn parse_time(
    kind: &str,
    arguments: &[Datum],
    is_simple: bool,
    default_zone: &TimeZone,
) -> Result<i64, String> {
    let text = string_arg(arguments, 0);
    let pattern = string_arg(arguments, 1);
    let zone = zone_arg(arguments, default_zone)?;
    let parse = |pattern: &Pattern| time::parse(pattern, text, &zone);
    let parsed = if is_simple {
        Pattern::simple(pattern).and_then(|pattern| parse(&pattern))
    } else {
        date_pattern(pattern).and_then(|compiled| parse(&compiled.pattern))
    };
    parsed.map_err(|error| {
        format!("Failed to parse {kind} '{text}' with formatter '{pattern}': {error}")
    })
}

fn register_parsing(functions: &mut FunctionRegistry) {
    functions.add_strict("PARSE_DATE", "STRING, STRING", "DATE", |a| {
        Ok(Datum::Date(epoch_day(parse_time("date", a, true, &TimeZone::UTC)?)))
    });
    functions.add_strict("PARSE_TIME", "STRING, STRING", "TIME", |a| {
        Ok(Datum::Time(to_i32(parse_time("time", a, false, &TimeZone::UTC)?.rem_euclid(DAY))))
    });
    functions.add_strict("STRINGTODATE", "STRING, STRING", "INTEGER", |a| {
        Ok(Datum::Integer(epoch_day(parse_time("date", a, false, &TimeZone::UTC)?)))
    });
    for zone in ["", ", STRING"] {
        let params = format!("STRING, STRING{zone}");
        functions.add_strict("PARSE_TIMESTAMP", &params, "TIMESTAMP", |a| {
            parse_time("timestamp", a, false, &TimeZone::UTC).map(Datum::Timestamp)
        });
    }
}
