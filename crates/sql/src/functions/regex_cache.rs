//! A per-thread cache of compiled regular expressions.
//!
//! Patterns may come from the data, so both the number and the size of the entries are limited.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use fancy_regex::{Regex, RegexBuilder};

/// The cache is cleared when it would exceed this number of patterns.
const ENTRIES_MAX: usize = 64;
/// Longer patterns are not cached.
const PATTERN_BYTES_MAX: usize = 4096;
/// Patterns that need a larger automaton are not cached.
const AUTOMATON_BYTES_MAX: usize = 1 << 20;

thread_local! {
    static CACHE: RefCell<BTreeMap<String, Rc<Regex>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns a compiled regular expression. Fails for an invalid pattern, as Java does.
pub(super) fn regex(pattern: &str) -> Result<Rc<Regex>, String> {
    if let Some(regex) = cached(pattern) {
        return Ok(regex);
    }
    Regex::new(pattern)
        .map(Rc::new)
        .map_err(|error| format!("Invalid regular expression pattern: {pattern} ({error})"))
}

/// Looks up a pattern, adding it if necessary. Returns `None` if it is invalid or too large.
fn cached(pattern: &str) -> Option<Rc<Regex>> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return None;
    }
    CACHE.with_borrow_mut(|cache| {
        if let Some(regex) = cache.get(pattern) {
            return Some(Rc::clone(regex));
        }
        let regex = RegexBuilder::new(pattern).delegate_size_limit(AUTOMATON_BYTES_MAX).build();
        let regex = Rc::new(regex.ok()?);
        if cache.len() == ENTRIES_MAX {
            cache.clear();
        }
        cache.insert(pattern.to_owned(), Rc::clone(&regex));
        Some(regex)
    })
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
            assert!(CACHE.with_borrow(BTreeMap::len) <= ENTRIES_MAX);
        }
    }

    #[test]
    fn large_patterns_are_compiled_but_not_cached() {
        assert!(!is_reused(&"a".repeat(PATTERN_BYTES_MAX + 1)));
        assert!(!is_reused(r"\w{50}"));
    }
}
