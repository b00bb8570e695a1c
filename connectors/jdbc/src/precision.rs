//! Finds values that a type would round. Databases do so without an error. Performs no I/O.

use ottla_connectors_common::time::{self, DAY_US};

/// The limit of a numeric or temporal type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// Number of fractional digits of a number or of a time's seconds.
    Scale(i32),
    /// A date without a time of day.
    Day,
    Float,
    Double,
    /// MySQL's `FLOAT(M,D)` and `DOUBLE(M,D)`, with the scale `D`.
    ScaledFloat(i32),
    ScaledDouble(i32),
}

impl Precision {
    /// Returns true if the type stores a value unchanged. `text` is a number, a time or an array of
    /// them, and may be quoted. Invalid input is left for the database to reject.
    pub fn holds(self, text: &str) -> bool {
        let mut items = text.split(',').map(|item| item.trim_matches(['\'', '"', '{', '}']));
        items.all(|item| match self {
            Precision::Scale(scale) => digits(item).is_empty() || scale_of(item) <= scale,
            Precision::Day => {
                let time =
                    item.split([' ', 'T']).find(|part| part.contains(':')).unwrap_or_default();
                digits(time.split(['+', '-']).next().unwrap_or_default()).is_empty()
            }
            Precision::Float => item.parse::<f32>().ok().is_none_or(|number| {
                is_written_as(item, number) || is_written_as(item, f64::from(number))
            }),
            Precision::Double => {
                item.len() <= f64::DIGITS as usize
                    || item.parse::<f64>().ok().is_none_or(|number| is_written_as(item, number))
            }
            // The binary value that such a column stores has more digits than its scale.
            Precision::ScaledFloat(scale) | Precision::ScaledDouble(scale) => {
                let is_stored = |number: f64| match self {
                    Precision::ScaledFloat(_) => {
                        f64::from(mysql_round(number, scale) as f32) == number
                    }
                    _ => mysql_round(number, scale) == number,
                };
                Precision::Scale(scale).holds(item) || item.parse().is_ok_and(is_stored)
            }
        })
    }

    /// Returns a number that is equal for two values exactly if the type stores them as one value,
    /// or `None` if `text` is neither a number nor a time. MariaDB `truncates_times`, whereas the
    /// other databases round them.
    pub fn stored(self, text: &str, truncates_times: bool) -> Option<i128> {
        let text = text.split('\'').nth(1).unwrap_or(text);
        let float = || text.parse::<f64>().ok();
        Some(match self {
            Precision::Day => instant_us(text)?.div_euclid(DAY_US).into(),
            Precision::Scale(scale) if text.contains(':') => {
                let unit_us = 10_i64.pow(6 - scale.clamp(0, 6).unsigned_abs());
                let half_us = if truncates_times { 0 } else { unit_us / 2 };
                (instant_us(text)? + half_us).div_euclid(unit_us).into()
            }
            Precision::Scale(scale) => unscaled(text, scale)?,
            Precision::Float => (float()? as f32).to_bits().into(),
            Precision::Double => float()?.to_bits().into(),
            Precision::ScaledFloat(scale) => (mysql_round(float()?, scale) as f32).to_bits().into(),
            Precision::ScaledDouble(scale) => mysql_round(float()?, scale).to_bits().into(),
        })
    }
}

/// Parses a timestamp, a date, or a time on the first day of 1970.
fn instant_us(text: &str) -> Option<i64> {
    let local = text.trim_end_matches(" +00");
    time::local_timestamp_us(local)
        .or_else(|| Some(text.parse::<jiff::Timestamp>().ok()?.as_microsecond()))
        .or_else(|| time::local_timestamp_us(&format!("1970-01-01 {local}")))
}

/// Rounds a number half away from zero, and returns its digits.
fn unscaled(text: &str, scale: i32) -> Option<i128> {
    let (mantissa, exponent) = split_exponent(text);
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let number: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift = scale.checked_add(exponent)?.checked_sub(fraction.len().try_into().ok()?)?;
    let factor = 10_i128.checked_pow(shift.unsigned_abs())?;
    if shift >= 0 {
        return number.checked_mul(factor);
    }
    Some(number.checked_add(number.signum() * (factor / 2))? / factor)
}

/// Rounds a number with MySQL's arithmetic, which turns 1.14 into 1.1400000000000001.
fn mysql_round(number: f64, scale: i32) -> f64 {
    let factor = 10_f64.powi(scale);
    number.floor() + ((number - number.floor()) * factor).round_ties_even() / factor
}

/// Returns a number in a type's parentheses, such as the scale of `decimal(9,2)` for index 1.
pub fn type_argument(declared: &str, index: usize) -> Option<i32> {
    declared.split(['(', ')']).nth(1)?.split(',').nth(index)?.parse().ok()
}

/// Returns true if the shortest representation of `number` has the same digits as `text`.
fn is_written_as(text: &str, number: impl ToString) -> bool {
    digits(text).replace('.', "") == digits(&number.to_string()).replace('.', "")
}

/// Returns a number's text from its first to its last nonzero digit, without the exponent.
fn digits(text: &str) -> &str {
    split_exponent(text).0.trim_matches(|character| !matches!(character, '1'..='9'))
}

fn split_exponent(text: &str) -> (&str, i32) {
    text.rsplit_once(['e', 'E'])
        .and_then(|(mantissa, exponent)| Some((mantissa, exponent.parse().ok()?)))
        .unwrap_or((text, 0))
}

/// Returns the smallest scale that stores a value. It is negative for a multiple of ten.
fn scale_of(text: &str) -> i32 {
    let (mantissa, exponent) = split_exponent(text);
    // A date can be written with dots, so a time's fraction is looked for after its first colon.
    let mantissa = mantissa.split_once(':').map_or(mantissa, |(_, time)| time);
    let (whole, rest) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = rest.split(|character: char| !character.is_ascii_digit()).next();
    let scale = match fraction.unwrap_or_default().trim_end_matches('0') {
        "" => whole.trim_end_matches('0').len() as i32 - whole.len() as i32,
        fraction => fraction.len() as i32,
    };
    scale.saturating_sub(exponent)
}

#[cfg(test)]
mod tests {
    use super::Precision::{Day, Double, Float, Scale, ScaledDouble, ScaledFloat};

    #[test]
    fn values_that_are_stored_as_one_have_the_same_number() {
        for (precision, value, same, different) in [
            (Scale(2), "-1.235", "-1.24", "-1.234"),
            (Scale(2), "1e-7", "0", "5e-3"),
            (
                Scale(0),
                "'2024-02-29 23:59:59.5'",
                "2024-03-01 00:00:00 +00",
                "2024-02-29 23:59:59.4",
            ),
            (
                Scale(0),
                "2024-02-29T12:00:00.1Z",
                "2024-02-29T13:00:00+01:00",
                "2024-02-29T12:00:01Z",
            ),
            (Scale(1), "10:00:00.11", "10:00:00.1", "10:00:00.15"),
            (Day, "2024-02-29 23:00:00", "2024-02-29", "2024-03-01"),
            (Float, "16777217", "16777216", "16777218"),
        ] {
            let stored = |text| precision.stored(text, false).expect(text);
            assert_eq!(stored(value), stored(same), "{value}");
            assert_ne!(stored(value), stored(different), "{value}");
        }
        assert_eq!(Scale(0).stored("10:00:00.9", true), Scale(0).stored("10:00:00", true));
    }

    #[test]
    fn values_that_would_be_rounded_are_found() {
        for (precision, exact, rounded) in [
            (Scale(2), "-1.2300", "1.235"),
            (Scale(2), "1.2345e2", "1E-3"),
            (Scale(-2), "1200.0", "1230"),
            (Scale(0), "0E-10", r#"{"1","2.5"}"#),
            (Scale(0), "'2024-02-29 12:34:56.000'", "'2024-02-29 12:34:56.001'"),
            (Scale(0), "2024.01.15 10:00:00", "2024.01.15 10:00:00.5"),
            (Scale(3), "12:34:56.789+02", "CONVERT_TZ('2024-02-29 12:34:56.7891','+00:00',@@a)"),
            (Day, "0044-03-15 BC", "2024-02-29T10:00:00Z"),
            (Day, "2024-02-29 00:00:00.000", "2024-02-29 00:00:00.001"),
            (Day, "Feb 29 2024", "Feb 29 2024 10:00"),
            (Float, "0.1", "16777217"),
            (Float, "0.10000000149011612", "0.123456789"),
            (Double, "0.10000000000000000000", "1234567890123456789.01"),
            (Double, "NaN", "9007199254740993"),
            (ScaledFloat(2), "19.989999771118164", "19.125"),
            (ScaledFloat(2), "-19.989999771118164", "19.9900001"),
            (ScaledDouble(2), "1.1400000000000001", "1.141"),
            (ScaledDouble(2), "1.14", "1e-7"),
        ] {
            assert!(precision.holds(exact), "{precision:?} {exact}");
            assert!(!precision.holds(rounded), "{precision:?} {rounded}");
        }
    }
}
