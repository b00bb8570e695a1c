//! `cargo xtask tidy`: checks rules whose violations would otherwise go unnoticed.
//!
//! The rules cover crate dependencies, purity, generated files, documented paths and forbidden
//! patterns. Each finding is printed as one line with the rule, the location and the problem. Sizes
//! and naming are left to code review.

mod arrows;
pub mod generated;
mod launchers;
mod paths;
mod purity;
mod source;
#[cfg(test)]
mod tests;
mod text;

use anyhow::{Result, bail};
use std::fmt;
use std::path::Path;

use source::Tree;

/// A rule violation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    rule: &'static str,
    location: String,
    detail: String,
}

impl Finding {
    fn new(rule: &'static str, location: impl Into<String>, detail: impl Into<String>) -> Finding {
        Finding { rule, location: location.into(), detail: detail.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}: {}", self.rule, self.location, self.detail)
    }
}

/// Checks the work tree at `root` and fails if anything is found.
pub fn run(root: &Path) -> Result<()> {
    let findings = check(root)?;
    for finding in &findings {
        println!("{finding}");
    }
    if !findings.is_empty() {
        bail!("found {} tidy violations", findings.len());
    }
    println!("tidy");
    Ok(())
}

/// Returns all violations in the work tree.
pub fn check(root: &Path) -> Result<Vec<Finding>> {
    let tree = Tree::read(root)?;
    let mut findings = Vec::new();
    arrows::check(&tree, &mut findings);
    paths::check(&tree, &mut findings);
    purity::check(&tree, &mut findings);
    text::check(&tree, &mut findings);
    launchers::check(root, &mut findings)?;
    generated::check(root, &mut findings)?;
    findings.sort();
    findings.dedup();
    Ok(findings)
}
