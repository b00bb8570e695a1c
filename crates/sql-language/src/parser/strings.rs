//! PostgreSQL's additional notations for strings: `E'a\n'` and `$tag$a$tag$`.

use std::iter::Peekable;
use std::str::CharIndices;

type Characters<'t> = Peekable<CharIndices<'t>>;

/// Returns true if the text starts with a string in one of these notations.
pub(super) fn starts_string(text: &str) -> bool {
    text.starts_with("E'") || text.starts_with("e'") || dollar_quote(text).is_some()
}

/// Returns the content of the string at the start of the text, and its length in bytes. Returns
/// `None` if it is not terminated, or has an invalid escape sequence.
pub fn read_string(text: &str) -> Option<(String, usize)> {
    let Some(quote) = dollar_quote(text) else { return read_escaped(text) };
    let (content, _) = text[quote.len()..].split_once(quote)?;
    Some((content.to_owned(), content.len() + 2 * quote.len()))
}

/// Returns the `$tag$` at the start of the text.
fn dollar_quote(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('$')?;
    let length = rest.find(|next: char| !next.is_alphanumeric() && next != '_')?;
    let is_number = rest.starts_with(|first: char| first.is_ascii_digit());
    (!is_number && rest[length..].starts_with('$')).then(|| &text[..length + 2])
}

fn read_escaped(text: &str) -> Option<(String, usize)> {
    let mut content = Vec::new();
    let mut characters = text.char_indices().peekable();
    characters.nth(1);
    loop {
        let character = match characters.next()? {
            (index, '\'') if characters.next_if(|(_, next)| *next == '\'').is_none() => {
                return Some((String::from_utf8(content).ok()?, index + 1));
            }
            (_, '\\') if let Some(byte) = escaped_byte(&mut characters) => {
                content.push(u8::try_from(byte).ok()?);
                continue;
            }
            (_, '\\') => escaped_character(&mut characters)?,
            (_, character) => character,
        };
        content.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
    }
}

/// Reads the octal or hexadecimal number after a backslash, if one follows.
fn escaped_byte(characters: &mut Characters<'_>) -> Option<u32> {
    let mut rest = characters.clone();
    let is_hexadecimal = rest.next_if(|(_, next)| *next == 'x').is_some();
    let byte = if is_hexadecimal { number(&mut rest, 16, 2) } else { number(&mut rest, 8, 3) }?;
    *characters = rest;
    Some(byte)
}

fn escaped_character(characters: &mut Characters<'_>) -> Option<char> {
    Some(match characters.next()?.1 {
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'u' => code_point(characters, 4)?,
        'U' => code_point(characters, 8)?,
        other => other,
    })
}

fn code_point(characters: &mut Characters<'_>, digits: usize) -> Option<char> {
    let found = characters.clone().take(digits).take_while(|(_, next)| next.is_ascii_hexdigit());
    (found.count() == digits).then(|| char::from_u32(number(characters, 16, digits)?))?
}

/// Reads a number of at least one digit.
fn number(characters: &mut Characters<'_>, radix: u32, digits_max: usize) -> Option<u32> {
    std::iter::from_fn(|| characters.next_if(|(_, next)| next.is_digit(radix))?.1.to_digit(radix))
        .take(digits_max)
        .reduce(|number, digit| number * radix + digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_end_at_their_closing_quote() {
        for (text, expected) in [
            (r"E'a\'b''c\\' rest", Some((r"a'b'c\", 12))),
            (r"e'\n\101\xc3\xa4\u00e9\xz'", Some(("\nAäéxz", 26))),
            ("$$it's; $a$$$ rest", Some(("it's; $a", 12))),
            ("$a$ $$ $a$", Some((" $$ ", 10))),
            (r"E'open\'", None),
            (r"E'\xff'", None),
            ("$a$ $b$", None),
        ] {
            assert!(starts_string(text), "{text}");
            let expected = expected.map(|(content, length)| (content.to_owned(), length));
            assert_eq!(read_string(text), expected, "{text}");
        }
        assert!(!starts_string("$1$") && !starts_string("${name}"));
    }
}
