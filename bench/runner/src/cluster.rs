//! Benchmarks of three-node clusters. H3: unavailability when a leader fails. P6: P1 with three
//! replicas. M3: many partitions.

pub mod metadata;
pub mod moves;
pub mod quiet;

use super::produce::{GIGABYTE, PRODUCERS, records_per_second};
use super::server::{Ports, Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number};
use super::tools::{RunningTool, Tools};
use anyhow::{Context, Result};
use harness::child::Signal;
use serde_json::Value;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

const NODES: usize = 3;
/// Number of partitions in the failover benchmark.
const PARTITIONS: u64 = 12;
/// How long the load runs before the fault.
const LOAD_BEFORE_FAULT: Duration = Duration::from_secs(2);

/// How the leader is taken down.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Killed,
    Stopped,
    Restarted,
}

/// A cluster of three combined broker and controller nodes.
struct ThreeNodeCluster {
    server_dirs: Vec<ServerDirectory>,
    processes: Vec<Option<Process>>,
    /// The value of `controller.quorum.voters`.
    voters: String,
    /// The node to take down next. The previous one does not lead any partitions yet.
    next: usize,
}

impl ThreeNodeCluster {
    fn start(tools: &Tools, side: Side) -> Result<ThreeNodeCluster> {
        let ports: Vec<Ports> = (0..NODES).map(|_| Ports::free()).collect();
        let voters: Vec<String> = (1..)
            .zip(&ports)
            .map(|(id, ports)| format!("{id}@127.0.0.1:{}", ports.controller))
            .collect();
        let voters = voters.join(",");
        let server_dir = |(id, ports): (usize, &Ports)| {
            ServerDirectory::formatted(tools, side, *ports, |data| {
                settings(id, *ports, data, &voters)
            })
        };
        let mut server_dirs: Vec<ServerDirectory> =
            (1..).zip(&ports).map(server_dir).collect::<Result<_>>()?;
        // A single controller has no quorum, so start all nodes before waiting for any of them.
        let processes: Vec<_> = server_dirs
            .iter_mut()
            .map(|server_dir| server_dir.spawn().map(Some))
            .collect::<Result<_>>()?;
        Ok(ThreeNodeCluster { server_dirs, processes, voters, next: 0 })
    }

    fn bootstrap(&self, without: Option<usize>) -> String {
        let numbered = self.server_dirs.iter().enumerate();
        let others = numbered.filter(|(index, _)| Some(*index) != without);
        others.map(|(_, server_dir)| server_dir.bootstrap()).collect::<Vec<_>>().join(",")
    }

    /// Creates a topic with three replicas, and waits until all are in sync.
    fn create(&self, tools: &Tools, topic: &str, partitions: u64) -> Result<Value> {
        let address = self.server_dirs[0].bootstrap();
        let count = partitions.to_string();
        let arguments =
            ["create", "--bootstrap", address, "--topic", topic, "--partitions", &count];
        let requested = ["--replicas", "3"];
        // The first node is up before it has learned about the others.
        let mut tries = 0;
        while let Err(error) = tools.load(&[&arguments[..], &requested].concat()) {
            tries += 1;
            if tries == 600 {
                return Err(error);
            }
            thread::sleep(Duration::from_millis(100));
        }
        self.await_replicas(tools, topic, partitions)
    }

    /// Like `create`, but also waits until every partition has replicated a record. The metadata
    /// lists all replicas as in sync before any of their logs exist.
    fn create_and_write(&self, tools: &Tools, topic: &str, partitions: u64) -> Result<Value> {
        self.create(tools, topic, partitions)?;
        tools.load(&[
            "ack-all",
            &format!("--bootstrap={}", self.bootstrap(None)),
            &format!("--topic={topic}"),
            &format!("--partitions={partitions}"),
            "--acks=-1",
        ])?;
        self.await_replicas(tools, topic, partitions)
    }

    fn await_replicas(&self, tools: &Tools, topic: &str, partitions: u64) -> Result<Value> {
        self.await_leaders(tools, topic, partitions, None, &["--in-sync", "3"])
    }

    fn await_leaders(
        &self,
        tools: &Tools,
        topic: &str,
        partitions: u64,
        without: Option<usize>,
        extra: &[&str],
    ) -> Result<Value> {
        let nodes = self.bootstrap(without);
        let partitions = partitions.to_string();
        let arguments = ["await-leaders", "--bootstrap", &nodes, "--topic", topic, "--partitions"];
        tools.load(&[&arguments[..], &[&partitions], extra].concat())
    }

    fn process(&mut self, index: usize) -> Result<Process> {
        self.processes[index].take().context("the node is not running")
    }

    fn restart(&mut self, index: usize) -> Result<()> {
        self.processes[index] = Some(self.server_dirs[index].start()?);
        Ok(())
    }

    fn cpu_seconds(&self) -> Result<f64> {
        self.processes.iter().flatten().map(Process::cpu_seconds).sum()
    }
}

fn settings(id: usize, ports: Ports, data: &Path, voters: &str) -> String {
    let Ports { clients, controller } = ports;
    format!(
        "process.roles=broker,controller\nnode.id={id}\ncontroller.quorum.voters={voters}\n\
         listeners=PLAINTEXT://127.0.0.1:{clients},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{clients}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         min.insync.replicas=2\nlog.dirs={}\n",
        data.display()
    )
}

/// Runs benchmark H3.
pub fn failover(suite: &mut Suite) -> Result<()> {
    let mut clusters = [
        ThreeNodeCluster::start(&suite.tools, Side::Ottla)?,
        ThreeNodeCluster::start(&suite.tools, Side::Kafka)?,
    ];
    for cluster in &clusters {
        cluster.create(&suite.tools, "silence", PARTITIONS)?;
    }
    for (case, end) in [
        ("leader killed", Fault::Killed),
        ("leader stopped (SIGSTOP)", Fault::Stopped),
        ("rolling restart", Fault::Restarted),
    ] {
        suite.pairs(case, |suite, side| {
            let cluster = &mut clusters[usize::from(side == Side::Kafka)];
            let nodes = if matches!(end, Fault::Restarted) { NODES } else { 1 };
            let mut longest = 0.0_f64;
            for _ in 0..nodes {
                longest = longest.max(measure_downtime(suite, side, cluster, end)?);
            }
            Ok(vec![("silence_ms", longest)])
        })?;
    }
    Ok(())
}

/// Takes a node down and brings it back. Returns the longest unavailability of any partition, in
/// milliseconds.
fn measure_downtime(
    suite: &Suite,
    side: Side,
    cluster: &mut ThreeNodeCluster,
    end: Fault,
) -> Result<f64> {
    // Apache Kafka detects the failure after `broker.session.timeout.ms` (9 s).
    let seconds = if side == Side::Kafka { 20 } else { 10 };
    cluster.await_replicas(&suite.tools, "silence", PARTITIONS)?;
    let load = failover_load(suite, cluster, seconds)?;
    thread::sleep(LOAD_BEFORE_FAULT);
    let node = cluster.next;
    cluster.next = (node + 1) % NODES;
    let process = cluster.process(node)?;
    match end {
        Fault::Killed => {
            process.kill();
            let downtime = longest_ms(load)?;
            cluster.restart(node)?;
            Ok(downtime)
        }
        Fault::Stopped => {
            process.signal(Signal::STOP)?;
            let downtime = longest_ms(load)?;
            process.signal(Signal::CONT)?;
            cluster.processes[node] = Some(process);
            Ok(downtime)
        }
        Fault::Restarted => {
            process.stop()?;
            cluster.restart(node)?;
            longest_ms(load)
        }
    }
}

fn failover_load(suite: &Suite, cluster: &ThreeNodeCluster, seconds: u64) -> Result<RunningTool> {
    let nodes = cluster.bootstrap(None);
    let partitions = PARTITIONS.to_string();
    let topic = ["--topic", "silence", "--partitions", &partitions];
    let seconds = seconds.to_string();
    let arguments = ["silence", "--bootstrap", &nodes, "--seconds", &seconds];
    suite.tools.spawn_load(&[&arguments[..], &topic].concat())
}

fn longest_ms(load: RunningTool) -> Result<f64> {
    number(&load.report()?, "longest_ms")
}

/// Runs benchmark P6.
pub fn replicated(suite: &mut Suite) -> Result<()> {
    let clusters = [
        ThreeNodeCluster::start(&suite.tools, Side::Ottla)?,
        ThreeNodeCluster::start(&suite.tools, Side::Kafka)?,
    ];
    let mut number = 0;
    let mut produce = |suite: &Suite, side: Side| {
        number += 1;
        load_replicated(
            suite,
            &clusters[usize::from(side == Side::Kafka)],
            &format!("load-{number}"),
        )
    };
    // One round warms up the JIT compiler and the caches.
    for side in Side::BOTH {
        produce(suite, side)?;
    }
    suite.pairs("3 replicas, acks=all", produce)
}

fn load_replicated(suite: &Suite, cluster: &ThreeNodeCluster, topic: &str) -> Result<Metrics> {
    cluster.create(&suite.tools, topic, 16)?;
    let records = suite.scaled(1_000_000) / PRODUCERS;
    let count = records.to_string();
    let servers = format!("bootstrap.servers={}", cluster.bootstrap(None));
    let arguments = [
        &["--topic", topic, "--num-records", &count, "--record-size", "1024"][..],
        &["--throughput", "-1", "--producer-props", &servers, "acks=all", "linger.ms=5"],
    ]
    .concat();
    let before = cluster.cpu_seconds()?;
    let class = "org.apache.kafka.tools.ProducerPerformance";
    let producers: Vec<RunningTool> = (0..PRODUCERS)
        .map(|_| suite.tools.spawn_kafka_tool(class, &arguments))
        .collect::<Result<_>>()?;
    let mut records_per_s = 0.0;
    for producer in producers {
        records_per_s += records_per_second(&producer.output()?)?;
    }
    cluster.await_replicas(&suite.tools, topic, 16)?;
    let cpu = cluster.cpu_seconds()? - before;
    suite.tools.load(&[
        "delete",
        "--bootstrap",
        cluster.server_dirs[0].bootstrap(),
        "--topic",
        topic,
    ])?;
    let gigabytes = (records * PRODUCERS * 1024) as f64 / GIGABYTE;
    Ok(vec![("cpu_s_per_gb", cpu / gigabytes), ("records_per_s", records_per_s)])
}

/// M3: as many partitions as one request may create, with three replicas.
pub fn partitions(suite: &mut Suite) -> Result<()> {
    let partitions = suite.scaled(9_999);
    suite.pairs(&format!("{partitions} partitions, 3 replicas"), |suite, side| {
        let tools = &suite.tools;
        let mut cluster = ThreeNodeCluster::start(tools, side)?;
        cluster.create(tools, "first", 1)?;
        let started_at = Instant::now();
        cluster.create_and_write(tools, "many", partitions)?;
        let created = started_at.elapsed().as_secs_f64();
        let started_at = Instant::now();
        cluster.process(0)?.stop()?;
        cluster.restart(0)?;
        cluster.await_replicas(tools, "many", partitions)?;
        let restarted = started_at.elapsed().as_secs_f64();
        let started_at = Instant::now();
        cluster.process(1)?.kill();
        cluster.await_leaders(tools, "many", partitions, Some(1), &["--without", "2"])?;
        let lost = started_at.elapsed().as_secs_f64();
        Ok(vec![("create_s", created), ("restart_s", restarted), ("lost_s", lost)])
    })
}
