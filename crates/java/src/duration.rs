//! Parses durations in `java.time.Duration` format. Performs no I/O.

use crate::calendar::DAY_MS;

const SECOND_MS: i64 = 1000;
const DAYS: [(char, i64); 1] = [('D', DAY_MS)];
const TIMES: [(char, i64); 3] = [('H', 3600 * SECOND_MS), ('M', 60 * SECOND_MS), ('S', SECOND_MS)];

/// Parses an ISO 8601 duration with units of days or smaller into milliseconds, such as
/// `P1DT2H30M1.5S`, `PT-6H` or `-P1D`.
///
/// # Errors
/// Returns Java's error message if the string is invalid.
pub fn parse_duration(text: &str) -> Result<i64, String> {
    duration(text).ok_or_else(|| "Text cannot be parsed to a Duration".to_owned())
}

fn duration(text: &str) -> Option<i64> {
    let upper = text.to_ascii_uppercase();
    let (sign, rest) = match upper.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, upper.strip_prefix('+').unwrap_or(&upper)),
    };
    let rest = rest.strip_prefix('P').filter(|rest| !rest.is_empty())?;
    let (days, times) = match rest.split_once('T') {
        // A T must be followed by something.
        Some((days, times)) => (days, Some(times).filter(|times| !times.is_empty())?),
        None => (rest, ""),
    };
    let mut total_ms: i64 = 0;
    for (mut section, mut units) in [(days, &DAYS[..]), (times, &TIMES)] {
        while !section.is_empty() {
            let end = section.find(|character: char| character.is_ascii_alphabetic())?;
            let index = units.iter().position(|(name, _)| section[end..].starts_with(*name))?;
            total_ms = total_ms.checked_add(amount(&section[..end], units[index])?)?;
            units = &units[index + 1..];
            section = &section[end + 1..];
        }
    }
    Some(sign * total_ms)
}

/// Converts an amount in the given unit to milliseconds. Seconds may have up to nine fractional
/// digits.
fn amount(number: &str, (unit, unit_ms): (char, i64)) -> Option<i64> {
    let (integer, fraction) = match number.split_once(['.', ',']) {
        Some((integer, fraction)) if unit == 'S' && fraction.len() <= 9 => (integer, fraction),
        Some(_) => return None,
        None => (number, "0"),
    };
    let unsigned = integer.strip_prefix(['+', '-']).unwrap_or(integer);
    if !unsigned.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction_ms: i64 = format!("{fraction:0<3}")[..3].parse().ok()?;
    let total = unsigned.parse::<i64>().ok()?.checked_mul(unit_ms)?.checked_add(fraction_ms)?;
    Some(if integer.starts_with('-') { -total } else { total })
}
