//! Reads, prints and saves the output of processes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// Number of trailing lines that an error or a failed test shows.
const TAIL_LINES: usize = 60;

/// Returns the contents of a log, or an empty string if it does not exist.
pub fn read(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

/// Returns the last lines of a log.
pub fn tail(log: &Path) -> String {
    let text = read(log);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}

/// If the test is failing, prints the last lines of a log and the warnings before them.
pub(crate) fn print_on_panic(process: &str, log: &Path) {
    if !std::thread::panicking() {
        return;
    }
    let text = read(log);
    let tail_start = text.lines().count().saturating_sub(TAIL_LINES);
    println!("output of {process}:");
    for (index, line) in text.lines().enumerate() {
        if index >= tail_start
            || ["WARN", "ERROR", "panicked"].iter().any(|word| line.contains(word))
        {
            println!("{line}");
        }
    }
}

/// Saves a process's output in the `OTTLA_TEST_LOGS` directory. If that is not set, the output is
/// deleted after the test.
pub(crate) fn keep(process: &str, output: &Path) {
    let Some(directory) = std::env::var_os("OTTLA_TEST_LOGS").map(PathBuf::from) else { return };
    let now_ms = UNIX_EPOCH.elapsed().expect("the clock is past 1970").as_millis();
    let kept = directory.join(format!("{now_ms}-{process}.log"));
    let copied = fs::create_dir_all(directory).and_then(|()| fs::copy(output, kept));
    if let Err(error) = copied {
        println!("the output of {process} is not kept: {error}");
    }
}
