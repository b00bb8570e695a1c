//! Formats a timestamp or an interval with a template.

use std::fmt::Write as _;

use ottla_java::date_pattern::{MONTHS, WEEKDAYS};

use super::{Case, Part, Pattern, Placeholder, ROMAN_MONTHS, Template};
use crate::datetime::Zone;
use crate::datetime::calendar::{
    Date, HOUR_US, JULIAN_EPOCH, MINUTE_US, SECOND_US, iso_week, iso_weekday, iso_year,
    iso_year_start, period, split, year_of_era,
};
use crate::interval::{Interval, MONTH_DAYS};

/// The length to which the full names of months and weekdays are padded.
const NAME_WIDTH: usize = 9;
const ROMAN_WIDTH: usize = 4;

/// The value to format. The fields of an interval can be zero or negative.
pub struct Subject<'z> {
    date: Date,
    /// `None` for an interval.
    epoch_day: Option<i64>,
    time_us: i64,
    offset_us: i64,
    /// The zone and the instant of a `timestamptz`.
    instant: Option<(&'z Zone, i64)>,
}

/// The text of a pattern, before its modifiers are applied.
enum Output {
    /// A number and its width, which includes a minus sign.
    Number(i64, usize),
    /// A number that `FM` does not affect.
    Digits(i64, usize),
    /// A word, which takes the case of its keyword, and its width.
    Word(&'static str, usize),
    Text(String),
}

impl Template {
    pub fn format(&self, subject: &Subject<'_>) -> Result<String, String> {
        let mut text = String::new();
        for part in &self.parts {
            match part {
                Part::Placeholder(placeholder) => {
                    let output = subject.output(placeholder).ok_or_else(|| {
                        let keyword = placeholder.keyword;
                        format!("invalid format specification for an interval value: {keyword}")
                    })?;
                    write_output(&mut text, output, placeholder)
                        .expect("a string accepts all text");
                }
                Part::Separator(character) | Part::Text(character) => text.push(*character),
                Part::FixedFormat => {}
            }
        }
        Ok(text)
    }
}

impl<'z> Subject<'z> {
    pub fn from_local(local_us: i64) -> Self {
        let (day, time_us) = split(local_us);
        let date = Date::from_epoch_day(day);
        Self { date, epoch_day: Some(day), time_us, offset_us: 0, instant: None }
    }

    pub fn from_instant(instant_us: i64, zone: &'z Zone) -> Result<Self, String> {
        let local_us = zone.to_local(instant_us)?;
        let instant = Some((zone, instant_us));
        Ok(Self { offset_us: local_us - instant_us, instant, ..Self::from_local(local_us) })
    }

    pub fn from_interval(length: Interval) -> Self {
        let date = Date { year: length.months / 12, month: length.months % 12, day: length.days };
        Self { date, epoch_day: None, time_us: length.us, offset_us: 0, instant: None }
    }

    /// Returns `None` for an interval if the pattern needs a calendar date.
    fn output(&self, placeholder: &Placeholder) -> Option<Output> {
        let Date { year, month, day } = self.date;
        let is_interval = self.epoch_day.is_none();
        let shown_year = if is_interval { year } else { year_of_era(year) };
        let day_of_year = || match self.epoch_day {
            Some(_) => self.date.day_of_year(),
            None => (year * 12 + month) * MONTH_DAYS + day,
        };
        let hour = self.time_us / HOUR_US;
        let fraction_us = self.time_us % SECOND_US;
        Some(match placeholder.pattern {
            Pattern::Century => signed(if is_interval { year / 100 } else { period(year, 100) }, 2),
            Pattern::Year(digits) => last_digits(shown_year, digits),
            Pattern::YearWithComma => {
                let text = format!("{},{:03}", shown_year / 1000, shown_year % 1000);
                Output::Text(text + &ordinal_suffix(shown_year % 1000, placeholder))
            }
            Pattern::Quarter if month == 0 => Output::Word("", 0),
            Pattern::Quarter => Output::Number((month - 1) / 3 + 1, 1),
            Pattern::Month => signed(month, 2),
            Pattern::RomanMonth => roman_month(year, month),
            Pattern::Week => Output::Number((day_of_year() - 1) / 7 + 1, 2),
            Pattern::WeekOfMonth => Output::Number((day - 1) / 7 + 1, 1),
            Pattern::DayOfYear => Output::Number(day_of_year(), 3),
            Pattern::Day => Output::Number(day, 2),
            Pattern::Hour => signed(hour, 2),
            Pattern::ClockHour => {
                let width = 2 + usize::from(hour < 0);
                Output::Number(if hour % 12 == 0 { 12 } else { hour % 12 }, width)
            }
            Pattern::Meridiem(names) => Output::Word(names[usize::from(hour % 24 >= 12)], 0),
            Pattern::Minute => signed(self.time_us / MINUTE_US % 60, 2),
            Pattern::Second => signed(self.time_us / SECOND_US % 60, 2),
            Pattern::SecondOfDay => Output::Number(self.time_us / SECOND_US, 1),
            Pattern::Milliseconds => Output::Digits(fraction_us / 1000, 3),
            Pattern::Microseconds => Output::Digits(fraction_us, 6),
            Pattern::Fraction(digits) => {
                Output::Digits(fraction_us / 10_i64.pow(6 - digits as u32), digits)
            }
            _ => self.calendar_output(placeholder, self.epoch_day?),
        })
    }

    fn calendar_output(&self, placeholder: &Placeholder, day: i64) -> Output {
        let name = |name: &'static str, is_short| match (is_short, placeholder.is_translated) {
            (true, _) => Output::Word(&name[..3], 0),
            (false, true) => Output::Word(name, 0),
            (false, false) => Output::Word(name, NAME_WIDTH),
        };
        match placeholder.pattern {
            Pattern::IsoYear(digits) => last_digits(year_of_era(iso_year(day)), digits),
            Pattern::Era(names) => Output::Word(names[usize::from(self.date.year <= 0)], 0),
            Pattern::MonthName { is_short } => name(MONTHS[self.date.month as usize - 1], is_short),
            Pattern::IsoWeek => Output::Number(iso_week(day), 2),
            Pattern::Julian => Output::Number(day + JULIAN_EPOCH, 1),
            Pattern::IsoDayOfYear => Output::Number(day - iso_year_start(iso_year(day)) + 1, 3),
            Pattern::Weekday => Output::Number(iso_weekday(day) % 7 + 1, 1),
            Pattern::IsoWeekday => Output::Number(iso_weekday(day), 1),
            Pattern::WeekdayName { is_short } => {
                name(WEEKDAYS[iso_weekday(day) as usize % 7], is_short)
            }
            _ => Output::Text(self.zone_text(placeholder)),
        }
    }

    fn zone_text(&self, placeholder: &Placeholder) -> String {
        let sign = if self.offset_us < 0 { '-' } else { '+' };
        let hours = self.offset_us.abs() / HOUR_US;
        let minutes = self.offset_us.abs() / MINUTE_US % 60;
        let width = if placeholder.is_fill_mode { 1 } else { 2 };
        match placeholder.pattern {
            Pattern::OffsetHours => format!("{sign}{hours:02}"),
            Pattern::OffsetMinutes => format!("{minutes:02}"),
            Pattern::Offset if self.offset_us % HOUR_US == 0 => format!("{sign}{hours:0width$}"),
            Pattern::Offset => format!("{sign}{hours:0width$}:{minutes:02}"),
            _ => {
                let name = self.instant.map(|(zone, instant_us)| zone.abbreviation(instant_us));
                let name = name.unwrap_or_default();
                if placeholder.case == Case::Lower { name.to_ascii_lowercase() } else { name }
            }
        }
    }
}

/// Returns a number that has this many digits after its sign.
fn signed(number: i64, digits: usize) -> Output {
    Output::Number(number, digits + usize::from(number < 0))
}

fn last_digits(year: i64, digits: usize) -> Output {
    match digits {
        1 => Output::Number(year % 10, 1),
        4 => signed(year, 4),
        _ => Output::Number(year % 10_i64.pow(digits as u32), digits + usize::from(year < 0)),
    }
}

/// Returns the month in Roman numerals. A negative interval counts back from December.
fn roman_month(year: i64, month: i64) -> Output {
    let month = match month {
        0 if year == 0 => return Output::Word("", 0),
        0 if year > 0 => 12,
        0 => 1,
        ..0 => 13 + month,
        _ => month,
    };
    Output::Word(ROMAN_MONTHS[month as usize - 1], ROMAN_WIDTH)
}

fn write_output(text: &mut String, output: Output, placeholder: &Placeholder) -> std::fmt::Result {
    let padded = |width| if placeholder.is_fill_mode { 0 } else { width };
    match output {
        Output::Number(number, width) => {
            write_output(text, Output::Digits(number, padded(width)), placeholder)
        }
        Output::Digits(number, width) => {
            write!(text, "{number:0width$}{}", ordinal_suffix(number, placeholder))
        }
        Output::Word(word, width) => {
            write!(text, "{:1$}", in_case(word, placeholder.case), padded(width))
        }
        Output::Text(plain) => text.write_str(&plain),
    }
}

fn ordinal_suffix(number: i64, placeholder: &Placeholder) -> String {
    let suffix = match (number.abs() / 10 % 10, number.abs() % 10) {
        (1, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    };
    placeholder.ordinal.map(|case| in_case(suffix, case)).unwrap_or_default()
}

fn in_case(word: &str, case: Case) -> String {
    match case {
        Case::Upper => word.to_ascii_uppercase(),
        Case::Lower => word.to_ascii_lowercase(),
        Case::Capitalized => word.to_owned(),
    }
}
