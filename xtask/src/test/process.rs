//! Runs one test's process with a time limit.

use std::fs;
use std::io::{Read as _, Seek as _};
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

/// How a process ended.
#[derive(Debug, PartialEq)]
pub enum Ending {
    Succeeded,
    Failed,
    TimedOut,
}

/// A process that has ended.
#[derive(Debug)]
pub struct Finished {
    pub ending: Ending,
    /// Its standard output and standard error.
    pub output: String,
    pub elapsed: Duration,
}

/// Runs the command. After `timeout`, kills the process and the processes that it started.
pub fn run(mut command: Command, timeout: Duration) -> Result<Finished> {
    // With a pipe, a process that outlives the test would keep the reader waiting.
    let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
    command.stdout(file.try_clone()?).stderr(file.try_clone()?);
    let started_at = Instant::now();
    let mut child = command.spawn().with_context(|| format!("cannot run {command:?}"))?;

    let pid = Pid::from_child(&child);
    let (exited, exit) = mpsc::channel();
    // This thread does not reap the process, so its ID stays valid until `wait` below.
    std::thread::spawn(move || {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        exited.send(rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options)).is_ok())
    });
    let has_timed_out = exit.recv_timeout(timeout).is_err();
    if has_timed_out {
        kill_with_descendants(pid);
    }
    let status = child.wait()?;
    let elapsed = started_at.elapsed();

    let mut output = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut output)?;
    let ending = if has_timed_out {
        Ending::TimedOut
    } else if status.success() {
        Ending::Succeeded
    } else {
        Ending::Failed
    };
    Ok(Finished { ending, output: String::from_utf8_lossy(&output).into_owned(), elapsed })
}

/// Tests stay in the runner's process group so that Ctrl-C reaches them, which leaves no group to
/// kill. A process is stopped first, so that it cannot replace the children that are killed.
fn kill_with_descendants(pid: Pid) {
    // Both signals fail only if the process has exited.
    let _ = kill_process(pid, Signal::STOP);
    for child in children(pid) {
        kill_with_descendants(child);
    }
    let _ = kill_process(pid, Signal::KILL);
}

/// Returns the children of a process, or nothing on a system without `/proc`.
fn children(parent: Pid) -> Vec<Pid> {
    let parent = parent.as_raw_nonzero().to_string();
    let child = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let its_parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        (its_parent.trim() == parent).then_some(pid)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn failed_process_returns_both_of_its_streams() {
        let finished = run(shell("echo out; echo err >&2; exit 1"), Duration::MAX).unwrap();
        assert_eq!(finished.ending, Ending::Failed);
        assert_eq!(finished.output, "out\nerr\n");
    }

    #[test]
    fn process_that_hangs_times_out() {
        let finished = run(shell("exec sleep 600"), Duration::from_millis(10)).unwrap();
        assert_eq!(finished.ending, Ending::TimedOut);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn grandchildren_are_killed_too() {
        use std::io::{BufRead as _, BufReader};

        let mut command = shell("(sleep 600 & echo started; wait) & wait");
        let mut child = command.stdout(std::process::Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "started");
        kill_with_descendants(Pid::from_child(&child));
        child.wait().unwrap();
        // The pipe ends only when every process that inherited it has exited.
        let (sender, ended) = mpsc::channel();
        std::thread::spawn(move || sender.send(lines.next().is_none()));
        assert_eq!(ended.recv_timeout(Duration::from_secs(60)), Ok(true));
    }
}
