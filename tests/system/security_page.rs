//! Runs the commands in `docs/security.md` exactly as written.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use crate::harness::server;

const PAGE: &str = include_str!("../../docs/security.md");

/// Runs a script in separate namespaces, with a private localhost. Any remaining processes are
/// killed when it exits.
pub fn run_in_namespaces(script: &str, directory: &Path) -> Output {
    let apart = ["--user", "--map-root-user", "--net", "--pid", "--fork", "--mount-proc"];
    Command::new("timeout")
        .args(["--signal=KILL", "300", "unshare", "--kill-child"])
        .args(apart)
        .args(["bash", "-c", script])
        .env("OTTLA_BINARY", env!("CARGO_BIN_EXE_ottla"))
        .current_dir(directory)
        .output()
        .expect("timeout can be started")
}

/// Returns true if [`run_in_namespaces`] works here. Otherwise, reports that the test is skipped.
pub fn allows_namespaces(directory: &Path) -> bool {
    let is_allowed = run_in_namespaces("ip link set lo up", directory).status.success();
    if !is_allowed {
        println!("skipped: this system allows no namespaces");
    }
    is_allowed
}

/// Returns the commands in a section.
fn commands(title: &str) -> String {
    let (_, section) = PAGE.split_once(&format!("\n## {title}\n")).expect("a section");
    let section = section.split("\n## ").next().unwrap_or_default();
    let blocks = section.split("```sh\n").skip(1);
    blocks.map(|block| block.split("```").next().unwrap_or_default()).collect()
}

#[test]
fn commands_of_the_security_page_make_a_cluster_that_users_can_use() {
    if server::program("openssl", "openssl").is_none() {
        return;
    }
    let directory = tempfile::tempdir().expect("temp dir is created");
    if !allows_namespaces(directory.path()) {
        return;
    }
    let launchers = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../bin");
    symlink(launchers, directory.path().join("bin")).expect("the directory is writable");
    let commands = commands("A secured cluster in ten commands");
    let stranger = "sed -i s/alice-secret/guessed/ alice.properties; ! bin/kafka-topics.sh \
                    --bootstrap-server localhost:19092 --command-config alice.properties --list";
    let beside = self::commands("HTTP interfaces");
    let script = format!("set -e\nip link set lo up\n{commands}\n{stranger}\n{beside}");
    let ended = run_in_namespaces(&script, directory.path());
    let output = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success(), "{output}{}", String::from_utf8_lossy(&ended.stderr));
    assert!(output.contains("\nhello\n") && output.contains("Authentication failed"), "{output}");
    assert!(output.contains(r#""topics":[{"name":"orders""#), "{output}");
}
