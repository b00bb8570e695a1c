//! `cargo xtask test`: format, lints and every Rust test of the workspace.
//!
//! Needs cargo and a C compiler, and installs nothing. Real clients are `cargo xtask clients`.
//! Clippy's driver builds the tests, so that the workspace is compiled once for lints and tests.

mod binaries;
mod skips;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, Result};
use tooling::{Entry, Report, cargo, linted};

use self::binaries::Results;
use self::skips::AllowedSkips;

const FORMAT: [&str; 3] = ["fmt", "--all", "--check"];
const BUILD: [&str; 5] = ["test", "--workspace", "--all-targets", "--no-run", "--quiet"];
const TESTS: [&str; 6] = ["test", "--workspace", "--no-run", "--quiet", "--message-format", "json"];
const DOCUMENTATION: [&str; 5] = ["test", "--workspace", "--no-fail-fast", "--quiet", "--doc"];

/// Runs every stage, also after one failed, and fails if any did.
pub fn run(root: &Path) -> Result<()> {
    let begun = Instant::now();
    let allowed = AllowedSkips::read(root)?;
    let mut report = Report::default();
    report.add(stage("format", cargo(root, &FORMAT))?);
    let build = stage("lints, build of the tests", linted(root, &BUILD)?)?;
    // Code with findings is not built with them as errors, but its tests run all the same.
    let is_clean = build.failed == 0;
    report.add(build);
    let command = |arguments: &[&str]| match is_clean {
        true => linted(root, arguments),
        false => Ok(cargo(root, arguments)),
    };
    tests(command(&TESTS)?, &allowed, &mut report)?;
    report.add(documentation(command(&DOCUMENTATION)?)?);
    report.close(false, begun.elapsed())
}

/// Runs one cargo command that passes or fails as a whole.
fn stage(name: &str, mut command: Command) -> Result<Entry> {
    println!("== {name}: {}", words(&command));
    let begun = Instant::now();
    let status = command.status().context("cannot run cargo")?;
    let passed = u64::from(status.success());
    let name = name.to_owned();
    Ok(Entry { name, passed, failed: 1 - passed, skipped: None, took: begun.elapsed() })
}

/// Runs every test but those in the documentation. In CI, a skipped test fails unless it is `allowed`.
fn tests(command: Command, allowed: &AllowedSkips, report: &mut Report) -> Result<()> {
    println!("== tests: cargo test --workspace");
    let begun = Instant::now();
    let Results { passed, mut failed, skipped } = binaries::run(binaries::compiled(command)?)?;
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
    report.add(Entry { name, passed, failed, skipped: None, took: begun.elapsed() });
    Ok(())
}

/// Compiles and runs the examples in the documentation.
fn documentation(mut command: Command) -> Result<Entry> {
    println!("== documentation: {}", words(&command));
    let begun = Instant::now();
    let done = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    let output = String::from_utf8_lossy(&done.stdout);
    println!("{output}");
    let (passed, mut failed) = binaries::counts(&output);
    // An example that does not compile may leave no closing line.
    if !done.status.success() && failed == 0 {
        failed = 1;
    }
    let name = "documentation".to_owned();
    Ok(Entry { name, passed, failed, skipped: None, took: begun.elapsed() })
}

/// A command as it would be typed.
fn words(command: &Command) -> String {
    let arguments = command.get_args().map(|argument| argument.to_string_lossy());
    std::iter::once("cargo".into()).chain(arguments).collect::<Vec<_>>().join(" ")
}
