//! Splits the text of a date, a time or an interval into tokens, as described in PostgreSQL's
//! manual, "Date/Time Input Interpretation".

use ottla_java::date_pattern::{MONTHS, WEEKDAYS};

use super::calendar::{HOUR_US, MINUTE_US, SECOND_US};
use super::zone::unknown_zone;

/// The highest hour of a numeric offset from UTC.
pub const OFFSET_HOURS_MAX: i64 = 15;
/// No valid text has more tokens.
const TOKENS_MAX: usize = 25;
/// The words that a digit can follow directly, apart from months and weekdays.
const LABELS: [&str; 12] = ["t", "j", "jd", "julian", "y", "m", "d", "h", "mm", "s", "am", "pm"];

/// The reason why text is not a valid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InputError {
    Syntax,
    FieldOutOfRange,
    OffsetOutOfRange,
    UnknownZone(String),
    /// The text has a word such as `today`, and the current time is not available.
    NeedsClock,
}

pub type InputResult<T> = Result<T, InputError>;

impl InputError {
    /// Returns the message for some text and the name of its type.
    pub fn message(&self, kind: &str, text: &str) -> String {
        match self {
            Self::Syntax => format!("invalid input syntax for type {kind}: \"{text}\""),
            Self::FieldOutOfRange if kind == "interval" => {
                format!("interval field value out of range: \"{text}\"")
            }
            Self::FieldOutOfRange => format!("date/time field value out of range: \"{text}\""),
            Self::OffsetOutOfRange => format!("time zone displacement out of range: \"{text}\""),
            Self::UnknownZone(name) => unknown_zone(name),
            Self::NeedsClock => {
                format!("the current time is not supported in this conversion: \"{text}\"")
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token<'t> {
    /// Digits with an optional fraction.
    Number(&'t str),
    /// Digits with colons, such as `04:05:06.7`.
    Clock(&'t str),
    /// Parts with separators, such as `1999-jan-08`, `1-6` or `europe/berlin`.
    Compound(&'t str),
    Word(&'t str),
    /// A sign and the digits and punctuation after it, such as `-08:00`.
    Signed {
        is_negative: bool,
        digits: &'t str,
    },
}

/// Splits lowercase text into tokens.
pub fn tokenize(text: &str) -> InputResult<Vec<Token<'_>>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let (token, after) = match first {
            '0'..='9' => numeric_token(rest),
            'a'..='z' => alphabetic_token(rest),
            '.' => {
                let after = skip_digits(&rest[1..]);
                (Token::Number(before(rest, after)), after)
            }
            '+' | '-' => {
                let unsigned = rest[1..].trim_ascii_start();
                if !starts_with_digit(unsigned) {
                    return Err(InputError::Syntax);
                }
                let (digits, after) =
                    split_while(unsigned, |next| matches!(next, '0'..='9' | ':' | '.' | '-'));
                (Token::Signed { is_negative: first == '-', digits }, after)
            }
            _ if first.is_ascii_whitespace() || first.is_ascii_punctuation() => {
                rest = &rest[1..];
                continue;
            }
            _ => return Err(InputError::Syntax),
        };
        if tokens.len() == TOKENS_MAX {
            return Err(InputError::Syntax);
        }
        tokens.push(token);
        rest = after;
    }
    Ok(tokens)
}

fn numeric_token(text: &str) -> (Token<'_>, &str) {
    let rest = skip_digits(text);
    let separator = match rest.chars().next() {
        Some(':') => {
            let (clock, after) = split_while(text, |next| matches!(next, '0'..='9' | ':' | '.'));
            return (Token::Clock(clock), after);
        }
        Some(separator @ ('-' | '/' | '.')) => separator,
        _ => return (Token::Number(before(text, rest)), rest),
    };
    let rest = &rest[1..];
    let after = if starts_with_digit(rest) {
        let after = skip_digits(rest);
        if separator == '.' && !after.starts_with('.') {
            return (Token::Number(before(text, after)), after);
        }
        after.trim_start_matches(|next: char| next.is_ascii_digit() || next == separator)
    } else {
        rest.trim_start_matches(|next: char| next.is_ascii_alphanumeric() || next == separator)
    };
    (Token::Compound(before(text, after)), after)
}

fn alphabetic_token(text: &str) -> (Token<'_>, &str) {
    let (word, rest) = split_while(text, |next| next.is_ascii_alphabetic());
    let is_keyword = || LABELS.contains(&word) || month_number(word).is_some() || is_weekday(word);
    match rest.chars().next() {
        Some('-' | '/' | '.') => {}
        Some('+' | '0'..='9') if !is_keyword() => {}
        _ => return (Token::Word(word), rest),
    }
    let (compound, after) =
        split_while(text, |next| next.is_ascii_alphanumeric() || "+-/_.:".contains(next));
    (Token::Compound(compound), after)
}

/// Returns the month, from 1 to 12, that has this name or abbreviation.
pub fn month_number(word: &str) -> Option<i64> {
    let word = if word == "sept" { "sep" } else { word };
    (1..).zip(MONTHS).find(|(_, name)| is_name(word, name)).map(|(month, _)| month)
}

pub fn is_weekday(word: &str) -> bool {
    matches!(word, "tues" | "weds" | "thur" | "thurs")
        || WEEKDAYS.iter().any(|name| is_name(word, name))
}

fn is_name(word: &str, name: &str) -> bool {
    word.eq_ignore_ascii_case(name) || word.eq_ignore_ascii_case(&name[..3])
}

/// Splits text after the leading characters that match.
pub fn split_while(text: &str, matches: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|next| !matches(next)).unwrap_or(text.len()))
}

pub fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit())
}

fn skip_digits(text: &str) -> &str {
    text.trim_start_matches(|next: char| next.is_ascii_digit())
}

/// Returns the part of `text` that precedes its suffix `rest`.
fn before<'t>(text: &'t str, rest: &str) -> &'t str {
    &text[..text.len() - rest.len()]
}

/// Reads digits without a sign.
pub fn number(digits: &str) -> InputResult<i64> {
    if digits.is_empty() || !skip_digits(digits).is_empty() {
        return Err(InputError::Syntax);
    }
    digits.parse().map_err(|_| InputError::FieldOutOfRange)
}

/// Splits a number such as `6.25` into its whole digits and the value of its fraction.
pub fn split_fraction(text: &str) -> InputResult<(&str, Option<f64>)> {
    let Some(point) = text.find('.') else { return Ok((text, None)) };
    let (whole, fraction) = text.split_at(point);
    if !skip_digits(&fraction[1..]).is_empty() {
        return Err(InputError::Syntax);
    }
    Ok((whole, Some(fraction.parse().unwrap_or(0.0))))
}

/// Rounds a fraction of a second to microseconds.
pub fn fraction_us(fraction: Option<f64>) -> i64 {
    fraction.map_or(0, |fraction| (fraction * 1e6).round_ties_even() as i64)
}

/// The fields of a [`Token::Clock`]. The hours have no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    pub hours: i64,
    pub minutes: i64,
    pub seconds_us: i64,
}

impl Clock {
    /// Reads the text. Two fields are minutes and seconds if they have a fraction, or if
    /// `prefers_seconds` is set.
    pub fn parse(text: &str, prefers_seconds: bool) -> InputResult<Self> {
        let (whole, fraction) = split_fraction(text)?;
        let field = |(index, digits): (usize, &str)| {
            if index > 0 && digits.is_empty() { Ok(0) } else { number(digits) }
        };
        let fields = whole.split(':').enumerate().map(field).collect::<InputResult<Vec<_>>>()?;
        let [hours, minutes, seconds] = match fields[..] {
            [minutes, seconds] if prefers_seconds || fraction.is_some() => [0, minutes, seconds],
            [hours, minutes] => [hours, minutes, 0],
            [hours, minutes, seconds] => [hours, minutes, seconds],
            _ => return Err(InputError::Syntax),
        };
        if minutes > 59 || seconds > 60 {
            return Err(InputError::FieldOutOfRange);
        }
        Ok(Self { hours, minutes, seconds_us: seconds * SECOND_US + fraction_us(fraction) })
    }
}

/// Reads an offset such as `8`, `0800` or `08:00:00`, and returns it in microseconds east of UTC.
pub fn offset_us(is_negative: bool, digits: &str) -> InputResult<i64> {
    let fields = digits.split(':').map(number).collect::<InputResult<Vec<_>>>()?;
    let [hours, minutes, seconds] = match fields[..] {
        [both] if digits.len() > 2 => [both / 100, both % 100, 0],
        [hours] => [hours, 0, 0],
        [hours, minutes] => [hours, minutes, 0],
        [hours, minutes, seconds] => [hours, minutes, seconds],
        _ => return Err(InputError::Syntax),
    };
    if hours > OFFSET_HOURS_MAX || minutes > 59 || seconds > 59 {
        return Err(InputError::OffsetOutOfRange);
    }
    let length_us = hours * HOUR_US + minutes * MINUTE_US + seconds * SECOND_US;
    Ok(if is_negative { -length_us } else { length_us })
}
