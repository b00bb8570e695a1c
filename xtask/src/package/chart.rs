//! Builds the archive of the Helm chart, in the format of `helm package`.

use std::fs;

use anyhow::Result;

use super::Package;
use super::test_kit::files::Files;
use crate::cross::Os;

const SOURCES: &str = "packaging/helm/ottla";

/// Writes the archive if any of the packages is for Linux. The chart gets the binary's version,
/// which is also the default image tag.
pub fn write_archive(packages: &[Package]) -> Result<()> {
    let Some(package) = packages.iter().find(|package| package.target.os == Os::Linux) else {
        return Ok(());
    };
    let sources = package.root.join(SOURCES);
    let mut files = Files::default();
    files.add_all(&sources, "ottla")?;
    files.add_file(&package.root.join("LICENSE"), "ottla/LICENSE")?;
    let manifest = fs::read_to_string(sources.join("Chart.yaml"))?;
    files.add("ottla/Chart.yaml", with_version(&manifest, &package.version));
    // The name that `helm package` would choose belongs to the npm package.
    let path = package.directory.join(format!("ottla-chart-{}.tgz", package.version));
    files.write_tgz(&path, package, None)
}

fn with_version(manifest: &str, version: &str) -> String {
    let lines = manifest.lines().map(|line| match line.split_once(':') {
        Some((key @ ("version" | "appVersion"), _)) => format!("{key}: {version}\n"),
        _ => format!("{line}\n"),
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs::File;

    use super::*;
    use crate::cross::Target;

    #[test]
    fn chart_in_the_source_tree_has_the_version_of_the_workspace() {
        let manifest =
            fs::read_to_string(harness::root().join(SOURCES).join("Chart.yaml")).unwrap();
        assert_eq!(manifest, with_version(&manifest, env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn archive_has_the_templates_and_the_version_of_the_binary() {
        let directory = tempfile::tempdir().unwrap();
        write_archive(&[Package::example(directory.path(), Target::LINUX_X86_64)]).unwrap();
        let file = File::open(directory.path().join("ottla-chart-1.2.3.tgz")).unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
        let entries = archive.entries().unwrap().map(|entry| {
            let entry = entry.unwrap();
            let name = entry.path().unwrap().display().to_string();
            (name, std::io::read_to_string(entry).unwrap())
        });
        let files: BTreeMap<String, String> = entries.collect();
        assert!(files["ottla/Chart.yaml"].contains("\nversion: 1.2.3\nappVersion: 1.2.3\n"));
        assert!(files.contains_key("ottla/templates/_settings.tpl"));
    }
}
