//! Lists the breaking changes in the public crates, with `cargo-semver-checks`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::differences::{Check, Differences};
use crate::{commands, releases};

const SEMVER_CHECKS: &str = "cargo-semver-checks@0.52.0";

/// The exit status for a completed check that has found breaking changes.
const BREAKS_FOUND: i32 = 100;

/// The words that introduce or separate the source locations in a message.
const LOCATION_WORDS: [&str; 7] = ["previously", "in", "at", "file", "[", ",", "]"];

/// Compares the `released` crates in `baseline` with the `current` ones, and returns an error unless
/// their breaking changes are exactly the listed ones.
pub fn check(root: &Path, current: &[&str], baseline: &Path, released: &[&str]) -> Result<()> {
    let differences = Differences::read(root, Check::Crate)?;
    let (kept, removed): (Vec<&str>, Vec<&str>) =
        released.iter().partition(|name| current.contains(name));
    let mut found: BTreeSet<String> =
        removed.iter().map(|name| format!("{name} is not published")).collect();
    let directory = harness::cache_directory()?.join("cargo-semver-checks");
    let mut install = harness::cargo(root, &["install", "--quiet", "--locked", SEMVER_CHECKS]);
    commands::run(install.arg("--root").arg(&directory))?;
    let old = write_interfaces(baseline, &kept)?;
    let new = write_interfaces(root, &kept)?;
    for name in kept {
        println!("{name}");
        let file = format!("{}.json", name.replace('-', "_"));
        let mut check = Command::new(directory.join("bin/cargo-semver-checks"));
        // Without a release type, a step from 0.3 to 0.4 is a major one, which may break anything.
        check.args(["semver-checks", "--color", "never", "--release-type", "minor"]);
        check.arg("--baseline-rustdoc").arg(old.join(&file));
        check.arg("--current-rustdoc").arg(new.join(&file));
        let output = check.stderr(Stdio::inherit()).output().context(SEMVER_CHECKS)?;
        let text = String::from_utf8_lossy(&output.stdout);
        print!("{text}");
        found.extend(breaks(name, output.status.code(), &text)?);
    }
    differences.compare(&found)
}

/// Writes rustdoc's JSON for each crate, and returns the directory. `cargo-semver-checks` would
/// compile the dependencies again for every crate.
fn write_interfaces(sources: &Path, crates: &[&str]) -> Result<PathBuf> {
    const FLAGS: &str = "-Z unstable-options --output-format json --document-private-items \
                         --document-hidden-items --cap-lints allow";
    let target = sources.join("target/interfaces");
    let arguments = ["doc", "--quiet", "--locked", "--no-deps", "--all-features", "--target-dir"];
    let mut doc = releases::cargo(sources, &arguments);
    doc.arg(&target).env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", FLAGS);
    commands::run(doc.args(crates.iter().map(|name| format!("--package={name}"))))?;
    Ok(target.join("doc"))
}

/// Returns `CRATE LINT: MESSAGE` for each failure in the output for one crate. The exit status must
/// agree, so that a crash or a new output format cannot pass for an unchanged interface.
fn breaks(name: &str, status: Option<i32>, output: &str) -> Result<Vec<String>> {
    let mut breaks = Vec::new();
    for section in output.split("\n--- ") {
        let Some(failure) = section.strip_prefix("failure ") else { continue };
        let (lint, _) = failure.split_once(':').context("a failure names no lint")?;
        let (_, items) =
            failure.split_once("\nFailed in:\n").context("a failure names no items")?;
        let messages = items.lines().filter_map(|line| line.strip_prefix("  "));
        breaks.extend(messages.map(|text| format!("{name} {lint}: {}", without_locations(text))));
    }
    let expected = if breaks.is_empty() { 0 } else { BREAKS_FOUND };
    ensure!(status == Some(expected), "{SEMVER_CHECKS} could not check {name}");
    Ok(breaks)
}

/// Removes the file names and line numbers, which change with unrelated edits.
fn without_locations(message: &str) -> String {
    let is_location = |word: &&str| word.contains(".rs:") || LOCATION_WORDS.contains(word);
    let words: Vec<&str> = message.split(' ').filter(|word| !is_location(word)).collect();
    words.join(" ").trim_end_matches(',').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "
--- failure function_missing: pub fn removed or renamed ---

Description:
The function is gone.
        ref: https://example.com/reference
       impl: https://example.com/function_missing.ron

Failed in:
  function a::first, previously in file /old/crates/a/src/lib.rs:10
  function a::second, previously in file /old/crates/a/src/lib.rs:20

--- failure method_parameter_count_changed: pub method parameter count changed ---

Description:
The method has other parameters.
       impl: https://example.com/method_parameter_count_changed.ron
Failed in:
  a::B::c takes 1 parameters in src/b.rs:3, but now takes 2 parameters in [ src/b.rs:4 , src/c.rs:5 ]

--- warning example_warning: only a warning ---

Failed in:
  a::D in src/d.rs:6
";

    #[test]
    fn failures_are_listed_without_locations_or_warnings() {
        assert_eq!(
            breaks("a", Some(BREAKS_FOUND), OUTPUT).unwrap(),
            [
                "a function_missing: function a::first",
                "a function_missing: function a::second",
                "a method_parameter_count_changed: a::B::c takes 1 parameters but now takes 2 parameters",
            ]
        );
    }

    #[test]
    fn the_exit_status_must_agree_with_the_output() {
        assert_eq!(breaks("a", Some(0), "").unwrap(), [""; 0]);
        for (status, output) in [(Some(BREAKS_FOUND), "other"), (Some(101), OUTPUT), (None, "")] {
            assert!(breaks("a", status, output).is_err(), "{status:?}");
        }
    }
}
