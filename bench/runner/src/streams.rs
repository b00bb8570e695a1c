//! X1: compares applications on `ottla-streams` and on Kafka Streams. Both use the same Ottla node.

use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, wait_until};
use super::tools::Tools;
use super::usage::{cpu_seconds, peak_mb};
use anyhow::{Context, Result, ensure};
use harness::child::{ChildProcess, Signal};
use harness::wait::poll;
use std::cell::{Cell, RefCell};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const PARTITIONS: &str = "4";
const KEYS: u64 = 100_000;
const MINUTES_MS: u128 = 60_000;
/// Percentage of the input left unmeasured while the JVM's JIT compiler warms up.
const WARM_PERCENT: i64 = 30;
/// Most polls start a process, which competes with the application for the cores.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(900);
/// The options from `kafka-run-class.sh`, with the heap size doubled.
const JVM_OPTIONS: [&str; 6] = [
    "-Xmx512M",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
];

/// Runs benchmark X1.
pub fn applications(suite: &mut Suite) -> Result<()> {
    for (topology, records) in [
        ("filter-and-map", 6_000_000),
        ("windowed-count", 3_000_000),
        ("stream-table-join", 3_000_000),
    ] {
        let testbed = Testbed::prepare(&suite.tools)?;
        if topology == "stream-table-join" {
            testbed.feed("rows", KEYS, KEYS)?;
        }
        testbed.feed("input", suite.scaled(records), KEYS)?;
        suite.pairs(topology, |_, side| testbed.throughput(topology, side))?;
    }
    let keys = suite.scaled(1_000_000);
    let testbed = Testbed::prepare(&suite.tools)?;
    testbed.feed("input", keys, keys)?;
    suite.pairs(&format!("restore of {keys} keys"), |_, side| testbed.restored(keys, side))
}

/// A node holding the input, plus the programs for both libraries.
pub(super) struct Testbed {
    node: Process,
    _server_dir: ServerDirectory,
    directory: PathBuf,
    /// The `ottla` binary, for its command-line tools.
    binary: PathBuf,
    /// The `ottla-streams` program, which also generates the input.
    instance: PathBuf,
    /// Class path of the Kafka Streams program.
    classpath: String,
    /// Counter that makes application IDs unique.
    applications: Cell<u32>,
}

impl Testbed {
    pub(super) fn prepare(tools: &Tools) -> Result<Testbed> {
        let (instance, classpath) = tools.streams()?;
        let mut server_dir = ServerDirectory::prepare(tools, Side::Ottla)?;
        let node = server_dir.start()?;
        let directory = tools.directory.clone();
        let binary = tools.binary.clone();
        let applications = Cell::new(0);
        Ok(Testbed {
            node,
            _server_dir: server_dir,
            directory,
            binary,
            instance,
            classpath,
            applications,
        })
    }

    /// Creates a topic and writes `records` records to it.
    pub(super) fn feed(&self, topic: &str, records: u64, keys: u64) -> Result<()> {
        self.tool(&["topics", "--create", "--topic", topic, "--partitions", PARTITIONS])?;
        // The timestamps are within the retention period, and all precede the first measurement.
        let base = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() - 60 * MINUTES_MS;
        let mut command = Command::new(&self.instance);
        command.args(["feed", topic, &format!("bootstrap.servers={}", self.node.bootstrap())]);
        command.args([
            format!("records={records}"),
            format!("keys={keys}"),
            format!("base={base}"),
        ]);
        output(&mut command).map(|_| ())
    }

    /// Returns the next application ID and creates its output topic.
    pub(super) fn application(&self, topology: &str) -> Result<String> {
        self.applications.set(self.applications.get() + 1);
        let id = format!("{topology}-{}", self.applications.get());
        let results = format!("{id}.results");
        self.tool(&["topics", "--create", "--topic", &results, "--partitions", PARTITIONS])?;
        Ok(id)
    }

    /// Returns the node's address.
    pub(super) fn bootstrap(&self) -> &str {
        self.node.bootstrap()
    }

    /// Runs an application over the whole input.
    pub(super) fn throughput(&self, topology: &str, side: Side) -> Result<Metrics> {
        let id = self.application(topology)?;
        self.measured(Application::start(self, side, topology, &id)?)
    }

    /// Measures an application until it reaches the end of the input.
    pub(super) fn measured(&self, mut running: Application) -> Result<Metrics> {
        let id = running.id.clone();
        let (started_at, start_cpu, before) = running.wait_for_progress(self, WARM_PERCENT)?;
        let (ended_at, end_cpu, after) = running.wait_for_progress(self, 100)?;
        let records = (after - before) as f64;
        let metrics = vec![
            ("records_per_cpu_s", records / (end_cpu - start_cpu)),
            ("records_per_s", records / (ended_at - started_at).as_secs_f64()),
            ("peak_mb", peak_mb(running.child.id())?),
        ];
        running.stop()?;
        self.clean_up(&id)?;
        Ok(metrics)
    }

    /// Counts by key, deletes the local state, and measures the restart that restores it.
    fn restored(&self, keys: u64, side: Side) -> Result<Metrics> {
        let id = self.application("restore")?;
        let mut first = Application::start(self, side, "restore", &id)?;
        first.wait_for_progress(self, 100)?;
        first.stop()?;
        // Kafka Streams does not leave its group, and a new instance would wait for the old one.
        wait_until("the first instance's session to expire", || {
            let state = self.tool(&["consumer-groups", "--describe", "--state", "--group", &id])?;
            Ok(state.split_whitespace().any(|word| word == "Empty"))
        })?;
        fs::remove_dir_all(self.state(&id))?;
        let started_at = Instant::now();
        let mut running = Application::start(self, side, "restore", &id)?;
        running.wait(|running| Ok(running.child.output().lines().any(|line| line == "RUNNING")))?;
        let seconds = started_at.elapsed().as_secs_f64();
        let cpu = cpu_seconds(running.child.id())?;
        let metrics = vec![
            ("records_per_cpu_s", keys as f64 / cpu),
            ("records_per_s", keys as f64 / seconds),
            ("peak_mb", peak_mb(running.child.id())?),
        ];
        running.stop()?;
        self.clean_up(&id)?;
        Ok(metrics)
    }

    /// Deletes an application's state and topics, so that they do not fill the disk.
    fn clean_up(&self, id: &str) -> Result<()> {
        // An application without stores has no state.
        if self.state(id).exists() {
            fs::remove_dir_all(self.state(id))?;
        }
        let topic_pattern = format!("{id}[.-].*");
        self.tool(&["topics", "--delete", "--topic", &topic_pattern]).map(|_| ())
    }

    pub(super) fn state(&self, id: &str) -> PathBuf {
        self.directory.join(format!("{id}-state"))
    }

    /// Returns the number of input records that the group has committed, and the total number.
    fn progress(&self, group: &str) -> Result<(i64, i64)> {
        // The group does not exist until the first instance has joined.
        let described = self.tool(&["consumer-groups", "--describe", "--group", group]);
        let mut committed = 0;
        let mut records = 0;
        for line in described.unwrap_or_default().lines() {
            if let [_, "input", _, offset, end, ..] =
                line.split_whitespace().collect::<Vec<_>>()[..]
            {
                committed += offset.parse().unwrap_or(0);
                records += end.parse().unwrap_or(0);
            }
        }
        Ok((committed, records))
    }

    pub(super) fn tool(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.binary);
        output(command.args(arguments).args(["--bootstrap-server", self.node.bootstrap()]))
    }
}

/// A running instance, which is killed on drop.
pub(super) struct Application {
    id: String,
    /// Its consumer group.
    group: String,
    pub(super) child: ChildProcess,
}

impl Application {
    fn start(testbed: &Testbed, side: Side, topology: &str, id: &str) -> Result<Application> {
        let mut command = match side {
            Side::Ottla => Command::new(&testbed.instance),
            Side::Kafka => {
                let mut command = Command::new("java");
                command.args(JVM_OPTIONS).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error");
                command.args(["-cp", &testbed.classpath, "Instance"]);
                command
            }
        };
        command.args([topology, &format!("application.id={id}"), "commit.interval.ms=500"]);
        command.arg(format!("bootstrap.servers={}", testbed.node.bootstrap()));
        command.arg(format!("state.dir={}", testbed.state(id).display()));
        if topology == "restore" {
            command.args(["session.timeout.ms=6000", "heartbeat.interval.ms=1000"]);
        }
        Application::spawn(testbed, command, id)
    }

    /// Starts a command as the application `id`.
    pub(super) fn spawn(testbed: &Testbed, mut command: Command, id: &str) -> Result<Application> {
        let log = testbed.directory.join("instance.log");
        let child = ChildProcess::spawn_logged(&mut command, &log)?;
        Ok(Application { id: id.to_owned(), group: id.to_owned(), child })
    }

    /// Waits for a consumer group whose name starts with `prefix`, and tracks that group.
    pub(super) fn find_group(&mut self, testbed: &Testbed, prefix: &str) -> Result<()> {
        let found = RefCell::new(None);
        self.wait(|_| {
            let groups = testbed.tool(&["consumer-groups", "--list"])?;
            let topic_pattern = groups.lines().find(|group| group.starts_with(prefix));
            found.replace(topic_pattern.map(str::to_owned));
            Ok(found.borrow().is_some())
        })?;
        self.group = found.take().context("cannot find the consumer group")?;
        Ok(())
    }

    /// Waits until `percent` of the input is committed. Returns the time, the CPU time and the
    /// number of committed records.
    fn wait_for_progress(
        &mut self,
        testbed: &Testbed,
        percent: i64,
    ) -> Result<(Instant, f64, i64)> {
        let reached = Cell::new(0);
        self.wait(|running| {
            let (committed, records) = testbed.progress(&running.group)?;
            reached.set(committed);
            Ok(records > 0 && committed * 100 >= records * percent)
        })?;
        Ok((Instant::now(), cpu_seconds(self.child.id())?, reached.get()))
    }

    pub(super) fn wait(&mut self, condition: impl Fn(&Application) -> Result<bool>) -> Result<()> {
        let outcome = poll("the application", TIMEOUT, POLL_INTERVAL, || {
            if condition(self)? {
                return Ok(Some(()));
            }
            ensure!(self.child.exit_status().is_none(), "the application exited");
            Ok(None)
        });
        outcome.with_context(|| format!("{} has stopped:\n{}", self.id, self.child.output()))
    }

    pub(super) fn stop(mut self) -> Result<()> {
        self.child.stop_with(Signal::TERM, TIMEOUT)
    }
}

pub(super) fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    let out = String::from_utf8_lossy(&output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {out}{err}");
    Ok(out.into_owned())
}
