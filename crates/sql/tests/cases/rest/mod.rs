//! Runs cases through the REST API of an in-process server, node and schema registry.

mod cluster;
mod protobuf;
mod responses;
mod run;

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
    let errors = crate::run_all(cases, THREADS, |case, index| run::run(&cluster, case, index));
    cluster.stop();
    errors
}
