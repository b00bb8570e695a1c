//! The system time zone on Windows.

use jiff::tz::TimeZone;

/// Returns the IANA name that corresponds to the zone in the system settings.
pub(super) fn zone_name() -> Option<String> {
    TimeZone::try_system().ok()?.iana_name().map(str::to_owned)
}
