//! Formats dates in the local time zone.

use jiff::Timestamp;
use jiff::tz::TimeZone;

#[cfg_attr(unix, path = "local_time/unix.rs")]
#[cfg_attr(windows, path = "local_time/windows.rs")]
mod system;

/// Formats milliseconds since the epoch as `2026-01-31T12:00`.
pub(crate) fn date(ms: i64) -> String {
    format_in_zone(ms, local_zone(), "%Y-%m-%dT%H:%M")
}

/// Formats milliseconds since the epoch as `2026-01-31 12:00:00,000`.
pub(crate) fn log_timestamp(ms: i64) -> String {
    format_in_zone(ms, local_zone(), "%Y-%m-%d %H:%M:%S,%3f")
}

fn format_in_zone(ms: i64, zone: TimeZone, format: &str) -> String {
    let timestamp = Timestamp::from_millisecond(ms).unwrap_or_default();
    timestamp.to_zoned_datetime(zone).strftime(format).to_string()
}

fn local_zone() -> TimeZone {
    let name = local_zone_name();
    TimeZone::get(&name).or_else(|_| TimeZone::posix(&name)).unwrap_or(TimeZone::UTC)
}

/// Returns the time zone from `TZ`, falling back to the system zone and then to UTC. If the system
/// has a zone file but no zone name, returns the POSIX rule at the end of that file.
#[must_use]
pub fn local_zone_name() -> String {
    let named = std::env::var("TZ")
        .ok()
        .map(|name| name.trim_start_matches(':').to_owned())
        .filter(|name| TimeZone::get(name).is_ok());
    named.or_else(system::zone_name).unwrap_or_else(|| "UTC".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_use_the_time_zone() {
        let ms = 1_795_275_002_042;
        let format = "%Y-%m-%dT%H:%M:%S,%3f";
        assert_eq!(format_in_zone(ms, TimeZone::UTC, format), "2026-11-21T15:30:02,042");
        let berlin = TimeZone::get("Europe/Berlin").expect("the zone is in the time zone database");
        assert_eq!(format_in_zone(ms, berlin, format), "2026-11-21T16:30:02,042");
    }
}
