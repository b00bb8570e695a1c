//! `cargo xtask lint`: checks the formatting, clippy's lints and the rules of [`crate::tidy`].

use std::path::Path;
use std::time::Instant;

use anyhow::Result;
use harness::{Report, ReportEntry, cargo};

use crate::commands;
use crate::tidy;

const FORMAT: &[&str] = &["fmt", "--all", "--check"];

/// The fuzz targets are a separate workspace.
const FORMAT_FUZZ: &[&str] = &["fmt", "--manifest-path=fuzz/Cargo.toml", "--check"];

/// The `test` profile includes the code behind `debug_assertions`.
const CLIPPY: &[&str] =
    &["clippy", "--quiet", "--workspace", "--all-targets", "--profile=test", "--", "-Dwarnings"];

/// Runs every check, even after a failure, and returns an error if any check failed.
pub fn run(root: &Path) -> Result<()> {
    let started_at = Instant::now();
    let mut report = Report::default();
    report.add(check("format", || commands::run(&mut cargo(root, FORMAT))));
    report.add(check("format of fuzz", || commands::run(&mut cargo(root, FORMAT_FUZZ))));
    report.add(check("tidy", || tidy::run(root)));
    report.add(check("clippy", || commands::run(&mut cargo(root, CLIPPY))));
    report.finish(false, started_at.elapsed())
}

fn check(name: &str, run: impl FnOnce() -> Result<()>) -> ReportEntry {
    let started_at = Instant::now();
    let outcome = run().inspect_err(|error| println!("not ok {name}: {error:#}"));
    ReportEntry {
        name: name.to_owned(),
        passed: outcome.is_ok().into(),
        failed: outcome.is_err().into(),
        skipped: None,
        elapsed: started_at.elapsed(),
    }
}
