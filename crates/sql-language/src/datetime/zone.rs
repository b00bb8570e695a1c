//! Time zones, and the session setting that selects one.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use super::abbreviations;
use super::calendar::{
    DAY_US, HOUR_US, MINUTE_US, SECOND_US, TIMESTAMP_OUT_OF_RANGE, checked_timestamp, is_infinite,
};
use super::output::offset_text;
use super::tokens::{number, split_while};
use crate::interval::Interval;

/// The session setting that selects the time zone.
pub const ZONE_SETTING: &str = "timezone";

const UTC_NAME: &str = "UTC";
/// A POSIX offset is less than a week.
const POSIX_HOURS_MAX: i64 = 167;
/// The transitions of a POSIX zone that names none.
const DEFAULT_TRANSITIONS: &str = "M3.2.0,M11.1.0";
/// The calendar, and so every rule for daylight saving time, repeats after 400 years.
const CYCLE_SECONDS: i64 = 146_097 * 86_400;

/// A time zone.
#[derive(Clone, Debug)]
pub struct Zone(Offsets);

#[derive(Clone, Debug)]
enum Offsets {
    Fixed {
        offset_us: i64,
        abbreviation: Cow<'static, str>,
    },
    Region(TimeZone),
    /// The offset that an abbreviation has most recently had in a region.
    Abbreviation(&'static str, TimeZone),
}

/// Returns the time zone of a session, which is UTC by default.
pub fn session_zone(settings: &BTreeMap<String, String>) -> Result<Zone, String> {
    settings.get(ZONE_SETTING).map_or(Ok(Zone::UTC), |value| Zone::from_setting(value))
}

/// Returns the name of a session's time zone.
pub fn zone_name(settings: &BTreeMap<String, String>) -> &str {
    settings.get(ZONE_SETTING).map_or(UTC_NAME, String::as_str)
}

/// Checks a value of `SET TIME ZONE`, and returns it as `SHOW timezone` prints it.
pub fn setting_text(value: &str) -> Result<String, String> {
    let invalid = || format!("invalid value for parameter \"TimeZone\": \"{value}\"");
    if [UTC_NAME, "local", "default"].iter().any(|name| name.eq_ignore_ascii_case(value)) {
        return Ok(UTC_NAME.to_owned());
    }
    let text = match setting_offset_us(value) {
        Some(offset_us) => {
            let iso = offset_text(offset_us);
            format!("<{iso}>{}{}", if offset_us < 0 { '+' } else { '-' }, &iso[1..])
        }
        None => region(value)
            .and_then(|region| region.iana_name().map(str::to_owned))
            .unwrap_or_else(|| value.to_ascii_uppercase()),
    };
    Zone::from_name(&text).map(|_| text).ok_or_else(invalid)
}

/// Reads a number of hours or `INTERVAL 'text'`, both of which count east of UTC.
fn setting_offset_us(value: &str) -> Option<i64> {
    let seconds = match value.to_ascii_lowercase().strip_prefix("interval") {
        Some(quoted) => {
            let length = Interval::parse(quoted.trim().strip_prefix('\'')?.strip_suffix('\'')?)?;
            (length.months == 0 && length.days == 0).then_some(length.us / SECOND_US)?
        }
        None => {
            (value.trim().parse::<f64>().ok().filter(|hours| hours.is_finite())? * 3600.0) as i64
        }
    };
    Some(seconds.saturating_mul(SECOND_US))
}

impl Zone {
    pub const UTC: Self = Self::fixed(0, UTC_NAME);

    const fn fixed(offset_us: i64, abbreviation: &'static str) -> Self {
        Self(Offsets::Fixed { offset_us, abbreviation: Cow::Borrowed(abbreviation) })
    }

    /// Creates a zone without a name, from its offset east of UTC.
    pub(crate) const fn from_offset_us(offset_us: i64) -> Self {
        Self::fixed(offset_us, "")
    }

    /// Reads a value of `SET TIME ZONE`: a name, a number of hours or a POSIX specification.
    pub fn from_setting(value: &str) -> Result<Self, String> {
        Self::from_name(&setting_text(value)?).ok_or_else(|| unknown_zone(value))
    }

    /// Reads a zone in a timestamp or in a function's argument, where an abbreviation has priority
    /// over a name.
    pub(crate) fn from_argument(name: &str) -> Result<Self, String> {
        let zone = Self::from_abbreviation(name).or_else(|| Self::from_name(name));
        zone.ok_or_else(|| unknown_zone(name))
    }

    pub(super) fn from_abbreviation(name: &str) -> Option<Self> {
        if let Some(minutes) = abbreviations::offset_minutes(name) {
            return Some(Self::from_offset_us(minutes * MINUTE_US));
        }
        let (abbreviation, name) = abbreviations::region(name)?;
        Some(Self(Offsets::Abbreviation(abbreviation, region(name)?)))
    }

    /// Reads a name such as `Europe/Berlin`, or a POSIX specification.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case(UTC_NAME) {
            return Some(Self::UTC);
        }
        let Some(region) = region(name) else { return Self::from_posix(name) };
        if region.following(Timestamp::MIN).next().is_some() {
            return Some(Self(Offsets::Region(region)));
        }
        let info = region.to_offset_info(Timestamp::UNIX_EPOCH);
        let abbreviation = info.abbreviation().to_owned().into();
        Some(Self(Offsets::Fixed { offset_us: in_us(info.offset()), abbreviation }))
    }

    /// Reads a specification such as `GMT-02:00`, whose offset counts west of UTC.
    fn from_posix(text: &str) -> Option<Self> {
        let text = text.to_ascii_uppercase();
        let (name, rest) = match text.strip_prefix('<') {
            Some(quoted) => quoted.split_once('>')?,
            None => split_while(&text, |next| !next.is_ascii_digit() && !",+-".contains(next)),
        };
        let unsigned = rest.strip_prefix(['+', '-']).unwrap_or(rest);
        let (offset, daylight) = split_while(unsigned, |next| next.is_ascii_digit() || next == ':');
        if !daylight.is_empty() {
            let zone = TimeZone::posix(&text)
                .or_else(|_| TimeZone::posix(&format!("{text},{DEFAULT_TRANSITIONS}")));
            return zone.ok().map(|zone| Self(Offsets::Region(zone)));
        }
        let mut units = [(HOUR_US, POSIX_HOURS_MAX), (MINUTE_US, 59), (SECOND_US, 59)].into_iter();
        let mut west_us = 0;
        for field in offset.split(':') {
            let (unit_us, max) = units.next()?;
            west_us += number(field).ok().filter(|count| *count <= max)? * unit_us;
        }
        let offset_us = if rest.starts_with('-') { west_us } else { -west_us };
        Some(Self(Offsets::Fixed { offset_us, abbreviation: name.to_owned().into() }))
    }

    /// Replaces an abbreviation whose offset has changed with its region.
    pub(crate) fn into_region(self) -> Self {
        match self.0 {
            Offsets::Abbreviation(_, region) => Self(Offsets::Region(region)),
            _ => self,
        }
    }

    /// Returns true if the zone gives the same results as the default zone.
    pub fn is_utc(&self) -> bool {
        matches!(&self.0, Offsets::Fixed { offset_us: 0, abbreviation } if abbreviation == UTC_NAME)
    }

    /// Returns true if the zone's offset never changes.
    pub fn is_fixed(&self) -> bool {
        matches!(self.0, Offsets::Fixed { .. })
    }

    /// Returns true if the zone has rules, so that a time needs a date.
    pub(super) fn is_region(&self) -> bool {
        matches!(self.0, Offsets::Region(_))
    }

    /// Returns the offset east of UTC at an instant.
    pub(crate) fn offset_us(&self, instant_us: i64) -> i64 {
        match &self.0 {
            Offsets::Fixed { offset_us, .. } => *offset_us,
            Offsets::Region(region) => region_offset_us(region, instant_us),
            Offsets::Abbreviation(name, region) => {
                let after = equivalent_instant(instant_us.saturating_add(SECOND_US));
                let mut transitions = region.preceding(after).chain(region.following(after));
                transitions.find(|transition| transition.abbreviation() == *name).map_or_else(
                    || region_offset_us(region, instant_us),
                    |transition| in_us(transition.offset()),
                )
            }
        }
    }

    /// Returns the abbreviation at an instant, such as `CEST`.
    pub(crate) fn abbreviation(&self, instant_us: i64) -> String {
        match &self.0 {
            Offsets::Fixed { abbreviation, .. } => abbreviation.to_string(),
            Offsets::Region(region) | Offsets::Abbreviation(_, region) => {
                region.to_offset_info(equivalent_instant(instant_us)).abbreviation().to_owned()
            }
        }
    }

    /// Converts an instant to a local time, which can lie just before the first timestamp. An
    /// infinite time stays as it is.
    pub(crate) fn to_local(&self, instant_us: i64) -> Result<i64, String> {
        if is_infinite(instant_us) {
            return Ok(instant_us);
        }
        let local_us = instant_us.checked_add(self.offset_us(instant_us));
        local_us.filter(|us| !is_infinite(*us)).ok_or_else(|| TIMESTAMP_OUT_OF_RANGE.to_owned())
    }

    /// Converts a finite local time to an instant. A time that is skipped has the offset before the
    /// transition, and a time that occurs twice has the offset after it.
    pub(crate) fn to_instant(&self, local_us: i128) -> Result<i64, String> {
        let nearest_us = local_us.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        let offset_us = match &self.0 {
            Offsets::Fixed { offset_us, .. } => *offset_us,
            Offsets::Region(region) => local_offset_us(region, nearest_us),
            Offsets::Abbreviation(_, region) => {
                self.offset_us(nearest_us.saturating_sub(local_offset_us(region, nearest_us)))
            }
        };
        checked_timestamp(local_us - i128::from(offset_us))
    }
}

pub(super) fn unknown_zone(name: &str) -> String {
    format!("time zone \"{name}\" not recognized")
}

fn region(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).ok().filter(|zone| !zone.is_unknown())
}

fn in_us(offset: Offset) -> i64 {
    i64::from(offset.seconds()) * SECOND_US
}

/// Returns an instant in the range of the time zone database that has the same offset.
fn equivalent_instant(instant_us: i64) -> Timestamp {
    let seconds = instant_us.div_euclid(SECOND_US);
    let excess_cycles = (seconds / CYCLE_SECONDS - 1).max(0);
    Timestamp::from_second(seconds - excess_cycles * CYCLE_SECONDS).unwrap_or(Timestamp::MIN)
}

fn region_offset_us(region: &TimeZone, instant_us: i64) -> i64 {
    in_us(region.to_offset(equivalent_instant(instant_us)))
}

fn local_offset_us(region: &TimeZone, local_us: i64) -> i64 {
    let before = region_offset_us(region, local_us.saturating_sub(DAY_US));
    let after = region_offset_us(region, local_us.saturating_add(DAY_US));
    let is_after =
        before == after || region_offset_us(region, local_us.saturating_sub(after)) == after;
    if is_after { after } else { before }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_has_postgresqls_text_and_sign() {
        for (value, text, offset_minutes) in [
            ("default", "UTC", 0),
            ("asia/kolkata", "Asia/Kolkata", 330),
            ("-8", "<-08>+08", -480),
            ("5.5", "<+05:30>-05:30", 330),
            ("INTERVAL '-02:30'", "<-02:30>+02:30", -150),
            ("+02:00", "+02:00", -120),
            ("gmt-02:00", "GMT-02:00", 120),
        ] {
            assert_eq!(setting_text(value).as_deref(), Ok(text));
            let zone = Zone::from_setting(text).unwrap();
            assert_eq!(zone.offset_us(0), offset_minutes * MINUTE_US, "{value}");
        }
        for value in ["", "Mars/Olympus", "PDT", "168", "1e300", "nan"] {
            assert!(Zone::from_setting(value).is_err(), "{value}");
        }
    }
}
