//! Parses and formats ISO 8601 timestamps. Performs no I/O.

use ottla_connect_api::data::instants::{MS_NS, parse_ns};
use ottla_java::date_pattern::{Pattern, ZonedTime};

/// Parses an ISO 8601 timestamp to epoch milliseconds. The zone is required; the fraction is
/// optional and may have any length.
pub fn parse_instant(text: &str) -> Option<i64> {
    parse_ns(text)?.div_euclid(MS_NS).try_into().ok()
}

/// Formats epoch milliseconds like `java.time.Instant`.
pub fn format_instant(ms: i64) -> String {
    let pattern = match ms % 1000 {
        0 => "uuuu-MM-dd'T'HH:mm:ss'Z'",
        _ => "uuuu-MM-dd'T'HH:mm:ss.SSS'Z'",
    };
    Pattern::new(pattern).expect("both patterns are valid").format(&ZonedTime::utc(ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_are_read_with_any_fraction_and_written_as_by_java() {
        for (input, written) in [
            ("2020-01-01T00:00:00Z", "2020-01-01T00:00:00Z"),
            ("2020-05-08T07:55:44.099+0000", "2020-05-08T07:55:44.099Z"),
            ("2020-05-15T02:00:06.008000001+02:00", "2020-05-15T00:00:06.008Z"),
            ("1969-12-31T23:59:59.5Z", "1969-12-31T23:59:59.500Z"),
        ] {
            assert_eq!(parse_instant(input).map(format_instant).as_deref(), Some(written));
        }
        for invalid in ["", "2020-01-01", "1589500806008", "2020-01-01T00:00:00.ä"] {
            assert_eq!(parse_instant(invalid), None, "{invalid}");
        }
    }
}
