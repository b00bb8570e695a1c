//! Date, time and timestamp functions.

use jiff::tz::TimeZone;

use super::{CallResult, Functions, Surroundings, integer_of, text_of};
use crate::datum::Datum;
use crate::parser::query::unit_milliseconds;
use crate::time::{self, DAY, Pattern, offset, zone};

pub(super) fn register(functions: &mut Functions, surroundings: &Surroundings) {
    arithmetic(functions);
    formatting(functions);
    parsing(functions);
    let now = surroundings.now.clone();
    functions.lenient("UNIX_TIMESTAMP", "", "BIGINT", move |_| Ok(Datum::Bigint(now())));
    functions
        .strict("UNIX_TIMESTAMP", "TIMESTAMP", "BIGINT", |a| Ok(Datum::Bigint(integer_of(a, 0))));
    let now = surroundings.now.clone();
    functions.lenient("UNIX_DATE", "", "INTEGER", move |_| Ok(Datum::Integer(day_of(now()))));
    functions
        .strict("UNIX_DATE", "DATE", "INTEGER", |a| Ok(Datum::Integer(small(integer_of(a, 0)))));
    functions
        .strict("FROM_UNIXTIME", "BIGINT", "TIMESTAMP", |a| Ok(Datum::Timestamp(integer_of(a, 0))));
    functions.strict("FROM_DAYS", "INTEGER", "DATE", |a| Ok(Datum::Date(small(integer_of(a, 0)))));
    functions.strict("CONVERT_TZ", "TIMESTAMP, STRING, STRING", "TIMESTAMP", |a| {
        let time = integer_of(a, 0);
        let from = zone(text_of(a, 1))?;
        let to = zone(text_of(a, 2))?;
        Ok(Datum::Timestamp(time - offset(time, &from) + offset(time, &to)))
    });
}

fn small(number: i64) -> i32 {
    i32::try_from(number).unwrap_or_default()
}

fn day_of(milliseconds: i64) -> i32 {
    small(milliseconds.div_euclid(DAY))
}

fn arithmetic(functions: &mut Functions) {
    for (suffix, sign) in [("ADD", 1), ("SUB", -1)] {
        let span = move |a: &[Datum]| -> Result<i64, String> {
            let unit = unit_milliseconds(text_of(a, 0)).ok_or("Unknown unit of time")?;
            integer_of(a, 1)
                .checked_mul(unit * sign)
                .ok_or_else(|| "The interval is too long".to_owned())
        };
        functions.strict(&format!("DATE{suffix}"), "UNIT, INTEGER, DATE", "DATE", move |a| {
            Ok(Datum::Date(day_of(integer_of(a, 2) * DAY + span(a)?)))
        });
        functions.strict(&format!("TIME{suffix}"), "UNIT, INTEGER, TIME", "TIME", move |a| {
            Ok(Datum::Time(small((integer_of(a, 2) + span(a)?).rem_euclid(DAY))))
        });
        let name = format!("TIMESTAMP{suffix}");
        functions.strict(&name, "UNIT, INTEGER, TIMESTAMP", "TIMESTAMP", move |a| {
            integer_of(a, 2)
                .checked_add(span(a)?)
                .map(Datum::Timestamp)
                .ok_or("The timestamp is out of range".to_owned())
        });
    }
}

/// Returns the time zone in the third argument, or `usual` if the argument is omitted.
fn zone_of(arguments: &[Datum], usual: &TimeZone) -> Result<TimeZone, String> {
    arguments.get(2).and_then(Datum::as_str).map_or_else(|| Ok(usual.clone()), zone)
}

fn write(kind: &str, arguments: &[Datum], milliseconds: i64, usual: &TimeZone) -> CallResult {
    let pattern = text_of(arguments, 1);
    let zone = zone_of(arguments, usual)?;
    // Queries from earlier releases may use patterns that Java rejects.
    let text =
        Pattern::unchecked(pattern).map(|compiled| time::format(&compiled, milliseconds, &zone));
    text.map(Datum::text).map_err(|error| {
        format!("Failed to format {kind} {} with formatter '{pattern}': {error}", arguments[0])
    })
}

fn formatting(functions: &mut Functions) {
    functions.strict("FORMAT_DATE", "DATE, STRING", "STRING", |a| {
        write("date", a, integer_of(a, 0) * DAY, &TimeZone::UTC)
    });
    functions.strict("FORMAT_TIME", "TIME, STRING", "STRING", |a| {
        write("time", a, integer_of(a, 0), &TimeZone::UTC)
    });
    functions.strict("DATETOSTRING", "INTEGER, STRING", "STRING", |a| {
        write("date", a, integer_of(a, 0) * DAY, &TimeZone::UTC)
    });
    for zone in ["", ", STRING"] {
        let params = format!("TIMESTAMP, STRING{zone}");
        functions.strict("FORMAT_TIMESTAMP", &params, "STRING", |a| {
            write("timestamp", a, integer_of(a, 0), &TimeZone::UTC)
        });
    }
}

/// Registers the functions that default to the server's time zone.
pub(super) fn register_zoned(functions: &mut Functions, usual: &TimeZone) {
    for zone in ["", ", STRING"] {
        let params = format!("BIGINT, STRING{zone}");
        let own = usual.clone();
        functions.strict("TIMESTAMPTOSTRING", &params, "STRING", move |a| {
            write("timestamp", a, integer_of(a, 0), &own)
        });
        let params = format!("STRING, STRING{zone}");
        let own = usual.clone();
        functions.strict("STRINGTOTIMESTAMP", &params, "BIGINT", move |a| {
            read("timestamp", a, false, &own).map(Datum::Bigint)
        });
    }
}

fn read(kind: &str, arguments: &[Datum], is_simple: bool, usual: &TimeZone) -> Result<i64, String> {
    let text = text_of(arguments, 0);
    let pattern = text_of(arguments, 1);
    let zone = zone_of(arguments, usual)?;
    let compiled = if is_simple { Pattern::simple(pattern) } else { Pattern::unchecked(pattern) };
    compiled.and_then(|compiled| time::parse(&compiled, text, &zone)).map_err(|error| {
        format!("Failed to parse {kind} '{text}' with formatter '{pattern}': {error}")
    })
}

fn parsing(functions: &mut Functions) {
    functions.strict("PARSE_DATE", "STRING, STRING", "DATE", |a| {
        Ok(Datum::Date(day_of(read("date", a, true, &TimeZone::UTC)?)))
    });
    functions.strict("PARSE_TIME", "STRING, STRING", "TIME", |a| {
        Ok(Datum::Time(small(read("time", a, false, &TimeZone::UTC)?.rem_euclid(DAY))))
    });
    functions.strict("STRINGTODATE", "STRING, STRING", "INTEGER", |a| {
        Ok(Datum::Integer(day_of(read("date", a, false, &TimeZone::UTC)?)))
    });
    for zone in ["", ", STRING"] {
        let params = format!("STRING, STRING{zone}");
        functions.strict("PARSE_TIMESTAMP", &params, "TIMESTAMP", |a| {
            read("timestamp", a, false, &TimeZone::UTC).map(Datum::Timestamp)
        });
    }
}
