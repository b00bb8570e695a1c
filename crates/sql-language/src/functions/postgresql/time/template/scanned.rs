//! Combines the fields that a template has read into a date or a timestamp.

use crate::datetime::calendar::{
    Date, HOUR_US, JULIAN_EPOCH, MINUTE_US, SECOND_US, checked_date, iso_year_start, join,
};
use crate::datetime::tokens::OFFSET_HOURS_MAX;
use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::functions::CallResult;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    Century,
    Year,
    IsBc,
    Month,
    Week,
    WeekOfMonth,
    Julian,
    DayOfYear,
    Day,
    /// Counts from Sunday, which is 1.
    Weekday,
    Hour,
    IsPm,
    Minute,
    Second,
    SecondOfDay,
    Milliseconds,
    Microseconds,
    OffsetHours,
    OffsetMinutes,
    /// It is read and ignored.
    Quarter,
}

/// A way of counting days. A template can use only one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Convention {
    Gregorian,
    IsoWeek,
}

/// The fields of some text. As in PostgreSQL, a field that is zero counts as missing.
#[derive(Default)]
pub struct Scanned<'t> {
    text: &'t str,
    values: [i64; Slot::Quarter as usize + 1],
    convention: Option<Convention>,
    pub(super) has_clock_hour: bool,
    /// True if the year's pattern has at most two digits, so that a century applies.
    pub(super) has_short_year: bool,
    pub(super) offset_sign: Option<i64>,
    /// The number of fractional digits to which the result is rounded.
    pub(super) precision: Option<u32>,
}

impl<'t> Scanned<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        Self { text, ..Self::default() }
    }

    /// Checks that a value, as it was written, does not contradict an earlier one.
    pub(super) fn check(&self, slot: Slot, value: i64, keyword: &str) -> Result<(), String> {
        if slot != Slot::Quarter && self.get(slot).is_some_and(|earlier| earlier != value) {
            return Err(self.invalid(&format!("conflicting values for \"{keyword}\"")));
        }
        Ok(())
    }

    pub(super) fn set(&mut self, slot: Slot, value: i64) {
        self.values[slot as usize] = value;
    }

    pub(super) fn set_convention(&mut self, convention: Convention) -> Result<(), String> {
        if *self.convention.get_or_insert(convention) != convention {
            return Err(self.invalid("the template mixes Gregorian and ISO week patterns"));
        }
        Ok(())
    }

    pub fn to_date(&self) -> CallResult {
        self.time_us()?;
        self.offset_us()?;
        checked_date(self.epoch_day()?).map(Datum::Date)
    }

    pub fn to_timestamp(&self, zone: &Zone) -> CallResult {
        let time_us = self.time_us()?;
        let local_us = join(self.epoch_day()?, time_us);
        let own_zone = self.offset_us()?.map(Zone::from_offset_us);
        let instant = Datum::Timestamptz(own_zone.as_ref().unwrap_or(zone).to_instant(local_us)?);
        Ok(datetime::round(&instant, self.precision.unwrap_or(6)))
    }

    fn get(&self, slot: Slot) -> Option<i64> {
        Some(self.values[slot as usize]).filter(|value| *value != 0)
    }

    /// Returns the year, in which 0 is 1 BC.
    fn year(&self) -> Option<i64> {
        let era_sign = if self.get(Slot::IsBc).is_some() { -1 } else { 1 };
        let in_century = |century: i64, year: i64| match era_sign * century {
            century @ 0.. => (century - 1) * 100 + year,
            century => (century + 1) * 100 - year + 1,
        };
        Some(match (self.get(Slot::Century), self.get(Slot::Year)) {
            (Some(century), Some(year)) if self.has_short_year => {
                in_century(century, if year % 100 == 0 { 100 } else { year % 100 })
            }
            (_, Some(year)) => era_sign * year + i64::from(era_sign * year < 0),
            (Some(century), None) => {
                in_century(century, if era_sign * century < 0 { 100 } else { 1 })
            }
            (None, None) => return None,
        })
    }

    fn epoch_day(&self) -> Result<i64, String> {
        let is_iso = self.convention == Some(Convention::IsoWeek);
        let mut date = Date { year: self.year().unwrap_or(0), month: 1, day: 1 };
        if let Some(julian) = self.get(Slot::Julian) {
            if julian < 0 {
                return Err(self.out_of_range());
            }
            date = Date::from_epoch_day(julian - JULIAN_EPOCH);
        }
        let mut day_of_year = self.get(Slot::DayOfYear);
        match self.get(Slot::Week) {
            Some(week) if is_iso => {
                let since_monday =
                    self.get(Slot::Weekday).map_or(0, |day| if day > 1 { day - 2 } else { 6 });
                date =
                    Date::from_epoch_day(iso_year_start(date.year) + (week - 1) * 7 + since_monday);
            }
            Some(week) => day_of_year = Some((week - 1) * 7 + 1),
            None => {}
        }
        let week_start = self.get(Slot::WeekOfMonth).map(|week| (week - 1) * 7 + 1);
        date.day = week_start.or(self.get(Slot::Day)).unwrap_or(date.day);
        date.month = self.get(Slot::Month).unwrap_or(date.month);
        if let Some(day_of_year) = day_of_year.filter(|_| date.month <= 1 || date.day <= 1) {
            date = self.with_day_of_year(date, day_of_year)?;
        }
        let date = Date::new(date.year, date.month, date.day).ok_or_else(|| self.out_of_range())?;
        Ok(date.epoch_day())
    }

    /// Supplies the month and the day that a date lacks.
    fn with_day_of_year(&self, date: Date, day_of_year: i64) -> Result<Date, String> {
        if date.year == 0 && self.get(Slot::IsBc).is_none() {
            return Err(self.invalid("a day of the year needs a year"));
        }
        if self.convention == Some(Convention::IsoWeek) {
            return Ok(Date::from_epoch_day(iso_year_start(date.year) + day_of_year - 1));
        }
        let counted = Date::from_epoch_day(Date { month: 1, day: day_of_year, ..date }.epoch_day());
        if counted.year != date.year {
            return Err(self.out_of_range());
        }
        let month = if date.month <= 1 { counted.month } else { date.month };
        Ok(Date { month, day: if date.day <= 1 { counted.day } else { date.day }, ..date })
    }

    fn time_us(&self) -> Result<i64, String> {
        let seconds = self.get(Slot::SecondOfDay).unwrap_or(0);
        let mut hour = self.get(Slot::Hour).unwrap_or(seconds / 3600);
        let minute = self.get(Slot::Minute).unwrap_or(seconds / 60 % 60);
        let second = self.get(Slot::Second).unwrap_or(seconds % 60);
        if self.has_clock_hour {
            if !(1..=12).contains(&hour) {
                return Err(self.invalid(&format!("hour {hour} is invalid for the 12-hour clock")));
            }
            hour = hour % 12 + 12 * self.values[Slot::IsPm as usize];
        }
        let fraction_us = self.values[Slot::Milliseconds as usize] * 1000
            + self.values[Slot::Microseconds as usize];
        self.check_limits(&[(hour, 24), (minute, 60), (second, 60), (fraction_us, SECOND_US)])?;
        Ok(hour * HOUR_US + minute * MINUTE_US + second * SECOND_US + fraction_us)
    }

    fn offset_us(&self) -> Result<Option<i64>, String> {
        let hours = self.values[Slot::OffsetHours as usize];
        let minutes = self.values[Slot::OffsetMinutes as usize];
        self.check_limits(&[(hours, OFFSET_HOURS_MAX + 1), (minutes, 60)])?;
        Ok(self.offset_sign.map(|sign| sign * (hours * HOUR_US + minutes * MINUTE_US)))
    }

    /// Checks that each value is at least zero and below its limit.
    fn check_limits(&self, fields: &[(i64, i64)]) -> Result<(), String> {
        let are_valid = fields.iter().all(|(value, limit)| (0..*limit).contains(value));
        if are_valid { Ok(()) } else { Err(self.out_of_range()) }
    }

    fn invalid(&self, cause: &str) -> String {
        format!("Failed to parse \"{}\": {cause}", self.text)
    }

    fn out_of_range(&self) -> String {
        format!("date/time field value out of range: \"{}\"", self.text)
    }
}
