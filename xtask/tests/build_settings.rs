//! Checks the workspace build settings for mistakes that cargo would not report.

use std::collections::{BTreeMap, BTreeSet};

/// Returns the crates that the selected packages compile, each with its feature sets.
fn dependencies(selection: &[&str]) -> BTreeMap<String, BTreeSet<String>> {
    let mut tree = harness::cargo(harness::root(), &["tree", "--locked", "--prefix", "none"]);
    let output = tree.args(["--format", "{p}|{f}"]).args(selection).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut crates: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let Some((name, features)) = line.trim_end_matches(" (*)").split_once('|') {
            crates.entry(name.to_owned()).or_default().insert(features.to_owned());
        }
    }
    crates
}

#[test]
fn tests_reuse_the_crates_of_cargo_run() {
    let run_dependencies = dependencies(&["--edges", "normal,build"]);
    let test_dependencies = dependencies(&["--edges", "normal,build,dev", "--workspace"]);
    assert!(run_dependencies.len() > 100, "{run_dependencies:?}");
    for (name, features) in &run_dependencies {
        assert!(
            features.is_subset(&test_dependencies[name]),
            "{name} has {features:?} in `cargo run` and {:?} in the tests\n\
             hint: enable the missing features in tests/shared-features/Cargo.toml",
            test_dependencies[name]
        );
    }
}

/// Returns the per-package optimization levels from a table in the root manifest.
fn optimization_levels(table: &str) -> BTreeMap<String, char> {
    let manifest = std::fs::read_to_string(harness::root().join("Cargo.toml")).expect("a manifest");
    assert!(!manifest.contains(&format!("[{table}.")), "list packages inside [{table}]");
    let header = format!("[{table}]");
    let lines = manifest.lines().skip_while(|line| *line != header).skip(1);
    lines
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| {
            let (_, level) = line.split_once("opt-level = ")?;
            let package = line.split(['.', ' ']).next()?;
            Some((package.to_owned(), level.chars().next()?))
        })
        .collect()
}

#[test]
fn packages_compile_every_crate_at_level_3() {
    let mut levels = optimization_levels("profile.release.package");
    assert!(!levels.is_empty());
    levels.extend(optimization_levels("profile.dist.package"));
    levels.retain(|_, level| *level != '3');
    assert!(levels.is_empty(), "reset these in [profile.dist.package]: {levels:?}");
}
