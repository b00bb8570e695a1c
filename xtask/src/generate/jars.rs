//! Downloads and reads the published Kafka artifacts that contain the message definitions.

use super::definitions::{self, Definition};
use anyhow::{Context, Result, bail};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use zip::ZipArchive;

/// The artifacts, in the order in which their definitions are listed.
const ARTIFACTS: [&str; 7] = [
    "kafka-clients",
    "kafka-group-coordinator",
    "kafka-transaction-coordinator",
    "kafka-share-coordinator",
    "kafka-metadata",
    "kafka-raft",
    "kafka-storage",
];

/// The directories inside the artifacts that contain only message definitions.
const DIRECTORIES: [&str; 3] = ["common/message/", "common/metadata/", "message/"];

/// Downloads the artifacts into `cache` with Maven, unless they are already cached.
pub fn fetch(cache: &Path, version: &str) -> Result<PathBuf> {
    let directory = cache.join(version);
    if ARTIFACTS.iter().all(|artifact| jar(&directory, artifact, version).exists()) {
        return Ok(directory);
    }
    fs::create_dir_all(&directory)?;
    let dependencies: String = ARTIFACTS
        .iter()
        .map(|artifact| {
            format!(
                "<dependency><groupId>org.apache.kafka</groupId>\
                 <artifactId>{artifact}</artifactId><version>{version}</version></dependency>"
            )
        })
        .collect();
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion><groupId>ottla</groupId>\
         <artifactId>definitions</artifactId><version>1</version>\
         <dependencies>{dependencies}</dependencies></project>"
    );
    let project_file = directory.join("pom.xml");
    fs::write(&project_file, project)?;
    let status = Command::new("mvn")
        .args(["--batch-mode", "--quiet", "dependency:copy-dependencies"])
        .arg("-DincludeGroupIds=org.apache.kafka")
        .arg("--file")
        .arg(&project_file)
        .arg(format!("-DoutputDirectory={}", directory.display()))
        .status()
        .context(
            "cannot start mvn\nhint: install Maven, or pass a directory of jars with --jars",
        )?;
    if !status.success() {
        bail!("Maven could not fetch the artifacts of Apache Kafka {version}");
    }
    Ok(directory)
}

/// Reads every definition of the artifacts in `directory`, sorted by name within an artifact.
pub fn read_definitions(directory: &Path, version: &str) -> Result<Vec<Definition>> {
    let mut all = Vec::new();
    for artifact in ARTIFACTS {
        let path = jar(directory, artifact, version);
        let file = File::open(&path).with_context(|| format!("cannot open {}", path.display()))?;
        let mut archive =
            ZipArchive::new(file).with_context(|| format!("cannot read {}", path.display()))?;
        let mut found = Vec::new();
        for index in 0..archive.len() {
            let mut entry = archive.by_index(index)?;
            let name = entry.name()?.into_owned();
            if !name.ends_with(".json")
                || !DIRECTORIES.iter().any(|directory| name.starts_with(directory))
            {
                continue;
            }
            let mut text = String::new();
            entry.read_to_string(&mut text)?;
            found.push(definitions::from_resource(&text, artifact).context(name)?);
        }
        if found.is_empty() {
            bail!("{} contains no message definitions", path.display());
        }
        found.sort_by(|left, right| left.name.cmp(&right.name));
        all.extend(found);
    }
    Ok(all)
}

fn jar(directory: &Path, artifact: &str, version: &str) -> PathBuf {
    directory.join(format!("{artifact}-{version}.jar"))
}
