//! Runs a fixed set of seeds. Only Linux repeats a seed exactly.
#![cfg(target_os = "linux")]

use std::process::Command;

fn assert_passes(arguments: &str, summary: &str) {
    let output = Command::new(env!("CARGO_BIN_EXE_ottla-sim-cluster"))
        .args(arguments.split(' '))
        .arg("--no-shrink")
        .output()
        .expect("the simulator starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(stdout.lines().last(), Some(summary), "{stdout}");
    assert!(output.status.success());
}

#[test]
fn fixed_seeds_pass() {
    assert_passes("--seed 1 --seeds 10", "10 passed, 0 failed");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "slow; `cargo xtask test` runs it")]
fn a_seed_has_the_same_hash_with_and_without_logging() {
    assert_passes("--seed 13 --seeds 3 --check-determinism --log debug", "3 passed, 0 failed");
}

#[test]
fn mirror_seeds_pass_and_repeat() {
    assert_passes("--mirrors --seed 1 --check-determinism", "1 passed, 0 failed");
    assert_passes("--mirrors --seed 2 --seeds 2", "2 passed, 0 failed");
}

#[test]
fn options_that_would_test_nothing_or_be_ignored_are_rejected() {
    for options in [
        "--seeds=0",
        "--minutes=-1",
        "--minutes=nan",
        "--steps=999",
        "--steps=0 --seeds=2",
        "--in-process --check-determinism",
    ] {
        let mut simulator = Command::new(env!("CARGO_BIN_EXE_ottla-sim-cluster"));
        let output = simulator
            .arg("--seed=1")
            .args(options.split(' '))
            .output()
            .expect("the simulator starts");
        assert!(!output.status.success() && output.stdout.is_empty(), "{options}");
    }
}
