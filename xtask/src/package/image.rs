//! The Containerfile for every Linux architecture, and the scripts and the compose file for its image.

use std::fs;
use std::path::Path;

use anyhow::Result;

use super::{Package, copy, write};
use crate::cross::Os;

/// Writes both files if any of the packages is for Linux.
pub fn write_files(packages: &[Package]) -> Result<()> {
    let Some(package) = packages.iter().find(|package| package.target.os == Os::Linux) else {
        return Ok(());
    };
    let directory = package.directory_name();
    for file in ["Containerfile", "docker-compose.yml"] {
        let text = package.template(file, &[("@FOLDER@", &directory)])?;
        write(&package.directory.join(file), text.as_bytes(), 0o644)?;
    }
    Ok(())
}

/// Copies the scripts that the Containerfile installs to `destination`, and makes them executable.
pub fn copy_scripts(package: &Package, destination: &Path) -> Result<()> {
    let source = package.root.join("packaging/image");
    for directory in fs::read_dir(&source)? {
        for script in fs::read_dir(directory?.path())? {
            let path = script?.path();
            copy(&path, &destination.join(path.strip_prefix(&source)?), 0o755)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cross::Target;

    #[test]
    fn each_linux_architecture_unpacks_its_own_tar() {
        let directory = tempfile::tempdir().unwrap();
        let targets = [Target::WINDOWS, Target::LINUX_X86_64, Target::LINUX_ARM64];
        let packages = targets.map(|target| Package::example(directory.path(), target));
        write_files(&packages).unwrap();
        let text = fs::read_to_string(directory.path().join("Containerfile")).unwrap();
        for (package, machine) in packages[1..].iter().zip(["x86_64", "aarch64"]) {
            let expected = format!("--file /tmp/{} ", package.archive_name());
            assert!(text.replace("$(uname -m)", machine).contains(&expected), "{text}");
        }
        assert!(!text.contains('@'), "{text}");
    }
}
