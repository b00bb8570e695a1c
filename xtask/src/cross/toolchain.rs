//! Cargo commands that compile for a target, with zig as the C compiler and linker.
//!
//! The standard library comes from rustup if the target is installed there. Otherwise cargo compiles it from
//! conda-forge's copy of the pinned Rust release. The user's rustup installation is never changed.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};
use harness::Clients;

use super::{GLIBC_BASELINE, Os, Target};
use crate::commands;
use crate::install::{CondaEnvironment, path_with};

/// With MinGW, clippy reports `missing_const_for_thread_local` even for initializers that are
/// already `const`.
const WINDOWS_LINTS: [&str; 2] = ["-Dwarnings", "-Aclippy::missing_const_for_thread_local"];

/// Separates the arguments in `CLIPPY_ARGS`.
const CLIPPY_SEPARATOR: &str = "__CLIPPY_HACKERY__";

/// The tools that compile for a given target and cargo profile.
pub struct Toolchain {
    root: PathBuf,
    target: Target,
    profile: String,
    /// Directory that contains `cargo-zigbuild`. `None` on macOS, which uses Apple's tools.
    zig: Option<PathBuf>,
    sysroot: PathBuf,
    builds_std: bool,
}

impl Toolchain {
    /// Installs any missing tools.
    pub fn install(root: &Path, target: Target, profile: &str) -> Result<Toolchain> {
        let triple = target.triple();
        let mut sysroot = harness::sysroot(root)?;
        let builds_std = !sysroot.join("lib/rustlib").join(&triple).join("lib").is_dir();
        if builds_std {
            let version = rust_version(root)?;
            let rust = CondaEnvironment {
                name: "cross",
                packages: &[
                    &format!("rust={version}"),
                    &format!("rust-src={version}"),
                    // Build scripts and procedural macros need this machine's standard library.
                    &format!("rust-std-{}={version}", Target::host()?.triple()),
                ],
                with_dependencies: false,
                hint: &format!("run `rustup target add {triple}`"),
            };
            sysroot = rust.install()?;
            if target.os == Os::Windows {
                add_startup_objects(root, &sysroot.join("lib/rustlib").join(&triple).join("lib"))?;
            }
        }
        let zig = if cfg!(target_os = "macos") { None } else { Some(install_zig(root)?) };
        let profile = profile.to_owned();
        Ok(Toolchain { root: root.to_owned(), target, profile, zig, sysroot, builds_std })
    }

    /// Builds the `ottla` binary and returns its path.
    pub fn build(&self) -> Result<PathBuf> {
        commands::run(&mut self.cargo(self.build_subcommand(), &["ottla-cli"])?)?;
        Ok(self.binary())
    }

    /// Builds an `ottla` binary for this machine that records a profile, and returns its path.
    ///
    /// It uses the system's linker, because zig rejects the option that links the profiler runtime.
    pub fn build_instrumented(&self) -> Result<PathBuf> {
        let directory = self.target_directory().with_file_name("instrumented");
        let mut command =
            harness::cargo(&self.root, &["build", "--locked", "--package", "ottla-cli"]);
        command.args(["--target", &self.target.triple(), "--profile", &self.profile]);
        command.env("CARGO_TARGET_DIR", &directory).env("OTTLA_PORTABLE", "1");
        add_compiler_flag(&mut command, "-Cprofile-generate");
        commands::run(&mut command)?;
        Ok(self.binary_in(&directory))
    }

    /// Builds the `ottla` binary with a profile from an instrumented binary, and returns its path.
    pub fn build_with_profile(&self, profile: &Path) -> Result<PathBuf> {
        let mut command = self.cargo(self.build_subcommand(), &["ottla-cli"])?;
        add_compiler_flag(&mut command, &format!("-Cprofile-use={}", profile.display()));
        // cargo-zigbuild turns this off. That changes the symbol hashes of every crate that depends on
        // a build script, so that they would not match the instrumented binary's.
        command.args(["--config", "target-applies-to-host=true"]);
        commands::run(&mut command)?;
        Ok(self.binary())
    }

    /// Builds `packages`, which include `ottla-cli`, and returns the path of the binary.
    ///
    /// Clippy's driver is the compiler, so one compilation serves both the lints and the linker.
    pub fn build_with_lints(&self, packages: &[&str]) -> Result<PathBuf> {
        let mut command = self.cargo(self.build_subcommand(), packages)?;
        harness::add_lints(&mut command, &self.sysroot)?;
        if self.target.os == Os::Windows {
            command.env("CLIPPY_ARGS", WINDOWS_LINTS.join(CLIPPY_SEPARATOR));
        }
        commands::run(&mut command)?;
        Ok(self.binary())
    }

    /// Runs clippy on `packages` with warnings as errors. Nothing is linked.
    pub fn lint(&self, packages: &[&str]) -> Result<()> {
        let mut command = self.cargo("check", packages)?;
        harness::add_lints(&mut command, &self.sysroot)?;
        commands::run(&mut command)
    }

    fn build_subcommand(&self) -> &'static str {
        if self.zig.is_some() { "zigbuild" } else { "build" }
    }

    fn cargo(&self, subcommand: &str, packages: &[&str]) -> Result<Command> {
        let mut directories = Vec::from_iter(self.zig.clone());
        let mut triple = self.target.triple();
        if self.target.os == Os::Linux {
            triple = format!("{triple}.{GLIBC_BASELINE}");
        }
        let program = self.zig.as_ref().map_or("cargo".into(), |zig| zig.join("cargo-zigbuild"));
        let mut command = Command::new(program);
        command.args([
            subcommand,
            "--locked",
            "--keep-going",
            "--target",
            &triple,
            "--profile",
            &self.profile,
        ]);
        for package in packages {
            command.args(["--package", package]);
        }
        if self.builds_std {
            let bin = self.sysroot.join("bin");
            command.arg("-Zbuild-std").env("RUSTC_BOOTSTRAP", "1");
            // `cargo xtask` inherits variables that lead back to rustup's toolchain. That includes the library
            // path, because rustc derives its sysroot from the directory where it finds its own
            // libraries.
            command.env("CARGO", bin.join("cargo")).env("RUSTC", bin.join("rustc"));
            command.env_remove("RUSTUP_TOOLCHAIN").env_remove("LD_LIBRARY_PATH");
            directories.insert(0, bin);
        }
        command
            .env("PATH", path_with(directories)?)
            .env("CARGO_TARGET_DIR", self.target_directory());
        // This makes ottla-cli's build script avoid linker options that need a recent glibc.
        command.env("OTTLA_PORTABLE", "1");
        // Debug information would make packaging a development build several times slower.
        command.env("CARGO_PROFILE_DEV_DEBUG", "0").current_dir(&self.root);
        Ok(command)
    }

    /// Returns a separate directory for each compiler. In a shared directory they would invalidate
    /// each other's build scripts.
    fn target_directory(&self) -> PathBuf {
        let name = if self.builds_std { "cross/build-std" } else { "cross/rustup" };
        self.root.join(harness::target_directory(&self.root)).join(name)
    }

    fn binary(&self) -> PathBuf {
        self.binary_in(&self.target_directory())
    }

    fn binary_in(&self, target_directory: &Path) -> PathBuf {
        let profile = match self.profile.as_str() {
            "dev" | "test" => "debug",
            "bench" => "release",
            other => other,
        };
        target_directory.join(self.target.triple()).join(profile).join(self.target.binary_name())
    }
}

/// Makes a cargo command pass `flag` to the compiler, after the flags in this process's environment.
fn add_compiler_flag(command: &mut Command, flag: &str) {
    const ENCODED: &str = "CARGO_ENCODED_RUSTFLAGS";
    const SEPARATOR: &str = "\x1f";
    let inherited = env::var(ENCODED).unwrap_or_else(|_| {
        let words = env::var("RUSTFLAGS").unwrap_or_default();
        words.split_whitespace().collect::<Vec<_>>().join(SEPARATOR)
    });
    let separator = if inherited.is_empty() { "" } else { SEPARATOR };
    command.env(ENCODED, format!("{inherited}{separator}{flag}"));
}

/// Writes the two objects that rustc links into every MinGW program, and that `-Zbuild-std` does not build.
///
/// They register unwind information on 32-bit x86 only, so empty objects are correct for x86-64.
fn add_startup_objects(root: &Path, directory: &Path) -> Result<()> {
    fs::create_dir_all(directory)?;
    for object in ["rsbegin.o", "rsend.o"] {
        if !directory.join(object).exists() {
            fs::write(directory.join("empty.c"), "")?;
            commands::run(
                windows_cc(root)?.args(["-c", "empty.c", "-o", object]).current_dir(directory),
            )?;
        }
    }
    Ok(())
}

/// Returns a command that runs a C compiler targeting Windows.
pub(super) fn windows_cc(root: &Path) -> Result<Command> {
    let mut command = Command::new(install_zig(root)?.join("python"));
    command.args(["-m", "ziglang", "cc", "-target", "x86_64-windows-gnu", "-O2"]);
    Ok(command)
}

/// Installs zig and cargo-zigbuild from PyPI, and returns the directory that contains their
/// executables.
fn install_zig(root: &Path) -> Result<PathBuf> {
    let clients = Clients { root: root.to_owned(), cache: harness::cache_directory()? };
    let directory = clients.cache.join("zig");
    clients
        .python_environment(&directory, &root.join("packaging/requirements.txt"))
        .map_err(|error| {
            anyhow!("cannot install zig: {error:#}\nhint: it needs Python 3 with venv (Debian: python3-venv)")
        })?;
    Ok(directory.join("bin"))
}

/// Reads the pinned Rust release from `rust-toolchain.toml`.
fn rust_version(root: &Path) -> Result<String> {
    let text = fs::read_to_string(root.join("rust-toolchain.toml"))?;
    let line = text.lines().find(|line| line.starts_with("channel"));
    let version = line.and_then(|line| line.split('"').nth(1));
    Ok(version.context("rust-toolchain.toml has no channel")?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    #[test]
    fn the_pinned_release_is_the_workspaces_rust_version() {
        let version = rust_version(harness::root()).unwrap();
        assert!(version.starts_with(env!("CARGO_PKG_RUST_VERSION")), "{version}");
    }

    #[test]
    fn a_build_of_the_standard_library_does_not_use_rustups_toolchain() {
        let toolchain = Toolchain {
            root: "/project".into(),
            target: Target::LINUX_ARM64,
            profile: "dev".to_owned(),
            zig: Some("/zig".into()),
            sysroot: "/conda".into(),
            builds_std: true,
        };
        let command = toolchain.cargo("zigbuild", &["ottla-cli"]).unwrap();
        let variable = |name: &str| command.get_envs().find(|(key, _)| *key == name).unwrap().1;
        assert_eq!(variable("CARGO"), Some(OsStr::new("/conda/bin/cargo")));
        assert_eq!(variable("RUSTUP_TOOLCHAIN"), None);
        assert_eq!(variable("LD_LIBRARY_PATH"), None);
        assert!(variable("PATH").unwrap().to_string_lossy().starts_with("/conda/bin:/zig:"));
        assert!(command.get_args().any(|word| word == "aarch64-unknown-linux-gnu.2.28"));
        assert!(toolchain.binary().ends_with("aarch64-unknown-linux-gnu/debug/ottla"));
    }
}
