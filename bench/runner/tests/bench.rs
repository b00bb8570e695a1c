//! Checks that this program accepts the arguments that `cargo xtask` forwards.

use std::process::Command;

#[test]
fn accepts_the_xtask_command_line() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_ottla-bench"));
    let output = program.args(["bench", "--help"]).output().expect("the program runs");
    let usage = "Usage: cargo xtask bench";
    assert!(String::from_utf8_lossy(&output.stdout).contains(usage), "{output:?}");
}
