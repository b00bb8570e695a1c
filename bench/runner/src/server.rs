//! Prepares, starts and stops Ottla and Kafka servers. A prepared directory can be reused across
//! restarts.

use super::tools::Tools;
use super::usage;
use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{Advice, fadvise};
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tooling::{CLUSTER_ID, free_port, last_lines, single_node_kafka_settings};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(180);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(180);

/// Number of log lines to include in an error.
const LOG_LINES: usize = 30;

/// The server being measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Ottla,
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
        let port = free_port()?;
        let controller_port = free_port()?;
        let extra = extra(Ports { clients: port, controller: controller_port });
        let directory = tools.directory.join(format!("{side}-{port}"));
        fs::create_dir_all(&directory)?;
        let properties = directory.join("server.properties");
        let command = match side {
            Side::Ottla => {
                fs::write(&properties, ottla_settings(&directory, port) + &extra)?;
                let mut command = Command::new(&tools.binary);
                command.arg("start").arg(properties).current_dir(&directory);
                command
            }
            Side::Kafka => {
                let settings =
                    single_node_kafka_settings(&directory, port, controller_port) + &extra;
                fs::write(&properties, settings)?;
                let mut format = tools.server_java();
                format.arg("kafka.tools.StorageTool");
                format_storage(format, &properties)?;
                let mut command = tools.server_java();
                command.arg("kafka.Kafka").arg(&properties);
                command
            }
        };
        Ok(ServerDirectory { directory, command, bootstrap: format!("127.0.0.1:{port}") })
    }

    /// Creates a directory for a cluster node, formatted with that server's storage tool.
    /// `settings` receives the data directory.
    pub fn formatted(
        tools: &Tools,
        side: Side,
        ports: Ports,
        settings: impl Fn(&Path) -> String,
    ) -> Result<ServerDirectory> {
        let directory = tools.directory.join(format!("{side}-{}", ports.clients));
        fs::create_dir_all(&directory)?;
        let properties = directory.join("server.properties");
        fs::write(&properties, settings(&directory.join("data")))?;
        let command = match side {
            Side::Ottla => {
                let mut format = Command::new(&tools.binary);
                format.arg("storage");
                format_storage(format, &properties)?;
                let mut command = Command::new(&tools.binary);
                command.arg("start").arg(properties).current_dir(&directory);
                command
            }
            Side::Kafka => {
                let mut format = tools.server_java();
                format.arg("kafka.tools.StorageTool");
                format_storage(format, &properties)?;
                let mut command = tools.server_java();
                command.arg("kafka.Kafka").arg(&properties);
                command
            }
        };
        Ok(ServerDirectory {
            directory,
            command,
            bootstrap: format!("127.0.0.1:{}", ports.clients),
        })
    }

    /// Creates a directory for the minimal server in `bench/baseline`.
    pub fn baseline(tools: &Tools, partitions: u64, options: &[&str]) -> Result<ServerDirectory> {
        let port = free_port()?;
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
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while TcpStream::connect(&process.bootstrap).is_err() {
            if process.child.try_wait()?.is_some() || Instant::now() > deadline {
                bail!("the server did not start:\n{}", fs::read_to_string(&process.log)?);
            }
            thread::sleep(Duration::from_millis(5));
        }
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
    child: Child,
    bootstrap: String,
    log: PathBuf,
    /// Start time, in nanoseconds since the Unix epoch.
    pub started_ns: u64,
}

impl Process {
    /// Starts a command that listens on `address`, with its log in `directory`.
    pub fn spawn(command: &mut Command, directory: &Path, address: &str) -> Result<Process> {
        let path = directory.join("server.log");
        let log = File::create(&path)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let started_ns = now_ns();
        let child = command.spawn().context("cannot start the server")?;
        Ok(Process { child, bootstrap: address.to_owned(), log: path, started_ns })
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
        last_lines(&self.log, LOG_LINES)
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
        for directory in fs::read_dir(self.log.with_file_name("data"))? {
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

    /// Sends the named signal to the server.
    pub fn signal(&self, name: &str) -> Result<()> {
        let process = self.child.id().to_string();
        let sent = Command::new("kill").args(["-s", name, &process]).status()?;
        ensure!(sent.success(), "cannot send {name} to the server");
        Ok(())
    }

    /// Sends SIGTERM and waits for the server to exit.
    pub fn stop(mut self) -> Result<()> {
        self.signal("TERM")?;
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        while self.child.try_wait()?.is_none() {
            ensure!(Instant::now() < deadline, "the server did not shut down:\n{}", self.log());
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Kills the server with SIGKILL. Unlike in a power failure, the page cache survives.
    pub fn kill(mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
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

/// Formats the log directory with the server's own storage tool.
fn format_storage(mut tool: Command, properties: &Path) -> Result<()> {
    tool.args(["format", "--cluster-id", CLUSTER_ID, "--config"]);
    let output = tool.arg(properties).output().with_context(|| format!("cannot start {tool:?}"))?;
    ensure!(
        output.status.success(),
        "cannot format the log directory: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Returns the time in nanoseconds since the Unix epoch.
pub fn now_ns() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}
