//! Simulates three replicas of a partition, with elections, crashes and object storage failures.
//!
//! `OTTLA_TEST_ROUNDS=20000` runs more seeds. `OTTLA_TEST_SEED` runs a single seed and prints the
//! logs before each step.
mod checks;
mod cluster;
mod history;
mod replication;

use ottla_sim_support::{SeedGuard, seeds};

use cluster::Cluster;

const SEEDS: u64 = 200;
const STEPS: usize = 90;

/// Counts of the cases that a run has covered.
#[derive(Debug, Default)]
struct Coverage {
    remote_batches: u64,
    remote_aborted: u64,
    follower_bootstraps: u64,
    unclean_elections: u64,
    expiries: u64,
    crashes: u64,
}

#[test]
fn no_record_is_lost_duplicated_or_reordered_and_no_object_is_left() {
    let mut coverage = Coverage::default();
    for seed in seeds(SEEDS) {
        let _seed = SeedGuard(seed);
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut cluster = Cluster::new(seed, &mut coverage);
            cluster.is_verbose = seeds(SEEDS).count() == 1;
            for _ in 0..STEPS {
                cluster.step().await;
            }
            cluster.finish().await;
        });
    }
    println!("{} seeds: {coverage:?}", seeds(SEEDS).count());
    let Coverage {
        remote_batches,
        remote_aborted,
        follower_bootstraps,
        unclean_elections,
        expiries,
        crashes,
    } = coverage;
    let counts =
        [remote_batches, remote_aborted, follower_bootstraps, unclean_elections, expiries, crashes];
    assert!(
        seeds(SEEDS).count() < SEEDS as usize || counts.iter().all(|count| *count > 20),
        "too few cases covered: {counts:?}"
    );
}
