//! Collects the fields of a date, and decides which field a number is.

use crate::datetime::calendar::Date;
use crate::datetime::tokens::{InputError, InputResult, month_number, number, split_while};

/// A two-digit year below this is in the 2000s, and otherwise in the 1900s.
const CENTURY_PIVOT: i64 = 70;

#[derive(Clone, Copy)]
struct Year {
    number: i64,
    /// True if the year has at most two digits.
    is_short: bool,
}

/// The parts of a date that have been read.
#[derive(Default)]
pub struct DateFields {
    year: Option<Year>,
    month: Option<i64>,
    day: Option<i64>,
    has_month_name: bool,
    /// True if `day` counts from the start of the year.
    is_day_of_year: bool,
    /// The whole date, if it was a Julian day or a word such as `today`.
    epoch_day: Option<i64>,
}

impl DateFields {
    pub fn is_empty(&self) -> bool {
        self.year.is_none() && self.month.is_none() && self.epoch_day.is_none()
    }

    pub fn has_month_and_day(&self) -> bool {
        self.epoch_day.is_some() || self.month.is_some() && self.day.is_some()
    }

    pub fn is_complete(&self) -> bool {
        self.epoch_day.is_some() || self.year.is_some() && self.has_month_and_day()
    }

    pub fn set_epoch_day(&mut self, day: i64) -> InputResult<()> {
        if !self.is_empty() {
            return Err(InputError::Syntax);
        }
        self.epoch_day = Some(day);
        Ok(())
    }

    /// Adds a month that was a word. An earlier number then turns out to be the day.
    pub fn add_month_name(&mut self, month: i64) -> InputResult<()> {
        match self.month {
            None if self.epoch_day.is_none() => {}
            Some(1..=31) if !self.has_month_name && self.day.is_none() => self.day = self.month,
            _ => return Err(InputError::Syntax),
        }
        self.month = Some(month);
        self.has_month_name = true;
        Ok(())
    }

    /// Adds a number as the next field that is missing.
    pub fn add_number(&mut self, digits: &str) -> InputResult<()> {
        let value = number(digits)?;
        if i32::try_from(value).is_err() {
            return Err(InputError::FieldOutOfRange);
        }
        let year = Year { number: value, is_short: digits.len() <= 2 };
        match (self.year, self.month, self.day) {
            _ if self.is_complete() => return Err(InputError::Syntax),
            (Some(_), None, _) if digits.len() == 3 && (1..=366).contains(&value) => {
                self.month = Some(1);
                self.day = Some(value);
                self.is_day_of_year = true;
            }
            (None, None, _) if !year.is_short => self.year = Some(year),
            (_, None, _) => self.month = Some(value),
            (None, Some(_), None) if self.has_month_name && !year.is_short => {
                self.year = Some(year);
            }
            (_, Some(_), None) => self.day = Some(value),
            (_, Some(_), Some(_)) => self.year = Some(year),
        }
        Ok(())
    }

    /// Adds a date without separators, such as `19990108` or `990108`.
    pub fn add_compact(&mut self, digits: &str) -> InputResult<()> {
        if !self.is_empty() {
            return Err(InputError::Syntax);
        }
        let value = number(digits)?;
        self.year = Some(Year { number: value / 10_000, is_short: digits.len() == 6 });
        self.month = Some(value / 100 % 100);
        self.day = Some(value % 100);
        Ok(())
    }

    /// Adds text such as `1999-01-08` or `08-jan-99`, which must complete the date.
    pub fn add_compound(&mut self, text: &str) -> InputResult<()> {
        let parts = || text.split(['-', '/', '.']);
        let is_word =
            |part: &&str| split_while(part, |next| next.is_ascii_alphabetic()).1.is_empty();
        // A month's name in another token does not decide between a day and a year.
        let had_month_name = std::mem::take(&mut self.has_month_name);
        for word in parts().filter(is_word) {
            if self.month.is_some() {
                return Err(InputError::Syntax);
            }
            self.add_month_name(month_number(word).ok_or(InputError::Syntax)?)?;
        }
        for digits in parts().filter(|part| !is_word(part)) {
            self.add_number(digits)?;
        }
        self.has_month_name |= had_month_name;
        if self.is_complete() { Ok(()) } else { Err(InputError::Syntax) }
    }

    /// Returns the date in days since the Unix epoch.
    pub fn finish(&self, is_bc: bool) -> InputResult<i64> {
        if let Some(day) = self.epoch_day {
            return if is_bc { Err(InputError::Syntax) } else { Ok(day) };
        }
        let is_outside = |field: Option<i64>, max| field.is_some_and(|n| !(1..=max).contains(&n));
        if is_outside(self.month, 12) || !self.is_day_of_year && is_outside(self.day, 31) {
            return Err(InputError::FieldOutOfRange);
        }
        let (Some(year), Some(month), Some(day)) = (self.year, self.month, self.day) else {
            return Err(InputError::Syntax);
        };
        let year = match year.number {
            number if year.is_short && !is_bc => {
                number + if number < CENTURY_PIVOT { 2000 } else { 1900 }
            }
            0 => return Err(InputError::FieldOutOfRange),
            number if is_bc => 1 - number,
            number => number,
        };
        let epoch_day = if self.is_day_of_year {
            Date::new(year, 1, 1).map(|first| first.epoch_day() + day - 1)
        } else {
            Date::new(year, month, day).map(Date::epoch_day)
        };
        epoch_day.ok_or(InputError::FieldOutOfRange)
    }
}
