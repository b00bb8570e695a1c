//! `cargo xtask drill`: a crash test of exactly-once processing with four client libraries.
//!
//! A program copies a topic, committing offsets and records in the same transaction, while the node
//! is killed with `kill -9` every few seconds and restarted immediately. Afterward, the
//! `read_committed` output must match the input record for record, and the input must contain every
//! acknowledged record.

mod copier;
mod exit_watcher;
mod feed;
mod node;
mod round;
mod verdict;

use anyhow::Result;
use harness::{Clients, TestCounts, cache_directory};
use std::path::{Path, PathBuf};
use std::time::Duration;

use copier::Copier;
use round::{Plan, TestEnvironment};

/// The possible `transaction.version` levels.
const TRANSACTION_VERSIONS: [u8; 3] = [0, 1, 2];
/// Input records per second.
const RATE: u64 = 400;

/// Options for `cargo xtask drill`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Minutes that each program runs while the node is repeatedly killed
    #[arg(long, default_value_t = 10.0)]
    minutes: f64,
    /// Run only these programs
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Copier>,
    /// Test only these transaction.version levels
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(0..=2))]
    versions: Vec<u8>,
    /// Input records per second
    #[arg(long, default_value_t = RATE)]
    rate: u64,
    /// Seed for the times at which the node is killed
    #[arg(long, env = "OTTLA_TEST_SEED", default_value_t = 1)]
    seed: u64,
    /// Test this binary instead of target/release/ottla
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Keep the directories and logs
    #[arg(long)]
    keep: bool,
}

/// Runs the selected crash tests, and returns an error if any of them fails.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let copiers = if options.only.is_empty() { &Copier::ALL[..] } else { &options.only };
    let ground =
        TestEnvironment::prepare(&clients, options.binary.as_deref(), copiers, options.keep)?;
    let versions =
        if options.versions.is_empty() { &TRANSACTION_VERSIONS[..] } else { &options.versions };
    let plans = versions.iter().flat_map(|version| {
        copiers.iter().map(|copier| Plan {
            copier: *copier,
            transaction_version: *version,
            duration: Duration::from_secs_f64(options.minutes * 60.0),
            rate: options.rate,
            seed: options.seed,
        })
    });
    let outcome = run_all(&ground, plans);
    // Print the counts last, after the path of any retained directory.
    drop(ground);
    outcome.finish("drills failed")
}

fn run_all(ground: &TestEnvironment, plans: impl Iterator<Item = Plan>) -> TestCounts {
    let mut outcome = TestCounts::default();
    for plan in plans {
        match round::run(ground, &plan) {
            Ok(output_path) => {
                outcome.passed += 1;
                println!("ok      {plan}: {output_path}");
            }
            Err(error) => {
                outcome.failed += 1;
                println!("FAILED  {plan}, seed {}: {error:#}", plan.seed);
            }
        }
    }
    outcome
}
