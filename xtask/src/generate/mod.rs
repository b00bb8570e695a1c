//! `cargo xtask gen`: generates the committed Rust code for protocol messages from Kafka's
//! definitions.
//!
//! There are two steps. Refreshing reads the JSON resources of the published artifacts and stores
//! the names, types, versions and defaults in `crates/wire/definitions.json`. Rendering turns that
//! file into `crates/wire/src/messages/`. `--check` repeats only the second step, so it verifies
//! without network access that the committed code matches the committed definitions.

mod decode;
mod definitions;
mod encode;
mod enums;
mod jars;
mod naming;
mod render;
mod structs;
#[cfg(test)]
mod tests;
mod tree;
mod versions;

use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

/// The release of Apache Kafka whose definitions are read.
const KAFKA_VERSION: &str = "4.4.0";

const DEFINITIONS: &str = "crates/wire/definitions.json";
const MESSAGES: &str = "crates/wire/src/messages";

/// The table in which tests look up a message by name.
const TEST_TABLE: &str = "crates/wire/tests/messages/table.rs";

/// Options of `cargo xtask gen`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Read the artifacts from this directory instead of downloading them with Maven
    #[arg(long, value_name = "DIR")]
    jars: Option<PathBuf>,
    /// Render from the committed definitions, without looking at the artifacts
    #[arg(long, conflicts_with = "jars")]
    offline: bool,
    /// Change nothing; fail if the generated files do not match the definitions
    #[arg(long, conflicts_with = "jars")]
    check: bool,
}

/// Runs the command in the workspace at `root`.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    if !options.offline && !options.check {
        refresh(root, options.jars.as_deref())?;
    }
    let stale = render(root, options.check)?;
    if !options.check {
        println!("{} generated files changed", stale.len());
        return Ok(());
    }
    if stale.is_empty() {
        println!("generated messages are up to date");
        return Ok(());
    }
    bail!(
        "generated messages are out of date: {}\nhint: run `cargo xtask gen --offline`",
        stale.join(", ")
    )
}

/// Returns the generated files that do not match the committed definitions.
pub fn stale(root: &Path) -> Result<Vec<String>> {
    if root.join(DEFINITIONS).exists() { render(root, true) } else { Ok(Vec::new()) }
}

/// Reads the artifacts and writes the definitions.
fn refresh(root: &Path, jars: Option<&Path>) -> Result<()> {
    let directory = match jars {
        Some(directory) => directory.to_owned(),
        None => jars::fetch(&root.join("target/kafka-definitions"), KAFKA_VERSION)?,
    };
    let definitions = jars::read_definitions(&directory, KAFKA_VERSION)?;
    println!("{} definitions read from {}", definitions.len(), directory.display());
    write_if_changed(&root.join(DEFINITIONS), &definitions::to_json(&definitions)?)?;
    Ok(())
}

/// Renders all files and returns the paths of those that differ from the committed ones,
/// which are replaced unless `check` is set.
fn render(root: &Path, check: bool) -> Result<Vec<String>> {
    let text = fs::read_to_string(root.join(DEFINITIONS))
        .with_context(|| format!("cannot read {DEFINITIONS}"))?;
    let mut files = format(root, render::files(&definitions::from_json(&text)?)?)?;
    let table = files.remove(render::TEST_TABLE).context("the test table was not generated")?;
    let mut stale = Vec::new();
    for orphan in orphans(&root.join(MESSAGES), &files)? {
        if !check {
            fs::remove_file(root.join(MESSAGES).join(&orphan))?;
        }
        stale.push(orphan);
    }
    let files = files.into_iter().map(|(name, content)| (format!("{MESSAGES}/{name}"), content));
    for (path, content) in files.chain([(TEST_TABLE.to_owned(), table)]) {
        let differs = if check {
            fs::read_to_string(root.join(&path)).ok().as_deref() != Some(&content)
        } else {
            write_if_changed(&root.join(&path), &content)?
        };
        if differs {
            stale.push(path);
        }
    }
    Ok(stale)
}

/// Returns the files in `directory` that the generator does not produce.
fn orphans(directory: &Path, files: &BTreeMap<String, String>) -> Result<Vec<String>> {
    fs::create_dir_all(directory)?;
    let mut orphans = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !files.contains_key(&name) {
            orphans.push(name);
        }
    }
    Ok(orphans)
}

/// Formats the files with the workspace's rustfmt and its settings.
fn format(root: &Path, files: BTreeMap<String, String>) -> Result<BTreeMap<String, String>> {
    let directory = root.join(format!("target/generated-messages-{}", std::process::id()));
    fs::create_dir_all(&directory)?;
    let paths: Vec<PathBuf> = files.keys().map(|name| directory.join(name)).collect();
    for (path, content) in paths.iter().zip(files.values()) {
        fs::write(path, content)?;
    }
    let status = Command::new("rustfmt")
        .arg("--config-path")
        .arg(root.join("rustfmt.toml"))
        // rustfmt also formats the other files, because they are submodules of this one.
        .arg(directory.join("mod.rs"))
        .arg(directory.join(render::TEST_TABLE))
        .status()
        .context("cannot start rustfmt")?;
    if !status.success() {
        bail!("rustfmt failed on the generated code in {}", directory.display());
    }
    let names = files.into_keys();
    let formatted = names
        .map(|name| Ok((name.clone(), fs::read_to_string(directory.join(&name))?)))
        .collect::<Result<_>>()?;
    fs::remove_dir_all(&directory)?;
    Ok(formatted)
}

/// Writes a file only if its content differs, to avoid recompilation. Returns whether it was
/// written.
fn write_if_changed(path: &Path, content: &str) -> io::Result<bool> {
    if fs::read_to_string(path).is_ok_and(|existing| existing == content) {
        return Ok(false);
    }
    fs::write(path, content)?;
    Ok(true)
}
