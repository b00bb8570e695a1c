//! `cargo xtask test-portable`: the checks that run on every operating system.
//!
//! The system tests need Linux. This command runs the unit tests for the libraries and the
//! command-line tools, and verifies that the binary links and starts.

use std::path::Path;

use anyhow::{Context as _, Result};
use harness::{TestCounts, cargo};

const PACKAGES: [&str; 17] = [
    "ottla-aws",
    "ottla-client",
    "ottla-client-core",
    "ottla-clock",
    "ottla-tool-options",
    "ottla-connection",
    "ottla-console-tools",
    "ottla-consumer",
    "ottla-dns",
    "ottla-kerberos",
    "ottla-producer",
    "ottla-serializers",
    "ottla-streams",
    "ottla-streams-core",
    "ottla-tls",
    "ottla-tools",
    "ottla-wire",
];

/// Runs both checks, and fails if either does.
pub fn run(root: &Path) -> Result<()> {
    let mut tests = cargo(root, &["test", "--locked", "--no-fail-fast", "--lib"]);
    // The tests of ottla-aws are in an integration test, which `--lib` does not select.
    tests.args(["--test", "aws"]);
    for package in PACKAGES {
        tests.args(["--package", package]);
    }
    let binary = cargo(root, &["run", "--locked", "--package", "ottla-cli", "--", "--version"]);
    let mut outcome = TestCounts::default();
    for mut command in [tests, binary] {
        if command.status().context("cannot run cargo")?.success() {
            outcome.passed += 1;
        } else {
            outcome.failed += 1;
        }
    }
    outcome.finish("checks failed")
}
