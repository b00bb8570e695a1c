//! The Containerfile, with one stage for each Linux tar, and the compose file for its image.

use anyhow::Result;

use super::{Package, write};
use crate::cross::Os;

/// Writes both files, unless none of the packages is for Linux.
pub fn write_files(packages: &[Package]) -> Result<()> {
    let linux: Vec<&Package> =
        packages.iter().filter(|package| package.target.os == Os::Linux).collect();
    let Some(first) = linux.first() else { return Ok(()) };
    let stages: Vec<String> = linux.iter().map(|package| stage(package)).collect();
    let stages = stages.join("\n\n");
    let folder = first.folder_name();
    let marks = [("@STAGES@", stages.as_str()), ("@FOLDER@", &folder)];
    for file in ["Containerfile", "docker-compose.yml"] {
        write(&first.folder.join(file), first.template(file, &marks)?.as_bytes(), 0o644)?;
    }
    Ok(())
}

fn stage(package: &Package) -> String {
    let architecture = package.target.debian_architecture();
    format!("FROM debian:13-slim AS ottla-{architecture}\nADD {} /opt/", package.archive_name())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cross::Target;

    #[test]
    fn each_linux_architecture_has_a_stage_with_its_own_tar() {
        let folder = tempfile::tempdir().unwrap();
        let targets = [Target::WINDOWS, Target::LINUX_X86_64, Target::LINUX_ARM64];
        write_files(&targets.map(|target| Package::example(folder.path(), target))).unwrap();
        let text = std::fs::read_to_string(folder.path().join("Containerfile")).unwrap();
        assert!(
            text.contains("AS ottla-amd64\nADD ottla-1.2.3-linux-x86_64.tar.gz /opt/"),
            "{text}"
        );
        assert!(
            text.contains("AS ottla-arm64\nADD ottla-1.2.3-linux-aarch64.tar.gz /opt/"),
            "{text}"
        );
        assert!(text.contains("FROM ottla-${TARGETARCH}\n"), "{text}");
        assert!(!text.contains("windows") && !text.contains('@'), "{text}");
    }
}
