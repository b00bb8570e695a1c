//! Renders the list of suites in `docs/testing.md`.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::suites;

/// Each line has a prefix of suite names, a location and a description. A suite belongs to the
/// first line that matches.
const CATALOG: &str = include_str!("catalog.txt");

/// Returns the location of a suite's sources.
#[cfg(test)]
pub fn location(suite: &str) -> Option<&'static str> {
    CATALOG.lines().find_map(|line| {
        let mut fields = line.split(' ');
        fields.next().filter(|prefix| suite.starts_with(prefix)).and(fields.next())
    })
}

/// Returns a Markdown table. Fails if a suite has no description, or if a description is outdated.
pub fn table(root: &Path) -> Result<String> {
    let short = suites::short();
    let mut left = suites::all(root)?;
    let mut table = "| Name | In CI | Minutes | Checks |\n|---|---|--:|---|\n".to_owned();
    for line in CATALOG.lines() {
        let fields: Vec<&str> = line.splitn(3, ' ').collect();
        let [prefix, location, description] = fields.try_into().ok().context(line)?;
        ensure!(root.join(location).exists(), "catalog.txt: {location} does not exist");
        let family: Vec<_> = left.extract_if(.., |suite| suite.name.starts_with(prefix)).collect();
        ensure!(!family.is_empty(), "catalog.txt: no suite starts with {prefix}");
        let wildcard = if family.len() > 1 { "*" } else { "" };
        let is_short = |name: &str| short.iter().any(|suite| suite.name == name);
        let in_ci = match family.iter().filter(|suite| is_short(&suite.name)).count() {
            0 => "No",
            count if count == family.len() => "Yes",
            _ => "In part",
        };
        let minutes = family.iter().map(|suite| suite.minutes).sum::<f64>().ceil();
        let name = format!("[`{prefix}{wildcard}`](../{location})");
        writeln!(table, "| {name} | {in_ci} | {minutes} | {description} |")?;
    }
    let names: Vec<_> = left.iter().map(|suite| &suite.name).collect();
    ensure!(names.is_empty(), "xtask/src/clients/catalog.txt does not describe {names:?}");
    Ok(table)
}
