//! Dependencies that cargo's metadata does not show: `#[path]` modules, included files, and files that tests read.
//!
//! Each of them appears in the source as a string literal with a relative path. A literal that only looks like a path
//! selects too many tests, never too few.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::workspace::{Workspace, normalize};

const EXAMPLES: &str = "/examples/";

/// A file or directory that a source file refers to.
#[derive(Debug)]
pub struct Reference {
    pub source: PathBuf,
    pub path: PathBuf,
}

/// Finds the references in these Rust files.
pub fn read(
    root: &Path,
    workspace: &Workspace,
    files: &BTreeSet<PathBuf>,
) -> Result<Vec<Reference>> {
    let mut references = Vec::new();
    for file in files {
        let text = fs::read_to_string(root.join(file))
            .with_context(|| format!("cannot read {}", file.display()))?;
        references.extend(find(workspace, file, &text));
    }
    Ok(references)
}

/// Finds the references in a file. The compiler resolves paths relative to the file's directory,
/// while a running test resolves them relative to the package's directory, so both are recorded.
pub fn find(workspace: &Workspace, source: &Path, text: &str) -> Vec<Reference> {
    let literals: Vec<&str> = text.lines().flat_map(relative_paths).collect();
    if literals.is_empty() {
        return Vec::new();
    }
    let owners = workspace.targets_containing(source);
    let packages = workspace.packages.iter().filter(|package| {
        source.starts_with(&package.directory)
            || owners.iter().any(|owner| workspace.targets[*owner].package == package.name)
    });
    let directories = packages.map(|package| package.directory.as_path()).chain(source.parent());
    let mut references = Vec::new();
    for directory in directories {
        for literal in &literals {
            let path = normalize(&directory.join(literal));
            references.push(Reference { source: source.to_owned(), path });
        }
    }
    references
}

fn relative_paths(line: &str) -> impl Iterator<Item = &str> {
    let line = line.trim_start();
    let is_module = line.starts_with("#[path");
    let code = if line.starts_with("//") { "" } else { line };
    code.split('"').skip(1).step_by(2).filter_map(move |literal| {
        let literal = literal.trim_start_matches('/');
        // A format string may name any file in the directory before its first placeholder.
        let literal = match literal.split_once('{') {
            Some((prefix, _)) => prefix.rsplit_once('/')?.0,
            None => literal.strip_suffix("/mod.rs").unwrap_or(literal),
        };
        // An example included as a module also pulls in the modules in its directory.
        let literal = match literal.find(EXAMPLES) {
            Some(start) if is_module => &literal[..start + EXAMPLES.len()],
            _ => literal,
        };
        let has_name = literal.contains(char::is_alphanumeric);
        (has_name && (is_module || literal.starts_with("../"))).then_some(literal)
    })
}
