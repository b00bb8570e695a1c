//! Parsing, formatting and time zones for dates, times and timestamps.

use std::sync::OnceLock;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use ottla_java::calendar::{DateTime, days, days_in_month};
use ottla_java::date_pattern::{Zone, ZonedTime, read_zone};

pub use ottla_java::calendar::DAY_MS as DAY;
pub use ottla_java::date_pattern::Pattern;

/// The fields that `EXTRACT` accepts.
pub const FIELDS: [&str; 12] = [
    "YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "DOY", "DOW", "ISODOW", "HOUR", "MINUTE", "SECOND",
    "EPOCH",
];

/// Formats a date, such as `2020-01-31`.
pub fn format_date(day: i32) -> String {
    DateTime::from_ms(i64::from(day) * DAY).local_date_text()
}

/// Formats a time, such as `10:20`, `10:20:30` or `10:20:30.123`.
pub fn format_time(milliseconds: i32) -> String {
    let seconds = milliseconds / 1000;
    let rest = milliseconds % 1000;
    let mut text = format!("{:02}:{:02}", seconds / 3600, seconds / 60 % 60);
    if seconds % 60 != 0 || rest != 0 {
        text += &format!(":{:02}", seconds % 60);
    }
    if rest != 0 {
        text += &format!(".{rest:03}");
    }
    text
}

/// Formats a timestamp, such as `2020-01-31T10:20:30.000`.
pub fn format_timestamp(milliseconds: i64) -> String {
    let date_time = DateTime::from_ms(milliseconds);
    let seconds = date_time.ms_of_day / 1000;
    let rest = date_time.ms_of_day % 1000;
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    format!("{}T{hour:02}:{minute:02}:{second:02}.{rest:03}", date_time.local_date_text())
}

/// Parses a date such as `2020-01-31` into days since the Unix epoch.
pub fn parse_date(text: &str) -> Option<i32> {
    let mut parts = text.trim().splitn(3, '-').map(str::parse::<u32>);
    let year = i64::from(parts.next()?.ok()?);
    let month = i64::from(parts.next().unwrap_or(Ok(1)).ok()?);
    let day = i64::from(parts.next().unwrap_or(Ok(1)).ok()?);
    if !(1..=12).contains(&month) || !(1..=days_in_month(year, month)).contains(&day) {
        return None;
    }
    i32::try_from(days(year, month, day)).ok()
}

/// Parses a time such as `10`, `10:20`, `10:20:30` or `10:20:30.123` into milliseconds since
/// midnight.
pub fn parse_time(text: &str) -> Option<i32> {
    let (whole, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
    let mut factor = 3_600_000;
    let mut total = 0;
    for (number, part) in whole.split(':').enumerate() {
        let limit = if number == 0 { 24 } else { 60 };
        let value = part.parse::<i32>().ok().filter(|value| (0..limit).contains(value))?;
        if number > 2 {
            return None;
        }
        total += value * factor;
        factor /= 60;
    }
    if !fraction.is_empty() {
        let digits: String = fraction.chars().chain("000".chars()).take(3).collect();
        total += digits.parse::<i32>().ok()?;
    }
    Some(total)
}

/// Parses a timestamp in the notation of [`parse_iso_timestamp`] or in that of SQL, such as
/// `2020-01-31 10:20:30`, `2020-01-31 10:20:30.123+01` or `2020-01-31 10:20 Europe/Berlin`.
pub fn parse_timestamp(text: &str) -> Option<i64> {
    if let Some(timestamp) = parse_iso_timestamp(text) {
        return Some(timestamp);
    }
    let (date, rest) = text.trim().split_once([' ', 'T', 't'])?;
    let rest = rest.trim_start();
    if date.split('-').count() != 3 {
        return None;
    }
    match rest.split_once(' ') {
        Some((time, zone)) if !time.contains(['Z', 'z', '+', '-']) => {
            let local = parse_iso_timestamp(&format!("{date}T{time}"))?;
            Some(to_instant(local, &parse_zone(zone.trim_start()).ok()?))
        }
        _ => parse_iso_timestamp(&format!("{date}T{rest}")),
    }
}

/// Parses a date, which may be followed by a time that is ignored.
pub fn parse_date_part(text: &str) -> Option<i32> {
    parse_date(text).or_else(|| {
        parse_timestamp(text)?;
        parse_date(text.trim().split_once([' ', 'T', 't'])?.0)
    })
}

/// Parses a full or partial timestamp, such as `2020`, `2020-01-31T10` or
/// `2020-01-31T10:20:30.123+01:00`.
pub fn parse_iso_timestamp(text: &str) -> Option<i64> {
    let text = text.trim();
    let (date, time) = text.split_once(['T', 't']).unwrap_or((text, ""));
    let day = i64::from(parse_date(date)?) * DAY;
    let zone_at = time.find(['Z', 'z', '+', '-']).unwrap_or(time.len());
    let (time, zone_name) = time.split_at(zone_at);
    let is_end_of_day = |time: &str| {
        time.strip_prefix("24")
            .is_some_and(|rest| rest.chars().all(|c| matches!(c, '0' | ':' | '.')))
    };
    let time = match time {
        "" => 0,
        time if is_end_of_day(time) => DAY,
        time => i64::from(parse_time(time)?),
    };
    let local = day + time;
    match zone_name {
        "" => Some(local),
        name => Some(to_instant(local, &parse_zone(name).ok()?)),
    }
}

/// Name of the UTC time zone, which is always available.
pub const UTC: &str = "UTC";

/// Name of the server's time zone, once it is set.
static SERVER_ZONE: OnceLock<String> = OnceLock::new();

/// Returns the default time zone for new statements. As in ksqlDB, this is the server's time zone.
/// It is UTC until set.
pub fn server_zone() -> &'static str {
    SERVER_ZONE.get().map_or(UTC, String::as_str)
}

/// Sets the server's time zone, from a name such as `Europe/Berlin` or a POSIX `TZ` rule. Call this
/// before executing any statement. Later calls have no effect.
pub fn set_server_zone(name: String) {
    SERVER_ZONE.get_or_init(|| name);
}

/// Parses a server's time zone from a name or a POSIX `TZ` rule.
pub fn parse_server_zone(name: &str) -> Result<TimeZone, String> {
    parse_zone(name).or_else(|unknown| TimeZone::posix(name).map_err(|_| unknown))
}

/// Parses a time zone such as `UTC`, `+01:00` or `Europe/Berlin`.
pub fn parse_zone(name: &str) -> Result<TimeZone, String> {
    // Accept a single-digit hour in `+1`, as in `UTC+1`.
    let prefix = if name.starts_with(['+', '-']) { "UTC" } else { "" };
    let zone = match read_zone(&format!("{prefix}{name}")) {
        Some((Zone::Offset(offset_ms), "")) => i32::try_from(offset_ms / 1000)
            .ok()
            .and_then(|seconds| Offset::from_seconds(seconds).ok())
            .map(TimeZone::fixed),
        _ => TimeZone::get(name).ok(),
    };
    zone.ok_or_else(|| format!("Unknown time-zone ID: {name}"))
}

/// Returns a time zone's UTC offset at an instant, in milliseconds.
pub fn offset(instant: i64, zone: &TimeZone) -> i64 {
    let Ok(instant) = Timestamp::from_millisecond(instant) else { return 0 };
    i64::from(zone.to_offset(instant).seconds()) * 1000
}

/// Formats an instant in a time zone.
pub fn format(pattern: &Pattern, instant: i64, zone: &TimeZone) -> String {
    let info = zone.to_offset_info(Timestamp::from_millisecond(instant).unwrap_or_default());
    pattern.format(&ZonedTime {
        ms: instant,
        offset_ms: offset(instant, zone),
        zone_id: zone.iana_name(),
        zone_name: info.abbreviation(),
    })
}

/// Parses an instant. Missing fields default to 1970-01-01T00:00 in `zone`.
pub fn parse(pattern: &Pattern, text: &str, zone: &TimeZone) -> Result<i64, String> {
    let parsed = pattern.parse(text)?;
    Ok(match parsed.zone {
        None => to_instant(parsed.local_ms, zone),
        Some(Zone::Offset(offset_ms)) => parsed.local_ms.saturating_sub(offset_ms),
        Some(Zone::Named(name)) => match self::parse_zone(name) {
            Ok(zone) => to_instant(parsed.local_ms, &zone),
            Err(unknown) => in_abbreviated_zone(parsed.local_ms, name).ok_or(unknown)?,
        },
    })
}

/// Standard and daylight saving time abbreviations, and the region that each pair stands for.
const ABBREVIATIONS: [(&[&str], &str); 24] = [
    (&["PST", "PDT", "PT"], "America/Los_Angeles"),
    (&["MST", "MDT", "MT"], "America/Denver"),
    (&["CST", "CDT", "CT"], "America/Chicago"),
    (&["EST", "EDT", "ET"], "America/New_York"),
    (&["AKST", "AKDT"], "America/Juneau"),
    (&["AST", "ADT"], "America/Halifax"),
    (&["NST", "NDT"], "America/St_Johns"),
    (&["BRT", "BRST"], "America/Sao_Paulo"),
    (&["BST"], "Europe/London"),
    (&["WET", "WEST"], "Atlantic/Canary"),
    (&["CET", "CEST"], "Europe/Paris"),
    (&["EET", "EEST"], "Europe/Bucharest"),
    (&["MSK"], "Europe/Moscow"),
    (&["WAT"], "Africa/Lagos"),
    (&["EAT"], "Africa/Nairobi"),
    (&["SAST"], "Africa/Johannesburg"),
    (&["SGT"], "Asia/Singapore"),
    (&["HKT"], "Asia/Hong_Kong"),
    (&["JST"], "Asia/Tokyo"),
    (&["KST"], "Asia/Seoul"),
    (&["AWST"], "Australia/Perth"),
    (&["ACST", "ACDT"], "Australia/Adelaide"),
    (&["AEST", "AEDT"], "Australia/Sydney"),
    (&["NZST", "NZDT"], "Pacific/Auckland"),
];

/// Converts a local time in a zone such as `PST` to an instant. As in Java's `DateTimeFormatter`,
/// the abbreviation selects a region and the date determines daylight saving time, except in the
/// hour that occurs twice.
fn in_abbreviated_zone(local_ms: i64, abbreviation: &str) -> Option<i64> {
    let (_, region) = ABBREVIATIONS
        .iter()
        .find(|(names, _)| names.iter().any(|name| name.eq_ignore_ascii_case(abbreviation)))?;
    let region = TimeZone::get(region).ok()?;
    let later = local_ms - offset(local_ms + DAY, &region);
    let info = region.to_offset_info(Timestamp::from_millisecond(later).ok()?);
    let is_later = info.abbreviation().eq_ignore_ascii_case(abbreviation)
        && later + offset(later, &region) == local_ms;
    Some(if is_later { later } else { to_instant(local_ms, &region) })
}

/// Converts a local time to an instant. An ambiguous time resolves to the earlier instant, and a
/// skipped time to the instant after the gap.
pub fn to_instant(local: i64, zone: &TimeZone) -> i64 {
    let before = offset(local - DAY, zone);
    let first = local - before;
    if offset(first, zone) == before {
        return first;
    }
    let after = offset(local + DAY, zone);
    let second = local - after;
    if offset(second, zone) == after { second } else { first }
}

#[cfg(test)]
mod tests {
    use super::{format_time, format_timestamp, parse_timestamp, parse_zone, to_instant};

    #[test]
    fn partial_timestamps_begin_their_period() {
        let text = |text| parse_timestamp(text).map(format_timestamp);
        assert_eq!(text("2020-02").as_deref(), Some("2020-02-01T00:00:00.000"));
        assert_eq!(text("2020-02-03T04:05+01:00").as_deref(), Some("2020-02-03T03:05:00.000"));
        assert_eq!(text("2020-02-29T24").as_deref(), Some("2020-03-01T00:00:00.000"));
        assert_eq!(text("2020-02-29T24:01"), None);
        assert_eq!(text("2020-02-30"), None);
        assert_eq!(format_time(36_000_000), "10:00");
    }

    #[test]
    fn daylight_saving_transitions_resolve_to_one_instant() {
        let berlin = parse_zone("Europe/Berlin").expect("a zone");
        let at = |text| to_instant(parse_timestamp(text).expect("a time"), &berlin);
        assert_eq!(format_timestamp(at("2021-03-28T02:30")), "2021-03-28T01:30:00.000");
        assert_eq!(format_timestamp(at("2021-10-31T02:30")), "2021-10-31T00:30:00.000");
        assert_eq!(format_timestamp(at("2021-07-01")), "2021-06-30T22:00:00.000");
    }
}
