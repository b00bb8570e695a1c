//! Parses the values in `krb5.conf`.

use super::ConfigError;
use super::profile::Profile;
use crate::crypto::EncryptionType::{
    self, Aes128Sha1, Aes128Sha256, Aes256Sha1, Aes256Sha384, Rc4Hmac,
};

/// A kind of value, with its description for error messages.
pub(super) struct Format<T> {
    parse: fn(&str) -> Option<T>,
    expected: &'static str,
}

pub(super) const DURATION: Format<i64> =
    Format { parse: duration_ms, expected: "a duration such as 300, 10h or 1d" };

pub(super) const TIMEOUT: Format<i64> =
    Format { parse: timeout_ms, expected: "a timeout such as 3000 or 3s" };

pub(super) const ATTEMPTS: Format<u32> = Format {
    parse: |value| value.parse().ok().map(|attempts: u32| attempts.max(1)),
    expected: "a number",
};

pub(super) const ENCRYPTION_TYPES: Format<Vec<EncryptionType>> =
    Format { parse: encryption_types, expected: "an AES or RC4 encryption type" };

/// Reads a setting in `[libdefaults]`. Returns `None` if it is not set.
pub(super) fn read<T>(
    profile: &Profile,
    name: &'static str,
    format: Format<T>,
) -> Result<Option<T>, ConfigError> {
    let Format { parse, expected } = format;
    let Some(value) = profile.default_value(name) else { return Ok(None) };
    let invalid = || ConfigError::Value { name, value: value.to_owned(), expected };
    parse(without_comment(value)).map(Some).ok_or_else(invalid)
}

/// Splits a list at whitespace and commas.
pub(super) fn items(value: &str) -> impl Iterator<Item = &str> {
    without_comment(value).split([' ', '\t', ',']).filter(|item| !item.is_empty())
}

pub(super) fn is_true(value: &str) -> bool {
    let value = without_comment(value).to_lowercase();
    !["n", "no", "false", "nil", "0", "off"].contains(&value.as_str())
}

/// The syntax has no comments after values, but many files have them and MIT Kerberos copes.
fn without_comment(value: &str) -> &str {
    value.split(['#', ';']).next().unwrap_or_default().trim()
}

/// Parses seconds, `H:M[:S]`, or a combination such as `1d 2h 3m 4s`.
fn duration_ms(value: &str) -> Option<i64> {
    let number = |text: &str| text.trim().parse::<u32>().ok().map(i64::from);
    if value.contains(':') {
        let parts = value.splitn(3, ':').zip([3_600_000, 60_000, 1000]);
        return parts.map(|(part, unit_ms)| Some(number(part)? * unit_ms)).sum();
    }
    let mut total_ms = 0;
    let mut rest = value;
    for (unit, unit_ms) in [('d', 86_400_000), ('h', 3_600_000), ('m', 60_000), ('s', 1000)] {
        if let Some((count, after)) = rest.split_once(unit) {
            total_ms += number(count)? * unit_ms;
            rest = after;
        }
    }
    if rest.is_empty() && !value.is_empty() {
        Some(total_ms)
    } else {
        Some(total_ms + number(rest)? * 1000)
    }
}

/// A plain number means milliseconds in Java and seconds in Heimdal. No useful timeout is below
/// 100 ms, so smaller numbers are seconds.
fn timeout_ms(value: &str) -> Option<i64> {
    match value.parse::<u32>() {
        Ok(timeout_ms @ 100..) => Some(timeout_ms.into()),
        _ => duration_ms(value).filter(|timeout_ms| *timeout_ms > 0),
    }
}

/// Parses a list of types and families, where `-` removes an item. Unsupported types are skipped.
fn encryption_types(value: &str) -> Option<Vec<EncryptionType>> {
    let mut types = Vec::new();
    for item in items(&value.to_lowercase()) {
        let named = types_named(item.trim_start_matches(['+', '-']));
        if item.starts_with('-') {
            types.retain(|listed| !named.contains(listed));
            continue;
        }
        for encryption_type in named {
            if !types.contains(encryption_type) {
                types.push(*encryption_type);
            }
        }
    }
    (!types.is_empty()).then_some(types)
}

fn types_named(name: &str) -> &'static [EncryptionType] {
    match name {
        "default" => &EncryptionType::ALL,
        "aes" => &[Aes256Sha1, Aes128Sha1, Aes256Sha384, Aes128Sha256],
        "aes128-cts-hmac-sha1-96" | "aes128-cts" | "aes128-sha1" | "17" => &[Aes128Sha1],
        "aes256-cts-hmac-sha1-96" | "aes256-cts" | "aes256-sha1" | "18" => &[Aes256Sha1],
        "aes128-cts-hmac-sha256-128" | "aes128-sha2" | "19" => &[Aes128Sha256],
        "aes256-cts-hmac-sha384-192" | "aes256-sha2" | "20" => &[Aes256Sha384],
        "rc4" | "rc4-hmac" | "arcfour-hmac" | "arcfour-hmac-md5" | "23" => &[Rc4Hmac],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_several_formats() {
        for value in ["5400", "1:30", "1:30:00", "90m", "0d 1h 30m 0s"] {
            assert_eq!(duration_ms(value), Some(5_400_000), "{value}");
        }
        for value in ["", "h", "-1", "1w"] {
            assert_eq!(duration_ms(value), None, "{value}");
        }
        assert_eq!(["3000", "3s", "3"].map(timeout_ms), [Some(3000); 3]);
    }
}
