//! Producer and consumer against a simulated cluster, in memory and in virtual time.
//!
//! Everything above the network is the client's real code. A seed decides all settings and faults.
//! `CLIENT_SEEDS=1..100000` runs these seeds; a failure prints its seed.
//!
//! # Layout
//! - `network`: connections in memory
//! - `broker`: a broker's side of a connection, with faults
//! - `cluster`: state of the cluster, faults that change it
//! - `fetch`, `coordinator`, `group`: responses for consumers
//! - `partition`: a log that checks sequences as Kafka's does
//! - `producing`, `consuming`: what producers and consumers do, and the checks
//! - `share_group`, `sharing`: responses for share consumers; what they do, and the checks
//! - `transaction`, `transacting`: the transaction coordinator; a transactional producer and the checks
//! - `membership`, `own_assignor`: members of a group with a protocol of their own; consumers with an assignor of their own
//! - `one_by_one`: `recv` and the stream of a consumer
//! - `read_replica`: a consumer that fetches from a follower
//! - `cut_off_leader`: a leader that was replaced and has not heard of it
//! - `topic_policy`: where the partitions of a topic begin
//! - `reaching`: brokers, topics or names that are late, lost or somewhere else

mod broker;
mod cluster;
mod consuming;
mod coordinator;
mod cut_off_leader;
mod fetch;
mod group;
mod membership;
mod network;
mod one_by_one;
mod own_assignor;
mod partition;
mod producing;
mod reaching;
mod read_replica;
mod share_group;
mod sharing;
mod topic_policy;
mod transacting;
mod transaction;

use std::ops::Range;
use std::time::Duration;

/// Seeds of an ordinary run.
const SEEDS: Range<u64> = 1..201;
/// Real time for one seed; one that takes longer is in an endless loop.
const SEED_TIME_MAX: Duration = Duration::from_secs(20);
const FAILURES_MAX: usize = 5;

#[test]
fn sent_records_are_settled_in_time_in_order_and_once() {
    run_seeds(producing::simulate_seed);
}

#[test]
fn owned_partitions_are_read_once_and_completely() {
    run_seeds(consuming::simulate_seed);
}

#[test]
fn shared_records_end_as_the_application_has_decided() {
    run_seeds(sharing::simulate_seed);
}

#[test]
fn transactions_are_committed_once_and_completely_or_not_at_all() {
    run_seeds(transacting::simulate_seed);
}

fn run_seeds(simulate: fn(u64) -> Vec<String>) {
    let mut failures = Vec::new();
    for seed in seeds() {
        let begun = std::time::Instant::now();
        let mut findings = simulate(seed);
        if begun.elapsed() > SEED_TIME_MAX {
            findings.push(format!("took {:?}", begun.elapsed()));
        }
        if !findings.is_empty() {
            findings.truncate(FAILURES_MAX);
            let shown = findings.join("\n  ");
            failures.push(format!("CLIENT_SEEDS={seed}..{}\n  {shown}", seed + 1));
        }
        if failures.len() == FAILURES_MAX {
            break;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn seeds() -> Range<u64> {
    let Ok(asked) = std::env::var("CLIENT_SEEDS") else { return SEEDS };
    let bounds = asked
        .split_once("..")
        .and_then(|(first, end)| Some(first.parse::<u64>().ok()?..end.parse::<u64>().ok()?));
    bounds.expect("CLIENT_SEEDS is a range like 1..100")
}
