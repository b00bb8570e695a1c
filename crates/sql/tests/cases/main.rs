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

const DEFAULT_FOLDER: &str = "../shared/sql-cases";
/// Minimum pass counts, which may only increase.
const PASSED: &str = include_str!("passed.txt");
const THREADS: usize = 2;

fn main() -> ExitCode {
    let folder = std::env::var("SQL_CASES").unwrap_or_else(|_| DEFAULT_FOLDER.to_owned());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder);
    if !folder.is_dir() {
        println!("skipped: there are no cases in {}", folder.display());
        return ExitCode::SUCCESS;
    }
    let wanted = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    let mut cases = case::read_all(&folder.join("query"));
    cases.retain(|case| wanted.as_ref().is_none_or(|wanted| case.id.contains(wanted)));
    let results = run_all(&cases);
    let mut passed = [0; steps::COUNT];
    let mut failed = [0; steps::COUNT];
    for (case, problem) in cases.iter().zip(results) {
        match problem {
            None => passed[case.step - 1] += 1,
            Some(problem) => {
                failed[case.step - 1] += 1;
                println!("{} {}: {problem}", case.step, case.id);
            }
        }
    }
    for step in 0..steps::COUNT {
        println!("step {}: {} passed, {} failed", step + 1, passed[step], failed[step]);
    }
    println!(
        "four partitions: {} queries compared, {} left out",
        partitions::COMPARED.load(Ordering::Relaxed),
        partitions::LEFT_OUT.load(Ordering::Relaxed)
    );
    let (of_server, failed_of_server) = through_server(&folder, wanted.as_deref());
    println!("server: {of_server} passed, {failed_of_server} failed");
    let all = passed.iter().sum::<usize>() + of_server;
    println!("{all} passed, {} failed", failed.iter().sum::<usize>() + failed_of_server);
    let passed: Vec<usize> = passed.into_iter().chain([of_server]).collect();
    let is_worse = wanted.is_none() && has_fewer(&passed);
    if is_worse { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Runs the REST API cases and returns how many passed and failed.
fn through_server(folder: &Path, wanted: Option<&str>) -> (usize, usize) {
    let folder = folder.join("rest");
    let mut cases = if folder.is_dir() { case::read_all(&folder) } else { Vec::new() };
    cases.retain(|case| wanted.is_none_or(|wanted| case.id.contains(wanted)));
    let problems = rest::run_all(&cases);
    for (case, problem) in cases.iter().zip(&problems) {
        if let Some(problem) = problem {
            println!("server {}: {problem}", case.id);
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
                    let problem = outcome.unwrap_or_else(|_| Some("panicked".to_owned()));
                    results.lock().unwrap_or_else(PoisonError::into_inner)[number] = problem;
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

fn has_fewer(passed: &[usize]) -> bool {
    let mut is_worse = false;
    for (number, line) in PASSED.lines().filter(|line| !line.starts_with('#')).enumerate() {
        let least: usize =
            line.split_whitespace().nth(1).and_then(|least| least.parse().ok()).expect("a number");
        if passed[number] < least {
            println!("{line}: only {} pass", passed[number]);
            is_worse = true;
        }
    }
    is_worse
}
