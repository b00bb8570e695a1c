//! The system time zone on Unix.

use jiff::tz::TimeZone;

/// The file that holds the machine's time zone.
const ZONE_FILE: &str = "/etc/localtime";

/// Returns the IANA name of the system zone, or its POSIX rule if the name is unknown.
pub(super) fn zone_name() -> Option<String> {
    linked_name().or_else(|| rule(&std::fs::read(ZONE_FILE).ok()?))
}

fn linked_name() -> Option<String> {
    let file = std::fs::canonicalize(ZONE_FILE).ok()?;
    let (_, name) = file.to_str()?.split_once("/zoneinfo/")?;
    TimeZone::get(name).is_ok().then(|| name.to_owned())
}

/// Returns the POSIX rule in the last line of a zone file.
fn rule(file: &[u8]) -> Option<String> {
    let before = file.strip_suffix(b"\n")?;
    let start = before.iter().rposition(|byte| *byte == b'\n')? + 1;
    let rule = std::str::from_utf8(&before[start..]).ok()?;
    TimeZone::posix(rule).ok().map(|_| rule.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_without_a_name_have_a_rule() {
        let file = b"TZif2\0\n\0\nCET-1CEST,M3.5.0,M10.5.0/3\n";
        assert_eq!(rule(file).as_deref(), Some("CET-1CEST,M3.5.0,M10.5.0/3"));
        assert_eq!(rule(b"TZif\0\0"), None);
        assert_eq!(rule(b"TZif2\n\0\xff\n"), None);
    }
}
