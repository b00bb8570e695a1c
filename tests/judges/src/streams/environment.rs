//! The test cluster and the programs that use it: instances of both libraries, the input generator
//! and Ottla's tools.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use harness::{Clients, cache_directory, example, ottla_binary};

use super::Options;
use super::application::Library;
use crate::conformance::Server;

/// Topics that the application reads.
pub const INPUTS: [&str; 6] = ["customers", "profiles", "orders", "lines", "clicks", "searches"];
const PARTITIONS: &str = "4";
/// Cluster settings that let groups detect a killed member quickly.
const CLUSTER: &str = "group.min.session.timeout.ms=1000\noffsets.topic.num.partitions=5\n\
                       transaction.state.log.num.partitions=5\ntransaction.state.log.replication.factor=1\n\
                       transaction.state.log.min.isr=1\ngroup.streams.min.heartbeat.interval.ms=500\n\
                       group.streams.heartbeat.interval.ms=500\n";

/// A cluster with the input topics, and a working directory.
pub struct Environment {
    pub directory: PathBuf,
    server: Server,
    binary: PathBuf,
    instance: PathBuf,
    classpath: String,
    /// Timestamp of a stream's first record, in milliseconds. It must be within the retention
    /// period.
    base_ms: u128,
    keep: bool,
}

impl Environment {
    pub fn prepare(root: &Path, options: &Options) -> Result<Environment> {
        let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
        clients.kcat()?;
        let binary = ottla_binary(root).canonicalize().context("no node is built")?;
        let instance = example(&binary, "streams-instance")?;
        let classpath = clients.streams()?;
        let server = Server::start(&options.against, &clients, CLUSTER)?;
        let directory = std::env::temp_dir().join(format!(
            "ottla-streams-{}-{}",
            std::process::id(),
            server.bootstrap().replace(':', "-")
        ));
        fs::create_dir_all(&directory)?;
        let base_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() - 7_200_000;
        let keep = options.keep;
        let environment =
            Environment { directory, server, binary, instance, classpath, base_ms, keep };
        for topic in INPUTS {
            environment.create(topic)?;
        }
        Ok(environment)
    }

    pub fn bootstrap(&self) -> &str {
        self.server.bootstrap()
    }

    pub fn create(&self, topic: &str) -> Result<()> {
        self.tool(&["topics", "--create", "--topic", topic, "--partitions", PARTITIONS]).map(|_| ())
    }

    /// Writes part number `part` of an input that is split into `parts`.
    pub fn feed(&self, options: &Options, part: u32, parts: u32) -> Result<()> {
        let settings = [
            format!("bootstrap.servers={}", self.bootstrap()),
            format!("records={}", options.records),
            format!("seed={}", options.seed),
            format!("part={part}"),
            format!("parts={parts}"),
            format!("base={}", self.base_ms),
        ];
        run(Command::new(&self.instance).args(["feed", "judged"]).args(settings)).map(|_| ())
    }

    /// Returns the command for a library's program, which takes a topology and settings.
    pub fn program(&self, library: Library) -> Command {
        match library {
            Library::Ottla => Command::new(&self.instance),
            Library::Jvm => {
                let mut command = Command::new("java");
                command.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
                command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp"]);
                command.arg(&self.classpath).arg("Instance");
                command
            }
        }
    }

    /// Returns a library's description of the topology.
    pub fn description(&self, library: Library) -> Result<String> {
        let settings = ["application.id=judged", "bootstrap.servers=127.0.0.1:1"];
        run(self.program(library).args(["describe", "judged"]).args(settings))
    }

    /// Returns the number of input records that the group has committed, and the total number.
    pub fn progress(&self, group: &str) -> Result<(i64, i64)> {
        // Only one of the tools finds the group, and neither does until the first instance has
        // joined.
        let tools: [&[&str]; 2] = [&["consumer-groups"], &["streams-groups", "--verbose"]];
        let described = tools.map(|tool| {
            self.tool(&[tool, &["--describe", "--group", group]].concat()).unwrap_or_default()
        });
        let described = described.concat();
        let mut committed = 0;
        for line in described.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            if let [_, topic, _, offset, ..] = fields[..]
                && INPUTS.contains(&topic)
            {
                committed += offset.parse().unwrap_or(0);
            }
        }
        let ends = self.ends()?;
        let input_ends = ends.lines().filter_map(|line| {
            let mut fields = line.split(':');
            let topic = fields.next().filter(|topic| INPUTS.contains(topic));
            topic.and(fields.nth(1))?.parse::<i64>().ok()
        });
        Ok((committed, input_ends.sum()))
    }

    /// Returns a streams group's members and their tasks, one per line.
    pub fn members(&self, group: &str) -> String {
        // The tool fails until the first member has joined.
        self.tool(&["streams-groups", "--describe", "--members", "--group", group])
            .unwrap_or_default()
    }

    /// Returns whether a transaction is open, for example from a killed instance. It hides all
    /// later records from consumers.
    pub fn has_open_transactions(&self) -> Result<bool> {
        let mut command = Command::new(&self.binary);
        command.args(["transactions", "--bootstrap-server", self.bootstrap(), "list"]);
        let listed = run(&mut command)?;
        Ok(["Ongoing", "Prepare"].iter().any(|state| listed.contains(state)))
    }

    /// Returns the end offsets of all partitions, as `topic:partition:offset` lines.
    pub fn ends(&self) -> Result<String> {
        self.tool(&["get-offsets", "--exclude-internal-topics"])
    }

    /// Runs an Ottla command-line tool and returns its output.
    fn tool(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).args(["--bootstrap-server", self.bootstrap()]);
        run(&mut command)
    }
}

impl Drop for Environment {
    fn drop(&mut self) {
        if self.keep {
            println!("kept: {}", self.directory.display());
        } else {
            // Errors are ignored because the files are in a temporary directory.
            let _ = fs::remove_dir_all(&self.directory);
            let _ = fs::remove_dir_all(self.server.directory());
        }
    }
}

/// Runs a program to completion and returns its output.
pub fn run(command: &mut Command) -> Result<String> {
    let done = command.output().with_context(|| format!("cannot run {command:?}"))?;
    let out = String::from_utf8_lossy(&done.stdout);
    let err = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{command:?}: {out}{err}");
    Ok(out.into_owned())
}
