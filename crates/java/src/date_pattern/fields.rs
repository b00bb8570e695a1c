//! Resolves parsed date fields to a day, following the rules of `java.util.GregorianCalendar`.

use crate::calendar::{days, weekday_until};

/// Part of a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// 0 for BC and 1 for AD.
    Era,
    Year,
    /// The week-based year.
    WeekYear,
    Month,
    Day,
    DayOfYear,
    /// Sunday is 0.
    Weekday,
    WeekOfYear,
    WeekOfMonth,
    /// The occurrence of a weekday in its month, such as 2 for the second Monday.
    WeekdayInMonth,
}

/// Date fields in the order in which they were parsed. Later fields win in a conflict.
#[derive(Clone, Debug, Default)]
pub(super) struct DateFields(Vec<(Field, i64)>);

impl DateFields {
    pub(super) fn set(&mut self, field: Field, number: i64) {
        self.0.push((field, number));
    }

    pub(super) fn get(&self, field: Field) -> Option<i64> {
        self.0.iter().rev().find(|(known, _)| *known == field).map(|(_, number)| *number)
    }

    /// Returns the 1-based position at which a field was last set, or 0 if it is unset.
    fn stamp(&self, field: Field) -> usize {
        self.0.iter().rposition(|(known, _)| *known == field).map_or(0, |index| index + 1)
    }

    pub(super) fn year(&self) -> i64 {
        let year = self.get(Field::Year).unwrap_or(1970);
        if self.get(Field::Era) == Some(0) { 1 - year } else { year }
    }

    pub(super) fn month(&self) -> i64 {
        self.get(Field::Month).unwrap_or(1)
    }

    /// Resolves the fields to days since the Unix epoch.
    pub(super) fn days(&self) -> i64 {
        let weekday = self.get(Field::Weekday);
        let week = self.get(Field::WeekOfYear).unwrap_or(1);
        let in_week =
            |year: i64| weekday_until(days(year, 1, 1), 0) + (week - 1) * 7 + weekday.unwrap_or(0);
        if self.stamp(Field::WeekYear) > self.stamp(Field::Year) {
            return in_week(self.get(Field::WeekYear).unwrap_or(1970));
        }
        let year = self.year();
        let first = days(year, self.month(), 1);
        match self.deciding_field() {
            Field::DayOfYear => days(year, 1, self.get(Field::DayOfYear).unwrap_or(1)),
            Field::WeekOfYear => in_week(year),
            Field::WeekOfMonth => {
                let week = self.get(Field::WeekOfMonth).unwrap_or(1);
                weekday_until(first, 0) + (week - 1) * 7 + weekday.unwrap_or(0)
            }
            Field::WeekdayInMonth => {
                let number = self.get(Field::WeekdayInMonth).unwrap_or(1);
                weekday_until(first + 7 * number - 1, weekday.unwrap_or(0))
            }
            _ => first + self.get(Field::Day).unwrap_or(1) - 1,
        }
    }

    /// Returns the field that determines the day: the most recently set field that identifies one,
    /// alone or with the weekday.
    fn deciding_field(&self) -> Field {
        let with_weekday = |field| match (self.stamp(field), self.stamp(Field::Weekday)) {
            (0, _) | (_, 0) => 0,
            (own, weekday) => own.max(weekday),
        };
        let complete = [
            (self.stamp(Field::Day), Field::Day),
            (with_weekday(Field::WeekOfMonth), Field::WeekOfMonth),
            (with_weekday(Field::WeekdayInMonth), Field::WeekdayInMonth),
            (self.stamp(Field::DayOfYear), Field::DayOfYear),
            (with_weekday(Field::WeekOfYear), Field::WeekOfYear),
        ];
        let in_month = self.stamp(Field::WeekdayInMonth).max(self.stamp(Field::Weekday));
        let alone = [
            (self.stamp(Field::WeekOfMonth), Field::WeekOfMonth),
            (in_month, Field::WeekdayInMonth),
            (self.stamp(Field::WeekOfYear), Field::WeekOfYear),
        ];
        let last = |fields: &[(usize, Field)]| {
            let found = fields.iter().filter(|(stamp, _)| *stamp > 0);
            // Fields that are combined with the same weekday can tie, so compare their own stamps
            // too.
            let last = found.max_by_key(|(stamp, field)| (*stamp, self.stamp(*field)));
            last.map(|(_, field)| *field)
        };
        last(&complete).or_else(|| last(&alone)).unwrap_or(Field::Day)
    }
}
