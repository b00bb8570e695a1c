//! `cargo xtask test --changed`: finds the targets that the changed files can affect.

pub mod git;
mod references;
mod selection;
#[cfg(test)]
mod tests;
pub mod workspace;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use self::selection::{Reasons, Selection};
use self::workspace::{Kind, Workspace};
use super::Scope;

/// Cargo unifies features across the selected packages. Including this package gives the
/// dependencies the same features as in a full workspace build, so they are not recompiled.
const FEATURE_ANCHOR: &str = "ottla-cli";

/// Enables the feature that the system tests require, as `--workspace` does.
const SYSTEM_TESTS: &str = "--features=harness/system-tests";

/// Prints which targets the changes select and why, and returns the selection. Returns `None` if no
/// file has changed.
pub(super) fn scope(root: &Path, since: Option<&str>) -> Result<Option<Scope>> {
    let base = git::base(root, since)?;
    let files = git::changed_files(root, &base)?;
    println!("files changed since {base}: {}", files.len());
    if files.is_empty() {
        return Ok(None);
    }
    let workspace = Workspace::read(root)?;
    let references = references::read(root, &workspace, &git::rust_files(root)?)?;
    match selection::select(&workspace, &references, &files) {
        Selection::Everything { file } => {
            println!("selected all tests, because {} may affect any of them", file.display());
            Ok(Some(Scope::workspace()))
        }
        Selection::Targets(reasons) => {
            println!("selected {} of {} targets:", reasons.len(), workspace.targets.len());
            for (target, reason) in &reasons {
                println!("  {:52} {reason}", workspace.targets[*target].to_string());
            }
            Ok(Some(scope_of(root, &workspace, &reasons)))
        }
    }
}

/// Translates a selection into cargo arguments. Examples and benches are compiled but not run.
fn scope_of(root: &Path, workspace: &Workspace, reasons: &Reasons) -> Scope {
    let mut packages = BTreeSet::new();
    let mut doc_packages = BTreeSet::new();
    let mut filters = BTreeSet::new();
    let mut binaries = Vec::new();
    for target in reasons.keys().map(|index| &workspace.targets[*index]) {
        packages.insert(target.package.as_str());
        filters.insert(match target.kind {
            Kind::Lib => "--lib".to_owned(),
            kind => format!("--{}={}", kind.name(), target.name),
        });
        if target.has_tests {
            binaries.push(root.join(&target.source));
        }
        if target.has_doc_tests {
            doc_packages.insert(target.package.as_str());
        }
    }
    let mut targets = package_arguments(packages);
    targets.extend(filters);
    let doc_packages = (!doc_packages.is_empty()).then(|| package_arguments(doc_packages));
    Scope { targets, doc_packages, binaries: Some(binaries) }
}

fn package_arguments(mut packages: BTreeSet<&str>) -> Vec<String> {
    packages.insert(FEATURE_ANCHOR);
    let packages = packages.iter().map(|package| format!("--package={package}"));
    packages.chain([SYSTEM_TESTS.to_owned()]).collect()
}
