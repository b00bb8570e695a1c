//! `cargo xtask life`: runs a small company's workload on three nodes for a given time, while
//! components fail, move and are reconfigured. The test itself is in `tests/system/life`.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use harness::cargo;

use crate::releases;

const TEST: &str = "life::results";

/// The test of mirrors that needs the last release too.
const MIRROR_TEST: &str = "mirrors_survive_a_rolling_upgrade";

/// Runs of at least this length always start with an upgrade.
const LONG_MINUTES: f64 = 30.0;

/// Length of the run
#[derive(Debug, clap::Args)]
pub struct Options {
    /// How long to inject events, in minutes
    #[arg(long, default_value_t = 5.0)]
    minutes: f64,
    /// Replay the events from the run that printed this seed
    #[arg(long)]
    seed: Option<u64>,
    /// Inject only these events, such as `StreamsKilled,NodeCutOff`; each name is matched as a
    /// prefix
    #[arg(long)]
    only: Option<String>,
    /// Start on the last release and upgrade; runs of 30 minutes or more always do
    #[arg(long)]
    upgrade: bool,
}

/// Runs the test against the test build.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    // Select the whole workspace, as the test build does. Selecting one package would recompile
    // many crates.
    let arguments = ["test", "--quiet", "--workspace", "--test", "system", TEST];
    let mut command = cargo(root, &arguments);
    command.args(["--", "--nocapture"]);
    command.env("OTTLA_TEST_MINUTES", options.minutes.to_string());
    if let Some(seed) = options.seed {
        command.env("OTTLA_TEST_SEED", seed.to_string());
    }
    if let Some(only) = &options.only {
        command.env("OTTLA_TEST_EVENT", only);
    }
    if options.upgrade || options.minutes >= LONG_MINUTES {
        command.env("OTTLA_TEST_BEFORE", releases::previous_binary(root)?);
        command.args(["--include-ignored", MIRROR_TEST]);
    }
    if !command.status().context("cannot run cargo")?.success() {
        bail!("the lifecycle test failed");
    }
    Ok(())
}
