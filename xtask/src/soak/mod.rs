//! `cargo xtask soak`: runs the short and the long test suites with new seeds, for a given time.
//!
//! Suites run one at a time, so the command that reproduces a failure runs the suite under the same
//! load.

mod history;
mod schedule;

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use harness::{Report, ReportEntry, cache_directory, log_directory};

use self::history::History;
use self::schedule::Schedule;
use crate::clients::{self, runner, suite, suites};

const HISTORY_FILE: &str = "soak-history.json";

/// Options for `cargo xtask soak`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only these test suites. A prefix selects all suites that start with it
    #[arg(value_name = "NAME")]
    suites: Vec<String>,
    /// Time limit in minutes, excluding the build. The first suite runs even if it takes longer
    #[arg(long, value_name = "N", required_unless_present = "list")]
    minutes: Option<u32>,
    /// List the test suites, least recently run first, and run nothing. With --minutes, list only
    /// the suites that are expected to fit
    #[arg(long)]
    list: bool,
}

/// Runs suites until the time limit, and returns an error if any of them failed.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let suites = suite::select(suites::all(root)?, &options.suites)?;
    let history_file = cache_directory()?.join(HISTORY_FILE);
    let history = History::load(&history_file).unwrap_or_else(|error| {
        eprintln!(
            "warning: {error:#}\nhint: a new history starts when the next test suite finishes"
        );
        History::default()
    });
    let minutes = options.minutes.map_or(f64::INFINITY, f64::from);
    let schedule = Schedule::new(suites, history, minutes);
    if options.list {
        list(schedule);
        return Ok(());
    }
    run_suites(root, schedule, &history_file)
}

/// Prints one round of the schedule.
fn list(mut schedule: Schedule) {
    let mut elapsed_minutes = 0.0;
    while let Some(suite) = schedule.start_next(elapsed_minutes) {
        let minutes = schedule.expected_minutes(&suite);
        let last_run = match schedule.history().ended_at_ms(&suite.name) {
            Some(ended_at_ms) => {
                let hours = now_ms().saturating_sub(ended_at_ms) as f64 / 3_600_000.0;
                format!("{hours:.1} h ago")
            }
            None => "never".to_owned(),
        };
        println!("{minutes:4.1} min  {last_run:>12}  {}", suite.name);
        elapsed_minutes += minutes;
        schedule.remove(&suite.name);
    }
}

fn run_suites(root: &Path, mut schedule: Schedule, history_file: &Path) -> Result<()> {
    let programs = clients::build_programs(root, None)?;
    let started_at = Instant::now();
    let mut report = Report::default();
    let mut failures = Vec::new();
    while let Some(suite) = schedule.start_next(started_at.elapsed().as_secs_f64() / 60.0) {
        let seed = new_seed();
        let suite = suite.with_seed(seed);
        println!("== starting {} with seed {seed}", suite.name);
        let log = log_directory(root).join(format!("soak-{}-{seed}.log", suite.name));
        // An error must not end the soak, or the earlier failures would be missing from the summary.
        let entry = runner::run(root, &programs, &suite, &log).unwrap_or_else(|error| {
            eprintln!("error: {error:#}");
            ReportEntry { name: suite.name.clone(), failed: 1, ..ReportEntry::default() }
        });
        if entry.failed == 0 {
            schedule.passed(&suite.name, now_ms(), entry.elapsed.as_secs_f64() / 60.0);
            warn_on_error(fs::remove_file(&log).with_context(|| log.display().to_string()));
        } else {
            schedule.failed(&suite.name, now_ms());
            let failure = format!(
                "FAILED {name}\n  reproduce: cargo xtask clients --seed {seed} {name}\n  log: {}",
                log.display(),
                name = suite.name,
            );
            println!("{failure}");
            failures.push(failure);
        }
        report.add(entry);
        warn_on_error(schedule.history().save(history_file));
    }
    let outcome = report.finish(true, started_at.elapsed());
    for failure in failures {
        println!("{failure}");
    }
    outcome
}

/// Returns a random seed that is short enough to type, and above the fixed seeds of all tests.
fn new_seed() -> u64 {
    (1 << 32) | (RandomState::new().hash_one(0) >> 32)
}

fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
}

fn warn_on_error(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprintln!("warning: {error:#}");
    }
}
