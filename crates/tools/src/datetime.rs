//! Parses and formats command-line timestamps. Performs no I/O.

use ottla_java::date_pattern::{self, Pattern};

/// Parses `2026-01-31T12:00:00.000`, optionally followed by `Z`, `+02`, `+0200` or `+02:00`, into
/// milliseconds since the epoch.
///
/// # Errors
/// Returns the message of the corresponding Java exception.
pub(crate) fn parse_datetime(text: &str) -> Result<i64, String> {
    let (_, time) = text
        .split_once('T')
        .filter(|(_, time)| !time.is_empty())
        .ok_or("Error parsing timestamp. It does not contain a 'T' according to ISO8601 format")?;
    let zone = if time.contains(['+', '-', 'Z']) { "" } else { "Z" };
    let text = format!("{text}{zone}");
    let parsed = Pattern::strict("yyyy-MM-dd'T'HH:mm:ss.SSSX")?.parse(&text)?;
    Ok(parsed.utc_ms().unwrap_or(parsed.local_ms))
}

/// Formats a timestamp in the form that `--to-datetime` accepts.
pub(crate) fn format_datetime(ms: i64) -> String {
    date_pattern::format(ms, "yyyy-MM-dd'T'HH:mm:ss.SSSX").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datetimes_are_read_as_java_reads_them() {
        for (text, expected) in [
            ("1970-01-01T00:00:00.000", 0),
            ("2023-11-14T22:13:20.000", 1_700_000_000_000),
            ("2023-11-14T22:13:20.123Z", 1_700_000_000_123),
            ("2023-11-15T00:13:20.000+02:00", 1_700_000_000_000),
            ("2023-11-14T20:43:20.000-0130", 1_700_000_000_000),
            ("2023-11-14T23:13:20.000+01", 1_700_000_000_000),
            ("2024-02-29T00:00:00.000Z", 1_709_164_800_000),
        ] {
            assert_eq!(parse_datetime(text), Ok(expected), "{text}");
        }
        for text in [
            "2023-11-14T22:13:20",
            "2023-02-29T00:00:00.000",
            "2023-13-01T00:00:00.000",
            "2023-11-14T24:00:00.000",
            "2023-11-14T22:13:20.000+1",
            "2023-11-14Tx",
        ] {
            let zone = if text.contains('+') { "" } else { "Z" };
            let expected_error = format!("Unparseable date: \"{text}{zone}\"");
            assert_eq!(parse_datetime(text), Err(expected_error), "{text}");
        }
        for text in ["", "2023-11-14", "2023-11-14T"] {
            assert!(
                parse_datetime(text)
                    .is_err_and(|expected_error| expected_error.contains("does not contain a 'T'"))
            );
        }
    }

    #[test]
    fn datetimes_round_trip() {
        for ms in [0, 1_700_000_000_123, 1_709_164_800_000, 4_102_444_799_999] {
            assert_eq!(parse_datetime(&format_datetime(ms)), Ok(ms), "{}", format_datetime(ms));
        }
    }
}
