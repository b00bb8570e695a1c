//! Human-readable formatting of numbers, sizes and times. Performs no I/O.

use std::fmt::Display;

use jiff::Timestamp;

/// Formats an integer with thousands separators: `18,403,129`.
#[must_use]
pub fn count(number: impl TryInto<i128>) -> String {
    let number = number.try_into().unwrap_or(i128::MAX);
    let digits = number.unsigned_abs().to_string();
    let mut text = String::from(if number < 0 { "-" } else { "" });
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with a noun, adding an `s` for the plural: `1 topic`, `1,204 topics`.
#[must_use]
pub fn pluralize(number: impl TryInto<i128>, noun: &str) -> String {
    let number = count(number);
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// Joins the first `names_max` names with commas, followed by a count of the rest.
pub fn join_truncated(names: impl IntoIterator<Item = impl Display>, names_max: usize) -> String {
    let mut names = names.into_iter();
    let first: Vec<String> = names.by_ref().take(names_max).map(|name| name.to_string()).collect();
    match names.count() {
        0 => first.join(", "),
        others => format!("{} and {} more", first.join(", "), count(others)),
    }
}

/// Formats a rate, with one decimal place if it is below 10: `0.4`, `1,312`.
#[must_use]
pub fn rate(per_second: f64) -> String {
    match per_second.abs() {
        size if size > 0.0 && size < 0.05 => "<0.1".to_owned(),
        size if size > 0.0 && size < 9.95 => format!("{per_second:.1}"),
        _ => count(per_second.round() as i64),
    }
}

/// Formats a size in decimal units: `512 B`, `6.4 GB`, `118 GB`.
#[must_use]
pub fn bytes(size: i64) -> String {
    let mut scaled = size as f64;
    let mut unit = "B";
    for larger in ["KB", "MB", "GB", "TB", "PB"] {
        if scaled.abs() < 999.5 {
            break;
        }
        scaled /= 1000.0;
        unit = larger;
    }
    let decimals = usize::from(unit != "B" && scaled.abs() < 99.95);
    format!("{scaled:.decimals$} {unit}")
}

/// Formats a duration using its two largest units: `18 ms`, `3.1 s`, `2 h 10 min`, `7 d`.
#[must_use]
pub fn duration(ms: i64) -> String {
    const UNITS: [(i64, &str); 4] = [(86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")];
    let seconds = ms / 1000;
    match ms {
        ..1000 => return format!("{} ms", ms.max(0)),
        1000..10_000 if ms % 1000 >= 100 => return format!("{seconds}.{} s", ms % 1000 / 100),
        _ => {}
    }
    let largest = UNITS.iter().position(|(length, _)| seconds >= *length).unwrap_or_default();
    let (length, unit) = UNITS[largest];
    let whole = format!("{} {unit}", count(seconds / length));
    match UNITS.get(largest + 1).map(|(shorter, unit)| (seconds % length / shorter, unit)) {
        Some((rest @ 1.., unit)) => format!("{whole} {rest} {unit}"),
        _ => whole,
    }
}

/// Parses a whole number. Commas must separate thousands, as in [`count`], so `1,5` is invalid.
#[must_use]
pub fn parse_count<T: std::str::FromStr>(text: &str) -> Option<T> {
    let mut groups = text.trim_start_matches('-').split(',');
    let has_leading_group = (1..=3).contains(&groups.next()?.len());
    let is_grouped = groups.all(|group| has_leading_group && group.len() == 3);
    is_grouped.then(|| text.replace(',', "").parse().ok())?
}

/// Parses a duration such as `30s`, `10m`, `2h` or `7d`, and returns its milliseconds.
#[must_use]
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    let (number, unit) = text.split_at(text.find(|character: char| !character.is_ascii_digit())?);
    let seconds = match unit.trim() {
        "s" => 1,
        "m" | "min" => 60,
        "h" => 3600,
        "d" => 86_400,
        "w" => 604_800,
        _ => return None,
    };
    number.parse::<i64>().ok()?.checked_mul(seconds * 1000)
}

/// Parses a size with a decimal unit, such as `500MB` or `1.5 TB`. Returns `None` if it is invalid,
/// has no unit, or is less than one byte.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<i64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match text[number.len()..].to_ascii_uppercase().as_str() {
        "B" => 1.0,
        "K" | "KB" => 1e3,
        "M" | "MB" => 1e6,
        "G" | "GB" => 1e9,
        "T" | "TB" => 1e12,
        _ => return None,
    };
    let size = number.trim().parse::<f64>().ok()? * unit;
    (1.0..1e18).contains(&size).then_some(size.round() as i64)
}

/// Formats a timestamp in UTC: `2026-03-01T14:31:07.912Z`. Returns `None` if the timestamp is out
/// of range, which can happen with record timestamps.
#[must_use]
pub fn format_timestamp(epoch_ms: i64) -> Option<String> {
    Timestamp::from_millisecond(epoch_ms).ok().map(|timestamp| format!("{timestamp:.3}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_exact_with_commas() {
        let counts = [0, 999, -1000, i64::MAX].map(count);
        assert_eq!(counts, ["0", "999", "-1,000", "9,223,372,036,854,775,807"]);
        assert_eq!([1, 2000].map(|number| pluralize(number, "topic")), ["1 topic", "2,000 topics"]);
        assert_eq!([0.0, 0.01, 0.44, 9.97, 1312.2].map(rate), ["0", "<0.1", "0.4", "10", "1,312"]);
    }

    #[test]
    fn sizes_have_three_digits_at_most() {
        let sizes = [0, 999, 1000, 999_999, 6_400_000_000, 118_000_000_000].map(bytes);
        assert_eq!(sizes, ["0 B", "999 B", "1.0 KB", "1.0 MB", "6.4 GB", "118 GB"]);
    }

    #[test]
    fn durations_have_two_units_at_most() {
        let spans = [-5, 18, 3000, 3140, 38_900, 7_830_000, 604_800_000].map(duration);
        assert_eq!(spans, ["0 ms", "18 ms", "3 s", "3.1 s", "38 s", "2 h 10 min", "7 d"]);
    }

    #[test]
    fn out_of_range_timestamps_are_not_formatted() {
        assert_eq!(format_timestamp(1500).as_deref(), Some("1970-01-01T00:00:01.500Z"));
        assert_eq!(format_timestamp(i64::MAX), None);
    }
}
