//! M4: more partitions than one request may create, with one replica each. They are first created
//! on three real nodes, and then only in the metadata of a single node, assigned to simulated
//! brokers.
//!
//! Each case is compared with Ottla at a fifth of the partitions, to reveal costs that grow faster
//! than linearly.

use super::{ThreeNodeCluster, settings};
use crate::server::{Ports, Process, ServerDirectory, Side};
use crate::suite::{Metrics, Suite, number};
use anyhow::Result;
use harness::launch::CLUSTER_ID;
use std::fmt;
use std::time::Instant;

const TOPICS: u64 = 5;

/// The fraction of the full partition count that a side uses.
#[derive(Clone, Copy)]
enum Size {
    Whole = 1,
    Fifth = 5,
}

impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Size::Whole => Side::Ottla.fmt(formatter),
            Size::Fifth => formatter.write_str("a fifth"),
        }
    }
}

/// Runs benchmark M4.
pub fn partitions(suite: &mut Suite) -> Result<()> {
    let sizes = [Size::Whole, Size::Fifth];
    let per_topic = suite.scaled(9_000);
    let total = suite.scaled(1_000_000);
    let case = format!("{} partitions on three nodes, beside a fifth", per_topic * TOPICS);
    suite.compare(&case, sizes, |suite, size| on_disks(suite, per_topic / size as u64))?;
    let case = format!("{total} partitions without disks, beside a fifth");
    suite.compare(&case, sizes, |suite, size| in_metadata(suite, total / size as u64))
}

fn on_disks(suite: &Suite, partitions: u64) -> Result<Metrics> {
    let tools = &suite.tools;
    let mut cluster = ThreeNodeCluster::start(tools, Side::Ottla)?;
    cluster.create(tools, "first", 1)?;
    let resident = |cluster: &ThreeNodeCluster| -> Result<f64> {
        cluster.processes.iter().flatten().map(Process::resident_mb).sum()
    };
    let before = resident(&cluster)?;
    let count = partitions.to_string();
    let topics: Vec<String> = (0..TOPICS).map(|topic| format!("many-{topic}")).collect();
    let started_at = Instant::now();
    for topic in &topics {
        let address = cluster.server_dirs[0].bootstrap();
        tools.load(&[
            "create",
            "--bootstrap",
            address,
            "--topic",
            topic,
            "--partitions",
            &count,
        ])?;
    }
    let await_all = |cluster: &ThreeNodeCluster| -> Result<()> {
        topics.iter().try_for_each(|topic| {
            cluster.await_leaders(tools, topic, partitions, None, &[]).map(drop)
        })
    };
    await_all(&cluster)?;
    let created = started_at.elapsed().as_secs_f64();
    let grown = resident(&cluster)? - before;
    let started_at = Instant::now();
    cluster.process(1)?.kill();
    tools.load(&["await-lost", "--bootstrap", &cluster.bootstrap(Some(1)), "--node", "2"])?;
    let lost = started_at.elapsed().as_secs_f64();
    let started_at = Instant::now();
    cluster.restart(1)?;
    await_all(&cluster)?;
    Ok(vec![
        ("create_s", created),
        ("kb_per_partition", grown * 1e6 / 1024.0 / (partitions * TOPICS) as f64),
        ("lost_s", lost),
        ("restart_s", started_at.elapsed().as_secs_f64()),
    ])
}

fn in_metadata(suite: &Suite, partitions: u64) -> Result<Metrics> {
    let tools = &suite.tools;
    let ports = Ports::free();
    let controller = format!("127.0.0.1:{}", ports.controller);
    let voter = format!("1@{controller}");
    let mut server_dir = ServerDirectory::formatted(tools, Side::Ottla, ports, |data| {
        settings(1, ports, data, &voter)
    })?;
    let address = server_dir.bootstrap().to_owned();
    let process = server_dir.start()?;
    let first = ["first-ack", "--bootstrap", &address, "--topic", "first"];
    tools.load(&first)?;
    let before = process.resident_mb()?;
    let count = partitions.to_string();
    let report = tools.load(&[
        "diskless",
        "--bootstrap",
        &address,
        "--controller",
        &controller,
        "--cluster-id",
        CLUSTER_ID,
        "--partitions",
        &count,
    ])?;
    let grown = process.resident_mb()? - before;
    process.stop()?;
    let process = server_dir.spawn()?;
    let back = tools.load(&[&first[..], &["--existing"]].concat())?;
    let restart = (number(&back, "acked_at_ns")? - process.started_ns as f64) / 1e9;
    let again = process.resident_mb()? - before;
    process.stop()?;
    let kb = |grown: f64| grown * 1e6 / 1024.0 / partitions as f64;
    Ok(vec![
        ("create_s", number(&report, "create_s")?),
        ("lost_s", number(&report, "lost_s")?),
        ("back_s", number(&report, "back_s")?),
        ("restart_s", restart),
        ("kb_per_partition", kb(grown)),
        ("kb_after_restart", kb(again)),
    ])
}
