//! The list of differences from the previous release, each with the changelog entry that announces it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

const LIST: &str = "tests/conformance/released/differences.txt";
const CHANGELOG: &str = "CHANGELOG.md";

/// The check that finds a difference.
#[derive(Clone, Copy)]
pub enum Check {
    Manual,
    Crate,
}

impl Check {
    /// Returns the start of the check's lines in the list.
    fn prefix(self) -> &'static str {
        match self {
            Check::Manual => "manual ",
            Check::Crate => "crate ",
        }
    }
}

/// The listed differences of one check.
pub struct Differences {
    check: Check,
    pub listed: BTreeSet<String>,
}

impl Differences {
    /// Reads the list, and fails if it quotes an entry that the changelog lacks.
    pub fn read(root: &Path, check: Check) -> Result<Differences> {
        let list = fs::read_to_string(root.join(LIST)).context(LIST)?;
        let changelog = fs::read_to_string(root.join(CHANGELOG)).context(CHANGELOG)?;
        Differences::parse(&list, &changelog, check).context(LIST)
    }

    fn parse(list: &str, changelog: &str, check: Check) -> Result<Differences> {
        let entries = entries(changelog);
        let mut listed = BTreeSet::new();
        for paragraph in list.split("\n\n") {
            let mut lines = paragraph.trim().lines().filter(|line| !line.starts_with('#'));
            let Some(heading) = lines.next() else { continue };
            let quote = heading
                .strip_prefix("changelog: ")
                .with_context(|| format!("expected `changelog: ENTRY` before `{heading}`"))?;
            let count = entries.iter().filter(|entry| entry.starts_with(quote)).count();
            ensure!(
                count == 1,
                "expected one entry in {CHANGELOG} to start with \"{quote}\", found {count}"
            );
            for line in lines {
                ensure!(
                    [Check::Manual, Check::Crate].iter().any(|any| line.starts_with(any.prefix())),
                    "expected `{line}` to start with `manual` or `crate`"
                );
                listed.extend(line.strip_prefix(check.prefix()).map(str::to_owned));
            }
        }
        Ok(Differences { check, listed })
    }

    /// Prints the differences, and returns an error unless they are exactly the listed ones.
    pub fn compare(&self, found: &BTreeSet<String>) -> Result<()> {
        let prefix = self.check.prefix();
        for name in found.intersection(&self.listed) {
            println!("in the changelog: {prefix}{name}");
        }
        let mut errors = Vec::new();
        for (names, advice) in [
            (
                found - &self.listed,
                "the changelog does not announce these differences; fix them, or add them to",
            ),
            (&self.listed - found, "these differences do not occur; remove them from"),
        ] {
            if !names.is_empty() {
                errors.push(format!("{advice} {LIST}:"));
                errors.extend(names.iter().map(|name| format!("{prefix}{name}")));
            }
        }
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(())
    }
}

/// Returns the list items and table rows of the changelog's first release, each on one line.
fn entries(changelog: &str) -> Vec<String> {
    let release = changelog.split("\n## ").nth(1).unwrap_or_default().replace("\n  ", " ");
    let entries =
        release.lines().filter_map(|line| line.strip_prefix("- ").or(line.strip_prefix("| ")));
    entries.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGELOG: &str = "# Changelog\n\n## 2.0\n\nSummary.\n\n### Changes\n\n\
                             - SQL: a query\n  is rejected.\n- SQL: a view is new.\n\n\
                             | A null is kept. | None |\n\n## 1.0\n\n- Tools: old.\n";

    fn parse(list: &str) -> Result<Differences> {
        Differences::parse(list, CHANGELOG, Check::Manual)
    }

    #[test]
    fn a_difference_must_quote_one_entry_of_this_release() {
        for (quote, is_valid) in [
            ("SQL: a query is rejected", true),
            ("A null", true),
            ("SQL: a", false),
            ("SQL: a table", false),
            ("is rejected", false),
            ("Summary", false),
            ("Tools: old", false),
        ] {
            assert_eq!(
                parse(&format!("changelog: {quote}\nmanual a")).is_ok(),
                is_valid,
                "{quote}"
            );
        }
        assert!(parse("manual a").is_err());
        assert!(parse("changelog: A null\nmanuals a").is_err());
    }

    #[test]
    fn the_differences_must_equal_those_listed_for_the_check() {
        let differences = parse("# Note\n\nchangelog: A null\nmanual a\ncrate b\n").unwrap();
        let compare = |found: &str| {
            let found = found.split_whitespace().map(str::to_owned).collect();
            differences.compare(&found).map_err(|error| error.to_string())
        };
        assert_eq!(compare("a"), Ok(()));
        assert!(compare("a b").unwrap_err().ends_with(&format!("add them to {LIST}:\nmanual b")));
        assert!(compare("").unwrap_err().ends_with(&format!("remove them from {LIST}:\nmanual a")));
    }

    #[test]
    fn the_list_quotes_the_changelog() {
        Differences::read(harness::root(), Check::Manual).unwrap();
    }
}
