//! The proleptic Gregorian calendar in UTC, including negative years and years after 9999. Performs
//! no I/O.

/// Milliseconds per day.
pub const DAY_MS: i64 = 86_400_000;

/// A date and time in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DateTime {
    /// The calendar year, such as 1970.
    pub year: i64,
    /// The month, from 1 to 12.
    pub month: i64,
    /// The day of the month, starting at 1.
    pub day: i64,
    /// Milliseconds since midnight.
    pub ms_of_day: i64,
}

/// Returns the number of days from the Unix epoch to a date. Out-of-range months and days roll
/// over.
pub fn days(year: i64, month: i64, day: i64) -> i64 {
    // Howard Hinnant's days_from_civil: years begin in March, so that the leap day comes last.
    let months = year * 12 + month - 3;
    let year = months.div_euclid(12);
    let month = months.rem_euclid(12);
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 + day - 719_469
}

/// Returns the number of days in a month.
pub fn days_in_month(year: i64, month: i64) -> i64 {
    days(year, month + 1, 1) - days(year, month, 1)
}

/// Returns the latest `weekday` (Sunday is 0) on or before `day`, in days since the Unix epoch.
pub(crate) fn weekday_until(day: i64, weekday: i64) -> i64 {
    day - (day + 4 - weekday).rem_euclid(7)
}

impl DateTime {
    /// Converts from milliseconds since the Unix epoch.
    pub fn from_ms(ms: i64) -> DateTime {
        // The inverse of `days`, in eras of 400 years.
        let shifted = ms.div_euclid(DAY_MS) + 719_468;
        let era = shifted.div_euclid(146_097);
        let day_of_era = shifted.rem_euclid(146_097);
        let year_of_era =
            (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let shifted_month = (5 * day_of_year + 2) / 153;
        let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
        DateTime {
            year: year_of_era + era * 400 + i64::from(month <= 2),
            month,
            day: day_of_year - (153 * shifted_month + 2) / 5 + 1,
            ms_of_day: ms.rem_euclid(DAY_MS),
        }
    }

    /// Converts to milliseconds since the Unix epoch, saturating on overflow.
    pub fn to_ms(self) -> i64 {
        self.days().saturating_mul(DAY_MS).saturating_add(self.ms_of_day)
    }

    fn days(self) -> i64 {
        days(self.year, self.month, self.day)
    }

    /// Formats like `java.util.Date.toString`.
    pub fn java_date_text(self) -> String {
        crate::date_pattern::format(self.to_ms(), "EEE MMM dd HH:mm:ss zzz yyyy")
            .unwrap_or_default()
    }

    /// Formats like `java.time.LocalDate.toString`: `2024-02-29`, `-0043-03-15` or `+10000-01-01`.
    pub fn local_date_text(self) -> String {
        let sign = match self.year {
            ..0 => "-",
            0..10_000 => "",
            _ => "+",
        };
        format!("{sign}{:04}-{:02}-{:02}", self.year.abs(), self.month, self.day)
    }

    /// Returns the day of the week, where Sunday is 0.
    pub(crate) fn weekday(self) -> i64 {
        (self.days() + 4).rem_euclid(7)
    }

    pub(crate) fn day_of_year(self) -> i64 {
        self.days() - days(self.year, 1, 1) + 1
    }

    /// Returns the week-based year and the week number. Weeks follow the `en` locale of Kafka's
    /// container images: they start on Sunday, and week 1 contains January 1.
    pub fn week(self) -> (i64, i64) {
        let first = |year| weekday_until(days(year, 1, 1), 0);
        let year = if self.days() >= first(self.year + 1) { self.year + 1 } else { self.year };
        (year, (self.days() - first(year)) / 7 + 1)
    }

    /// Returns the week of the month, starting at 1.
    pub fn week_of_month(self) -> i64 {
        (self.days() - weekday_until(days(self.year, self.month, 1), 0)) / 7 + 1
    }
}
