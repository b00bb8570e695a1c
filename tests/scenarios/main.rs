//! Restart scenarios: a query or application gives the same result whether or not it was restarted,
//! and whatever an operator did to its topics meanwhile.
//!
//! A seed chooses a deployment and a sequence of steps. The scenario runs twice against
//! `ottla test-cluster`: straight through, and with a restart, a kill or a task move before each
//! step. Both runs must equal a model, and a failing scenario is shrunk. `docs/test-methods.md` lists
//! the environment variables.
//!
//! # Layout
//! - `scenario`: deployments, steps and disruptions; `generate`: choosing them from a seed
//! - `model`: the expected results; `results`: comparing results and reported gaps with them
//! - `run`: one run of a scenario; `shrink`: the search for a smaller scenario that fails
//! - `topics`: the input and output topics; `deployment`: the processes under test

// Each run has its own loopback address, which needs Linux.
#![cfg(target_os = "linux")]

mod deployment;
mod generate;
mod model;
mod results;
mod run;
mod scenario;
mod shrink;
mod topics;

use std::str::FromStr;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use harness::wait::WAIT_TIMEOUT;

use crate::run::Failure;
use crate::scenario::Scenario;

/// Enough consecutive seeds to run every kind of deployment.
const DEFAULT_SEEDS: u64 = 8;

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, but is {text:?}")))
}

fn minutes(name: &str) -> Option<Duration> {
    variable(name).map(|minutes: f64| Duration::from_secs_f64(minutes * 60.0))
}

#[test]
fn results_equal_the_model_with_and_without_restarts() {
    let jobs = variable("OTTLA_TEST_JOBS").unwrap_or(2);
    let deadline = minutes("OTTLA_TEST_MINUTES").map(|duration| Instant::now() + duration);
    let mut seeds = ottla_sim_support::seeds(DEFAULT_SEEDS);
    if deadline.is_some() {
        seeds.end = u64::MAX;
    }
    let seeds = Mutex::new(seeds.take_while(|_| deadline.is_none_or(|end| Instant::now() < end)));
    let next_seed = || seeds.lock().expect("no thread panics with the lock").next();
    let outcomes: Vec<_> = thread::scope(|scope| {
        let work = || std::iter::from_fn(next_seed).map(check_seed).collect::<Vec<_>>();
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("runs catch panics")).collect()
    });

    let seed_count = outcomes.len();
    let failures: Vec<_> = outcomes.into_iter().flatten().collect();
    println!("{} of {seed_count} seeds equal the model", seed_count - failures.len());
    let deadline =
        Instant::now() + minutes("OTTLA_TEST_SHRINK_MINUTES").unwrap_or(Duration::from_secs(120));
    for (seed, scenario, failure) in &failures {
        if let Some((scenario, failure)) = shrink::shrink_by_running(scenario, failure, deadline) {
            println!("seed {seed} shrinks to:\n{scenario}{failure}");
        }
    }
    let seeds: Vec<u64> = failures.iter().map(|(seed, ..)| *seed).collect();
    assert!(seeds.is_empty(), "repeat with OTTLA_TEST_SEED set to one of {seeds:?}");
}

/// Runs a seed's scenario without and with its disruptions, and returns the first run that fails.
fn check_seed(seed: u64) -> Option<(u64, Scenario, Failure)> {
    let started_at = Instant::now();
    let disrupted = generate::scenario(seed);
    let kind = disrupted.deployment.kind;
    for scenario in [disrupted.straight_through(), disrupted] {
        if let Err(failure) = run::run(&scenario, WAIT_TIMEOUT) {
            println!("seed {seed} fails:\n{scenario}{failure}");
            return Some((seed, scenario, failure));
        }
    }
    println!("seed {seed}: {kind:?}, {:.0?}", started_at.elapsed());
    None
}
