//! `cargo xtask kubernetes`: tests the Helm chart against a real Kubernetes API server and
//! controllers, with a stand-in for the kubelet. The tests are in `tests/conformance/kubernetes`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tooling::{Clients, cache_directory};

use crate::commands;
use crate::install::{CondaEnvironment, path_with};

const PROGRAMS: CondaEnvironment<'static> = CondaEnvironment {
    name: "kubernetes",
    packages: &[
        "etcd=3.4.16",
        "kubernetes-client=1.34.3",
        "kubernetes-helm=4.2.0",
        "kubernetes-server=1.34.3",
    ],
    with_dependencies: false,
    hint: "install micromamba",
};

/// Options for `cargo xtask kubernetes`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run this binary in the pods instead of the test build
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
    /// Run only the tests that match this pytest expression, such as `templates` or `not long`
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
}

/// Installs the programs, and runs the suite with pytest.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    ensure!(
        cfg!(target_os = "linux") && rustix::process::geteuid().is_root(),
        "the suite needs network and mount namespaces\nhint: run it as root on Linux"
    );
    let binary = match &options.binary {
        Some(binary) => binary.canonicalize().with_context(|| binary.display().to_string())?,
        None => super::build(root)?,
    };
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let sources = clients.sources("kubernetes");
    let python = clients.cache.join("kubernetes-python");
    clients.python_environment(&python, &sources.join("requirements.txt"))?;

    // Nothing in these namespaces can reach the host's network, and the kernel ends all their
    // processes when pytest exits.
    let mut pytest = Command::new("unshare");
    pytest.args(["--net", "--mount", "--pid", "--mount-proc", "--kill-child"]);
    pytest.arg(python.join("bin/python")).args(["-m", "pytest"]).current_dir(sources);
    if let Some(text) = &options.only {
        pytest.args(["-k", text]);
    }
    pytest.env("OTTLA_BINARY", binary);
    pytest.env("PATH", path_with(vec![PROGRAMS.install()?.join("bin")])?);
    commands::run(pytest.env("PYTHONDONTWRITEBYTECODE", "1"))
}
