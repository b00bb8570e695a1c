//! The tar: binary, launchers, configuration, completions, manual, dashboard and alert rules in one folder.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use super::{Package, copy, copy_all, write};

/// Writes the tar, the Containerfile that takes it in, and the compose file for that image.
pub fn build(package: &Package) -> Result<PathBuf> {
    let name = format!("ottla-{}", package.version);
    let folder = package.folder.join(&name);
    copy(&package.binary, &folder.join("bin/ottla"), 0o755)?;
    for (from, mode) in [("bin", 0o755), ("config", 0o644)] {
        for entry in fs::read_dir(package.root.join(from))? {
            let path = entry?.path();
            if path.is_file() {
                copy(&path, &folder.join(from).join(path.file_name().unwrap_or_default()), mode)?;
            }
        }
    }
    write(&folder.join("config/server.properties"), package.settings()?.as_bytes(), 0o644)?;
    copy_all(&package.root.join("docs"), &folder.join("docs"))?;
    copy_all(&package.root.join("packaging/monitoring"), &folder.join("monitoring"))?;
    copy(&package.root.join("packaging/ottla.service"), &folder.join("ottla.service"), 0o644)?;
    for shell in ["bash", "zsh", "fish"] {
        let path = folder.join("completions").join(format!("ottla.{shell}"));
        write(&path, &package.completion(shell)?, 0o644)?;
    }
    for file in ["LICENSE", "README.md", "CHANGELOG.md", "ARCHITECTURE.md", "CONTRIBUTING.md"] {
        copy(&package.root.join(file), &folder.join(file), 0o644)?;
    }
    let archive = format!("{name}-linux-{}.tar.gz", std::env::consts::ARCH);
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg(format!("--mtime=@{}", package.date)).args(["--file", &archive, &name]);
    ensure!(tar.current_dir(&package.folder).status()?.success(), "tar failed");
    let marks = [("@ARCHIVE@", archive.as_str()), ("@FOLDER@", &name)];
    for file in ["Containerfile", "docker-compose.yml"] {
        write(&package.folder.join(file), package.template(file, &marks)?.as_bytes(), 0o644)?;
    }
    fs::remove_dir_all(folder)?;
    Ok(package.folder.join(archive))
}
