//! The `ottla test-cluster` child process.
//!
//! The process exits and removes its data when its standard input closes. This module holds the
//! only write end of that pipe, so the cluster also stops when the test process is killed.

use std::collections::VecDeque;
use std::env;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::Error;

/// Number of log lines that an error includes.
const LOG_LINES_MAX: usize = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A running process, which stops when it is dropped.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    timeout: Duration,
    log: Arc<Mutex<VecDeque<String>>>,
    log_reader: JoinHandle<()>,
}

impl Process {
    /// Starts the process, and returns it with the first line of its standard output.
    pub(crate) async fn start(
        arguments: &[String],
        timeout: Duration,
    ) -> Result<(Process, String), Error> {
        let mut process = Process::spawn(arguments, timeout)?;
        let stdout = process.child.stdout.take().expect("standard output is piped");
        let first_line = spawn_blocking(move || BufReader::new(stdout).lines().next());
        match crate::timeout::timeout(timeout, first_line).await {
            Ok(Ok(Some(Ok(line)))) => Ok((process, line)),
            Ok(_) => {
                process.stop().await?;
                Err(Error::UnexpectedOutput { line: String::new() })
            }
            Err(_) => {
                let error = process.timeout_error("start");
                // The timeout is the cause, so it takes precedence over a failure to stop.
                let _ = process.stop().await;
                Err(error)
            }
        }
    }

    /// Stops the process without blocking the runtime.
    pub(crate) async fn stop(mut self) -> Result<(), Error> {
        let stopped = spawn_blocking(move || self.stop_blocking()).await;
        stopped.map_err(|error| Error::Process(error.into()))?
    }

    fn spawn(arguments: &[String], timeout: Duration) -> Result<Process, Error> {
        let configured = env::var_os("OTTLA_BINARY").filter(|path| !path.is_empty());
        let binary = configured.map_or_else(|| PathBuf::from("ottla"), PathBuf::from);
        let mut child = Command::new(&binary)
            .arg("test-cluster")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|source| Error::Spawn { binary, source })?;
        let stderr = child.stderr.take().expect("standard error is piped");
        let log = Arc::default();
        let log_reader = thread::spawn({
            let log = Arc::clone(&log);
            move || forward_log(stderr, &log)
        });
        Ok(Process { child, timeout, log, log_reader })
    }

    fn stop_blocking(&mut self) -> Result<(), Error> {
        let Some(stdin) = self.child.stdin.take() else { return Ok(()) };
        drop(stdin);
        let started_at = Instant::now();
        // The log reader finishes when the process exits, after it has read the last line.
        while started_at.elapsed() < self.timeout {
            match self.child.try_wait().map_err(Error::Process)? {
                Some(status) if status.success() => return Ok(()),
                Some(status) if self.log_reader.is_finished() => {
                    return Err(Error::Exited { status, log: self.log() });
                }
                _ => thread::sleep(POLL_INTERVAL),
            }
        }
        self.child.kill().map_err(Error::Process)?;
        self.child.wait().map_err(Error::Process)?;
        Err(self.timeout_error("stop"))
    }

    fn timeout_error(&self, operation: &'static str) -> Error {
        Error::Timeout { operation, timeout: self.timeout, log: self.log() }
    }

    fn log(&self) -> String {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).make_contiguous().join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.stop_blocking() {
            eprintln!("{error}");
        }
    }
}

/// Copies the log to the test's output, and keeps its last lines for error messages.
fn forward_log(stderr: ChildStderr, log: &Mutex<VecDeque<String>>) {
    for bytes in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&bytes).into_owned();
        eprintln!("{line}");
        let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
        if log.len() == LOG_LINES_MAX {
            log.pop_front();
        }
        log.push_back(line);
    }
}
