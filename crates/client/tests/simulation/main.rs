//! Runs the producer and consumer against a simulated cluster, in memory and in virtual time.
//!
//! Everything above the network is the real client code. A seed determines all settings and faults.
//! `OTTLA_TEST_SEED` sets the first seed, and `OTTLA_TEST_ROUNDS` the number of seeds. A failure
//! prints its seed.
//!
//! # Layout
//! - `network`: in-memory connections
//! - `broker`: the broker side of a connection, with fault injection
//! - `cluster`: cluster state and the faults that change it
//! - `fetch`, `coordinator`, `group`: handlers for consumer requests
//! - `partition`: a log that checks sequence numbers as Kafka does
//! - `producing`, `consuming`: producer and consumer workloads and their checks
//! - `share_group`, `sharing`: handlers for share consumer requests; the workload and its checks
//! - `deliveries`: passes the records that consumers received to the history checker
//! - `transaction`, `transacting`: the transaction coordinator; the workload and its checks
//! - `membership`, `custom_assignor`: custom group protocols; custom assignors
//! - `record_stream`: the consumer's `recv` method and record stream
//! - `read_replica`: fetching from a follower
//! - `hung_broker`: a broker that stops responding without closing its connections
//! - `isolated_leader`: a leader that does not know it has been replaced
//! - `topic_policy`: per-topic offset reset policies
//! - `topic_changes`: topics that lose records, gain partitions or are created again
//! - `throttling`: a producer with a quota
//! - `connectivity`: brokers, topics and host names that appear late, disappear or move

mod broker;
mod cluster;
mod connectivity;
mod consuming;
mod coordinator;
mod custom_assignor;
mod deliveries;
mod fetch;
mod group;
mod hung_broker;
mod isolated_leader;
mod membership;
mod network;
mod partition;
mod producing;
mod read_replica;
mod record_stream;
mod share_group;
mod sharing;
mod throttling;
mod topic_changes;
mod topic_policy;
mod transacting;
mod transaction;

use std::ops::Range;
use std::time::Duration;

const DEFAULT_SEED_COUNT: u64 = 200;
/// Wall-clock limit for one seed. A seed that takes longer is assumed to be in an infinite loop.
const SEED_TIME_MAX: Duration = Duration::from_secs(20);
const FAILURES_MAX: usize = 5;

#[test]
fn sent_records_complete_on_time_in_order_and_exactly_once() {
    run_seeds(producing::simulate_seed);
}

#[test]
fn owned_partitions_are_read_once_and_completely() {
    run_seeds(consuming::simulate_seed);
}

#[test]
fn share_records_end_in_the_acknowledged_state() {
    run_seeds(sharing::simulate_seed);
}

#[test]
fn transactions_are_committed_once_and_completely_or_not_at_all() {
    run_seeds(transacting::simulate_seed);
}

fn run_seeds(simulate: fn(u64) -> Vec<String>) {
    let mut failures = Vec::new();
    for seed in seeds() {
        let started_at = std::time::Instant::now();
        let mut violations = simulate(seed);
        if started_at.elapsed() > SEED_TIME_MAX {
            violations.push(format!("took {:?}", started_at.elapsed()));
        }
        if !violations.is_empty() {
            violations.truncate(FAILURES_MAX);
            let shown = violations.join("\n  ");
            failures.push(format!("OTTLA_TEST_SEED={seed}\n  {shown}"));
        }
        if failures.len() == FAILURES_MAX {
            break;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the seeds to run, which start at 1 by default.
fn seeds() -> Range<u64> {
    let seeds = ottla_sim_support::seeds(DEFAULT_SEED_COUNT);
    if std::env::var_os("OTTLA_TEST_SEED").is_some() { seeds } else { 1..seeds.end + 1 }
}
