//! Rules of the quorum one by one, and many replicas on a virtual clock under faults.
//!
//! A seed decides voters, settings and faults, so a failure repeats bit for bit. It prints its seed;
//! `OTTLA_TEST_SEED=7 cargo test -p ottla-raft --test quorum replicas` repeats it, with a line for each transition.
//! `OTTLA_TEST_ROUNDS=20000` runs many, best with `--release`.
//!
//! # Layout
//! - `rules`, `voter_changes`: one replica at a time; `replica`: that replica, and messages to it
//! - `simulation`: a run from start to end; `cluster`: replicas, network and clock
//! - `node`: a driver of the quorum; `disk`: what a crash leaves
//! - `faults`: faults and changes of voters; `history`: invariants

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

use ottla_sim::{Seed, seeds};

use crate::simulation::{BrokenPromise, simulate};

/// Seeds of an ordinary run.
const SEEDS: u64 = 150;

#[test]
fn replicas_agree_and_recover_under_faults() {
    for seed in seeds(SEEDS) {
        let _printed = Seed(seed);
        simulate(seed, None).unwrap_or_else(|finding| panic!("seed {seed}: {finding}"));
    }
}

#[test]
fn seed_repeats_bit_by_bit() {
    for seed in [3, 4, 5] {
        assert_eq!(simulate(seed, None), simulate(seed, None));
    }
}

#[test]
fn broken_promises_of_a_driver_are_found() {
    for promise in BrokenPromise::ALL {
        let found = (0..SEEDS).find_map(|seed| simulate(seed, Some(promise)).err());
        println!("{promise:?}: {}", found.unwrap_or_else(|| panic!("{promise:?} has no effect")));
    }
}
