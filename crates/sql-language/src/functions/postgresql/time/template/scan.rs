//! Reads the fields of a timestamp from text with a template.
//!
//! Without `FX`, spaces around a field are skipped, and a separator in the template matches one
//! separator or none. Text after the last pattern is ignored, as are patterns after the last text.

use ottla_java::date_pattern::{MONTHS, WEEKDAYS};

use super::scanned::{Convention, Scanned, Slot};
use super::{Part, Pattern, Placeholder, ROMAN_MONTHS, Template, is_separator};
use crate::datetime::tokens::split_while;

struct Scanner<'t> {
    text: &'t str,
    rest: &'t str,
    is_fixed_format: bool,
    /// The number of skipped characters that no part of the template has matched.
    surplus: isize,
    scanned: Scanned<'t>,
}

impl Template {
    pub fn scan<'t>(&self, text: &'t str) -> Result<Scanned<'t>, String> {
        let scanned = Scanned::new(text);
        let mut scanner = Scanner { text, rest: text, is_fixed_format: false, surplus: 0, scanned };
        for (index, part) in self.parts.iter().enumerate() {
            if scanner.rest.is_empty() {
                break;
            }
            if matches!(part, Part::Placeholder(_))
                || index == 0 && !matches!(part, Part::FixedFormat)
            {
                scanner.skip_spaces();
            }
            match part {
                Part::FixedFormat => scanner.is_fixed_format = true,
                Part::Separator(_) | Part::Text(_) if scanner.is_fixed_format => scanner.skip(),
                Part::Separator(_) if scanner.rest.starts_with(is_separator) => scanner.skip(),
                Part::Separator(_) => scanner.surplus -= 1,
                Part::Text(_) if scanner.surplus > 0 => scanner.surplus -= 1,
                Part::Text(_) => scanner.skip(),
                Part::Placeholder(placeholder) => {
                    let has_fixed_width = !placeholder.is_fill_mode
                        && placeholder.ordinal.is_none()
                        && self.parts.get(index + 1).is_some_and(starts_with_digit);
                    scanner.read(placeholder, has_fixed_width)?;
                    scanner.surplus = 0;
                    scanner.skip_spaces();
                }
            }
        }
        Ok(scanner.scanned)
    }
}

/// Returns true if a part cannot be told from the digits before it.
fn starts_with_digit(part: &Part) -> bool {
    use Pattern::{Era, Meridiem, MonthName, Offset, OffsetHours, RomanMonth, WeekdayName, Zone};
    match part {
        Part::Placeholder(placeholder) => !matches!(
            placeholder.pattern,
            Era(_)
                | Meridiem(_)
                | MonthName { .. }
                | WeekdayName { .. }
                | RomanMonth
                | Zone
                | Offset
                | OffsetHours
        ),
        Part::Text(character) => character.is_ascii_digit(),
        Part::Separator(_) | Part::FixedFormat => false,
    }
}

/// Returns the way of counting days to which a pattern belongs.
fn convention(pattern: Pattern) -> Option<Convention> {
    use Pattern::{
        Day, DayOfYear, IsoDayOfYear, IsoWeek, IsoWeekday, IsoYear, Month, MonthName, RomanMonth,
        Week, WeekOfMonth, Weekday, Year, YearWithComma,
    };
    match pattern {
        IsoYear(_) | IsoWeek | IsoDayOfYear | IsoWeekday => Some(Convention::IsoWeek),
        Year(_)
        | YearWithComma
        | Month
        | MonthName { .. }
        | RomanMonth
        | Week
        | WeekOfMonth
        | DayOfYear
        | Day
        | Weekday => Some(Convention::Gregorian),
        _ => None,
    }
}

impl Scanner<'_> {
    fn skip(&mut self) {
        let mut characters = self.rest.chars();
        characters.next();
        self.rest = characters.as_str();
    }

    fn skip_spaces(&mut self) {
        if !self.is_fixed_format {
            let trimmed = self.rest.trim_ascii_start();
            self.surplus += (self.rest.len() - trimmed.len()).cast_signed();
            self.rest = trimmed;
        }
    }

    fn read(&mut self, placeholder: &Placeholder, has_fixed_width: bool) -> Result<(), String> {
        let keyword = placeholder.keyword;
        if let Some(convention) = convention(placeholder.pattern) {
            self.scanned.set_convention(convention)?;
        }
        let (slot, value) = match placeholder.pattern {
            Pattern::Era(names) => (Slot::IsBc, self.name(keyword, &names, false)? - 1),
            Pattern::Meridiem(names) => {
                self.scanned.has_clock_hour = true;
                (Slot::IsPm, self.name(keyword, &names, false)? - 1)
            }
            Pattern::MonthName { is_short } => {
                (Slot::Month, self.name(keyword, &MONTHS, is_short)?)
            }
            Pattern::RomanMonth => (Slot::Month, self.name(keyword, &ROMAN_MONTHS, false)?),
            Pattern::WeekdayName { is_short } => {
                (Slot::Weekday, self.name(keyword, &WEEKDAYS, is_short)?)
            }
            Pattern::Zone | Pattern::Offset => {
                return Err(format!("The pattern {keyword} is not supported outside TO_CHAR"));
            }
            _ => {
                let (slot, value) = self.numeric_field(placeholder, has_fixed_width)?;
                self.scanned.set(slot, value);
                let is_offset = matches!(slot, Slot::OffsetHours | Slot::OffsetMinutes);
                if placeholder.ordinal.is_some() && !is_offset {
                    self.skip();
                    self.skip();
                }
                return Ok(());
            }
        };
        self.scanned.check(slot, value, keyword)?;
        self.scanned.set(slot, value);
        Ok(())
    }

    fn numeric_field(
        &mut self,
        placeholder: &Placeholder,
        has_fixed_width: bool,
    ) -> Result<(Slot, i64), String> {
        let (slot, width) = match placeholder.pattern {
            Pattern::Century => (Slot::Century, 2),
            Pattern::Year(digits) | Pattern::IsoYear(digits) => (Slot::Year, digits),
            Pattern::YearWithComma => return Ok((Slot::Year, self.year_with_comma()?)),
            Pattern::Month => (Slot::Month, 2),
            Pattern::Week | Pattern::IsoWeek => (Slot::Week, 2),
            Pattern::WeekOfMonth => (Slot::WeekOfMonth, 1),
            Pattern::Julian => (Slot::Julian, 1),
            Pattern::DayOfYear | Pattern::IsoDayOfYear => (Slot::DayOfYear, 3),
            Pattern::Day => (Slot::Day, 2),
            Pattern::Weekday | Pattern::IsoWeekday => (Slot::Weekday, 1),
            Pattern::Hour | Pattern::ClockHour => (Slot::Hour, 2),
            Pattern::Minute => (Slot::Minute, 2),
            Pattern::Second => (Slot::Second, 2),
            Pattern::SecondOfDay => (Slot::SecondOfDay, placeholder.keyword.len()),
            Pattern::Milliseconds => (Slot::Milliseconds, 3),
            Pattern::Microseconds => (Slot::Microseconds, 6),
            Pattern::Fraction(digits) => (Slot::Microseconds, digits),
            Pattern::OffsetHours => {
                self.scanned.offset_sign = Some(self.offset_sign());
                (Slot::OffsetHours, 2)
            }
            Pattern::OffsetMinutes => {
                self.scanned.offset_sign.get_or_insert(1);
                (Slot::OffsetMinutes, 2)
            }
            _ => (Slot::Quarter, 1),
        };
        let length_before = self.rest.len();
        let value = self.number(placeholder.keyword, has_fixed_width.then_some(width))?;
        self.scanned.check(slot, value, placeholder.keyword)?;
        let length = length_before - self.rest.len();
        let as_fraction = |digits: usize| value * 10_i64.pow(digits.saturating_sub(length) as u32);
        let value = match placeholder.pattern {
            Pattern::Year(digits) | Pattern::IsoYear(digits) => {
                self.scanned.has_short_year = digits <= 2;
                if digits < 4 && length < 4 { nearest_year(value) } else { value }
            }
            Pattern::IsoWeekday if value >= 7 => 1,
            Pattern::IsoWeekday => value + 1,
            Pattern::ClockHour => {
                self.scanned.has_clock_hour = true;
                value
            }
            Pattern::Milliseconds => as_fraction(3),
            Pattern::Microseconds => as_fraction(6),
            Pattern::Fraction(digits) => {
                self.scanned.precision = Some(digits as u32);
                as_fraction(6)
            }
            _ => value,
        };
        Ok((slot, value))
    }

    /// Reads a number with an optional sign. Without a width, it has all digits that follow.
    fn number(&mut self, keyword: &str, width: Option<usize>) -> Result<i64, String> {
        let text = self.rest.trim_ascii_start();
        let sign_length = usize::from(text.starts_with(['+', '-']));
        let (digits, _) = split_while(&text[sign_length..], |next| next.is_ascii_digit());
        let available = sign_length + digits.len();
        let length = width.unwrap_or(available);
        if length > available || length <= sign_length {
            return Err(self.invalid_value(keyword));
        }
        let (number, rest) = text.split_at(length);
        self.rest = rest;
        let number = number.parse::<i32>().map(i64::from);
        number.map_err(|_| format!("date/time field value out of range for \"{keyword}\""))
    }

    /// Reads the longest of some names in any case, and returns its position, starting at 1.
    fn name(&mut self, keyword: &str, names: &[&str], is_short: bool) -> Result<i64, String> {
        let names = names.iter().map(|name| if is_short { &name[..3] } else { name });
        let is_next = |name: &str| {
            self.rest.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name))
        };
        let found = (1..).zip(names).filter(|(_, name)| is_next(name));
        let (position, name) =
            found.max_by_key(|(_, name)| name.len()).ok_or_else(|| self.invalid_value(keyword))?;
        self.rest = &self.rest[name.len()..];
        Ok(position)
    }

    fn year_with_comma(&mut self) -> Result<i64, String> {
        const KEYWORD: &str = "Y,YYY";
        let thousands = self.number(KEYWORD, None)?;
        self.rest = self.rest.strip_prefix(',').ok_or_else(|| self.invalid_value(KEYWORD))?;
        self.scanned.has_short_year = false;
        let year = thousands * 1000 + self.number(KEYWORD, Some(3))?;
        self.scanned.check(Slot::Year, year, KEYWORD)?;
        Ok(year)
    }

    /// Reads the sign of an offset. A minus sign may already have been skipped as a separator.
    fn offset_sign(&mut self) -> i64 {
        let is_negative = if self.rest.starts_with(['+', '-', ' ']) {
            let is_minus = self.rest.starts_with('-');
            self.skip();
            is_minus
        } else {
            self.surplus > 0 && self.text[..self.text.len() - self.rest.len()].ends_with('-')
        };
        if is_negative { -1 } else { 1 }
    }

    fn invalid_value(&self, keyword: &str) -> String {
        format!("Failed to parse \"{}\": invalid value for \"{keyword}\"", self.text)
    }
}

/// Completes a year that has fewer than four digits to the one that is nearest to 2020.
fn nearest_year(year: i64) -> i64 {
    match year {
        ..70 | 100..520 => year + 2000,
        70..100 => year + 1900,
        520.. => year + 1000,
    }
}
