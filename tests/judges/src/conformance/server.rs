//! Runs a fresh server on free loopback ports in a separate directory, and stops it by process ID.

use anyhow::{Context, Result, bail};
use std::cell::RefCell;
use std::fmt;
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::thread;
use std::time::{Duration, Instant};
use tooling::{
    CLUSTER_ID, Clients, free_port, last_lines, ottla_binary, single_node_kafka_settings,
};

const START_SECONDS: u64 = 180;
const STOP_SECONDS: u64 = 30;
/// Number of log lines to include in an error.
const LOG_LINES: usize = 60;

/// Server under test.
#[derive(Clone, Debug, PartialEq)]
pub enum Target {
    /// The release build of this work tree.
    Ottla,
    /// Apache Kafka from its published artifacts.
    Kafka,
    /// A cluster that is already running.
    Running(String),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        match text {
            "ottla" => Ok(Target::Ottla),
            "kafka" => Ok(Target::Kafka),
            address if address.contains(':') => Ok(Target::Running(address.to_owned())),
            _ => Err(format!("{text} is neither ottla, kafka nor host:port")),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Ottla => formatter.write_str("ottla"),
            Target::Kafka => formatter.write_str("kafka"),
            Target::Running(address) => formatter.write_str(address),
        }
    }
}

/// A running server, which is killed on drop.
pub struct Server {
    bootstrap: String,
    controller: String,
    directory: PathBuf,
    process: Option<Process>,
}

struct Process {
    /// The command that started the server.
    command: Command,
    child: RefCell<Child>,
}

impl Server {
    /// Starts a server with the extra settings in `extra`, and waits until it accepts connections.
    pub fn start(against: &Target, clients: &Clients, extra: &str) -> Result<Server> {
        if let Target::Running(address) = against {
            return Ok(Server {
                bootstrap: address.clone(),
                controller: String::new(),
                directory: PathBuf::new(),
                process: None,
            });
        }
        let layout = ServerLayout::new()?;
        let command = match against {
            Target::Ottla => {
                let binary = ottla_binary(&clients.root);
                ottla(&binary, &layout, &format!("{}{extra}", layout.minimal_settings()))?
            }
            _ => kafka(clients, &layout, &format!("{}{extra}", layout.settings()))?,
        };
        Server::spawn(command, layout)
    }

    /// Starts Apache Kafka and Ottla in parallel with identical settings, including those in
    /// `extra`.
    pub fn pair(clients: &Clients, binary: &Path, extra: &str) -> Result<(Server, Server)> {
        let layout = ServerLayout::new()?;
        let settings = format!("{}{extra}", layout.settings());
        let ottla = Server::spawn(ottla(binary, &layout, &settings)?, layout)?;
        let layout = ServerLayout::new()?;
        let settings = format!("{}{extra}", layout.settings());
        let kafka = Server::spawn(kafka(clients, &layout, &settings)?, layout)?;
        Ok((kafka, ottla))
    }

    fn spawn(mut command: Command, layout: ServerLayout) -> Result<Server> {
        let ServerLayout { directory, port, controller_port } = layout;
        let log = File::create(directory.join("server.log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let server = Server {
            bootstrap: format!("127.0.0.1:{port}"),
            controller: format!("127.0.0.1:{controller_port}"),
            directory,
            process: Some(Process::start(command)?),
        };
        server.await_start()?;
        Ok(server)
    }

    fn await_start(&self) -> Result<()> {
        let deadline = Instant::now() + Duration::from_secs(START_SECONDS);
        while TcpStream::connect(&self.bootstrap).is_err() {
            if !self.is_alive() || Instant::now() > deadline {
                bail!("the server did not start:\n{}", self.log());
            }
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Shuts the server down cleanly and restarts it with the same address and data.
    pub fn restart(&mut self) -> Result<()> {
        self.end()?;
        if let Some(process) = self.process.take() {
            self.process = Some(Process::start(process.command)?);
        }
        self.await_start()
    }

    /// Returns the host:port of the server's listener.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Returns the host:port of the controller listener, if there is one.
    pub fn controller(&self) -> &str {
        &self.controller
    }

    /// Returns the server's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether the process is still running. An external cluster is always considered
    /// alive.
    pub fn is_alive(&self) -> bool {
        let runs = |process: &Process| matches!(process.child.borrow_mut().try_wait(), Ok(None));
        self.process.as_ref().is_none_or(runs)
    }

    /// Returns the last lines of the server's output.
    pub fn log(&self) -> String {
        last_lines(&self.directory.join("server.log"), LOG_LINES)
    }

    /// Shuts the server down cleanly and removes its directory.
    pub fn stop(self) -> Result<()> {
        if self.process.is_some() {
            self.end()?;
            fs::remove_dir_all(&self.directory)?;
        }
        Ok(())
    }

    fn end(&self) -> Result<()> {
        let Some(process) = &self.process else { return Ok(()) };
        let pid = process.child.borrow().id().to_string();
        Command::new("kill").arg(&pid).status()?;
        let deadline = Instant::now() + Duration::from_secs(STOP_SECONDS);
        while self.is_alive() {
            if Instant::now() > deadline {
                bail!("the server did not end within {STOP_SECONDS} s of SIGTERM:\n{}", self.log());
            }
            thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl Process {
    fn start(mut command: Command) -> Result<Process> {
        let child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
        Ok(Process { command, child: RefCell::new(child) })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(process) = &self.process {
            let mut child = process.child.borrow_mut();
            // Both calls fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A server's ports and directory.
struct ServerLayout {
    directory: PathBuf,
    port: u16,
    controller_port: u16,
}

impl ServerLayout {
    fn new() -> Result<ServerLayout> {
        let port = free_port()?;
        let controller_port = free_port()?;
        let directory =
            std::env::temp_dir().join(format!("ottla-judged-{}-{port}", std::process::id()));
        fs::create_dir_all(&directory)?;
        Ok(ServerLayout { directory, port, controller_port })
    }

    /// Returns the minimal settings that Ottla needs.
    fn minimal_settings(&self) -> String {
        format!(
            "listeners=PLAINTEXT://127.0.0.1:{}\nlog.dirs={}\n\
             group.initial.rebalance.delay.ms=0\n",
            self.port,
            self.directory.join("data").display()
        )
    }

    /// Returns the settings for a single-node Apache Kafka cluster.
    fn settings(&self) -> String {
        let kafka = single_node_kafka_settings(&self.directory, self.port, self.controller_port);
        kafka + "group.initial.rebalance.delay.ms=0\n"
    }
}

fn ottla(binary: &Path, layout: &ServerLayout, settings: &str) -> Result<Command> {
    if !binary.exists() {
        bail!("{} is missing\nhint: run `cargo build --release`", binary.display());
    }
    let properties = layout.directory.join("server.properties");
    fs::write(&properties, settings)?;
    let mut command = Command::new(fs::canonicalize(binary)?);
    command.arg("start").arg(properties).current_dir(&layout.directory);
    Ok(command)
}

fn kafka(clients: &Clients, layout: &ServerLayout, settings: &str) -> Result<Command> {
    let has_reporter = settings.contains("metric.reporters=");
    let jars = if has_reporter { clients.classes(&["reporter"])? } else { clients.jars()? };
    let properties = layout.directory.join("server.properties");
    fs::write(&properties, settings)?;
    let formatted = java(&jars)
        .args(["kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config"])
        .arg(&properties)
        .output()
        .context("cannot start java")?;
    if !formatted.status.success() {
        bail!("cannot format: {}", String::from_utf8_lossy(&formatted.stderr));
    }
    let mut command = java(&jars);
    command.arg("kafka.Kafka").arg(&properties);
    Ok(command)
}

fn java(classpath: &str) -> Command {
    let mut command = Command::new("java");
    command.args(super::QUICK_JVM);
    command.args(["-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath]);
    command
}
