//! `cargo xtask clients`: tests this build against real clients, Kafka's tools and Apache Kafka
//! itself.
//!
//! Each test suite is a separate command that starts its own nodes, and several suites run in
//! parallel. By default the short suites run, with fixed seeds. Long suites run when they are
//! named, and in `cargo xtask soak`. With `--since`, only the short suites that a change can affect
//! run.

pub mod catalog;
pub mod kubernetes;
pub mod runner;
mod selection;
pub mod suite;
pub mod suites;
pub mod test_kit;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use harness::{Report, cargo, target_directory};

use crate::programs;
use runner::Programs;
use suite::TestSuite;

pub const DEFAULT_JOBS: u8 = 4;

/// Options for `cargo xtask clients`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only these test suites, short or long. A prefix selects all suites that start with it
    #[arg(value_name = "NAME")]
    suites: Vec<String>,
    /// Run only the short suites that the changes since this commit can affect, or all of them if it
    /// is not an ancestor of HEAD
    #[arg(long, value_name = "REV", conflicts_with = "suites")]
    since: Option<String>,
    /// List the test suites and their expected durations
    #[arg(long)]
    list: bool,
    /// Number of test suites to run in parallel
    #[arg(long, default_value_t = DEFAULT_JOBS, value_parser = clap::value_parser!(u8).range(1..=16))]
    jobs: u8,
    /// Run the test suites with this seed instead of their fixed seeds
    #[arg(long, env = "OTTLA_TEST_SEED")]
    seed: Option<u64>,
    /// Use this binary instead of the test build
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Further arguments for the program of each named suite, which is `cargo test` for Rust tests
    #[arg(last = true, requires = "suites")]
    arguments: Vec<String>,
}

/// Runs the selected suites and returns an error if any of them fails.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let suites = if let Some(base) = &options.since {
        selection::since(root, base, suites::short())?
    } else if options.suites.is_empty() && !options.list {
        suites::short()
    } else {
        suite::select(suites::all(root)?, &options.suites)?
    };
    if options.list {
        for suite in &suites {
            println!("{:4.1} min  {}", suite.minutes, suite.name);
        }
        return Ok(());
    }
    let suites = suites.into_iter().map(|suite| match options.seed {
        Some(seed) => suite.with_seed(seed),
        None => suite,
    });
    let suites = suites.map(|suite| suite.with_arguments(&options.arguments)).collect();
    run_suites(root, suites, options.binary.as_deref(), options.jobs)
}

/// Runs the suites, `jobs` at a time, and returns an error if any of them fails.
pub fn run_suites(
    root: &Path,
    suites: Vec<TestSuite>,
    binary: Option<&Path>,
    jobs: u8,
) -> Result<()> {
    let started_at = Instant::now();
    let programs = build_programs(root, binary)?;
    let mut report = Report::default();
    runner::run_in_parallel(root, &programs, suites, usize::from(jobs), &mut report)?;
    report.finish(true, started_at.elapsed())
}

/// Returns the absolute path of `binary`, or else builds the node's test binary.
pub fn binary_or_build(root: &Path, binary: Option<&Path>) -> Result<PathBuf> {
    match binary {
        Some(binary) => binary.canonicalize().with_context(|| binary.display().to_string()),
        None => build(root),
    }
}

/// Builds the programs that the suites run. `binary` overrides the test build of the node.
pub fn build_programs(root: &Path, binary: Option<&Path>) -> Result<Programs> {
    let ottla = binary_or_build(root, binary)?;
    Ok(Programs { ottla, judges: programs::build(root, programs::JUDGES)? })
}

/// Builds the node as `cargo xtask test` does, with debug assertions, and returns its path. Nothing is
/// compiled if the tests have already run.
///
/// This also builds the other programs that the suites need. Building only the binary would omit
/// the features enabled by test dependencies, and recompile many crates.
fn build(root: &Path) -> Result<PathBuf> {
    let started_at = Instant::now();
    let mut cargo = cargo(root, &["test", "--quiet", "--workspace", "--no-run"]);
    if !cargo.status().context("cannot run cargo")?.success() {
        bail!("the node does not compile");
    }
    if started_at.elapsed() > Duration::from_secs(10) {
        println!("== built the node in {:.1} min", started_at.elapsed().as_secs_f64() / 60.0);
    }
    Ok(target_directory(root).join("debug/ottla"))
}
