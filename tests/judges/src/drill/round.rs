//! One crash test: a node, an input producer and two copiers run until the time is up and
//! everything is copied.

use anyhow::{Context, Result, ensure};
use harness::random::Random;
use harness::{Clients, example, ottla_binary};
use std::fmt;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::copier::{Copier, Worker};
use super::exit_watcher::ExitWatcher;
use super::feed::InputProducer;
use super::node::Node;
use super::verdict::{self, Verdict};

pub const INPUT: &str = "input";
pub const OUTPUT: &str = "output";
pub const GROUP: &str = "copiers";
/// The number of copiers, which is also the number of partitions.
pub const COPIERS: usize = 2;
/// Minimum and maximum interval between node kills.
const KILL_MS: Range<usize> = 1_500..6_000;
/// On average, one in this many node kills also kills a copier.
const COPIER_ONCE_IN: usize = 5;
/// Timeout for copying the remaining records after the last kill.
const FINISH_TIMEOUT: Duration = Duration::from_secs(240);

/// Paths and addresses for the run.
pub struct TestEnvironment {
    pub directory: PathBuf,
    pub binary: PathBuf,
    pub python: PathBuf,
    /// The Python copiers.
    pub programs: PathBuf,
    /// The Rust copier.
    pub rust_copier: PathBuf,
    /// Signals when one of the test's processes exits.
    pub exit_watcher: ExitWatcher,
    jars: String,
    keep: bool,
}

/// Settings for a crash test.
pub struct Plan {
    pub copier: Copier,
    pub transaction_version: u8,
    pub duration: Duration,
    pub rate: u64,
    pub seed: u64,
}

impl fmt::Display for Plan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let copier = self.copier;
        let version = self.transaction_version;
        write!(formatter, "{copier:?}, transaction.version {version}")
    }
}

impl TestEnvironment {
    /// Installs the clients and copies Ottla's programs, so that a concurrent build cannot affect
    /// the run.
    pub fn prepare(
        clients: &Clients,
        binary: Option<&Path>,
        copiers: &[Copier],
        keep: bool,
    ) -> Result<TestEnvironment> {
        clients.kcat()?;
        let jars = clients.jars()?;
        let python = clients.python()?;
        let directory = std::env::temp_dir().join(format!("ottla-drill-{}", std::process::id()));
        fs::create_dir_all(&directory)?;
        let built = ottla_binary(&clients.root);
        let from = binary.unwrap_or(&built);
        let binary = directory.join("ottla");
        fs::copy(from, &binary)
            .with_context(|| format!("{}\nhint: run `cargo build --release`", from.display()))?;
        let programs = clients.sources("drills");
        let rust_copier = directory.join("copy-with-ottla");
        if copiers.contains(&Copier::Ottla) {
            fs::copy(example(from, "copy-with-ottla")?, &rust_copier)?;
        }
        let exit_watcher = ExitWatcher::new();
        Ok(TestEnvironment {
            directory,
            binary,
            python,
            programs,
            rust_copier,
            exit_watcher,
            jars,
            keep,
        })
    }

    /// Returns a command that runs a Kafka class in a small JVM.
    pub fn java(&self, class: &str) -> Command {
        let mut command = Command::new("java");
        command.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", &self.jars, class]);
        command
    }

    /// Runs an Ottla command-line tool.
    fn tool(&self, arguments: &[&str]) -> Result<()> {
        let done = Command::new(&self.binary).args(arguments).output()?;
        let output = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "{arguments:?}: {output}");
        Ok(())
    }
}

impl Drop for TestEnvironment {
    fn drop(&mut self) {
        if self.keep {
            println!("kept: {}", self.directory.display());
        } else {
            // Errors are ignored because the files are in a temporary directory.
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// Runs one crash test and returns its statistics.
pub fn run(ground: &TestEnvironment, plan: &Plan) -> Result<Verdict> {
    for leftover in fs::read_dir(&ground.directory)?.flatten() {
        let path = leftover.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else if path != ground.binary && path != ground.rust_copier {
            fs::remove_file(path)?;
        }
    }
    let mut node = Node::start(ground, plan.transaction_version)?;
    let address = node.address().to_owned();
    for topic in [INPUT, OUTPUT] {
        let partitions = COPIERS.to_string();
        let create = ["topics", "--bootstrap-server", &address, "--create", "--topic", topic];
        ground.tool(&[&create[..], &["--partitions", &partitions]].concat())?;
    }
    let feed = InputProducer::start(ground, &address, plan.rate)?;
    let mut workers = Vec::new();
    for number in 0..COPIERS {
        workers.push(Worker::start(plan.copier, ground, &address, number)?);
    }
    let kills = inject_crashes(ground, plan, &mut node, &mut workers)?;
    let acked = feed.end().context("VerifiableProducer")?;
    finish(ground, &mut node, &mut workers)?;
    let failures = workers.iter().map(|worker| worker.failures).sum();
    drop(workers);
    let mut verdict = verdict::verify(ground, &address, plan.copier, &acked)?;
    verdict.kills = kills;
    verdict.failures = failures;
    Ok(verdict)
}

/// Kills the node every few seconds, and now and then a copier, until the time is up.
fn inject_crashes(
    ground: &TestEnvironment,
    plan: &Plan,
    node: &mut Node,
    workers: &mut [Worker],
) -> Result<u64> {
    let mut random = Random::from_seed(plan.seed);
    let end = Instant::now() + plan.duration;
    let mut kills = 0;
    let mut next = Instant::now() + Duration::from_secs(5);
    while Instant::now() < end {
        node.check()?;
        for worker in workers.iter_mut() {
            worker.restart_if_exited(ground, node.address())?;
        }
        if Instant::now() >= next {
            node.kill_and_start(ground)?;
            kills += 1;
            if random.one_in(COPIER_ONCE_IN) {
                let unlucky = random.below(workers.len());
                workers[unlucky].kill_and_start(ground, node.address())?;
            }
            let delay_ms = KILL_MS.start + random.below(KILL_MS.len());
            next = Instant::now() + Duration::from_millis(delay_ms as u64);
        }
        ground.exit_watcher.wait(next.min(end));
    }
    node.wait()?;
    Ok(kills)
}

/// Once the input and the kills have stopped, waits until each copier has reached the end of the
/// input in a process started after the last record was written.
fn finish(ground: &TestEnvironment, node: &mut Node, workers: &mut [Worker]) -> Result<()> {
    let ends: Vec<u64> = workers.iter().map(|worker| worker.ends).collect();
    let deadline = Instant::now() + FINISH_TIMEOUT;
    let is_done = |worker: &Worker| worker.ends >= ends[worker.number()] + 2;
    while !workers.iter().all(is_done) {
        node.check()?;
        for worker in workers.iter_mut() {
            worker.restart_if_exited(ground, node.address())?;
        }
        let output_path = || workers.iter().map(Worker::tail).collect::<Vec<_>>().join("\n--\n");
        ensure!(Instant::now() < deadline, "the rest is not copied in time:\n{}", output_path());
        ground.exit_watcher.wait(deadline);
    }
    Ok(())
}
