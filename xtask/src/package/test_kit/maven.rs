//! The Maven artifacts: the JUnit extension's jar and POM, and a jar with a classifier for each
//! platform's binary.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow};

use super::{Binary, Files, VERSION_PLACEHOLDER, read_source};
use crate::commands;
use crate::cross::{Os, Target};
use crate::package::{Package, copy, copy_all, write};

/// Compiles the extension in a temporary directory, and writes its jar and POM.
pub fn write_library(package: &Package) -> Result<()> {
    let build = tempfile::tempdir()?;
    let project = build.path();
    let pom = read_source(package, "java/pom.xml")?.replace(
        &format!("<version>{VERSION_PLACEHOLDER}</version>"),
        &format!("<version>{}</version>", package.version),
    );
    write(&project.join("pom.xml"), pom.as_bytes(), 0o644)?;
    copy_all(&package.root.join("packaging/test-kit/java/src"), &project.join("src"))?;
    let license = project.join("src/main/resources/META-INF/LICENSE");
    copy(&package.root.join("LICENSE"), &license, 0o644)?;

    let mut maven = Command::new("mvn");
    maven.args(["--batch-mode", "--quiet", "package"]).current_dir(project);
    maven.arg(format!("-Dproject.build.outputTimestamp={}", package.date));
    commands::run(&mut maven).map_err(|error| {
        anyhow!(
            "cannot build the JUnit extension: {error:#}\n\
             hint: Maven needs JDK 25 or later and access to Maven Central; \
             `--only server` skips the test kit"
        )
    })?;
    let jar = project.join(format!("target/ottla-junit-{}.jar", package.version));
    copy(&jar, &artifact(package, ".jar"), 0o644)?;
    write(&artifact(package, ".pom"), pom.as_bytes(), 0o644)
}

/// Writes the jar with one platform's binary. The checksum names the directory that the extension
/// unpacks the binary into.
pub fn write_binary(package: &Package, binary: &Binary) -> Result<()> {
    let classifier = classifier(package.target);
    let name = format!("ottla/bin/{classifier}/ottla");
    let mut files = Files::default();
    files.add("META-INF/MANIFEST.MF", "Manifest-Version: 1.0\r\n\r\n");
    files.add_file(&package.root.join("LICENSE"), "META-INF/LICENSE")?;
    files.add(&format!("{name}.sha256"), binary.sha256.as_str());
    files.write_zip(&artifact(package, &format!("-{classifier}.jar")), Some((&name, binary)))
}

/// Returns the platform's name in the convention of os-maven-plugin.
fn classifier(target: Target) -> String {
    let os = if target.os == Os::Macos { "osx" } else { target.os.name() };
    format!("{os}-{}", target.architecture.replace("aarch64", "aarch_64"))
}

fn artifact(package: &Package, suffix: &str) -> PathBuf {
    package.directory.join(format!("ottla-junit-{}{suffix}", package.version))
}
