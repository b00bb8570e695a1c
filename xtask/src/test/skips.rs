//! Tests that return without running, because a server or a system facility is missing.
//!
//! Rust's test harness cannot skip a test at run time. Instead, the test, or the function that
//! looks for its server, prints a `skipped: REASON` line and returns.

use std::fmt;
use std::path::Path;

use anyhow::{Context as _, Result};

/// The file that lists the tests that CI may skip.
pub const LIST: &str = "tests/skipped-in-ci.txt";

/// The start of the line that a skipped test prints.
pub const MARKER: &str = "skipped: ";

/// A skipped test.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skip {
    /// `PACKAGE/TARGET::TEST`, or `PACKAGE/TARGET` for a binary without the standard harness.
    test: String,
    reason: String,
}

impl Skip {
    /// Returns the skip that the output of a passing test reports, if any.
    pub fn find(test: String, output: &str) -> Option<Skip> {
        let reason = output.lines().find_map(|line| line.strip_prefix(MARKER))?;
        Some(Skip { test, reason: reason.to_owned() })
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.test, self.reason)
    }
}

/// The tests that CI may skip.
pub struct AllowedSkips(Vec<String>);

impl AllowedSkips {
    /// Reads [`LIST`].
    pub fn read(root: &Path) -> Result<AllowedSkips> {
        Self::parse(&std::fs::read_to_string(root.join(LIST)).context(LIST)?)
    }

    fn parse(text: &str) -> Result<AllowedSkips> {
        let entries =
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let name = |entry: &str| {
            let (name, _reason) =
                entry.split_once(' ').with_context(|| format!("{LIST}: {entry} has no reason"))?;
            Ok(name.to_owned())
        };
        entries.map(name).collect::<Result<_>>().map(AllowedSkips)
    }

    /// True if the list names the test or, with `MODULE::*`, a module that contains it.
    pub fn contains(&self, skip: &Skip) -> bool {
        self.0.iter().any(|name| match name.strip_suffix('*') {
            Some(module) => skip.test.starts_with(module),
            None => skip.test == *name,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn skip(test: &str, reason: &str) -> Skip {
        Skip { test: test.to_owned(), reason: reason.to_owned() }
    }

    #[test]
    fn first_line_that_starts_with_the_marker_is_the_reason() {
        let find = |output| Skip::find("p/t::a".to_owned(), output);
        assert_eq!(find("3 rows skipped: bad\n"), None);
        let output = "seed 1\nskipped: no minio\nskipped: no redis\n";
        assert_eq!(find(output), Some(skip("p/t::a", "no minio")));
    }

    #[test]
    fn the_list_names_tests_or_modules_with_a_reason() {
        let allowed =
            AllowedSkips::parse("# Note\n\np/t::a  Slow.\np/t::m::*  No server.\n").expect("valid");
        for (test, expected) in
            [("p/t::a", true), ("p/t::ab", false), ("p/t::m::x", true), ("p/t::mx", false)]
        {
            assert_eq!(allowed.contains(&skip(test, "")), expected, "{test}");
        }
        assert!(AllowedSkips::parse("p/t::a \n").is_err());
        AllowedSkips::read(harness::root()).expect("the committed list is valid");
    }
}
