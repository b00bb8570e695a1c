//! Parses the `.properties` format as `java.util.Properties` does: `key=value`, `key:value` or
//! `key value` lines, comments that start with `#` or `!`, line continuations with a trailing
//! backslash, and `\n`, `\t` and `\uXXXX` escapes.

use crate::{SyntaxError, decode_properties};

/// Length of `\uXXXX`.
const ESCAPE_LEN: usize = 6;

/// An entry and the line it starts on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    pub line: usize,
    pub key: String,
    pub value: String,
}

/// A character and its position in the file.
#[derive(Clone, Copy)]
struct PositionedChar {
    character: char,
    line: usize,
    column: usize,
}

/// Decodes and parses a file.
///
/// # Errors
/// The same as for [`decode_properties`] and [`parse`].
pub fn read(bytes: &[u8]) -> Result<Vec<Property>, SyntaxError> {
    parse(&decode_properties(bytes)?)
}

/// Parses text with `\n` line endings and returns the entries in file order. Keys may repeat, in
/// which case Java uses the last value.
///
/// # Errors
/// Rejects a malformed `\u` escape, as Java does.
pub fn parse(text: &str) -> Result<Vec<Property>, SyntaxError> {
    let mut properties = Vec::new();
    let mut lines = text.split('\n').enumerate();
    while let Some((index, line)) = lines.next() {
        let mut logical = positioned_chars(index, line);
        if logical.first().is_none_or(|first| matches!(first.character, '#' | '!')) {
            continue;
        }
        while ends_with_continuation(&logical) {
            logical.pop();
            let Some((index, next)) = lines.next() else { break };
            logical.extend(positioned_chars(index, next));
        }
        let (key, value) = split(&logical);
        let key = unescape(key)?;
        let value = unescape(value)?;
        properties.push(Property { line: index + 1, key, value });
    }
    Ok(properties)
}

/// Returns a line's characters, skipping its indentation.
fn positioned_chars(index: usize, line: &str) -> Vec<PositionedChar> {
    let all = line.chars().enumerate().map(|(at, character)| PositionedChar {
        character,
        line: index + 1,
        column: at + 1,
    });
    all.skip_while(PositionedChar::is_blank).collect()
}

impl PositionedChar {
    fn is_blank(&self) -> bool {
        matches!(self.character, ' ' | '\t' | '\u{c}')
    }

    fn is_separator(&self) -> bool {
        matches!(self.character, '=' | ':')
    }
}

fn ends_with_continuation(line: &[PositionedChar]) -> bool {
    line.iter().rev().take_while(|positioned| positioned.character == '\\').count() % 2 == 1
}

/// Splits a line into key and value. The key ends at the first unescaped separator or whitespace.
fn split(line: &[PositionedChar]) -> (&[PositionedChar], &[PositionedChar]) {
    let mut is_escaped = false;
    let end = line.iter().position(|positioned| {
        let is_end = !is_escaped && (positioned.is_blank() || positioned.is_separator());
        is_escaped = !is_escaped && positioned.character == '\\';
        is_end
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let value = match trim_start(rest) {
        [first, value @ ..] if first.is_separator() => value,
        value => value,
    };
    (key, trim_start(value))
}

fn trim_start(line: &[PositionedChar]) -> &[PositionedChar] {
    let start = line.iter().position(|positioned| !positioned.is_blank());
    &line[start.unwrap_or(line.len())..]
}

fn unescape(mut rest: &[PositionedChar]) -> Result<String, SyntaxError> {
    let mut plain = String::with_capacity(rest.len());
    while let [first, after @ ..] = rest {
        let (character, length) = match (first.character, after.first()) {
            ('\\', None) => break,
            ('\\', Some(escaped)) => match escaped.character {
                'n' => ('\n', 2),
                'r' => ('\r', 2),
                't' => ('\t', 2),
                'f' => ('\u{c}', 2),
                'u' => unicode(rest).ok_or_else(|| malformed(rest))?,
                other => (other, 2),
            },
            (character, _) => (character, 1),
        };
        plain.push(character);
        rest = &rest[length..];
    }
    Ok(plain)
}

/// Decodes a `\uXXXX` escape or a surrogate pair. Returns the character and the number of input
/// characters consumed.
fn unicode(rest: &[PositionedChar]) -> Option<(char, usize)> {
    let units = [code_unit(rest), rest.get(ESCAPE_LEN..).and_then(code_unit)];
    units[0]?;
    let character = char::decode_utf16(units.into_iter().flatten()).next()?.ok()?;
    Some((character, character.len_utf16() * ESCAPE_LEN))
}

fn code_unit(rest: &[PositionedChar]) -> Option<u16> {
    let escape: String =
        rest.get(..ESCAPE_LEN)?.iter().map(|positioned| positioned.character).collect();
    let digits = escape.strip_prefix("\\u")?;
    // `from_str_radix` would also accept a sign.
    let is_hexadecimal = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    u16::from_str_radix(digits, 16).ok().filter(|_| is_hexadecimal)
}

fn malformed(rest: &[PositionedChar]) -> SyntaxError {
    let escape: String =
        rest.iter().take(ESCAPE_LEN).map(|positioned| positioned.character).collect();
    SyntaxError {
        line: rest[0].line,
        column: rest[0].column,
        cause: format!("{escape} is not a Unicode character; write \\\\ for a backslash"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_line_is_read() {
        let cases: [(&str, &[(&str, &str)]); 13] = [
            ("a=b", &[("a", "b")]),
            ("  a : b c \n", &[("a", "b c ")]),
            ("a b", &[("a", "b")]),
            ("a = = b", &[("a", "= b")]),
            ("# note\n! note \\\n\na", &[("a", "")]),
            ("a=1,\\\n   2", &[("a", "1,2")]),
            ("a=1,\\\n\nb=2", &[("a", "1,"), ("b", "2")]),
            ("a=1\\\n#2", &[("a", "1#2")]),
            ("a\\=b=c\\u0041\\t", &[("a=b", "cA\t")]),
            ("a=\\uD83D\\ude00!", &[("a", "😀!")]),
            ("a=\\\\", &[("a", "\\")]),
            ("a=x\\", &[("a", "x")]),
            ("a=\\q", &[("a", "q")]),
        ];
        for (text, expected) in cases {
            let read = parse(text).expect("well-formed");
            let read: Vec<_> = read.iter().map(|p| (p.key.as_str(), p.value.as_str())).collect();
            assert_eq!(read, expected, "{text:?}");
        }
    }

    #[test]
    fn malformed_unicode_escapes_are_rejected_with_their_position() {
        for (text, position) in [
            ("a=1\nb = C:\\users", "line 2, column 7: \\users is"),
            ("a=1,\\\n  \\u12", "line 2, column 3: \\u12 is"),
            ("\\u+123", "line 1, column 1: \\u+123 is"),
            ("a=\\ud83d\\u0041", "line 1, column 3: \\ud83d is"),
            ("a=\\ude00", "line 1, column 3: \\ude00 is"),
        ] {
            let error = parse(text).expect_err("malformed").to_string();
            assert!(error.starts_with(position), "{error}");
        }
        assert_eq!(parse("# C:\\users\n"), Ok(Vec::new()));
    }
}
