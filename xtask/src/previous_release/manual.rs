//! `cargo xtask previous-release`: runs the examples of the previous release's manual against this
//! build, with the tests in `tests/conformance/manual`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use harness::{Clients, cache_directory};
use serde::Deserialize;

use super::differences::{Check, Differences};
use crate::releases;

/// Options for `cargo xtask previous-release`.
#[derive(Debug, Default, clap::Args)]
pub struct Options {
    /// Follow only the pages whose file name contains this text
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Test this binary instead of the test build
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
}

/// The report that `tests/conformance/manual/differences.py` writes.
#[derive(Deserialize)]
struct Report {
    /// The number of examples that ran as the manual shows.
    unchanged: u64,
    /// The explanation for each example's location, or for the name of a test that could not continue.
    differences: BTreeMap<String, String>,
}

/// Runs the examples, and returns an error unless exactly the listed ones differ.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let mut differences = Differences::read(root, Check::Manual)?;
    let Report { unchanged, differences: found } = follow_manual(root, options, &differences)?;
    if let Some(text) = &options.only {
        // A selected page can continue a page that is not selected.
        differences.listed.retain(|name| name.contains(text) || found.contains_key(name));
    }
    for (name, explanation) in &found {
        if !differences.listed.contains(name) {
            println!("== {name}\n{explanation}");
        }
    }
    differences.compare(&found.into_keys().collect())?;
    println!("{unchanged} passed, 0 failed");
    Ok(())
}

fn follow_manual(root: &Path, options: &Options, differences: &Differences) -> Result<Report> {
    let binary = crate::clients::binary_or_build(root, options.binary.as_deref())?;
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let report = tempfile::NamedTempFile::new()?;
    let mut pytest = Command::new(clients.registry_python()?);
    // Each example that differs is repeated for some time, so a page can exceed the usual limit.
    pytest.args(["-m", "pytest", "--quiet", "--timeout=1200"]);
    if let Some(text) = &options.only {
        pytest.args(["-k", text]);
    }
    pytest.current_dir(clients.sources("manual")).env("PYTHONDONTWRITEBYTECODE", "1");
    pytest.env("OTTLA_BINARY", binary);
    pytest.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?).env("OTTLA_KAFKAJS", clients.kafkajs()?);
    pytest.env("OTTLA_RELEASE_SOURCES", releases::previous_sources(root)?);
    pytest.env("OTTLA_RELEASE_DIFFERENCES", serde_json::to_string(&differences.listed)?);
    pytest.env("OTTLA_RELEASE_REPORT", report.path());
    let status = pytest.status().context("cannot start pytest")?;
    // With status 1, all tests have run, and the report names those that failed.
    ensure!(matches!(status.code(), Some(0 | 1)), "pytest failed with {status}");
    serde_json::from_slice(&fs::read(report.path())?).context("cannot read pytest's report")
}
