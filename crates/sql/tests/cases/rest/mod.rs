//! Runs cases through the REST API of an in-process server, node and schema registry.

mod cluster;
mod protobuf;
mod responses;
mod run;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::case::Case;
use cluster::Cluster;

/// Number of concurrent cases. Cases spend most of their time waiting.
const THREADS: usize = 6;

/// Returns each case's first error, or `None` if the case passed.
pub fn run_all(cases: &[Case]) -> Vec<Option<String>> {
    if cases.is_empty() {
        return Vec::new();
    }
    let cluster = Cluster::start();
    let next = AtomicUsize::new(0);
    let results = Mutex::new(vec![None; cases.len()]);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let Some(case) = cases.get(number) else { break };
                    let run = || run::run(&cluster, case, number).err();
                    let outcome = catch_unwind(AssertUnwindSafe(run));
                    let error = outcome.unwrap_or_else(|_| Some("panicked".to_owned()));
                    results.lock().unwrap_or_else(PoisonError::into_inner)[number] = error;
                }
            });
        }
    });
    cluster.stop();
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}
