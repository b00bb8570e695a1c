//! Saves the output of exited processes for debugging failures.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// Saves a process's output in the `OTTLA_TEST_LOGS` directory. If that is not set, the output is
/// deleted after the test.
pub fn keep(process: &str, output: &Path) {
    let Some(directory) = std::env::var_os("OTTLA_TEST_LOGS").map(PathBuf::from) else { return };
    let now_ms = UNIX_EPOCH.elapsed().expect("the clock is past 1970").as_millis();
    let kept = directory.join(format!("{now_ms}-{process}.log"));
    let copied = fs::create_dir_all(directory).and_then(|()| fs::copy(output, kept));
    if let Err(error) = copied {
        println!("the output of {process} is not kept: {error}");
    }
}
