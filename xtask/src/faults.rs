//! `cargo xtask faults`: runs the two tests in `tests/system/faults`. The load test injects faults
//! into three nodes under load. The cluster-shape test generates a cluster and a sequence of
//! operations from each seed.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use harness::cargo;

const BOTH_TESTS: &str = "faults::";
const LOAD_TEST: &str = "faults::faults_of_one_node";
const SHAPE_TEST: &str = "faults::shapes::clusters_of_any_shape";

/// Test selection and duration
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Load test duration in minutes. Each fault is injected at least once
    #[arg(long, default_value_t = 1.0)]
    minutes: f64,
    /// Seed for the load test, and first seed for the cluster-shape test
    #[arg(long)]
    seed: Option<u64>,
    /// Run only the load test, with only this fault, such as `DiskStalled`
    #[arg(long)]
    only: Option<String>,
    /// Run only the cluster-shape test, with this many consecutive seeds
    #[arg(long, conflicts_with_all = ["minutes", "only"])]
    seeds: Option<u64>,
    /// Number of cluster-shape test seeds to run in parallel
    #[arg(long, conflicts_with = "only")]
    jobs: Option<u64>,
}

/// Runs the fault tests against the test build.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let filter = if options.seeds.is_some() {
        SHAPE_TEST
    } else if options.only.is_some() {
        LOAD_TEST
    } else {
        BOTH_TESTS
    };
    let arguments = ["test", "--quiet", "--workspace", "--test", "system", filter];
    let mut command = cargo(root, &arguments);
    // The load test measures failover times, so it must not share the CPUs with the other test.
    command.args(["--", "--nocapture", "--test-threads=1"]);
    command.env("OTTLA_TEST_MINUTES", options.minutes.to_string());
    if let Some(seed) = options.seed {
        command.env("OTTLA_TEST_SEED", seed.to_string());
    }
    if let Some(only) = &options.only {
        command.env("OTTLA_TEST_FAULT", only);
    }
    if let Some(seeds) = options.seeds {
        command.env("OTTLA_TEST_ROUNDS", seeds.to_string());
    }
    if let Some(jobs) = options.jobs {
        command.env("OTTLA_TEST_JOBS", jobs.to_string());
    }
    if !command.status().context("cannot run cargo")?.success() {
        bail!("a fault test failed; its output shows the seed that reproduces the failure");
    }
    Ok(())
}
