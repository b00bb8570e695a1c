//! Builds the test kit: the packages that start `ottla test-cluster` from an application's tests.
//!
//! The sources are in `packaging/test-kit` and `crates/test`. Only the jar needs a toolchain other
//! than cargo. The other packages are archives of source files and binaries.

mod binary;
pub(super) mod files;
mod maven;
mod npm;
mod wheel;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use harness::cargo;

use super::{Package, copy};
use crate::commands::stdout_of;
use crate::cross::{Os, Target};
use crate::install::is_on_path;
use binary::Binary;
use files::Files;

/// The version in the sources, which packaging replaces.
const VERSION_PLACEHOLDER: &str = "0.0.0";

/// Returns whether a target's binary can run a cluster. The Windows binary has only the tools.
pub fn supports(target: Target) -> bool {
    target.os != Os::Windows
}

/// Fails if a required toolchain is missing.
pub fn check_toolchains() -> Result<()> {
    ensure!(
        is_on_path("mvn"),
        "cannot build the JUnit extension without Maven\n\
         hint: install Maven and JDK 25 or later, or pass `--only server` to skip the test kit"
    );
    Ok(())
}

/// Writes the test kit for all supported targets among `packages`.
pub fn write(packages: &[Package]) -> Result<()> {
    let supported: Vec<&Package> =
        packages.iter().filter(|package| supports(package.target)).collect();
    let Some(first) = supported.first() else { return Ok(()) };
    fs::create_dir_all(&first.directory)?;
    maven::write_library(first)?;
    npm::write_library(first, &supported)?;
    write_go_module(first)?;
    write_crate(first)?;
    for package in supported {
        let binary = Binary::compress(package)?;
        wheel::write(package, &binary)?;
        maven::write_binary(package, &binary)?;
        npm::write_binary(package)?;
    }
    Ok(())
}

/// Writes the Go module as a directory in a zip, for use with a `replace` directive.
fn write_go_module(package: &Package) -> Result<()> {
    let mut files = Files::default();
    files.add_all(&package.root.join("packaging/test-kit/go"), "ottlatest")?;
    files.add_file(&package.root.join("LICENSE"), "ottlatest/LICENSE")?;
    let path = package.directory.join(format!("ottlatest-{}.zip", package.version));
    files.write_zip(&path, None)
}

fn write_crate(package: &Package) -> Result<()> {
    let build = tempfile::tempdir()?;
    let mut command = cargo(&package.root, &["package", "--package", "ottla-test"]);
    command.args(["--allow-dirty", "--no-verify", "--exclude-lockfile", "--target-dir"]);
    stdout_of(command.arg(build.path()))?;
    let name = format!("ottla-test-{}.crate", env!("CARGO_PKG_VERSION"));
    copy(&build.path().join("package").join(&name), &package.directory.join(name), 0o644)
}

/// Returns the text of a file in `packaging/test-kit`.
fn read_source(package: &Package, name: &str) -> Result<String> {
    let path = package.root.join("packaging/test-kit").join(name);
    fs::read_to_string(&path).with_context(|| path.display().to_string())
}

/// Returns a file's SHA-256 checksum in hexadecimal.
fn sha256(path: &Path) -> Result<String> {
    let line = stdout_of(super::checksum_command().stdin(fs::File::open(path)?))?;
    Ok(line.split(' ').next().unwrap_or_default().to_owned())
}
