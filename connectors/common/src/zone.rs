//! Time zones named in settings, and conversions between instants and local times.
//!
//! A local time is the zone's wall-clock time, expressed in microseconds since 1970.

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};
use ottla_java::calendar::DAY_MS;
use ottla_java::date_pattern::{self, read_zone};

const SECOND_US: i64 = 1_000_000;

/// A time zone. Times outside the years -9999 to 9999, such as infinity, have a zero offset in
/// every zone.
#[derive(Clone, Debug)]
pub struct Zone(TimeZone);

impl Zone {
    /// Looks up a zone by name, such as `Europe/Berlin`, or by offset, such as `+01:00`. An empty
    /// name means UTC.
    pub fn from_name(name: &str) -> Option<Zone> {
        let zone = match read_zone(name) {
            _ if name.is_empty() => TimeZone::UTC,
            Some((date_pattern::Zone::Offset(ms), "")) => {
                TimeZone::fixed(Offset::from_seconds((ms / 1000) as i32).ok()?)
            }
            _ => TimeZone::get(name).ok()?,
        };
        Some(Zone(zone))
    }

    /// Parses a setting's value as a time zone.
    ///
    /// # Errors
    /// There is no such zone.
    pub fn parse(key: &str, name: &str) -> Result<Zone, String> {
        let reason = "expected a time zone such as Europe/Berlin, or an offset such as +01:00";
        Zone::from_name(name).ok_or_else(|| invalid(key, name, reason))
    }

    /// Reads a time zone setting.
    ///
    /// # Errors
    /// There is no such zone.
    pub fn from_setting(settings: &Settings, key: &str) -> Result<Zone, ConnectError> {
        Zone::parse(key, &settings.string(key)).map_err(ConnectError::config)
    }

    /// True if the offset is zero and has not changed since 1970.
    pub fn is_utc(&self) -> bool {
        self.offset_us(0) == 0 && self.0.following(Timestamp::UNIX_EPOCH).next().is_none()
    }

    /// Returns the IANA name, or `None` for a fixed offset.
    pub fn name(&self) -> Option<&str> {
        self.0.iana_name()
    }

    /// Returns the abbreviation in effect at an instant, such as `CEST`.
    pub fn abbreviation(&self, instant_us: i64) -> Option<String> {
        Some(self.0.to_offset_info(timestamp(instant_us)?).abbreviation().to_owned())
    }

    /// Returns the UTC offset at an instant.
    pub fn offset_us(&self, instant_us: i64) -> i64 {
        timestamp(instant_us).map_or(0, |instant| microseconds(self.0.to_offset(instant)))
    }

    /// Converts an instant to local time.
    pub fn local_us(&self, instant_us: i64) -> i64 {
        instant_us + self.offset_us(instant_us)
    }

    /// Converts a local time to an instant. A repeated or skipped time uses the offset in effect
    /// before the transition.
    pub fn instant_us(&self, local_us: i64) -> i64 {
        local_us - self.offsets_us(local_us).0
    }

    /// Converts a local time to the earliest instant it can represent, so that converting it back
    /// never gives a later time.
    pub fn earliest_instant_us(&self, local_us: i64) -> i64 {
        let (before, after) = self.offsets_us(local_us);
        local_us - before.max(after)
    }

    /// Returns the earliest local time at or after an instant. It precedes the current local time
    /// if clocks are about to be set back.
    pub fn earliest_local_us_from(&self, instant_us: i64) -> i64 {
        let local_us = self.local_us(instant_us);
        match timestamp(instant_us).and_then(|instant| self.0.following(instant).next()) {
            Some(change) => local_us.min(self.local_us(change.timestamp().as_microsecond())),
            None => local_us,
        }
    }

    /// Returns the next multiple of a period since midnight, or the next midnight if that comes
    /// first.
    pub fn next_multiple_ms(&self, now_ms: i64, period_ms: i64) -> i64 {
        let day = || {
            let today = Timestamp::from_millisecond(now_ms)?
                .to_zoned_datetime(self.0.clone())
                .start_of_day()?;
            let tomorrow = today.tomorrow()?.start_of_day()?;
            Ok::<_, jiff::Error>((
                today.timestamp().as_millisecond(),
                tomorrow.timestamp().as_millisecond(),
            ))
        };
        let (start_ms, end_ms) = day().unwrap_or((now_ms, now_ms.saturating_add(DAY_MS)));
        now_ms.saturating_add(period_ms - (now_ms - start_ms) % period_ms).min(end_ms)
    }

    /// Returns the offsets before and after a transition at a local time. They are equal if there
    /// is no transition.
    fn offsets_us(&self, local_us: i64) -> (i64, i64) {
        let Some(local) = timestamp(local_us) else { return (0, 0) };
        match self.0.to_ambiguous_timestamp(Offset::UTC.to_datetime(local)).offset() {
            AmbiguousOffset::Unambiguous { offset } => (microseconds(offset), microseconds(offset)),
            AmbiguousOffset::Gap { before, after } | AmbiguousOffset::Fold { before, after } => {
                (microseconds(before), microseconds(after))
            }
        }
    }
}

/// Offsets change only on whole-second boundaries.
fn timestamp(us: i64) -> Option<Timestamp> {
    Timestamp::from_second(us.div_euclid(SECOND_US)).ok()
}

fn microseconds(offset: Offset) -> i64 {
    i64::from(offset.seconds()) * SECOND_US
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::timestamp_us;

    fn us(text: &str) -> i64 {
        timestamp_us(text).expect("a timestamp")
    }

    fn berlin() -> Zone {
        Zone::from_name("Europe/Berlin").expect("a zone")
    }

    #[test]
    fn only_zones_that_never_have_an_offset_are_utc() {
        let is_utc = |name| Zone::from_name(name).expect(name).is_utc();
        assert!(["UTC", "utc", "Etc/UTC", "GMT", "+00:00"].into_iter().all(is_utc));
        assert!(!["Europe/Lisbon", "Europe/London", "-05:00"].into_iter().any(is_utc));
    }

    #[test]
    fn local_times_around_clock_changes_never_move_forward_as_offsets() {
        let zone = berlin();
        assert_eq!(zone.instant_us(us("2024-07-01 12:00:00")), us("2024-07-01 10:00:00"));
        assert_eq!(zone.instant_us(i64::MAX), i64::MAX);
        for (local, restored) in [
            ("2024-03-31 02:30:00", "2024-03-31 01:30:00"),
            ("2024-10-27 02:30:00", "2024-10-27 02:30:00"),
        ] {
            assert_eq!(zone.local_us(zone.earliest_instant_us(us(local))), us(restored));
        }
    }

    #[test]
    fn an_hour_that_will_be_repeated_is_not_in_the_past() {
        let earliest = |now| berlin().earliest_local_us_from(us(now));
        assert_eq!(earliest("2024-10-27 01:30:00+02"), us("2024-10-27 01:30:00"));
        assert_eq!(earliest("2024-10-27 02:30:00+02"), us("2024-10-27 02:00:00"));
        assert_eq!(earliest("2024-10-27 02:30:00+01"), us("2024-10-27 02:30:00"));
    }

    #[test]
    fn schedule_counts_from_the_midnight_of_the_zone() {
        let next = |now| berlin().next_multiple_ms(us(now) / 1000, 7 * 3_600_000) * 1000;
        assert_eq!(next("2024-06-01 07:00:00+02"), us("2024-06-01 14:00:00+02"));
        assert_eq!(next("2024-06-01 22:00:00+02"), us("2024-06-02 00:00:00+02"));
    }
}
