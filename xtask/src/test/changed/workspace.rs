//! The workspace's packages and targets. Paths are relative to its root.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

#[derive(Debug, Default)]
pub struct Workspace {
    pub packages: Vec<Package>,
    pub targets: Vec<Target>,
}

#[derive(Debug)]
pub struct Package {
    pub name: String,
    pub directory: PathBuf,
    /// Normal and build dependencies.
    pub dependencies: Vec<String>,
    pub dev_dependencies: Vec<String>,
}

#[derive(Debug)]
pub struct Target {
    pub package: String,
    pub kind: Kind,
    pub name: String,
    /// The root source file.
    pub source: PathBuf,
    pub has_tests: bool,
    pub has_doc_tests: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Lib,
    Bin,
    Test,
    Example,
    Bench,
}

impl Workspace {
    pub fn read(root: &Path) -> Result<Workspace> {
        let mut command = harness::cargo(root, &["metadata", "--no-deps", "--format-version=1"]);
        let output = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
        ensure!(output.status.success(), "cargo metadata failed\nhint: correct the manifest");
        let metadata: Metadata =
            serde_json::from_slice(&output.stdout).context("cannot parse cargo's metadata")?;
        let mut workspace = Workspace::default();
        for package in metadata.packages {
            workspace.add(&metadata.workspace_root, package)?;
        }
        Ok(workspace)
    }

    fn add(&mut self, root: &Path, package: PackageMetadata) -> Result<()> {
        for target in package.targets {
            let kind = match target.kind.first().map(String::as_str) {
                Some("custom-build") => continue,
                Some("bin") => Kind::Bin,
                Some("test") => Kind::Test,
                Some("example") => Kind::Example,
                Some("bench") => Kind::Bench,
                _ => Kind::Lib,
            };
            self.targets.push(Target {
                package: package.name.clone(),
                kind,
                name: target.name,
                source: target.src_path.strip_prefix(root)?.to_owned(),
                has_tests: target.test,
                has_doc_tests: target.doctest,
            });
        }
        let names = |is_dev: bool| {
            let dependencies = package.dependencies.iter();
            dependencies
                .filter(|dependency| (dependency.kind.as_deref() == Some("dev")) == is_dev)
                .map(|dependency| dependency.name.clone())
                .collect()
        };
        let directory =
            package.manifest_path.parent().unwrap_or(root).strip_prefix(root)?.to_owned();
        self.packages.push(Package {
            dependencies: names(false),
            dev_dependencies: names(true),
            name: package.name,
            directory,
        });
        Ok(())
    }

    /// Returns the package whose directory contains the file.
    pub fn package_containing(&self, file: &Path) -> Option<&Package> {
        let packages = self.packages.iter().filter(|package| file.starts_with(&package.directory));
        packages.max_by_key(|package| package.directory.components().count())
    }

    /// Returns the indexes of the targets that match.
    pub fn targets_where(&self, matches: impl Fn(&Target) -> bool) -> Vec<usize> {
        (0..self.targets.len()).filter(|index| matches(&self.targets[*index])).collect()
    }

    /// Returns the indexes of the targets that the file belongs to, according to its location.
    pub fn targets_containing(&self, file: &Path) -> Vec<usize> {
        let owners = self.targets_where(|target| target.contains(file));
        let is_rust = file.extension().is_some_and(|extension| extension == "rs");
        if owners.is_empty() && is_rust {
            // A file that is not a target itself may be a module of any target in its directory.
            return self
                .targets_where(|target| normalize(&target.source).parent() == file.parent());
        }
        owners
    }
}

impl Target {
    fn contains(&self, file: &Path) -> bool {
        let source = normalize(&self.source);
        let owns_directory = source.ends_with("main.rs") || source.ends_with("lib.rs");
        let modules =
            if owns_directory { source.with_file_name("") } else { source.with_extension("") };
        file == source || file.starts_with(modules)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.package, self.kind.name())?;
        if self.kind != Kind::Lib {
            write!(formatter, " {}", self.name)?;
        }
        Ok(())
    }
}

impl Kind {
    /// Returns the name of cargo's option for this kind.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Lib => "lib",
            Kind::Bin => "bin",
            Kind::Test => "test",
            Kind::Example => "example",
            Kind::Bench => "bench",
        }
    }
}

/// Resolves each `..` without reading the file system.
pub fn normalize(path: &Path) -> PathBuf {
    let mut normalized = PathBuf::new();
    for part in path {
        if part == ".." && normalized.file_name().is_some() {
            normalized.pop();
        } else {
            normalized.push(part);
        }
    }
    normalized
}

#[derive(Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<PackageMetadata>,
}

#[derive(Deserialize)]
struct PackageMetadata {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<DependencyMetadata>,
    targets: Vec<TargetMetadata>,
}

#[derive(Deserialize)]
struct DependencyMetadata {
    name: String,
    kind: Option<String>,
}

#[derive(Deserialize)]
struct TargetMetadata {
    name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
    doctest: bool,
}
