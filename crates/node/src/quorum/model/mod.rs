//! Seeded simulation of several controllers on one virtual clock. It uses real logs on simulated
//! disks, and injects lost, delayed and duplicated messages, process crashes and power failures.
//!
//! The first test checks that all nodes have identical metadata at each offset, that the metadata
//! includes every acknowledged change, and that the cluster makes progress within a bounded time
//! after the faults stop.
//!
//! The second test adds brokers with real partition logs, replicated with `acks=all` and
//! `min.insync.replicas=2`. It checks that:
//! - each leader epoch has a single leader;
//! - high watermarks never decrease;
//! - committed records are identical on all replicas;
//! - an idempotent producer's records appear exactly once and in order;
//! - every later leader has all acknowledged records;
//! - all replicas are in sync and identical within a bounded time after the faults stop.
//!
//! # Layout
//! - `hosts`: the controller hosts, their network and the clock
//! - `history`: metadata invariants
//! - `clients`: brokers without partitions, and a client that creates topics
//! - `requests`: request builders
//! - `brokers`: brokers with partitions, and their faults
//! - `broker_process`: one broker process
//! - `network`: the network between brokers
//! - `ledger`: produced records and their invariants
//! - `producer`: the idempotent producer

mod broker_process;
mod brokers;
mod clients;
mod history;
mod hosts;
mod ledger;
mod network;
mod producer;
mod requests;

use ottla_ids::LeaderEpoch;
use ottla_sim::{SeedGuard, SimRng, seeds};

use self::brokers::Brokers;
use self::clients::Clients;
use self::hosts::Hosts;

/// Default number of seeds.
const SEEDS: u64 = 20;

/// Duration of fault injection.
const FAULTS_MS: i64 = 20_000;

/// Length of each burst of broker faults and of the quiet period before it. The quiet period
/// produces acknowledged records for the next burst to put at risk.
const BURST_MS: i64 = 2_500;

/// Deadline for recovery after the faults stop. It allows for a restart, several elections and
/// broker re-registration.
const RECOVERY_MS: i64 = 30_000;

/// Interval between client requests.
const REQUEST_INTERVAL_MS: i64 = 250;

/// Interval at which brokers fetch and a producer sends.
const FETCH_MS: i64 = 20;

#[test]
fn controllers_agree_and_keep_their_word_under_faults() {
    let mut topics = 0;
    let mut terms = 0;
    for seed in seeds(SEEDS) {
        let _printed = SeedGuard(seed);
        let (created, epochs) = run(seed);
        topics += created;
        terms += epochs.0;
    }
    println!("{topics} topics were created in {terms} epochs");
    assert!(topics > 0 && terms > 0);
}

/// Runs a seed. Returns the number of topics created and the last epoch.
fn run(seed: u64) -> (usize, LeaderEpoch) {
    let rng = SimRng::new(seed);
    let mut hosts = Hosts::new(&rng, rng.pick(&[1, 3, 3, 3, 5]));
    let mut clients = Clients::default();
    while hosts.now() < FAULTS_MS {
        hosts.advance(REQUEST_INTERVAL_MS, &rng);
        clients.step(&mut hosts, &rng);
        if rng.one_in(4) {
            hosts.inject_fault(&rng);
        }
    }
    hosts.heal(&rng);
    let healed = hosts.now();
    let known = clients.created();
    while clients.created() == known || !hosts.agree() {
        assert!(
            hosts.now() < healed + RECOVERY_MS,
            "no topic can be created: {}",
            hosts.describe()
        );
        hosts.advance(REQUEST_INTERVAL_MS, &rng);
        clients.step(&mut hosts, &rng);
    }
    clients.check(&hosts);
    (clients.created(), hosts.epoch())
}

#[test]
fn acknowledged_records_outlive_faults() {
    let acknowledged: usize = seeds(SEEDS)
        .map(|seed| {
            let _printed = SeedGuard(seed);
            replicate(seed)
        })
        .sum();
    println!("{acknowledged} records were acknowledged");
    assert!(acknowledged > 0);
}

/// Runs a seed with brokers. Returns the number of acknowledged records.
fn replicate(seed: u64) -> usize {
    let rng = SimRng::new(seed);
    let mut hosts = Hosts::new(&rng, rng.pick(&[1, 3]));
    let mut brokers = Brokers::new(&hosts, &rng);
    while hosts.now() < 2 * FAULTS_MS {
        hosts.advance(FETCH_MS, &rng);
        brokers.step(&mut hosts, &rng);
        if hosts.now() / BURST_MS % 2 == 0 {
            hosts.reconnect();
            brokers.reconnect();
            continue;
        }
        if rng.one_in(15) {
            brokers.inject_fault(&hosts, &rng);
        }
        if rng.one_in(60) {
            hosts.inject_fault(&rng);
        }
    }
    hosts.heal(&rng);
    brokers.heal(&hosts, &rng);
    let healed = hosts.now();
    let known = brokers.ledger.acknowledged();
    while brokers.is_producing || !brokers.are_equal(&hosts) {
        assert!(
            hosts.now() < healed + RECOVERY_MS,
            "replication did not recover: {}\n{}",
            hosts.describe(),
            brokers.describe(&hosts)
        );
        hosts.advance(FETCH_MS, &rng);
        brokers.step(&mut hosts, &rng);
        brokers.is_producing &= brokers.ledger.acknowledged() == known;
    }
    brokers.check();
    brokers.ledger.acknowledged()
}
