//! Commands as a reader types them.

use std::path::Path;
use std::process::{Command, Output};

/// A search path on which `ottla` is the program of this build.
pub fn search_path() -> String {
    let folder = Path::new(env!("CARGO_BIN_EXE_ottla")).parent().expect("it lies in a folder");
    format!("{}:{}", folder.display(), std::env::var("PATH").unwrap_or_default())
}

/// Runs commands in a folder, and returns what they print.
///
/// # Errors
/// One of them has failed, and they said this.
pub fn attempt(folder: &Path, script: &str) -> Result<String, String> {
    let mut command = Command::new("timeout");
    command.args(["60", "bash", "-e", "-o", "pipefail", "-c", script]);
    command.env("PATH", search_path()).current_dir(folder);
    let Output { status, stdout, stderr } = command.output().expect("timeout can be started");
    let said = String::from_utf8_lossy(&stdout).into_owned();
    match status.success() {
        true => Ok(said),
        false => Err(said + &String::from_utf8_lossy(&stderr)),
    }
}

/// Runs commands that succeed.
#[track_caller]
pub fn run(folder: &Path, script: &str) -> String {
    attempt(folder, script).unwrap_or_else(|said| panic!("{script}\n{said}"))
}
