//! Installs the packages in scratch roots, and follows the instructions in the README,
//! `docs/install.md` and `docs/container.md`.

mod dpkg;
mod image;
mod machine;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use harness::TestCounts;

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
        image::run(&scratch.join("image"), &built.package.directory, &mut note);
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
    let enabled = fs::read_to_string(&settings)?
        .replace("#ottla.registry.listener", "ottla.registry.listener")
        .replace("#ottla.sql.listener", "ottla.sql.listener");
    fs::write(&settings, machine.adapt(&enabled))?;
    machine.programs = directory.join("bin");
    let mut start = Command::new(directory.join("bin/kafka-server-start.sh"));
    machine.start(start.arg(settings).current_dir(&machine.root))?;
    machine.follow_readme()?;
    machine.run_readme_query()?;
    machine.check_console_lists("greetings")
}
