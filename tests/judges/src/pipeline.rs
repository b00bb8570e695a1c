//! `cargo xtask pipeline`: sends an nginx log through Kafka Connect, Kafka Streams and the console
//! consumer, killing each component with kill -9. With `--notes`, it runs the commands from two
//! pages of notes on Kafka Connect verbatim.
//!
//! The tests themselves are `tests/system/pipeline.sh` and `notes.sh`. This module locates or
//! builds their prerequisites.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use harness::{cargo, ottla_binary};

/// Options for `cargo xtask pipeline`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Number of log lines
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1000..))]
    lines: u32,
    /// Run the Kafka Connect commands in `notes.sh` instead, in separate namespaces
    #[arg(long)]
    notes: bool,
}

/// Runs the script against the release build.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let binary = ottla_binary(root);
    ensure!(binary.exists(), "{} is not built\nhint: cargo build --release", binary.display());
    let os_check = os_check(root, &binary)?;
    let script = if options.notes { "notes.sh" } else { "pipeline.sh" };
    let mut command = Command::new(root.join("tests/system").join(script));
    if !options.notes {
        command.arg(options.lines.to_string());
    }
    command.env("OTTLA_BINARY", &binary).env("OTTLA_OS_CHECK", os_check);
    let status = command.status().with_context(|| format!("cannot run tests/system/{script}"))?;
    ensure!(status.success(), "checks of tests/system/{script} failed");
    Ok(())
}

/// Returns the example program that does the counting, from the same build as the node.
fn os_check(root: &Path, binary: &Path) -> Result<PathBuf> {
    let directory = binary.parent().context("the binary lies in a folder")?;
    let built = directory.join("examples/os-check");
    if !built.exists() {
        let mut arguments = vec!["build", "--quiet", "--workspace", "--example", "os-check"];
        if directory.ends_with("release") {
            arguments.push("--release");
        }
        let status = cargo(root, &arguments).status().context("cannot run cargo")?;
        ensure!(status.success(), "the example os-check does not compile");
    }
    ensure!(built.exists(), "{} is missing after its build", built.display());
    Ok(built)
}
