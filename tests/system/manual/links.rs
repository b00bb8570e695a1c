//! Checks the links between documentation pages.

use std::collections::BTreeSet;
use std::fs;

use regex::Regex;

use super::pages::{path, read};

/// Returns the pages in a directory, relative to the repository root.
fn pages(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(path(directory)).expect("the directory exists");
    let names = entries
        .map(|entry| entry.expect("the read succeeds").file_name())
        .map(|name| format!("{directory}{}", name.to_string_lossy()));
    names.filter(|name| name.ends_with(".md")).collect()
}

/// Returns a page without its code blocks.
fn prose(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// Returns the anchors that GitHub generates for a page's headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let is_kept = |character: &char| character.is_alphanumeric() || " -_".contains(*character);
    let anchor = |line: &str| {
        let title: String = line.chars().filter(is_kept).collect();
        title.trim().to_lowercase().replace(' ', "-")
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn each_link_leads_to_a_file_and_a_heading() {
    let link = Regex::new(r"\]\(([^):#\s]*)(?:#([^)]+))?\)").expect("a pattern");
    let code = Regex::new("`[^`\n]*`").expect("a pattern");
    let mut broken = Vec::new();
    let directories = ["", "bench/", "changelogs/", "docs/", "docs/adr/", "docs/connectors/"];
    for page in directories.into_iter().flat_map(pages) {
        let own = path(&page);
        for found in link.captures_iter(&code.replace_all(&prose(&read(&page)), "")) {
            let target =
                if found[1].is_empty() { own.clone() } else { own.with_file_name(&found[1]) };
            let has = |anchor: &str| {
                anchors(&fs::read_to_string(&target).unwrap_or_default()).contains(anchor)
            };
            if !target.exists() || found.get(2).is_some_and(|anchor| !has(anchor.as_str())) {
                broken.push(format!("{page}: {}", &found[0]));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_index_leads_to_each_page() {
    let index = read("docs/README.md");
    let mut missing = pages("docs/");
    missing.retain(|page| !index.contains(&page.replace("docs/", "](")));
    assert_eq!(missing, ["docs/README.md"]);
}
