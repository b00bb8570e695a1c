//! The Ottla node that holds the input and output topics of both engines.

use super::generator::{self, Topic};
use crate::server::{Process, ServerDirectory, Side};
use crate::streams::output;
use crate::tools::{Tools, sum_end_offsets};
use anyhow::{Result, ensure};
use std::cell::Cell;
use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

pub const SEED: u64 = 1;
const PARTITIONS: &str = "4";
/// Output records carry event times in the past, so retention must not delete them.
const SETTINGS: &str = "\
log.retention.ms=-1
log.retention.check.interval.ms=86400000
group.initial.rebalance.delay.ms=0
ottla.topic.services.protected=false
";
/// Windowed keys are binary, and this deserializer escapes their tabs and line breaks.
const ESCAPED_KEYS: &str =
    "key.deserializer=org.apache.kafka.common.serialization.BytesDeserializer";

/// One execution of a query on one engine.
pub struct Run {
    /// A unique string that occurs in the names of all of the run's topics and groups.
    pub id: String,
    /// The binary that runs the SQL server.
    pub binary: PathBuf,
}

impl Run {
    pub fn results_topic(&self) -> String {
        format!("{}.results", self.id)
    }
}

/// A running node, which is killed on drop.
pub struct Broker {
    pub node: Process,
    _server_dir: ServerDirectory,
    binary: PathBuf,
    directory: PathBuf,
    runs: Cell<u32>,
}

impl Broker {
    pub fn start(tools: &Tools) -> Result<Broker> {
        Broker::start_with(tools, "")
    }

    /// Like `start`, with settings that take precedence.
    pub fn start_with(tools: &Tools, settings: &str) -> Result<Broker> {
        let mut server_dir =
            ServerDirectory::prepare_with(tools, Side::Ottla, |_| format!("{SETTINGS}{settings}"))?;
        Ok(Broker {
            node: server_dir.start()?,
            _server_dir: server_dir,
            binary: tools.binary.clone(),
            directory: tools.directory.clone(),
            runs: Cell::new(0),
        })
    }

    /// Creates and fills the input topics.
    pub fn load(&self, events: u64) -> Result<()> {
        let mut generated = 0;
        let mut files = Vec::new();
        for topic in Topic::ALL {
            files.push(BufWriter::new(File::create(self.input_file(topic))?));
        }
        for event in generator::side_input().chain(generator::events(SEED, events)) {
            let value = serde_json::to_string(&event)?;
            writeln!(files[event.topic() as usize], "{}\t{value}", event.key())?;
            generated += 1;
        }
        let mut stored = 0;
        for topic in Topic::ALL {
            files[topic as usize].flush()?;
            self.produce(topic)?;
            stored += self.record_count(topic.name())?;
        }
        ensure!(stored == generated, "the topics contain {stored} of {generated} records");
        Ok(())
    }

    /// Returns the file from which a topic is filled. Only the side input's file is kept, for Flink.
    pub fn input_file(&self, topic: Topic) -> PathBuf {
        self.directory.join(format!("{}.tsv", topic.name()))
    }

    /// Allocates a run and creates its output topic.
    pub fn begin_run(&self) -> Result<Run> {
        self.runs.set(self.runs.get() + 1);
        let run = Run { id: format!("run{:05}", self.runs.get()), binary: self.binary.clone() };
        self.create_topic(&run.results_topic())?;
        Ok(run)
    }

    /// Returns the names of a run's consumer groups.
    pub fn groups(&self, run: &Run) -> Result<Vec<String>> {
        let groups = output(self.tool("consumer-groups").arg("--list"))?;
        Ok(groups.lines().filter(|group| group.contains(&run.id)).map(str::to_owned).collect())
    }

    /// Returns the table of offsets that `ottla consumer-groups` prints.
    pub fn describe_group(&self, group: &str) -> Result<String> {
        output(self.tool("consumer-groups").args(["--describe", "--group", group]))
    }

    pub fn record_count(&self, topic: &str) -> Result<u64> {
        sum_end_offsets(&mut self.tool("get-offsets"), topic)
    }

    /// Returns a line for each record in the topic: the key, a tab and the value.
    pub fn consume(&self, topic: &str) -> Result<String> {
        let mut command = self.tool("console-consumer");
        // Transaction markers have offsets, so the number of records is not known.
        command.args(["--topic", topic, "--from-beginning", "--timeout-ms", "2000"]);
        command.args(["--isolation-level", "read_committed"]);
        command.args(["--formatter-property", "print.key=true"]);
        command.args(["--formatter-property", ESCAPED_KEYS]);
        output(&mut command)
    }

    /// Deletes a run's output, intermediate and internal topics.
    pub fn delete_topics(&self, run: &Run) -> Result<()> {
        // A pattern would skip the internal topics.
        let listing = output(self.tool("topics").arg("--list"))?;
        let is_of_run = |name: &&str| name.contains(&run.id);
        let names: Vec<&str> = listing.lines().filter(is_of_run).collect();
        output(self.tool("topics").args(["--delete", "--topic", &names.join(",")]))?;
        Ok(())
    }

    /// Creates a topic with a record for each line of a file. `options` are the console producer's.
    pub fn produce_file(&self, topic: &str, path: &Path, options: &[&str]) -> Result<()> {
        self.create_topic(topic)?;
        let mut command = self.tool("console-producer");
        output(command.args(["--topic", topic]).args(options).stdin(File::open(path)?))?;
        Ok(())
    }

    fn produce(&self, topic: Topic) -> Result<()> {
        let path = self.input_file(topic);
        self.produce_file(topic.name(), &path, &["--reader-property", "parse.key=true"])?;
        if topic != Topic::SideInput {
            fs::remove_file(path)?;
        }
        Ok(())
    }

    pub fn create_topic(&self, topic: &str) -> Result<()> {
        output(self.tool("topics").args([
            "--create",
            "--topic",
            topic,
            "--partitions",
            PARTITIONS,
        ]))?;
        Ok(())
    }

    /// Returns a command that runs one of Ottla's tools against this broker.
    pub fn tool(&self, name: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args([name, "--bootstrap-server", self.node.bootstrap()]);
        command
    }
}
