//! Java `DateTimeFormatter` and `SimpleDateFormat` patterns, such as `yyyy-MM-dd'T'HH:mm:ssX`.
//! Performs no I/O.
//!
//! Month and day names are in English. The caller is responsible for time zone rules.

mod fields;
mod read;
mod write;

pub use read::{Parsed, Zone, read_zone};
pub use write::ZonedTime;

const ERAS: [&str; 2] = ["BC", "AD"];
/// The English names of the months.
pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
/// The English names of the weekdays, starting with Sunday.
pub const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// The supported `DateTimeFormatter` letters with their maximum repeat counts. Rarely used fields
/// are omitted.
const LETTERS: [(&str, usize); 7] =
    [("Wa", 1), ("wdhHkKmsV", 2), ("DQq", 3), ("zO", 4), ("GMLEecXxZ", 5), ("S", 9), ("uyYAn", 19)];
const SIMPLE_LETTERS: &str = "GyYMLwWdDFHhKkmsSEuaZzX";
/// Letters that earlier releases accepted with any repeat count.
const LEGACY_LETTERS: &str = "yuMLdDHhkKmsSaEeczZXxVOGnAQqr";

/// A compiled pattern for formatting and parsing times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    items: Vec<Item>,
    class: Class,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Item {
    /// A pattern letter and its repeat count.
    Field(char, usize),
    Text(String),
    Optional(Vec<Item>),
}

/// The Java class whose rules apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    DateTimeFormatter,
    SimpleDateFormat,
    /// A non-lenient `SimpleDateFormat`, which rejects out-of-range values.
    Strict,
}

/// Formats milliseconds since the Unix epoch in UTC with a `SimpleDateFormat` pattern.
///
/// # Errors
/// Returns Java's error message if the pattern is invalid.
pub fn format(ms: i64, pattern: &str) -> Result<String, String> {
    Ok(Pattern::simple(pattern)?.format(&ZonedTime::utc(ms)))
}

/// Parses a string with a `SimpleDateFormat` pattern into milliseconds since the Unix epoch. As in
/// Java, trailing text is ignored and out-of-range values roll over. Returns `None` if parsing
/// fails or the string has a named zone.
pub fn parse(text: &str, pattern: &str) -> Option<i64> {
    Pattern::simple(pattern).ok()?.parse(text).ok()?.utc_ms()
}

impl Pattern {
    /// Compiles a `DateTimeFormatter` pattern that parses case-insensitively. The error is Java's
    /// message.
    pub fn new(text: &str) -> Result<Self, String> {
        Self::compile(text, Class::DateTimeFormatter, true)
    }

    /// Like `new`, but also accepts patterns such as `aa`, which Java rejects but earlier releases
    /// accepted.
    pub fn unchecked(text: &str) -> Result<Self, String> {
        Self::compile(text, Class::DateTimeFormatter, false)
    }

    /// Compiles a lenient `SimpleDateFormat` pattern. The error is Java's message.
    pub fn simple(text: &str) -> Result<Self, String> {
        Self::compile(text, Class::SimpleDateFormat, true)
    }

    /// Compiles a non-lenient `SimpleDateFormat` pattern. The error is Java's message.
    pub fn strict(text: &str) -> Result<Self, String> {
        Self::compile(text, Class::Strict, true)
    }

    fn compile(text: &str, class: Class, is_checked: bool) -> Result<Self, String> {
        let is_simple = class != Class::DateTimeFormatter;
        let mut levels = vec![Vec::new()];
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            let (item, length) = match character {
                'a'..='z' | 'A'..='Z' => {
                    let count = rest.len() - rest.trim_start_matches(character).len();
                    if is_checked || count > 19 || !LEGACY_LETTERS.contains(character) {
                        check(character, count, is_simple)?;
                    }
                    (Item::Field(character, count), count)
                }
                '\'' => quoted(rest, is_simple).ok_or_else(|| {
                    if is_simple {
                        "Unterminated quote".to_owned()
                    } else {
                        format!("Pattern ends with an incomplete string literal: {text}")
                    }
                })?,
                '[' if !is_simple => {
                    levels.push(Vec::new());
                    rest = &rest[1..];
                    continue;
                }
                ']' if !is_simple => (Item::Optional(levels.pop().unwrap_or_default()), 1),
                '{' | '}' | '#' if !is_simple && is_checked => {
                    return Err(format!("Pattern includes reserved character: '{character}'"));
                }
                other => (Item::Text(other.to_string()), other.len_utf8()),
            };
            let level = levels.last_mut();
            level.ok_or("Pattern invalid as it contains ] without previous [")?.push(item);
            rest = &rest[length..];
        }
        // Unclosed optional sections extend to the end of the pattern.
        let items = levels.into_iter().rev().reduce(|inner, mut outer| {
            outer.push(Item::Optional(inner));
            outer
        });
        Ok(Self { items: items.unwrap_or_default(), class })
    }

    fn is_simple(&self) -> bool {
        self.class != Class::DateTimeFormatter
    }
}

/// Rejects unknown pattern letters and excessive repeat counts.
fn check(letter: char, count: usize, is_simple: bool) -> Result<(), String> {
    if is_simple {
        return match letter {
            'X' if count > 3 => Err(format!("invalid ISO 8601 format: length={count}")),
            _ if SIMPLE_LETTERS.contains(letter) => Ok(()),
            _ => Err(format!("Illegal pattern character '{letter}'")),
        };
    }
    match LETTERS.iter().find(|(letters, _)| letters.contains(letter)) {
        None => Err(format!("Unknown pattern letter: {letter}")),
        Some((_, most)) if count > *most => Err(format!("Too many pattern letters: {letter}")),
        Some(_) => Ok(()),
    }
}

/// Reads the quoted literal at the start of `pattern`. Returns it with the number of bytes
/// consumed.
fn quoted(pattern: &str, is_simple: bool) -> Option<(Item, usize)> {
    // Two quotes are an escaped quote. If a third follows, `DateTimeFormatter` treats the first as
    // opening a literal.
    if pattern.starts_with("''") && (is_simple || !pattern.starts_with("'''")) {
        return Some((Item::Text("'".to_owned()), 2));
    }
    let mut end = 1 + pattern[1..].find('\'')?;
    while pattern[end..].starts_with("''") {
        end += 2 + pattern[end + 2..].find('\'')?;
    }
    Some((Item::Text(pattern[1..end].replace("''", "'")), end + 1))
}
