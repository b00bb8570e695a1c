//! `cargo xtask simulate`: builds and runs the cluster simulator.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use harness::cargo;

/// Replaces this process with the simulator.
pub fn run(root: &Path, args: &[OsString]) -> Result<()> {
    let run = ["run", "--profile", "simulation", "--package", "ottla-sim-cluster", "--"];
    Err(cargo(root, &run).args(args).exec()).context("cannot run cargo")
}
