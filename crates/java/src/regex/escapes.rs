//! The escapes that Rust's engines lack or read differently. Classes nest, so every translation is
//! also valid within brackets.

use std::fmt::Write as _;

/// The POSIX classes, with their ASCII members and their Unicode members.
const POSIX_CLASSES: [(&str, &str, &str); 12] = [
    ("Alnum", "0-9A-Za-z", r"\p{Alphabetic}\p{Nd}"),
    ("Alpha", "A-Za-z", r"\p{Alphabetic}"),
    ("Blank", r"\x09\x20", r"\x09\p{Zs}"),
    ("Cntrl", r"\x00-\x1f\x7f", r"\p{Cc}"),
    ("Digit", "0-9", r"\p{Nd}"),
    ("Graph", r"\x21-\x7e", r"[^\p{White_Space}\p{C}]"),
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Print", r"\x20-\x7e", r"\P{C}"),
    ("Punct", r"\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e", r"\p{P}"),
    ("Space", r"\x09-\x0d\x20", r"\p{White_Space}"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("XDigit", "0-9A-Fa-f", "0-9A-Fa-f"),
];

/// The classes of `java.lang.Character` and the most common Unicode blocks, with their members.
const OTHER_CLASSES: [(&str, &str); 15] = [
    ("InBasicLatin", r"\x00-\x7f"),
    ("InCombiningDiacriticalMarks", r"\x{300}-\x{36f}"),
    ("javaAlphabetic", r"\p{Alphabetic}"),
    ("javaDefined", r"\p{Assigned}"),
    ("javaDigit", r"\p{Nd}"),
    ("javaISOControl", r"\p{Cc}"),
    ("javaIdeographic", r"\p{Ideographic}"),
    ("javaLetter", r"\p{L}"),
    ("javaLetterOrDigit", r"\p{L}\p{Nd}"),
    ("javaLowerCase", r"\p{Lowercase}"),
    ("javaMirrored", r"\p{Bidi_Mirrored}"),
    ("javaSpaceChar", r"\p{Z}"),
    ("javaTitleCase", r"\p{Lt}"),
    ("javaUpperCase", r"\p{Uppercase}"),
    ("javaWhitespace", r"\x09-\x0d\x1c-\x1f[\p{Z}&&[^\x{a0}\x{2007}\x{202f}]]"),
];

/// The characters that classes such as `\w` and `\p{Alpha}` match.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Classes {
    /// Java's default.
    Ascii,
    /// Java's with the flag `(?U)`.
    Unicode,
    /// A POSIX class matches in either meaning, and `\d`, `\s` and `\w` are not translated.
    Lenient,
}

/// Translates the escape whose backslash precedes `text`, and returns it with the remaining text.
/// Returns `None` if the escape needs no translation. `is_negated` is true within `[^…]`.
pub(super) fn translate(text: &str, classes: Classes, is_negated: bool) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let escaped = characters.next()?;
    let rest = characters.as_str();
    let caret = if escaped.is_ascii_uppercase() { "^" } else { "" };
    let class = |members: &str| format!("[{caret}{members}]");
    match escaped {
        'Q' => {
            let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            Some((literal(quoted.chars()), rest))
        }
        'c' => {
            let control = u8::try_from(characters.next()?).ok()? ^ 0x40;
            Some((literal([char::from(control)]), characters.as_str()))
        }
        '0' if rest.starts_with(|next: char| next.is_digit(8)) => {
            (1..=3).rev().find_map(|length| {
                let (digits, rest) = rest.split_at_checked(length)?;
                Some((literal([char::from(u8::from_str_radix(digits, 8).ok()?)]), rest))
            })
        }
        'p' | 'P' => {
            let (name, rest) = rest.strip_prefix('{')?.split_once('}')?;
            Some((class(&members(name, classes, is_negated != (escaped == 'P'))?), rest))
        }
        'h' | 'H' => Some((class(r"\x09\x{180e}\p{Zs}"), rest)),
        'v' | '<' | '>' if classes == Classes::Lenient => None,
        'v' | 'V' => Some((class(r"\x0a-\x0d\x{85}\x{2028}\x{2029}"), rest)),
        '<' | '>' => Some((literal([escaped]), rest)),
        _ if classes != Classes::Ascii => None,
        'd' | 'D' => Some((class("0-9"), rest)),
        's' | 'S' => Some((class(r"\x09-\x0d\x20"), rest)),
        'w' | 'W' => Some((class("0-9A-Z_a-z"), rest)),
        _ => None,
    }
}

/// Returns the members of a named class.
fn members(name: &str, classes: Classes, is_negated: bool) -> Option<String> {
    if let Some((_, members)) = OTHER_CLASSES.iter().find(|(known, _)| *known == name) {
        return Some((*members).to_owned());
    }
    let (name, classes) =
        name.strip_prefix("Is").map_or((name, classes), |name| (name, Classes::Unicode));
    let (_, ascii, unicode) = POSIX_CLASSES.iter().find(|(known, ..)| *known == name)?;
    Some(match classes {
        Classes::Ascii => (*ascii).to_owned(),
        Classes::Unicode => (*unicode).to_owned(),
        Classes::Lenient if is_negated => format!("[{ascii}]&&[{unicode}]"),
        Classes::Lenient => format!("{ascii}{unicode}"),
    })
}

fn literal(characters: impl IntoIterator<Item = char>) -> String {
    let mut escaped = String::new();
    for character in characters {
        let _ = write!(escaped, r"\x{{{:x}}}", u32::from(character));
    }
    escaped
}
