//! Benchmarks of three-node clusters. H3: unavailability when a leader fails. P6: P1 with three
//! replicas. M3: many partitions.

pub mod metadata;

use super::produce::{GIGABYTE, PRODUCERS, records_per_second};
use super::server::{Home, Ports, Process, Side};
use super::suite::{Figures, Suite, number};
use super::tools::{Running, Tools};
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};
use tooling::free_port;

const NODES: usize = 3;
/// Number of partitions in the failover benchmark.
const PARTITIONS: u64 = 12;
/// How long the load runs before the fault.
const BEFORE: Duration = Duration::from_secs(2);

/// How the leader is taken down.
#[derive(Clone, Copy, Debug)]
enum End {
    Killed,
    Stopped,
    Restarted,
}

/// A cluster of three combined broker and controller nodes.
struct Trio {
    homes: Vec<Home>,
    processes: Vec<Option<Process>>,
    /// The node to take down next. The previous one does not lead any partitions yet.
    next: usize,
}

impl Trio {
    fn start(tools: &Tools, side: Side) -> Result<Trio> {
        let ports = |_| Ok(Ports { clients: free_port()?, controller: free_port()? });
        let ports: Vec<Ports> = (0..NODES).map(ports).collect::<Result<_>>()?;
        let voters: Vec<String> = (1..)
            .zip(&ports)
            .map(|(id, ports)| format!("{id}@127.0.0.1:{}", ports.controller))
            .collect();
        let voters = voters.join(",");
        let home = |(id, ports): (usize, &Ports)| {
            Home::formatted(tools, side, *ports, |data| settings(id, *ports, data, &voters))
        };
        let mut homes: Vec<Home> = (1..).zip(&ports).map(home).collect::<Result<_>>()?;
        // A single controller has no quorum, so start all nodes before waiting for any of them.
        let processes: Vec<_> =
            homes.iter_mut().map(|home| home.spawn().map(Some)).collect::<Result<_>>()?;
        Ok(Trio { homes, processes, next: 0 })
    }

    fn bootstrap(&self, without: Option<usize>) -> String {
        let numbered = self.homes.iter().enumerate();
        let others = numbered.filter(|(place, _)| Some(*place) != without);
        others.map(|(_, home)| home.bootstrap()).collect::<Vec<_>>().join(",")
    }

    /// Creates a topic with three replicas, and waits until all are in sync.
    fn create(&self, tools: &Tools, topic: &str, partitions: u64) -> Result<Value> {
        let address = self.homes[0].bootstrap();
        let count = partitions.to_string();
        let arguments =
            ["create", "--bootstrap", address, "--topic", topic, "--partitions", &count];
        let wanted = ["--replicas", "3"];
        // The first node is up before it has learned about the others.
        let mut tries = 0;
        while let Err(error) = tools.load(&[&arguments[..], &wanted].concat()) {
            tries += 1;
            if tries == 600 {
                return Err(error);
            }
            thread::sleep(Duration::from_millis(100));
        }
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
        more: &[&str],
    ) -> Result<Value> {
        let nodes = self.bootstrap(without);
        let partitions = partitions.to_string();
        let arguments = ["await-leaders", "--bootstrap", &nodes, "--topic", topic, "--partitions"];
        tools.load(&[&arguments[..], &[&partitions], more].concat())
    }

    fn process(&mut self, place: usize) -> Result<Process> {
        self.processes[place].take().context("the node is not running")
    }

    fn restart(&mut self, place: usize) -> Result<()> {
        self.processes[place] = Some(self.homes[place].start()?);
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
pub fn silences(suite: &mut Suite) -> Result<()> {
    let mut trios =
        [Trio::start(&suite.tools, Side::Ottla)?, Trio::start(&suite.tools, Side::Kafka)?];
    for trio in &trios {
        trio.create(&suite.tools, "silence", PARTITIONS)?;
    }
    for (case, end) in [
        ("leader killed", End::Killed),
        ("leader stopped (SIGSTOP)", End::Stopped),
        ("rolling restart", End::Restarted),
    ] {
        suite.pairs(case, |suite, side| {
            let trio = &mut trios[usize::from(side == Side::Kafka)];
            let nodes = if matches!(end, End::Restarted) { NODES } else { 1 };
            let mut longest = 0.0_f64;
            for _ in 0..nodes {
                longest = longest.max(silence(suite, side, trio, end)?);
            }
            Ok(vec![("silence_ms", longest)])
        })?;
    }
    Ok(())
}

/// Takes a node down and brings it back. Returns the longest unavailability of any partition, in
/// milliseconds.
fn silence(suite: &Suite, side: Side, trio: &mut Trio, end: End) -> Result<f64> {
    // Apache Kafka notices after `broker.session.timeout.ms`, 9 s.
    let seconds = if side == Side::Kafka { 20 } else { 10 };
    trio.await_replicas(&suite.tools, "silence", PARTITIONS)?;
    let load = silence_load(suite, trio, seconds)?;
    thread::sleep(BEFORE);
    let node = trio.next;
    trio.next = (node + 1) % NODES;
    let process = trio.process(node)?;
    match end {
        End::Killed => {
            process.kill()?;
            let silence = longest_ms(load)?;
            trio.restart(node)?;
            Ok(silence)
        }
        End::Stopped => {
            process.signal("STOP")?;
            let silence = longest_ms(load)?;
            process.signal("CONT")?;
            trio.processes[node] = Some(process);
            Ok(silence)
        }
        End::Restarted => {
            process.stop()?;
            trio.restart(node)?;
            longest_ms(load)
        }
    }
}

fn silence_load(suite: &Suite, trio: &Trio, seconds: u64) -> Result<Running> {
    let nodes = trio.bootstrap(None);
    let partitions = PARTITIONS.to_string();
    let topic = ["--topic", "silence", "--partitions", &partitions];
    let seconds = seconds.to_string();
    let arguments = ["silence", "--bootstrap", &nodes, "--seconds", &seconds];
    suite.tools.spawn_load(&[&arguments[..], &topic].concat())
}

fn longest_ms(load: Running) -> Result<f64> {
    number(&load.report()?, "longest_ms")
}

/// Runs benchmark P6.
pub fn replicated(suite: &mut Suite) -> Result<()> {
    let trios = [Trio::start(&suite.tools, Side::Ottla)?, Trio::start(&suite.tools, Side::Kafka)?];
    let mut number = 0;
    let mut produce = |suite: &Suite, side: Side| {
        number += 1;
        load_replicated(suite, &trios[usize::from(side == Side::Kafka)], &format!("load-{number}"))
    };
    // One round warms up the JIT compiler and the caches.
    for side in Side::BOTH {
        produce(suite, side)?;
    }
    suite.pairs("3 replicas, acks=all", produce)
}

fn load_replicated(suite: &Suite, trio: &Trio, topic: &str) -> Result<Figures> {
    trio.create(&suite.tools, topic, 16)?;
    let records = suite.scaled(1_000_000) / PRODUCERS;
    let count = records.to_string();
    let servers = format!("bootstrap.servers={}", trio.bootstrap(None));
    let arguments = [
        &["--topic", topic, "--num-records", &count, "--record-size", "1024"][..],
        &["--throughput", "-1", "--producer-props", &servers, "acks=all", "linger.ms=5"],
    ]
    .concat();
    let before = trio.cpu_seconds()?;
    let class = "org.apache.kafka.tools.ProducerPerformance";
    let producers: Vec<Running> = (0..PRODUCERS)
        .map(|_| suite.tools.spawn_kafka_tool(class, &arguments))
        .collect::<Result<_>>()?;
    let mut records_per_s = 0.0;
    for producer in producers {
        records_per_s += records_per_second(&producer.output()?)?;
    }
    trio.await_replicas(&suite.tools, topic, 16)?;
    let cpu = trio.cpu_seconds()? - before;
    suite.tools.load(&["delete", "--bootstrap", trio.homes[0].bootstrap(), "--topic", topic])?;
    let gigabytes = (records * PRODUCERS * 1024) as f64 / GIGABYTE;
    Ok(vec![("cpu_s_per_gb", cpu / gigabytes), ("records_per_s", records_per_s)])
}

/// M3: as many partitions as one request may create, with three replicas.
pub fn partitions(suite: &mut Suite) -> Result<()> {
    let partitions = suite.scaled(9_999);
    suite.pairs(&format!("{partitions} partitions, 3 replicas"), |suite, side| {
        let tools = &suite.tools;
        let mut trio = Trio::start(tools, side)?;
        trio.create(tools, "first", 1)?;
        let begun = Instant::now();
        trio.create(tools, "many", partitions)?;
        let created = begun.elapsed().as_secs_f64();
        let begun = Instant::now();
        trio.process(0)?.stop()?;
        trio.restart(0)?;
        trio.await_replicas(tools, "many", partitions)?;
        let restarted = begun.elapsed().as_secs_f64();
        let begun = Instant::now();
        trio.process(1)?.kill()?;
        trio.await_leaders(tools, "many", partitions, Some(1), &["--without", "2"])?;
        let lost = begun.elapsed().as_secs_f64();
        Ok(vec![("create_s", created), ("restart_s", restarted), ("lost_s", lost)])
    })
}
