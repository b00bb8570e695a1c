//! A line-based channel to a running connector program.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as Pair;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BytesMut};
use ottla_connect_api::ConnectError;
use ottla_connect_api::process::{Answer, Codec, RUN, Request};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::task::JoinHandle;

/// The maximum length of a response line.
const LINE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The number of trailing stderr lines to include in an error.
const STDERR_TAIL_LINES: usize = 10;
/// How long a program has to exit after its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait for the rest of stderr after a program exits.
const STDERR_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The channel to a task's program. Requests and responses alternate, and all operations are
/// cancel-safe.
pub struct Channel {
    stream: Option<UnixStream>,
    child: Option<Child>,
    pub codec: Codec,
    /// Unwritten bytes of the last request.
    outgoing: BytesMut,
    /// Bytes received after the last complete response.
    incoming: BytesMut,
    /// Whether a response is pending.
    pub is_response_pending: bool,
    stderr_tail: Arc<Mutex<VecDeque<String>>>,
    /// Reads the program's standard error.
    reader: Option<std::thread::JoinHandle<()>>,
    end: Option<ExitState>,
}

/// The progress of collecting a program's exit status.
enum ExitState {
    Pending(JoinHandle<Option<ExitStatus>>),
    Exited(Option<ExitStatus>),
}

fn failed(error: std::io::Error) -> ConnectError {
    ConnectError::connect(error.to_string())
}

impl Channel {
    /// Starts a program.
    ///
    /// # Errors
    /// Fails if the process cannot be spawned.
    pub fn open(program: &Path, class: &str) -> Result<Channel, ConnectError> {
        // One socket serves as both stdin and stdout. Unlike a pipe, it supports async I/O here.
        let (own, theirs) = Pair::pair().map_err(failed)?;
        own.set_nonblocking(true).map_err(failed)?;
        let input = OwnedFd::from(theirs.try_clone().map_err(failed)?);
        let mut child = Command::new(program)
            .arg(RUN)
            .stdin(Stdio::from(input))
            .stdout(Stdio::from(OwnedFd::from(theirs)))
            .stderr(Stdio::piped())
            // Ctrl-C must reach only the worker, which then shuts its tasks down cleanly.
            .process_group(0)
            .spawn()
            .map_err(|error| {
                ConnectError::connect(format!("cannot start {}: {error}", program.display()))
            })?;
        let stderr_tail = Arc::new(Mutex::new(VecDeque::new()));
        let reader = child.stderr.take().map(|errors| {
            let kept = Arc::clone(&stderr_tail);
            let class = class.to_owned();
            // The thread exits with the program.
            std::thread::spawn(move || {
                for line in BufReader::new(errors).lines().map_while(Result::ok) {
                    tracing::info!(connector = class, "{line}");
                    let mut kept = kept.lock();
                    if kept.len() == STDERR_TAIL_LINES {
                        kept.pop_front();
                    }
                    kept.push_back(line);
                }
            })
        });
        Ok(Channel {
            stream: Some(UnixStream::from_std(own).map_err(failed)?),
            child: Some(child),
            codec: Codec::new(),
            outgoing: BytesMut::new(),
            incoming: BytesMut::new(),
            is_response_pending: false,
            stderr_tail,
            reader,
            end: None,
        })
    }

    /// Sends a request, unless the previous request is still pending, and waits for the response.
    ///
    /// # Errors
    /// Fails if the program has exited or responds with an error.
    pub async fn call(&mut self, request: &Request) -> Result<Answer, ConnectError> {
        let line =
            if self.is_response_pending { String::new() } else { self.codec.request(request)? };
        self.call_raw(&line).await.map(|(response, _)| response)
    }

    /// Like `ask`, but takes an encoded request and also returns the raw response line.
    ///
    /// # Errors
    /// Fails if the program has exited or responds with an error.
    pub async fn call_raw(&mut self, request: &str) -> Result<(Answer, String), ConnectError> {
        if !self.is_response_pending {
            self.outgoing.extend_from_slice(request.as_bytes());
            self.outgoing.extend_from_slice(b"\n");
            self.is_response_pending = true;
        }
        let line = match self.exchange().await {
            Ok(Some(line)) => line,
            Ok(None) => return Err(self.exit_error("its output ended").await),
            Err(error) => return Err(self.exit_error(&error.to_string()).await),
        };
        self.is_response_pending = false;
        let line = String::from_utf8_lossy(&line).into_owned();
        match self.codec.parse_answer(&line)? {
            Answer::Failed(error) => Err(error),
            response => Ok((response, line)),
        }
    }

    /// Writes the rest of the request and reads one line.
    async fn exchange(&mut self) -> std::io::Result<Option<BytesMut>> {
        let Some(stream) = &mut self.stream else { return Ok(None) };
        while !self.outgoing.is_empty() {
            if stream.write_buf(&mut self.outgoing).await? == 0 {
                return Ok(None);
            }
        }
        let mut searched = 0;
        loop {
            let found = self.incoming[searched..].iter().position(|byte| *byte == b'\n');
            if let Some(end) = found.map(|at| at + searched) {
                let line = self.incoming.split_to(end);
                self.incoming.advance(1);
                return Ok(Some(line));
            }
            searched = self.incoming.len();
            if searched > LINE_BYTES_MAX {
                let message = format!("a line of more than {LINE_BYTES_MAX} bytes");
                return Err(std::io::Error::other(message));
            }
            if stream.read_buf(&mut self.incoming).await? == 0 {
                return Ok(None);
            }
        }
    }

    /// Builds the error for a program that has exited, including the end of its stderr.
    async fn exit_error(&mut self, detail: &str) -> ConnectError {
        self.stream = None;
        let status =
            self.exit_status().await.map_or_else(|| detail.to_owned(), |status| status.to_string());
        let lines: Vec<String> = self.stderr_tail.lock().iter().cloned().collect();
        let error = ConnectError::connect(format!("the connector's program ended: {status}"));
        if lines.is_empty() {
            error
        } else {
            error.caused_by(ConnectError::connect(lines.join("\n")))
        }
    }

    /// Waits for the program's exit status and remaining stderr output. Cancel-safe.
    async fn exit_status(&mut self) -> Option<ExitStatus> {
        if let Some(mut child) = self.child.take() {
            let reader = self.reader.take();
            let ended = move || wait_and_drain_stderr(&mut child, reader.as_ref());
            self.end = Some(ExitState::Pending(tokio::task::spawn_blocking(ended)));
        }
        if let Some(ExitState::Pending(ended)) = &mut self.end {
            self.end = Some(ExitState::Exited(ended.await.ok().flatten()));
        }
        match self.end {
            Some(ExitState::Exited(status)) => status,
            _ => None,
        }
    }
}

/// Waits for a program to exit and for its stderr to be drained. The second wait is bounded,
/// because an orphaned child process can keep the pipe open.
fn wait_and_drain_stderr(
    child: &mut Child,
    reader: Option<&std::thread::JoinHandle<()>>,
) -> Option<ExitStatus> {
    let status = wait_or_kill(child);
    let started_at = Instant::now();
    while reader.is_some_and(|reader| !reader.is_finished())
        && started_at.elapsed() < STDERR_DRAIN_TIMEOUT
    {
        std::thread::sleep(EXIT_POLL_INTERVAL);
    }
    status
}

/// Waits for a program to exit, and kills it after a timeout.
fn wait_or_kill(child: &mut Child) -> Option<ExitStatus> {
    let started_at = Instant::now();
    while started_at.elapsed() < EXIT_TIMEOUT {
        if let Ok(Some(status)) = child.try_wait() {
            return Some(status);
        }
        std::thread::sleep(EXIT_POLL_INTERVAL);
    }
    tracing::warn!(
        process = child.id(),
        "connector program did not exit after its input was closed, killing it"
    );
    // Kill its children too. This fails harmlessly if the program has just exited.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    child.wait().ok()
}

/// The threads waiting for programs to exit.
static EXIT_WAITERS: Mutex<Vec<std::thread::JoinHandle<()>>> = Mutex::new(Vec::new());

/// Waits until every program that was asked to stop has exited. The worker must not exit earlier,
/// or hung programs would never be killed.
pub fn wait_for_exits() {
    let ending = std::mem::take(&mut *EXIT_WAITERS.lock());
    for thread in ending {
        if thread.join().is_err() {
            tracing::error!("panic while stopping a connector program");
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // Closing the program's input tells it to exit.
        self.stream = None;
        if let Some(mut child) = self.child.take() {
            let mut ending = EXIT_WAITERS.lock();
            ending.retain(|thread| !thread.is_finished());
            ending.push(std::thread::spawn(move || {
                wait_or_kill(&mut child);
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_script;
    use super::*;

    #[tokio::test]
    async fn a_caller_that_gives_up_learns_the_exit_status_later() {
        let directory = tempfile::TempDir::new().expect("a temporary directory");
        let script = "echo 'no more' >&2; exec <&- >&-; sleep 0.2; exit 3";
        let program = test_script::write(directory.path(), script);
        let mut channel = Channel::open(&program, "test").expect("started");
        let error = loop {
            let result = channel.call(&Request::Poll);
            if let Ok(response) = tokio::time::timeout(Duration::from_millis(1), result).await {
                break response.expect_err("the program has exited");
            }
        };
        let error = format!("{error:?}");
        assert!(error.contains("exit status: 3") && error.contains("no more"), "{error}");
    }
}
