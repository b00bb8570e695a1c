//! Deterministic simulations that check invariants with many clients and crashing coordinators.
//!
//! The seed determines the entire run. Clients join, sync, commit, stall, lose responses, repeat
//! requests and leave, while the coordinator crashes at random appends and reloads from its log.
//! Fault injection then stops, and the group must stabilize. Each test always runs the same seeds;
//! `cargo xtask soak` runs new seeds.

mod classic_client;
mod classic_commits;
mod classic_group;
mod commits;
mod kafka_replay;
mod mixed_client;
mod mixed_commits;
mod mixed_group;
mod reload_checks;
mod share_group;
mod streams_client;
mod streams_group;
mod transactions;

use classic_group::ClassicGroupRun;
use mixed_group::MixedGroup;
use ottla_sim_support::{Crash, SeedGuard, SimRng, seeds};
use reload_checks::check_compacted;
use share_group::ShareGroupRun;
use streams_group::StreamsGroupRun;

use crate::harness::Harness;

/// Number of seeds in a regular run, enough to reach the minimum event counts that each test
/// asserts.
const CLASSIC_SEEDS: u64 = 30;
const MIXED_SEEDS: u64 = 30;
const CONSUMER_SEEDS: u64 = 30;
const SHARE_SEEDS: u64 = 30;
const STREAMS_SEEDS: u64 = 30;
const TRANSACTION_SEEDS: u64 = 30;

/// Number of steps with fault injection in each run.
const STEPS: usize = 400;

/// Injects random faults: a crash at an upcoming append, an immediate loss of leadership, or
/// replicas that fall behind or catch up.
fn inject_faults(harness: &mut Harness, rng: &SimRng) {
    let kept = rng.pick(&[0, 1, 2, usize::MAX]);
    if rng.one_in(15) {
        harness.crash = Some(Crash { after: rng.below(4), kept });
    }
    if rng.one_in(60) {
        harness.change_leader(kept);
    }
    if rng.one_in(8) {
        harness.defers_commits = rng.one_in(2);
    }
    if !harness.defers_commits {
        harness.commit_all();
    } else if rng.one_in(3) {
        harness.commit_appends(rng.below(4) as usize);
    }
}

/// Stops injecting faults.
fn end_faults(harness: &mut Harness) {
    harness.crash = None;
    harness.defers_commits = false;
    harness.commit_all();
}

fn run_classic(seed: u64) -> ClassicGroupRun {
    let _seed = SeedGuard(seed);
    let mut group = ClassicGroupRun::new(SimRng::new(seed));
    for _ in 0..STEPS {
        group.step_with_faults();
    }
    check_compacted(&mut group.harness);
    group.heal();
    check_compacted(&mut group.harness);
    group
}

#[test]
fn groups_survive_faults() {
    let mut crashes = 0;
    let mut generations = 0;
    let mut commits = 0;
    let mut transactions = 0;
    let seeds = seeds(CLASSIC_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let group = run_classic(seed);
        crashes += group.crashes();
        generations += group.generations();
        commits += group.commits;
        transactions += group.transactions;
    }
    println!(
        "{runs} seeds: {crashes} crashes, {generations} generations, {commits} commits, \
         {transactions} transactions"
    );
    // Without enough faults and work the test would prove nothing.
    assert!(runs == 1 || crashes > runs, "{crashes} crashes");
    assert!(runs == 1 || generations > 5 * runs, "{generations} generations");
    assert!(runs == 1 || commits > 5 * runs, "{commits} commits");
    assert!(runs == 1 || transactions > runs, "{transactions} transactions");
}

fn run_mixed(seed: u64, only_consumers: bool) -> MixedGroup {
    let _seed = SeedGuard(seed);
    let mut group = MixedGroup::new(SimRng::new(seed), only_consumers);
    for _ in 0..STEPS {
        group.step_with_faults();
    }
    check_compacted(&mut group.harness);
    group.heal();
    check_compacted(&mut group.harness);
    group
}

/// Members of both protocols in one group. Some restart with the other protocol.
#[test]
fn groups_of_both_protocols_survive_faults() {
    let mut crashes = 0;
    let mut epochs = 0;
    let mut migrations = 0;
    let mut commits = 0;
    let mut rejected = 0;
    let mut transactions = 0;
    let seeds = seeds(MIXED_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let group = run_mixed(seed, false);
        crashes += group.crashes();
        epochs += group.epochs();
        migrations += group.migrations();
        commits += group.commits();
        rejected += group.rejected();
        transactions += group.transactions;
    }
    println!(
        "{runs} seeds: {crashes} crashes, {epochs} epochs, {migrations} upgrades and downgrades, {commits} commits, \
         {transactions} transactions, {rejected} late commits"
    );
    assert!(runs == 1 || crashes > runs, "{crashes} crashes");
    assert!(runs == 1 || epochs > 20 * runs, "{epochs} epochs");
    assert!(runs == 1 || 2 * migrations > 3 * runs, "{migrations} upgrades and downgrades");
    assert!(runs == 1 || transactions > runs, "{transactions} transactions");
    assert!(runs == 1 || commits + transactions > 10 * runs, "{commits} commits");
    assert!(runs == 1 || rejected > runs / 2, "{rejected} late commits");
}

/// All members use the consumer protocol, so the group is never upgraded or downgraded.
#[test]
fn groups_of_consumers_survive_faults() {
    let mut crashes = 0;
    let mut epochs = 0;
    let mut commits = 0;
    let mut rejected = 0;
    let mut transactions = 0;
    let seeds = seeds(CONSUMER_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let group = run_mixed(seed, true);
        crashes += group.crashes();
        epochs += group.epochs();
        commits += group.commits();
        rejected += group.rejected();
        transactions += group.transactions;
    }
    println!(
        "{runs} seeds: {crashes} crashes, {epochs} epochs, {commits} commits, {transactions} transactions, \
         {rejected} late commits"
    );
    assert!(runs == 1 || crashes > runs, "{crashes} crashes");
    assert!(runs == 1 || epochs > 20 * runs, "{epochs} epochs");
    assert!(runs == 1 || commits + transactions > 10 * runs, "{commits} commits");
    assert!(runs == 1 || transactions > runs, "{transactions} transactions");
    assert!(runs == 1 || rejected > runs / 2, "{rejected} late commits");
}

fn run_share(seed: u64) -> ShareGroupRun {
    let _seed = SeedGuard(seed);
    let mut group = ShareGroupRun::new(SimRng::new(seed));
    for _ in 0..STEPS {
        group.step_with_faults();
    }
    check_compacted(&mut group.harness);
    group.heal();
    check_compacted(&mut group.harness);
    group
}

fn run_streams(seed: u64) -> StreamsGroupRun {
    let _seed = SeedGuard(seed);
    let mut group = StreamsGroupRun::new(SimRng::new(seed));
    for _ in 0..STEPS {
        group.step_with_faults();
    }
    check_compacted(&mut group.harness);
    group.heal();
    check_compacted(&mut group.harness);
    group
}

#[test]
fn share_groups_survive_faults() {
    let mut crashes = 0;
    let mut epochs = 0;
    let mut fenced = 0;
    let seeds = seeds(SHARE_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let group = run_share(seed);
        crashes += group.crashes();
        epochs += group.epochs();
        fenced += group.fenced;
    }
    println!("{runs} seeds: {crashes} crashes, {epochs} epochs, {fenced} members joined again");
    assert!(runs == 1 || crashes > runs, "{crashes} crashes");
    assert!(runs == 1 || epochs > 10 * runs, "{epochs} epochs");
    assert!(runs == 1 || fenced > runs, "{fenced} members rejoined");
}

/// Simulates an application with stream threads in several processes.
#[test]
fn streams_groups_survive_faults() {
    let mut crashes = 0;
    let mut epochs = 0;
    let seeds = seeds(STREAMS_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let group = run_streams(seed);
        crashes += group.crashes();
        epochs += group.epochs();
    }
    println!("{runs} seeds: {crashes} crashes, {epochs} epochs");
    assert!(runs == 1 || crashes > runs, "{crashes} crashes");
    assert!(runs == 1 || epochs > 20 * runs, "{epochs} epochs");
}

fn run_transactions(seed: u64) -> transactions::Cluster {
    let _seed = SeedGuard(seed);
    let mut cluster = transactions::Cluster::new(seed);
    for _ in 0..STEPS {
        cluster.step_with_faults();
    }
    cluster.groups().for_each(check_compacted);
    cluster.heal();
    cluster.groups().for_each(check_compacted);
    cluster
}

/// Transactions that write to several partitions and commit offsets for several groups.
#[test]
fn transactions_are_all_or_nothing_over_partitions_and_groups() {
    let mut crashes = 0;
    let mut commits = 0;
    let mut fenced = 0;
    let mut kept = 0;
    let mut duplicates = 0;
    let mut forged = 0;
    let seeds = seeds(TRANSACTION_SEEDS);
    let runs = (seeds.end - seeds.start) as usize;
    for seed in seeds {
        let cluster = run_transactions(seed);
        crashes += cluster.crashes();
        commits += cluster.commits;
        fenced += cluster.fenced;
        kept += cluster.kept;
        duplicates += cluster.duplicates;
        forged += cluster.forged;
    }
    println!(
        "{runs} seeds: {crashes} crashes, {commits} commits, {fenced} fenced producers, {kept} prepared transactions \
         taken over, {duplicates} duplicates, {forged} forged requests"
    );
    assert!(runs == 1 || crashes > 2 * runs, "{crashes} crashes");
    assert!(runs == 1 || commits > 3 * runs, "{commits} commits");
    assert!(runs == 1 || fenced > runs, "{fenced} fenced producers");
    assert!(runs == 1 || 4 * kept > runs, "{kept} prepared transactions taken over");
    assert!(runs == 1 || duplicates > runs, "{duplicates} duplicates");
    assert!(runs == 1 || forged > runs, "{forged} forged requests");
}

/// A failure can be reproduced from its seed only if nothing else influences the run.
#[test]
fn a_seed_replays_bit_for_bit() {
    for seed in seeds(2) {
        assert_eq!(run_classic(seed).log(), run_classic(seed).log(), "seed {seed}");
        assert_eq!(run_share(seed).log(), run_share(seed).log(), "seed {seed}");
        for only_consumers in [false, true] {
            let run = || run_mixed(seed, only_consumers).log();
            assert_eq!(run(), run(), "seed {seed}");
        }
        assert_eq!(run_streams(seed).log(), run_streams(seed).log(), "seed {seed}");
        assert_eq!(run_transactions(seed).log(), run_transactions(seed).log(), "seed {seed}");
    }
}
