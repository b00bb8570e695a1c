//! D1 and D2: the CPU time that a destination spends on each GB that it copies from another cluster.

use std::fmt;
use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::produce::{GIGABYTE, LoadSettings, PRODUCERS, fresh_topic};
use super::server::{Process, ServerDirectory, Side};
use super::streams::output;
use super::suite::{Metrics, Suite, number};
use super::tools::{Tools, sum_end_offsets};

const WAIT_TIMEOUT: Duration = Duration::from_secs(600);
/// Long, because the destination's CPU time includes its responses to each poll.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// One direction between single nodes, with unchanged topic names.
const MIRROR_MAKER_SETTINGS: &str = "clusters=source,target
source->target.enabled=true
target->source.emit.heartbeats.enabled=false
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
";

/// How records reach the destination.
#[derive(Clone, Copy, Debug)]
pub enum Method {
    /// A cluster mirror on an Ottla node.
    Mirror,
    /// Produce requests to an Ottla node.
    Producer,
    /// Apache's MirrorMaker, which produces to a Kafka broker.
    MirrorMaker,
}

impl fmt::Display for Method {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Method::Mirror => "ottla",
            Method::Producer => "producing",
            Method::MirrorMaker => "MirrorMaker and Kafka",
        })
    }
}

/// Compares a cluster mirror with another method.
pub fn compare(suite: &mut Suite, reference: Method) -> Result<()> {
    let full_speed = full_speed(suite);
    // A mirror that keeps up gets few batches from each fetch, so each byte costs more.
    let steady =
        LoadSettings { requests: None, rate: 1000, seconds: suite.seconds(20), ..full_speed };
    for (case, load) in [("full speed", full_speed), ("1,000 batches a second", steady)] {
        let sides = [Method::Mirror, reference];
        suite.compare(case, sides, |suite, method| measure(suite, method, &load))?;
    }
    Ok(())
}

/// Returns a load of 1 GB in batches of 16 KB.
fn full_speed(suite: &Suite) -> LoadSettings {
    LoadSettings {
        partitions: 16,
        connections: PRODUCERS,
        in_flight: 5,
        batch_records: 16,
        requests: Some(suite.scaled(61_000)),
        ..LoadSettings::default()
    }
}

fn measure(suite: &Suite, method: Method, load: &LoadSettings) -> Result<Metrics> {
    let tools = &suite.tools;
    let mut source_dir = ServerDirectory::prepare(tools, Side::Ottla)?;
    let source = &source_dir.start()?;
    let topic = &fresh_topic(suite, source, load.partitions, &[])?;
    let direct = Pipeline { suite, topic, source, destination: source, worker: None };
    match method {
        Method::Producer => direct.measure(load),
        Method::Mirror => {
            let mut destination_dir = ServerDirectory::prepare(tools, Side::Ottla)?;
            let destination = &destination_dir.start()?;
            create_mirror(tools, source, destination)?;
            Pipeline { destination, ..direct }.measure(load)
        }
        Method::MirrorMaker => {
            let mut destination_dir = ServerDirectory::prepare(tools, Side::Kafka)?;
            let destination = &destination_dir.start()?;
            let worker = start_mirror_maker(tools, source, destination)?;
            Pipeline { destination, worker: Some(&worker), ..direct }.measure(load)
        }
    }
}

fn create_mirror(tools: &Tools, source: &Process, destination: &Process) -> Result<()> {
    let file = tools.directory.join("mirror.properties");
    fs::write(&file, format!("bootstrap.servers={}\n", source.bootstrap()))?;
    let mut command = tool(tools, "cluster-mirrors", destination);
    output(command.args(["--create", "--mirror", "source", "--mirror-config"]).arg(file))?;
    Ok(())
}

fn start_mirror_maker(tools: &Tools, source: &Process, target: &Process) -> Result<Process> {
    let file = tools.directory.join("mirror-maker.properties");
    let addresses = format!(
        "source.bootstrap.servers={}\ntarget.bootstrap.servers={}\n",
        source.bootstrap(),
        target.bootstrap()
    );
    fs::write(&file, addresses + MIRROR_MAKER_SETTINGS)?;
    Process::spawn(tools.mirror_maker()?.arg(file), &tools.directory, target.bootstrap())
}

fn tool(tools: &Tools, name: &str, node: &Process) -> Command {
    let mut command = Command::new(&tools.binary);
    command.args([name, "--bootstrap-server", node.bootstrap()]);
    command
}

/// The processes that a topic's records pass through.
struct Pipeline<'a> {
    suite: &'a Suite,
    topic: &'a str,
    source: &'a Process,
    destination: &'a Process,
    worker: Option<&'a Process>,
}

impl Pipeline<'_> {
    fn measure(&self, load: &LoadSettings) -> Result<Metrics> {
        self.await_copy()?;
        if !self.suite.is_smoke {
            self.transfer(&full_speed(self.suite))?;
            self.transfer(load)?;
        }
        self.suite.settle()?;
        let before = self.cpu_seconds()?;
        let gigabytes = self.transfer(load)?;
        Ok(vec![("cpu_s_per_gb", (self.cpu_seconds()? - before) / gigabytes)])
    }

    /// Produces the load and waits for its copy. Returns the size of its values in GB.
    fn transfer(&self, load: &LoadSettings) -> Result<f64> {
        let report = load.spawn(self.suite, self.source, self.topic)?.report()?;
        self.await_copy()?;
        Ok(number(&report, "bytes")? / GIGABYTE)
    }

    fn await_copy(&self) -> Result<()> {
        let expected = self.record_count(self.source)?;
        let copier = self.worker.unwrap_or(self.destination);
        let copied = copier.poll("the copied records", WAIT_TIMEOUT, POLL_INTERVAL, || {
            // The tool fails until the destination has the topic.
            Ok(self.record_count(self.destination).ok().filter(|copied| *copied >= expected))
        })?;
        ensure!(copied == expected, "the destination has {copied} records instead of {expected}");
        Ok(())
    }

    fn record_count(&self, node: &Process) -> Result<u64> {
        sum_end_offsets(&mut tool(&self.suite.tools, "get-offsets", node), self.topic)
    }

    fn cpu_seconds(&self) -> Result<f64> {
        self.worker.into_iter().chain([self.destination]).map(Process::cpu_seconds).sum()
    }
}
