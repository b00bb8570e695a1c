//! Simulates three brokers whose single-replica partitions fail over while their previous leaders
//! keep running.
//!
//! `OTTLA_TEST_ROUNDS=20000` runs more seeds. `OTTLA_TEST_SEED` runs one seed and prints the logs
//! before each step.
mod cluster;
mod final_checks;
mod process;

use ottla_sim_support::{SeedGuard, seeds};

use cluster::Cluster;

const SEEDS: u64 = 60;
const STEPS: usize = 150;

/// Counts of the situations that a run has covered.
#[derive(Debug, Default)]
struct Coverage {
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
fn no_acknowledged_record_is_lost_duplicated_or_reordered_and_no_object_is_left() {
    let mut coverage = Coverage::default();
    for seed in seeds(SEEDS) {
        let _seed = SeedGuard(seed);
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut cluster = Cluster::new(seed, &mut coverage);
            for _ in 0..STEPS {
                cluster.step(seeds(SEEDS).count() == 1).await;
            }
            cluster.finish().await;
        });
    }
    println!("{} seeds: {coverage:?}", seeds(SEEDS).count());
    let Coverage { moves, fenced_leaders, crashes, lost_disks, switches, rebuilds, .. } = coverage;
    let counts = [moves, fenced_leaders, crashes, lost_disks, switches, rebuilds];
    let covers_all_cases =
        counts.iter().chain([&coverage.records, &coverage.remote_segments]).all(|it| *it > 20);
    assert!(seeds(SEEDS).count() < SEEDS as usize || covers_all_cases, "too tame: {coverage:?}");
}
