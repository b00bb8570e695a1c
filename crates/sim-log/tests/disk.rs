//! Runs a few hundred seeds of the disk simulation. `cargo xtask sim --seeds 100000` runs more.
use ottla_log::Durability;
use ottla_sim_log::run_seed;
use ottla_sim_log::seeds::{Seeds, Tally, run_seeds};

fn run(durability: Durability, name: &str) -> Tally {
    let seeds = Seeds { first: 0, count: 300, durability, threads: 2, findings_max: 5 };
    let tally = run_seeds(seeds, &|finding| {
        println!(
            "{}\n  repeat with: cargo xtask sim --durability {name} --seed {}",
            finding.detail, finding.seed
        );
    });
    assert!(tally.findings.is_empty(), "{:#?}", tally.findings);
    // Check that every kind of event occurred, so that the seeds do not pass vacuously.
    let total = tally.total;
    let happened = [total.batches, total.crashes, total.kills, total.closes, total.cleanings];
    assert!(happened.iter().all(|count| *count > 50), "{total:?}");
    assert!(total.rejections > 50 && total.resumptions > 20, "{total:?}");
    tally
}

#[test]
fn seeds_find_nothing() {
    assert_eq!(run(Durability::Os, "os").total.commits, 0);
}

#[test]
fn seeds_find_nothing_with_a_journal() {
    assert!(run(Durability::Fsync, "fsync").total.commits > 1000);
}

#[test]
fn seed_repeats_bit_for_bit() {
    for seed in [3, 77, 5_000_000_000] {
        for durability in [Durability::Os, Durability::Fsync] {
            let once = || run_seed(seed, durability, false);
            assert_eq!(once(), once());
        }
    }
}
