//! `cargo xtask test`: runs every Rust test in the workspace, and the recorded cases.
//!
//! It needs cargo and a C compiler, and installs nothing. Tests with real clients run in
//! `cargo xtask clients`. With `--changed`, only the targets that the changed files can affect are
//! built and run.

mod binaries;
mod changed;
mod skips;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, Result};
use harness::{Report, ReportEntry, cargo};

use self::binaries::{Binary, Results};
use self::skips::AllowedSkips;
pub use self::skips::MARKER as SKIP_MARKER;

/// Options for `cargo xtask test`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only the tests that changed and untracked files can affect
    #[arg(long)]
    changed: bool,
    /// Compare with this revision [default: the merge base with the upstream branch, or HEAD]
    #[arg(long, value_name = "REV", requires = "changed")]
    since: Option<String>,
    /// Print the selected tests and why they were selected, without running them
    #[arg(long, requires = "changed")]
    list: bool,
}

/// The part of the workspace that a run builds and tests.
struct Scope {
    /// Cargo arguments that select the packages and targets.
    targets: Vec<String>,
    /// Cargo arguments that select the packages to run doc tests for, if any.
    doc_packages: Option<Vec<String>>,
    /// Root source files of the test binaries to run. `None` runs every binary that cargo builds.
    binaries: Option<Vec<PathBuf>>,
}

impl Scope {
    fn workspace() -> Scope {
        let workspace = vec!["--workspace".to_owned()];
        Scope { targets: workspace.clone(), doc_packages: Some(workspace), binaries: None }
    }

    fn includes(&self, binary: &Binary) -> bool {
        self.binaries.as_ref().is_none_or(|sources| sources.contains(&binary.source))
    }
}

/// Runs every stage, even after a failure, and returns an error if any stage failed.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    if !options.changed {
        return run_stages(root, &Scope::workspace());
    }
    match changed::scope(root, options.since.as_deref())? {
        Some(scope) if !options.list => run_stages(root, &scope),
        _ => Ok(()),
    }
}

fn run_stages(root: &Path, scope: &Scope) -> Result<()> {
    let started_at = Instant::now();
    let allowed = AllowedSkips::read(root)?;
    let mut report = Report::default();
    // When no targets are selected, cargo builds each example once, as the program that the test
    // suites run.
    let mut build = cargo(root, &["test", "--no-run", "--message-format=json-render-diagnostics"]);
    build.arg("--quiet").args(&scope.targets);
    println!("== building the tests");
    let mut binaries = binaries::compiled(build)?;
    println!("== {:5.1} min  build", started_at.elapsed().as_secs_f64() / 60.0);
    binaries.retain(|binary| scope.includes(binary));
    tests(binaries, &allowed, &mut report)?;
    if let Some(packages) = &scope.doc_packages {
        let mut command = cargo(root, &["test", "--quiet", "--no-fail-fast", "--doc"]);
        command.args(packages);
        report.add(documentation(command)?);
    }
    report.finish(false, started_at.elapsed())
}

/// Runs the test binaries. In CI, a skipped test fails unless it is `allowed`.
fn tests(binaries: Vec<Binary>, allowed: &AllowedSkips, report: &mut Report) -> Result<()> {
    println!("== tests: {} binaries", binaries.len());
    let started_at = Instant::now();
    let Results { passed, mut failed, skipped, cases } = binaries::run(binaries)?;
    report.set_cases(cases);
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    for skip in skipped {
        if is_ci && !allowed.contains(&skip) {
            // `.ci/run` repeats the lines that begin with `not ok` at the end of its log.
            println!(
                "not ok {skip}\n  hint: install what the test needs in .ci/run, or list it in {}",
                skips::LIST
            );
            failed += 1;
        } else {
            report.add_skipped_test(skip.to_string());
        }
    }
    let name = "tests".to_owned();
    report.add(ReportEntry { name, passed, failed, skipped: None, elapsed: started_at.elapsed() });
    Ok(())
}

/// Compiles and runs the examples in the documentation.
fn documentation(mut command: Command) -> Result<ReportEntry> {
    println!("== documentation");
    let started_at = Instant::now();
    let result = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    let output = String::from_utf8_lossy(&result.stdout);
    println!("{output}");
    let (passed, mut failed) = binaries::counts(&output);
    // An example that does not compile may not produce a summary line.
    if !result.status.success() && failed == 0 {
        failed = 1;
    }
    let name = "documentation".to_owned();
    Ok(ReportEntry { name, passed, failed, skipped: None, elapsed: started_at.elapsed() })
}
