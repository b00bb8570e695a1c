//! Checks that this program accepts the arguments that `cargo xtask` forwards.

use std::process::Command;

#[test]
fn the_command_of_xtask_is_understood() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_ottla-bench"));
    let done = program.args(["bench", "--help"]).output().expect("the program runs");
    let usage = "Usage: cargo xtask bench";
    assert!(String::from_utf8_lossy(&done.stdout).contains(usage), "{done:?}");
}
