//! `cargo xtask test-kit`: builds the test kit, installs each package in an empty project, and runs
//! its tests and linters. The tests are in `tests/conformance/test-kit`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use harness::{Clients, cache_directory, target_directory};

use crate::commands;

const STATICCHECK: &str = "honnef.co/go/tools/cmd/staticcheck@v0.8.2";

/// Options for `cargo xtask test-kit`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Package this binary instead of the test build
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
    /// Run only the tests whose name contains this text, such as `python` or `lint`
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
}

/// Installs the tools, and runs the suite with pytest.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let binary = super::binary_or_build(root, options.binary.as_deref())?;
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let sources = clients.sources("test-kit");
    let cache = clients.cache.join("test-kit");
    let python = clients.cache.join("test-kit-python");
    clients.python_environment(&python, &sources.join("requirements.txt"))?;
    let go_programs = cache.join("bin");
    commands::run(Command::new("go").args(["install", STATICCHECK]).env("GOBIN", &go_programs))?;

    let mut pytest = Command::new(python.join("bin/python"));
    pytest.args(["-m", "pytest"]).current_dir(sources);
    if let Some(text) = &options.only {
        pytest.args(["-k", text]);
    }
    pytest.env("OTTLA_BINARY", binary);
    pytest.env("OTTLA_XTASK", target_directory(root).join("debug/xtask"));
    pytest.env("OTTLA_CACHE", cache);
    pytest.env("OTTLA_STATICCHECK", go_programs.join("staticcheck"));
    commands::run(pytest.env("PYTHONDONTWRITEBYTECODE", "1"))
}
