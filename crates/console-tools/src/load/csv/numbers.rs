//! Numbers as spreadsheets write them. They are converted as text, so no digit is lost.

use std::fmt;
use std::net::Ipv4Addr;

/// Consumers that read numbers as doubles, such as JavaScript, round longer integers.
const EXACT_DIGITS_MAX: usize = 15;
const CURRENCIES: [char; 5] = ['$', '€', '£', '¥', '₹'];
/// The characters that separate thousands with either decimal mark.
const GROUP_SEPARATORS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::load) enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    pub(super) const ALL: [Self; 2] = [Self::Point, Self::Comma];

    pub(super) fn other(self) -> Self {
        match self {
            Self::Point => Self::Comma,
            Self::Comma => Self::Point,
        }
    }

    fn character(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }
}

/// The parts of a number.
pub(super) struct Number<'a> {
    is_negative: bool,
    pub(super) currency: Option<char>,
    /// The digits before the decimal mark, which may be grouped.
    integer: &'a str,
    fraction: Option<&'a str>,
    exponent: Option<&'a str>,
}

impl<'a> Number<'a> {
    /// Parses a number. An [identifier](is_identifier) is not a number.
    pub(super) fn parse(text: &'a str, mark: DecimalMark) -> Option<Self> {
        let currency = text.chars().find(|character| CURRENCIES.contains(character));
        // Accountants write zero as a dash, and a negative amount as `(4.50)` or `4.50-`.
        let bare = without_currency(text);
        if bare == "-" && currency.is_some() {
            return Self::parse_signed("0", mark, currency);
        }
        let in_parentheses = bare.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
        let Some(amount) = in_parentheses.or_else(|| bare.strip_suffix('-')) else {
            return Self::parse_signed(text, mark, currency);
        };
        let number = Self::parse_signed(amount, mark, currency)?;
        // `(1)` may be a label.
        let is_amount = number.has_decimal_mark() || currency.is_some();
        (is_amount && !number.is_negative).then_some(Self { is_negative: true, ..number })
    }

    fn parse_signed(text: &'a str, mark: DecimalMark, currency: Option<char>) -> Option<Self> {
        // The symbol may precede or follow the sign.
        let signed = without_currency(text);
        let unsigned = signed.strip_prefix(['-', '−', '+']).unwrap_or(signed);
        let unsigned =
            if signed.len() == text.len() { without_currency(unsigned) } else { unsigned };
        let (mantissa, exponent) = split_optional(unsigned, &['e', 'E']);
        let (integer, fraction) = split_optional(mantissa, &[mark.character()]);
        let is_valid_exponent = |exponent: &str| {
            let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            is_digits(digits) && digits.parse().is_ok_and(|power: u16| power < 300)
        };
        let is_valid_integer = match integer {
            "" => fraction.is_some(),
            "0" => true,
            _ if integer.starts_with('0') => false,
            // Without a fraction, groups with ordinary spaces are more likely a phone number.
            _ if integer.contains(' ') && fraction.is_none() => false,
            _ => is_digits(integer) || is_grouped(integer, mark),
        };
        let is_valid = is_valid_integer
            && fraction.is_none_or(is_digits)
            && exponent.is_none_or(is_valid_exponent)
            && !is_identifier(text);
        let is_negative = signed.starts_with(['-', '−']);
        is_valid.then_some(Self { is_negative, currency, integer, fraction, exponent })
    }

    /// Returns the value with the precision of a double.
    pub(super) fn approximate(&self) -> f64 {
        let fraction = self.fraction.unwrap_or_default();
        let digits = self.integer.chars().chain(fraction.chars());
        let unscaled = digits
            .filter_map(|digit| digit.to_digit(10))
            .fold(0.0, |value, digit| value * 10.0 + f64::from(digit));
        let exponent = self.exponent.and_then(|power| power.parse().ok()).unwrap_or(0);
        let scale = i32::try_from(fraction.len()).unwrap_or(i32::MAX);
        let magnitude = unscaled * 10_f64.powi(exponent - scale);
        if self.is_negative { -magnitude } else { magnitude }
    }

    pub(super) fn has_decimal_mark(&self) -> bool {
        self.fraction.is_some()
    }

    pub(super) fn is_integer(&self) -> bool {
        self.fraction.is_none() && self.exponent.is_none()
    }
}

/// Formats the number as JSON.
impl fmt::Display for Number<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative { "-" } else { "" };
        let digits: String = self.integer.chars().filter(char::is_ascii_digit).collect();
        write!(formatter, "{sign}{digits:0>1}")?;
        if let Some(fraction) = self.fraction {
            write!(formatter, ".{fraction}")?;
        }
        self.exponent.map_or(Ok(()), |exponent| write!(formatter, "e{exponent}"))
    }
}

/// Returns whether the text is a number with either decimal mark, or an identifier.
pub(super) fn is_number(text: &str) -> bool {
    is_identifier(text) || DecimalMark::ALL.iter().any(|mark| Number::parse(text, *mark).is_some())
}

/// Returns whether digits would be damaged as a number: a code with a leading zero, a phone number
/// with a plus sign, an IP address, a code such as `12E3`, or a long ID.
pub(super) fn is_identifier(text: &str) -> bool {
    const PHONE_DIGITS_MIN: usize = 7;
    if let Some(digits) = text.strip_prefix('+') {
        return digits.len() >= PHONE_DIGITS_MIN && is_digits(digits);
    }
    let digits = text.strip_prefix('-').unwrap_or(text);
    let has_leading_zero = digits.len() > 1 && digits.starts_with('0') && is_digits(digits);
    // Data frames write the integers of a column with missing values as `12.0`.
    let integer = digits.strip_suffix(".0").unwrap_or(digits);
    let is_long = integer.len() > EXACT_DIGITS_MAX && is_digits(integer);
    // Spreadsheets write the sign of an exponent.
    let is_code = text
        .split_once(['e', 'E'])
        .is_some_and(|(left, right)| is_digits(left) && is_digits(right));
    has_leading_zero || is_long || is_code || text.parse::<Ipv4Addr>().is_ok()
}

/// Returns whether the text is a number with a percent sign or a short unit.
pub(super) fn has_unit(text: &str) -> bool {
    const UNIT_BYTES_MAX: usize = 3;
    let without_word = match text.rsplit_once(' ') {
        Some((number, unit))
            if unit.len() <= UNIT_BYTES_MAX && unit.chars().all(char::is_alphabetic) =>
        {
            number
        }
        _ => text,
    };
    let number = without_word.trim_end_matches('%');
    number.len() < text.len() && is_number(number.trim())
}

fn without_currency(text: &str) -> &str {
    text.strip_prefix(CURRENCIES).or_else(|| text.strip_suffix(CURRENCIES)).map_or(text, str::trim)
}

fn split_optional<'a>(text: &'a str, separators: &[char]) -> (&'a str, Option<&'a str>) {
    match text.split_once(separators) {
        Some((before, after)) => (before, Some(after)),
        None => (text, None),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_grouped(integer: &str, mark: DecimalMark) -> bool {
    let Some(separator) = integer.chars().find(|character| !character.is_ascii_digit()) else {
        return false;
    };
    let mut groups = integer.split(separator);
    (separator == mark.other().character() || GROUP_SEPARATORS.contains(&separator))
        && groups.next().is_some_and(|first| is_digits(first) && first.len() <= 3)
        && groups.all(|group| is_digits(group) && group.len() == 3)
}
