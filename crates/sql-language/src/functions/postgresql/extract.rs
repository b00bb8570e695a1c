//! `EXTRACT`, whose result is exact, and `DATE_PART`, whose result is a double.

use ottla_java::calendar::DateTime;
use ottla_java::decimal::Decimal;

use crate::datum::Datum;
use crate::functions::template::iso_year;
use crate::functions::{FunctionRegistry, extract, integer_arg, string_arg};
use crate::interval::Interval;
use crate::time::DAY;
use crate::types::SqlType;

const TIME_FIELDS: [&str; 5] = ["HOUR", "MINUTE", "SECOND", "MILLISECONDS", "MICROSECONDS"];

type Reader = fn(&str, &[Datum]) -> Result<Decimal, String>;

pub(super) fn register(functions: &mut FunctionRegistry) {
    let of_instant: Reader = |field, a| of_timestamp(field, integer_arg(a, 1));
    let of_midnight: Reader = |field, a| of_timestamp(field, integer_arg(a, 1) * DAY);
    let readers: [(&str, Reader, Reader); 5] = [
        ("TIMESTAMP", of_instant, of_instant),
        ("BIGINT", of_instant, of_instant),
        ("DATE", of_date, of_midnight),
        ("TIME", of_time, of_time),
        ("INTERVAL", of_interval, of_interval),
    ];
    for (kind, exact, approximate) in readers {
        functions.add_strict("EXTRACT", &format!("UNIT, {kind}"), "NUMERIC", move |a| {
            exact(string_arg(a, 0), a).map(Datum::Decimal)
        });
        functions.add_strict("DATE_PART", &format!("STRING, {kind}"), "DOUBLE", move |a| {
            let field = crate::time::field(string_arg(a, 0))?;
            Ok(Datum::Double(approximate(field, a)?.to_double()))
        });
    }
}

/// Returns the type of a field's values.
pub(super) fn field_type(field: &str, source: Option<&SqlType>) -> SqlType {
    match field {
        "EPOCH" if source == Some(&SqlType::Date) => SqlType::Decimal(19, 0),
        "EPOCH" => SqlType::Decimal(22, 6),
        "SECOND" => SqlType::Decimal(8, 6),
        "MILLISECONDS" => SqlType::Decimal(8, 3),
        _ => SqlType::Decimal(12, 0),
    }
}

fn lacks(kind: &str, field: &str) -> String {
    format!("{kind} has no field {field}")
}

fn of_date(field: &str, arguments: &[Datum]) -> Result<Decimal, String> {
    let time_ms = integer_arg(arguments, 1) * DAY;
    match field {
        "EPOCH" => Ok(Decimal::new(time_ms / 1000, 0)),
        _ if TIME_FIELDS.contains(&field) => Err(lacks("A DATE", field)),
        _ => of_timestamp(field, time_ms),
    }
}

fn of_time(field: &str, arguments: &[Datum]) -> Result<Decimal, String> {
    let ms = integer_arg(arguments, 1);
    of_duration(field, ms, ms).ok_or_else(|| lacks("A TIME", field))
}

/// Returns the epoch, or a field of a time of day or of an interval's time.
fn of_duration(field: &str, ms: i64, epoch_ms: i64) -> Option<Decimal> {
    let minute_us = ms % 60_000 * 1000;
    Some(match field {
        "HOUR" => Decimal::new(ms / 3_600_000, 0),
        "MINUTE" => Decimal::new(ms / 60_000 % 60, 0),
        "SECOND" => Decimal::new(minute_us, 6),
        "MILLISECONDS" => Decimal::new(minute_us, 3),
        "MICROSECONDS" => Decimal::new(minute_us, 0),
        "EPOCH" => Decimal::new(i128::from(epoch_ms) * 1000, 6),
        _ => return None,
    })
}

fn of_timestamp(field: &str, epoch_ms: i64) -> Result<Decimal, String> {
    if let Some(number) = of_duration(field, epoch_ms.rem_euclid(DAY), epoch_ms) {
        return Ok(number);
    }
    // There is no year, century or millennium 0.
    let period = |year: i64, length: i64| {
        let index = (year - 1).div_euclid(length);
        index + i64::from(index >= 0)
    };
    let year = DateTime::from_ms(epoch_ms).year;
    let number = match field {
        "YEAR" => period(year, 1),
        "ISOYEAR" => period(iso_year(epoch_ms.div_euclid(DAY)), 1),
        "DECADE" => year.div_euclid(10),
        "CENTURY" => period(year, 100),
        "MILLENNIUM" => period(year, 1000),
        _ => extract::extract(field, epoch_ms)?.as_i64().unwrap_or_default(),
    };
    Ok(Decimal::new(number, 0))
}

fn of_interval(field: &str, arguments: &[Datum]) -> Result<Decimal, String> {
    let Datum::Interval(interval @ Interval { months, days, ms }) = arguments[1] else {
        unreachable!("the signature has an interval")
    };
    let number = match field {
        "MILLENNIUM" => months / 12_000,
        "CENTURY" => months / 1200,
        "DECADE" => months / 120,
        "YEAR" => months / 12,
        "QUARTER" => months % 12 / 3 + 1,
        "MONTH" => months % 12,
        "DAY" => days,
        _ => {
            return of_duration(field, ms, interval.epoch_ms())
                .ok_or_else(|| lacks("An INTERVAL", field));
        }
    };
    Ok(Decimal::new(number, 0))
}
