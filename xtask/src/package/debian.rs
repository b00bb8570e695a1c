//! Builds the Debian package: `/usr/bin/ottla` with symlinks for Kafka's command names, a systemd
//! unit, `/etc/ottla` and `/var/lib/ottla`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

use super::{Package, copy, copy_all, write};
use crate::commands::stdout_of;
use crate::cross::Runner;

/// The lines that follow `log.dirs`. The installation script formats the directory.
const NO_FORMATTING: &str = "
# The package formats the directory when it is installed. If the directory is empty later, its disk is probably not
# mounted, so the node exits instead of starting a new cluster.
ottla.auto.format=false";

/// Writes the package with Debian's `dpkg-deb`.
pub fn build(package: &Package, runner: &Runner) -> Result<PathBuf> {
    let tree = package.directory.join("debian");
    copy(&package.binary, &tree.join("usr/bin/ottla"), 0o755)?;
    for name in commands(&package.root)? {
        // The binary derives the subcommand from the name it is invoked with.
        symlink("ottla", tree.join("usr/bin").join(name))?;
    }
    fs::create_dir_all(tree.join("var/lib/ottla"))?;
    let settings = with_directory(&package.settings()?, "/var/lib/ottla/data")?;
    write(&tree.join("etc/ottla/server.properties"), settings.as_bytes(), 0o644)?;
    let unit = package.template("ottla.service", &[])?;
    write(&tree.join("usr/lib/systemd/system/ottla.service"), unit.as_bytes(), 0o644)?;
    for (shell, path) in [
        ("bash", "usr/share/bash-completion/completions/ottla"),
        ("zsh", "usr/share/zsh/vendor-completions/_ottla"),
        ("fish", "usr/share/fish/vendor_completions.d/ottla.fish"),
    ] {
        write(&tree.join(path), &package.completion(runner, shell)?, 0o644)?;
    }
    let documents = tree.join("usr/share/doc/ottla");
    copy(&package.root.join("LICENSE"), &documents.join("copyright"), 0o644)?;
    copy(&package.root.join("CHANGELOG.md"), &documents.join("CHANGELOG.md"), 0o644)?;
    copy_all(&package.root.join("changelogs"), &documents.join("changelogs"))?;
    copy_all(&package.root.join("docs"), &documents)?;
    copy_all(&package.root.join("config"), &tree.join("usr/share/ottla/config"))?;
    copy_all(&package.root.join("packaging/monitoring"), &tree.join("usr/share/ottla/monitoring"))?;
    control(package, &tree)?;
    let architecture = package.target.debian_architecture();
    let path = package.directory.join(format!("ottla_{}_{architecture}.deb", package.version));
    let mut build = Command::new("dpkg-deb");
    build.args(["--root-owner-group", "-Zxz", &package.compression.option(), "--build"]);
    build.arg(&tree).arg(&path);
    stdout_of(build.env("SOURCE_DATE_EPOCH", &package.date))
        .context("cannot build the Debian package with dpkg-deb")?;
    fs::remove_dir_all(tree)?;
    Ok(path)
}

/// Returns the names of Kafka's commands: the launchers in `bin/`, without the extension.
fn commands(root: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root.join("bin"))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        names.extend(name.strip_suffix(".sh").map(str::to_owned));
    }
    names.sort();
    Ok(names)
}

/// Returns the configuration with `log.dirs` set to `directory`, which the node does not format.
fn with_directory(settings: &str, directory: &str) -> Result<String> {
    let is_key = |line: &&str| line.starts_with("log.dirs=");
    let Some(line) = settings.lines().find(is_key) else {
        bail!("the configuration has no log.dirs")
    };
    Ok(settings.replace(line, &format!("log.dirs={directory}\n{NO_FORMATTING}")))
}

fn control(package: &Package, tree: &Path) -> Result<()> {
    let size_kb = fs::metadata(&package.binary)?.len() / 1024;
    let size = size_kb.to_string();
    let glibc = package.required_glibc()?.to_string();
    let placeholders = [
        ("@VERSION@", package.version.as_str()),
        ("@ARCHITECTURE@", package.target.debian_architecture()),
        ("@SIZE_KB@", &size),
        ("@LIBC@", &glibc),
    ];
    let text = package.template("debian/control", &placeholders)?;
    write(&tree.join("DEBIAN/control"), text.as_bytes(), 0o644)?;
    write(&tree.join("DEBIAN/conffiles"), b"/etc/ottla/server.properties\n", 0o644)?;
    for script in ["postinst", "prerm", "postrm"] {
        let text = package.template(&format!("debian/{script}"), &[])?;
        write(&tree.join("DEBIAN").join(script), text.as_bytes(), 0o755)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_gets_the_directory_of_the_package() {
        let settings = with_directory("node.id=1\nlog.dirs=/tmp/a\n", "/var/lib/b").expect("a key");
        assert!(settings.starts_with("node.id=1\nlog.dirs=/var/lib/b\n"), "{settings}");
        assert!(settings.ends_with("\nottla.auto.format=false\n"), "{settings}");
        assert!(with_directory("node.id=1\n", "/var/lib/b").is_err());
    }
}
