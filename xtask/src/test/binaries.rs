//! Runs test binaries in parallel, because many of them spend most of their time waiting.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError, mpsc};

use anyhow::{Context as _, Result, ensure};
use harness::{CaseCounts, parse_summary_line};
use serde::Deserialize;

use super::skips::{self, Skip};

/// Number of binaries to run in parallel: the system tests, and another that uses the CPU while
/// they wait.
const JOBS: usize = 2;

/// The slowest target. It starts first, so that it does not end up running alone.
const SYSTEM: &str = "system";

/// The minimum number of system tests that run at once.
const SYSTEM_THREADS_MIN: usize = 4;

/// A test binary, as `cargo test` would run it.
#[derive(Debug, PartialEq)]
pub struct Binary {
    name: String,
    /// The package's directory, which is the test's working directory.
    directory: PathBuf,
    path: PathBuf,
    /// Root source file of its target.
    pub source: PathBuf,
}

/// The results of one or more binaries. A skipped test is not counted as passed.
#[derive(Debug, Default)]
pub struct Results {
    pub passed: u64,
    pub failed: u64,
    pub skipped: Vec<Skip>,
    pub cases: CaseCounts,
}

/// Part of a line that cargo prints with `--message-format json`.
#[derive(Deserialize)]
struct Message {
    reason: String,
    manifest_path: Option<PathBuf>,
    target: Option<Target>,
    profile: Option<Profile>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    src_path: PathBuf,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Runs a `cargo test --no-run --message-format json` command and returns the binaries that it
/// lists.
pub fn compiled(mut command: Command) -> Result<Vec<Binary>> {
    let output = command.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    ensure!(output.status.success(), "the tests do not compile");
    let mut binaries = parse_binaries(&String::from_utf8_lossy(&output.stdout))?;
    binaries.sort_by_key(|binary| binary.name != SYSTEM);
    Ok(binaries)
}

fn parse_binaries(output: &str) -> Result<Vec<Binary>> {
    let mut binaries = Vec::new();
    for line in output.lines().filter(|line| line.starts_with('{')) {
        let message: Message = serde_json::from_str(line).context("cannot parse cargo's output")?;
        let is_test = message.reason == "compiler-artifact"
            && message.profile.is_some_and(|profile| profile.test);
        let (Some(path), Some(manifest), Some(target), true) =
            (message.executable, message.manifest_path, message.target, is_test)
        else {
            continue;
        };
        let directory = manifest.parent().unwrap_or(Path::new(".")).to_owned();
        binaries.push(Binary { name: target.name, directory, path, source: target.src_path });
    }
    Ok(binaries)
}

/// Runs the binaries, prints each one's output when it exits, and adds up their results.
pub fn run(binaries: Vec<Binary>) -> Result<Results> {
    let queue = Mutex::new(VecDeque::from(binaries));
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    std::thread::scope(|scope| {
        let (sender, outcomes) = mpsc::channel();
        for _ in 0..JOBS {
            let sender = sender.clone();
            let next = &next;
            scope.spawn(move || {
                while let Some(binary) = next() {
                    // The receiver lives as long as the scope.
                    let _ = sender.send(run_one(&binary));
                }
            });
        }
        drop(sender);
        let mut sum = Results::default();
        for outcome in outcomes {
            let (output, results) = outcome?;
            println!("{output}");
            sum.passed += results.passed;
            sum.failed += results.failed;
            sum.skipped.extend(results.skipped);
            sum.cases.add(results.cases);
        }
        sum.skipped.sort();
        Ok(sum)
    })
}

fn run_one(binary: &Binary) -> Result<(String, Results)> {
    let mut command = Command::new(&binary.path);
    command.current_dir(&binary.directory).env("CARGO_MANIFEST_DIR", &binary.directory);
    if binary.name == SYSTEM && std::env::var_os("RUST_TEST_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        command.arg(format!("--test-threads={}", cores.max(SYSTEM_THREADS_MIN)));
    }
    let package = binary.directory.file_name().unwrap_or_default().to_string_lossy();
    run_command(command, &format!("{package}/{}", binary.name))
}

/// Runs a test binary, whose `name` has the form `PACKAGE/TARGET`. Returns its output and its results.
fn run_command(mut command: Command, name: &str) -> Result<(String, Results)> {
    command.args(["--quiet", "--show-output"]).env_remove("RUST_TEST_NOCAPTURE");
    let started_at = std::time::Instant::now();
    let result = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot run {}", command.get_program().display()))?;
    let mut output = format!("{name}, {:.1} s\n", started_at.elapsed().as_secs_f64());
    let stdout = String::from_utf8_lossy(&result.stdout);
    let cases = CaseCounts::parse(&stdout);
    let (stdout, skipped) = skips::extract(name, &stdout);
    output.push_str(&stdout);
    output.push_str(&String::from_utf8_lossy(&result.stderr));
    let (passed, failed) = counts(&output);
    // A binary that crashed, or that only runs cases, prints no test counts.
    let failed = if result.status.success() { 0 } else { failed.max(1) };
    let passed = passed.saturating_sub(skipped.len() as u64);
    Ok((output, Results { passed, failed, skipped, cases }))
}

/// Sums the passed and failed counts across all summary lines in `output`.
pub fn counts(output: &str) -> (u64, u64) {
    let summaries = output.lines().filter_map(parse_summary_line);
    summaries.fold((0, 0), |sum, (passed, failed)| (sum.0 + passed, sum.1 + failed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_that_can_run_are_listed() {
        let output = r#"
            ignored
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"disk","src_path":"/p/log/disk.rs"},"profile":{"test":true},"executable":"/t/disk-1"}
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"log","src_path":"/p/log/lib.rs"},"profile":{"test":false},"executable":"/t/log"}
{"reason":"compiler-artifact","manifest_path":"/p/log/Cargo.toml","target":{"name":"log","src_path":"/p/log/lib.rs"},"profile":{"test":true},"executable":null}
{"reason":"build-script-executed","package_id":"x"}
{"reason":"build-finished","success":true}"#;
        let name = "disk".to_owned();
        let directory = PathBuf::from("/p/log");
        let path = PathBuf::from("/t/disk-1");
        let source = PathBuf::from("/p/log/disk.rs");
        assert_eq!(
            parse_binaries(output).expect("valid cargo messages"),
            [Binary { name, directory, path, source }]
        );
    }

    #[test]
    fn a_crashed_test_counts_as_failed() {
        let path = PathBuf::from("/bin/false");
        let binary = Binary {
            name: "dies".to_owned(),
            directory: PathBuf::from("/"),
            path,
            source: PathBuf::new(),
        };
        let (_, results) = run_one(&binary).expect("a program");
        assert_eq!((results.passed, results.failed), (0, 1));
    }

    /// Runs the test below as a separate process, so that the parser sees what the test harness really prints.
    #[test]
    fn a_skipped_test_is_not_counted_as_passed() {
        let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
        command.args(["--ignored", "a_test_without_its_server"]);
        let (output, results) = run_command(command, "xtask/xtask").expect("a program");
        assert_eq!((results.passed, results.failed), (0, 0), "{output}");
        let skipped: Vec<String> = results.skipped.iter().map(Skip::to_string).collect();
        let test = "xtask/xtask::test::binaries::tests::a_test_without_its_server";
        assert_eq!(skipped, [format!("{test}: no server")]);
    }

    #[test]
    #[ignore = "another test runs it as a separate process"]
    fn a_test_without_its_server() {
        eprintln!("skipped: no server");
    }
}
