//! Paths in the work tree, and cargo commands that build it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Arguments for clippy's driver, each followed by the separator that `cargo clippy` uses.
const LINT_LEVEL: &str = "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__";

/// `.ci/run` sets the same variables, so that `cargo test` shares its build with the later steps.
const TEST_CHECKS: [(&str, &str); 2] = [
    ("CARGO_PROFILE_TEST_DEBUG_ASSERTIONS", "true"),
    ("CARGO_PROFILE_TEST_OVERFLOW_CHECKS", "true"),
];

/// Returns the root of the work tree in which this crate was compiled.
pub fn root() -> &'static Path {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    directory.ancestors().nth(2).expect("the package is two directories below the root")
}

/// Returns cargo's target directory: `CARGO_TARGET_DIR`, or `target` in the project root.
pub fn target_directory(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or(root.join("target"), PathBuf::from)
}

/// Returns the binary under test: `OTTLA_BINARY`, or the release build of this work tree.
pub fn ottla_binary(root: &Path) -> PathBuf {
    std::env::var_os("OTTLA_BINARY")
        .map_or_else(|| target_directory(root).join("release/ottla"), PathBuf::from)
}

/// Returns the path of an example from the same build as `binary`.
pub fn example(binary: &Path, name: &str) -> Result<PathBuf> {
    let built = binary.with_file_name("examples").join(name);
    ensure!(
        built.exists(),
        "{} is missing\nhint: run `cargo build --release --workspace --example {name}`",
        built.display()
    );
    Ok(built)
}

/// Returns the directory with the last run's logs.
pub fn log_directory(root: &Path) -> PathBuf {
    root.join("target/conformance")
}

/// Returns a cargo command that runs in the project root. Unlike plain `cargo test`, it builds tests
/// with overflow checks and debug assertions.
pub fn cargo(root: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new("cargo");
    command.args(arguments).current_dir(root).envs(TEST_CHECKS);
    // `cargo xtask` inherits these variables from cargo, and ring's build script watches them. If
    // they were passed on, ring and everything that depends on it would be recompiled after each
    // cargo command run from a shell.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// Makes a cargo command compile the workspace with the clippy driver in `sysroot`, and with warnings as errors.
pub fn add_lints(command: &mut Command, sysroot: &Path) -> Result<()> {
    let driver = sysroot.join(format!("bin/clippy-driver{}", std::env::consts::EXE_SUFFIX));
    ensure!(
        driver.exists(),
        "no clippy in {}\nhint: rustup component add clippy",
        sysroot.display()
    );
    command.env("RUSTC_WORKSPACE_WRAPPER", driver).env("CLIPPY_ARGS", LINT_LEVEL);
    Ok(())
}

/// Returns the sysroot of the toolchain that compiles the project.
pub fn sysroot(root: &Path) -> Result<PathBuf> {
    let mut command = Command::new("rustc");
    let output = command.args(["--print", "sysroot"]).current_dir(root).output();
    let sysroot = String::from_utf8(output.context("cannot run rustc")?.stdout)?;
    Ok(PathBuf::from(sysroot.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_does_not_inherit_the_variables_of_the_calling_package() {
        assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_some(), "the test runner sets it");
        let command = cargo(root(), &[]);
        assert!(command.get_envs().any(|entry| entry == ("CARGO_MANIFEST_DIR".as_ref(), None)));
    }
}
