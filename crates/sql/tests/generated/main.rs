//! Generated queries, compared with SQLite.
//!
//! Each query runs as a materialized view in simulated tasks, as a subscription and as a one-time query.
//! `OTTLA_TEST_ROUNDS=5000` runs more seeds, and `OTTLA_TEST_SEED` reruns a single seed.
//! The test filter `timed` selects the queries with event time, and `views` the pipelines of views.

mod band_joins;
mod client;
mod clock;
mod comparison;
mod cut_log;
mod deployment;
mod disks;
mod failures;
mod indexes;
mod materialized;
mod pipelines;
mod recursion;
mod simulation;
mod states;
mod stores;
mod topics;
mod transfers;
mod window_functions;
mod worker;

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_sim_support::{SimRng, seeds};
use ottla_sql_generator::{Case, Pipeline, Registry};

use deployment::{Deployment, Outcome};
use materialized::check_view;
use worker::Crashes;

const DEFAULT_SEEDS: u64 = 80;
const DEFAULT_TIMED_SEEDS: u64 = 60;
const DEFAULT_PIPELINE_SEEDS: u64 = 30;
/// One seed in this many is also run once for each point at which it can crash.
const EXHAUSTIVE_INTERVAL: usize = 100;
/// The number of records in those runs.
const EXHAUSTIVE_RECORDS: usize = 12;
/// Limits for the queries with event time in those runs.
const EXHAUSTIVE_PARTITIONS_MAX: i32 = 3;
const EXHAUSTIVE_TEXT_BYTES_MAX: usize = 1000;
/// The number of failures after which no further seed is run.
const FAILURES_MAX: usize = 10;

#[test]
fn generated_queries_equal_sqlite() {
    check_all(seeds(DEFAULT_SEEDS).map(|seed| Case::new(seed, Registry::Available)), check_modes);
}

#[test]
fn timed_queries_equal_sqlite() {
    check_all(
        seeds(DEFAULT_TIMED_SEEDS).map(|seed| Case::timed(seed, Registry::Available)),
        check_modes,
    );
}

#[test]
fn pipelines_of_views_equal_sqlite() {
    let mut passed = 0;
    let mut failed = Vec::new();
    for seed in seeds(DEFAULT_PIPELINE_SEEDS) {
        let pipeline = Pipeline::new(seed, Registry::Available);
        let outcome = catch_unwind(|| pipelines::check_pipeline(&pipeline));
        match outcome.unwrap_or_else(|_| Err("panicked".into())) {
            Ok(()) => passed += 1,
            Err(_) if deployment::is_too_large(&pipeline) => println!("seed {seed} is too large"),
            Err(error) => {
                println!("\n{pipeline}error: {error}");
                failed.push(seed);
            }
        }
    }
    println!("{passed} pipelines passed, {} failed", failed.len());
    assert!(failed.is_empty(), "the pipelines for these seeds failed: {failed:?}");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "slow; `cargo xtask test` runs it")]
fn a_crash_at_any_flush_boundary_keeps_the_guarantee() {
    check_all(small_cases(DEFAULT_SEEDS, Case::new), check_boundaries);
}

#[test]
fn timed_queries_survive_a_crash_at_any_flush_boundary() {
    // Every heartbeat of every task is a flush boundary.
    let with_few_tasks = |first: u64, registry| {
        let is_small = |case: &Case| {
            let partitions: i32 = case.query.sources.iter().map(|source| source.partitions).sum();
            case.query.is_final()
                && partitions <= EXHAUSTIVE_PARTITIONS_MAX
                && case.view_statement().len() <= EXHAUSTIVE_TEXT_BYTES_MAX
        };
        (first..u64::MAX)
            .map(|seed| Case::timed(seed, registry))
            .find(is_small)
            .expect("small cases are common")
    };
    check_all(small_cases(DEFAULT_TIMED_SEEDS, with_few_tasks), check_boundaries);
}

fn small_cases(
    default_seeds: u64,
    generate: fn(u64, Registry) -> Case,
) -> impl Iterator<Item = Case> {
    seeds(default_seeds).step_by(EXHAUSTIVE_INTERVAL).map(move |seed| {
        generate(seed, Registry::Available).shrink(|smaller| {
            smaller.records.len() >= EXHAUSTIVE_RECORDS && !smaller.expected.continuous.is_empty()
        })
    })
}

fn check_modes(case: &Case) -> Outcome<()> {
    let deployment = Deployment::new(case)?;
    client::check_one_time(&deployment).map_err(|error| format!("one-time: {error}"))?;
    client::check_subscription(&deployment).map_err(|error| format!("subscription: {error}"))?;
    let crashes = Crashes::OneIn(SimRng::new(!case.seed).pick(&[6, 20, 60]));
    check_view(&deployment, crashes).map(drop)
}

fn check_boundaries(case: &Case) -> Outcome<()> {
    let deployment = Deployment::new(case)?;
    for boundary in 0..check_view(&deployment, Crashes::At(u64::MAX))? {
        check_view(&deployment, Crashes::At(boundary))?;
    }
    Ok(())
}

/// Checks the cases, and prints each failure with as few records as possible.
fn check_all(cases: impl Iterator<Item = Case>, check: impl Fn(&Case) -> Outcome<()>) {
    let run = |case: &Case| {
        catch_unwind(AssertUnwindSafe(|| check(case))).unwrap_or_else(|_| Err("panicked".into()))
    };
    let mut passed = 0;
    let mut failed = Vec::new();
    for case in cases {
        let Err(mut error) = run(&case) else {
            passed += 1;
            continue;
        };
        let case = case.shrink(|smaller| run(smaller).map_err(|next| error = next).is_err());
        println!("\n{case}error: {error}");
        if let Ok(deployment) = Deployment::new(&case) {
            println!("{}", deployment.explanation());
        }
        failed.push(case.seed);
        if failed.len() == FAILURES_MAX {
            break;
        }
    }
    println!("{passed} queries passed, {} failed", failed.len());
    assert!(failed.is_empty(), "the queries for these seeds failed: {failed:?}");
}
