//! Builds the tarball: the binary, launchers, configuration, completions, manual, dashboard and
//! alert rules in one directory. On Linux, it also holds the scripts of the container image.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::{DOCUMENTS, Package, copy, copy_all, image, write};
use crate::commands;
use crate::cross::{Os, Runner};

/// Writes the tarball and returns its path.
pub fn build(package: &Package, runner: &Runner) -> Result<PathBuf> {
    let name = package.directory_name();
    let directory = package.directory.join(&name);
    copy(&package.binary, &directory.join("bin/ottla"), 0o755)?;
    for (from, mode) in [("bin", 0o755), ("config", 0o644)] {
        for entry in fs::read_dir(package.root.join(from))? {
            let path = entry?.path();
            if path.is_file() {
                copy(
                    &path,
                    &directory.join(from).join(path.file_name().unwrap_or_default()),
                    mode,
                )?;
            }
        }
    }
    write(&directory.join("config/server.properties"), package.settings()?.as_bytes(), 0o644)?;
    copy_all(&package.root.join("docs"), &directory.join("docs"))?;
    copy_all(&package.root.join("changelogs"), &directory.join("changelogs"))?;
    copy_all(&package.root.join("packaging/monitoring"), &directory.join("monitoring"))?;
    if package.target.os == Os::Linux {
        copy(
            &package.root.join("packaging/ottla.service"),
            &directory.join("ottla.service"),
            0o644,
        )?;
        image::copy_scripts(package, &directory.join("image"))?;
    }
    for shell in ["bash", "zsh", "fish"] {
        let path = directory.join("completions").join(format!("ottla.{shell}"));
        write(&path, &package.completion(runner, shell)?, 0o644)?;
    }
    for file in DOCUMENTS {
        copy(&package.root.join(file), &directory.join(file), 0o644)?;
    }
    let archive = package.archive_name();
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--numeric-owner"]);
    if cfg!(target_os = "macos") {
        // BSD tar has no options for a fixed order or time.
        tar.args(["--uid", "0", "--gid", "0", "--no-xattrs"]).env("COPYFILE_DISABLE", "1");
    } else {
        tar.args(["--sort=name", "--owner=0", "--group=0"])
            .arg(format!("--mtime=@{}", package.date));
    }
    commands::run(tar.args(["--file", &archive, &name]).current_dir(&package.directory))?;
    fs::remove_dir_all(directory)?;
    Ok(package.directory.join(archive))
}
