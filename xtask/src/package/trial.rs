//! Installs the packages in scratch roots, and follows the instructions in the README and
//! `docs/install.md`.
//!
//! # Layout
//! - `machine`: a scratch root with a dedicated loopback address, in which a node and user commands
//!   run
//! - `dpkg`: fresh installation and upgrade of the Debian package

mod dpkg;
mod machine;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tooling::TestCounts;

use super::{CHECKSUMS, Package};
use crate::commands::stdout_of;
use machine::Machine;

/// The results of `cargo xtask package`.
pub struct BuildOutput<'a> {
    pub package: &'a Package,
    pub archive: &'a Path,
    pub debian: &'a Path,
}

/// Tests fresh installations, the upgrade from an `earlier` package, or both, and prints
/// `N passed, N failed`.
pub fn run(built: &BuildOutput<'_>, installs: bool, earlier: Option<&Path>) -> Result<()> {
    let scratch = std::env::temp_dir().join(format!("ottla-package-{}", std::process::id()));
    let machine = |number: u8| Machine::new(&scratch, number, &built.package.root);
    let mut outcome = TestCounts::default();
    let mut note = |name: &str, trial: Result<()>| match trial {
        Ok(()) => {
            outcome.passed += 1;
            println!("ok      {name} of {}", built.package.version);
        }
        Err(error) => {
            outcome.failed += 1;
            println!("FAILED  {name}: {error:#}");
        }
    };
    if installs {
        note("checksums", test_checksums(built));
        note("tar", test_archive(machine(1)?, built));
        note("image", test_image(machine(2)?, built));
        let debian = machine(3)?;
        let root = debian.root.clone();
        note("deb", dpkg::test_package(debian, built.debian));
        note("unit", dpkg::test_unit(&root));
    }
    if let Some(earlier) = earlier {
        note("upgrade", dpkg::test_upgrade(machine(4)?, earlier, built.debian));
    }
    fs::remove_dir_all(&scratch)?;
    outcome.finish("package checks failed")
}

fn test_checksums(built: &BuildOutput<'_>) -> Result<()> {
    let mut check = Command::new("sha256sum");
    let checked =
        stdout_of(check.args(["--check", CHECKSUMS]).current_dir(&built.package.directory))?;
    let files = fs::read_dir(&built.package.directory)?.count();
    ensure!(checked.lines().count() + 1 == files, "some files have no checksum:\n{checked}");
    Ok(())
}

/// Unpacks the tarball into `directory`, and returns its top-level directory.
pub fn unpack(archive: &Path, directory: &Path) -> Result<PathBuf> {
    fs::create_dir_all(directory)?;
    stdout_of(
        Command::new("tar").arg("--extract").arg("--file").arg(archive).current_dir(directory),
    )?;
    let directory = fs::read_dir(directory)?.next().context("the tar is empty")??.path();
    let files = ["docs/README.md", "monitoring/grafana-dashboard.json", "completions/ottla.bash"];
    has_files(&directory, &files)?;
    Ok(directory)
}

fn has_files(directory: &Path, files: &[&str]) -> Result<()> {
    for file in files {
        ensure!(directory.join(file).is_file(), "{file} is missing");
    }
    Ok(())
}

/// Tests the tarball, starting the node through a launcher from a different directory.
fn test_archive(mut machine: Machine, built: &BuildOutput<'_>) -> Result<()> {
    let directory = unpack(built.archive, &machine.root)?;
    let settings = directory.join("config/server.properties");
    machine.adapt_file(&settings)?;
    machine.programs = directory.join("bin");
    let mut start = Command::new(directory.join("bin/kafka-server-start.sh"));
    machine.start(start.arg(settings).current_dir(&machine.root))?;
    machine.follow_readme()?;
    machine.check_console_lists("greetings")
}

/// Tests the image by following the Containerfile's instructions, without a container runtime.
fn test_image(mut machine: Machine, built: &BuildOutput<'_>) -> Result<()> {
    let directory = &built.package.directory;
    let file = machine.adapt(&fs::read_to_string(directory.join("Containerfile"))?);
    let file = file.replace("$(uname -m)", &stdout_of(Command::new("uname").arg("-m"))?);
    let instruction = |name: &str| {
        let found = file.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        found.with_context(|| format!("the Containerfile has no {name}"))
    };
    let location = instruction(&format!(
        "RUN tar --extract --file /tmp/{} --directory",
        built.package.archive_name()
    ))?;
    unpack(built.archive, &machine.resolve(location))?;
    let path = instruction("ENV")?.trim_start_matches("PATH=").trim_end_matches(":$PATH");
    machine.programs = machine.resolve(path);
    let (user, group) = instruction("USER")?.split_once(':').context("USER")?;
    let user = user.parse()?;
    let group = group.parse()?;
    let home = machine.resolve(instruction("WORKDIR")?);
    fs::create_dir_all(&home)?;
    std::os::unix::fs::chown(&home, Some(user), Some(group))?;
    let mut args: Vec<String> = serde_json::from_str(instruction("ENTRYPOINT")?)?;
    args.extend(serde_json::from_str::<Vec<String>>(instruction("CMD")?)?);
    machine.start_as(user, group, &home, args.iter().map(String::as_str))?;
    machine.follow_readme()?;
    machine.check_console_lists("greetings")
}
