//! Per-thread caches of compiled regular expressions and date patterns.
//!
//! Patterns may come from the data, so both the number and the size of the entries are limited.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::thread::LocalKey;

use fancy_regex::{Regex, RegexBuilder};

use super::date_formatter::DateFormatter;

/// A cache is cleared when it would exceed this number of patterns.
const ENTRIES_MAX: usize = 64;
/// Longer patterns count as large.
const PATTERN_BYTES_MAX: usize = 4096;
/// Patterns that need a larger automaton count as large.
const AUTOMATON_BYTES_MAX: usize = 1 << 20;
/// The number of large or invalid regular expressions to keep. Compiling a large one for each row
/// would take tens of milliseconds.
const LARGE_ENTRIES_MAX: usize = 4;

type Cache<T> = BTreeMap<String, T>;
type Compiled<T> = Result<Rc<T>, String>;

thread_local! {
    static REGEXES: RefCell<Cache<Rc<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    static LARGE_REGEXES: RefCell<Cache<Compiled<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    static TRANSLATED: RefCell<Cache<Rc<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    static LARGE_TRANSLATED: RefCell<Cache<Compiled<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    static DATE_PATTERNS: RefCell<Cache<Rc<DateFormatter>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Compiles a regular expression in Java's syntax. Fails for an invalid pattern, as Java does.
pub(super) fn regex(pattern: &str) -> Compiled<Regex> {
    let translate = || Ok(ottla_java::regex::pattern(pattern));
    cached_regex(&REGEXES, &LARGE_REGEXES, pattern, pattern, translate)
}

/// Compiles a regular expression in another syntax. `key` identifies the result of `translate`.
pub(super) fn translated_regex(
    key: &str,
    pattern: &str,
    translate: impl Fn() -> Result<String, String>,
) -> Compiled<Regex> {
    cached_regex(&TRANSLATED, &LARGE_TRANSLATED, key, pattern, translate)
}

fn cached_regex(
    small_cache: &'static LocalKey<RefCell<Cache<Rc<Regex>>>>,
    large_cache: &'static LocalKey<RefCell<Cache<Compiled<Regex>>>>,
    key: &str,
    pattern: &str,
    translate: impl Fn() -> Result<String, String>,
) -> Compiled<Regex> {
    if let Some(large) = large_cache.with_borrow(|cache| cache.get(key).cloned()) {
        return large;
    }
    let compile = || {
        RegexBuilder::new(&translate().ok()?).delegate_size_limit(AUTOMATON_BYTES_MAX).build().ok()
    };
    if let Some(regex) = small_cache.with_borrow_mut(|cache| cached(cache, key, compile)) {
        return Ok(regex);
    }
    let large = translate()
        .and_then(|text| Regex::new(&text).map_err(|error| error.to_string()))
        .map(Rc::new)
        .map_err(|error| format!("Invalid regular expression pattern: {pattern} ({error})"));
    large_cache.with_borrow_mut(|cache| insert(cache, LARGE_ENTRIES_MAX, key, large.clone()));
    large
}

/// Returns a compiled date pattern.
pub(super) fn date_pattern(pattern: &str) -> Compiled<DateFormatter> {
    let compile = || DateFormatter::new(pattern).ok();
    match DATE_PATTERNS.with_borrow_mut(|cache| cached(cache, pattern, compile)) {
        Some(compiled) => Ok(compiled),
        None => DateFormatter::new(pattern).map(Rc::new),
    }
}

/// Looks up a pattern, adding it if necessary. Returns `None` if it is invalid or too large.
fn cached<T>(
    cache: &mut Cache<Rc<T>>,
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
    insert(cache, ENTRIES_MAX, pattern, Rc::clone(&compiled));
    Some(compiled)
}

fn insert<T>(cache: &mut Cache<T>, capacity: usize, pattern: &str, compiled: T) {
    if cache.len() == capacity {
        cache.clear();
    }
    cache.insert(pattern.to_owned(), compiled);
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
    fn a_few_large_patterns_are_reused() {
        assert!(is_reused(r"\p{L}{50}"));
        for extra in 1..=2 * LARGE_ENTRIES_MAX {
            assert!(is_reused(&"a".repeat(PATTERN_BYTES_MAX + extra)));
            assert!(LARGE_REGEXES.with_borrow(BTreeMap::len) <= LARGE_ENTRIES_MAX);
        }
        assert!(REGEXES.with_borrow(BTreeMap::is_empty));
    }

    #[test]
    fn date_patterns_are_reused() {
        let compile = |pattern| date_pattern(pattern).expect("valid");
        assert!(Rc::ptr_eq(&compile("yyyy"), &compile("yyyy")));
        assert!(!Rc::ptr_eq(&compile("yyyy"), &compile("MM")));
    }
}
