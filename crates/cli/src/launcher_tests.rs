//! Tests which binary `bin/ottla-run` selects.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

/// Returns a shell that finds the system's utilities, even if `PATH` has only the toolchain.
fn shell() -> Command {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = Command::new("/bin/sh");
    command.env("PATH", format!("{path}:/usr/bin:/bin"));
    command
}

/// Creates a directory with the launcher but no binary.
fn checkout() -> TempDir {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("bin")).unwrap();
    fs::write(root.path().join("bin/ottla-run"), include_str!("../../../bin/ottla-run")).unwrap();
    root
}

/// Creates `DIRECTORY/ottla`, which prints the directory. A shell writes the file, because
/// otherwise a process forked by another test could hold it open for writing, and executing it
/// would fail.
fn build(root: &Path, directory: &str) {
    let script = r#"mkdir -p "$1" && cd "$1" && printf '#!/bin/sh\nprintf %s\n' "$1" > ottla &&
        chmod +x ottla"#;
    let mut command = shell();
    command.current_dir(root).args(["-c", script, "sh", directory]);
    assert!(command.status().unwrap().success());
}

fn launch(root: &Path, variables: &[(&str, &str)]) -> Output {
    shell()
        .arg("bin/ottla-run")
        .current_dir(root)
        .env_remove("OTTLA_BINARY")
        .env_remove("CARGO_TARGET_DIR")
        .envs(variables.iter().copied())
        .output()
        .unwrap()
}

fn chosen(root: &Path, variables: &[(&str, &str)]) -> String {
    String::from_utf8(launch(root, variables).stdout).unwrap()
}

#[test]
fn a_release_build_takes_precedence_over_a_debug_build() {
    let checkout = checkout();
    let root = checkout.path();
    let elsewhere = [("CARGO_TARGET_DIR", "elsewhere")];
    build(root, "target/debug");
    assert_eq!(chosen(root, &[]), "target/debug");
    build(root, "elsewhere/debug");
    assert_eq!(chosen(root, &elsewhere), "elsewhere/debug");
    build(root, "target/release");
    assert_eq!(chosen(root, &[]), "target/release");
    assert_eq!(chosen(root, &elsewhere), "target/release");
    build(root, "elsewhere/release");
    assert_eq!(chosen(root, &elsewhere), "elsewhere/release");
}

#[test]
fn a_named_or_packaged_binary_takes_precedence_over_builds() {
    let checkout = checkout();
    let root = checkout.path();
    build(root, "target/debug");
    build(root, "bin");
    build(root, "named");
    assert_eq!(chosen(root, &[]), "bin");
    assert_eq!(chosen(root, &[("OTTLA_BINARY", "named/ottla")]), "named");
}

#[test]
fn a_missing_binary_fails_with_a_hint() {
    let output = launch(checkout().path(), &[]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stderr).unwrap().contains("hint: run `cargo build` in "));
}
