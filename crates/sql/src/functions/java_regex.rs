//! Translates the syntax of `java.util.regex`, which ksqlDB's functions use, for `fancy_regex`.

use std::fmt::Write as _;
use std::iter::Peekable;
use std::str::Chars;

use fancy_regex::Regex;

/// Java's `UNICODE_CHARACTER_CLASS` flag. In Rust's syntax, it would make quantifiers reluctant.
const UNICODE_CLASSES: &str = "(?U)";

/// Translates a pattern. In Java, `\d`, `\s` and `\w` match only ASCII characters by default, and
/// the text between `\Q` and `\E` is literal.
pub(super) fn pattern(java: &str) -> String {
    let (mut rest, has_unicode_classes) = match java.strip_prefix(UNICODE_CLASSES) {
        Some(rest) => (rest, true),
        None => (java, false),
    };
    let mut translated = String::new();
    while let Some((plain, after_backslash)) = rest.split_once('\\') {
        translated.push_str(plain);
        let mut characters = after_backslash.chars();
        let escaped = characters.next();
        rest = characters.as_str();
        if escaped == Some('Q') {
            let (quoted, after_quote) = rest.split_once(r"\E").unwrap_or((rest, ""));
            for character in quoted.chars() {
                let _ = write!(translated, r"\x{{{:x}}}", u32::from(character));
            }
            rest = after_quote;
        } else if let Some(class) = escaped.and_then(ascii_class).filter(|_| !has_unicode_classes) {
            translated.push_str(class);
        } else {
            translated.push('\\');
            translated.extend(escaped);
        }
    }
    translated + rest
}

/// Returns the class that an escape stands for. Classes nest, so it is also valid within brackets.
fn ascii_class(escaped: char) -> Option<&'static str> {
    match escaped {
        'd' => Some("[0-9]"),
        'D' => Some("[^0-9]"),
        's' => Some(r"[\x09-\x0d\x20]"),
        'S' => Some(r"[^\x09-\x0d\x20]"),
        'w' => Some("[0-9A-Z_a-z]"),
        'W' => Some("[^0-9A-Z_a-z]"),
        _ => None,
    }
}

/// Translates a replacement string for `regex`. Fails where `Matcher.appendReplacement` does.
pub(super) fn replacement(java: &str, regex: &Regex) -> Result<String, String> {
    let mut translated = String::new();
    let mut rest = java.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '\\' => match rest.next().ok_or("character to be escaped is missing")? {
                '$' => translated.push_str("$$"),
                escaped => translated.push(escaped),
            },
            '$' => {
                let _ = write!(translated, "${{{}}}", group_reference(&mut rest, regex)?);
            }
            other => translated.push(other),
        }
    }
    Ok(translated)
}

/// Parses what follows a `$`: a name in braces, or as many digits as still form a group's number.
fn group_reference(rest: &mut Peekable<Chars<'_>>, regex: &Regex) -> Result<usize, String> {
    if rest.next_if_eq(&'{').is_some() {
        let name: String = std::iter::from_fn(|| rest.next_if(|next| *next != '}')).collect();
        rest.next().ok_or("named capturing group is missing trailing '}'")?;
        let group = regex.capture_names().position(|known| known == Some(&name));
        return group.ok_or_else(|| format!("No group with name {{{name}}}"));
    }
    let digit = |character: &char| usize::try_from(character.to_digit(10)?).ok();
    let mut group = rest.next().as_ref().and_then(digit).ok_or("Illegal group reference")?;
    if group >= regex.captures_len() {
        return Err(format!("No group {group}"));
    }
    while let Some(next) = rest.peek().and_then(digit)
        && group * 10 + next < regex.captures_len()
    {
        group = group * 10 + next;
        rest.next();
    }
    Ok(group)
}

/// The expected results are those of `String.replaceAll` in Java 17.
#[cfg(test)]
mod tests {
    use crate::datum::Datum;
    use crate::functions::{CallResult, FunctionContext, FunctionRegistry};
    use crate::types::SqlType;

    fn replace_all(text: &str, pattern: &str, replacement: &str) -> CallResult {
        let functions = FunctionRegistry::new(&FunctionContext::default());
        let kinds = vec![Some(SqlType::String); 3];
        let resolved = functions.resolve("REGEXP_REPLACE", &kinds).expect("a function");
        (resolved.body)(&[text, pattern, replacement].map(Datum::string))
    }

    #[test]
    fn patterns_match_as_in_java() {
        for (text, pattern, expected) in [
            ("café", r"\w+", "_é"),
            ("café", r"\W", "caf_"),
            ("café", r"(?U)\w+", "_"),
            ("\u{663}4", r"\d", "\u{663}_"),
            ("\u{663}4", r"\D", "_4"),
            ("a \u{a0}\u{b}", r"\s", "a_\u{a0}_"),
            ("a \u{a0}", r"\S", "_ _"),
            ("a-é.", r"[\w.]", "_-é_"),
            ("a-é.", r"[^\w.]", "a__."),
            ("a-b", r"[\w-]", "___"),
            ("a-b.", r"[\w-.]", "____"),
            ("a1", r"[\w&&\D]", "_1"),
            (r"a\w", r"\\w", "a_"),
            (r"a.b\w", r"\Q.b\w\E", "a_"),
            ("a.b", r"a\Q.", "_b"),
            ("abc", r"\w{1,255}", "_"),
        ] {
            assert_eq!(replace_all(text, pattern, "_"), Ok(Datum::string(expected)), "{pattern}");
        }
    }

    #[test]
    fn replacements_expand_as_in_java() {
        for (pattern, replacement, expected) in [
            ("a", r"\$", "$bc"),
            ("(a)", r"\$1", "$1bc"),
            ("a", r"\\", r"\bc"),
            ("(a)", "$1x", "axbc"),
            ("(a)", "$12", "a2bc"),
            ("(?<x>b)", "[${x}]", "a[b]c"),
            ("(x)?a", "[$1]", "[]bc"),
            ("x", "$", "abc"),
        ] {
            let replaced = replace_all("abc", pattern, replacement);
            assert_eq!(replaced, Ok(Datum::string(expected)), "{replacement}");
        }
        let ten_groups = "(a)(b)(c)(d)(e)(f)(g)(h)(i)(j)";
        assert_eq!(replace_all("abcdefghij", ten_groups, "$10"), Ok(Datum::string("j")));
    }

    #[test]
    fn invalid_replacements_fail() {
        for replacement in ["$", "$2", "\\", "${y}", "${x"] {
            assert!(replace_all("abc", "(?<x>a)", replacement).is_err(), "{replacement}");
        }
    }
}
