//! The tests of earlier releases that are expected to fail, and why.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Result, bail, ensure};

const LIST: &str = "tests/conformance/released/differences.txt";

/// The only acceptable reasons for a difference. The list describes them.
const KINDS: [&str; 3] = ["corrects", "lifts", "keeps"];

/// The listed failures of one release, as pairs of a part and a test.
pub struct Differences(BTreeSet<(String, String)>);

impl Differences {
    pub fn read(root: &Path, release: &str) -> Result<Differences> {
        Differences::parse(&fs::read_to_string(root.join(LIST))?, release)
    }

    /// Parses paragraphs that consist of `KIND: REASON` and lines of the form `RELEASE PART TEST`.
    fn parse(text: &str, release: &str) -> Result<Differences> {
        let mut listed = BTreeSet::new();
        for paragraph in text.split("\n\n") {
            let mut lines = paragraph.lines().filter(|line| !line.starts_with('#'));
            let Some(heading) = lines.next() else { continue };
            let kind = heading.split_once(": ").map(|(kind, _)| kind);
            ensure!(
                kind.is_some_and(|kind| KINDS.contains(&kind)),
                "{LIST}: `{heading}` must start with one of {KINDS:?} and give a reason"
            );
            for line in lines {
                let [commit, part, test] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                    bail!("{LIST}: `{line}` must have the form RELEASE PART TEST");
                };
                if commit == release {
                    listed.insert((part.to_owned(), test.to_owned()));
                }
            }
        }
        Ok(Differences(listed))
    }

    /// Prints each failure and each listed test that has not failed, and returns the number of
    /// mismatches with the list.
    pub fn print_comparison(&self, part: &str, failures: &BTreeSet<&str>) -> u64 {
        let listed = self.0.iter().filter(|(own, _)| own == part).map(|(_, test)| test.as_str());
        let listed: BTreeSet<&str> = listed.collect();
        let mut mismatches = 0;
        for test in listed.union(failures) {
            if !listed.contains(test) {
                println!("not ok {part} {test}: it fails, and {LIST} does not explain why");
                mismatches += 1;
            } else if !failures.contains(test) {
                println!("not ok {part} {test}: it does not fail, so remove it from {LIST}");
                mismatches += 1;
            } else {
                println!("listed {part} {test}");
            }
        }
        mismatches
    }
}

/// Returns the names of the failed tests in the output of Rust's, Python's, Go's, Node.js's or the
/// project's own test runner.
pub fn failed_tests(output: &str) -> BTreeSet<&str> {
    output.lines().filter_map(failed_test).collect()
}

fn failed_test(line: &str) -> Option<&str> {
    if let Some(rest) = line.strip_prefix("test ") {
        rest.strip_suffix(" ... FAILED")
    } else if let Some(rest) = line.strip_prefix("FAILED ").or(line.strip_prefix("ERROR test_")) {
        rest.split(" - ").next()
    } else if let Some(rest) = line.strip_prefix("--- FAIL: ") {
        rest.split(' ').next()
    } else {
        line.strip_prefix("not ok ")?.split_once("- ").map(|(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failures_of_every_runner_are_found() {
        let output = "test a::b ... FAILED\ntest c ... ok\nFAILED test_d.py::e[1] - assert 0\n\
                      --- FAIL: TestF (0.1s)\nnot ok 3 - g h\nnot ok - i\nok - j";
        let expected = ["TestF", "a::b", "g h", "i", "test_d.py::e[1]"];
        assert_eq!(Vec::from_iter(failed_tests(output)), expected);
    }

    #[test]
    fn failures_must_equal_the_list_of_the_release() {
        let text = "# comment\n\nlifts: a reason\nold kcat a\nolder kcat b";
        let differences = Differences::parse(text, "old").unwrap();
        assert_eq!(differences.print_comparison("kcat", &["a"].into()), 0);
        assert_eq!(differences.print_comparison("kcat", &["b"].into()), 2);
        assert!(Differences::parse("prefers: a reason\nold kcat a", "old").is_err());
    }

    #[test]
    fn the_list_is_valid() {
        Differences::read(harness::root(), "").unwrap();
    }
}
