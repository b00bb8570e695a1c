//! The rules that map changed files to the targets they can affect. This module reads no files.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use super::references::Reference;
use super::workspace::{Kind, Workspace};

/// Files that configure the build of every package.
const BUILD_FILES: [&str; 5] =
    ["Cargo.toml", "Cargo.lock", "rust-toolchain.toml", "clippy.toml", ".cargo"];

/// The package whose tests check every file in the work tree.
const TIDY: &str = "xtask";

/// Paths outside the packages, with the names of the targets that read them through a computed
/// path. [`Reference`]s cover the readers that spell the path out. An empty list means that there
/// are no other readers.
pub const READERS: [(&str, &[&str]); 23] = [
    ("docs", &["system", "ottla-judges", "ottla-bench"]),
    ("README.md", &["system"]),
    ("ARCHITECTURE.md", &["system"]),
    ("CHANGELOG.md", &["system"]),
    ("changelogs", &["system"]),
    ("CONTRIBUTING.md", &["system"]),
    ("SECURITY.md", &["system"]),
    ("LICENSE", &["system"]),
    ("bin", &["system"]),
    ("config", &["system"]),
    ("packaging", &["system"]),
    ("bench", &["system", "ottla-bench", "bench"]),
    ("tests/conformance", &["harness", "ottla-judges", "judges"]),
    ("tests/golden/streams", &["cases"]),
    ("tests/skipped-in-ci.txt", &[]),
    ("fuzz", &[]),
    (".ci", &[]),
    (".github", &[]),
    (".gitignore", &[]),
    (".gitattributes", &[]),
    ("deny.toml", &[]),
    ("ruff.toml", &[]),
    ("rustfmt.toml", &[]),
];

/// The first reason for each selected target, by its index in [`Workspace::targets`].
pub type Reasons = BTreeMap<usize, String>;

#[derive(Debug)]
pub enum Selection {
    /// The file affects every package, or its users are unknown.
    Everything {
        file: PathBuf,
    },
    Targets(Reasons),
}

/// Selects the targets that the changed files can affect.
pub fn select(
    workspace: &Workspace,
    references: &[Reference],
    files: &BTreeSet<PathBuf>,
) -> Selection {
    let mut selector = Selector { workspace, references, reasons: Reasons::new() };
    for file in files {
        let affects_build = BUILD_FILES.iter().any(|path| file.starts_with(path));
        if affects_build || !selector.add_change(file) {
            return Selection::Everything { file: file.clone() };
        }
    }
    let tidy = workspace.targets_where(|target| target.package == TIDY);
    selector.add(&tidy, "checks every file");
    Selection::Targets(selector.reasons)
}

struct Selector<'a> {
    workspace: &'a Workspace,
    references: &'a [Reference],
    reasons: Reasons,
}

impl Selector<'_> {
    /// Selects the users of a file, and of the source files that refer to it. Returns false if no user is known.
    fn add_change(&mut self, changed: &Path) -> bool {
        let is_test_input = self.is_test_input(changed);
        let references = self.references;
        let mut is_known = false;
        let mut seen = BTreeSet::from([changed]);
        let mut pending = VecDeque::from([changed]);
        while let Some(file) = pending.pop_front() {
            let reason = if file == changed {
                format!("{} changed", changed.display())
            } else {
                format!("{} uses {}", file.display(), changed.display())
            };
            let only_tests = is_test_input || self.is_test_input(file);
            is_known |= self.add_owners(file, only_tests, &reason);
            for reference in references.iter().filter(|reference| file.starts_with(&reference.path))
            {
                if seen.insert(&reference.source) {
                    pending.push_back(&reference.source);
                }
            }
        }
        if self.workspace.package_containing(changed).is_none()
            && let Some((_, names)) = READERS.iter().find(|(path, _)| changed.starts_with(path))
        {
            let readers = self.workspace.targets_where(|target| names.contains(&&*target.name));
            self.add(&readers, &format!("may read {}", changed.display()));
            is_known = true;
        }
        is_known
    }

    /// Returns true for a file that, by the project's conventions, is not part of a library or a program.
    fn is_test_input(&self, file: &Path) -> bool {
        let package = self.workspace.package_containing(file);
        let directory = package.map_or(Path::new(""), |package| &package.directory);
        let path = file.strip_prefix(directory).unwrap_or(file);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        ["docs", "examples", "benches"].iter().any(|directory| path.starts_with(directory))
            || path.iter().any(|part| part == "tests" || part == "tests.rs")
            || name.ends_with("_tests.rs")
    }

    /// Selects the targets that contain the file, and those built from them. Returns false if there
    /// are none.
    fn add_owners(&mut self, file: &Path, only_tests: bool, reason: &str) -> bool {
        let workspace = self.workspace;
        let owners = workspace.targets_containing(file);
        if owners.is_empty() {
            let Some(package) = workspace.package_containing(file) else { return false };
            self.add_package(&package.name, reason);
            if !only_tests {
                self.add_dependents(&package.name);
            }
            return true;
        }
        self.add(&owners, reason);
        if !only_tests {
            for target in owners.iter().map(|owner| &workspace.targets[*owner]) {
                // A package's integration tests run its programs.
                if matches!(target.kind, Kind::Lib | Kind::Bin) {
                    self.add_package(&target.package, reason);
                }
                if target.kind == Kind::Lib {
                    self.add_dependents(&target.package);
                }
            }
        }
        true
    }

    /// Selects the packages that depend on a library. A dev-dependency does not change the dependent's own library, so
    /// the search ends there.
    fn add_dependents(&mut self, library: &String) {
        let workspace = self.workspace;
        let mut seen = BTreeSet::from([library]);
        let mut pending = VecDeque::from([library]);
        while let Some(changed) = pending.pop_front() {
            for package in &workspace.packages {
                if package.dependencies.contains(changed) {
                    self.add_package(&package.name, &format!("depends on {changed}"));
                    if seen.insert(&package.name) {
                        pending.push_back(&package.name);
                    }
                } else if package.dev_dependencies.contains(changed) {
                    self.add_package(&package.name, &format!("its tests depend on {changed}"));
                }
            }
        }
    }

    fn add_package(&mut self, package: &str, reason: &str) {
        let targets = self.workspace.targets_where(|target| target.package == package);
        self.add(&targets, reason);
    }

    fn add(&mut self, targets: &[usize], reason: &str) {
        for target in targets {
            self.reasons.entry(*target).or_insert_with(|| reason.to_owned());
        }
    }
}
