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
use ottla_tool_options::options::Stop;
use ottla_tool_options::output;

use super::signals::BACKGROUND;

/// Text that a node prints once it is ready.
pub(crate) const SERVES: &str = "  stop with ";

/// How long to wait for the startup message. The wait is short, because a node in a cluster is not
/// ready until other nodes have started.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the node is checked.
const LOOK: Duration = Duration::from_millis(20);

/// Starts a node with these arguments in the background.
pub(super) fn start(arguments: &[String]) -> Result<(), Stop> {
    let directory = std::env::var("LOG_DIR").unwrap_or_else(|_| "logs".to_owned());
    let directory = std::path::absolute(&directory).unwrap_or_else(|_| directory.into());
    let path = directory.join("server.log");
    let log = fs::create_dir_all(&directory)
        .and_then(|()| File::options().create(true).append(true).open(&path))
        .map_err(|error| {
            Stop::refused(format_args!(
                "error: cannot write {}: {error}\n  hint: set LOG_DIR to another directory for the \
             log",
                path.display()
            ))
        })?;
    let known = log.metadata().map_or(0, |log| log.len());
    let node = spawn(arguments, log).map_err(|error| {
        Stop::refused(format_args!("error: cannot start in the background: {error}"))
    })?;
    if Mode::current() == Mode::Apache { Ok(()) } else { report(node, &path, known) }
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

/// Prints the outcome of the startup. `known` is the size of the log before the node started.
fn report(mut node: Child, path: &Path, known: u64) -> Result<(), Stop> {
    let begun = Instant::now();
    let log = path.display();
    // Several nodes may share a log, so identify this node's startup message by its process ID.
    let last_line = format!("{SERVES}   kill {}\n", node.id());
    while begun.elapsed() < WAIT_TIMEOUT {
        let has_ended = node.try_wait().is_ok_and(|status| status.is_some());
        let said = format!("\n{}", output_since(path, known));
        if has_ended {
            let error = said
                .rsplit_once("\nerror: ")
                .map(|(_, error)| error.trim_end())
                .unwrap_or("the node exited");
            return Err(Stop::refused(format_args!("error: {error}\n  log: {log}")));
        }
        let before = said.split_once(&last_line).map(|(before, _)| before);
        if let Some((_, greeting)) = before.and_then(|before| before.rsplit_once("\nOttla ")) {
            return output::text(format_args!("Ottla {greeting}  log in       {log}\n{last_line}"));
        }
        std::thread::sleep(LOOK);
    }
    output::line(format_args!(
        "The node, process {}, is still starting; its log is {log}",
        node.id()
    ))
}

/// Returns a node's output after the first `known` bytes of its log file.
pub(crate) fn output_since(path: &Path, known: u64) -> String {
    let mut said = Vec::new();
    // Treat an unreadable file as empty.
    let _ = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(known))?;
        file.read_to_end(&mut said)
    });
    String::from_utf8_lossy(&said).into_owned()
}
