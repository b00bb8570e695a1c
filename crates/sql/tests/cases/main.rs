//! Runs ksqlDB's query tests and counts how many pass.
//!
//! `SQL_CASES` sets their directory, relative to the project root. An argument after `--` selects
//! the cases whose ID contains it. The test fails if any step passes fewer cases than `passed.txt`
//! records.

mod case;
mod compare;
mod functions;
#[path = "../../../streams/tests/cases/partitioned.rs"]
mod partitioned;
mod partitions;
mod records;
mod rest;
mod run;
mod steps;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use case::Case;

const DEFAULT_DIRECTORY: &str = "../shared/sql-cases";
/// Minimum pass counts, which may only increase.
const PASSED: &str = include_str!("passed.txt");
const THREADS: usize = 2;

fn main() -> ExitCode {
    let directory = std::env::var("SQL_CASES").unwrap_or_else(|_| DEFAULT_DIRECTORY.to_owned());
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory);
    if !directory.is_dir() {
        println!("skipped: there are no cases in {}", directory.display());
        return ExitCode::SUCCESS;
    }
    let filter = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    let mut cases = case::read_all(&directory.join("query"));
    cases.retain(|case| filter.as_ref().is_none_or(|filter| case.id.contains(filter)));
    let results = run_all(&cases);
    let mut passed = [0; steps::COUNT];
    let mut failed = [0; steps::COUNT];
    for (case, error) in cases.iter().zip(results) {
        match error {
            None => passed[case.step - 1] += 1,
            Some(error) => {
                failed[case.step - 1] += 1;
                println!("{} {}: {error}", case.step, case.id);
            }
        }
    }
    for step in 0..steps::COUNT {
        println!("step {}: {} passed, {} failed", step + 1, passed[step], failed[step]);
    }
    println!(
        "four partitions: {} queries compared, {} left out",
        partitions::COMPARED.load(Ordering::Relaxed),
        partitions::SKIPPED.load(Ordering::Relaxed)
    );
    let (rest_passed, rest_failed) = run_rest_cases(&directory, filter.as_deref());
    println!("server: {rest_passed} passed, {rest_failed} failed");
    let all = passed.iter().sum::<usize>() + rest_passed;
    println!("{all} passed, {} failed", failed.iter().sum::<usize>() + rest_failed);
    let passed: Vec<usize> = passed.into_iter().chain([rest_passed]).collect();
    let has_regressed = filter.is_none() && is_below_baseline(&passed);
    if has_regressed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Runs the REST API cases and returns how many passed and failed.
fn run_rest_cases(directory: &Path, filter: Option<&str>) -> (usize, usize) {
    let directory = directory.join("rest");
    let mut cases = if directory.is_dir() { case::read_all(&directory) } else { Vec::new() };
    cases.retain(|case| filter.is_none_or(|filter| case.id.contains(filter)));
    let problems = rest::run_all(&cases);
    for (case, error) in cases.iter().zip(&problems) {
        if let Some(error) = error {
            println!("server {}: {error}", case.id);
        }
    }
    let failed = problems.iter().flatten().count();
    (cases.len() - failed, failed)
}

/// Returns each case's first error, or `None` if the case passed.
fn run_all(cases: &[Case]) -> Vec<Option<String>> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(vec![None; cases.len()]);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            let worker = || {
                while let Some((number, case)) = take(cases, &next) {
                    let outcome = catch_unwind(AssertUnwindSafe(|| run::run(case).err()));
                    let error = outcome.unwrap_or_else(|_| Some("panicked".to_owned()));
                    results.lock().unwrap_or_else(PoisonError::into_inner)[number] = error;
                }
            };
            // Expressions may be nested deeply.
            std::thread::Builder::new()
                .stack_size(16 << 20)
                .spawn_scoped(scope, worker)
                .expect("a thread");
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}

fn take<'c>(cases: &'c [Case], next: &AtomicUsize) -> Option<(usize, &'c Case)> {
    let number = next.fetch_add(1, Ordering::Relaxed);
    cases.get(number).map(|case| (number, case))
}

fn is_below_baseline(passed: &[usize]) -> bool {
    let mut has_regressed = false;
    for (number, line) in PASSED.lines().filter(|line| !line.starts_with('#')).enumerate() {
        let least: usize =
            line.split_whitespace().nth(1).and_then(|least| least.parse().ok()).expect("a number");
        if passed[number] < least {
            println!("{line}: only {} pass", passed[number]);
            has_regressed = true;
        }
    }
    has_regressed
}
