//! Tests of individual Raft rules, and a fault-injection simulation of many replicas on a virtual
//! clock.
//!
//! A seed determines the voters, settings and faults, so failures reproduce exactly. A failing run
//! prints its seed. `OTTLA_TEST_SEED=7 cargo test -p ottla-raft --test quorum replicas` reruns that
//! seed and prints each transition. `OTTLA_TEST_ROUNDS=20000` runs many seeds, preferably with
//! `--release`.
//!
//! # Layout
//! - `rules`, `voter_changes`: single-replica tests
//! - `replica`: the fixture and message builders for those tests
//! - `simulation`: one complete run
//! - `cluster`: the replicas, network and clock
//! - `node`: a driver for the quorum
//! - `disk`: a simulated disk
//! - `faults`: faults and voter changes
//! - `history`: invariants

mod cluster;
mod disk;
mod faults;
mod history;
mod moved_voters;
mod node;
mod replica;
mod rules;
mod simulation;
mod voter_changes;

use ottla_sim_support::{SeedGuard, seeds};

use crate::simulation::{ContractViolation, simulate};

/// Default number of seeds.
const SEEDS: u64 = 150;

#[test]
fn replicas_agree_and_recover_under_faults() {
    for seed in seeds(SEEDS) {
        let _printed = SeedGuard(seed);
        simulate(seed, None).unwrap_or_else(|finding| panic!("seed {seed}: {finding}"));
    }
}

#[test]
fn same_seed_is_deterministic() {
    for seed in [3, 4, 5] {
        assert_eq!(simulate(seed, None), simulate(seed, None));
    }
}

#[test]
fn driver_contract_violations_are_detected() {
    for violation in ContractViolation::ALL {
        let found = (0..SEEDS).find_map(|seed| simulate(seed, Some(violation)).err());
        println!(
            "{violation:?}: {}",
            found.unwrap_or_else(|| panic!("{violation:?} has no effect"))
        );
    }
}
