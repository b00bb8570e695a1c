//! Translates the syntax of `java.util.regex` for the `fancy_regex` crate.

mod escapes;

use std::fmt::Write as _;
use std::iter::Peekable;
use std::str::Chars;

use escapes::Classes;

/// Java's `UNICODE_CHARACTER_CLASS` flag. In Rust's syntax, it would make quantifiers reluctant.
const UNICODE_CLASSES: &str = "(?U)";

/// Translates a pattern. In Java, `\d`, `\s`, `\w` and POSIX classes such as `\p{Alpha}` match only
/// ASCII characters by default, and the text between `\Q` and `\E` is literal.
#[must_use]
pub fn pattern(java: &str) -> String {
    match java.strip_prefix(UNICODE_CLASSES) {
        Some(rest) => translate(rest, Classes::Unicode),
        None => translate(java, Classes::Ascii),
    }
}

/// Like [`pattern`], but classes also match Unicode characters, as in Rust's syntax. This is for
/// settings whose stored values may rely on that.
#[must_use]
pub fn lenient_pattern(java: &str) -> String {
    translate(java, Classes::Lenient)
}

/// Like [`lenient_pattern`], but the result must match the whole input.
#[must_use]
pub fn anchored_pattern(java: &str) -> String {
    format!(r"\A(?:{})\z", lenient_pattern(java))
}

/// Translates one escape as [`lenient_pattern`] does, and returns it with the remaining text. `text`
/// starts after the backslash, and `is_negated` is true within `[^…]`. Returns `None` if the escape
/// needs no translation.
#[must_use]
pub fn lenient_escape(text: &str, is_negated: bool) -> Option<(String, &str)> {
    escapes::translate(text, Classes::Lenient, is_negated)
}

fn translate(java: &str, classes: Classes) -> String {
    let mut translated = String::new();
    // Whether the members of each open bracket are negated.
    let mut brackets = Vec::new();
    let mut rest = java.chars();
    while let Some(character) = rest.next() {
        let is_negated = brackets.last() == Some(&true);
        if character == '\\'
            && let Some((escape, after)) = escapes::translate(rest.as_str(), classes, is_negated)
        {
            translated.push_str(&escape);
            rest = after.chars();
            continue;
        }
        translated.push(character);
        match character {
            '\\' => translated.extend(rest.next()),
            '[' => brackets.push(is_negated != rest.as_str().starts_with('^')),
            ']' => {
                brackets.pop();
            }
            _ => {}
        }
    }
    translated
}

/// Translates a replacement string. `groups` has the name of each of the pattern's groups, starting
/// with group 0.
///
/// # Errors
/// Fails where `Matcher.appendReplacement` does.
pub fn replacement(java: &str, groups: &[Option<&str>]) -> Result<String, String> {
    let mut translated = String::new();
    let mut rest = java.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '\\' => match rest.next().ok_or("character to be escaped is missing")? {
                '$' => translated.push_str("$$"),
                escaped => translated.push(escaped),
            },
            '$' => {
                let _ = write!(translated, "${{{}}}", group_reference(&mut rest, groups)?);
            }
            other => translated.push(other),
        }
    }
    Ok(translated)
}

/// Parses what follows a `$`: a name in braces, or as many digits as still form a group's number.
fn group_reference(
    rest: &mut Peekable<Chars<'_>>,
    groups: &[Option<&str>],
) -> Result<usize, String> {
    if rest.next_if_eq(&'{').is_some() {
        let name: String = std::iter::from_fn(|| rest.next_if(|next| *next != '}')).collect();
        rest.next().ok_or("named capturing group is missing trailing '}'")?;
        let group = groups.iter().position(|known| *known == Some(&name));
        return group.ok_or_else(|| format!("No group with name {{{name}}}"));
    }
    let digit = |character: &char| usize::try_from(character.to_digit(10)?).ok();
    let mut group = rest.next().as_ref().and_then(digit).ok_or("Illegal group reference")?;
    if group >= groups.len() {
        return Err(format!("No group {group}"));
    }
    while let Some(next) = rest.peek().and_then(digit)
        && group * 10 + next < groups.len()
    {
        group = group * 10 + next;
        rest.next();
    }
    Ok(group)
}

#[cfg(test)]
mod tests {
    use fancy_regex::Regex;

    use super::*;

    fn is_match(pattern: &str, text: &str) -> bool {
        Regex::new(pattern).unwrap().is_match(text).unwrap()
    }

    #[test]
    fn escapes_match_as_in_java() {
        for (java, matching, other) in [
            (r"\p{Punct}", "+", "¿"),
            (r"\P{Alpha}", "é", "a"),
            (r"(?U)\p{Alnum}", "é", "+"),
            (r"\p{IsAlnum}", "é", "+"),
            (r"[^\p{XDigit}\s]", "g", "F"),
            (r"\p{javaWhitespace}", "\u{2003}", "\u{a0}"),
            (r"\p{javaMirrored}\p{javaDefined}", "(a", "aa"),
            (r"\h\v", " \n", "a\u{b}"),
            (r"\<b\>", "<b>", "b"),
            (r"\cI\0101\0400", "\tA 0", "\tAĀ"),
            (r"\\Q\Q.", r"\Q.", r"\Qa"),
        ] {
            assert!(is_match(&pattern(java), matching), "{java}");
            assert!(!is_match(&pattern(java), other), "{java}");
        }
    }

    #[test]
    fn lenient_classes_match_in_either_meaning() {
        for (java, matching, other) in [
            (r"\w\p{Punct}+", "é+¿", "éa"),
            (r"[^\p{Punct}]+", "a+¿", "!"),
            (r"\P{Alpha}", "é", "a"),
            (r"a|\Qb.", "b.", "ab."),
        ] {
            assert!(is_match(&anchored_pattern(java), matching), "{java}");
            assert!(!is_match(&anchored_pattern(java), other), "{java}");
        }
    }
}
