//! Checks that each launcher in `bin` has a counterpart in `bin/windows` that runs the same
//! subcommand.

use super::Finding;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

pub fn check(root: &Path, findings: &mut Vec<Finding>) -> Result<()> {
    let shell = read_subcommands(&root.join("bin"), "sh", "ottla-run\" ", " \"$@\"")?;
    let windows = read_subcommands(&root.join("bin/windows"), "bat", "ottla-run.bat\" ", " %*")?;
    for (name, subcommand) in &shell {
        match windows.get(name) {
            Some(counterpart) if counterpart == subcommand && !subcommand.is_empty() => {}
            Some(counterpart) => findings.push(Finding::new(
                "launcher",
                format!("bin/windows/{name}.bat"),
                format!("runs `{counterpart}`, but the shell launcher runs `{subcommand}`"),
            )),
            None => {
                findings.push(Finding::new(
                    "launcher",
                    format!("bin/{name}.sh"),
                    "has no Windows launcher",
                ));
            }
        }
    }
    let unmatched =
        windows.keys().filter(|name| !shell.contains_key(*name) && *name != "ottla-run");
    findings.extend(unmatched.map(|name| {
        Finding::new("launcher", format!("bin/windows/{name}.bat"), "has no shell launcher")
    }));
    Ok(())
}

/// Returns the subcommand of each launcher in `directory`, by name. The map is empty if the directory
/// does not exist. `before` and `after` are the text around the subcommand.
fn read_subcommands(
    directory: &Path,
    extension: &str,
    before: &str,
    after: &str,
) -> Result<BTreeMap<String, String>> {
    let mut subcommands = BTreeMap::new();
    if !directory.is_dir() {
        return Ok(subcommands);
    }
    for entry in fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let path = entry?.path();
        let is_launcher = path.extension().is_some_and(|found| found == extension);
        let Some(name) = path.file_stem().and_then(|name| name.to_str()).filter(|_| is_launcher)
        else {
            continue;
        };
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let subcommand =
            text.lines().find_map(|line| line.split_once(before)?.1.strip_suffix(after));
        subcommands.insert(name.to_owned(), subcommand.unwrap_or_default().to_owned());
    }
    Ok(subcommands)
}
