//! Generated standard queries, compared with SQLite.
//!
//! Each query runs as a persistent query in simulated tasks, as a push query and as a one-time query.
//! `OTTLA_TEST_ROUNDS=5000` runs more seeds, and `OTTLA_TEST_SEED` reruns a single seed.

mod client;
mod deployment;
mod pull;
mod simulation;
mod topics;
mod worker;

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_sim_support::{SimRng, seeds};
use ottla_sql_generator::{Case, Kind, Registry, compare_rows};

use deployment::{Deployment, Guarantee, Outcome};
use simulation::Simulation;
use worker::Crashes;

const DEFAULT_SEEDS: u64 = 80;
/// One seed in this many is also run once for each point at which it can crash.
const EXHAUSTIVE_INTERVAL: usize = 100;
/// The number of records in those runs.
const EXHAUSTIVE_RECORDS: usize = 12;
/// The number of failures after which no further seed is run.
const FAILURES_MAX: usize = 10;

#[test]
fn generated_queries_equal_sqlite() {
    let cases = seeds(DEFAULT_SEEDS).map(|seed| Case::new(seed, Registry::Available));
    check_all(cases, |case| {
        let exactly_once = Deployment::new(case, Guarantee::ExactlyOnce)?;
        client::check_one_time(&exactly_once).map_err(|error| format!("one-time: {error}"))?;
        client::check_push(&exactly_once).map_err(|error| format!("push: {error}"))?;
        let rng = SimRng::new(!case.seed);
        check_persistent(&exactly_once, Crashes::OneIn(rng.pick(&[6, 20, 60])))?;
        let crashes = rng.pick(&[Crashes::Never, Crashes::OneIn(8), Crashes::OneIn(30)]);
        check_persistent(&Deployment::new(case, Guarantee::AtLeastOnce)?, crashes)?;
        Ok(())
    });
}

#[test]
fn a_crash_at_any_flush_boundary_keeps_the_guarantee() {
    let cases = seeds(DEFAULT_SEEDS).step_by(EXHAUSTIVE_INTERVAL).map(|seed| {
        Case::new(seed, Registry::Available).shrink(|smaller| {
            smaller.records.len() >= EXHAUSTIVE_RECORDS && !smaller.expected.continuous.is_empty()
        })
    });
    check_all(cases, |case| {
        for guarantee in [Guarantee::ExactlyOnce, Guarantee::AtLeastOnce] {
            let deployment = Deployment::new(case, guarantee)?;
            for boundary in 0..check_persistent(&deployment, Crashes::Never)? {
                check_persistent(&deployment, Crashes::At(boundary))?;
            }
        }
        Ok(())
    });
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
        if let Ok(deployment) = Deployment::new(&case, Guarantee::ExactlyOnce) {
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

/// Runs the persistent query. Returns the number of points at which it could have crashed.
fn check_persistent(deployment: &Deployment<'_>, crashes: Crashes) -> Outcome<u64> {
    let Deployment { case, guarantee, .. } = deployment;
    let check = || -> Outcome<u64> {
        let mut simulation = Simulation::new(deployment, crashes)?;
        simulation.run()?;
        let cluster = &simulation.cluster;
        let rows = deployment.read_result(cluster.topics.records(&case.sink))?;
        if *guarantee == Guarantee::AtLeastOnce && cluster.has_crashed {
            case.check_at_least_once(&rows)?;
        } else {
            compare_rows(&rows, &case.expected.continuous)?;
        }
        if case.query.kind == Kind::Table {
            let stored = pull::stored_rows(deployment, &mut simulation.workers)?;
            compare_rows(&stored, &rows).map_err(|error| format!("pull query: {error}"))?;
        }
        Ok(cluster.boundaries)
    };
    check().map_err(|error| format!("{guarantee:?} with crashes {crashes:?}: {error}").into())
}
