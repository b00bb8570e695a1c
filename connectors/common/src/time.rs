//! Converts SQL dates, times and intervals between numbers and ISO strings in UTC, including
//! PostgreSQL's extensions. Performs no I/O.

use ottla_connect_api::data::calendar::{DAY_MS, DateTime};

/// Microseconds per second.
pub const SECOND_US: i64 = 1_000_000;
/// Microseconds per day.
pub const DAY_US: i64 = 86_400 * SECOND_US;
/// Timestamps at or beyond these bounds represent infinity, allowing for rounding to milliseconds.
const INFINITE_PAST: i64 = i64::MIN + 999;
const INFINITE_FUTURE: i64 = i64::MAX - 999;
/// Day counts that represent positive and negative infinity in Debezium events.
const INFINITE_DAYS: [i64; 2] = [2_146_033_979, 2_146_033_980];
/// One twelfth of 365.25 days, as in Debezium.
const MONTH_US: i64 = DAY_US / 16 * 487;

/// Parses a date such as `2024-02-29`, `0044-03-15 BC` or `infinity` into days since the Unix
/// epoch.
pub fn days(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(INFINITE_DAYS[0]),
        "-infinity" => return Some(INFINITE_DAYS[1]),
        _ => {}
    }
    let (date, is_before_christ) = match text.strip_suffix(" BC") {
        Some(date) => (date, true),
        None => (text, false),
    };
    let mut parts = date.trim().splitn(3, '-').map(|part| part.parse::<i64>().ok());
    let year = parts.next()??;
    let month = parts.next()??;
    let day = parts.next()??;
    let year = if is_before_christ { 1 - year } else { year };
    let is_valid = (1..=12).contains(&month) && (1..=31).contains(&day);
    is_valid.then(|| DateTime { year, month, day, ms_of_day: 0 }.to_ms().div_euclid(DAY_MS))
}

/// Parses a time such as `12:34:56.789` or `24:00:00` into microseconds.
pub fn time_us(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut parts = whole.splitn(3, ':').map(|part| part.parse::<i64>().ok());
    let hours = parts.next()??;
    let minutes = parts.next()??;
    let seconds = parts.next().unwrap_or(Some(0))?;
    let fraction = fraction.get(..fraction.len().min(6))?;
    let fraction: i64 = format!("{fraction:0<6}").parse().ok()?;
    Some((hours * 3600 + minutes * 60 + seconds) * SECOND_US + fraction)
}

/// Parses a timestamp into microseconds since the Unix epoch, assuming UTC unless it has an offset.
/// The infinities map to `i64::MIN` and `i64::MAX`.
pub fn timestamp_us(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(i64::MAX),
        "-infinity" => return Some(i64::MIN),
        _ => {}
    }
    let (text, era) = text.strip_suffix(" BC").map_or((text, ""), |text| (text, " BC"));
    let (date, time) = text.split_once(' ').unwrap_or((text, "00:00:00"));
    let (time, zone) = time.split_at(time.find(['+', '-', 'Z']).unwrap_or(time.len()));
    let time_of_day_us = time_us(time)?.checked_sub(offset_us(zone)?)?;
    days(&format!("{date}{era}"))?.checked_mul(DAY_US)?.checked_add(time_of_day_us)
}

/// Parses an offset such as `+02`, `-03:30` or `+00:53:28` into microseconds. An empty offset and
/// `Z` are zero.
fn offset_us(zone: &str) -> Option<i64> {
    if zone.is_empty() || zone == "Z" {
        return Some(0);
    }
    let mut parts = zone.strip_prefix(['+', '-'])?.split(':');
    let mut next = || parts.next().map_or(Some(0), |part| part.parse::<u8>().ok().map(i64::from));
    let us = (next()? * 3600 + next()? * 60 + next()?) * SECOND_US;
    Some(if zone.starts_with('-') { -us } else { us })
}

/// Parses a date such as `2024-02-29`, optionally followed by a time such as `12:34:56.789` without
/// an offset, into microseconds since the Unix epoch. Unlike [`timestamp_us`], it is safe for
/// arbitrary input, such as a record field.
pub fn local_timestamp_us(text: &str) -> Option<i64> {
    let text = text.trim();
    let has_offset = text.get(10..)?.contains(['+', '-', 'Z', 'z', '[']);
    let local = text.parse::<jiff::civil::DateTime>().ok().filter(|_| !has_offset)?;
    Some(jiff::tz::Offset::UTC.to_timestamp(local).ok()?.as_microsecond())
}

/// Formats a timestamp for PostgreSQL. The smallest and largest values become infinity, even after
/// rounding to milliseconds.
pub fn timestamp_text(us: i64) -> String {
    match us {
        ..=INFINITE_PAST => return "-infinity".to_owned(),
        INFINITE_FUTURE.. => return "infinity".to_owned(),
        _ => {}
    }
    let (day, era) = day_text(us.div_euclid(DAY_US));
    format!("{day} {}{era}", clock_text(us.rem_euclid(DAY_US)))
}

/// Formats a date for PostgreSQL.
pub fn date_text(days: i64) -> String {
    if let Some(sign) = ["", "-"].iter().zip(INFINITE_DAYS).find(|(_, known)| *known == days) {
        return format!("{}infinity", sign.0);
    }
    let (day, era) = day_text(days);
    format!("{day}{era}")
}

fn day_text(days: i64) -> (String, &'static str) {
    let date = DateTime::from_ms(days.saturating_mul(DAY_MS));
    let (year, era) = if date.year > 0 { (date.year, "") } else { (1 - date.year, " BC") };
    (format!("{year:04}-{:02}-{:02}", date.month, date.day), era)
}

/// Formats a time of day with microsecond precision.
pub fn clock_text(time_of_day_us: i64) -> String {
    format!("{}.{:06}", clock(time_of_day_us), time_of_day_us % SECOND_US)
}

/// Converts a timestamp to an ISO string in UTC with `digits` fractional digits.
pub fn zoned_timestamp(text: &str, digits: usize) -> Option<String> {
    Some(zoned_timestamp_text(timestamp_us(text)?, digits))
}

/// Formats microseconds since the Unix epoch like [`zoned_timestamp`].
pub fn zoned_timestamp_text(us: i64, digits: usize) -> String {
    if matches!(us, i64::MIN | i64::MAX) {
        return timestamp_text(us);
    }
    let date = DateTime::from_ms(us.div_euclid(DAY_US) * DAY_MS);
    let time_of_day = us.rem_euclid(DAY_US);
    let fraction = match digits {
        0 => String::new(),
        digits => format!(".{}", &format!("{:06}", time_of_day % SECOND_US)[..digits.min(6)]),
    };
    let clock = clock(time_of_day);
    format!("{}T{clock}{fraction}Z", date.local_date_text())
}

/// Converts an ISO timestamp with a time zone to PostgreSQL's syntax, in which years are unsigned.
pub fn zoned_text(text: &str) -> String {
    let at = text.char_indices().skip(1).find(|(_, character)| *character == '-');
    let Some((year, rest)) = at.map(|(at, _)| text.split_at(at)) else { return text.to_owned() };
    match year.parse::<i64>() {
        Ok(year @ ..=0) => format!("{:04}{rest} BC", 1 - year),
        Ok(year) => format!("{year:04}{rest}"),
        Err(_) => text.to_owned(),
    }
}

fn clock(time_of_day_us: i64) -> String {
    let seconds = time_of_day_us / SECOND_US;
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Converts a time with an offset, such as `12:34:56.5+02`, to an ISO string in UTC.
pub fn zoned_time(text: &str) -> Option<String> {
    let at = text.rfind(['+', '-'])?;
    let (time, zone) = text.split_at(at);
    let us = (time_us(time)? - offset_us(zone)?).rem_euclid(DAY_US);
    let fraction = format!("{:06}", us % SECOND_US);
    let fraction = fraction.trim_end_matches('0');
    let point = if fraction.is_empty() { "" } else { "." };
    Some(format!("{}{point}{fraction}Z", clock(us)))
}

/// Interval components.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    years: i64,
    months: i64,
    days: i64,
    us: i64,
}

impl Interval {
    /// Parses an interval such as `1 year 2 mons -3 days -04:05:06.7`.
    pub fn parse(text: &str) -> Option<Interval> {
        let mut interval = Interval::default();
        let mut words = text.split_whitespace();
        while let Some(word) = words.next() {
            if word.contains(':') {
                let unsigned = word.trim_start_matches(['+', '-']);
                let us = time_us(unsigned)?;
                interval.us = if word.starts_with('-') { -us } else { us };
                continue;
            }
            let number: i64 = word.trim_start_matches('+').parse().ok()?;
            match words.next()?.trim_end_matches('s') {
                "year" => interval.years = number,
                "mon" => interval.months = number,
                "day" => interval.days = number,
                _ => return None,
            }
        }
        Some(interval)
    }

    /// Returns the duration in microseconds, using the average month length.
    pub fn to_us(self) -> Option<i64> {
        let months = self.years.checked_mul(12)?.checked_add(self.months)?;
        let days = self.days.checked_mul(DAY_US)?;
        months.checked_mul(MONTH_US)?.checked_add(days)?.checked_add(self.us)
    }

    /// Formats the interval as in `P1Y2M3DT4H5M6.7S`.
    pub fn iso_text(self) -> String {
        let Interval { years, months, days, us } = self;
        let minutes = us / SECOND_US / 60;
        let rest = us % (60 * SECOND_US);
        let sign = if rest < 0 { "-" } else { "" };
        let rest = rest.unsigned_abs();
        let seconds = format!("{}.{:06}", rest / 1_000_000, rest % 1_000_000);
        let seconds = seconds.trim_end_matches('0').trim_end_matches('.');
        format!("P{years}Y{months}M{days}DT{}H{}M{sign}{seconds}S", minutes / 60, minutes % 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_timestamps_count_from_1970() {
        assert_eq!(days("2024-02-29"), Some(19_782));
        assert_eq!(days("0044-03-15 BC"), Some(-735_160));
        assert_eq!(days("10000-01-01"), Some(2_932_897));
        assert_eq!(timestamp_us("2024-02-29 12:34:56.123456"), Some(1_709_210_096_123_456));
        assert_eq!(timestamp_us("1969-12-31 23:59:59.999999"), Some(-1));
        assert_eq!(timestamp_us("-infinity"), Some(i64::MIN));
        assert_eq!(timestamp_us("yesterday"), None);
        assert_eq!(time_us("24:00:00"), Some(DAY_US));
    }

    #[test]
    fn zoned_timestamps_are_formatted_in_utc() {
        let text = |text, digits| zoned_timestamp(text, digits).expect("a timestamp");
        assert_eq!(text("2024-01-01 00:00:00+00", 6), "2024-01-01T00:00:00.000000Z");
        assert_eq!(text("2024-01-01 00:00:00.1+00", 3), "2024-01-01T00:00:00.100Z");
        assert_eq!(text("2024-01-01 00:00:01+00", 0), "2024-01-01T00:00:01Z");
        assert_eq!(text("0044-03-15 00:00:00+00 BC", 6), "-0043-03-15T00:00:00.000000Z");
        assert_eq!(text("infinity", 6), "infinity");
        assert_eq!(zoned_time("23:30:00-05:30").as_deref(), Some("05:00:00Z"));
        assert_eq!(zoned_time("12:34:56.5+02").as_deref(), Some("10:34:56.5Z"));
    }

    #[test]
    fn intervals_have_months_of_average_length() {
        let us = |text| Interval::parse(text).and_then(Interval::to_us);
        assert_eq!(us("1 year 2 mons 3 days 04:05:06.7"), Some(37_091_106_700_000));
        assert_eq!(us("-1 days -00:00:01.5"), Some(-86_401_500_000));
        assert_eq!(us("1 mon"), Some(2_629_800_000_000));
        let text = |text| Interval::parse(text).map(Interval::iso_text);
        assert_eq!(text("1 year 2 mons 3 days 04:05:06.7").as_deref(), Some("P1Y2M3DT4H5M6.7S"));
        assert_eq!(text("-00:00:01.5").as_deref(), Some("P0Y0M0DT0H0M-1.5S"));
        assert_eq!(us("soon"), None);
    }
}
