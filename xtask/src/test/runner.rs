//! Runs tests in parallel, each in its own process, and adds up their results.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Duration;

use anyhow::Result;
use harness::{CaseCounts, parse_summary_line};

use super::binaries::Test;
use super::process::{self, Ending, Finished};
use super::skips::Skip;

/// The number of tests in the list of the slowest tests.
const SLOWEST_COUNT: usize = 20;

/// The limits of a run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The number of tests that run at once.
    pub jobs: usize,
    /// The time after which a test is killed and fails.
    pub timeout: Duration,
}

/// The results of a run. A skipped test is not counted as passed.
#[derive(Debug, Default)]
pub struct Results {
    pub passed: u64,
    pub failed: u64,
    pub skipped: Vec<Skip>,
    /// The tests with `#[ignore]`, which a suite or another test runs.
    pub ignored: Vec<String>,
    pub cases: CaseCounts,
    durations: Vec<(Duration, String)>,
}

impl Results {
    /// Counts a test, and prints its output if it failed.
    fn add(&mut self, test: &Test<'_>, finished: &Finished) {
        let Finished { ending, output, elapsed } = finished;
        self.cases.add(CaseCounts::parse(output));
        self.durations.push((*elapsed, test.to_string()));
        // Earlier summaries come from processes that the test ran.
        let summary = output.lines().rev().find_map(parse_summary_line);
        let passed = summary.map_or(0, |(passed, _)| passed);
        let failure = match ending {
            Ending::TimedOut => Some("timed out"),
            Ending::Failed => Some("failed"),
            Ending::Succeeded if test.name.is_some() && summary.is_none() => Some("exited early"),
            Ending::Succeeded => None,
        };
        if let Some(verb) = failure {
            // `.ci/run` repeats the lines that begin with `not ok` at the end of its log.
            println!("{output}\nnot ok {test}: {verb} after {:.1} s\n", elapsed.as_secs_f64());
            self.failed += 1;
        } else if let Some(skip) = Skip::find(test.to_string(), output) {
            self.skipped.push(skip);
        } else if test.name.is_none() || passed > 0 {
            self.passed += passed;
        } else {
            self.ignored.push(test.to_string());
        }
    }

    fn print_slowest(&mut self) {
        self.durations.sort_by_key(|(elapsed, _)| Reverse(*elapsed));
        println!("== slowest tests");
        for (elapsed, test) in self.durations.iter().take(SLOWEST_COUNT) {
            println!("{:7.1} s  {test}", elapsed.as_secs_f64());
        }
    }
}

/// Runs the tests, and prints the progress, each failure, and the slowest tests.
///
/// One job in four takes its tests from the end of the list. If the list starts with tests that wait
/// and ends with tests that compute, the cores stay busy.
pub fn run(tests: &[Test<'_>], limits: Limits) -> Result<Results> {
    let queue = Mutex::new(tests.iter());
    std::thread::scope(|scope| {
        let (sender, outcomes) = mpsc::channel();
        for job in 1..=limits.jobs {
            let sender = sender.clone();
            let queue = &queue;
            let next = move || {
                let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
                if job.is_multiple_of(4) { queue.next_back() } else { queue.next() }
            };
            scope.spawn(move || {
                while let Some(test) = next() {
                    if sender.send((test, process::run(test.command(), limits.timeout))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);

        let mut progress = Progress::new(tests);
        let mut results = Results::default();
        for (test, finished) in outcomes {
            results.add(test, &finished?);
            progress.advance(test, results.failed);
        }
        results.skipped.sort();
        results.ignored.sort();
        results.print_slowest();
        Ok(results)
    })
}

/// Prints a line after every hundredth test, and after the last test of each binary.
struct Progress {
    remaining_by_binary: BTreeMap<String, usize>,
    finished: usize,
    total: usize,
}

impl Progress {
    fn new(tests: &[Test<'_>]) -> Progress {
        let mut remaining_by_binary = BTreeMap::new();
        for test in tests {
            *remaining_by_binary.entry(test.binary.to_string()).or_default() += 1;
        }
        Progress { remaining_by_binary, finished: 0, total: tests.len() }
    }

    fn advance(&mut self, test: &Test<'_>, failed: u64) {
        let binary = test.binary.to_string();
        let remaining = self.remaining_by_binary.get_mut(&binary).expect("the test was counted");
        *remaining -= 1;
        self.finished += 1;
        if *remaining == 0 || self.finished.is_multiple_of(100) {
            println!("{:5}/{}, {failed} failed  {binary}", self.finished, self.total);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::super::binaries::Binary;
    use super::*;

    const LIMITS: Limits = Limits { jobs: 2, timeout: Duration::MAX };

    fn binary(path: PathBuf) -> Binary {
        let directory = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
        Binary { name: "example".to_owned(), directory, path, source: PathBuf::new() }
    }

    fn run_own_test(name: &str) -> Results {
        let binary = binary(std::env::current_exe().unwrap());
        let mut tests = binary.tests().unwrap();
        tests.retain(|test| test.to_string().ends_with(name));
        assert_eq!(tests.len(), 1);
        run(&tests, LIMITS).unwrap()
    }

    #[test]
    fn crashed_binary_counts_as_failed() {
        let binary = binary(PathBuf::from("/usr/bin/false"));
        let results = run(&[Test { binary: &binary, name: None }], LIMITS).unwrap();
        assert_eq!((results.passed, results.failed), (0, 1));
    }

    #[test]
    fn passing_test_counts_once() {
        let results = run_own_test("::only_tests_that_can_run_are_listed");
        assert_eq!((results.passed, results.failed), (1, 0));
    }

    #[test]
    fn ignored_test_is_listed_and_not_counted() {
        let results = run_own_test("::without_its_server");
        assert_eq!((results.passed, results.failed), (0, 0));
        assert_eq!(results.ignored, ["xtask/example::test::runner::tests::without_its_server"]);
    }

    #[test]
    fn test_that_exits_without_a_result_fails() {
        let binary = binary(PathBuf::from("/usr/bin/true"));
        let test = Test { binary: &binary, name: Some("exits".to_owned()) };
        let results = run(&[test], LIMITS).unwrap();
        assert_eq!((results.passed, results.failed), (0, 1));
    }

    /// Runs the test below as a separate process, so that the runner sees what the test harness
    /// really prints.
    #[test]
    fn skipped_test_is_not_counted_as_passed() {
        let binary = binary(std::env::current_exe().unwrap());
        let name = "test::runner::tests::without_its_server";
        let test = Test { binary: &binary, name: Some(name.to_owned()) };
        let mut command = test.command();
        command.arg("--ignored");
        let mut results = Results::default();
        results.add(&test, &process::run(command, LIMITS.timeout).unwrap());
        assert_eq!((results.passed, results.failed), (0, 0));
        let skipped: Vec<String> = results.skipped.iter().map(Skip::to_string).collect();
        assert_eq!(skipped, [format!("xtask/example::{name}: no server")]);
    }

    #[test]
    #[ignore = "another test runs it as a separate process"]
    fn without_its_server() {
        println!("skipped: no server");
    }
}
