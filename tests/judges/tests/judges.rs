//! Checks that this program accepts the arguments that `cargo xtask` forwards.

use std::process::Command;

#[test]
fn commands_of_xtask_are_understood() {
    for subcommand in ["conformance", "differ", "drill", "streams", "nginx", "pipeline"] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_ottla-judges"));
        let done = program.args([subcommand, "--help"]).output().expect("the program runs");
        let usage = format!("Usage: cargo xtask {subcommand}");
        assert!(String::from_utf8_lossy(&done.stdout).contains(&usage), "{subcommand}: {done:?}");
    }
}
