//! Reads intervals in the notations of PostgreSQL, the SQL standard and ISO 8601.

use super::{Interval, MONTH_DAYS, Unit, whole};
use crate::datetime::Field;
use crate::datetime::calendar::DAY_US;
use crate::datetime::tokens::{
    Clock, InputError, InputResult, Token, number, split_fraction, split_while, tokenize,
};

/// The units that a time such as `04:05:06` sets. Seconds with a fraction set the last three.
const CLOCK_UNITS: [Unit; 5] =
    [Unit::HOUR, Unit::MINUTE, Unit::SECOND, Unit::Microseconds(1000), Unit::Microseconds(1)];

impl Interval {
    /// Parses text such as `1 day 2 hours`, `1 02:03:04`, `1-6` or `P1DT2H`.
    pub fn parse(text: &str) -> Option<Self> {
        read(text, None, Unit::SECOND).ok()
    }

    /// Like [`parse`](Self::parse), but returns PostgreSQL's message for invalid text.
    pub fn from_text(text: &str) -> Result<Self, String> {
        read(text, None, Unit::SECOND).map_err(|error| error.message("interval", text))
    }

    /// Parses the text of `INTERVAL 'text' [first TO] last`. A number without a unit counts `last`,
    /// and smaller fields are dropped.
    pub fn parse_qualified(text: &str, first: Option<Unit>, last: Unit) -> Option<Self> {
        Some(read(text, first, last).ok()?.truncated(last))
    }
}

fn read(text: &str, first: Option<Unit>, last: Unit) -> InputResult<Interval> {
    match text.strip_prefix('P') {
        Some(fields) => read_iso(fields),
        None => read_words(&text.to_ascii_lowercase(), first, last),
    }
}

/// A number of some unit. Both parts have the same sign.
#[derive(Clone, Copy)]
struct Count {
    whole: i128,
    fraction: f64,
}

impl Count {
    fn parse(is_negative: bool, text: &str) -> InputResult<Self> {
        let (digits, fraction) = split_fraction(text)?;
        let whole = if digits.is_empty() && fraction.is_some() { 0 } else { digits_value(digits)? };
        let sign = if is_negative { -1 } else { 1 };
        Ok(Self {
            whole: i128::from(sign) * whole,
            fraction: f64::from(sign) * fraction.unwrap_or(0.0),
        })
    }

    /// Returns the interval of this many units. A fraction of a year is rounded to months, and
    /// other fractions carry over to days and microseconds.
    fn of(self, unit: Unit) -> InputResult<Interval> {
        let times = |factor: u32| {
            i64::try_from(self.whole * i128::from(factor)).map_err(|_| InputError::FieldOutOfRange)
        };
        let from_days = |days: f64| Interval {
            months: 0,
            days: days as i64,
            us: round_half_down(days.fract() * DAY_US as f64),
        };
        let zero = Interval::default();
        let (whole, fraction) = match unit {
            Unit::MONTH => (
                Interval { months: times(1)?, ..zero },
                from_days(self.fraction * MONTH_DAYS as f64),
            ),
            Unit::Months(factor) => {
                let months = (self.fraction * f64::from(factor)).round_ties_even() as i64;
                (Interval { months: times(factor)?, ..zero }, Interval { months, ..zero })
            }
            Unit::Days(factor) => (
                Interval { days: times(factor)?, ..zero },
                from_days(self.fraction * f64::from(factor)),
            ),
            Unit::Microseconds(factor) => {
                let us = round_half_down(self.fraction * f64::from(factor));
                (Interval { us: times(factor)?, ..zero }, Interval { us, ..zero })
            }
        };
        add(whole, fraction)
    }
}

/// Reads digits whose negation can be the lowest 64-bit integer.
fn digits_value(digits: &str) -> InputResult<i128> {
    digits.parse::<u64>().map(i128::from).or_else(|_| number(digits).map(i128::from))
}

fn round_half_down(number: f64) -> i64 {
    (if number.fract().abs() > 0.5 { number.round() } else { number }) as i64
}

fn add(left: Interval, right: Interval) -> InputResult<Interval> {
    left.plus(right).ok_or(InputError::FieldOutOfRange)
}

/// Reads the tokens from right to left, because the meaning of a number depends on what follows it.
fn read_words(text: &str, first: Option<Unit>, last: Unit) -> InputResult<Interval> {
    let mut tokens = tokenize(text)?;
    let is_ago = tokens.pop_if(|token| *token == Token::Word("ago")).is_some();
    let mut sum = Interval::default();
    let mut used_units = Vec::new();
    let mut implied_unit = (!is_ago).then_some(last);
    while let Some(mut token) = tokens.pop() {
        if let Token::Word(name) = token {
            implied_unit = Some(unit_named(name)?);
            token = tokens.pop().ok_or(InputError::Syntax)?;
        }
        let (is_negative, text) = match token {
            Token::Number(text) | Token::Clock(text) | Token::Compound(text) => (false, text),
            Token::Signed { is_negative, digits } => (is_negative, digits),
            Token::Word(_) => return Err(InputError::Syntax),
        };
        let (part, units) = if text.contains(':') {
            // PostgreSQL would discard the fraction of a day that follows the time.
            if sum.us != 0 {
                return Err(InputError::Syntax);
            }
            let prefers_seconds = first == Some(Unit::MINUTE) && last == Unit::SECOND;
            (read_clock(is_negative, text, prefers_seconds)?, &CLOCK_UNITS[..])
        } else if let Some((years, months)) = text.split_once('-') {
            implied_unit = Some(Unit::MONTH);
            (read_years_and_months(is_negative, years, months)?, &[Unit::MONTH][..])
        } else {
            let unit = implied_unit.ok_or(InputError::Syntax)?;
            let count = Count::parse(is_negative, text)?;
            let has_subseconds = unit == Unit::SECOND && count.fraction != 0.0;
            (count.of(unit)?, if has_subseconds { &CLOCK_UNITS[2..] } else { &[unit][..] })
        };
        if units.iter().any(|unit| used_units.contains(unit)) {
            return Err(InputError::Syntax);
        }
        used_units.extend_from_slice(units);
        sum = add(sum, part)?;
        if units[0] == Unit::HOUR {
            implied_unit = Some(Unit::DAY);
        }
    }
    if used_units.is_empty() {
        return Err(InputError::Syntax);
    }
    if is_ago { Interval::default().minus(sum).ok_or(InputError::FieldOutOfRange) } else { Ok(sum) }
}

fn unit_named(name: &str) -> InputResult<Unit> {
    Ok(match Field::from_name(name) {
        Ok(Field::Microseconds) => Unit::Microseconds(1),
        Ok(Field::Milliseconds) => Unit::Microseconds(1000),
        Ok(Field::Second) => Unit::SECOND,
        Ok(Field::Minute) => Unit::MINUTE,
        Ok(Field::Hour) => Unit::HOUR,
        Ok(Field::Day) => Unit::DAY,
        Ok(Field::Week) => Unit::WEEK,
        Ok(Field::Month) => Unit::MONTH,
        Ok(Field::Year) => Unit::YEAR,
        Ok(Field::Decade) => Unit::Months(120),
        Ok(Field::Century) => Unit::Months(1200),
        Ok(Field::Millennium) => Unit::Months(12_000),
        _ => return Err(InputError::Syntax),
    })
}

fn read_clock(is_negative: bool, text: &str, prefers_seconds: bool) -> InputResult<Interval> {
    let Clock { hours, minutes, seconds_us } = Clock::parse(text, prefers_seconds)?;
    let length_us =
        (i128::from(hours) * 60 + i128::from(minutes)) * 60_000_000 + i128::from(seconds_us);
    let whole = if is_negative { -length_us } else { length_us };
    Count { whole, fraction: 0.0 }.of(Unit::Microseconds(1))
}

fn read_years_and_months(is_negative: bool, years: &str, months: &str) -> InputResult<Interval> {
    let years = i128::from(number(years)?);
    let months = i128::from(number(months)?);
    if months >= 12 {
        return Err(InputError::FieldOutOfRange);
    }
    let total = years * 12 + months;
    Count { whole: if is_negative { -total } else { total }, fraction: 0.0 }.of(Unit::MONTH)
}

/// Reads the text after the `P` of `P1Y2M3DT4H5M6S` or `P0001-02-03T04:05:06`.
fn read_iso(text: &str) -> InputResult<Interval> {
    if text.is_empty() {
        return Err(InputError::Syntax);
    }
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let date_units = [("Y", Unit::YEAR), ("M", Unit::MONTH), ("D", Unit::DAY), ("W", Unit::WEEK)];
    let time_units = [("H", Unit::HOUR), ("M", Unit::MINUTE), ("S", Unit::SECOND)];
    add(read_iso_part(date, &date_units, '-', 8)?, read_iso_part(time, &time_units, ':', 6)?)
}

/// Reads the date or the time. Without designators, it has up to three fields with a separator, or
/// exactly `compact_length` digits.
fn read_iso_part(
    text: &str,
    units: &[(&str, Unit)],
    separator: char,
    compact_length: usize,
) -> InputResult<Interval> {
    let mut fields = Vec::new();
    if text.is_empty() || text.ends_with(|last: char| last.is_ascii_uppercase()) {
        let mut rest = text;
        while !rest.is_empty() {
            let (count, after) = split_while(rest, |next| !next.is_ascii_uppercase());
            let found = units.iter().find(|(designator, _)| after.starts_with(designator));
            fields.push((count, found.ok_or(InputError::Syntax)?.1));
            rest = &after[1..];
        }
    } else {
        let leading_digits =
            split_while(text.trim_start_matches('-'), |next| next.is_ascii_digit()).0;
        let counts: Vec<_> = if leading_digits.len() != compact_length {
            text.split(separator).collect()
        } else if leading_digits == text {
            let (first, rest) = text.split_at(compact_length - 4);
            vec![first, &rest[..2], &rest[2..]]
        } else {
            return Err(InputError::Syntax);
        };
        if counts.len() > 3 {
            return Err(InputError::Syntax);
        }
        fields.extend(counts.into_iter().zip(units.iter().map(|(_, unit)| *unit)));
    }
    fields
        .into_iter()
        .try_fold(Interval::default(), |sum, (count, unit)| add(sum, iso_count(count)?.of(unit)?))
}

fn iso_count(text: &str) -> InputResult<Count> {
    let is_number = text.starts_with(|first| matches!(first, '0'..='9' | '-' | '.'));
    let value = text.parse::<f64>().ok().filter(|_| is_number).ok_or(InputError::Syntax)?;
    // A double does not hold every larger integer exactly.
    let whole = whole(value).filter(|_| value.abs() <= 1e15).ok_or(InputError::FieldOutOfRange)?;
    Ok(Count { whole: whole.into(), fraction: value.fract() })
}
