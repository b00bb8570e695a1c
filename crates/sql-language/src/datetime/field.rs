//! The fields of times and the units of intervals, with their names.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Microseconds,
    Milliseconds,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    IsoYear,
    Julian,
    Epoch,
    Timezone,
    TimezoneHour,
    TimezoneMinute,
}

/// Each field, its name and its other spellings.
const FIELDS: [(Field, &str, &[&str]); 22] = [
    (Field::Year, "YEAR", &["years", "y", "yr", "yrs"]),
    (Field::Month, "MONTH", &["months", "mon", "mons"]),
    (Field::Day, "DAY", &["days", "d"]),
    (Field::Hour, "HOUR", &["hours", "h", "hr", "hrs"]),
    (Field::Minute, "MINUTE", &["minutes", "m", "min", "mins"]),
    (Field::Second, "SECOND", &["seconds", "s", "sec", "secs"]),
    (Field::Epoch, "EPOCH", &[]),
    (Field::Week, "WEEK", &["weeks", "w"]),
    (Field::Quarter, "QUARTER", &["qtr"]),
    (Field::DayOfWeek, "DOW", &[]),
    (Field::IsoDayOfWeek, "ISODOW", &[]),
    (Field::DayOfYear, "DOY", &[]),
    (Field::IsoYear, "ISOYEAR", &[]),
    (
        Field::Milliseconds,
        "MILLISECONDS",
        &["millisecond", "ms", "msec", "msecs", "msecond", "mseconds"],
    ),
    (
        Field::Microseconds,
        "MICROSECONDS",
        &["microsecond", "us", "usec", "usecs", "usecond", "useconds"],
    ),
    (Field::Decade, "DECADE", &["decades", "dec", "decs"]),
    (Field::Century, "CENTURY", &["centuries", "c", "cent"]),
    (Field::Millennium, "MILLENNIUM", &["millennia", "millenniums", "mil", "mils"]),
    (Field::Julian, "JULIAN", &["j", "jd"]),
    (Field::Timezone, "TIMEZONE", &[]),
    (Field::TimezoneHour, "TIMEZONE_HOUR", &["timezone_h"]),
    (Field::TimezoneMinute, "TIMEZONE_MINUTE", &["timezone_m"]),
];

/// Returns the name of the field of `EXTRACT` that has this spelling, in any case.
pub fn field(name: &str) -> Result<&'static str, String> {
    find(name).map(|(_, name)| name)
}

impl Field {
    /// Returns the field that has this spelling, in any case.
    pub fn from_name(name: &str) -> Result<Self, String> {
        find(name).map(|(field, _)| field)
    }
}

fn find(spelling: &str) -> Result<(Field, &'static str), String> {
    let matches = |known: &&str| known.eq_ignore_ascii_case(spelling);
    let found = FIELDS.iter().find(|(_, name, others)| matches(name) || others.iter().any(matches));
    found.map(|(field, name, _)| (*field, *name)).ok_or_else(|| {
        let names = FIELDS.map(|(_, name, _)| name).join(", ");
        format!("Unknown field {spelling}. The fields are {names}.")
    })
}
