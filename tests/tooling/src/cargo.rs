//! The work tree, and how it is built.
//!
//! Clippy's driver is the compiler with lints added. Everything that the tests' build compiles is compiled with it, once.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Arguments for clippy's driver, each closed by its separator, as `cargo clippy` passes them.
const LINT_LEVEL: &str = "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__";

/// Root of the work tree that this was compiled in.
pub fn root() -> &'static Path {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    folder.ancestors().nth(2).expect("the package lies two folders below the root")
}

/// Cargo's folder for what it builds: `CARGO_TARGET_DIR`, or `target` in the project's root.
pub fn target_folder(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or(root.join("target"), PathBuf::from)
}

/// The node under test: `OTTLA_BINARY`, or the release build of this work tree.
pub fn ottla_binary(root: &Path) -> PathBuf {
    std::env::var_os("OTTLA_BINARY")
        .map_or_else(|| target_folder(root).join("release/ottla"), PathBuf::from)
}

/// An example of the project that was built with this node.
pub fn example(binary: &Path, name: &str) -> Result<PathBuf> {
    let built = binary.with_file_name("examples").join(name);
    ensure!(
        built.exists(),
        "{} is missing\nhint: run `cargo build --release --workspace --example {name}`",
        built.display()
    );
    Ok(built)
}

/// Folder of the last run's logs.
pub fn log_folder(root: &Path) -> PathBuf {
    root.join("target/conformance")
}

/// A cargo command in the project's root.
pub fn cargo(root: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new("cargo");
    command.args(arguments).current_dir(root);
    // `cargo xtask` inherits these variables from cargo, and ring's build script watches them. With them, ring and
    // everything that depends on it would be compiled again after each cargo command typed in a shell.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    command
}

/// A cargo command that compiles with lints, and finds what others of its kind have compiled.
pub fn linted(root: &Path, arguments: &[&str]) -> Result<Command> {
    let mut command = cargo(root, arguments);
    add_lints(&mut command, &sysroot(root)?)?;
    Ok(command)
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

/// Returns the folder of the toolchain that compiles the project.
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
