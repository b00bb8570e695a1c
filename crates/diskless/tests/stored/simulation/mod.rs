//! Simulates three brokers whose single-replica partitions fail over while their previous leaders
//! keep running.
//!
//! `OTTLA_TEST_ROUNDS=20000` runs more seeds. `OTTLA_TEST_SEED` runs one seed and prints the logs
//! before each step.
//!
//! # Layout
//! - `process`: a broker's tasks
//! - `cluster`: the controller and the simulation steps
//! - `ending`: the final checks
mod cluster;
mod ending;
mod process;

use ottla_sim::{Seed, seeds};

use cluster::Cluster;

const SEEDS: u64 = 60;
const STEPS: usize = 150;

/// Counts of the situations that a run has covered.
#[derive(Debug, Default)]
struct Seen {
    records: u64,
    moves: u64,
    fenced_leaders: u64,
    crashes: u64,
    lost_disks: u64,
    switches: u64,
    rebuilds: u64,
    remote_segments: u64,
}

#[test]
fn no_acknowledged_record_is_lost_doubled_or_reordered_and_no_object_is_left() {
    let mut seen = Seen::default();
    for seed in seeds(SEEDS) {
        let _seed = Seed(seed);
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut cluster = Cluster::new(seed, &mut seen);
            for _ in 0..STEPS {
                cluster.step(seeds(SEEDS).count() == 1).await;
            }
            cluster.finish().await;
        });
    }
    println!("{} seeds: {seen:?}", seeds(SEEDS).count());
    let Seen { moves, fenced_leaders, crashes, lost_disks, switches, rebuilds, .. } = seen;
    let counts = [moves, fenced_leaders, crashes, lost_disks, switches, rebuilds];
    let is_wild = counts.iter().chain([&seen.records, &seen.remote_segments]).all(|it| *it > 20);
    assert!(seeds(SEEDS).count() < SEEDS as usize || is_wild, "too tame: {seen:?}");
}
