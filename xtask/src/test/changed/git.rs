//! Lists of files from git. Paths are relative to the root of the work tree.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Returns the revision to compare with: `since`, or the merge base with the upstream branch, or `HEAD`.
pub fn base(root: &Path, since: Option<&str>) -> Result<String> {
    if let Some(revision) = since {
        git(
            root,
            &["rev-parse", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")],
        )
        .with_context(|| {
            format!("cannot find {revision}\nhint: give --since a commit, a branch or a tag")
        })?;
        return Ok(revision.to_owned());
    }
    let merge_base = git(root, &["merge-base", "HEAD", "@{upstream}"]);
    Ok(merge_base.map_or_else(|_| "HEAD".to_owned(), |commit| commit.trim().to_owned()))
}

/// Returns whether `revision` exists and is `HEAD` or one of its ancestors.
pub fn is_ancestor(root: &Path, revision: &str) -> bool {
    git(root, &["merge-base", "--is-ancestor", "--end-of-options", revision, "HEAD"]).is_ok()
}

/// Returns the untracked files and the files that differ from `base`. A renamed file appears under both names.
pub fn changed_files(root: &Path, base: &str) -> Result<BTreeSet<PathBuf>> {
    let mut files = paths(root, &["diff", "-z", "--name-only", "--no-renames", base, "--"])?;
    files.extend(paths(root, &["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(files)
}

/// Returns the Rust files that exist in the work tree and are not ignored.
pub fn rust_files(root: &Path) -> Result<BTreeSet<PathBuf>> {
    let arguments = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.rs"];
    let mut files = paths(root, &arguments)?;
    files.retain(|file| root.join(file).is_file());
    Ok(files)
}

fn paths(root: &Path, arguments: &[&str]) -> Result<BTreeSet<PathBuf>> {
    Ok(git(root, arguments)?.split_terminator('\0').map(PathBuf::from).collect())
}

fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new("git")
        .args(arguments)
        .current_dir(root)
        .output()
        .context("cannot run git\nhint: --changed needs git and a clone")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git {} failed: {}", arguments.join(" "), errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
