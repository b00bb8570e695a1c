//! The sources and the binary of the previous release, taken from Git.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use harness::target_directory;

use crate::commands;

/// Commit of the last release.
const PREVIOUS_RELEASE: &str = "bbac4e3fa";

/// Returns a directory with the sources of the last release, and extracts them on first use.
pub fn previous_sources(root: &Path) -> Result<PathBuf> {
    let releases = target_directory(root).join("releases");
    let directory = releases.join(PREVIOUS_RELEASE);
    if !directory.exists() {
        fs::create_dir_all(&releases)?;
        let staging = tempfile::tempdir_in(&releases)?;
        let archive = staging.path().join("sources.tar");
        let mut git = Command::new("git");
        git.current_dir(root).args(["archive", "--output"]).arg(&archive).arg(PREVIOUS_RELEASE);
        commands::run(&mut git).context("hint: a shallow clone needs `git fetch --unshallow`")?;
        let extracted = staging.path().join("sources");
        tar::Archive::new(fs::File::open(archive)?).unpack(&extracted)?;
        fs::rename(extracted, &directory)?;
    }
    Ok(directory.canonicalize()?)
}

/// Returns a cargo command that builds in a release's own target directory, without today's lints.
pub fn cargo(sources: &Path, arguments: &[&str]) -> Command {
    let mut command = harness::cargo(sources, arguments);
    command.env_remove("CARGO_TARGET_DIR").env_remove("RUSTC_WORKSPACE_WRAPPER");
    command
}

/// Returns the last release's binary, building it on first use.
pub fn previous_binary(root: &Path) -> Result<PathBuf> {
    let sources = previous_sources(root)?;
    let binary = sources.join("target/debug/ottla");
    if !binary.exists() {
        println!("== building the last release, {PREVIOUS_RELEASE}");
        let arguments = ["build", "--quiet", "--package", "ottla-cli", "--bin", "ottla"];
        commands::run(&mut cargo(&sources, &arguments))?;
    }
    Ok(binary)
}
