//! Converts numbers and times for a column, and checks strings that the server parses. Performs no
//! I/O.
//!
//! The server silently wraps integers and clamps times that do not fit, so both are checked here.

use std::fmt;
use std::ops::RangeInclusive;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::calendar::{DAY_MS, DateTime};
use ottla_connect_api::data::instants::{MICRO_TIME, MS_NS, epoch_ns};
use ottla_connect_api::data::{Schema, Value, logical};
use ottla_connect_api::json::Json;
use ottla_connectors_common::decimal::{Decimal, Rounding};
use ottla_connectors_common::instants::parse_instant;
use ottla_connectors_common::time::clock_text;

use crate::columns::ColumnType;

const DAY_SECONDS: i64 = DAY_MS / 1000;
/// The range of `Date32` and `DateTime64` on all servers, in seconds: the years 1900 to 2299.
const WIDE_SECONDS: RangeInclusive<i64> = -2_208_988_800..=10_413_791_999;

/// The reason why a column would not hold a value.
#[derive(Clone, Copy, Debug)]
pub enum Mismatch {
    Range,
    Scale,
    InvalidDate,
    UnknownUnit,
    Null,
}

impl Mismatch {
    /// Returns the error that rejects the record.
    pub fn in_column(self, column: &str) -> ConnectError {
        ConnectError::data(format!("the value of {column} {self}"))
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Mismatch::Range => "is outside the range of its column",
            Mismatch::Scale => "has more decimal places than its column",
            Mismatch::InvalidDate => "is not a valid date",
            Mismatch::UnknownUnit => {
                "is neither in seconds nor in the precision of its column; hint: state its unit \
                 with the TimestampConverter transform"
            }
            Mismatch::Null => {
                "is null, but its column is not Nullable; hint: change the column, or remove \
                 replace.null.with.default=false"
            }
        })
    }
}

/// The properties and settings of the server that relax the checks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allowances {
    /// `Date32` and `DateTime64` extend beyond the years 1900 to 2299.
    pub all_years: bool,
    /// The user has chosen a `date_time_overflow_behavior` other than `throw`.
    pub time_overflow: bool,
    /// The user has enabled `input_format_json_empty_as_default`.
    pub empty_strings: bool,
}

/// A point in time: `ticks` counts seconds since 1970, with `digits` decimal places.
#[derive(Clone, Copy)]
pub struct Timestamp {
    pub ticks: i64,
    pub digits: u32,
}

impl Timestamp {
    /// Interprets an integer of a Debezium type, whose name states the unit.
    pub fn from_debezium(schema: &Schema, number: i64) -> Option<Timestamp> {
        Some(match schema.name.as_deref()?.strip_prefix("io.debezium.time.")? {
            "Date" => Timestamp { ticks: number.saturating_mul(DAY_SECONDS), digits: 0 },
            "Timestamp" => Timestamp { ticks: number, digits: 3 },
            "MicroTimestamp" => Timestamp { ticks: number, digits: 6 },
            "NanoTimestamp" => Timestamp { ticks: number, digits: 9 },
            _ => return None,
        })
    }

    /// Returns whether a date or time column is precise enough for this time.
    pub fn is_exact_in(self, kind: &ColumnType) -> bool {
        let step = match kind {
            ColumnType::DateTime64(digits) => 10i64.pow(self.digits.saturating_sub(*digits)),
            ColumnType::DateTime => 10i64.pow(self.digits),
            _ => 10i64.pow(self.digits) * DAY_SECONDS,
        };
        self.ticks % step == 0
    }

    /// Converts the time for a date or time column. `DateTime64` gets ISO 8601, because server
    /// versions disagree about the unit of a number.
    pub fn to_json(self, kind: &ColumnType, allowed: Allowances) -> Result<Json, Mismatch> {
        let range = seconds_range(kind);
        in_range(allowed.time_overflow || range.contains(&self.seconds()))?;
        let seconds = self.seconds().clamp(*range.start(), *range.end());
        let day = || DateTime::from_ms(seconds * 1000).local_date_text();
        Ok(match kind {
            ColumnType::DateTime => Json::Integer(seconds),
            ColumnType::DateTime64(_) => {
                let clock = seconds.rem_euclid(DAY_SECONDS);
                let time = format!("{:02}:{:02}:{:02}", clock / 3600, clock / 60 % 60, clock % 60);
                let fraction = self.ticks.rem_euclid(10i64.pow(self.digits));
                let width = self.digits as usize;
                format!("{}T{time}.{fraction:0width$}Z", day()).into()
            }
            _ => day().into(),
        })
    }

    fn seconds(self) -> i64 {
        self.ticks.div_euclid(10i64.pow(self.digits))
    }
}

/// Nanoseconds since midnight. MySQL's times are durations, which can be negative or exceed a day.
#[derive(Clone, Copy)]
pub struct TimeOfDay(i128);

impl TimeOfDay {
    /// Reads a value of Connect's or Debezium's time types.
    pub fn new(schema: &Schema, value: &Value) -> Option<TimeOfDay> {
        match (schema.name.as_deref()?, value) {
            (logical::TIME, Value::Date(ms)) => Some(TimeOfDay(i128::from(*ms) * MS_NS)),
            ("io.debezium.time.Time" | MICRO_TIME | "io.debezium.time.NanoTime", _) => {
                epoch_ns(schema, value).map(TimeOfDay)
            }
            _ => None,
        }
    }

    /// Returns the time as a string column gets it, and whether that is exact.
    pub fn to_text(self) -> Result<(Json, bool), Mismatch> {
        let TimeOfDay(ns) = self;
        let sign = if ns < 0 { "-" } else { "" };
        let clock = clock_text(i64::try_from(ns.abs() / 1000).map_err(|_| Mismatch::Range)?);
        Ok((format!("{sign}{clock}").into(), ns % 1000 == 0))
    }
}

/// Converts an integer. For a date or time column, it is interpreted in the column's unit.
pub fn integer(
    kind: &ColumnType,
    schema: Option<&Schema>,
    number: i64,
    allowed: Allowances,
) -> Result<Json, Mismatch> {
    match *kind {
        ColumnType::Integer(ref range) | ColumnType::Enum(ref range) => {
            in_range(range.contains(&number.into())).map(|()| Json::Integer(number))
        }
        ColumnType::Date | ColumnType::Date32 => {
            Timestamp { ticks: number.saturating_mul(DAY_SECONDS), digits: 0 }
                .to_json(kind, allowed)
        }
        ColumnType::DateTime => Timestamp { ticks: number, digits: 0 }.to_json(kind, allowed),
        // Current servers read a number as seconds, which schemaless records may rely on.
        ColumnType::DateTime64(digits) if schema.is_some() || !WIDE_SECONDS.contains(&number) => {
            let time = Timestamp { ticks: number, digits };
            // A coarser unit, such as milliseconds for microseconds, would end up in early 1970.
            if schema.is_none() && WIDE_SECONDS.contains(&time.seconds().saturating_mul(1000)) {
                return Err(Mismatch::UnknownUnit);
            }
            time.to_json(kind, allowed)
        }
        _ => Ok(Json::Integer(number)),
    }
}

/// Returns the integer that represents a `Date`, `Time` or `Timestamp` in Kafka Connect.
pub fn logical_units(schema: Option<&Schema>, ms: i64) -> i64 {
    if schema.is_some_and(|schema| schema.is(logical::DATE)) { ms.div_euclid(DAY_MS) } else { ms }
}

/// Converts a floating-point number.
pub fn float(
    kind: &ColumnType,
    number: impl Into<f64> + fmt::Display + Copy,
    allowed: Allowances,
) -> Result<Json, Mismatch> {
    let double: f64 = number.into();
    match kind {
        ColumnType::Decimal(scale) if double.is_finite() => {
            return decimal(kind, number.to_string(), allowed)
                .or_else(|mismatch| without_rounding_error(double, *scale).ok_or(mismatch));
        }
        ColumnType::Float32 => in_range((double as f32).is_finite() == double.is_finite())?,
        _ if kind.is_temporal() && !allowed.time_overflow => {
            in_range(seconds_range(kind).contains(&(double as i64)))?
        }
        _ => {}
    }
    Ok(Json::Double(double))
}

/// Rounds a double to `scale` places if that changes only its last bits, as for `0.1 + 0.2`.
fn without_rounding_error(number: f64, scale: i64) -> Option<Json> {
    let places = usize::from(u8::try_from(scale).ok()?);
    let rounded = format!("{number:.places$}");
    let error = (rounded.parse::<f64>().ok()? - number).abs();
    (error <= 4.0 * f64::EPSILON * number.abs()).then_some(Json::Number(rounded))
}

/// Converts a decimal number.
pub fn decimal(kind: &ColumnType, digits: String, allowed: Allowances) -> Result<Json, Mismatch> {
    // The server would store infinity, or wrap the number.
    let is_finite = || digits.parse().is_ok_and(f64::is_finite);
    in_range(matches!(kind, ColumnType::Text | ColumnType::Any) || is_finite())?;
    check_number(kind, &digits, allowed)?;
    Ok(if *kind == ColumnType::Text { Json::String(digits) } else { Json::Number(digits) })
}

/// Checks a string. Formats that are not recognized here are left to the server.
pub fn check_string(kind: &ColumnType, text: &str, allowed: Allowances) -> Result<(), Mismatch> {
    if (allowed.empty_strings && text.is_empty()) || (allowed.time_overflow && kind.is_temporal()) {
        return Ok(());
    }
    if !kind.is_temporal() {
        return check_number(kind, text, allowed);
    }
    let Some(date) = leading_date(text) else { return Ok(()) };
    if DateTime::from_ms(date.to_ms()) != date {
        return Err(Mismatch::InvalidDate);
    }
    let range = seconds_range(kind);
    let midnight = date.to_ms() / 1000;
    let is_well_inside =
        range.contains(&(midnight - DAY_SECONDS)) && range.contains(&(midnight + 2 * DAY_SECONDS));
    if is_well_inside || (allowed.all_years && range == WIDE_SECONDS) {
        return Ok(());
    }
    in_range(range.contains(&parse_instant(text).map_or(midnight, |ms| ms.div_euclid(1000))))
}

/// Checks a number that the server parses.
pub fn check_number(kind: &ColumnType, text: &str, allowed: Allowances) -> Result<(), Mismatch> {
    let approximate = || text.parse::<f64>().ok().filter(|number| number.is_finite());
    match kind {
        ColumnType::Integer(range) => in_range(match text.parse::<i128>() {
            Ok(number) => range.contains(&number),
            // The server rejects other strings, but wraps long numbers and reads "" as 0.
            Err(_) => {
                !text.trim_start_matches(['-', '+']).bytes().all(|byte| byte.is_ascii_digit())
            }
        }),
        ColumnType::WideInteger(bits) => {
            in_range(approximate().is_none_or(|number| number.abs() <= 2f64.powi(*bits)))
        }
        ColumnType::Decimal(scale) if decimal_places(text) > *scale => Err(Mismatch::Scale),
        ColumnType::Float32 | ColumnType::DateTime | ColumnType::DateTime64(_) => {
            approximate().map_or(Ok(()), |number| float(kind, number, allowed).map(drop))
        }
        _ => Ok(()),
    }
}

/// Discards the decimal places that a column lacks, as ClickHouse documents. Older servers reject
/// them instead.
pub fn truncated(kind: &ColumnType, digits: &str) -> Option<Json> {
    let ColumnType::Decimal(scale) = kind else { return None };
    let number = Decimal::parse(digits)?.with_scale((*scale).try_into().ok()?, Rounding::Down);
    Some(Json::Number(number.plain()))
}

/// Counts a number's decimal places, without trailing zeros.
fn decimal_places(text: &str) -> i64 {
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let places = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let zeros = digits
        .bytes()
        .rev()
        .filter(|byte| *byte != b'.')
        .position(|byte| (b'1'..=b'9').contains(&byte));
    zeros.map_or(0, |zeros| {
        places as i64 - zeros as i64 - exponent.parse::<i32>().map_or(0, i64::from)
    })
}

/// Reads `YYYY-MM-DD` at the start of a string, without validating it.
fn leading_date(text: &str) -> Option<DateTime> {
    let mut parts = text.get(..10)?.split(['-', '/']);
    let mut part = |length: usize| parts.next().filter(|part| part.len() == length)?.parse().ok();
    Some(DateTime { year: part(4)?, month: part(2)?, day: part(2)?, ms_of_day: 0 })
}

/// Returns the range of a date or time column, in seconds since 1970.
fn seconds_range(kind: &ColumnType) -> RangeInclusive<i64> {
    match kind {
        ColumnType::Date => 0..=(DAY_SECONDS << u16::BITS) - 1,
        ColumnType::DateTime => 0..=u32::MAX.into(),
        _ => WIDE_SECONDS,
    }
}

fn in_range(fits: bool) -> Result<(), Mismatch> {
    if fits { Ok(()) } else { Err(Mismatch::Range) }
}
