//! `cargo xtask test`: runs every Rust test in the workspace and the recorded cases, with overflow
//! checks and debug assertions.
//!
//! It needs cargo and a C compiler, and installs nothing. Tests with real clients run in
//! `cargo xtask clients`. With `--changed`, only the targets that the changed files can affect are
//! built and run.

mod binaries;
pub mod changed;
mod process;
mod runner;
mod skips;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::{Report, ReportEntry, cargo, parse_summary_line};

use self::binaries::{Binary, Test};
use self::process::{Ending, Finished};
use self::runner::{Limits, Results};
use self::skips::AllowedSkips;
pub use self::skips::MARKER as SKIP_MARKER;

/// The targets whose tests spend much of their time waiting for other processes.
const WAITING_TARGETS: [&str; 2] = ["scenarios", "system"];

/// The targets with the longest computations.
const COMPUTING_TARGETS: [&str; 4] = ["cases", "generated", "seeds", "simulation"];

/// Each test process can claim one of the harness's 156 blocks of ports.
const DEFAULT_JOBS_MAX: usize = 64;

/// Options for `cargo xtask test`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only the tests whose name, such as cli/system::crash::NAME, contains one of these strings
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// Number of tests to run at once [default: two per core, and one more, but at most 64]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Kill and fail a test that runs longer than this
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    /// Leave out the test binaries that `cargo test` runs, except for the recorded cases
    #[arg(long)]
    after_quick_tier: bool,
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

impl Options {
    fn limits(&self) -> Limits {
        // Most of the slow tests spend half of their time waiting for other processes.
        let default_jobs = 2 * std::thread::available_parallelism().map_or(1, usize::from) + 1;
        let jobs = self.jobs.map_or(default_jobs.min(DEFAULT_JOBS_MAX), usize::from);
        Limits { jobs, timeout: Duration::from_secs(self.timeout) }
    }

    fn selects(&self, test: &Test<'_>) -> bool {
        let name = test.to_string();
        self.filters.is_empty() || self.filters.iter().any(|filter| name.contains(filter))
    }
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
        return run_stages(root, &Scope::workspace(), options);
    }
    match changed::scope(root, options.since.as_deref())? {
        Some(scope) if !options.list => run_stages(root, &scope, options),
        _ => Ok(()),
    }
}

fn run_stages(root: &Path, scope: &Scope, options: &Options) -> Result<()> {
    let started_at = Instant::now();
    let allowed = AllowedSkips::read(root)?;
    let mut report = Report::default();
    // When no targets are selected, cargo builds each example once, as the program that the test
    // suites run.
    println!("== building the tests");
    let mut binaries = build(root, &scope.targets)?;
    if options.after_quick_tier {
        let quick = build(root, &[])?;
        let is_quick = |binary: &Binary| quick.iter().any(|other| other.source == binary.source);
        binaries.retain(|binary| binary.name == "cases" || !is_quick(binary));
    }
    println!("== {:5.1} min  build", started_at.elapsed().as_secs_f64() / 60.0);
    binaries.retain(|binary| scope.includes(binary));
    // The runner works from both ends of the list, so no slow test ends up running alone.
    binaries.sort_by_key(|binary| {
        let name = binary.name.as_str();
        (!WAITING_TARGETS.contains(&name), COMPUTING_TARGETS.contains(&name))
    });
    let mut tests = Vec::new();
    for binary in &binaries {
        tests.extend(binary.tests()?.into_iter().filter(|test| options.selects(test)));
    }
    let is_filtered = !options.filters.is_empty();
    for filter in &options.filters {
        let has_match = tests.iter().any(|test| test.to_string().contains(filter));
        ensure!(has_match, "no test matches {filter}");
    }
    run_tests(&tests, options.limits(), &allowed, &mut report)?;
    if !cfg!(target_os = "linux") {
        let targets = "cli/system, cli/scenarios and sim-cluster/seeds";
        report.add_skipped_test(format!("{targets}: they need Linux"));
    }
    if let Some(packages) = scope.doc_packages.as_ref().filter(|_| !is_filtered) {
        let mut command = cargo(root, &["test", "--quiet", "--no-fail-fast", "--doc"]);
        command.args(packages);
        report.add(documentation(command, options.limits().timeout)?);
    }
    report.finish(false, started_at.elapsed())
}

/// Builds the test binaries of `targets`. Without any, it builds those of the quick tier.
fn build(root: &Path, targets: &[String]) -> Result<Vec<Binary>> {
    let mut build = cargo(root, &["test", "--no-run", "--message-format=json-render-diagnostics"]);
    build.args(targets);
    binaries::compiled(build)
}

/// Runs the tests. In CI, a skipped test fails unless it is `allowed`.
fn run_tests(
    tests: &[Test<'_>],
    limits: Limits,
    allowed: &AllowedSkips,
    report: &mut Report,
) -> Result<()> {
    println!("== running {} tests, {} at once", tests.len(), limits.jobs);
    let started_at = Instant::now();
    let Results { passed, mut failed, skipped, ignored, cases, .. } = runner::run(tests, limits)?;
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
    for test in ignored {
        report.add_skipped_test(format!("{test}: only a suite or another test runs it"));
    }
    let name = "tests".to_owned();
    report.add(ReportEntry { name, passed, failed, skipped: None, elapsed: started_at.elapsed() });
    Ok(())
}

/// Compiles and runs the examples in the documentation.
fn documentation(command: Command, timeout: Duration) -> Result<ReportEntry> {
    println!("== documentation");
    let Finished { ending, output, elapsed } = process::run(command, timeout)?;
    let summaries = output.lines().filter_map(parse_summary_line);
    let (passed, mut failed) =
        summaries.fold((0, 0), |sum, (passed, failed)| (sum.0 + passed, sum.1 + failed));
    if ending != Ending::Succeeded {
        let verb = if ending == Ending::TimedOut { "timed out" } else { "failed" };
        println!("{output}\nnot ok documentation: {verb}\n");
        // An example that does not compile may not produce a summary line.
        failed = failed.max(1);
    }
    let name = "documentation".to_owned();
    Ok(ReportEntry { name, passed, failed, skipped: None, elapsed })
}
