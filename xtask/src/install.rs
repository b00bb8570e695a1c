//! Installs programs from conda-forge and Debian when a command first needs them.

use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::commands;

/// Returns whether a directory in `PATH` contains this program.
pub fn is_on_path(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

/// Returns the value of `PATH` with `directories` in front.
pub fn path_with(directories: Vec<PathBuf>) -> Result<OsString> {
    let path = env::var_os("PATH").unwrap_or_default();
    Ok(env::join_paths(directories.into_iter().chain(env::split_paths(&path)))?)
}

/// A set of conda-forge packages, installed in one cache directory.
pub struct CondaEnvironment<'a> {
    /// The directory name.
    pub name: &'a str,
    /// Packages in the form `name=version`.
    pub packages: &'a [&'a str],
    pub with_dependencies: bool,
    /// Advice for a machine without micromamba.
    pub hint: &'a str,
}

impl CondaEnvironment<'_> {
    /// Installs the packages if they are missing, and returns the directory.
    pub fn install(&self) -> Result<PathBuf> {
        let directory = harness::cache_directory()?.join(self.name);
        let lock = File::create(directory.with_extension("lock"))?;
        lock.lock()?;
        if self.packages.iter().all(|package| has_package(&directory, package)) {
            return Ok(directory);
        }
        ensure!(
            is_on_path("micromamba"),
            "cannot install {} without micromamba\nhint: {}",
            self.packages.join(" "),
            self.hint
        );
        let mut create = Command::new("micromamba");
        create.args(["create", "-y", "-p"]).arg(&directory);
        create.args(["--override-channels", "-c", "conda-forge"]);
        if !self.with_dependencies {
            create.arg("--no-deps");
        }
        commands::run(create.args(self.packages))?;
        Ok(directory)
    }
}

/// Returns whether an environment has `name=version`, which conda records as `name-version-build.json`.
fn has_package(environment: &Path, package: &str) -> bool {
    let prefix = format!("{}-", package.replace('=', "-"));
    fs::read_dir(environment.join("conda-meta")).is_ok_and(|records| {
        records.flatten().any(|record| record.file_name().to_string_lossy().starts_with(&prefix))
    })
}

/// Installs Debian packages. Only root can do that; other users get the command as a hint.
pub fn debian(packages: &[&str]) -> Result<()> {
    let names = packages.join(" ");
    ensure!(
        rustix::process::geteuid().is_root() && is_on_path("apt-get"),
        "required packages are missing\nhint: run `sudo apt-get install {names}`, or your distribution's equivalent"
    );
    commands::run(Command::new("apt-get").args(["update", "-qq"]))?;
    let mut install = Command::new("apt-get");
    install.args(["install", "-y", "-qq", "--no-install-recommends"]).args(packages);
    commands::run(install.env("DEBIAN_FRONTEND", "noninteractive"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conda_package_is_present_only_in_its_exact_version() {
        let directory = tempfile::tempdir().unwrap();
        assert!(!has_package(directory.path(), "rust-src=1.95.0"));
        fs::create_dir(directory.path().join("conda-meta")).unwrap();
        fs::write(directory.path().join("conda-meta/rust-src-1.95.0-unix_1.json"), "").unwrap();
        assert!(has_package(directory.path(), "rust-src=1.95.0"));
        assert!(!has_package(directory.path(), "rust-src=1.96.0"));
        assert!(!has_package(directory.path(), "rust=1.95.0"));
    }
}
