//! Shell scripts that stand in for connector programs in tests.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Writes a script that finds the system's utilities even if `PATH` has only the toolchain.
///
/// A shell writes the file, because otherwise a process forked by another test could hold it open
/// for writing, and executing it would fail.
pub(super) fn write(directory: &Path, commands: &str) -> PathBuf {
    const SET_PATH: &str = "PATH=$PATH:/usr/bin:/bin";
    let program = directory.join("program");
    let text = format!("#!/bin/sh\n{SET_PATH}\n{commands}\n");
    let writer = format!(r#"{SET_PATH}; printf %s "$2" > "$1" && chmod +x "$1""#);
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &writer, "sh"]).arg(&program).arg(text);
    assert!(shell.status().expect("the shell starts").success());
    program
}
