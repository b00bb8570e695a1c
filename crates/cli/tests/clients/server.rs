//! Runs a third-party server with a temporary directory and a loopback port.

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::net::{TcpStream, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// The environment variable that lists additional program directories, in the format of `PATH`.
const SERVER_PATH_VARIABLE: &str = "OTTLA_TEST_SERVERS";
/// How long to wait for a server to start listening.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Ports below the ephemeral range, so that no other socket takes a port while its server is down.
const PORTS: Range<u16> = 20_000..32_000;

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
    /// A UDP socket on the same port number, which stops other tests from choosing the port.
    _claim: UdpSocket,
    directory: TempDir,
    command: Vec<OsString>,
    process: Option<Child>,
}

impl Server {
    /// Reserves a directory and a free port for [`start`](Self::start).
    pub fn prepare() -> Server {
        let directory = TempDir::new().expect("temp dir is created");
        let claim = |port: u16| {
            let claim = UdpSocket::bind(("127.0.0.1", port)).ok()?;
            TcpStream::connect(("127.0.0.1", port)).is_err().then_some((port, claim))
        };
        // Choose randomly, so that a lingering client from one test does not reach the next test's
        // server.
        let skipped = RandomState::new().hash_one(0) as usize % (PORTS.len() / 2);
        let (port, _claim) = PORTS.skip(skipped).find_map(claim).expect("a free port");
        Server { port, _claim, directory, command: Vec::new(), process: None }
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
        let log = File::options().create(true).append(true).open(self.log_file()).expect("a log");
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).current_dir(self.directory());
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("cloned")).stderr(log);
        let process = self.process.insert(command.spawn().expect("the server starts"));
        let started_at = Instant::now();
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            let has_ended = process.try_wait().expect("a process").is_some();
            if has_ended || started_at.elapsed() > WAIT_TIMEOUT {
                panic!("the server is not listening:\n{}", self.log());
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // The process may have already exited.
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Returns the server's output from all runs.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    fn log_file(&self) -> PathBuf {
        self.directory().join("server.log")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
