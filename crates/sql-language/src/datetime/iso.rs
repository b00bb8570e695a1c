//! Reads the usual form of ISO 8601 without allocating.

use super::calendar::{Date, HOUR_US, MINUTE_US, SECOND_US};
use super::tokens::OFFSET_HOURS_MAX;

/// A date such as `2026-01-02`, or a timestamp such as `2026-01-02T03:04:05.678+01:00`.
pub struct IsoTimestamp {
    pub day: i64,
    pub time_us: i64,
    /// The offset east of UTC.
    pub offset_us: Option<i64>,
    /// False if digits of the fraction were dropped that are not zero.
    pub is_exact: bool,
    /// True if the year is 0000 or has a sign.
    pub has_expanded_year: bool,
}

impl IsoTimestamp {
    pub fn parse(text: &str) -> Option<Self> {
        let mut cursor = Cursor(text.as_bytes());
        let sign = cursor.sign();
        let year = match sign {
            Some(sign) => sign * cursor.digits(cursor.digit_count().clamp(4, 6))?,
            None => cursor.digits(4)?,
        };
        let day = Date::new(year, cursor.field(b'-', 12)?, cursor.field(b'-', 31)?)?.epoch_day();
        let has_expanded_year = sign.is_some() || year == 0;
        let mut parsed =
            Self { day, time_us: 0, offset_us: None, is_exact: true, has_expanded_year };
        if cursor.eat(b'T') || cursor.eat(b' ') || cursor.eat(b't') {
            let hour = cursor.digits(2).filter(|hour| *hour < 24)?;
            parsed.time_us = hour * HOUR_US
                + cursor.field(b':', 59)? * MINUTE_US
                + cursor.field(b':', 59)? * SECOND_US;
            if cursor.eat(b'.') {
                let (fraction_us, is_exact) = cursor.fraction()?;
                parsed.time_us += fraction_us;
                parsed.is_exact = is_exact;
            }
            if !cursor.0.is_empty() {
                parsed.offset_us = Some(cursor.offset_us()?);
            }
        }
        cursor.0.is_empty().then_some(parsed)
    }

    /// Returns true if PostgreSQL reads the same value from the text.
    pub fn is_postgresql_notation(&self) -> bool {
        self.is_exact && !self.has_expanded_year
    }
}

/// The bytes that have not been read.
struct Cursor<'t>(&'t [u8]);

impl Cursor<'_> {
    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.0.first() == Some(&byte);
        if is_next {
            self.0 = &self.0[1..];
        }
        is_next
    }

    fn sign(&mut self) -> Option<i64> {
        if self.eat(b'-') { Some(-1) } else { self.eat(b'+').then_some(1) }
    }

    fn digit_count(&self) -> usize {
        self.0.iter().take_while(|byte| byte.is_ascii_digit()).count()
    }

    fn digits(&mut self, count: usize) -> Option<i64> {
        self.0.split_off(..count)?.iter().try_fold(0, |value, byte| {
            byte.is_ascii_digit().then(|| value * 10 + i64::from(byte - b'0'))
        })
    }

    /// Reads a separator and two digits.
    fn field(&mut self, separator: u8, max: i64) -> Option<i64> {
        self.eat(separator).then(|| self.digits(2))?.filter(|value| *value <= max)
    }

    /// Returns the microseconds, and whether all further digits are zero.
    fn fraction(&mut self) -> Option<(i64, bool)> {
        let count = self.digit_count();
        let kept = count.clamp(1, 6);
        let fraction_us = self.digits(kept)? * 10_i64.pow(6 - kept as u32);
        let dropped = self.0.split_off(..count - kept)?;
        Some((fraction_us, dropped.iter().all(|byte| *byte == b'0')))
    }

    fn offset_us(&mut self) -> Option<i64> {
        if self.eat(b'Z') || self.eat(b'z') {
            return Some(0);
        }
        let sign = self.sign()?;
        let hours = self.digits(2).filter(|hours| *hours <= OFFSET_HOURS_MAX)?;
        let minutes = if self.0.is_empty() { 0 } else { self.field(b':', 59)? };
        Some(sign * (hours * HOUR_US + minutes * MINUTE_US))
    }
}
