//! Prepares, starts and stops Ottla and Kafka servers. A prepared directory can be reused across
//! restarts.

use super::tools::Tools;
use super::usage;
use anyhow::{Context, Result};
use harness::address::free_port;
use harness::child::{ChildProcess, PROCESS_TIMEOUT, Signal};
use harness::launch::{self, CONFIG_FILE, LOG_FILE, single_node_kafka_settings};
use harness::wait;
use rustix::fs::{Advice, fadvise};
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The server being measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Ottla,
    /// Apache Kafka, or the binary of `--against`.
    Kafka,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Ottla, Side::Kafka];
}

impl fmt::Display for Side {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Side::Ottla => "ottla",
            Side::Kafka => "kafka",
        })
    }
}

/// A server's ports on the loopback address.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    pub clients: u16,
    pub controller: u16,
}

impl Ports {
    pub fn free() -> Ports {
        Ports { clients: free_port(), controller: free_port() }
    }
}

/// A server's directory, and the command that starts a server on it. Dropping it removes the directory.
pub struct ServerDirectory {
    directory: PathBuf,
    command: Command,
    bootstrap: String,
}

impl ServerDirectory {
    /// Creates a server directory. For Kafka it is also formatted, which is not part of any
    /// measurement.
    pub fn prepare(tools: &Tools, side: Side) -> Result<ServerDirectory> {
        ServerDirectory::prepare_with(tools, side, |_| String::new())
    }

    /// Like `prepare`, with extra settings that may depend on the ports.
    pub fn prepare_with(
        tools: &Tools,
        side: Side,
        extra: impl Fn(Ports) -> String,
    ) -> Result<ServerDirectory> {
        let ports = Ports::free();
        ServerDirectory::create(tools, side, ports, |directory| {
            let settings = match tools.ottla_binary(side) {
                Some(_) => ottla_settings(directory, ports.clients),
                None => single_node_kafka_settings(directory, ports.clients, ports.controller),
            };
            settings + &extra(ports)
        })
    }

    /// Creates a directory for a cluster node, formatted with that server's storage tool.
    /// `settings` receives the data directory.
    pub fn formatted(
        tools: &Tools,
        side: Side,
        ports: Ports,
        settings: impl Fn(&Path) -> String,
    ) -> Result<ServerDirectory> {
        let created = ServerDirectory::create(tools, side, ports, |directory| {
            settings(&directory.join("data"))
        })?;
        if let Some(binary) = tools.ottla_binary(side) {
            launch::format_storage(Command::new(binary).arg("storage"), &created.directory, &[])?;
        }
        Ok(created)
    }

    fn create(
        tools: &Tools,
        side: Side,
        ports: Ports,
        settings: impl Fn(&Path) -> String,
    ) -> Result<ServerDirectory> {
        let directory = tools.directory.join(format!("{side}-{}", ports.clients));
        fs::create_dir_all(&directory)?;
        // Both servers give Kafka's guarantee, unless a workload overrides it.
        let durability = tools.ottla_binary(side).map_or("", |_| "ottla.durability=os\n");
        fs::write(directory.join(CONFIG_FILE), durability.to_owned() + &settings(&directory))?;
        let command = match tools.ottla_binary(side) {
            Some(binary) => launch::ottla_command(Command::new(binary), &directory),
            None => launch::prepare_kafka(|| tools.server_java(), &directory)?,
        };
        let bootstrap = format!("127.0.0.1:{}", ports.clients);
        Ok(ServerDirectory { directory, command, bootstrap })
    }

    /// Creates a directory for the minimal server in `bench/baseline`.
    pub fn baseline(tools: &Tools, partitions: u64, options: &[&str]) -> Result<ServerDirectory> {
        let port = free_port();
        let bootstrap = format!("127.0.0.1:{port}");
        let directory = tools.directory.join(format!("baseline-{port}"));
        fs::create_dir_all(&directory)?;
        let mut command = tools.baseline();
        command.args(["--listen", &bootstrap, "--partitions", &partitions.to_string()]);
        command.arg("--directory").arg(&directory).args(options);
        Ok(ServerDirectory { directory, command, bootstrap })
    }

    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Adds variables to the server's environment.
    pub fn set_variables(&mut self, variables: &[(&str, String)]) {
        self.command.envs(variables.iter().cloned());
    }

    /// Starts the server without waiting for it.
    pub fn spawn(&mut self) -> Result<Process> {
        Process::spawn(&mut self.command, &self.directory, &self.bootstrap)
    }

    /// Starts the server and waits until it accepts connections.
    pub fn start(&mut self) -> Result<Process> {
        let mut process = self.spawn()?;
        process.child.wait_for_listener(&self.bootstrap)?;
        Ok(process)
    }
}

impl Drop for ServerDirectory {
    fn drop(&mut self) {
        // Errors are ignored because the files are in a temporary directory.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// A running server, which is killed on drop.
pub struct Process {
    child: ChildProcess,
    bootstrap: String,
    data: PathBuf,
    /// Start time, in nanoseconds since the Unix epoch.
    pub started_ns: u64,
}

impl Process {
    /// Starts a command that listens on `address`, with its log in `directory`.
    pub fn spawn(command: &mut Command, directory: &Path, address: &str) -> Result<Process> {
        let child = ChildProcess::spawn_logged(command, &directory.join(LOG_FILE))?;
        let started_ns = child.started_at.duration_since(UNIX_EPOCH)?.as_nanos().try_into()?;
        let data = directory.join("data");
        Ok(Process { child, bootstrap: address.to_owned(), data, started_ns })
    }

    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Returns the user and system CPU time since the process started.
    pub fn cpu_seconds(&self) -> Result<f64> {
        self.with_log_context(usage::cpu_seconds(self.child.id()))
    }

    /// Returns the resident memory in MB (10^6 bytes).
    pub fn resident_mb(&self) -> Result<f64> {
        self.with_log_context(usage::resident_mb(self.child.id()))
    }

    /// Returns the peak resident memory in MB (10^6 bytes).
    pub fn peak_mb(&self) -> Result<f64> {
        self.with_log_context(usage::peak_mb(self.child.id()))
    }

    /// Returns a figure in MB (10^6 bytes) whose growth is the cost of added state.
    ///
    /// A JVM's resident size shows only how much of its heap it has ever touched, so Kafka's figure
    /// is its live heap. That favors Kafka, because it omits native memory and collector headroom.
    pub fn retained_mb(&self, side: Side) -> Result<f64> {
        match side {
            Side::Ottla => self.resident_mb(),
            Side::Kafka => usage::live_heap_mb(self.child.id()),
        }
    }

    /// Returns the number of bytes passed to `write` system calls since the process started.
    pub fn written_bytes(&self) -> Result<f64> {
        self.with_log_context(usage::written_bytes(self.child.id()))
    }

    /// Returns the last lines of the server's log.
    pub fn log(&self) -> String {
        self.child.tail()
    }

    /// Returns the number of open file descriptors.
    pub fn descriptors(&self) -> Result<f64> {
        Ok(fs::read_dir(format!("/proc/{}/fd", self.child.id()))?.count() as f64)
    }

    /// Flushes a topic's segments and evicts them from the page cache.
    pub fn evict(&self, topic: &str) -> Result<()> {
        for path in self.files(topic)? {
            let file = File::open(path)?;
            file.sync_all()?;
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
        Ok(())
    }

    /// Reads a topic's segments into the page cache, from which the kernel may have evicted them.
    pub fn preload(&self, topic: &str) -> Result<()> {
        for path in self.files(topic)? {
            io::copy(&mut File::open(path)?, &mut io::sink())?;
        }
        Ok(())
    }

    /// Returns the total size of a topic's local segments.
    pub fn bytes_on_disk(&self, topic: &str) -> Result<u64> {
        let mut files = self.files(topic)?;
        files.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
        // Retention may have deleted a segment since it was listed.
        Ok(files.iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum())
    }

    fn files(&self, topic: &str) -> Result<Vec<PathBuf>> {
        let prefix = format!("{topic}-");
        let mut files = Vec::new();
        for directory in fs::read_dir(&self.data)? {
            let directory = directory?;
            if directory.file_name().to_string_lossy().starts_with(&prefix) {
                for file in fs::read_dir(directory.path())? {
                    files.push(file?.path());
                }
            }
        }
        Ok(files)
    }

    /// Adds the tail of the log to the error if a measurement fails, since that means the server
    /// has exited.
    fn with_log_context(&self, metric: Result<f64>) -> Result<f64> {
        metric.with_context(|| format!("the server exited:\n{}", self.log()))
    }

    /// Polls until `check` returns a value, and fails if the server exits first.
    pub fn poll<T>(
        &self,
        what: &str,
        timeout: Duration,
        interval: Duration,
        mut check: impl FnMut() -> Result<Option<T>>,
    ) -> Result<T> {
        let outcome = wait::poll(what, timeout, interval, || {
            let value = check()?;
            if value.is_none() {
                usage::resident_mb(self.child.id()).context("the server exited")?;
            }
            Ok(value)
        });
        outcome.with_context(|| self.log())
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.child.signal(signal)
    }

    /// Sends SIGTERM and waits for the server to exit.
    pub fn stop(mut self) -> Result<()> {
        self.child.stop_with(Signal::TERM, PROCESS_TIMEOUT)
    }

    /// Kills the server with SIGKILL. Unlike in a power failure, the page cache survives.
    pub fn kill(mut self) {
        self.child.kill();
    }
}

/// Both servers, kept running so that they stay warm.
pub struct ServerPair {
    processes: [Process; 2],
    _server_dirs: [ServerDirectory; 2],
}

impl ServerPair {
    pub fn start(tools: &Tools) -> Result<ServerPair> {
        ServerPair::start_with(tools, |_, _| String::new())
    }

    /// Starts both servers with extra settings that may depend on their ports.
    pub fn start_with(tools: &Tools, extra: impl Fn(Side, Ports) -> String) -> Result<ServerPair> {
        let server_dir =
            |side| ServerDirectory::prepare_with(tools, side, |ports| extra(side, ports));
        let mut server_dirs = [server_dir(Side::Ottla)?, server_dir(Side::Kafka)?];
        let processes = [server_dirs[0].start()?, server_dirs[1].start()?];
        Ok(ServerPair { processes, _server_dirs: server_dirs })
    }

    pub fn get(&self, side: Side) -> &Process {
        match side {
            Side::Ottla => &self.processes[0],
            Side::Kafka => &self.processes[1],
        }
    }
}

fn ottla_settings(directory: &Path, port: u16) -> String {
    let data = directory.join("data");
    format!("listeners=PLAINTEXT://127.0.0.1:{port}\nlog.dirs={}\n", data.display())
}

/// Returns the time in nanoseconds since the Unix epoch.
pub fn now_ns() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}
