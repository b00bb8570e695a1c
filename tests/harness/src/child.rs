//! A running process and its log. All other process types of the harness are built on it.

use std::fs::File;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, bail, ensure};
pub use rustix::process::Signal;
use rustix::process::{Pid, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::{NamedTempFile, TempPath};

use crate::logs;
use crate::wait::{POLL_INTERVAL, poll};

/// A time limit for startup or shutdown that suffices for a JVM, and for a build under an emulator.
pub const PROCESS_TIMEOUT: Duration = Duration::from_secs(180);

/// Part of the message that every `ottla` server prints once it is ready.
pub(crate) const READY: &str = "  stop with ";

/// A process that is killed on drop. A failed wait returns an error with the end of its log.
pub struct ChildProcess {
    /// The name in messages and in `OTTLA_TEST_LOGS`.
    pub(crate) name: String,
    /// The time immediately before the process was created.
    pub started_at: SystemTime,
    child: Child,
    log: Option<PathBuf>,
    temporary_log: Option<TempPath>,
}

impl ChildProcess {
    /// Starts a command whose output goes to a temporary log.
    pub fn spawn(command: &mut Command) -> Result<ChildProcess> {
        let log = NamedTempFile::new()?.into_temp_path();
        let mut process = ChildProcess::spawn_logged(command, &log)?;
        process.temporary_log = Some(log);
        Ok(process)
    }

    /// Starts a command whose output replaces the contents of `log`.
    pub fn spawn_logged(command: &mut Command, log: &Path) -> Result<ChildProcess> {
        ChildProcess::redirected(command.stdin(Stdio::null()), File::create(log)?, log)
    }

    /// Starts a command whose output is appended to `log`.
    pub fn spawn_appending(command: &mut Command, log: &Path) -> Result<ChildProcess> {
        let file = File::options().create(true).append(true).open(log)?;
        ChildProcess::redirected(command.stdin(Stdio::null()), file, log)
    }

    pub(crate) fn redirected(
        command: &mut Command,
        file: File,
        log: &Path,
    ) -> Result<ChildProcess> {
        let mut process =
            ChildProcess::spawn_unlogged(command.stdout(file.try_clone()?).stderr(file))?;
        process.log = Some(log.to_owned());
        Ok(process)
    }

    /// Starts a command with the standard streams that the caller has configured.
    pub fn spawn_unlogged(command: &mut Command) -> Result<ChildProcess> {
        let started_at = SystemTime::now();
        let child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
        let program = Path::new(command.get_program()).file_name().unwrap_or_default();
        let name = format!("{}-{}", program.display(), child.id());
        Ok(ChildProcess { name, started_at, child, log: None, temporary_log: None })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Takes the standard output, which must be a pipe.
    pub fn take_stdout(&mut self) -> ChildStdout {
        self.child.stdout.take().expect("standard output is a pipe")
    }

    /// Returns the log so far.
    pub fn output(&self) -> String {
        self.log.as_deref().map(logs::read).unwrap_or_default()
    }

    /// Returns the last lines of the log.
    pub fn tail(&self) -> String {
        self.log.as_deref().map(logs::tail).unwrap_or_default()
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("only this value reaps the process")
    }

    /// Returns an error if the process has exited.
    pub fn check_running(&mut self) -> Result<()> {
        let Some(status) = self.exit_status() else { return Ok(()) };
        bail!("{} exited unexpectedly with {status}:\n{}", self.name, self.tail())
    }

    /// Waits until an `ottla` server has printed its startup message.
    pub fn wait_until_ready(&mut self) -> Result<()> {
        self.wait_for_output(READY)
    }

    /// Waits until the log contains `text`.
    pub fn wait_for_output(&mut self, text: &str) -> Result<()> {
        self.wait_until(&format!("{text:?}"), |process| process.output().contains(text))
    }

    /// Waits until `address` accepts connections.
    pub fn wait_for_listener(&mut self, address: &str) -> Result<()> {
        self.wait_until(&format!("a listener on {address}"), |_| {
            TcpStream::connect(address).is_ok()
        })
    }

    /// Waits until `condition` holds, and fails if the process exits first.
    pub fn wait_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) -> Result<()> {
        let outcome = poll(what, PROCESS_TIMEOUT, POLL_INTERVAL, || {
            // The status is read first, because a process may satisfy the condition and then exit.
            match (self.exit_status(), condition(self)) {
                (Some(status), false) => {
                    bail!("expected {what}, but the process exited with {status}")
                }
                (_, holds) => Ok(holds.then_some(())),
            }
        });
        self.with_tail(outcome)
    }

    /// Sends a signal to the process. For SIGSTOP, waits until the process has stopped.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(self.pid(), signal).with_context(|| format!("cannot signal {}", self.name))?;
        if signal == Signal::STOP {
            self.wait_until_stopped()?;
        }
        Ok(())
    }

    /// Waits until no thread of the process runs. SIGSTOP is delivered to one thread, and the
    /// others keep serving requests until that thread is scheduled.
    fn wait_until_stopped(&self) -> Result<()> {
        let states = WaitIdOptions::STOPPED | WaitIdOptions::EXITED;
        // `NOWAIT` leaves an exit status for `exit_status` to collect.
        let options = states | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = poll("the process to stop", PROCESS_TIMEOUT, POLL_INTERVAL, || {
            Ok(waitid(WaitId::Pid(self.pid()), options)?)
        });
        self.with_tail(status).map(drop)
    }

    /// Waits until the process exits with any status.
    pub fn wait_for_exit(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let status = poll("the process to exit", timeout, POLL_INTERVAL, || Ok(self.exit_status()));
        self.with_tail(status)
    }

    /// Waits until the process exits with status 0.
    pub fn wait_for_success(&mut self, timeout: Duration) -> Result<()> {
        let status = self.wait_for_exit(timeout)?;
        ensure!(status.success(), "{} exited with {status}:\n{}", self.name, self.tail());
        Ok(())
    }

    /// Sends SIGTERM and waits for a clean shutdown.
    pub fn stop(&mut self, timeout: Duration) -> Result<()> {
        self.signal(Signal::TERM)?;
        self.wait_for_success(timeout)
    }

    /// Sends a signal unless the process has exited, and waits until it exits with any status.
    pub fn stop_with(&mut self, signal: Signal, timeout: Duration) -> Result<()> {
        if self.exit_status().is_none() {
            self.signal(signal)?;
        }
        self.wait_for_exit(timeout).map(drop)
    }

    /// Kills the process with SIGKILL and waits until it has exited.
    pub fn kill(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn with_tail<T>(&self, outcome: Result<T>) -> Result<T> {
        outcome.or_else(|error| bail!("{}: {error}\n{}", self.name, self.tail()))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
        if let Some(log) = &self.log {
            logs::keep(&self.name, log);
            logs::print_on_panic(&self.name, log);
        }
    }
}
