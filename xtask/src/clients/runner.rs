//! Runs test suites in parallel, each in a separate process with a separate log file.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Instant;

use anyhow::{Context as _, Result};
use harness::{Report, ReportEntry, cargo, log_directory, parse_summary_line, target_directory};

use super::suite::{Program, TestSuite};
use crate::test::SKIP_MARKER;

/// Maximum number of log lines printed for a failed suite. The file keeps the full log.
const SHOWN_LINES_MAX: usize = 400;

/// The programs that the suites run.
pub struct Programs {
    /// The node under test.
    pub ottla: PathBuf,
    pub judges: PathBuf,
}

/// Runs the suites, longest first, `jobs` at a time.
pub fn run_in_parallel(
    root: &Path,
    programs: &Programs,
    mut suites: Vec<TestSuite>,
    jobs: usize,
    report: &mut Report,
) -> Result<()> {
    suites.sort_by(|one, other| other.minutes.total_cmp(&one.minutes));
    let queue = Mutex::new(VecDeque::from(suites));
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    std::thread::scope(|scope| {
        let (sender, entries) = mpsc::channel();
        for _ in 0..jobs {
            let sender = sender.clone();
            let next = &next;
            scope.spawn(move || {
                while let Some(suite) = next() {
                    let log = log_directory(root).join(format!("lane-{}.log", suite.name));
                    // The receiver lives as long as the scope.
                    let _ = sender.send(run(root, programs, &suite, &log));
                }
            });
        }
        drop(sender);
        for entry in entries {
            report.add(entry?);
        }
        Ok(())
    })
}

/// Runs one suite with its output redirected to `path`, and prints the end of that file if the
/// suite fails.
pub fn run(
    root: &Path,
    programs: &Programs,
    suite: &TestSuite,
    path: &Path,
) -> Result<ReportEntry> {
    let started_at = Instant::now();
    fs::create_dir_all(log_directory(root))?;
    let log = File::create(path).with_context(|| path.display().to_string())?;
    let mut command = match suite.program {
        Program::Judges => Command::new(&programs.judges),
        // The test build has replaced the running executable, so the path from `current_exe` no
        // longer exists.
        Program::Xtask => Command::new(target_directory(root).join("debug/xtask")),
        Program::Cargo => cargo(root, &[]),
    };
    command.args(&suite.arguments).envs(suite.environment.iter().cloned());
    if suite.program == Program::Cargo {
        // Without this option, the harness hides the line that a skipped test prints.
        if !suite.arguments.iter().any(|argument| argument == "--") {
            command.arg("--");
        }
        command.arg("--show-output");
    }
    command.env("OTTLA_BINARY", &programs.ottla).env("CI", "true").current_dir(root);
    if std::env::var_os("OTTLA_TEST_PROGRAM").is_none() {
        command.env("OTTLA_TEST_PROGRAM", &programs.ottla);
    }
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    let status = command.status().with_context(|| format!("cannot start {command:?}"))?;
    let text = fs::read(path)?;
    let text = String::from_utf8_lossy(&text);
    let mut summaries = text.lines().filter_map(parse_summary_line);
    let (passed, mut failed) = match suite.program {
        Program::Judges | Program::Xtask => summaries.next_back().unwrap_or_default(),
        Program::Cargo => summaries.fold((0, 0), |sum, (good, bad)| (sum.0 + good, sum.1 + bad)),
    };
    if suite.program == Program::Cargo {
        for line in text.lines().filter(|line| line.starts_with(SKIP_MARKER)) {
            println!("not ok {}: {line}\n  hint: .ci/run installs the servers", suite.name);
            failed += 1;
        }
    }
    // A suite that ran no tests or exited with an error has failed, even if it reported no
    // failures.
    if failed == 0 && (!status.success() || passed == 0) {
        failed = 1;
    }
    if failed > 0 {
        let lines: Vec<&str> = text.lines().collect();
        let shown = &lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..];
        println!(
            "== {} failed; last lines of {}:\n{}",
            suite.name,
            path.display(),
            shown.join("\n")
        );
    }
    let name = suite.name.clone();
    Ok(ReportEntry { name, passed, failed, skipped: None, elapsed: started_at.elapsed() })
}
