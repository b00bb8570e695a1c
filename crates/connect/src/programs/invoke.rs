//! Runs a connector program for a single request.

use std::io::{Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use rustix::process::{Pid, Signal, kill_process_group};

/// The timeout for describing a connector, generating task configurations or validating an offset.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a response.
const RESPONSE_BYTES_MAX: u64 = 1024 * 1024;

/// Runs a program with one argument and one line of input, and returns its output. The output is
/// empty if the program does not support the argument.
///
/// Blocks the thread for up to [`RESPONSE_TIMEOUT`].
///
/// # Errors
/// Fails if the program cannot be started or does not respond in time.
pub fn run_program(program: &Path, argument: &str, input: &str) -> Result<String, ConnectError> {
    run_with_timeout(RESPONSE_TIMEOUT, program, argument, input)
}

fn run_with_timeout(
    limit: Duration,
    program: &Path,
    argument: &str,
    input: &str,
) -> Result<String, ConnectError> {
    let shown = program.display();
    let failed = |error: std::io::Error| {
        ConnectError::retriable(format!("cannot run {shown} {argument}: {error}"))
    };
    let mut child = Command::new(program)
        .arg(argument)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(failed)?;
    // Do the I/O on separate threads, because the program may never read or write. The threads exit
    // with the program.
    if let Some(mut stdin) = child.stdin.take() {
        let line = format!("{input}\n");
        std::thread::spawn(move || {
            // A program that ignores its input may already have exited.
            let _ = stdin.write_all(line.as_bytes());
        });
    }
    let (sender, receiver) = mpsc::channel();
    if let Some(output) = child.stdout.take() {
        std::thread::spawn(move || {
            let mut text = String::new();
            let read = output.take(RESPONSE_BYTES_MAX).read_to_string(&mut text);
            // The receiver is gone after a timeout.
            let _ = sender.send(read.map(|_| text));
        });
    }
    let text = receiver.recv_timeout(limit);
    // The program has responded or timed out, so kill it along with its children.
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    child.wait().map_err(failed)?;
    match text {
        Ok(read) => read.map(|text| text.trim().to_owned()).map_err(failed),
        Err(_) => Err(ConnectError::retriable(format!(
            "the connector's program did not respond to `{argument}` within {} s\n  hint: run \
             `{shown} {argument}` to see what it is waiting for",
            limit.as_secs_f32()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::super::test_script;
    use super::*;

    /// Runs a script with more input than fits in a pipe buffer.
    fn run_script(script: &str, timeout: Duration) -> Result<String, ConnectError> {
        let directory = tempfile::tempdir().expect("a directory");
        let program = test_script::write(directory.path(), script);
        run_with_timeout(timeout, &program, "tasks", &"x".repeat(1 << 20))
    }

    #[test]
    fn hung_programs_are_reported_and_killed() {
        let started_at = Instant::now();
        for script in ["sleep 60", "cat > /dev/null; sleep 60 & wait"] {
            let error = run_script(script, Duration::from_secs(1)).expect_err("the program hangs");
            let is_reported = error.is_retriable() && error.message.contains("hint: run `");
            assert!(is_reported && error.message.contains("did not respond to `tasks`"), "{error}");
        }
        assert!(started_at.elapsed() < Duration::from_secs(30), "hung programs should be killed");
        let long = Duration::from_secs(60);
        assert_eq!(
            run_script("echo; echo '{}'", long).as_deref(),
            Ok("{}"),
            "a program may ignore its input"
        );
        assert_eq!(run_script("exit 1", long).as_deref(), Ok(""));
    }
}
