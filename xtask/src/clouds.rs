//! `cargo xtask clouds`: runs nodes against Azure Blob Storage and Google Cloud Storage emulators.
//! The tests are in `tests/conformance/clouds`.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use harness::{Clients, cache_directory, cargo, target_directory};

use crate::commands;

const AZURITE: &str = "azurite@3.38.0";
const FAKE_GCS_SERVER: &str = "github.com/fsouza/fake-gcs-server@v1.56.1";

/// Installs the emulators, and runs the tests against `OTTLA_BINARY` or the test build.
pub fn run(root: &Path) -> Result<()> {
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let python = clients.cache.join("clouds-python");
    clients.python_environment(&python, &clients.sources("clouds").join("requirements.txt"))?;
    let azurite = clients.cache.join("azurite");
    let npm_options = ["install", "--no-audit", "--no-fund", "--ignore-scripts", AZURITE];
    commands::run(Command::new("npm").args(npm_options).arg("--prefix").arg(&azurite))?;
    let gcs = clients.cache.join("fake-gcs-server/bin");
    commands::run(Command::new("go").args(["install", FAKE_GCS_SERVER]).env("GOBIN", &gcs))?;
    // The test build includes the examples and the node.
    commands::run(&mut cargo(root, &["test", "--quiet", "--workspace", "--no-run"]))?;

    let mut pytest = Command::new(python.join("bin/python"));
    pytest.args(["-m", "pytest", "--quiet"]).current_dir(clients.sources("clouds"));
    pytest.env("PYTHONDONTWRITEBYTECODE", "1");
    pytest.env("OTTLA_AZURITE", azurite.join("node_modules/.bin/azurite-blob"));
    pytest.env("OTTLA_FAKE_GCS_SERVER", gcs.join("fake-gcs-server"));
    pytest.env("OTTLA_CHECK_STORE", target_directory(root).join("debug/examples/check_store"));
    commands::run(&mut pytest)
}
