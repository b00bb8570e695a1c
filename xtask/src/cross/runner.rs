//! Runs a target's programs on this machine.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use super::wine::Wine;
use super::{Os, Target};
use crate::install;

pub enum Runner {
    Native,
    Qemu { program: String, libraries: PathBuf },
    Wine(Wine),
}

impl Runner {
    /// Selects the runner for `target`, and installs its emulator if needed.
    pub fn install(root: &Path, target: Target) -> Result<Runner> {
        let host = Target::host()?;
        match (host.os, target.os) {
            _ if target == host => Ok(Runner::Native),
            (Os::Linux, Os::Linux) => Runner::install_qemu(target),
            (Os::Linux, Os::Windows) if host.architecture == target.architecture => {
                Ok(Runner::Wine(Wine::start(root)?))
            }
            _ => bail!(
                "programs for {} cannot run on {}\nhint: package for macOS on a Mac of that architecture, \
                 and for Linux and Windows on x86-64 Linux",
                target.triple(),
                host.triple()
            ),
        }
    }

    fn install_qemu(target: Target) -> Result<Runner> {
        let program = format!("qemu-{}-static", target.architecture);
        let libraries = PathBuf::from(format!("/usr/{}-linux-gnu", target.architecture));
        let has_library = |name: &str| libraries.join("lib").join(name).exists();
        if !(install::is_on_path(&program)
            && has_library("libc.so.6")
            && has_library("libgcc_s.so.1"))
        {
            let architecture = target.debian_architecture();
            install::debian(&[
                "qemu-user-static",
                &format!("libc6-{architecture}-cross"),
                &format!("libgcc-s1-{architecture}-cross"),
            ])?;
        }
        Ok(Runner::Qemu { program, libraries })
    }

    /// Returns a command that runs one of the target's programs.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = match self {
            Runner::Native => return Command::new(program),
            Runner::Qemu { program: qemu, libraries } => {
                let mut command = Command::new(qemu);
                command.arg("-L").arg(libraries);
                command
            }
            Runner::Wine(wine) => wine.command("wine"),
        };
        command.arg(program);
        command
    }

    /// Describes how programs run, for a report.
    pub fn description(&self) -> &'static str {
        match self {
            Runner::Native => "natively",
            Runner::Qemu { .. } => "under qemu-user",
            Runner::Wine(_) => "under Wine",
        }
    }
}
