//! A server of others as a process, with a temporary directory and a port on the loopback.

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::net::{TcpStream, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Folders with programs beside those of `PATH`, written as that is.
const FOLDERS: &str = "OTTLA_TEST_SERVERS";
/// Longest wait for a server to listen.
const PATIENCE: Duration = Duration::from_secs(120);
/// Ports below those that the system hands out: no other socket gets one while its server is down.
const PORTS: Range<u16> = 20_000..32_000;

/// Finds a program. If it is not installed, prints the `skipped:` line by which `cargo xtask test` reports the calling
/// test as skipped, and returns `None`.
pub fn program(name: &str, package: &str) -> Option<PathBuf> {
    let lists = [std::env::var_os(FOLDERS), std::env::var_os("PATH"), Some("/usr/sbin".into())];
    let mut folders = lists.iter().flatten().flat_map(std::env::split_paths);
    let found = folders.find_map(|folder| Some(folder.join(name)).filter(|path| path.is_file()));
    if found.is_none() {
        eprintln!("skipped: {name} is not installed ({package})");
    }
    found
}

/// A server that ends with this value. It keeps its port and its files when it is killed and started again.
pub struct Server {
    pub port: u16,
    /// The same number for UDP, which keeps other tests from choosing it.
    _claim: UdpSocket,
    folder: TempDir,
    command: Vec<OsString>,
    process: Option<Child>,
}

impl Server {
    /// A directory and a free port, for [`start`](Self::start).
    pub fn prepare() -> Server {
        let folder = TempDir::new().expect("a temporary directory");
        let claim = |port: u16| {
            let claim = UdpSocket::bind(("127.0.0.1", port)).ok()?;
            TcpStream::connect(("127.0.0.1", port)).is_err().then_some((port, claim))
        };
        // By chance, so that a late client of one test does not meet the server of the next.
        let skipped = RandomState::new().hash_one(0) as usize % (PORTS.len() / 2);
        let (port, _claim) = PORTS.skip(skipped).find_map(claim).expect("a free port");
        Server { port, _claim, folder, command: Vec::new(), process: None }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs the program in the directory, and waits until it listens.
    pub fn start(&mut self, program: &Path, arguments: &[String]) {
        self.command =
            [program.into()].into_iter().chain(arguments.iter().map(Into::into)).collect();
        self.start_again();
    }

    pub fn start_again(&mut self) {
        self.kill();
        let log = File::options().create(true).append(true).open(self.log_file()).expect("a log");
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).current_dir(self.folder());
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("cloned")).stderr(log);
        let process = self.process.insert(command.spawn().expect("the server starts"));
        let begun = Instant::now();
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            let has_ended = process.try_wait().expect("a process").is_some();
            if has_ended || begun.elapsed() > PATIENCE {
                panic!("the server does not listen:\n{}", self.log());
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Ends the server by `kill -9`.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // It may have ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Output of all its runs.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file()).unwrap_or_default()
    }

    fn log_file(&self) -> PathBuf {
        self.folder().join("server.log")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
