//! Runs shell commands as a reader of the manual would.

use std::path::Path;
use std::process::{Command, Output};

/// Returns a `PATH` in which `ottla` resolves to this build's binary.
pub fn search_path() -> String {
    let directory = Path::new(env!("CARGO_BIN_EXE_ottla")).parent().expect("the path has a parent");
    format!("{}:{}", directory.display(), std::env::var("PATH").unwrap_or_default())
}

/// Runs commands in a directory and returns their output.
///
/// # Errors
/// Returns the output if a command fails.
pub fn attempt(directory: &Path, script: &str) -> Result<String, String> {
    let mut command = Command::new("timeout");
    command.args(["60", "bash", "-e", "-o", "pipefail", "-c", script]);
    command.env("PATH", search_path()).current_dir(directory);
    let Output { status, stdout, stderr } = command.output().expect("timeout can be started");
    let output = String::from_utf8_lossy(&stdout).into_owned();
    if status.success() { Ok(output) } else { Err(output + &String::from_utf8_lossy(&stderr)) }
}

/// Runs commands that must succeed.
#[track_caller]
pub fn run(directory: &Path, script: &str) -> String {
    attempt(directory, script).unwrap_or_else(|output| panic!("{script}\n{output}"))
}
