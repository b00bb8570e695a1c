//! The simulator's command line.

use std::num::NonZeroUsize;

use tracing_subscriber::filter::Targets;

/// Run whole clusters and their clients under deterministic simulation
#[derive(Debug, clap::Parser)]
#[command(name = "cargo xtask simulate", bin_name = "cargo xtask simulate")]
pub struct Options {
    /// First seed to run [default: random]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Number of consecutive seeds [default: no limit with --minutes, 1 with --seed, otherwise 100]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Start no more seeds after this time
    #[arg(long, value_name = "M", value_parser = parse_minutes)]
    pub minutes: Option<f64>,
    /// Run only the seeds in which the cluster forms, balances and heals itself
    #[arg(long, conflicts_with_all = ["steps", "in_process"])]
    pub self_managed: bool,
    /// Run two clusters with mirrors between them
    #[arg(long, conflicts_with = "self_managed")]
    pub mirrors: bool,
    /// Number of seeds to run in parallel [default: the number of CPUs]
    #[arg(long, value_name = "COUNT")]
    pub jobs: Option<NonZeroUsize>,
    /// Run each seed twice, in separate processes, and compare the hashes
    #[arg(long)]
    pub check_determinism: bool,
    /// Print logs to standard error, for example `info` or `info,ottla_replicas=debug`
    #[arg(long, value_name = "FILTER")]
    pub log: Option<Targets>,
    /// Start no more seeds after a failure
    #[arg(long)]
    pub fail_fast: bool,
    /// Do not search for a shorter sequence of steps that still fails
    #[arg(long)]
    pub no_shrink: bool,
    /// Run only these steps of the seed, as numbered in a failure report
    #[arg(long, value_name = "I,J", value_delimiter = ',', num_args = 0.., requires = "seed")]
    #[arg(conflicts_with_all = ["seeds", "minutes"])]
    pub steps: Option<Vec<usize>>,
    /// Run one seed in this process and print its outcome as JSON; useful in a debugger
    #[arg(long, requires = "seed")]
    #[arg(conflicts_with_all = ["seeds", "minutes", "jobs", "check_determinism"])]
    pub in_process: bool,
    /// Report a tick that does not end; child processes use this, but a debugger would trigger it
    #[arg(long, hide = true, requires = "in_process")]
    pub watchdog: bool,
}

impl Options {
    pub(super) fn seed_count(&self) -> u64 {
        self.seeds.unwrap_or(match (self.minutes, self.seed) {
            (Some(_), _) => u64::MAX,
            (None, Some(_)) => 1,
            (None, None) => 100,
        })
    }
}

fn parse_minutes(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|minutes| *minutes > 0.0).ok_or("expected a positive number")
}
