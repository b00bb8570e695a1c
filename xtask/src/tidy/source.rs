//! The files in the work tree, and which of their lines are test code.

use anyhow::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Directories that contain no project sources.
const SKIPPED: [&str; 6] =
    ["target", ".git", "node_modules", "__pycache__", ".cache", "ottla-data"];

/// Larger files are treated as data and skipped.
const TEXT_BYTES_MAX: u64 = 2 << 20;

/// A text file.
pub struct File {
    /// Relative to the root, with `/` as the separator.
    pub path: String,
    pub text: String,
    /// Whether the whole file is test code.
    pub is_test: bool,
}

/// All text files, and the number of entries in each directory.
pub struct Tree {
    pub files: Vec<File>,
    pub directories: BTreeMap<String, usize>,
}

impl File {
    pub fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or(&self.path)
    }

    /// Returns the text before the file's trailing test module.
    pub fn production(&self) -> &str {
        if self.is_test {
            return "";
        }
        match self.text.find("#[cfg(test)]\nmod tests {") {
            Some(index) => &self.text[..index],
            None => &self.text,
        }
    }

    /// Returns the file's test code.
    pub fn tests(&self) -> &str {
        &self.text[self.production().len()..]
    }

    /// Returns the product or simulation crate that the file belongs to, without `ottla-`.
    pub fn crate_name(&self) -> Option<String> {
        let mut directories = self.path.split('/');
        match (directories.next()?, directories.next()?) {
            ("crates", name) => Some(name.to_owned()),
            ("connectors", "builtin") => Some("connectors".to_owned()),
            ("connectors", name) => Some(format!("connectors-{name}")),
            ("tests", name) if name.starts_with("sim-") || name == "sql-generator" => {
                Some(name.to_owned())
            }
            _ => None,
        }
    }
}

impl Tree {
    pub fn read(root: &Path) -> Result<Tree> {
        let mut tree = Tree { files: Vec::new(), directories: BTreeMap::new() };
        tree.walk(root, "")?;
        tree.mark_tests();
        Ok(tree)
    }

    /// Returns all Rust files except generated files.
    pub fn rust(&self) -> impl Iterator<Item = &File> {
        self.files.iter().filter(|file| file.is_rust() && !is_generated(&file.path))
    }

    fn walk(&mut self, directory: &Path, path: &str) -> Result<()> {
        let mut entries = 0;
        for entry in fs::read_dir(directory)
            .with_context(|| format!("cannot read {}", directory.display()))?
        {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if SKIPPED.contains(&name.as_str()) {
                continue;
            }
            entries += 1;
            let child = if path.is_empty() { name } else { format!("{path}/{name}") };
            let kind = entry.file_type()?;
            if kind.is_dir() {
                self.walk(&entry.path(), &child)?;
            } else if kind.is_file()
                && entry.metadata()?.len() <= TEXT_BYTES_MAX
                && let Ok(text) = fs::read_to_string(entry.path())
            {
                self.files.push(File { is_test: is_test_path(&child), path: child, text });
            }
        }
        self.directories.insert(path.to_owned(), entries);
        Ok(())
    }

    /// Marks modules declared under `#[cfg(test)]`, and their submodules, as test code.
    fn mark_tests(&mut self) {
        let mut modules = BTreeSet::new();
        for file in self.files.iter().filter(|file| file.is_rust()) {
            let directory = module_directory(&file.path);
            for (line, next) in file.text.lines().zip(file.text.lines().skip(1)) {
                let declared = next.trim_start_matches("pub(crate) ").strip_prefix("mod ");
                if line == "#[cfg(test)]"
                    && let Some(module) = declared.and_then(|rest| rest.strip_suffix(';'))
                {
                    modules.insert(format!("{directory}/{module}"));
                }
            }
        }
        for file in &mut self.files {
            let path = file.path.trim_end_matches(".rs");
            file.is_test |= modules
                .iter()
                .any(|module| path == module || path.starts_with(&format!("{module}/")));
        }
    }
}

/// Returns the directory that contains a file's submodules.
fn module_directory(path: &str) -> String {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    match name {
        "lib.rs" | "main.rs" | "mod.rs" => directory.to_owned(),
        _ => path.trim_end_matches(".rs").to_owned(),
    }
}

fn is_test_path(path: &str) -> bool {
    let directories = ["/tests/", "/benches/"];
    // The packages under `tests` are programs, so their `src` is checked as production code.
    path.starts_with("tests/") && !path.contains("/src/")
        || directories.iter().any(|directory| path.contains(directory))
        || path.ends_with("/tests.rs")
}

/// Returns whether `cargo xtask gen` writes this file.
pub fn is_generated(path: &str) -> bool {
    path.starts_with("crates/wire/src/messages/")
        || path.starts_with("crates/wire/tests/messages/table")
}
