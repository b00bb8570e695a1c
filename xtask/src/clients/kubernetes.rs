//! `cargo xtask kubernetes`: tests the Helm chart against a real Kubernetes API server and
//! controllers, with a stand-in for the kubelet. The tests are in `tests/conformance/kubernetes`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use harness::{Clients, cache_directory};

use crate::commands;
use crate::install::{CondaEnvironment, is_on_path, path_with};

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
    check_machine()?;
    let binary = super::binary_or_build(root, options.binary.as_deref())?;
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let sources = clients.sources("kubernetes");
    let python = clients.cache.join("kubernetes-python");
    clients.python_environment(&python, &sources.join("requirements.txt"))?;

    let mut pytest = unshare();
    pytest.arg(python.join("bin/python")).args(["-m", "pytest"]).current_dir(sources);
    if let Some(text) = &options.only {
        pytest.args(["-k", text]);
    }
    pytest.env("OTTLA_BINARY", binary);
    pytest.env("PATH", path_with(vec![PROGRAMS.install()?.join("bin")])?);
    pytest.env("MYPY_CACHE_DIR", python.join("mypy-cache"));
    commands::run(pytest.env("PYTHONDONTWRITEBYTECODE", "1"))
}

/// Fails if the machine cannot run the suite, before anything is built or installed.
fn check_machine() -> Result<()> {
    ensure!(cfg!(target_os = "linux"), "the suite needs the namespaces of Linux");
    for (program, package) in
        [("unshare", "util-linux"), ("ip", "iproute2"), ("openssl", "openssl")]
    {
        ensure!(is_on_path(program), "the suite needs {program}\nhint: install {package}");
    }
    let script = "ip link add type bridge && ip link add type veth";
    commands::stdout_of(unshare().args(["sh", "-c", script])).map(drop).map_err(|error| {
        anyhow!(
            "cannot create namespaces with a private network: {error:#}\nhint: allow unprivileged \
             user namespaces, or run the suite as root; a container must be privileged"
        )
    })
}

/// Returns the prefix that runs a program in new namespaces. Nothing in them can reach the host's
/// network, and the kernel ends all their processes when the program exits.
fn unshare() -> Command {
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(["--net", "--mount", "--pid", "--mount-proc", "--kill-child"]);
    command
}
