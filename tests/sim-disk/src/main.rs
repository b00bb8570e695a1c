//! `ottla-sim-disk`: runs seeds and prints their failures. `cargo xtask sim` invokes it.
use std::process::ExitCode;
use std::thread::available_parallelism;

use clap::{Parser, ValueEnum};
use ottla_log::Durability;
use ottla_sim_disk::seeds::{Seeds, run_seeds};

/// Crash logs on a simulated disk and verify what survives
#[derive(Debug, Parser)]
#[command(name = "ottla-sim-disk")]
struct Arguments {
    /// Number of seeds
    #[arg(long, default_value_t = 500)]
    seeds: u64,
    /// First seed to run
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Run only this seed
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// `ottla.durability` of the logs
    #[arg(long, value_enum, default_value_t)]
    durability: DurabilityArgument,
    /// Number of threads [default: one per CPU]
    #[arg(long)]
    threads: Option<usize>,
    /// Stop after this many failures
    #[arg(long, default_value_t = 10)]
    findings: usize,
}

/// `ottla.durability`
#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum DurabilityArgument {
    /// Acknowledged writes survive a process crash
    #[default]
    Os,
    /// Acknowledged writes survive a power loss
    Fsync,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let (from, count) = match arguments.seed {
        Some(seed) => (seed, 1),
        None => (arguments.from, arguments.seeds),
    };
    if count == 1 {
        // Enable logging only for a single seed, where lines from different seeds cannot mix.
        tracing_subscriber::fmt().with_writer(std::io::stderr).without_time().init();
    }
    let threads = arguments
        .threads
        .unwrap_or_else(|| available_parallelism().map_or(1, std::num::NonZero::get));
    let started_at = std::time::Instant::now();
    let (durability, name) = match arguments.durability {
        DurabilityArgument::Os => (Durability::Os, "os"),
        DurabilityArgument::Fsync => (Durability::Fsync, "fsync"),
    };
    let findings_max = arguments.findings;
    let results =
        run_seeds(Seeds { first: from, count, durability, threads, findings_max }, &|finding| {
            println!(
                "{}\n  repeat with: cargo xtask sim --durability {name} --seed {}",
                finding.detail, finding.seed
            );
        });
    let total = results.total;
    println!(
        "{} seeds in {:.1} s: {} disk operations, {} batches, {} power losses, {} kills, \
         {} orderly ends, {} compactions, {} commits of the journal; {} findings",
        results.seeds,
        started_at.elapsed().as_secs_f64(),
        total.operations,
        total.batches,
        total.crashes,
        total.kills,
        total.closes,
        total.cleaner_runs,
        total.commits,
        results.findings.len()
    );
    let failed = results.findings.len() as u64;
    println!("{} passed, {failed} failed", results.seeds.saturating_sub(failed));
    if results.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
