//! The Containerfile for every Linux architecture, and the compose file for its image.

use anyhow::Result;

use super::{Package, write};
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
        let text = std::fs::read_to_string(directory.path().join("Containerfile")).unwrap();
        for (package, machine) in packages[1..].iter().zip(["x86_64", "aarch64"]) {
            let expected = format!("--file /tmp/{} ", package.archive_name());
            assert!(text.replace("$(uname -m)", machine).contains(&expected), "{text}");
        }
        assert!(!text.contains('@'), "{text}");
    }
}
