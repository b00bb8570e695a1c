//! `cargo xtask previous-release`: runs an earlier release's own tests against this build.
//!
//! The tests, the manual and the connector configurations are those of the release, and only the
//! binary is replaced. A test may fail only if [`differences`] lists it.

mod differences;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use harness::{Report, ReportEntry, log_directory, parse_summary_line};

use crate::releases::{self, PREVIOUS_RELEASE};
use crate::test::binaries::{self, Binary};
use crate::test::process::{self, Ending};
use differences::Differences;

/// The suites with real clients. A release runs those that it has.
const CLIENT_SUITES: [&str; 16] = [
    "kcat",
    "confluent-kafka",
    "kafka-python",
    "aiokafka",
    "kafkajs",
    "franz-go",
    "java",
    "retry-order",
    "security",
    "registry-python",
    "registry-js",
    "registry-go",
    "ksqldb-client",
    "postgres-clients",
    "manual",
    "audit",
];

const PART_TIMEOUT: Duration = Duration::from_mins(40);

/// Options for `cargo xtask previous-release`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only these parts: `configurations`, `rust-manual`, `rust-clients`, or a suite such as `kcat`
    #[arg(value_name = "PART")]
    parts: Vec<String>,
    /// The release whose tests run, as it is abbreviated in the list of differences
    #[arg(long, value_name = "COMMIT", default_value = PREVIOUS_RELEASE)]
    release: String,
    /// Test this binary instead of the test build
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
}

/// A command that runs some of a release's tests.
struct Part {
    name: &'static str,
    command: Command,
}

/// Runs the selected parts, and returns an error if the failures are not exactly the listed ones.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let differences = Differences::read(root, &options.release)?;
    let binary = crate::clients::binary_or_build(root, options.binary.as_deref())?;
    let sources = releases::sources(root, &options.release)?;
    let tests = build_tests(&sources)?;
    // Some tests have this path compiled in. It is a hard link to cargo's own copy.
    let installed = sources.join("target/debug/ottla");
    fs::remove_file(&installed)?;
    fs::copy(binary, &installed)?;

    let mut parts = parts(root, &sources, &tests)?;
    for name in &options.parts {
        ensure!(parts.iter().any(|part| part.name == name), "the release has no part {name}");
    }
    parts.retain(|part| options.parts.is_empty() || options.parts.iter().any(|p| p == part.name));
    let closed_endpoint = format!("http://127.0.0.1:{}", harness::address::free_port());
    let started_at = Instant::now();
    let mut report = Report::default();
    fs::create_dir_all(log_directory(root))?;
    for Part { name, mut command } in parts {
        command.env("OTTLA_BINARY", &installed).env("OTTLA_TEST_PROGRAM", &installed);
        command.env("CI", "true").env_remove("CARGO_TARGET_DIR");
        // A test of 0.2.0 validates an S3 sink without an endpoint, and validation now connects.
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        command.env("AWS_ENDPOINT_URL_S3", &closed_endpoint);
        let finished = process::run(command, PART_TIMEOUT)?;
        let log = log_directory(root).join(format!("release-{}-{name}.log", options.release));
        fs::write(&log, &finished.output)?;
        let mut summaries = finished.output.lines().filter_map(parse_summary_line);
        let (passed, _) = summaries.next_back().unwrap_or_default();
        let mut failures = differences::failed_tests(&finished.output);
        let is_unexplained = finished.ending == Ending::Failed && failures.is_empty();
        if passed == 0 || is_unexplained || finished.ending == Ending::TimedOut {
            failures.insert("the part as a whole");
        }
        let failed = differences.print_comparison(name, &failures);
        if failed > 0 {
            println!("see {}", log.display());
        }
        let name = name.to_owned();
        let elapsed = finished.elapsed;
        report.add(ReportEntry { name, passed, failed, skipped: None, elapsed });
    }
    report.finish(true, started_at.elapsed())
}

/// Builds the release's integration tests, and with them its binary and its suite runner.
fn build_tests(sources: &Path) -> Result<Vec<Binary>> {
    println!("== building the release's tests in {}", sources.display());
    let mut cargo = releases::cargo(sources, &["test", "--locked", "--quiet", "--workspace"]);
    cargo.args(["--no-run", "--message-format", "json", "--test", "system", "--test", "judges"]);
    // Before 0.3.0, the tests with clients and connectors had their own target.
    if sources.join("crates/cli/tests/clients").exists() {
        cargo.args(["--test", "clients"]);
    }
    binaries::compiled(cargo)
}

fn parts(root: &Path, sources: &Path, tests: &[Binary]) -> Result<Vec<Part>> {
    let find = |name: &str| tests.iter().find(|binary| binary.name == name);
    let system = find("system").context("the release has no system tests")?;
    let rust = |name, binary: &Binary, filter: &str| {
        let mut command = binary.command();
        command.args(["--test-threads=4", filter]);
        Part { name, command }
    };
    let mut configurations = Command::new("python3");
    configurations.arg(root.join("tests/conformance/released/configurations.py")).arg(sources);
    configurations.env("PYTHONPATH", root.join("tests/conformance/harness"));
    let mut parts = vec![
        Part { name: "configurations", command: configurations },
        rust("rust-manual", system, "manual::"),
        match find("clients") {
            Some(clients) => rust("rust-clients", clients, ""),
            None => rust("rust-clients", system, "clients::"),
        },
    ];
    let known = fs::read_to_string(sources.join("xtask/src/clients/suites.rs"))?;
    for name in CLIENT_SUITES.into_iter().filter(|name| known.contains(&format!("\"{name}\""))) {
        let mut command = Command::new(sources.join("target/debug/ottla-judges"));
        command.args(["conformance", name]).current_dir(sources);
        parts.push(Part { name, command });
    }
    Ok(parts)
}
