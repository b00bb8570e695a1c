//! Tests that return without running, because a server or a system facility is missing.
//!
//! Rust's test harness cannot skip a test at run time. Instead, the test, or the function that
//! looks for its server, prints a `skipped: REASON` line and returns. With `--show-output`, the
//! harness lists each passing test's output, which ties the line to its test.

use std::fmt;
use std::path::Path;

use anyhow::{Context as _, Result};

/// The file that lists the tests that CI may skip.
pub const LIST: &str = "tests/skipped-in-ci.txt";

/// The start of the line that a skipped test prints.
pub const MARKER: &str = "skipped: ";

/// The line printed before the passing tests' output, and again before their names.
const SUCCESSES: &str = "\nsuccesses:\n";

/// A skipped test.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skip {
    /// `PACKAGE/TARGET::TEST`, or `PACKAGE/TARGET` for a binary without the standard harness.
    test: String,
    reason: String,
}

impl fmt::Display for Skip {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.test, self.reason)
    }
}

/// Finds the skipped tests in a binary's standard output. Also returns that output without the part
/// that `--show-output` adds.
pub fn extract(binary: &str, stdout: &str) -> (String, Vec<Skip>) {
    let Some((before, rest)) = stdout.split_once(SUCCESSES) else {
        let reason = stdout.lines().find_map(|line| line.strip_prefix(MARKER));
        let skip = reason.map(|reason| Skip { test: binary.to_owned(), reason: reason.to_owned() });
        return (stdout.to_owned(), skip.into_iter().collect());
    };
    let (outputs, names) = rest.rsplit_once(SUCCESSES).unwrap_or(("", rest));
    let mut skips = Vec::new();
    let mut current = None;
    for line in outputs.lines() {
        let header = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----"));
        if header.is_some() {
            current = header;
        } else if let Some(reason) = line.strip_prefix(MARKER)
            && let Some(test) = current.take()
        {
            skips.push(Skip { test: format!("{binary}::{test}"), reason: reason.to_owned() });
        }
    }
    let after: String =
        names.split_inclusive('\n').skip_while(|line| line.starts_with("    ")).collect();
    (format!("{before}{after}"), skips)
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
    fn only_passed_tests_with_the_marker_are_skipped() {
        let stdout = "...F\nsuccesses:\n\n---- a stdout ----\n3 rows skipped: bad\n\n\
                      ---- b::c stdout ----\nseed 1\nskipped: no minio\nskipped: no redis\n\n\
                      \nsuccesses:\n    a\n    b::c\n    d\n\
                      \nfailures:\n\n---- e stdout ----\nskipped: no mysqld\n\ntest result: FAILED.\n";
        let (rest, skips) = extract("cli/clients", stdout);
        assert_eq!(skips, [skip("cli/clients::b::c", "no minio")]);
        assert_eq!(
            rest,
            "...F\nfailures:\n\n---- e stdout ----\nskipped: no mysqld\n\ntest result: FAILED.\n"
        );
    }

    #[test]
    fn a_binary_without_the_harness_is_skipped_as_a_whole() {
        assert_eq!(extract("sql/cases", "skipped: no cases\n").1, [skip("sql/cases", "no cases")]);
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
