//! `cargo xtask release-check`: the checks that a release needs in addition to the tests. Nothing is published.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;
use harness::{Report, ReportEntry, cargo};
use serde::Deserialize;

use crate::clients::{self, suites};
use crate::commands::{self, stdout_of};
use crate::install::{CondaEnvironment, is_on_path, path_with};
use crate::previous_release::{interfaces, manual};
use crate::releases;

/// Options for `cargo xtask release-check`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only these steps, separated by commas
    #[arg(long, value_name = "STEP", value_delimiter = ',')]
    only: Vec<Step>,
    /// First check that this Git tag is `v` followed by the workspace's version
    #[arg(long)]
    tag: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Step {
    /// Dependency licenses, duplicate versions and sources
    Deny,
    /// GitHub workflows and their shell scripts
    Workflows,
    /// `cargo package` for the public crates
    Package,
    /// `cargo doc` for the public crates
    Doc,
    /// Clippy on the public crates with no features, and with each feature alone
    Features,
    /// Breaking changes in the public crates, which the changelog must announce
    Interfaces,
    /// The examples of the previous release's manual, whose differences the changelog must announce
    Manual,
    /// Every short suite, including those that CI has omitted
    Suites,
}

/// The part of `cargo metadata` that the checks read.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
struct Crate {
    name: String,
    /// The registries that the crate may be published to; `None` allows all.
    publish: Option<Vec<String>>,
    features: BTreeMap<String, Vec<String>>,
}

/// Runs every selected step, even if an earlier step failed.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    if let Some(tag) = &options.tag {
        check_tag(tag, env!("CARGO_PKG_VERSION"))?;
    }
    let start = Instant::now();
    let metadata = metadata(root)?;
    let mut report = Report::default();
    for step in Step::value_variants() {
        if !options.only.is_empty() && !options.only.contains(step) {
            continue;
        }
        let name = format!("{step:?}").to_lowercase();
        println!("== {name}");
        let step_start = Instant::now();
        let result = run_step(root, *step, &metadata);
        if let Err(error) = &result {
            println!("FAILED  {name}: {error:#}");
        }
        let passed = u64::from(result.is_ok());
        report.add(ReportEntry {
            name,
            passed,
            failed: 1 - passed,
            skipped: None,
            elapsed: step_start.elapsed(),
        });
    }
    report.finish(true, start.elapsed())
}

fn check_tag(tag: &str, version: &str) -> Result<()> {
    ensure!(
        tag.strip_prefix('v') == Some(version),
        "the tag {tag} does not match the version {version}\n\
         hint: name the tag v{version}, or change the version in Cargo.toml"
    );
    Ok(())
}

fn metadata(root: &Path) -> Result<String> {
    stdout_of(&mut cargo(root, &["metadata", "--no-deps", "--format-version", "1"]))
}

fn run_step(root: &Path, step: Step, metadata: &str) -> Result<()> {
    match step {
        Step::Deny => {
            // Advisories are skipped: they need the network, and the results can change without a
            // commit.
            let mut deny = tool(root, "cargo-deny", &["cargo-deny=0.19.0"])?;
            commands::run(deny.args(["--locked", "check", "licenses", "bans", "sources"]))
        }
        // Without shellcheck on its path, actionlint would silently skip the scripts.
        Step::Workflows => commands::run(&mut tool(
            root,
            "actionlint",
            &["actionlint=1.7.12", "shellcheck=0.11.0"],
        )?),
        Step::Package => {
            let package =
                cargo(root, &["package", "--locked", "--allow-dirty", "--color", "never"]);
            run_without_warnings(with_crates(package, &public_crates(metadata)?))
        }
        Step::Doc => {
            let doc = cargo(root, &["doc", "--locked", "--no-deps"]);
            commands::run(
                with_crates(doc, &public_crates(metadata)?).env("RUSTDOCFLAGS", "-D warnings"),
            )
        }
        Step::Features => check_features(root, &public_crates(metadata)?),
        Step::Interfaces => check_interfaces(root, &public_crates(metadata)?),
        Step::Manual => manual::run(root, &manual::Options::default()),
        Step::Suites => clients::run_suites(root, suites::short(), None, clients::DEFAULT_JOBS),
    }
}

fn check_interfaces(root: &Path, crates: &[Crate]) -> Result<()> {
    let baseline = releases::previous_sources(root)?;
    let released = public_crates(&metadata(&baseline)?)?;
    interfaces::check(root, &names(crates), &baseline, &names(&released))
}

fn names(crates: &[Crate]) -> Vec<&str> {
    crates.iter().map(|item| item.name.as_str()).collect()
}

/// Returns a command for `program`. Each package provides a program of the same name, from `PATH`
/// or conda-forge.
fn tool(root: &Path, program: &str, packages: &[&str]) -> Result<Command> {
    let names: Vec<&str> =
        packages.iter().filter_map(|package| package.split('=').next()).collect();
    let mut command = Command::new(program);
    if !names.iter().all(|name| is_on_path(name)) {
        let hint = format!("install micromamba, or put {} on the PATH", names.join(" and "));
        let environment =
            CondaEnvironment { name: program, packages, with_dependencies: true, hint: &hint };
        command.env("PATH", path_with(vec![environment.install()?.join("bin")])?);
    }
    command.current_dir(root);
    Ok(command)
}

fn public_crates(metadata: &str) -> Result<Vec<Crate>> {
    let mut crates = serde_json::from_str::<Metadata>(metadata)?.packages;
    crates.retain(|item| item.publish.as_ref().is_none_or(|registries| !registries.is_empty()));
    ensure!(
        !crates.is_empty(),
        "no crate can be published\nhint: set `publish = true` in the public crates"
    );
    Ok(crates)
}

fn with_crates(mut command: Command, crates: &[Crate]) -> Command {
    for item in crates {
        command.args(["--package", &item.name]);
    }
    command
}

/// Runs cargo and fails if it warns. Cargo has no option to treat its own warnings as errors.
fn run_without_warnings(mut command: Command) -> Result<()> {
    let mut child = command.stderr(Stdio::piped()).spawn().context("cannot run cargo")?;
    let stderr = BufReader::new(child.stderr.take().expect("stderr is piped"));
    let mut warnings = Vec::new();
    for line in stderr.lines().map_while(Result::ok) {
        eprintln!("{line}");
        // A download that succeeds on retry is not a problem with the crates.
        if line.starts_with("warning:") && !line.contains("spurious network error") {
            warnings.push(line);
        }
    }
    let status = child.wait()?;
    ensure!(status.success(), "cargo failed with {status}");
    ensure!(warnings.is_empty(), "cargo printed warnings:\n{}", warnings.join("\n"));
    Ok(())
}

/// Lints each crate separately, because cargo unifies the features of crates that it compiles together.
fn check_features(root: &Path, crates: &[Crate]) -> Result<()> {
    let mut failures = Vec::new();
    for item in crates {
        for feature in item.feature_sets() {
            println!("{} with features [{feature}]", item.name);
            let mut clippy =
                cargo(root, &["clippy", "--locked", "--quiet", "--package", &item.name]);
            clippy.args(["--no-default-features", "--features", feature, "--", "-D", "warnings"]);
            if let Err(error) = commands::run(&mut clippy) {
                failures.push(format!("{error:#}"));
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    // These tests expect an error that names the missing feature.
    let mut tests =
        cargo(root, &["test", "--locked", "--no-default-features", "--test", "features"]);
    commands::run(tests.args(["--package", "ottla-client", "--package", "ottla-registry-client"]))
}

impl Crate {
    /// Returns the values for `--features`: none, and then each feature alone.
    fn feature_sets(&self) -> impl Iterator<Item = &str> {
        let features = self.features.keys().map(String::as_str);
        std::iter::once("").chain(features.filter(|feature| *feature != "default"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_must_name_the_version() {
        assert!(check_tag("v1.2.3", "1.2.3").is_ok());
        assert!(check_tag("v1.2.4", "1.2.3").is_err());
        assert!(check_tag("1.2.3", "1.2.3").is_err());
    }

    #[test]
    fn only_publishable_crates_are_checked_with_each_feature() {
        let metadata = r#"{"packages": [
            {"name": "private", "publish": [], "features": {}},
            {"name": "public", "publish": null, "features": {"default": ["tls"], "tls": [], "zstd": []}}
        ]}"#;
        let crates = public_crates(metadata).unwrap();
        assert_eq!(crates.len(), 1);
        assert_eq!(crates[0].feature_sets().collect::<Vec<_>>(), ["", "tls", "zstd"]);
    }

    #[test]
    fn a_warning_fails_a_command_that_succeeds() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo 'warning: no readme' >&2"]);
        assert!(run_without_warnings(command).unwrap_err().to_string().contains("no readme"));
    }
}
