//! The cluster that applications work on, and the programs: instances of both libraries, the input, our own tools.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use tooling::{Clients, cache_folder, example, ottla_binary};

use super::Options;
use super::application::Library;
use crate::conformance::Server;

/// Topics that the application reads.
pub const INPUTS: [&str; 6] = ["customers", "profiles", "orders", "lines", "clicks", "searches"];
const PARTITIONS: &str = "4";
/// Settings of the cluster: groups notice soon that a member was killed.
const CLUSTER: &str = "group.min.session.timeout.ms=1000\noffsets.topic.num.partitions=5\n\
                       transaction.state.log.num.partitions=5\ntransaction.state.log.replication.factor=1\n\
                       transaction.state.log.min.isr=1\ngroup.streams.min.heartbeat.interval.ms=500\n\
                       group.streams.heartbeat.interval.ms=500\n";

/// A cluster with the input topics, and a folder for everything else.
pub struct Stage {
    pub folder: PathBuf,
    server: Server,
    binary: PathBuf,
    instance: PathBuf,
    classpath: String,
    /// Time of the first record of a stream, in milliseconds. Records must be young enough for retention.
    base_ms: u128,
    keep: bool,
}

impl Stage {
    pub fn prepare(root: &Path, options: &Options) -> Result<Stage> {
        let clients = Clients { root: root.to_owned(), cache: cache_folder()? };
        clients.kcat()?;
        let binary = ottla_binary(root).canonicalize().context("no node is built")?;
        let instance = example(&binary, "streams-instance")?;
        let classpath = clients.streams()?;
        let server = Server::start(&options.against, &clients, CLUSTER)?;
        let folder = std::env::temp_dir().join(format!(
            "ottla-streams-{}-{}",
            std::process::id(),
            server.bootstrap().replace(':', "-")
        ));
        fs::create_dir_all(&folder)?;
        let base_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() - 7_200_000;
        let keep = options.keep;
        let stage = Stage { folder, server, binary, instance, classpath, base_ms, keep };
        for topic in INPUTS {
            stage.create(topic)?;
        }
        Ok(stage)
    }

    pub fn bootstrap(&self) -> &str {
        self.server.bootstrap()
    }

    pub fn create(&self, topic: &str) -> Result<()> {
        self.tool(&["topics", "--create", "--topic", topic, "--partitions", PARTITIONS]).map(|_| ())
    }

    /// Writes one part of the input, of so many.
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

    /// The program of a library, which takes a topology and settings.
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

    /// Topology as a library describes it.
    pub fn description(&self, library: Library) -> Result<String> {
        let settings = ["application.id=judged", "bootstrap.servers=127.0.0.1:1"];
        run(self.program(library).args(["describe", "judged"]).args(settings))
    }

    /// Number of records that a group has committed of the input, and how many there are.
    pub fn progress(&self, group: &str) -> Result<(i64, i64)> {
        // One of the tools knows the group, and before the first instance has joined none does.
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
        let of_input = ends.lines().filter_map(|line| {
            let mut fields = line.split(':');
            let topic = fields.next().filter(|topic| INPUTS.contains(topic));
            topic.and(fields.nth(1))?.parse::<i64>().ok()
        });
        Ok((committed, of_input.sum()))
    }

    /// Members of a streams group with their tasks, one in each line.
    pub fn members(&self, group: &str) -> String {
        // The tool fails until the first member has joined.
        self.tool(&["streams-groups", "--describe", "--members", "--group", group])
            .unwrap_or_default()
    }

    /// True while a transaction is open, such as that of an instance that was killed: nobody reads what lies behind it.
    pub fn has_open_transactions(&self) -> Result<bool> {
        let mut command = Command::new(&self.binary);
        command.args(["transactions", "--bootstrap-server", self.bootstrap(), "list"]);
        let listed = run(&mut command)?;
        Ok(["Ongoing", "Prepare"].iter().any(|state| listed.contains(state)))
    }

    /// Ends of all partitions: `topic:partition:offset` in each line.
    pub fn ends(&self) -> Result<String> {
        self.tool(&["get-offsets", "--exclude-internal-topics"])
    }

    /// Output of one of our own tools.
    fn tool(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).args(["--bootstrap-server", self.bootstrap()]);
        run(&mut command)
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if self.keep {
            println!("kept: {}", self.folder.display());
        } else {
            // Files that cannot be removed lie in a temporary folder.
            let _ = fs::remove_dir_all(&self.folder);
            let _ = fs::remove_dir_all(self.server.folder());
        }
    }
}

/// Runs a program to its end and returns what it printed.
pub fn run(command: &mut Command) -> Result<String> {
    let done = command.output().with_context(|| format!("cannot run {command:?}"))?;
    let (out, err) = (String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr));
    ensure!(done.status.success(), "{command:?}: {out}{err}");
    Ok(out.into_owned())
}
