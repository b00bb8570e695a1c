//! The copier programs, and a worker that restarts a copier whenever it exits.

use anyhow::Result;
use harness::child::ChildProcess;
use std::path::PathBuf;
use std::process::Command;

use super::round::{GROUP, INPUT, OUTPUT, TestEnvironment};

/// The copiers' transaction timeout.
const TRANSACTION_TIMEOUT_MS: &str = "15000";

/// A program that copies a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Copier {
    /// Apache Kafka's TransactionalMessageCopier, two in a group, with random aborts
    Java,
    /// A consume-transform-produce loop using confluent-kafka, two in a group
    ConfluentKafka,
    /// A consume-transform-produce loop using aiokafka, one per partition
    Aiokafka,
    /// A consume-transform-produce loop using ottla-client, two in a group
    Ottla,
}

impl Copier {
    pub const ALL: [Copier; 4] =
        [Copier::Java, Copier::ConfluentKafka, Copier::Aiokafka, Copier::Ottla];

    /// Returns the output value that the program writes for an input value.
    pub fn transformed(self, value: &str) -> String {
        match self {
            Copier::Java => value.to_owned(),
            _ => value.chars().rev().collect(),
        }
    }

    /// Returns the command for copier `number`, which is also its partition if it uses manual
    /// assignment.
    fn command(self, ground: &TestEnvironment, bootstrap: &str, number: usize) -> Command {
        let id = format!("copier-{number}");
        let partition = number.to_string();
        if self == Copier::Java {
            let mut command = ground.java("org.apache.kafka.tools.TransactionalMessageCopier");
            command.args(["--broker-list", bootstrap, "--input-topic", INPUT]);
            command.args(["--input-partition", &partition, "--output-topic", OUTPUT]);
            command.args(["--consumer-group", GROUP, "--transactional-id", &id]);
            command.args(["--transaction-size", "50", "--enable-random-aborts"]);
            command.args(["--transaction-timeout", TRANSACTION_TIMEOUT_MS]);
            command.args(["--group-mode", "--use-group-metadata"]);
            return command;
        }
        let mut command = match self {
            Copier::Ottla => Command::new(&ground.rust_copier),
            _ => {
                let name = if self == Copier::Aiokafka { "aiokafka" } else { "confluent_kafka" };
                let mut command = Command::new(&ground.python);
                command.arg(ground.programs.join(format!("copy_with_{name}.py")));
                command
            }
        };
        command.args([bootstrap, INPUT, OUTPUT, GROUP, &id, &partition, TRANSACTION_TIMEOUT_MS]);
        command
    }
}

/// A copier process that is restarted when it exits.
pub struct Worker {
    copier: Copier,
    number: usize,
    log: PathBuf,
    child: ChildProcess,
    /// Number of processes that exited with an error.
    pub failures: u64,
    /// Number of processes that exited successfully.
    pub ends: u64,
}

impl Worker {
    pub fn start(
        copier: Copier,
        ground: &TestEnvironment,
        bootstrap: &str,
        number: usize,
    ) -> Result<Worker> {
        let log = ground.directory.join(format!("copier-{number}.log"));
        let child =
            ChildProcess::spawn_appending(&mut copier.command(ground, bootstrap, number), &log)?;
        ground.exit_watcher.watch(child.pid());
        Ok(Worker { copier, number, log, child, failures: 0, ends: 0 })
    }

    /// If the process has exited, counts the exit and restarts it.
    pub fn restart_if_exited(&mut self, ground: &TestEnvironment, bootstrap: &str) -> Result<()> {
        let Some(status) = self.child.exit_status() else { return Ok(()) };
        if status.success() {
            self.ends += 1;
        } else {
            self.failures += 1;
        }
        self.restart(ground, bootstrap)
    }

    /// Kills the process with SIGKILL and restarts it.
    pub fn kill_and_start(&mut self, ground: &TestEnvironment, bootstrap: &str) -> Result<()> {
        self.child.kill();
        self.restart(ground, bootstrap)
    }

    fn restart(&mut self, ground: &TestEnvironment, bootstrap: &str) -> Result<()> {
        let mut command = self.copier.command(ground, bootstrap, self.number);
        self.child = ChildProcess::spawn_appending(&mut command, &self.log)?;
        ground.exit_watcher.watch(self.child.pid());
        Ok(())
    }

    pub fn number(&self) -> usize {
        self.number
    }

    /// Returns the last lines of the copier's output.
    pub fn tail(&self) -> String {
        self.child.tail()
    }
}
