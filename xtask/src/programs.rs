//! Builds and runs the separate workspace programs that implement some `cargo xtask` subcommands.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use harness::{cargo, target_directory};

/// A program and an integration test in its package. Building the test also builds the program.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    name: &'static str,
    test: &'static str,
}

pub const JUDGES: Program = Program { name: "ottla-judges", test: "judges" };
pub const BENCH: Program = Program { name: "ottla-bench", test: "bench" };
pub const SIMULATOR: Program = Program { name: "ottla-sim-disk", test: "disk" };

/// Arguments passed through to the program, including `--help`.
#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct ForwardedArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<OsString>,
}

/// Builds a program as part of the test build. Building only its package would recompile many
/// crates.
pub fn build(root: &Path, program: Program) -> Result<PathBuf> {
    let Program { name, test } = program;
    let arguments = ["test", "--quiet", "--workspace", "--no-run", "--test", test];
    let status = cargo(root, &arguments).status().context("cannot run cargo")?;
    ensure!(status.success(), "{name} does not compile");
    Ok(target_directory(root).join("debug").join(name))
}

/// Replaces this process with `program`, passing the subcommand and its arguments.
pub fn exec_program(root: &Path, program: Program, args: &[OsString]) -> Result<()> {
    let binary = build(root, program)?;
    let error = Command::new(&binary).args(args).exec();
    Err(error).with_context(|| format!("cannot run {}", binary.display()))
}
