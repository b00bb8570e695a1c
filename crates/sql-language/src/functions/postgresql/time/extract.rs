//! `EXTRACT`, whose result is exact, and `DATE_PART`, whose result is a double.

use ottla_java::decimal::Decimal;

use super::{cast, is_finite, unsupported_unit};
use crate::datetime::calendar::{
    DAY_US, Date, HOUR_US, JULIAN_EPOCH, MINUTE_US, SECOND_US, iso_week, iso_weekday, iso_year,
    period, split,
};
use crate::datetime::{Field, Zone};
use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::interval::{Interval, MONTH_DAYS};
use crate::numeric;
use crate::types::SqlType;

/// The seconds in a year of 365.25 days.
const YEAR_SECONDS: i64 = 31_557_600;
const DAY_SECONDS: i64 = DAY_US / SECOND_US;

/// The value of a field. The variants keep the parts from which PostgreSQL computes a double.
enum Value {
    Whole(i64),
    /// The microseconds in a minute, counted in a unit that has `scale` fractional digits.
    Seconds {
        us: i64,
        scale: i32,
    },
    Epoch {
        us: i64,
    },
    IntervalEpoch(Interval),
    Julian {
        day: i64,
        time_us: i64,
    },
    Infinite {
        is_negative: bool,
    },
    /// A field of an infinite time that has no limit, such as its hour.
    Undefined,
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in ["TIMESTAMPTZ", "LOCAL_TIMESTAMP", "DATE", "LOCAL_TIME", "INTERVAL"] {
        functions.add_zoned("EXTRACT", &format!("UNIT, {kind}"), "NUMERIC", |a, zone| {
            read(string_arg(a, 0), &a[1], zone)?.exact()
        });
        functions.add_zoned("DATE_PART", &format!("STRING, {kind}"), "DOUBLE", |a, zone| {
            let source = match &a[1] {
                date @ Datum::Date(_) => &cast(date, &SqlType::LocalTimestamp, zone)?,
                other => other,
            };
            Ok(read(string_arg(a, 0), source, zone)?.approximate())
        });
    }
}

/// Returns the type of a field's values, unless their scale varies.
pub fn field_type(field: &str, source: Option<&SqlType>) -> Option<SqlType> {
    Some(match Field::from_name(field).ok()? {
        Field::Epoch | Field::Julian if source == Some(&SqlType::Date) => SqlType::Decimal(19, 0),
        Field::Julian => return None,
        Field::Epoch => SqlType::Decimal(22, 6),
        Field::Second => SqlType::Decimal(8, 6),
        Field::Milliseconds => SqlType::Decimal(8, 3),
        _ => SqlType::Decimal(12, 0),
    })
}

impl Value {
    fn exact(self) -> CallResult {
        Ok(Datum::Decimal(match self {
            Self::Whole(number) => Decimal::new(number, 0),
            Self::Seconds { us, scale } => Decimal::new(us, scale),
            Self::Epoch { us } => Decimal::new(us, 6),
            Self::IntervalEpoch(length) => {
                let seconds: i128 = calendar_seconds(length).into_iter().map(i128::from).sum();
                Decimal::new(seconds * i128::from(SECOND_US) + i128::from(length.us), 6)
            }
            Self::Julian { day, time_us } => {
                numeric::divide(&Decimal::new(time_us, 0), &Decimal::new(DAY_US, 0))?
                    .plus(&Decimal::new(day, 0))
            }
            Self::Infinite { .. } => {
                return Err("An infinite NUMERIC is not supported. Use DATE_PART.".to_owned());
            }
            Self::Undefined => return Ok(Datum::Null),
        }))
    }

    fn approximate(self) -> Datum {
        let seconds = |us: i64| (us / SECOND_US) as f64 + (us % SECOND_US) as f64 / 1e6;
        Datum::Double(match self {
            Self::Whole(number) => number as f64,
            Self::Seconds { us, scale } => {
                let fraction_us = us % SECOND_US;
                let unit_us = 10_f64.powi(scale);
                (us - fraction_us) as f64 / unit_us + fraction_us as f64 / unit_us
            }
            Self::Epoch { us } => us as f64 / 1e6,
            Self::IntervalEpoch(length) => calendar_seconds(length)
                .into_iter()
                .fold(length.us as f64 / 1e6, |sum, part| sum + part as f64),
            Self::Julian { day, time_us } => day as f64 + seconds(time_us) / DAY_SECONDS as f64,
            Self::Infinite { is_negative: true } => f64::NEG_INFINITY,
            Self::Infinite { is_negative: false } => f64::INFINITY,
            Self::Undefined => return Datum::Null,
        })
    }
}

/// Returns the seconds in an interval's years, in its remaining months and in its days.
fn calendar_seconds(length: Interval) -> [i64; 3] {
    let month_seconds = MONTH_DAYS * DAY_SECONDS;
    [
        length.months / 12 * YEAR_SECONDS,
        length.months % 12 * month_seconds,
        length.days * DAY_SECONDS,
    ]
}

fn read(name: &str, source: &Datum, zone: &Zone) -> Result<Value, String> {
    let field = Field::from_name(name)?;
    let number = integer_arg(std::slice::from_ref(source), 0);
    let value = match *source {
        Datum::Date(_) if !is_finite(source) => {
            of_date(field, 0).map(|_| of_infinity(field, number < 0))
        }
        _ if !is_finite(source) => Some(of_infinity(field, number < 0)),
        Datum::Date(_) => of_date(field, number),
        Datum::Interval(length) => of_interval(field, length),
        _ if field == Field::Epoch => Some(Value::Epoch { us: number }),
        Datum::LocalTime(_) => of_clock(field, number),
        Datum::Timestamptz(_) => {
            let local_us = zone.to_local(number)?;
            of_timestamp(field, local_us).or_else(|| of_offset(field, local_us - number))
        }
        _ => of_timestamp(field, number),
    };
    value.ok_or_else(|| unsupported_unit(name, source))
}

fn of_infinity(field: Field, is_negative: bool) -> Value {
    use Field::{Century, Decade, Epoch, IsoYear, Julian, Millennium, Year};
    match field {
        Year | Decade | Century | Millennium | IsoYear | Julian | Epoch => {
            Value::Infinite { is_negative }
        }
        _ => Value::Undefined,
    }
}

fn of_timestamp(field: Field, local_us: i64) -> Option<Value> {
    let (day, time_us) = split(local_us);
    if field == Field::Julian {
        return Some(Value::Julian { day: day + JULIAN_EPOCH, time_us });
    }
    of_clock(field, time_us).or_else(|| of_date(field, day))
}

fn of_date(field: Field, day: i64) -> Option<Value> {
    let date = Date::from_epoch_day(day);
    Some(Value::Whole(match field {
        Field::Day => date.day,
        Field::Week => iso_week(day),
        Field::Month => date.month,
        Field::Quarter => (date.month + 2) / 3,
        Field::Year => period(date.year, 1),
        Field::Decade => date.year.div_euclid(10),
        Field::Century => period(date.year, 100),
        Field::Millennium => period(date.year, 1000),
        Field::DayOfWeek => iso_weekday(day) % 7,
        Field::IsoDayOfWeek => iso_weekday(day),
        Field::DayOfYear => date.day_of_year(),
        Field::IsoYear => period(iso_year(day), 1),
        Field::Julian => day + JULIAN_EPOCH,
        Field::Epoch => day * DAY_SECONDS,
        _ => return None,
    }))
}

/// Returns a field of a time of day or of an interval's time.
fn of_clock(field: Field, time_us: i64) -> Option<Value> {
    let us = time_us % MINUTE_US;
    Some(match field {
        Field::Hour => Value::Whole(time_us / HOUR_US),
        Field::Minute => Value::Whole(time_us / MINUTE_US % 60),
        Field::Second => Value::Seconds { us, scale: 6 },
        Field::Milliseconds => Value::Seconds { us, scale: 3 },
        Field::Microseconds => Value::Whole(us),
        _ => return None,
    })
}

fn of_offset(field: Field, offset_us: i64) -> Option<Value> {
    match field {
        Field::Timezone => Some(Value::Whole(offset_us / SECOND_US)),
        Field::TimezoneHour => of_clock(Field::Hour, offset_us),
        Field::TimezoneMinute => of_clock(Field::Minute, offset_us),
        _ => None,
    }
}

fn of_interval(field: Field, length: Interval) -> Option<Value> {
    Some(Value::Whole(match field {
        Field::Millennium => length.months / 12_000,
        Field::Century => length.months / 1200,
        Field::Decade => length.months / 120,
        Field::Year => length.months / 12,
        Field::Quarter => length.months % 12 / 3 + 1,
        Field::Month => length.months % 12,
        Field::Day => length.days,
        Field::Epoch => return Some(Value::IntervalEpoch(length)),
        _ => return of_clock(field, length.us),
    }))
}
