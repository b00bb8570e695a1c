//! Starts, kills and restarts the instances of a Streams application.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use harness::child::{ChildProcess, Signal};
use harness::wait::poll;

use super::environment::Environment;
use super::results::OUTPUTS;

/// Interval between progress checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// An application is considered finished after this long without new output. This spans many commit
/// intervals.
const QUIET: Duration = Duration::from_secs(3);
/// Timeout for processing the whole input.
const TIMEOUT: Duration = Duration::from_secs(600);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(90);
const SETTINGS: [&str; 4] = [
    "processing.guarantee=exactly_once_v2",
    "commit.interval.ms=100",
    "session.timeout.ms=3000",
    "heartbeat.interval.ms=500",
];

/// Library that an instance runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    /// Apache Kafka Streams.
    Jvm,
    /// `ottla-streams`.
    Ottla,
}

/// A running application.
pub struct Application<'a> {
    environment: &'a Environment,
    id: &'a str,
    instances: Vec<Instance>,
}

impl<'a> Application<'a> {
    /// Creates any missing output topics, and starts the instances with the extra settings in
    /// `extra`.
    pub fn start(
        environment: &'a Environment,
        library: Library,
        id: &'a str,
        instances: u8,
        extra: &[&str],
    ) -> Result<Application<'a>> {
        let existing = environment.ends()?;
        for (output, _) in OUTPUTS {
            let topic = format!("{id}.{output}");
            if !existing.contains(&format!("{topic}:")) {
                environment.create(&topic)?;
            }
        }
        let instances = (1..=instances)
            .map(|number| {
                Instance::start(environment, library, id, &format!("{library:?}-{number}"), extra)
            })
            .collect::<Result<_>>()?;
        Ok(Application { environment, id, instances })
    }

    /// Kills each instance once with SIGKILL during processing, and restarts it immediately.
    /// Returns the percentage of the input processed at the time of each kill.
    pub fn kill_in_turn(&mut self) -> Result<Vec<i64>> {
        let parts = i64::try_from(self.instances.len())? + 1;
        let mut kills = Vec::new();
        for at in 0..self.instances.len() {
            let due = 100 * (i64::try_from(at)? + 1) / parts;
            let done = poll("progress", TIMEOUT, POLL_INTERVAL, || {
                self.check()?;
                let (committed, records) = self.environment.progress(self.id)?;
                let done = 100 * committed / records.max(1);
                Ok((done >= due).then_some(done))
            })
            .with_context(|| format!("{} is not {due}% done:\n{}", self.id, self.tail()))?;
            self.instances[at].kill_and_start()?;
            kills.push(done);
        }
        Ok(kills)
    }

    /// Waits until the instances are running and every streams group member with one of these
    /// client ID prefixes has active tasks.
    pub fn await_tasks(&mut self, clients: &[&str]) -> Result<()> {
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        loop {
            self.check()?;
            let members = self.environment.members(self.id);
            let has_tasks = |client: &&str| {
                let client = format!(" {client}-StreamThread");
                members.lines().any(|line| line.contains(&client) && line.contains("ACTIVE"))
            };
            if clients.iter().all(has_tasks) && self.instances.iter().all(Instance::is_running) {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "{clients:?} lack tasks:\n{members}\n{}",
                self.tail()
            );
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the whole input is processed and no more output appears.
    pub fn settle(&mut self) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut ends = String::new();
        let mut since = Instant::now();
        loop {
            self.check()?;
            let (committed, records) = self.environment.progress(self.id)?;
            let now = self.environment.ends()?;
            let is_done = committed >= records
                && self.instances.iter().all(Instance::is_running)
                && !self.environment.has_open_transactions()?;
            if now != ends || !is_done {
                ends = now;
                since = Instant::now();
            } else if since.elapsed() >= QUIET {
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!(
                    "{} has processed {committed} of {records} records:\n{}",
                    self.id,
                    self.tail()
                );
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Stops all instances with SIGTERM. They may remain group members, because JVM instances do
    /// not leave the group.
    pub fn stop(mut self) -> Result<()> {
        for instance in &self.instances {
            instance.child.signal(Signal::TERM)?;
        }
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        for instance in &mut self.instances {
            instance.child.wait_for_exit(deadline.saturating_duration_since(Instant::now()))?;
        }
        Ok(())
    }

    /// Returns an error if an instance has exited unexpectedly.
    fn check(&mut self) -> Result<()> {
        self.instances.iter_mut().try_for_each(|instance| instance.child.check_running())
    }

    fn tail(&self) -> String {
        let logs = self.instances.iter().map(Instance::tail);
        logs.collect::<Vec<_>>().join("\n--\n")
    }
}

/// An instance whose process can be killed and restarted. The process is killed on drop.
pub struct Instance {
    command: Command,
    log: PathBuf,
    child: ChildProcess,
}

impl Instance {
    pub fn start(
        environment: &Environment,
        library: Library,
        id: &str,
        name: &str,
        extra: &[&str],
    ) -> Result<Instance> {
        let directory = environment.directory.join(format!("{id}-{name}"));
        fs::create_dir_all(&directory)?;
        let mut command = environment.program(library);
        command.args(["judged", &format!("application.id={id}")]);
        command.arg(format!("bootstrap.servers={}", environment.bootstrap()));
        command.arg(format!("state.dir={}", directory.join("state").display()));
        command.args(SETTINGS).args(extra);
        let log = directory.join("log");
        let child = ChildProcess::spawn_appending(&mut command, &log)?;
        Ok(Instance { command, log, child })
    }

    fn kill_and_start(&mut self) -> Result<()> {
        self.child.kill();
        self.child = ChildProcess::spawn_appending(&mut self.command, &self.log)?;
        Ok(())
    }

    /// Returns whether the last state that the instance printed is `RUNNING`.
    fn is_running(&self) -> bool {
        let log = self.child.output();
        let states = ["REBALANCING", "RUNNING", "PENDING_ERROR", "PENDING_SHUTDOWN", "ERROR"];
        log.lines().rfind(|line| states.contains(line)) == Some("RUNNING")
    }

    /// Waits for the instance to exit. Returns `None` on timeout.
    pub fn failure(mut self) -> Result<Option<String>> {
        let Ok(status) = self.child.wait_for_exit(SHUTDOWN_TIMEOUT) else { return Ok(None) };
        ensure!(!status.success(), "it ended without an error:\n{}", self.tail());
        Ok(Some(self.tail()))
    }

    fn tail(&self) -> String {
        self.child.tail()
    }
}
