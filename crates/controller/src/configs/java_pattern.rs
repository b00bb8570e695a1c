//! Validates regular expressions in `java.util.regex` syntax. Performs no I/O.
//!
//! Java constructs that the `regex` crate lacks (lookaround, backreferences and possessive
//! quantifiers) are replaced with placeholders of the same syntactic shape. The crate then
//! validates the result.

use std::iter::Peekable;
use std::str::Chars;

/// Placeholder for an element whose contents do not matter.
const ELEMENT: char = 'x';

/// Java escapes that the `regex` crate does not support.
const FOREIGN_ESCAPES: &str = "RXGZzeE";

/// Returns true if Java would compile the pattern.
pub(super) fn is_valid(pattern: &str) -> bool {
    let pattern = ottla_java::regex::pattern(pattern);
    let mut rewriter = Rewriter { rest: pattern.chars().peekable(), plain: String::new() };
    rewriter.run().is_some()
        && match regex::Regex::new(&rewriter.plain) {
            Ok(_) | Err(regex::Error::CompiledTooBig(_)) => true,
            Err(_) => false,
        }
}

struct Rewriter<'a> {
    rest: Peekable<Chars<'a>>,
    plain: String,
}

impl Rewriter<'_> {
    /// Rewrites the pattern. Returns `None` for syntax that Java rejects but the `regex` crate
    /// would accept.
    fn run(&mut self) -> Option<()> {
        let mut is_quantified = false;
        let mut classes = 0_usize;
        while let Some(character) = self.rest.next() {
            let was_quantified = std::mem::take(&mut is_quantified);
            match character {
                '\\' => self.escape()?,
                '[' => {
                    classes += 1;
                    self.plain.push('[');
                }
                ']' if classes > 0 => {
                    classes -= 1;
                    self.plain.push(']');
                }
                '(' if classes == 0 => self.group(),
                '*' | '+' | '?' if classes == 0 => {
                    if was_quantified {
                        return None;
                    }
                    self.plain.push(character);
                    self.modifier();
                    is_quantified = true;
                }
                '{' if classes == 0 => {
                    if was_quantified {
                        return None;
                    }
                    self.plain.push('{');
                    self.through('}');
                    self.modifier();
                    is_quantified = true;
                }
                other => self.plain.push(other),
            }
        }
        Some(())
    }

    /// Copies characters up to and including `end`.
    fn through(&mut self, end: char) {
        for character in self.rest.by_ref() {
            self.plain.push(character);
            if character == end {
                return;
            }
        }
    }

    /// Skips the suffix of a reluctant or possessive quantifier.
    fn modifier(&mut self) {
        self.rest.next_if(|next| matches!(next, '?' | '+'));
    }

    /// Rewrites the start of a group. Lookaround and atomic groups have the same syntax as
    /// non-capturing groups.
    fn group(&mut self) {
        self.plain.push('(');
        let rest: String = self.rest.clone().collect();
        let strange =
            ["?=", "?!", "?<=", "?<!", "?>"].into_iter().find(|start| rest.starts_with(start));
        if let Some(start) = strange {
            self.rest.by_ref().take(start.len()).for_each(drop);
            self.plain.push_str("?:");
        }
    }

    fn escape(&mut self) -> Option<()> {
        match self.rest.next()? {
            'k' => {
                self.rest.next_if_eq(&'<')?;
                self.rest.by_ref().find(|character| *character == '>')?;
                self.plain.push(ELEMENT);
            }
            digit if digit.is_ascii_digit() => self.plain.push(ELEMENT),
            foreign if FOREIGN_ESCAPES.contains(foreign) => self.plain.push(ELEMENT),
            known => {
                self.plain.push('\\');
                self.plain.push(known);
                if matches!(known, 'p' | 'P' | 'x') && self.rest.peek() == Some(&'{') {
                    self.through('}');
                }
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::is_valid;

    #[test]
    fn patterns_are_valid_when_java_compiles_them() {
        let valid = [
            "",
            ".*",
            "a+?",
            "a++",
            "a*+b",
            "a{2}",
            "a{2,}",
            "a{2,3}?",
            r"\d+\.\d",
            r"\p{Alpha}",
            r"\p{XDigit}\p{Alnum}\p{javaLowerCase}",
            "(?!a)b",
            "(?<=a)b",
            "(?>a|b)",
            r"(?<x>a)\k<x>",
            r"(a)\1",
            r"\Qa.b(\E",
            r"\Q*",
            "[a-z&&[^b]]",
            "[*+?{]",
            "a}",
            r"\h\R",
            r"\cA",
            "(?i)a",
        ];
        let invalid = [
            "(",
            "a)",
            "*",
            "a**",
            "a+++",
            "a?*",
            "a{2,1}",
            "a{",
            "{1}",
            r"\",
            r"\p{Nonsense}",
            "[a-",
            "[z-a]",
            "(?<1>a)",
            "[0-9+",
            r"\k<x",
            "(?",
            "a{2",
        ];
        for pattern in valid {
            assert!(is_valid(pattern), "{pattern}");
        }
        for pattern in invalid {
            assert!(!is_valid(pattern), "{pattern}");
        }
    }
}
