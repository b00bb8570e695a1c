//! B1: produce latency while the balancer fills a new node or heals a lost one, compared with the
//! same cluster at rest just before.

use super::{ThreeNodeCluster, settings};
use crate::server::{Ports, Process, ServerDirectory, Side};
use crate::suite::{Metrics, Suite, number};
use crate::tools::{RunningTool, Tools};
use anyhow::{Result, ensure};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

const TOPIC: &str = "moves";
const PARTITIONS: u64 = 24;
/// The broker that is added or lost.
const FOURTH_NODE: usize = 4;
/// The number of replicas on each of four balanced brokers.
const REPLICAS_PER_NODE: u64 = PARTITIONS * 3 / 4;
/// Batches of 128 KB in each partition before the measurement.
const BACKLOG_BATCHES: u64 = 256;

const MOVING: &str = "ottla";
const AT_REST: &str = "at rest";

/// Runs benchmark B1.
pub fn latency(suite: &mut Suite) -> Result<()> {
    for (case, is_lost) in [("filling a new node", false), ("healing a lost node", true)] {
        suite.compare_pairs(case, [MOVING, AT_REST], |suite, order| {
            let mut metrics = measure(suite, is_lost)?;
            if order[0] == AT_REST {
                metrics.reverse();
            }
            Ok(metrics)
        })?;
    }
    Ok(())
}

/// Returns the metrics during the moves and at rest.
fn measure(suite: &Suite, is_lost: bool) -> Result<[Metrics; 2]> {
    let tools = &suite.tools;
    let cluster = ThreeNodeCluster::start(tools, Side::Ottla)?;
    cluster.create(tools, TOPIC, PARTITIONS)?;
    let (_directory, fourth) = start_fourth_node(tools, &cluster)?;
    if is_lost {
        balance(tools, &cluster, REPLICAS_PER_NODE)?;
        set_mode(tools, &cluster, "off")?;
    }
    let requests = format!("--requests={}", suite.scaled(BACKLOG_BATCHES) * PARTITIONS);
    produce(tools, &cluster, &["--rate=2000", "--batch-records=128", &requests])?.report()?;
    if is_lost {
        fourth.kill();
        let without = format!("--without={FOURTH_NODE}");
        cluster.await_leaders(tools, TOPIC, PARTITIONS, None, &[&without])?;
    }
    suite.settle()?;

    let load = ["--rate=1000", "--batch-records=4"];
    let producer = produce(tools, &cluster, &load)?;
    thread::sleep(Duration::from_secs(suite.seconds(8)));
    let at_rest = latencies(producer)?;

    let producer = produce(tools, &cluster, &load)?;
    let started_at = Instant::now();
    balance(tools, &cluster, if is_lost { 0 } else { REPLICAS_PER_NODE })?;
    let seconds = started_at.elapsed().as_secs_f64();
    let mut moving = latencies(producer)?;
    moving.push(("move_s", seconds));
    Ok([moving, at_rest])
}

fn start_fourth_node(
    tools: &Tools,
    cluster: &ThreeNodeCluster,
) -> Result<(ServerDirectory, Process)> {
    let ports = Ports::free();
    let mut directory = ServerDirectory::formatted(tools, Side::Ottla, ports, |data| {
        let combined = settings(FOURTH_NODE, ports, data, &cluster.voters);
        format!(
            "{combined}process.roles=broker\nlisteners=PLAINTEXT://127.0.0.1:{}\n",
            ports.clients
        )
    })?;
    let process = directory.start()?;
    Ok((directory, process))
}

/// Turns on the balancer, and waits until the moves have left `replicas` on the fourth node.
fn balance(tools: &Tools, cluster: &ThreeNodeCluster, replicas: u64) -> Result<()> {
    set_mode(tools, cluster, "continuous")?;
    let node = format!("--node={FOURTH_NODE}");
    let replicas = format!("--node-replicas={replicas}");
    cluster.await_leaders(tools, TOPIC, PARTITIONS, None, &["--in-sync=3", &node, &replicas])?;
    Ok(())
}

fn set_mode(tools: &Tools, cluster: &ThreeNodeCluster, mode: &str) -> Result<()> {
    let output = Command::new(&tools.binary)
        .args(["configs", "--bootstrap-server", cluster.server_dirs[0].bootstrap(), "--alter"])
        .args(["--entity-type", "brokers", "--entity-default", "--add-config"])
        .arg(format!("ottla.balancer.mode={mode},ottla.balancer.heal.after.ms=1"))
        .output()?;
    ensure!(output.status.success(), "cannot configure the balancer: {output:?}");
    Ok(())
}

fn produce(tools: &Tools, cluster: &ThreeNodeCluster, load: &[&str]) -> Result<RunningTool> {
    let bootstrap = cluster.server_dirs[0].bootstrap();
    let partitions = format!("--partitions={PARTITIONS}");
    let target = ["steady", "--bootstrap", bootstrap, "--topic", TOPIC, &partitions, "--acks=-1"];
    tools.spawn_load(&[&target, load].concat())
}

/// Stops a producer and returns its latencies.
fn latencies(producer: RunningTool) -> Result<Metrics> {
    let report = producer.report()?;
    let metric = |name| Ok((name, number(&report, name)?));
    ["p50_us", "p99_us", "p999_us"].into_iter().map(metric).collect()
}
