//! A temporary Wine prefix. Dropping it stops its wineserver and deletes its files.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use tempfile::TempDir;

use super::toolchain::windows_cc;
use crate::commands::{self, capture};
use crate::install;

pub struct Wine {
    prefix: TempDir,
}

impl Wine {
    /// Installs Wine if it is missing, and creates a prefix that can run Rust programs.
    pub fn start(root: &Path) -> Result<Wine> {
        if !install::is_on_path("wine") || !install::is_on_path("wineserver") {
            install::debian(&["wine", "wine64"])?;
        }
        let wine = Wine { prefix: tempfile::tempdir()? };
        capture(wine.command("wine").args(["wineboot", "--init"]), "")?.success()?;
        let library = wine.prefix.path().join("drive_c/windows/system32/bcryptprimitives.dll");
        if !library.exists() {
            let mut compile = windows_cc(root)?;
            compile.arg(root.join("xtask/src/cross/process_prng.c"));
            compile.args(["-shared", "-ladvapi32", "-o"]).arg(library);
            commands::run(compile.current_dir(wine.prefix.path()))?;
        }
        Ok(wine)
    }

    /// Returns a command for `wine` or `wineserver` that affects only this prefix.
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("WINEPREFIX", self.prefix.path()).env("WINEDEBUG", "-all,err+module");
        // Otherwise Wine offers to download Mono and Gecko, and adds entries to the user's menus.
        command.env("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe=");
        command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY");
        command
    }
}

impl Drop for Wine {
    fn drop(&mut self) {
        for option in ["--kill", "--wait"] {
            // This fails when the server has already exited.
            let _ = self.command("wineserver").arg(option).status();
        }
    }
}
