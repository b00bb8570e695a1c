//! Runs other programs and reports their failures.

use std::fs::{self, File};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use harness::child::PROCESS_TIMEOUT;

/// Runs a command that must succeed, with its output on the terminal.
pub fn run(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot start `{}`", line(command)))?;
    ensure!(status.success(), "`{}` failed with {status}", line(command));
    Ok(())
}

/// Runs a command that must succeed, and returns its trimmed standard output.
pub fn stdout_of(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start `{}`", line(command)))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{}` failed: {}", line(command), stderr.trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The result of [`capture`].
pub struct Captured {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
    line: String,
}

impl Captured {
    /// Returns the trimmed standard output, or an error if the command failed.
    pub fn success(self) -> Result<String> {
        let Captured { status, stdout, stderr, line } = self;
        ensure!(status.success(), "`{line}` failed with {status}:\n{stdout}{stderr}");
        Ok(stdout.trim().to_owned())
    }
}

/// Runs a command with `input` and a time limit.
///
/// The output goes to files, because Wine's background processes would keep a pipe open.
pub fn capture(command: &mut Command, input: &str) -> Result<Captured> {
    let line = line(command);
    let directory = tempfile::tempdir()?;
    let [stdin, stdout, stderr] = ["in", "out", "err"].map(|name| directory.path().join(name));
    fs::write(&stdin, input)?;
    command.stdin(File::open(&stdin)?);
    command.stdout(File::create(&stdout)?).stderr(File::create(&stderr)?);
    let mut child = command.spawn().with_context(|| format!("cannot start `{line}`"))?;
    let status = wait_until(&format!("`{line}` to exit"), || Ok(child.try_wait()?));
    if status.is_err() {
        child.kill()?;
        child.wait()?;
    }
    let stdout = String::from_utf8_lossy(&fs::read(stdout)?).into_owned();
    let stderr = String::from_utf8_lossy(&fs::read(stderr)?).into_owned();
    let status = status.with_context(|| format!("{stdout}{stderr}"))?;
    Ok(Captured { status, stdout, stderr, line })
}

/// Calls `poll` until it returns a value. The timeout error mentions `event`.
pub fn wait_until<T>(event: &str, poll: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    harness::wait::poll(event, PROCESS_TIMEOUT, Duration::from_millis(20), poll)
}

/// Formats a command without its environment.
fn line(command: &Command) -> String {
    let args = std::iter::once(command.get_program()).chain(command.get_args());
    args.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capture_passes_input_and_reports_the_output_of_a_failure() {
        let echoed = capture(&mut Command::new("cat"), "hello\n").unwrap();
        assert_eq!(echoed.success().unwrap(), "hello");
        let failed = capture(Command::new("sh").args(["-c", "cat >&2; exit 3"]), "cause").unwrap();
        assert_eq!(failed.status.code(), Some(3));
        assert!(failed.success().unwrap_err().to_string().ends_with("cause"));
    }
}
