//! The test counts and durations that a command prints when it finishes.

use std::fmt;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, ensure};

/// A stage or suite.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReportEntry {
    pub name: String,
    pub passed: u64,
    pub failed: u64,
    /// The reason why the stage or suite was skipped.
    pub skipped: Option<String>,
    pub elapsed: Duration,
}

/// All stages and suites, in order of completion.
#[derive(Debug, Default)]
pub struct Report {
    entries: Vec<ReportEntry>,
    /// Individual tests that were skipped, each with its reason.
    skipped_tests: Vec<String>,
    cases: Option<CaseCounts>,
}

/// The results of recorded cases. A failed case also fails the test that runs it.
#[derive(Debug, Default, PartialEq)]
pub struct CaseCounts {
    passed: u64,
    failed: u64,
    known_failures: Vec<String>,
}

impl CaseCounts {
    /// Reads the lines `cases: N passed, N failed` and `known failure: NAME` in a test's output.
    pub fn parse(output: &str) -> CaseCounts {
        let mut counts = CaseCounts::default();
        for line in output.lines() {
            if let Some(name) = line.strip_prefix("known failure: ") {
                counts.known_failures.push(name.to_owned());
            }
            if let Some((passed, failed)) =
                line.strip_prefix("cases: ").and_then(parse_summary_line)
            {
                counts.passed += passed;
                counts.failed += failed;
            }
        }
        counts
    }

    pub fn add(&mut self, other: CaseCounts) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.known_failures.extend(other.known_failures);
    }
}

impl fmt::Display for ReportEntry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ReportEntry { name, passed, failed, skipped, elapsed } = self;
        let minutes = elapsed.as_secs_f64() / 60.0;
        write!(formatter, "{minutes:5.1} min  {name}: {passed} passed, {failed} failed")?;
        match skipped {
            Some(reason) => write!(formatter, ", skipped: {reason}"),
            None => Ok(()),
        }
    }
}

impl Report {
    pub fn add(&mut self, entry: ReportEntry) {
        println!("== {entry}");
        self.entries.push(entry);
    }

    /// Adds a test that returned without running. No entry may count it as passed.
    pub fn add_skipped_test(&mut self, description: String) {
        self.skipped_tests.push(description);
    }

    /// Sets the results of the recorded cases, which the summary line does not count.
    pub fn set_cases(&mut self, cases: CaseCounts) {
        self.cases = Some(cases);
    }

    /// Prints the skipped tests, one line per entry, and the summary line `N passed, N failed`. If
    /// tests were skipped, that line ends with `, N skipped`.
    ///
    /// # Errors
    /// Fails if anything failed or, with `strict`, if anything was skipped.
    pub fn finish(&self, strict: bool, elapsed: Duration) -> Result<()> {
        println!();
        for test in &self.skipped_tests {
            println!("skipped  {test}");
        }
        for entry in &self.entries {
            println!("{entry}");
        }
        println!("{:5.1} min  total", elapsed.as_secs_f64() / 60.0);
        if let Some(CaseCounts { passed, failed, known_failures }) = &self.cases {
            for name in known_failures {
                println!("known failure: {name}");
            }
            let known = known_failures.len();
            println!("cases: {passed} passed, {failed} failed, {known} known failures");
        }
        let passed: u64 = self.entries.iter().map(|entry| entry.passed).sum();
        let mut failed: u64 = self.entries.iter().map(|entry| entry.failed).sum();
        if strict {
            failed += self.entries.iter().filter(|entry| entry.skipped.is_some()).count() as u64;
        }
        match self.skipped_tests.len() {
            0 => println!("{passed} passed, {failed} failed"),
            skipped => println!("{passed} passed, {failed} failed, {skipped} skipped"),
        }
        ensure!(failed == 0, "{failed} checks failed");
        Ok(())
    }
}

/// Test counts for a run that prints its own failures.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct TestCounts {
    pub passed: u64,
    pub failed: u64,
}

impl TestCounts {
    /// Prints the summary line `N passed, N failed`.
    ///
    /// # Errors
    /// Fails if anything failed. The message is the count followed by `words`.
    pub fn finish(self, words: &str) -> Result<()> {
        let TestCounts { passed, failed } = self;
        println!("{passed} passed, {failed} failed");
        ensure!(failed == 0, "{failed} {words}");
        Ok(())
    }
}

/// Prints a command's error, if any, and returns its exit code.
pub fn exit_code(outcome: Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Parses the counts from a summary line: cargo's `test result: ok. 12 passed; 0 failed; …`, or
/// `12 passed, 0 failed`.
pub fn parse_summary_line(line: &str) -> Option<(u64, u64)> {
    let rest = line.strip_prefix("test result: ").unwrap_or(line);
    let words: Vec<&str> = rest.split_whitespace().collect();
    let before = |label: &str| {
        let index =
            words.iter().position(|word| word.trim_end_matches([';', ',', '.']) == label)?;
        words.get(index.checked_sub(1)?)?.parse().ok()
    };
    // Other lines may contain both words too, but a summary line starts with its counts.
    let is_summary = rest.len() < line.len() || words.get(1) == Some(&"passed,");
    is_summary.then(|| Some((before("passed")?, before("failed")?))).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lines_are_parsed() {
        for (line, expected) in [
            ("test result: FAILED. 12 passed; 3 failed; 0 ignored; 0 filtered out", Some((12, 3))),
            ("41 passed, 0 failed", Some((41, 0))),
            ("41 passed, 0 failed, 7 skipped", Some((41, 0))),
            ("running 12 tests", None),
            ("  kcat: 35 passed, 0 failed", None),
        ] {
            assert_eq!(parse_summary_line(line), expected, "{line}");
        }
    }

    #[test]
    fn cases_are_counted_separately_from_tests() {
        let output = "known failure: a - b\ncases: 7 passed, 1 failed\n2 passed, 0 failed\n";
        let known_failures = vec!["a - b".to_owned()];
        assert_eq!(CaseCounts::parse(output), CaseCounts { passed: 7, failed: 1, known_failures });
        assert_eq!(output.lines().filter_map(parse_summary_line).collect::<Vec<_>>(), [(2, 0)]);
    }

    #[test]
    fn skipped_entries_fail_a_strict_run() {
        let mut report = Report::default();
        report.add(ReportEntry { passed: 1, ..ReportEntry::default() });
        assert!(report.finish(true, Duration::ZERO).is_ok());
        report.add(ReportEntry { skipped: Some("no java".to_owned()), ..ReportEntry::default() });
        assert!(report.finish(false, Duration::ZERO).is_ok());
        assert!(report.finish(true, Duration::ZERO).is_err());
    }
}
