//! Per-thread caches of compiled regular expressions and date patterns.
//!
//! Patterns may come from the data, so both the number and the size of the entries are limited.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use fancy_regex::{Regex, RegexBuilder};

use crate::time::Pattern;

/// A cache is cleared when it would exceed this number of patterns.
const ENTRIES_MAX: usize = 64;
/// Longer patterns are not cached.
const PATTERN_BYTES_MAX: usize = 4096;
/// Patterns that need a larger automaton are not cached.
const AUTOMATON_BYTES_MAX: usize = 1 << 20;

type Cache<T> = BTreeMap<String, Rc<T>>;

thread_local! {
    static REGEXES: RefCell<Cache<Regex>> = const { RefCell::new(BTreeMap::new()) };
    static DATE_PATTERNS: RefCell<Cache<Pattern>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns a compiled regular expression. Fails for an invalid pattern, as Java does.
pub(super) fn regex(pattern: &str) -> Result<Rc<Regex>, String> {
    let compile =
        || RegexBuilder::new(pattern).delegate_size_limit(AUTOMATON_BYTES_MAX).build().ok();
    if let Some(regex) = REGEXES.with_borrow_mut(|cache| cached(cache, pattern, compile)) {
        return Ok(regex);
    }
    Regex::new(pattern)
        .map(Rc::new)
        .map_err(|error| format!("Invalid regular expression pattern: {pattern} ({error})"))
}

/// Returns a date pattern compiled by [`Pattern::unchecked`].
pub(super) fn date_pattern(pattern: &str) -> Result<Rc<Pattern>, String> {
    let compile = || Pattern::unchecked(pattern).ok();
    match DATE_PATTERNS.with_borrow_mut(|cache| cached(cache, pattern, compile)) {
        Some(compiled) => Ok(compiled),
        None => Pattern::unchecked(pattern).map(Rc::new),
    }
}

/// Looks up a pattern, adding it if necessary. Returns `None` if it is invalid or too large.
fn cached<T>(
    cache: &mut Cache<T>,
    pattern: &str,
    compile: impl FnOnce() -> Option<T>,
) -> Option<Rc<T>> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return None;
    }
    if let Some(compiled) = cache.get(pattern) {
        return Some(Rc::clone(compiled));
    }
    let compiled = Rc::new(compile()?);
    if cache.len() == ENTRIES_MAX {
        cache.clear();
    }
    cache.insert(pattern.to_owned(), Rc::clone(&compiled));
    Some(compiled)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_reused(pattern: &str) -> bool {
        Rc::ptr_eq(&regex(pattern).expect("valid"), &regex(pattern).expect("valid"))
    }

    #[test]
    fn patterns_are_reused_and_their_number_is_limited() {
        for number in 0..=2 * ENTRIES_MAX {
            assert!(is_reused(&format!("a{number}")));
            assert!(REGEXES.with_borrow(BTreeMap::len) <= ENTRIES_MAX);
        }
    }

    #[test]
    fn large_patterns_are_compiled_but_not_cached() {
        assert!(!is_reused(&"a".repeat(PATTERN_BYTES_MAX + 1)));
        assert!(!is_reused(r"\w{50}"));
    }

    #[test]
    fn date_patterns_are_reused() {
        let compile = |pattern| date_pattern(pattern).expect("valid");
        assert!(Rc::ptr_eq(&compile("yyyy"), &compile("yyyy")));
        assert!(!Rc::ptr_eq(&compile("yyyy"), &compile("MM")));
    }
}
