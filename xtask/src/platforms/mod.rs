//! `cargo xtask platforms`: compiles for every supported platform, and runs what a Linux machine can emulate.

mod linux;
mod node;
mod table;
mod windows;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::ValueEnum;

use self::table::{Stage, Table};
use crate::cross::{Runner, Target, Toolchain};
use crate::package::{Compression, Package};

/// The crates that must compile without warnings on macOS and Windows.
const PACKAGES: [&str; 4] = ["ottla-client", "ottla-streams", "ottla-serializers", "ottla-cli"];

/// Options for `cargo xtask platforms`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Check only this platform; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<Platform>,
    /// Build with this cargo profile
    #[arg(long, value_name = "NAME", default_value = "dev")]
    profile: String,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Platform {
    #[value(name = "linux-x86_64")]
    LinuxX86_64,
    LinuxAarch64,
    Macos,
    Windows,
}

/// Settings shared by all platforms.
struct Build<'a> {
    root: &'a Path,
    profile: &'a str,
    /// Output directory for the packages.
    directory: PathBuf,
}

impl Build<'_> {
    fn toolchain(&self, target: Target) -> Result<Toolchain> {
        Toolchain::install(self.root, target, self.profile)
    }

    fn package(&self, target: Target, binary: &Path, runner: &Runner) -> Result<Package> {
        Package::new(self.root, &self.directory, target, binary, runner, Compression::Fast)
    }
}

/// Checks each platform, even if an earlier one failed, and prints the table of results.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    ensure!(
        cfg!(target_os = "linux"),
        "this command needs Linux\nhint: run `cargo xtask test-portable` to test this machine's platform"
    );
    let build = Build { root, profile: &options.profile, directory: root.join("target/platforms") };
    if build.directory.exists() {
        fs::remove_dir_all(&build.directory)?;
    }
    let mut table = Table::default();
    for platform in Platform::value_variants() {
        if !options.only.is_empty() && !options.only.contains(platform) {
            continue;
        }
        let target = match platform {
            Platform::LinuxX86_64 => Target::LINUX_X86_64,
            Platform::LinuxAarch64 => Target::LINUX_ARM64,
            Platform::Macos => Target::MACOS_ARM64,
            Platform::Windows => Target::WINDOWS,
        };
        table.check_target(target, |table| match platform {
            Platform::LinuxX86_64 | Platform::LinuxAarch64 => linux::check(&build, target, table),
            Platform::Macos => check_macos(&build, table),
            Platform::Windows => windows::check(&build, table),
        });
    }
    print!("\n{table}");
    table.outcome().finish("platform checks failed")
}

/// Only compiles, because linking needs Apple's SDK.
fn check_macos(build: &Build<'_>, table: &mut Table) -> Result<()> {
    table.step(Stage::Compiled, "client, streams, serializers and ottla pass clippy", || {
        build.toolchain(Target::MACOS_ARM64)?.lint(&PACKAGES)
    })
}
