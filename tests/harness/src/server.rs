//! Runs a third-party server with a temporary directory and a loopback port.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::address::free_port;
use crate::child::ChildProcess;
use crate::logs;

/// The environment variable that lists additional program directories, in the format of `PATH`.
const SERVER_PATH_VARIABLE: &str = "OTTLA_TEST_SERVERS";

/// Finds a program. If it is not installed, returns `None` and prints the `skipped:` line that
/// makes `cargo xtask test` report the calling test as skipped.
pub fn program(name: &str, package: &str) -> Option<PathBuf> {
    let lists = [
        std::env::var_os(SERVER_PATH_VARIABLE),
        std::env::var_os("PATH"),
        Some("/usr/sbin".into()),
    ];
    let mut directories = lists.iter().flatten().flat_map(std::env::split_paths);
    let found =
        directories.find_map(|directory| Some(directory.join(name)).filter(|path| path.is_file()));
    if found.is_none() {
        eprintln!("skipped: {name} is not installed ({package})");
    }
    found
}

/// A server process that is killed on drop. It keeps its port and files across restarts.
pub struct Server {
    pub port: u16,
    command: Vec<OsString>,
    process: Option<ChildProcess>,
    directory: TempDir,
}

impl Server {
    /// Reserves a directory and a free port for [`start`](Self::start).
    pub fn prepare() -> Server {
        let directory = TempDir::new().expect("temp dir is created");
        Server { port: free_port(), directory, command: Vec::new(), process: None }
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Runs the program in the directory, and waits until it is listening.
    pub fn start(&mut self, program: &Path, arguments: &[String]) {
        self.command =
            [program.into()].into_iter().chain(arguments.iter().map(Into::into)).collect();
        self.restart();
    }

    pub fn restart(&mut self) {
        self.kill();
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).current_dir(self.directory());
        let process = ChildProcess::spawn_appending(&mut command, &self.log_file());
        let process = self.process.insert(process.expect("the server starts"));
        process.wait_for_listener(&format!("127.0.0.1:{}", self.port)).expect("the server listens");
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Returns the server's output from all runs.
    pub fn log(&self) -> String {
        logs::read(&self.log_file())
    }

    fn log_file(&self) -> PathBuf {
        self.directory().join("server.log")
    }
}
