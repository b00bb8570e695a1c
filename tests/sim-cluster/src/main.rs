//! The program behind `cargo xtask simulate`.

#[cfg(target_os = "linux")]
mod entropy;

use std::process::ExitCode;

use clap::Parser as _;
use ottla_sim_cluster::runner::{self, Options};

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    #[cfg(target_os = "linux")]
    entropy::set_seed(options.seed.unwrap_or_default());
    runner::run(&options)
}
