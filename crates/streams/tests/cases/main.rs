//! Runs the cases recorded from Kafka Streams and checks that the results match.
//!
//! `STREAMS_CASES` names another directory, relative to the project root. An argument after `--`
//! selects the cases whose path contains it. The test fails if any case differs. Cases that join or
//! aggregate also run with four partitions.

mod case;
mod compare;
mod functions;
mod options;
mod partitioned;
mod partitions;
mod script;
mod steps;
mod types;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const DEFAULT_DIRECTORY: &str = "tests/golden/streams";

fn main() -> ExitCode {
    // An empty list makes `cargo xtask test` run all cases in one process.
    if std::env::args().any(|argument| argument == "--list") {
        return ExitCode::SUCCESS;
    }
    let directory = std::env::var("STREAMS_CASES").unwrap_or_else(|_| DEFAULT_DIRECTORY.to_owned());
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory);
    let filter = std::env::args().skip(1).find(|argument| !argument.starts_with('-'));
    let mut files = Vec::new();
    find(&directory, &mut files);
    files.sort();
    let mut passed = 0;
    let mut failed = 0;
    let mut compared = 0;
    for file in files {
        let name = file.strip_prefix(&directory).unwrap_or(&file).display().to_string();
        if filter.as_ref().is_some_and(|filter| !name.contains(filter)) {
            continue;
        }
        let text = std::fs::read_to_string(&file).expect("a case");
        let case: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        compared += usize::from(partitions::is_comparable(&case));
        match check(&case) {
            None => passed += 1,
            Some(difference) => {
                failed += 1;
                println!("not ok {name}: {difference}");
            }
        }
    }
    println!("four partitions: {compared} cases compared");
    println!("cases: {passed} passed, {failed} failed");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn find(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).expect("the case directory exists").flatten() {
        let path = entry.path();
        if path.is_dir() {
            find(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
    }
}

/// Runs a case and returns the first difference, if any.
fn check(case: &serde_json::Value) -> Option<String> {
    let with_partitions = || {
        let difference =
            partitions::is_comparable(case).then(|| case::difference_with_partitions(case))?;
        difference.unwrap_or_else(|error| Some(error.to_string()))
    };
    let run = || compare::difference(&case["recorded"], &case::run(case)).or_else(with_partitions);
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Some("panicked".to_owned()))
}
