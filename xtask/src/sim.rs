//! `cargo xtask sim`: runs the deterministic disk simulator over a range of seeds.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use harness::{cargo, target_directory};

use crate::programs;

/// Seeds to run
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Number of seeds to run
    #[arg(long)]
    seeds: Option<u64>,
    /// First seed to run
    #[arg(long)]
    from: Option<u64>,
    /// Run only this seed, and print a trace
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Durability of acknowledged writes: os or fsync
    #[arg(long, default_value = "os")]
    durability: String,
    /// Use an optimized build; worthwhile for 10,000 seeds or more
    #[arg(long)]
    release: bool,
}

/// Builds the simulator and runs it.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let mut command = Command::new(build(root, options.release)?);
    command.args(["--durability", &options.durability]);
    let numbers = [("--seeds", options.seeds), ("--from", options.from), ("--seed", options.seed)];
    for (name, number) in numbers {
        if let Some(number) = number {
            command.args([name, &number.to_string()]);
        }
    }
    if !command.status().context("cannot run the simulator")?.success() {
        bail!("the simulation failed");
    }
    Ok(())
}

/// Returns the simulator from the test build, or from an optimized build.
fn build(root: &Path, optimized: bool) -> Result<PathBuf> {
    if !optimized {
        return programs::build(root, programs::SIMULATOR);
    }
    let arguments = ["build", "--quiet", "--release", "--package", "ottla-sim-disk"];
    if !cargo(root, &arguments).status().context("cannot run cargo")?.success() {
        bail!("the simulator does not compile");
    }
    Ok(target_directory(root).join("release/ottla-sim-disk"))
}
