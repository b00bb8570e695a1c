//! Checks that generated content is up to date: the protocol messages, and the dependency table in
//! `ARCHITECTURE.md`.

use std::fs;
use std::path::Path;

use anyhow::Result;

use super::{Finding, arrows};
use crate::generate;

const ARCHITECTURE: &str = "ARCHITECTURE.md";
const BEGIN: &str = "<!-- arrows: written by cargo xtask docs -->\n```\n";
const END: &str = "```\n<!-- /arrows -->\n";

pub fn check(root: &Path, findings: &mut Vec<Finding>) -> Result<()> {
    let stale = |path: &str, hint: &str| Finding::new("generated", path, format!("run `{hint}`"));
    for path in generate::stale(root)? {
        findings.push(stale(&path, "cargo xtask gen --offline"));
    }
    let page = fs::read_to_string(root.join(ARCHITECTURE)).unwrap_or_default();
    if !page.is_empty() && with_dependency_table(&page).as_ref() != Some(&page) {
        findings.push(stale(ARCHITECTURE, "cargo xtask docs"));
    }
    Ok(())
}

/// Writes the dependency table into `ARCHITECTURE.md`.
pub fn write_dependency_table(root: &Path) -> Result<()> {
    let path = root.join(ARCHITECTURE);
    let page = fs::read_to_string(&path)?;
    if let Some(page) = with_dependency_table(&page) {
        fs::write(path, page)?;
    }
    Ok(())
}

fn with_dependency_table(page: &str) -> Option<String> {
    let (head, rest) = page.split_once(BEGIN)?;
    let (_, tail) = rest.split_once(END)?;
    Some(format!("{head}{BEGIN}{}{END}{tail}", arrows::table()))
}
