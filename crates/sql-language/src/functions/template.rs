//! PostgreSQL's templates for formatting and parsing times, such as `YYYY-MM-DD HH24:MI:SS`.

use std::fmt::Write as _;

use ottla_java::calendar::{DateTime, days, days_in_month};
use ottla_java::date_pattern::{MONTHS, WEEKDAYS};

use crate::time::DAY;

/// The length to which the full names of months and weekdays are padded.
const NAME_WIDTH: usize = 9;
/// The length of an abbreviated name.
const ABBREVIATION_LENGTH: usize = 3;

/// Each keyword, its field and its number of digits. A keyword precedes those that it starts with.
const KEYWORDS: [(&str, Field, usize); 28] = [
    ("HH24", Field::Hour, 2),
    ("HH12", Field::ClockHour, 2),
    ("HH", Field::ClockHour, 2),
    ("MI", Field::Minute, 2),
    ("SS", Field::Second, 2),
    ("MS", Field::Fraction, 3),
    ("US", Field::Fraction, 6),
    ("FF3", Field::Fraction, 3),
    ("FF6", Field::Fraction, 6),
    ("AM", Field::Meridiem, 0),
    ("PM", Field::Meridiem, 0),
    ("YYYY", Field::Year, 4),
    ("YY", Field::Year, 2),
    ("IYYY", Field::IsoYear, 4),
    ("IW", Field::IsoWeek, 2),
    ("ID", Field::IsoWeekday, 1),
    ("MONTH", Field::MonthName, NAME_WIDTH),
    ("MON", Field::MonthName, ABBREVIATION_LENGTH),
    ("MM", Field::Month, 2),
    ("DAY", Field::WeekdayName, NAME_WIDTH),
    ("DY", Field::WeekdayName, ABBREVIATION_LENGTH),
    ("DDD", Field::DayOfYear, 3),
    ("DD", Field::Day, 2),
    ("D", Field::Weekday, 1),
    ("Q", Field::Quarter, 1),
    ("WW", Field::Week, 2),
    ("TZH", Field::OffsetHours, 2),
    ("TZM", Field::OffsetMinutes, 2),
];
/// Text that starts with one of these has a meaning in PostgreSQL that is not implemented.
const UNSUPPORTED: [&str; 22] = [
    "SSSS", "YYY", "Y", "IDDD", "I", "FF", "FX", "TM", "TZ", "TH", "OF", "CC", "RM", "J", "W",
    "AD", "BC", "A.", "B.", "P.", "SP", "FM",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    Year,
    IsoYear,
    Quarter,
    Month,
    MonthName,
    Week,
    IsoWeek,
    DayOfYear,
    Day,
    /// Counts from Sunday, which is 1.
    Weekday,
    IsoWeekday,
    WeekdayName,
    Hour,
    /// From 1 to 12.
    ClockHour,
    Meridiem,
    Minute,
    Second,
    Fraction,
    OffsetHours,
    OffsetMinutes,
}

enum Part<'t> {
    Text(&'t str),
    Field {
        field: Field,
        width: usize,
        /// The keyword as it was written, whose case is that of a name.
        keyword: &'t str,
        /// False after the prefix `FM`.
        is_padded: bool,
    },
}

/// A parsed template.
pub(super) struct Template<'t> {
    source: &'t str,
    parts: Vec<Part<'t>>,
}

impl<'t> Template<'t> {
    pub fn new(source: &'t str) -> Result<Self, String> {
        let is_numeric =
            |character: char| "09.,$%+- DEFGILMNPRSV".contains(character.to_ascii_uppercase());
        if source.contains(['0', '9']) && source.chars().all(is_numeric) {
            return Err(format!(
                "The template '{source}' is for numbers, but only times are supported. To format a number, cast it to a DECIMAL."
            ));
        }
        let mut parts = Vec::new();
        let mut rest = source;
        while let Some(first) = rest.chars().next() {
            let is_padded = !starts_with(rest, "FM");
            let text = if is_padded { rest } else { &rest[2..] };
            let keyword = KEYWORDS.iter().find(|(keyword, ..)| starts_with(text, keyword));
            let length = keyword.map_or(0, |(keyword, ..)| keyword.len());
            if let Some(other) =
                UNSUPPORTED.iter().find(|other| other.len() > length && starts_with(text, other))
            {
                return Err(format!(
                    "The template '{source}' has the unsupported pattern {other}. Put literal text in double quotes."
                ));
            }
            if let Some(&(_, field, width)) = keyword {
                let (keyword, after) = text.split_at(length);
                parts.push(Part::Field { field, width, keyword, is_padded });
                rest = after;
            } else if let Some(quoted) = rest.strip_prefix('"') {
                let (text, after) = quoted.split_once('"').unwrap_or((quoted, ""));
                parts.push(Part::Text(text));
                rest = after;
            } else if is_padded {
                let (text, after) = rest.split_at(first.len_utf8());
                parts.push(Part::Text(text));
                rest = after;
            } else {
                rest = text;
            }
        }
        Ok(Self { source, parts })
    }

    /// Formats a timestamp in UTC.
    pub fn format(&self, time_ms: i64) -> String {
        let mut text = String::new();
        for part in &self.parts {
            let (field, width, keyword, is_padded) = match *part {
                Part::Text(literal) => {
                    text.push_str(literal);
                    continue;
                }
                Part::Field { field, width, keyword, is_padded } => {
                    (field, width, keyword, is_padded)
                }
            };
            let value = field.read(time_ms);
            let padding = if is_padded { width } else { 0 };
            let written = match (field, field.names().get(value as usize)) {
                (_, Some(name)) => {
                    let name = if width == ABBREVIATION_LENGTH { &name[..width] } else { name };
                    write!(text, "{:padding$}", in_case_of(keyword, name))
                }
                (Field::Fraction, _) => write!(text, "{:0<width$}", format!("{value:03}")),
                (Field::Year, _) if width == 2 => write!(text, "{:0padding$}", value % 100),
                (Field::OffsetHours, _) => write!(text, "+00"),
                _ => write!(text, "{value:0padding$}"),
            };
            written.expect("a string accepts all text");
        }
        text
    }

    /// Rejects a template with a field that can only be formatted.
    pub fn check_parsable(&self) -> Result<(), String> {
        for part in &self.parts {
            if let Part::Field { field, keyword, .. } = part
                && matches!(field, Field::IsoYear | Field::IsoWeek | Field::Week | Field::DayOfYear)
            {
                return Err(format!(
                    "The pattern {keyword} cannot be parsed. Use YYYY, MM and DD."
                ));
            }
        }
        Ok(())
    }

    /// Parses a timestamp. As in PostgreSQL, any separator matches any other.
    pub fn parse(&self, text: &str) -> Result<i64, String> {
        self.check_parsable()?;
        let parsed = self.parse_fields(text).and_then(|fields| to_timestamp(&fields));
        parsed
            .ok_or_else(|| format!("Failed to parse '{text}' with the template '{}'", self.source))
    }

    fn parse_fields(&self, text: &str) -> Option<Vec<(Field, i64)>> {
        let mut rest = text;
        let mut fields = Vec::new();
        for part in &self.parts {
            let (field, width) = match *part {
                Part::Text(literal) => {
                    for expected in literal.chars() {
                        let matches =
                            |found: char| expected.is_alphanumeric() || !found.is_alphanumeric();
                        rest = rest.strip_prefix(matches).unwrap_or(rest);
                    }
                    continue;
                }
                Part::Field { field, width, .. } => (field, width),
            };
            rest = rest.trim_start();
            if rest.is_empty() {
                break;
            }
            if field == Field::OffsetHours {
                rest = rest.strip_prefix(['+', '-']).unwrap_or(rest);
                if text[..text.len() - rest.len()].ends_with('-') {
                    fields.push((Field::OffsetMinutes, -1));
                }
            }
            fields.push((field, field.parse(&mut rest, width)?));
        }
        rest.trim().is_empty().then_some(fields)
    }
}

impl Field {
    /// Returns the names of the field's values, which count from 0.
    fn names(self) -> &'static [&'static str] {
        match self {
            Self::MonthName => &MONTHS,
            Self::WeekdayName => &WEEKDAYS,
            Self::Meridiem => &["AM", "PM"],
            _ => &[],
        }
    }

    fn read(self, time_ms: i64) -> i64 {
        let time = DateTime::from_ms(time_ms);
        let day = time_ms.div_euclid(DAY);
        let day_of_year = day - days(time.year, 1, 1) + 1;
        let days_since_monday = (day + 3).rem_euclid(7);
        let hour = time.ms_of_day / 3_600_000;
        match self {
            Self::Year => time.year,
            Self::IsoYear => iso_year(day),
            Self::Quarter => (time.month + 2) / 3,
            Self::Month => time.month,
            Self::MonthName => time.month - 1,
            Self::Week => (day_of_year + 6) / 7,
            Self::IsoWeek => (thursday(day) - days(iso_year(day), 1, 1)) / 7 + 1,
            Self::DayOfYear => day_of_year,
            Self::Day => time.day,
            Self::Weekday => (days_since_monday + 1) % 7 + 1,
            Self::IsoWeekday => days_since_monday + 1,
            Self::WeekdayName => (days_since_monday + 1) % 7,
            Self::Hour => hour,
            Self::ClockHour => (hour + 11) % 12 + 1,
            Self::Meridiem => hour / 12,
            Self::Minute => time.ms_of_day / 60_000 % 60,
            Self::Second => time.ms_of_day / 1000 % 60,
            Self::Fraction => time.ms_of_day % 1000,
            Self::OffsetHours | Self::OffsetMinutes => 0,
        }
    }

    /// Removes the field's value from the start of the text.
    fn parse(self, text: &mut &str, width: usize) -> Option<i64> {
        for (value, name) in (0..).zip(self.names()) {
            let name = if width == ABBREVIATION_LENGTH { &name[..width] } else { name };
            if starts_with(text, name) {
                *text = &text[name.len()..];
                return Some(value);
            }
        }
        let length = text.bytes().take(width).take_while(u8::is_ascii_digit).count();
        let (digits, rest) = text.split_at(length);
        let value = digits.parse().ok().filter(|_| self.names().is_empty())?;
        *text = rest;
        match self {
            Self::Fraction => format!("{digits:0<3}")[..3].parse().ok(),
            Self::Year if width == 2 => Some(value + if value < 70 { 2000 } else { 1900 }),
            _ => Some(value),
        }
    }
}

/// Returns the Thursday in a day's week.
fn thursday(day: i64) -> i64 {
    day - (day + 3).rem_euclid(7) + 3
}

/// Returns the year of a day's week, which is that of its Thursday.
pub(super) fn iso_year(day: i64) -> i64 {
    DateTime::from_ms(thursday(day).saturating_mul(DAY)).year
}

/// Combines parsed fields. An additional `OffsetMinutes` of -1 makes the offset negative.
fn to_timestamp(fields: &[(Field, i64)]) -> Option<i64> {
    let get = |wanted| {
        fields
            .iter()
            .rfind(|(field, value)| *field == wanted && *value >= 0)
            .map(|(_, value)| *value)
    };
    let below = |field, limit| Some(get(field).unwrap_or(0)).filter(|value| *value < limit);
    let year = get(Field::Year).unwrap_or(1);
    let month = get(Field::Month).or(get(Field::MonthName).map(|index| index + 1)).unwrap_or(1);
    let day = get(Field::Day).unwrap_or(1);
    if !(1..=12).contains(&month) || !(1..=days_in_month(year, month)).contains(&day) {
        return None;
    }
    let hour = match get(Field::ClockHour) {
        Some(hour @ 1..=12) => hour % 12 + 12 * get(Field::Meridiem).unwrap_or(0),
        Some(_) => return None,
        None => below(Field::Hour, 24)?,
    };
    let sign = if fields.contains(&(Field::OffsetMinutes, -1)) { -1 } else { 1 };
    let offset_minutes =
        sign * (below(Field::OffsetHours, 16)? * 60 + below(Field::OffsetMinutes, 60)?);
    let minutes = hour * 60 + below(Field::Minute, 60)? - offset_minutes;
    let seconds = minutes * 60 + below(Field::Second, 60)?;
    Some(days(year, month, day) * DAY + seconds * 1000 + get(Field::Fraction).unwrap_or(0))
}

fn starts_with(text: &str, keyword: &str) -> bool {
    text.get(..keyword.len()).is_some_and(|start| start.eq_ignore_ascii_case(keyword))
}

/// Writes a capitalized name in the case of its keyword: `MON`, `Mon` or `mon`.
fn in_case_of(keyword: &str, name: &str) -> String {
    if keyword.starts_with(char::is_lowercase) {
        name.to_lowercase()
    } else if keyword.ends_with(char::is_uppercase) {
        name.to_uppercase()
    } else {
        name.to_owned()
    }
}
