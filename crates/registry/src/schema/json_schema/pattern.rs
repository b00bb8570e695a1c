//! Compiles and matches the values of `pattern` and the keys of `patternProperties`.
//!
//! Parsing a schema never compiles a pattern, so the limits of the engine do not decide whether a
//! schema is valid. A pattern that cannot be compiled fails only when it has to be matched.
//!
//! An automaton matches in linear time, but contains a copy of its body for each repetition, so
//! `\p{L}{1,255}` would take more than 10 MB. Such a pattern is matched by backtracking instead.

mod syntax;

use std::sync::OnceLock;

use fancy_regex::{CompileError, Error, Regex, RegexBuilder};
use indexmap::IndexMap;

pub(super) use self::syntax::find_defect;
use self::syntax::{translate, with_counted_repetitions};
use crate::decoding::{Checked, Mismatch};
use crate::validation::Steps;

/// The backtracking limits of successive attempts.
const BACKTRACK_LIMITS: [usize; 4] = [1 << 8, 1 << 12, 1 << 16, 1 << 20];

/// The engine does not report the size of an automaton, so it is built with increasing limits.
const AUTOMATON_BYTES: [usize; 3] = [8 << 10, 64 << 10, 1 << 20];

/// The estimated memory of a character class in a pattern that is matched by backtracking.
const CLASS_BYTES: usize = 16 << 10;

/// The estimated memory that the patterns of one schema may take.
const BYTES_MAX: usize = 48 << 20;

/// The memory beyond which further patterns get only the smallest automata.
const AUTOMATA_BYTES_MAX: usize = 16 << 20;

/// The compiled patterns of a schema.
#[derive(Debug)]
pub(crate) struct Patterns {
    /// Each pattern by its text, or the reason why it cannot be compiled.
    patterns: IndexMap<String, Result<Pattern, String>>,
    estimated_bytes: usize,
}

impl Patterns {
    /// Compiles patterns, which get consecutive indexes. Duplicates are skipped.
    pub(crate) fn new<'t>(texts: impl IntoIterator<Item = &'t str>) -> Self {
        let mut patterns = IndexMap::new();
        let mut estimated_bytes = 0;
        for text in texts {
            patterns.entry(text.to_owned()).or_insert_with(|| {
                let pattern = Pattern::new(text, estimated_bytes)?;
                estimated_bytes += pattern.estimated_bytes;
                Ok(pattern)
            });
        }
        Self { patterns, estimated_bytes }
    }

    pub(crate) fn estimated_bytes(&self) -> usize {
        self.estimated_bytes
    }

    pub(crate) fn index_of(&self, text: &str) -> Option<usize> {
        self.patterns.get_index_of(text)
    }

    pub(crate) fn text(&self, index: usize) -> &str {
        self.patterns.get_index(index).expect("the index is that of a pattern").0
    }

    /// Returns true if a pattern matches any part of `text`.
    ///
    /// The engine does not report how much it has backtracked, so the match is attempted with
    /// increasing limits, and every further attempt is charged its limit.
    pub(crate) fn is_match(&self, index: usize, text: &str, steps: &mut Steps) -> Checked<bool> {
        let fail =
            |reason: &str| Mismatch::new(format_args!("the pattern {} {reason}", self.text(index)));
        let pattern = self.patterns[index].as_ref().map_err(|reason| fail(reason))?;
        for (attempt, limit) in BACKTRACK_LIMITS.into_iter().enumerate() {
            steps.spend(if attempt == 0 { 1 + text.len() } else { limit })?;
            let regex = pattern.attempts[attempt].get_or_init(|| {
                build(&pattern.translated, limit, pattern.automaton_bytes)
                    .expect("the same pattern has been compiled before")
            });
            if let Ok(is_match) = regex.is_match(text) {
                return Ok(is_match);
            }
        }
        Err(fail("backtracks too much"))
    }
}

#[derive(Debug)]
struct Pattern {
    translated: String,
    automaton_bytes: usize,
    estimated_bytes: usize,
    /// The pattern with each of the backtracking limits, compiled on first use.
    attempts: [OnceLock<Regex>; BACKTRACK_LIMITS.len()],
}

impl Pattern {
    /// Compiles a pattern of a schema whose other patterns take `used_bytes`. The error continues
    /// the phrase "the pattern".
    fn new(text: &str, used_bytes: usize) -> Result<Self, String> {
        let mut reason = String::new();
        // The untranslated pattern comes last, because stored schemas may use Rust's syntax.
        for translated in [translate(text, true), translate(text, false), text.to_owned()] {
            match Self::from_translated(&translated, used_bytes) {
                Ok(Some(pattern)) => return Ok(pattern),
                Ok(None) => return Err("exceeds the memory limit for a schema's patterns".into()),
                Err(error) => reason = format!("is not supported: {error}"),
            }
        }
        Err(reason)
    }

    /// Returns `None` if the pattern is too large in every form.
    fn from_translated(translated: &str, used_bytes: usize) -> Result<Option<Self>, Error> {
        let (counted, classes) = with_counted_repetitions(translated);
        let [smallest, .., largest] = AUTOMATON_BYTES;
        let automata = AUTOMATON_BYTES.into_iter();
        let automata =
            automata.filter(|bytes| *bytes == smallest || used_bytes + bytes <= AUTOMATA_BYTES_MAX);
        let automata = automata.map(|bytes| (translated, bytes, bytes));
        let backtracking = (counted.as_str(), largest, (1 + classes) * CLASS_BYTES);
        for (text, automaton_bytes, estimated_bytes) in automata.chain([backtracking]) {
            if used_bytes + estimated_bytes > BYTES_MAX {
                break;
            }
            match build(text, BACKTRACK_LIMITS[0], automaton_bytes) {
                Ok(first) => {
                    let translated = text.to_owned();
                    let attempts =
                        [first.into(), OnceLock::new(), OnceLock::new(), OnceLock::new()];
                    return Ok(Some(Self {
                        translated,
                        automaton_bytes,
                        estimated_bytes,
                        attempts,
                    }));
                }
                Err(error) if is_too_large(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

fn build(text: &str, backtrack_limit: usize, automaton_bytes: usize) -> Result<Regex, Error> {
    let mut builder = RegexBuilder::new(text);
    builder.backtrack_limit(backtrack_limit).delegate_size_limit(automaton_bytes).build()
}

fn is_too_large(error: &Error) -> bool {
    let Error::CompileError(error) = error else { return false };
    match &**error {
        CompileError::InnerError(inner) => inner.size_limit().is_some(),
        CompileError::DfaBuildError(..) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_match(patterns: &Patterns, index: usize, text: &str) -> bool {
        patterns.is_match(index, text, &mut Steps::for_input(text.len())).unwrap()
    }

    #[test]
    fn patterns_match_as_in_ecma_262_or_java() {
        for (pattern, matching, other) in [
            (r"^\d+$", "123", "١٢٣"),
            (r"^\W+$", "é", "a"),
            (r"^\<b\>$", "<b>", "b"),
            (r"^[a-z+--]+$", "a,-", "."),
            (r"^[a-c-e]+$", "b-e", "d"),
            (r"^\w{1,255}$", "a_1", "é"),
            (r"^[\w-.]+$", "a-b.c", "a,"),
            (r"^[\p{L}-_]+$", "ä-b_c", "a,"),
            (r"^[_-\pL]+$", "ä-b_c", "a,"),
            (r"^[.-\w]+$", "a-b.c", "a/"),
            (r"^[^[\]]+$", "ab", "a["),
            (r"^[^-a]$", "b", "-"),
            (r"^[\w-\.]+@([\w-]+\.)+[\w-]{2,4}$", "a-b@c.org", "a@b"),
            (r"^[a-z&&[^b]]$", "a", "b"),
            (r"^[\u0041-\u005A]\p{L}\S$", "Béx", "aéx"),
            (r"^[^]\0$", "\n\0", "a0"),
            (r"^\p{XDigit}{4}$", "00fF", "00fg"),
            (r"^\Qv1.[\E[0-9]+$", "v1.[7", "v1x[7"),
            (r"^[\p{Alnum}\p{Punct}]{1,255}$", "a+b=$5é¿", "a b"),
            (r"^[^\p{Punct}]+$", "a+¿", "a!"),
            (r"^[_-\p{Lower}-.]+$", "a-_.", "A"),
            (r"^\p{javaUpperCase}\h[\cA-\cZ]$", "É \t", "Éa\t"),
        ] {
            assert_eq!(find_defect(pattern), None, "{pattern}");
            let patterns = Patterns::new([pattern]);
            assert!(is_match(&patterns, 0, matching), "{pattern} {matching}");
            assert!(!is_match(&patterns, 0, other), "{pattern} {other}");
        }
    }

    #[test]
    fn large_repetitions_match_exactly_in_little_memory() {
        for (pattern, item, count_max) in [
            (r"^[\p{L}\p{N} ]{1,255}$", "é", 255),
            (r"^[\p{L}\p{Z}\p{N}_.:/=+\-@]{0,256}$", "@", 256),
            (r"^[^<>]{0,65535}$", "日", 65_535),
            (r"^(?!x)\pL{1,1000}$", "ß", 1_000),
            (r"^(\p{Lu}\p{Ll}{1,30}\.|\d.){1,500}$", "Äb.", 500),
            (r"^\S{1,100000}$", "a", 100_000),
        ] {
            let patterns = Patterns::new([pattern]);
            assert!(patterns.estimated_bytes() < 100_000, "{pattern}");
            assert!(is_match(&patterns, 0, item), "{pattern}");
            assert!(is_match(&patterns, 0, &item.repeat(count_max)), "{pattern}");
            assert!(!is_match(&patterns, 0, &item.repeat(count_max + 1)), "{pattern}");
            assert!(!is_match(&patterns, 0, &format!("{item}< ")), "{pattern}");
        }
    }

    #[test]
    fn long_comparisons_count_toward_the_limit() {
        let patterns = Patterns::new([r"[^<>]{60000}<"]);
        let error = patterns.is_match(0, &"a".repeat(500_000), &mut Steps::for_input(500_000));
        assert!(error.unwrap_err().to_string().ends_with("backtracks too much"));
    }

    #[test]
    fn patterns_of_a_schema_share_a_memory_limit() {
        let texts: Vec<String> =
            (0..8).map(|n| format!("^.{{9000}}{}{n}$", "[^<]".repeat(500))).collect();
        let patterns = Patterns::new(texts.iter().map(String::as_str));
        assert!(patterns.estimated_bytes() <= BYTES_MAX);
        assert!(is_match(&patterns, 4, &"4".repeat(9_501)));
        let error = patterns.is_match(7, "a", &mut Steps::for_input(1)).unwrap_err();
        assert!(error.to_string().contains("exceeds the memory limit"), "{error}");
    }

    #[test]
    fn only_patterns_that_no_dialect_accepts_have_a_defect() {
        for pattern in ["(", "a)", "[a", "a\\", "*a", "(+)", "a|?"] {
            assert!(find_defect(pattern).is_some(), "{pattern}");
        }
        for pattern in [r"\(*[(]\|+", r"(?i)\Q(\E", "[]", r"[\uD800-\uDFFF]", "[[a](]", "a++"] {
            assert_eq!(find_defect(pattern), None, "{pattern}");
        }
    }
}
