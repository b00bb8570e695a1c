//! Runs a range of seeds in parallel child processes.

mod case;
mod options;
mod outcome;
mod report;
mod shrink;

use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Instant, UNIX_EPOCH};

use anyhow::Result;
pub use options::Options;
use ottla_world::Random as _;
use ottla_world::memory::SeededRandom;
use ottla_world::worker::available_parallelism;
use parking_lot::Mutex;

use self::case::Case;
use self::outcome::{Failure, Outcome};
use self::report::{Summary, failure_report, seed_line};
use self::shrink::shrink;
use crate::Violation;
use crate::scenario::SELF_MANAGED_SEED_STRIDE;

struct Runner<'a> {
    options: &'a Options,
    first_seed: u64,
    started_at: Instant,
    seeds_started: AtomicU64,
    summary: Mutex<Summary>,
}

/// Runs the seeds that `options` select, and prints their results.
///
/// # Errors
/// A selected step does not exist, or a child process cannot be started.
pub fn run(options: &Options) -> Result<ExitCode> {
    let first_seed = match options.seed {
        Some(seed) => seed,
        // The binary has replaced the system's random numbers.
        None => SeededRandom::new(UNIX_EPOCH.elapsed()?.as_nanos() as u64).below(1 << 40),
    };
    if options.in_process {
        Case::new(first_seed, options)?.run_in_process(options.log.as_ref(), options.watchdog);
    }
    if !cfg!(target_os = "linux") {
        eprintln!("warning: seeds repeat exactly only on Linux");
    }
    let runner = Runner {
        options,
        first_seed,
        started_at: Instant::now(),
        seeds_started: AtomicU64::new(0),
        summary: Mutex::default(),
    };
    let jobs = options.jobs.map_or_else(available_parallelism, NonZeroUsize::get);
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(|| runner.run_seeds())).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("the runner does not panic"))
    })?;
    let has_passed = runner.summary.into_inner().finish(options);
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Runner<'_> {
    fn run_seeds(&self) -> Result<()> {
        while let Some(seed) = self.next_seed() {
            let case = Case::new(seed, self.options)?;
            let outcome = self.run_case(&case)?;
            self.summary.lock().add(&outcome);
            let mut output = seed_line(seed, &outcome);
            if let Some(failure) = outcome.failure {
                output += &self.explain(case, failure)?;
            }
            writeln!(io::stdout(), "{output}")?;
        }
        Ok(())
    }

    fn next_seed(&self) -> Option<u64> {
        let index = self.seeds_started.fetch_add(1, Ordering::Relaxed);
        let minutes = self.started_at.elapsed().as_secs_f64() / 60.0;
        let is_done = index >= self.options.seed_count()
            || (index > 0 && self.options.minutes.is_some_and(|limit| minutes >= limit))
            || (self.options.fail_fast && self.summary.lock().failed > 0);
        let stride = if self.options.self_managed { SELF_MANAGED_SEED_STRIDE } else { 1 };
        let first = self.first_seed.checked_next_multiple_of(stride).unwrap_or(0);
        (!is_done).then(|| (first / stride).wrapping_add(index).checked_mul(stride))?
    }

    fn run_case(&self, case: &Case) -> Result<Outcome> {
        let mut outcome = case.run_in_child(self.options.log.as_ref())?;
        if self.options.check_determinism && outcome.failure.is_none() {
            let hash = case.run_in_child(None)?.hash;
            if hash != outcome.hash {
                let detail = format!("a second run has the hash {hash:016x} (--check-determinism)");
                outcome.failure = Some(Violation::new("determinism", detail).into());
            }
        }
        Ok(outcome)
    }

    /// Shrinks the case, and returns the report of the shortest run that violates the property.
    fn explain(&self, mut case: Case, mut failure: Failure) -> Result<String> {
        let original_steps = case.steps.len();
        // Hangs take too long to repeat, and a single run cannot show nondeterminism.
        if !self.options.no_shrink && !failure.events.is_empty() {
            case.steps = shrink(case.steps, |steps| {
                let candidate = Case { steps: steps.to_vec(), ..case };
                match candidate.run_in_child(None)?.failure {
                    Some(shorter) if shorter.property == failure.property => {
                        failure = shorter;
                        Ok(true)
                    }
                    _ => Ok(false),
                }
            })?;
        }
        Ok(failure_report(&case, &failure, original_steps))
    }
}
