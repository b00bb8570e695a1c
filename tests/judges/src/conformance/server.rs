//! Runs a fresh server on free loopback ports in a separate directory, and stops it by process ID.

use anyhow::{Result, bail};
use harness::address::free_port;
use harness::child::{ChildProcess, PROCESS_TIMEOUT, Signal};
use harness::launch::{self, CONFIG_FILE, LOG_FILE, single_node_kafka_settings};
use harness::logs;
use harness::{Clients, ottla_binary};
use std::cell::RefCell;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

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
    child: RefCell<ChildProcess>,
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
        let bootstrap = format!("127.0.0.1:{port}");
        let controller = format!("127.0.0.1:{controller_port}");
        let mut child = ChildProcess::spawn_logged(&mut command, &directory.join(LOG_FILE))?;
        child.wait_for_listener(&bootstrap)?;
        let process = Some(Process { command, child: RefCell::new(child) });
        Ok(Server { bootstrap, controller, directory, process })
    }

    /// Shuts the server down cleanly and restarts it with the same address and data.
    pub fn restart(&mut self) -> Result<()> {
        let Some(Process { command, child }) = &mut self.process else { return Ok(()) };
        let child = child.get_mut();
        child.stop_with(Signal::TERM, PROCESS_TIMEOUT)?;
        *child = ChildProcess::spawn_appending(command, &self.directory.join(LOG_FILE))?;
        child.wait_for_listener(&self.bootstrap)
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
        let runs = |process: &Process| process.child.borrow_mut().exit_status().is_none();
        self.process.as_ref().is_none_or(runs)
    }

    /// Returns the last lines of the server's output.
    pub fn log(&self) -> String {
        logs::tail(&self.directory.join(LOG_FILE))
    }

    /// Shuts the server down cleanly and removes its directory.
    pub fn stop(self) -> Result<()> {
        if let Some(process) = self.process {
            process.child.into_inner().stop_with(Signal::TERM, PROCESS_TIMEOUT)?;
            fs::remove_dir_all(&self.directory)?;
        }
        Ok(())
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
        let port = free_port();
        let controller_port = free_port();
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
    fs::write(layout.directory.join(CONFIG_FILE), settings)?;
    Ok(launch::ottla_command(Command::new(fs::canonicalize(binary)?), &layout.directory))
}

fn kafka(clients: &Clients, layout: &ServerLayout, settings: &str) -> Result<Command> {
    let has_reporter = settings.contains("metric.reporters=");
    let jars = if has_reporter { clients.classes(&["reporter"])? } else { clients.jars()? };
    fs::write(layout.directory.join(CONFIG_FILE), settings)?;
    launch::prepare_kafka(|| java(&jars), &layout.directory)
}

fn java(classpath: &str) -> Command {
    let mut command = Command::new("java");
    command.args(super::QUICK_JVM);
    command.args(["-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath]);
    command
}
