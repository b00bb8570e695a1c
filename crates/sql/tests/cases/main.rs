//! Runs SQL cases in the format of ksqlDB's query tests: the project's own, and ksqlDB's.
//!
//! `SQL_CASES` sets the directory of ksqlDB's cases, relative to the project root. An argument after
//! `--` selects the cases whose ID contains it. Exactly the cases in `known-failures.txt` must fail.
//!
//! Exactly the statements in `postgresql-answers.txt` must be accepted although their cases expect a
//! refusal.

mod case;
mod compare;
mod functions;
#[path = "../../../streams/tests/cases/partitioned.rs"]
mod partitioned;
mod partitions;
mod records;
mod rest;
mod run;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use case::Case;

const DEFAULT_DIRECTORY: &str = "../shared/sql-cases";
const KNOWN_FAILURES: &str = include_str!("known-failures.txt");
const POSTGRESQL_ANSWERS: &str = include_str!("postgresql-answers.txt");
/// Starts the error of a case whose statements were accepted although it expects a refusal.
const NOT_REFUSED: &str = "not refused";
const QUERY_THREADS: usize = 2;

fn main() -> ExitCode {
    // An empty list makes `cargo xtask test` run all cases in one process.
    if std::env::args().any(|argument| argument == "--list") {
        return ExitCode::SUCCESS;
    }
    let filter = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    let read = |directory: &Path| {
        let mut cases = case::read_all(directory);
        assert!(!cases.is_empty(), "there are no cases in {}", directory.display());
        cases.retain(|case| filter.as_ref().is_none_or(|filter| case.id.contains(filter)));
        cases
    };
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut queries = read(&package.join("tests/cases/ottla"));
    let mut requests = Vec::new();
    let ksqldb = std::env::var("SQL_CASES").unwrap_or_else(|_| DEFAULT_DIRECTORY.to_owned());
    let ksqldb = package.join("../..").join(ksqldb);
    if ksqldb.is_dir() {
        queries.extend(read(&ksqldb.join("query")));
        requests = read(&ksqldb.join("rest"));
    } else {
        println!("skipped: ksqlDB's cases are not in {}", ksqldb.display());
    }

    let mut errors = run_all(&queries, QUERY_THREADS, |case, _| run::run(case));
    errors.extend(rest::run_all(&requests));
    let failed = report(queries.iter().chain(&requests).zip(errors));
    println!(
        "four partitions: {} queries compared, {} left out",
        partitions::COMPARED.load(Ordering::Relaxed),
        partitions::SKIPPED.load(Ordering::Relaxed)
    );
    let cases = queries.iter().chain(&requests);
    if ksqldb.is_dir() && filter.is_none() {
        for id in KNOWN_FAILURES
            .lines()
            .chain(POSTGRESQL_ANSWERS.lines())
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            assert!(cases.clone().any(|case| case.id == id), "this case did not run: {id}");
        }
    }
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the results. Returns the number of failures.
fn report<'a>(results: impl Iterator<Item = (&'a Case, Option<String>)>) -> usize {
    let mut passed = 0;
    let mut answered = 0;
    let mut failed = 0;
    for (Case { id, .. }, error) in results {
        let is_known = KNOWN_FAILURES.lines().any(|line| line == id);
        let is_answered = POSTGRESQL_ANSWERS.lines().any(|line| line == id);
        match error {
            None if !is_known && !is_answered => passed += 1,
            Some(error) if is_answered && error.starts_with(NOT_REFUSED) => answered += 1,
            Some(_) if is_known => {
                println!("known failure: {id}")
            }
            error => {
                let list = if is_known { "known-failures.txt" } else { "postgresql-answers.txt" };
                let reason = error.unwrap_or_else(|| format!("it passes, but is in {list}"));
                println!("not ok {id}: {reason}");
                failed += 1;
            }
        }
    }
    println!("cases: {passed} passed, {failed} failed, {answered} refusals answered");
    failed
}

/// Calls `run` with each case and its index. Returns each case's error, or `None` if it passed.
fn run_all(
    cases: &[Case],
    threads: usize,
    run: impl Fn(&Case, usize) -> Result<(), String> + Sync,
) -> Vec<Option<String>> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(vec![None; cases.len()]);
    let worker = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(case) = cases.get(index) else { return };
            let outcome = catch_unwind(AssertUnwindSafe(|| run(case, index).err()));
            let error = outcome.unwrap_or_else(|_| Some("panicked".to_owned()));
            results.lock().unwrap_or_else(PoisonError::into_inner)[index] = error;
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            // Expressions may be nested deeply.
            let thread = std::thread::Builder::new().stack_size(16 << 20);
            thread.spawn_scoped(scope, worker).expect("a thread");
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}
