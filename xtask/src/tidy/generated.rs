//! Checks that generated content is up to date: the protocol messages, and sections of pages.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

use super::Finding;
use crate::clients::catalog;
use crate::generate;

/// A generated part of a page, between two comments that contain its name.
struct Section {
    page: &'static str,
    name: &'static str,
    render: fn(&Path) -> Result<String>,
}

const SECTIONS: [Section; 1] =
    [Section { page: "docs/testing.md", name: "suites", render: catalog::table }];

impl Section {
    /// Returns the page with new content in this section, or `None` if it lacks the section.
    fn replace(&self, page: &str, content: &str) -> Option<String> {
        let begin = format!("<!-- {}: written by cargo xtask docs -->\n", self.name);
        let end = format!("<!-- /{} -->\n", self.name);
        let (head, rest) = page.split_once(&begin)?;
        let (_, tail) = rest.split_once(&end)?;
        Some(format!("{head}{begin}{content}{end}{tail}"))
    }
}

pub fn check(root: &Path, findings: &mut Vec<Finding>) -> Result<()> {
    let stale = |path: &str, hint: &str| Finding::new("generated", path, format!("run `{hint}`"));
    for path in generate::stale(root)? {
        findings.push(stale(&path, "cargo xtask gen --offline"));
    }
    for section in SECTIONS {
        let Ok(page) = fs::read_to_string(root.join(section.page)) else { continue };
        let has_section = section.replace(&page, "").is_some();
        if !has_section || section.replace(&page, &(section.render)(root)?) != Some(page) {
            findings.push(stale(section.page, "cargo xtask docs"));
        }
    }
    Ok(())
}

/// Writes the generated sections into their pages.
pub fn write_sections(root: &Path) -> Result<()> {
    for section in SECTIONS {
        let path = root.join(section.page);
        let page = section
            .replace(&fs::read_to_string(&path)?, &(section.render)(root)?)
            .with_context(|| format!("{} has no section {}", section.page, section.name))?;
        fs::write(path, page)?;
    }
    Ok(())
}
