//! Runs many seeds in parallel.
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_log::Durability;

use crate::simulation::{Report, Simulation};

/// A failure and the seed that reproduces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The seed that reproduces the failure.
    pub seed: u64,
    /// A description of the failure.
    pub detail: String,
}

/// Combined results from many seeds.
#[derive(Clone, Debug, Default)]
pub struct SeedResults {
    /// Number of seeds that ran.
    pub seeds: u64,
    /// The sum of their reports.
    pub total: Report,
    /// The failures, sorted by seed.
    pub findings: Vec<Finding>,
}

/// Runs one seed, and prints its steps to standard error if `is_verbose` is set. A panic counts as a
/// failure.
pub fn run_seed(seed: u64, durability: Durability, is_verbose: bool) -> Result<Report, Finding> {
    let simulation = Simulation::new(seed, durability);
    let simulation = if is_verbose { simulation.verbose() } else { simulation };
    let run = catch_unwind(AssertUnwindSafe(|| simulation.run()));
    let outcome = run.unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string));
        Err(format!("panic: {}", message.unwrap_or_default()))
    });
    outcome.map_err(|detail| Finding { seed, detail })
}

/// The seed range and run options.
#[derive(Clone, Copy, Debug)]
pub struct Seeds {
    /// The first seed.
    pub first: u64,
    /// Number of seeds.
    pub count: u64,
    /// The logs' `ottla.durability`.
    pub durability: Durability,
    /// Number of seeds to run in parallel.
    pub threads: usize,
    /// The run stops after this many failures.
    pub findings_max: usize,
}

/// Runs seeds on a few threads and passes each finding to `on_finding`. A single seed prints its steps.
pub fn run_seeds(seeds: Seeds, on_finding: &(impl Fn(&Finding) + Sync)) -> SeedResults {
    let Seeds { first, count, durability, threads, findings_max } = seeds;
    let next = AtomicU64::new(0);
    let results = Mutex::new(SeedResults::default());
    let work = || {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return;
            }
            let outcome = run_seed(first.wrapping_add(number), durability, count == 1);
            let mut results = results.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            if results.findings.len() >= findings_max {
                return;
            }
            results.seeds += 1;
            match outcome {
                Ok(report) => results.total.add(report),
                Err(finding) => {
                    on_finding(&finding);
                    results.findings.push(finding);
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..threads.max(1) {
            scope.spawn(work);
        }
        work();
    });
    let mut results = results.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    results.findings.sort_by_key(|finding| finding.seed);
    results
}

impl Report {
    fn add(&mut self, other: Report) {
        self.operations += other.operations;
        self.batches += other.batches;
        self.crashes += other.crashes;
        self.kills += other.kills;
        self.closes += other.closes;
        self.cleaner_runs += other.cleaner_runs;
        self.commits += other.commits;
        self.rejections += other.rejections;
        self.resumptions += other.resumptions;
        self.damaged_logs += other.damaged_logs;
    }
}
