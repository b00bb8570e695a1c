//! Conversions between the types for dates, times and intervals, and from text.

use super::calendar::{
    DAY_US, POSTGRESQL_EPOCH_US, TIMESTAMP_OUT_OF_RANGE, checked_date, checked_timestamp,
    is_infinite, is_infinite_date, join,
};
use super::input::{self, Session};
use super::zone::Zone;
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::interval::Interval;
use crate::types::SqlType;

/// Returns true if there is a cast between two types for dates, times or intervals. ksqlDB's
/// `TIMESTAMP` has the casts of `timestamptz`, and its `TIME` has those of `time`.
pub fn can_convert(from: &SqlType, to: &SqlType) -> bool {
    use SqlType::{Date, Interval, LocalTime, LocalTimestamp, Time, Timestamp, Timestamptz};
    matches!(
        (from, to),
        (
            Date | LocalTimestamp | Timestamptz | Timestamp,
            Date | LocalTimestamp | Timestamptz | Timestamp
        ) | (LocalTimestamp | Timestamptz | Timestamp, LocalTime | Time)
            | (LocalTime | Time | Interval, LocalTime | Time | Interval)
    )
}

/// Applies a cast that [`can_convert`] allows, or reads one of PostgreSQL's types from a string.
/// Returns `None` for any other conversion. Words such as `today` need `now_us`.
pub fn convert(
    value: &Datum,
    to: &SqlType,
    zone: &Zone,
    now_us: Option<i64>,
) -> Option<CallResult> {
    let from = match value {
        Datum::String(text) => return parse(text, to, Session { zone, now_us }),
        Datum::Date(_) => SqlType::Date,
        Datum::Time(_) => SqlType::Time,
        Datum::Timestamp(_) => SqlType::Timestamp,
        Datum::LocalTime(_) => SqlType::LocalTime,
        Datum::LocalTimestamp(_) => SqlType::LocalTimestamp,
        Datum::Timestamptz(_) => SqlType::Timestamptz,
        Datum::Interval(_) => SqlType::Interval,
        _ => return None,
    };
    if from == *to {
        return Some(Ok(value.clone()));
    }
    can_convert(&from, to).then(|| cast(value, to, zone))
}

/// Rounds a time, a timestamp or an interval to a number of fractional digits. Any other value,
/// and one whose result would overflow, stays as it is.
pub fn round(value: &Datum, digits: u32) -> Datum {
    let unit = 10_i128.pow(6 - digits.min(6));
    // A half is rounded away from the origin.
    let rounded = |time_us: i64, origin_us: i64| {
        let distance = i128::from(time_us) - i128::from(origin_us);
        let distance = (distance + distance.signum() * unit / 2) / unit * unit;
        i64::try_from(distance + i128::from(origin_us)).unwrap_or(time_us)
    };
    match *value {
        Datum::LocalTime(time_us) => Datum::LocalTime(rounded(time_us, 0)),
        Datum::LocalTimestamp(time_us) if !is_infinite(time_us) => {
            Datum::LocalTimestamp(rounded(time_us, POSTGRESQL_EPOCH_US))
        }
        Datum::Timestamptz(time_us) if !is_infinite(time_us) => {
            Datum::Timestamptz(rounded(time_us, POSTGRESQL_EPOCH_US))
        }
        Datum::Interval(length) => {
            Datum::Interval(Interval { us: rounded(length.us, 0), ..length })
        }
        _ => value.clone(),
    }
}

/// Returns the value of a function that reads the time of its statement, or `None` for any other
/// function.
pub fn clock_value(function: &str, now_ms: i64, zone: &Zone) -> Option<Datum> {
    let kind = match function {
        "NOW" | "TRANSACTION_TIMESTAMP" | "STATEMENT_TIMESTAMP" => SqlType::Timestamptz,
        "LOCALTIMESTAMP" => SqlType::LocalTimestamp,
        "LOCALTIME" => SqlType::LocalTime,
        "CURRENT_DATE" => SqlType::Date,
        _ => return None,
    };
    cast(&Datum::Timestamp(now_ms), &kind, zone).ok()
}

fn parse(text: &str, to: &SqlType, session: Session<'_>) -> Option<CallResult> {
    Some(match to {
        SqlType::Date => input::date(text, session).map(Datum::Date),
        SqlType::LocalTime => input::time(text, session).map(Datum::LocalTime),
        SqlType::LocalTimestamp => input::local_timestamp(text, session).map(Datum::LocalTimestamp),
        SqlType::Timestamptz => input::timestamptz(text, session).map(Datum::Timestamptz),
        SqlType::Interval => Interval::from_text(text).map(Datum::Interval),
        _ => return None,
    })
}

fn cast(value: &Datum, to: &SqlType, zone: &Zone) -> CallResult {
    match (value, to) {
        (Datum::Timestamp(time_ms), _) => {
            cast(&Datum::Timestamptz(checked_timestamp(i128::from(*time_ms) * 1000)?), to, zone)
        }
        (Datum::Time(time_ms), _) => cast(&Datum::LocalTime(i64::from(*time_ms) * 1000), to, zone),
        (_, SqlType::Timestamp) => to_milliseconds(cast(value, &SqlType::Timestamptz, zone)?),
        (_, SqlType::Time) => to_milliseconds(cast(value, &SqlType::LocalTime, zone)?),
        (Datum::Timestamptz(_), SqlType::Timestamptz)
        | (Datum::LocalTime(_), SqlType::LocalTime) => Ok(value.clone()),
        (Datum::LocalTime(us), _) => Ok(Datum::Interval(Interval { months: 0, days: 0, us: *us })),
        (Datum::Interval(length), _) => Ok(Datum::LocalTime(length.us.rem_euclid(DAY_US))),
        (Datum::Date(day), _) if is_infinite_date(*day) => Ok(infinity(*day < 0, to)),
        (Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us), _)
            if is_infinite(*time_us) =>
        {
            Ok(infinity(*time_us < 0, to))
        }
        (Datum::Date(day), _) => from_local(join((*day).into(), 0), to, zone)
            .map_err(|_| "date out of range for timestamp".to_owned()),
        (Datum::LocalTimestamp(local_us), _) => from_local((*local_us).into(), to, zone),
        (Datum::Timestamptz(instant_us), _) => {
            from_local(i128::from(*instant_us) + i128::from(zone.offset_us(*instant_us)), to, zone)
        }
        _ => unreachable!("the types have a cast"),
    }
}

fn from_local(local_us: i128, to: &SqlType, zone: &Zone) -> CallResult {
    match to {
        SqlType::Date => checked_date(local_us.div_euclid(DAY_US.into()) as i64).map(Datum::Date),
        SqlType::LocalTime => Ok(Datum::LocalTime(local_us.rem_euclid(DAY_US.into()) as i64)),
        SqlType::LocalTimestamp => checked_timestamp(local_us).map(Datum::LocalTimestamp),
        _ => zone.to_instant(local_us).map(Datum::Timestamptz),
    }
}

/// Returns a type's infinity, or NULL if it has none.
fn infinity(is_negative: bool, kind: &SqlType) -> Datum {
    let time_us = if is_negative { i64::MIN } else { i64::MAX };
    match kind {
        SqlType::Date => Datum::Date(if is_negative { i32::MIN } else { i32::MAX }),
        SqlType::LocalTimestamp => Datum::LocalTimestamp(time_us),
        SqlType::Timestamptz => Datum::Timestamptz(time_us),
        _ => Datum::Null,
    }
}

/// Converts to one of ksqlDB's types, which have neither infinities nor `24:00`.
fn to_milliseconds(value: Datum) -> CallResult {
    match value {
        Datum::Timestamptz(time_us) if is_infinite(time_us) => Err(TIMESTAMP_OUT_OF_RANGE.into()),
        Datum::Timestamptz(time_us) => Ok(Datum::Timestamp(time_us.div_euclid(1000))),
        Datum::LocalTime(DAY_US) => Err("time out of range".to_owned()),
        Datum::LocalTime(time_us) => Ok(Datum::Time((time_us / 1000) as i32)),
        other => Ok(other),
    }
}
