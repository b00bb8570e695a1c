//! The cluster-shape test. For each seed, it generates a cluster and a sequence of operations and
//! faults, runs the sequence against real processes, and compares every replica with a model of
//! what the cluster has acknowledged.
//!
//! A seed determines the shape and the operations, but not the timing, so a failure may take
//! several runs to reproduce.
//!
//! | Variable | `cargo xtask faults` | Meaning |
//! |---|---|---|
//! | `OTTLA_TEST_SEED` | `--seed` | the first seed |
//! | `OTTLA_TEST_ROUNDS` | `--seeds` | the number of consecutive seeds |
//! | `OTTLA_TEST_JOBS` | `--jobs` | the number of seeds that run at the same time |
//! | `OTTLA_TEST_LOGS` | | a directory that receives the operations and node output of all seeds, and the data of failed seeds |

mod admin;
mod checks;
mod client;
mod disks;
mod model;
mod nodes;
mod offsets;
mod operation;
mod plan;
mod problem;
mod producers;
mod reader;
mod regressions;
mod report;
mod run;
mod shape;

use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use self::nodes::Nodes;
use self::operation::Operation;
use self::report::Report;
use self::run::Run;
use self::shape::Shape;
use crate::harness::node::unique_host;
use crate::harness::random::Random;

const DEFAULT_SEEDS: u64 = 3;
const DEFAULT_JOBS: u64 = 3;

#[test]
fn clusters_of_any_shape_keep_what_they_acknowledged() {
    let _exclusive = super::run_exclusively();
    let first_seed = variable("OTTLA_TEST_SEED").unwrap_or(1);
    let seeds = variable("OTTLA_TEST_ROUNDS").unwrap_or(DEFAULT_SEEDS);
    let jobs = variable("OTTLA_TEST_JOBS").unwrap_or(DEFAULT_JOBS);
    assert!(seeds > 0 && jobs > 0, "the seed and job counts must be positive");
    let started = AtomicU64::new(0);
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..jobs.min(seeds) {
            scope.spawn(|| {
                let host = unique_host();
                loop {
                    let index = started.fetch_add(1, Ordering::Relaxed);
                    if index >= seeds {
                        break;
                    }
                    let seed = first_seed.wrapping_add(index);
                    if !passes(seed, host) {
                        failed.lock().unwrap().push(seed);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "{} of {seeds} seeds failed: {failed:?}", failed.len());
}

/// Runs one seed and prints its result.
fn passes(seed: u64, host: Ipv4Addr) -> bool {
    let mut random = Random::from_seed(seed);
    let shape = Shape::draw(&mut random);
    let operations = plan::draw(&shape, &mut random);
    execute(Report::for_seed(seed, &shape), &shape, &operations, host)
}

/// Runs operations on a new cluster, prints the result, and returns whether all succeeded.
fn execute(mut report: Report, shape: &Shape, operations: &[Operation], host: Ipv4Addr) -> bool {
    let started = Instant::now();
    let nodes = Nodes::format(shape, host);
    let mut run = Run::new(&nodes);
    for operation in operations {
        report.record(operation);
        if let Err(problem) = run.execute(operation) {
            report.print_failure(&problem, &nodes);
            return false;
        }
    }
    report.print_success(started.elapsed(), run.model());
    true
}

fn variable(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} must be a number, but is {value:?}")))
}
