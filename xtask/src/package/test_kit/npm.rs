//! The npm packages: `ottla` with the code, and a package with the binary for each platform.
//!
//! None of these names is registered on npm, so the packages must never make npm look one up. The
//! optional dependencies therefore refer to the archives next to the main archive. The platform
//! packages have no `os` and `cpu` fields, because `npm install *.tgz` would fail on the archive
//! for another architecture.

use anyhow::Result;
use serde_json::{Map, Value, json};

use super::{Files, read_source};
use crate::cross::{Os, Target};
use crate::package::Package;

/// Writes the main package, which depends on the binaries of `platforms`.
pub fn write_library(package: &Package, platforms: &[&Package]) -> Result<()> {
    let mut manifest: Value =
        serde_json::from_str(&read_source(package, "javascript/package.json")?)?;
    let mut dependencies = Map::new();
    for platform in platforms {
        let name = platform_name(platform.target);
        let archive = format!("file:{}", archive_name(&name, platform));
        dependencies.insert(name, archive.into());
    }
    manifest["version"] = package.version.as_str().into();
    manifest["optionalDependencies"] = dependencies.into();

    let mut files = common_files(package, &manifest)?;
    files.add_all(&package.root.join("packaging/test-kit/javascript/lib"), "package/lib")?;
    files.add("package/README.md", read_source(package, "javascript/README.md")?);
    files.write_tgz(&package.directory.join(archive_name("ottla", package)), package, None)
}

/// Writes the package with one platform's binary.
pub fn write_binary(package: &Package) -> Result<()> {
    let name = platform_name(package.target);
    let manifest = json!({
        "name": name,
        "version": package.version,
        "description": format!("The Ottla binary for {}.", package.target.triple()),
        "license": env!("CARGO_PKG_LICENSE"),
        // Yarn cannot execute a file inside an archive.
        "preferUnplugged": true,
    });
    let path = package.directory.join(archive_name(&name, package));
    common_files(package, &manifest)?.write_tgz(&path, package, Some("package/bin/ottla"))
}

fn common_files(package: &Package, manifest: &Value) -> Result<Files> {
    let mut files = Files::default();
    files.add("package/package.json", format!("{manifest:#}\n"));
    files.add_file(&package.root.join("LICENSE"), "package/LICENSE")?;
    Ok(files)
}

/// Returns the package name, which ends with Node.js's `process.platform` and `process.arch`.
fn platform_name(target: Target) -> String {
    let platform = if target.os == Os::Macos { "darwin" } else { target.os.name() };
    let architecture = if target.architecture == "x86_64" { "x64" } else { "arm64" };
    format!("ottla-{platform}-{architecture}")
}

fn archive_name(name: &str, package: &Package) -> String {
    format!("{name}-{}.tgz", package.version)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn the_library_depends_only_on_the_archives_next_to_it() {
        let directory = tempfile::tempdir().unwrap();
        let linux = Package::example(directory.path(), Target::LINUX_X86_64);
        let macos = Package::example(directory.path(), Target::MACOS_ARM64);
        write_library(&linux, &[&linux, &macos]).unwrap();

        let file = File::open(directory.path().join("ottla-1.2.3.tgz")).unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
        let mut entries = archive.entries().unwrap().map(Result::unwrap);
        let entry = entries.find(|entry| entry.path().unwrap().ends_with("package.json"));
        let manifest: Value = serde_json::from_reader(entry.unwrap()).unwrap();
        let expected = json!({
            "ottla-darwin-arm64": "file:ottla-darwin-arm64-1.2.3.tgz",
            "ottla-linux-x64": "file:ottla-linux-x64-1.2.3.tgz",
        });
        assert_eq!(manifest["optionalDependencies"], expected);
        assert_eq!(manifest["version"], "1.2.3");
    }
}
