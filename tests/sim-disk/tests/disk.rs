//! Runs a few hundred seeds of the disk simulation. `cargo xtask sim --seeds 100000` runs more.
use ottla_log::Durability;
use ottla_sim_disk::run_seed;
use ottla_sim_disk::seeds::{SeedResults, Seeds, run_seeds};

fn run(durability: Durability, name: &str) -> SeedResults {
    let seeds = Seeds { first: 0, count: 300, durability, threads: 2, findings_max: 5 };
    let results = run_seeds(seeds, &|finding| {
        println!(
            "{}\n  repeat with: cargo xtask sim --durability {name} --seed {}",
            finding.detail, finding.seed
        );
    });
    assert!(results.findings.is_empty(), "{:#?}", results.findings);
    // Check that every kind of event occurred, so that the seeds do not pass vacuously.
    let total = results.total;
    let happened = [total.batches, total.crashes, total.kills, total.closes, total.cleaner_runs];
    assert!(happened.iter().all(|count| *count > 50), "{total:?}");
    assert!(
        total.rejections > 50 && total.resumptions > 20 && total.damaged_logs > 20,
        "{total:?}"
    );
    results
}

#[test]
fn simulation_finds_no_violations() {
    assert_eq!(run(Durability::Os, "os").total.commits, 0);
}

#[test]
fn simulation_finds_no_violations_with_a_wal() {
    assert!(run(Durability::Fsync, "fsync").total.commits > 1000);
}

#[test]
fn same_seed_is_deterministic() {
    for seed in [3, 77, 5_000_000_000] {
        for durability in [Durability::Os, Durability::Fsync] {
            let once = || run_seed(seed, durability, false);
            assert_eq!(once(), once());
        }
    }
}
