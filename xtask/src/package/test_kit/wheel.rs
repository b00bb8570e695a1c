//! The Python wheel for one platform, in the binary distribution format of PEP 427.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;

use super::{Binary, Files, read_source, sha256};
use crate::cross::{GLIBC_BASELINE, Target};
use crate::package::Package;

const BINARY_NAME: &str = "ottla/bin/ottla";

#[derive(Deserialize)]
struct PyProject {
    project: Project,
}

/// The `project` table. An unknown field is an error, because the wheel would omit it.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Project {
    name: String,
    #[serde(rename = "version")]
    _placeholder_version: String,
    description: String,
    readme: String,
    license: String,
    requires_python: String,
    classifiers: Vec<String>,
    entry_points: BTreeMap<String, BTreeMap<String, String>>,
}

pub fn write(package: &Package, binary: &Binary) -> Result<()> {
    let PyProject { project } = toml::from_str(&read_source(package, "python/pyproject.toml")?)?;
    let distribution = format!("{}-{}", project.name, package.version);
    let info = format!("{distribution}.dist-info");
    let tag = format!("py3-none-{}", platform_tag(package)?);

    let mut files = Files::default();
    files.add_all(&package.root.join("packaging/test-kit/python/src/ottla"), "ottla")?;
    files.add_file(&package.root.join("LICENSE"), &format!("{info}/licenses/LICENSE"))?;
    files.add(&format!("{info}/METADATA"), metadata(package, &project)?);
    files.add(&format!("{info}/entry_points.txt"), entry_points(&project)?);
    files.add(
        &format!("{info}/WHEEL"),
        format!("Wheel-Version: 1.0\nGenerator: ottla-xtask\nRoot-Is-Purelib: false\nTag: {tag}\n"),
    );
    let record_name = format!("{info}/RECORD");
    files.add(&record_name, record(&files, binary, &record_name)?);
    let path = package.directory.join(format!("{distribution}-{tag}.whl"));
    files.write_zip(&path, Some((BINARY_NAME, binary)))
}

/// Returns the tag of the oldest system that can run the binary.
fn platform_tag(package: &Package) -> Result<String> {
    Ok(match package.target {
        // These versions are rustc's default deployment targets.
        Target::MACOS_ARM64 => "macosx_11_0_arm64".to_owned(),
        Target::MACOS_X86_64 => "macosx_10_12_x86_64".to_owned(),
        target => {
            let glibc = package.required_glibc()?.max(GLIBC_BASELINE);
            format!("manylinux_{}_{}_{}", glibc.major, glibc.minor, target.architecture)
        }
    })
}

fn metadata(package: &Package, project: &Project) -> Result<String> {
    let mut text = String::from("Metadata-Version: 2.4\n");
    writeln!(text, "Name: {}", project.name)?;
    writeln!(text, "Version: {}", package.version)?;
    writeln!(text, "Summary: {}", project.description)?;
    writeln!(text, "License-Expression: {}", project.license)?;
    writeln!(text, "License-File: LICENSE")?;
    writeln!(text, "Requires-Python: {}", project.requires_python)?;
    for classifier in &project.classifiers {
        writeln!(text, "Classifier: {classifier}")?;
    }
    writeln!(text, "Description-Content-Type: text/markdown\n")?;
    Ok(text + &read_source(package, &format!("python/{}", project.readme))?)
}

fn entry_points(project: &Project) -> Result<String> {
    let mut text = String::new();
    for (group, entries) in &project.entry_points {
        writeln!(text, "[{group}]")?;
        for (name, object) in entries {
            writeln!(text, "{name} = {object}")?;
        }
    }
    Ok(text)
}

/// Returns the list of all files in the wheel, with their checksums and sizes.
fn record(files: &Files, binary: &Binary, record_name: &str) -> Result<String> {
    let mut text = record_line(BINARY_NAME, &binary.sha256, binary.size_bytes)?;
    let scratch = tempfile::NamedTempFile::new()?;
    for (name, content) in files.iter() {
        fs::write(&scratch, content)?;
        text += &record_line(name, &sha256(scratch.path())?, content.len() as u64)?;
    }
    writeln!(text, "{record_name},,")?;
    Ok(text)
}

fn record_line(name: &str, sha256_hex: &str, size_bytes: u64) -> Result<String> {
    let digest = (0..sha256_hex.len())
        .step_by(2)
        .map(|index| u8::from_str_radix(&sha256_hex[index..index + 2], 16))
        .collect::<Result<Vec<u8>, _>>()?;
    Ok(format!("{name},sha256={},{size_bytes}\n", URL_SAFE_NO_PAD.encode(digest)))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io;

    use super::*;

    #[test]
    fn a_macos_wheel_has_an_executable_binary_with_its_checksum() {
        let directory = tempfile::tempdir().unwrap();
        let package = Package::example(directory.path(), Target::MACOS_ARM64);
        fs::write(&package.binary, "abc").unwrap();
        write(&package, &Binary::compress(&package).unwrap()).unwrap();

        let path = directory.path().join("ottla-1.2.3-py3-none-macosx_11_0_arm64.whl");
        let mut wheel = zip::ZipArchive::new(File::open(path).unwrap()).unwrap();
        assert_eq!(wheel.by_name(BINARY_NAME).unwrap().unix_mode(), Some(0o100_755));
        let record = wheel.by_name("ottla-1.2.3.dist-info/RECORD").unwrap();
        let record = io::read_to_string(record).unwrap();
        let expected = "ottla/bin/ottla,sha256=ungWv48Bz-pBQUDeXa4iI7ADYaOWF3qctBD_YfIAFa0,3\n";
        assert!(record.starts_with(expected), "{record}");
        assert_eq!(record.lines().count(), wheel.len());
    }
}
