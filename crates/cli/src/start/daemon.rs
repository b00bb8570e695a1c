//! `ottla start -daemon`: reruns the command in the background, with its output in
//! `logs/server.log`.
//!
//! Kafka's script returns immediately. `ottla start` waits briefly and prints the node's startup
//! message or error.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::signals::BACKGROUND;

/// Text that a node prints once it is ready.
pub(crate) const READY_MARKER: &str = "  stop with ";

/// How long to wait for the startup message. The wait is short, because a node in a cluster is not
/// ready until other nodes have started.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the node is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a node with these arguments in the background.
pub(super) fn start(arguments: &[String]) -> Result<(), EarlyExit> {
    let directory = std::env::var("LOG_DIR").unwrap_or_else(|_| "logs".to_owned());
    let directory = std::path::absolute(&directory).unwrap_or_else(|_| directory.into());
    let path = directory.join("server.log");
    let log = fs::create_dir_all(&directory)
        .and_then(|()| File::options().create(true).append(true).open(&path))
        .map_err(|error| {
            EarlyExit::error(format_args!(
                "error: cannot write {}: {error}\n  hint: set LOG_DIR to another directory for the \
             log",
                path.display()
            ))
        })?;
    let log_start = log.metadata().map_or(0, |log| log.len());
    let node = spawn(arguments, log).map_err(|error| {
        EarlyExit::error(format_args!("error: cannot start in the background: {error}"))
    })?;
    if Mode::current() == Mode::Apache { Ok(()) } else { report(node, &path, log_start) }
}

fn spawn(arguments: &[String], log: File) -> io::Result<Child> {
    let kept = arguments.iter().filter(|argument| argument.trim_start_matches('-') != "daemon");
    // On macOS the path may be a link such as `kafka-server-start`, whose name would select the
    // subcommand.
    Command::new(std::env::current_exe()?.canonicalize()?)
        .arg("start")
        .args(kept)
        .env(BACKGROUND, "1")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C in this terminal must not reach the node.
        .process_group(0)
        .spawn()
}

/// Prints the outcome of the startup. `log_start` is the size of the log before the node started.
fn report(mut node: Child, path: &Path, log_start: u64) -> Result<(), EarlyExit> {
    let started_at = Instant::now();
    let log = path.display();
    // Several nodes may share a log, so identify this node's startup message by its process ID.
    let last_line = format!("{READY_MARKER}   kill {}\n", node.id());
    while started_at.elapsed() < WAIT_TIMEOUT {
        let has_exited = node.try_wait().is_ok_and(|status| status.is_some());
        let output = format!("\n{}", output_since(path, log_start));
        if has_exited {
            let error = output
                .rsplit_once("\nerror: ")
                .map(|(_, error)| error.trim_end())
                .unwrap_or("the node exited");
            return Err(EarlyExit::error(format_args!("error: {error}\n  log: {log}")));
        }
        let before = output.split_once(&last_line).map(|(before, _)| before);
        if let Some((_, message)) = before.and_then(|before| before.rsplit_once("\nOttla ")) {
            return output::text(format_args!("Ottla {message}  log in       {log}\n{last_line}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    output::line(format_args!(
        "The node, process {}, is still starting; its log is {log}",
        node.id()
    ))
}

/// Returns a node's output after the first `log_start` bytes of its log file.
pub(crate) fn output_since(path: &Path, log_start: u64) -> String {
    let mut output = Vec::new();
    // Treat an unreadable file as empty.
    let _ = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(log_start))?;
        file.read_to_end(&mut output)
    });
    String::from_utf8_lossy(&output).into_owned()
}
