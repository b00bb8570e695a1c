//! Runs test suites in parallel, each in a separate process with a separate log file.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Instant;

use anyhow::{Context as _, Result};
use tooling::{Entry, Report, closing_line, linted, log_folder, target_folder};

use super::lane::{Program, TestSuite};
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
pub fn side_by_side(
    root: &Path,
    programs: &Programs,
    mut lanes: Vec<TestSuite>,
    jobs: usize,
    report: &mut Report,
) -> Result<()> {
    lanes.sort_by(|one, other| other.minutes.total_cmp(&one.minutes));
    let waiting = Mutex::new(VecDeque::from(lanes));
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    std::thread::scope(|scope| {
        let (ended, entries) = mpsc::channel();
        for _ in 0..jobs {
            let ended = ended.clone();
            let next = &next;
            scope.spawn(move || {
                while let Some(lane) = next() {
                    let log = log_folder(root).join(format!("lane-{}.log", lane.name));
                    // The receiver lives as long as the scope.
                    let _ = ended.send(run(root, programs, &lane, &log));
                }
            });
        }
        drop(ended);
        for entry in entries {
            report.add(entry?);
        }
        Ok(())
    })
}

/// Runs one suite with its output redirected to `path`, and prints the end of that file if the
/// suite fails.
pub fn run(root: &Path, programs: &Programs, lane: &TestSuite, path: &Path) -> Result<Entry> {
    let begun = Instant::now();
    fs::create_dir_all(log_folder(root))?;
    let log = File::create(path).with_context(|| path.display().to_string())?;
    let mut command = match lane.program {
        Program::Judges => Command::new(&programs.judges),
        // The test build has replaced the running executable, so the path from `current_exe` no
        // longer exists.
        Program::Xtask => Command::new(target_folder(root).join("debug/xtask")),
        Program::Cargo => linted(root, &[])?,
    };
    command.args(&lane.arguments).envs(lane.environment.iter().cloned());
    if lane.program == Program::Cargo {
        // Without this option, the harness hides the line that a skipped test prints.
        if !lane.arguments.iter().any(|argument| argument == "--") {
            command.arg("--");
        }
        command.arg("--show-output");
    }
    command.env("OTTLA_BINARY", &programs.ottla).env("CI", "true").current_dir(root);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    let status = command.status().with_context(|| format!("cannot start {command:?}"))?;
    let text = fs::read(path)?;
    let text = String::from_utf8_lossy(&text);
    let mut closing = text.lines().filter_map(closing_line);
    let (passed, mut failed) = match lane.program {
        Program::Judges | Program::Xtask => closing.next_back().unwrap_or_default(),
        Program::Cargo => closing.fold((0, 0), |sum, (good, bad)| (sum.0 + good, sum.1 + bad)),
    };
    if lane.program == Program::Cargo {
        for line in text.lines().filter(|line| line.starts_with(SKIP_MARKER)) {
            println!("not ok {}: {line}\n  hint: .ci/run installs the servers", lane.name);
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
            lane.name,
            path.display(),
            shown.join("\n")
        );
    }
    let name = lane.name.clone();
    Ok(Entry { name, passed, failed, skipped: None, took: begun.elapsed() })
}
