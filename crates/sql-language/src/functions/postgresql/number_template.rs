//! The templates with which `TO_CHAR` formats numbers.

use ottla_java::decimal::Rounding;

use crate::datum::Datum;

const UNSUPPORTED: &str = "A number's template supports 9, 0, the separators , . G and D, the \
    prefixes FM and S, the suffix MI, and currency signs, % and spaces around the digits";
const LITERALS: [char; 6] = ['$', '€', '£', '¥', '%', ' '];
/// PostgreSQL drops a double's decimal places beyond this number of digits.
const DOUBLE_DIGITS_MAX: usize = 15;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sign {
    /// A minus or a space before the first digit.
    Default,
    /// A minus or a plus before the first digit.
    Explicit,
    /// A minus or a space after the last digit.
    Trailing,
}

pub(super) struct NumberTemplate<'a> {
    /// False if the template starts with `FM`.
    is_padded: bool,
    prefix: &'a str,
    sign: Sign,
    /// The digits and group separators before the decimal point.
    integer: &'a str,
    fraction: &'a str,
    suffix: &'a str,
}

impl<'a> NumberTemplate<'a> {
    pub(super) fn new(template: &'a str) -> Result<Self, String> {
        let unpadded = strip_keyword(template, "FM");
        let text = unpadded.unwrap_or(template);
        let (prefix, text) = text.split_at(text.len() - text.trim_start_matches(LITERALS).len());
        let (text, suffix) = text.split_at(text.trim_end_matches(LITERALS).len());
        let (sign, digits) = if let Some(digits) = strip_keyword(text, "S") {
            (Sign::Explicit, digits)
        } else if let Some(digits) = text.strip_suffix("MI").or_else(|| text.strip_suffix("mi")) {
            (Sign::Trailing, digits)
        } else {
            (Sign::Default, text)
        };
        let (integer, fraction) = digits.split_once(['.', 'D', 'd']).unwrap_or((digits, ""));
        let is_valid = integer.starts_with(is_digit)
            && integer.ends_with(is_digit)
            && digits.ends_with(is_digit)
            && integer.chars().all(|next| "09,Gg".contains(next))
            && fraction.chars().all(is_digit);
        if !is_valid {
            return Err(UNSUPPORTED.to_owned());
        }
        Ok(Self { is_padded: unpadded.is_none(), prefix, sign, integer, fraction, suffix })
    }

    pub(super) fn format(&self, number: &Datum) -> Result<String, String> {
        let rounded = self.round(number)?;
        let is_negative = rounded.starts_with('-');
        let (integer, fraction) = self.digits(rounded.trim_start_matches('-'));
        let space = if self.is_padded { " " } else { "" };
        let sign = match self.sign {
            _ if is_negative => "-",
            Sign::Explicit => "+",
            _ => space,
        };
        let (leading, trailing) = if self.sign == Sign::Trailing { ("", sign) } else { (sign, "") };
        let mut digits = integer.chars();
        let mut padding = String::new();
        let mut grouped = String::new();
        for symbol in self.integer.chars() {
            match if is_digit(symbol) { digits.next() } else { None } {
                Some(digit) if digit != ' ' => grouped.push(digit),
                None if !grouped.is_empty() => grouped.push(','),
                _ => padding.push_str(space),
            }
        }
        let point = if self.fraction.is_empty() { "" } else { "." };
        let Self { prefix, suffix, .. } = self;
        Ok(format!("{prefix}{padding}{leading}{grouped}{point}{fraction}{trailing}{suffix}"))
    }

    fn round(&self, number: &Datum) -> Result<String, String> {
        let places = self.fraction.len();
        let too_long = || format!("Cannot format {number} with {places} decimal places");
        if let Datum::Double(number) = number {
            let integer_digits = format!("{:.0}", number.abs()).len();
            let fits = places == 0 || integer_digits + places <= DOUBLE_DIGITS_MAX;
            return (fits && number.is_finite())
                .then(|| format!("{number:.places$}"))
                .ok_or_else(too_long);
        }
        let (exact, places) =
            number.as_decimal().zip(u8::try_from(places).ok()).ok_or_else(too_long)?;
        Ok(exact.with_scale(places.into(), Rounding::HalfUp).plain())
    }

    /// Returns a digit or a space for each integer position, and the digits of the fraction.
    fn digits(&self, magnitude: &str) -> (String, String) {
        let (mut integer, mut fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
        let positions = self.integer.matches(is_digit).count();
        if integer.len() > positions {
            return ("#".repeat(positions), "#".repeat(fraction.len()));
        }
        if !self.is_padded {
            let required = self.fraction.trim_end_matches('9').len();
            fraction = &fraction[..fraction.trim_end_matches('0').len().max(required)];
        }
        if integer == "0" && !fraction.is_empty() {
            integer = "";
        }
        let required = self.integer.matches(is_digit).skip_while(|digit| *digit == "9").count();
        let zeros = "0".repeat(required.saturating_sub(integer.len()));
        let spaces = " ".repeat(positions - zeros.len() - integer.len());
        (format!("{spaces}{zeros}{integer}"), fraction.to_owned())
    }
}

fn is_digit(symbol: char) -> bool {
    matches!(symbol, '0' | '9')
}

fn strip_keyword<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    text.strip_prefix(keyword).or_else(|| text.strip_prefix(&keyword.to_ascii_lowercase()))
}
