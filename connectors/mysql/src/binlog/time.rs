//! The binary formats of dates and times.

use ottla_java::calendar;

use crate::client::cursor::{Cursor, Malformed};

pub(super) const SECOND_US: i64 = 1_000_000;
const DAY_US: i64 = 86_400 * SECOND_US;

/// A `DATE`. Any part may be zero, and the day may not exist in its month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Date {
    pub year: u16,
    pub month: u8,
    pub day: u8,
}

/// A `DATETIME`, which has no zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DateTime {
    pub date: Date,
    /// Microseconds since midnight.
    pub time_us: i64,
}

impl Date {
    /// `0000-00-00`, the server's placeholder for a missing date.
    pub const ZERO: Date = Date { year: 0, month: 0, day: 0 };

    /// Returns true if the calendar has this date.
    pub fn exists(self) -> bool {
        self.year != 0
            && (1..=12).contains(&self.month)
            && (1..=calendar::days_in_month(self.year.into(), self.month.into()))
                .contains(&self.day.into())
    }

    /// Parses a date from a result set, such as `2026-12-31`.
    pub fn parse(text: &[u8]) -> Option<Date> {
        let [_, _, _, _, b'-', _, _, b'-', _, _] = text else { return None };
        let year = digits(&text[..4])?;
        let month = digits(&text[5..7])?;
        let day = digits(&text[8..])?;
        Some(Date { year: year as u16, month: month as u8, day: day as u8 })
    }

    /// Returns the days since the Unix epoch, or `None` if any part is zero. Days past the end of a
    /// month roll over.
    pub fn days(self) -> Option<i32> {
        let is_whole = self.year != 0 && self.month != 0 && self.day != 0;
        is_whole
            .then(|| calendar::days(self.year.into(), self.month.into(), self.day.into()) as i32)
    }

    pub(super) fn read(cursor: &mut Cursor<'_>) -> Result<Date, Malformed> {
        let bits = cursor.number(3)?;
        Ok(Date {
            year: (bits >> 9) as u16,
            month: ((bits >> 5) & 15) as u8,
            day: (bits & 31) as u8,
        })
    }
}

impl DateTime {
    /// Parses a value from a result set, such as `2026-12-31 23:59:59.123`.
    pub fn parse(text: &[u8]) -> Option<DateTime> {
        let (date, time) = text.split_at_checked(10)?;
        let [b' ', _, _, b':', _, _, b':', _, _, fraction @ ..] = time else { return None };
        let fraction_us = match fraction {
            [] => 0,
            [b'.', rest @ ..] if rest.len() <= 6 => {
                digits(rest)? * 10u64.pow(6 - rest.len() as u32)
            }
            _ => return None,
        };
        let whole_us = clock_us(digits(&time[1..3])?, digits(&time[4..6])?, digits(&time[7..9])?);
        Some(DateTime { date: Date::parse(date)?, time_us: whole_us + fraction_us as i64 })
    }

    /// Returns the microseconds since the Unix epoch, assuming UTC, or `None` if any part of the
    /// date is zero.
    pub fn epoch_us(self) -> Option<i64> {
        Some(i64::from(self.date.days()?) * DAY_US + self.time_us)
    }

    pub(super) fn read(cursor: &mut Cursor<'_>, scale: u8) -> Result<DateTime, Malformed> {
        let bits = cursor.big_endian(5)? & 0x7f_ffff_ffff;
        Ok(DateTime::from_bits(bits, read_fraction(cursor, scale)?))
    }

    /// Reads the format used before MySQL 5.6: the decimal number `YYYYMMDDhhmmss`.
    pub(super) fn read_old(cursor: &mut Cursor<'_>) -> Result<DateTime, Malformed> {
        let number = cursor.u64()?;
        let days = number / 1_000_000;
        let year = days / 10_000;
        let month = days / 100 % 100;
        let day = days % 100;
        if year > 9999 || month > 12 || day > 31 {
            return Err(Malformed);
        }
        let date = Date { year: year as u16, month: month as u8, day: day as u8 };
        Ok(DateTime { date, time_us: decimal_clock_us(number % 1_000_000) })
    }

    /// Unpacks 17 bits for the year and month, 5 for the day, and 17 for the time of day.
    pub(super) fn from_bits(bits: u64, fraction_us: i64) -> DateTime {
        let months = bits >> 22;
        let day = (bits >> 17) & 31;
        let date = Date { year: (months / 13) as u16, month: (months % 13) as u8, day: day as u8 };
        DateTime { date, time_us: binary_clock_us(bits & 0x1_ffff) + fraction_us }
    }
}

/// Reads a `TIME`, which ranges from -838 to 838 hours, in microseconds.
pub(super) fn read_time(cursor: &mut Cursor<'_>, scale: u8) -> Result<i64, Malformed> {
    let (size, unit_us) = fraction_form(scale)?;
    // The whole and fractional parts form one signed number, biased by half its range.
    let number = cursor.big_endian(3 + size)? as i64 - (0x80_0000 << (8 * size));
    let whole = number.abs() >> (8 * size);
    let fraction = number.abs() & ((1 << (8 * size)) - 1);
    Ok(number.signum() * (binary_clock_us(whole as u64) + fraction * unit_us))
}

/// Reads a `TIME` in the format used before MySQL 5.6 (the signed decimal number `hhmmss`), and
/// returns microseconds.
pub(super) fn read_old_time(cursor: &mut Cursor<'_>) -> Result<i64, Malformed> {
    let number = ((cursor.number(3)? << 40) as i64) >> 40;
    Ok(number.signum() * decimal_clock_us(number.unsigned_abs()))
}

/// Reads a `TIMESTAMP` in microseconds since the Unix epoch.
pub(super) fn read_timestamp(cursor: &mut Cursor<'_>, scale: u8) -> Result<i64, Malformed> {
    Ok(cursor.big_endian(4)? as i64 * SECOND_US + read_fraction(cursor, scale)?)
}

fn read_fraction(cursor: &mut Cursor<'_>, scale: u8) -> Result<i64, Malformed> {
    let (size, unit_us) = fraction_form(scale)?;
    Ok(cursor.big_endian(size)? as i64 * unit_us)
}

/// Returns the size in bytes and the unit in microseconds of a fraction with `scale` digits.
fn fraction_form(scale: u8) -> Result<(usize, i64), Malformed> {
    match scale {
        0 => Ok((0, 0)),
        1 | 2 => Ok((1, 10_000)),
        3 | 4 => Ok((2, 100)),
        5 | 6 => Ok((3, 1)),
        _ => Err(Malformed),
    }
}

/// Unpacks 10 bits for the hours and 6 bits each for the minutes and seconds.
pub(super) fn binary_clock_us(bits: u64) -> i64 {
    clock_us((bits >> 12) & 0x3ff, (bits >> 6) & 63, bits & 63)
}

fn decimal_clock_us(number: u64) -> i64 {
    clock_us(number / 10_000, number / 100 % 100, number % 100)
}

fn clock_us(hours: u64, minutes: u64, seconds: u64) -> i64 {
    (hours * 3600 + minutes * 60 + seconds) as i64 * SECOND_US
}

/// Parses a number of up to six digits.
fn digits(text: &[u8]) -> Option<u64> {
    text.iter().try_fold(0, |number: u64, digit| {
        digit.is_ascii_digit().then(|| number * 10 + u64::from(digit - b'0'))
    })
}
