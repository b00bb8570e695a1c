//! H1: heartbeats. G1: memory usage of groups and open transactions. G2: loading a million offsets.

use super::produce::{fresh_topic, warm_servers};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number};
use super::tools::{RunningTool, Tools};
use anyhow::{Context, Result};
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

const HEARTBEATS_PER_SECOND: &str = "10000";
const WARM_UP_SECONDS: u64 = 20;
/// Number of partitions in the topic. Each group in G2 commits an offset for all of them.
const PARTITIONS: u64 = 100;
/// Number of offsets that each group commits in G1.
const OFFSETS: &str = "10";
/// Groups per connection. Each first join blocks its connection for
/// `group.initial.rebalance.delay.ms`.
const GROUPS_PER_CONNECTION: u64 = 10;
/// How long a server idles before its memory usage is read.
const IDLE: Duration = Duration::from_secs(5);

/// Counter that makes group names unique.
static NEXT_GROUP: AtomicU64 = AtomicU64::new(0);

/// Runs benchmark H1.
pub fn heartbeats(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    for (case, protocol) in [("classic", "classic"), ("consumer protocol", "consumer")] {
        // So far only the produce path has been warmed up.
        let seconds = suite.seconds(WARM_UP_SECONDS);
        measure_heartbeats(suite, servers.get(Side::Kafka), protocol, seconds)?;
        suite.pairs(case, |suite, side| {
            measure_heartbeats(suite, servers.get(side), protocol, suite.seconds(10))
        })?;
    }
    Ok(())
}

/// Measures the heartbeats of 1,000 single-member groups.
fn measure_heartbeats(
    suite: &Suite,
    process: &Process,
    protocol: &str,
    seconds: u64,
) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, 1, &[])?;
    let group = format!("beating-{}", NEXT_GROUP.fetch_add(1, Ordering::Relaxed));
    let common = ["--bootstrap", process.bootstrap(), "--protocol", protocol];
    let join = ["--topic", &topic, "--group", &group, "--connections", "200"];
    let members = suite.tools.load(&[&["join"], &common[..], &join].concat())?;
    let path = suite.tools.directory.join("members.json");
    fs::write(&path, members.to_string())?;
    let path = path.to_str().context("the path is not valid UTF-8")?;
    let seconds = seconds.to_string();
    let pace = ["--members", path, "--rate", HEARTBEATS_PER_SECOND, "--seconds", &seconds];
    let before = process.cpu_seconds()?;
    let report =
        suite.tools.load(&[&["beat"], &common[..], &pace, &["--warm-up", "1"]].concat())?;
    let cpu = process.cpu_seconds()? - before;
    Ok(vec![
        ("cpu_us_per_heartbeat", cpu * 1e6 / number(&report, "requests")?),
        ("p50_us", number(&report, "p50_us")?),
        ("p99_us", number(&report, "p99_us")?),
    ])
}

/// Runs benchmark G1.
pub fn memory(suite: &mut Suite) -> Result<()> {
    let groups = suite.scaled(5_000);
    let ids = suite.scaled(10_000);
    suite.pairs(&format!("{groups} groups, {ids} open transactions"), |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let process = server_dir.start()?;
        let topic = fresh_topic(suite, &process, PARTITIONS, &[])?;
        let before = process.retained_mb(side)?;
        let numbers = [PARTITIONS, groups, ids, groups / GROUPS_PER_CONNECTION];
        let [partitions, groups, ids, connections] = numbers.map(|number| number.to_string());
        let report = suite.tools.load(&[
            "gather",
            "--bootstrap",
            process.bootstrap(),
            "--topic",
            &topic,
            "--partitions",
            &partitions,
            "--groups",
            &groups,
            "--offsets",
            OFFSETS,
            "--transactional-ids",
            &ids,
            "--connections",
            &connections,
        ])?;
        thread::sleep(IDLE);
        let resident = process.resident_mb()?;
        let grown = process.retained_mb(side)? - before;
        process.stop()?;
        Ok(vec![
            ("grown_mb", grown),
            ("resident_mb", resident),
            ("groups_s", number(&report, "groups_s")?),
            ("transactions_s", number(&report, "transactions_s")?),
        ])
    })
}

/// Runs benchmark G2. All groups share one offsets partition, except for one group, which must not
/// have to wait for the others.
pub fn loading(suite: &mut Suite) -> Result<()> {
    let groups = suite.scaled(10_000);
    let offsets = groups * PARTITIONS;
    suite.pairs(&format!("{offsets} offsets in one partition"), |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let process = server_dir.start()?;
        let topic = fresh_topic(suite, &process, PARTITIONS, &[])?;
        let [partitions, groups] = [PARTITIONS, groups].map(|number| number.to_string());
        let arguments = ["commit", "--bootstrap", process.bootstrap(), "--topic", &topic];
        let sizes = ["--partitions", &partitions, "--groups", &groups];
        let names = suite.tools.load(&[&arguments[..], &sizes].concat())?;
        process.stop()?;
        let awaited = |name: &str| -> Result<RunningTool> {
            let group = names[name].as_str().context("the report has no group name")?;
            await_offsets(&suite.tools, server_dir.bootstrap(), &topic, group)
        };
        let waiting = [awaited("last")?, awaited("alone")?];
        let process = server_dir.spawn()?;
        let [last, alone] = waiting.map(|poller| {
            let responded_at_ns = number(&poller.report()?, "answered_at_ns")?;
            anyhow::Ok((responded_at_ns - process.started_ns as f64) / 1e6)
        });
        let metrics = vec![
            ("all_ms", last?),
            ("another_ms", alone?),
            ("resident_mb", process.resident_mb()?),
        ];
        process.stop()?;
        Ok(metrics)
    })
}

/// Starts a process that polls until the group's offsets are loaded.
fn await_offsets(tools: &Tools, bootstrap: &str, topic: &str, group: &str) -> Result<RunningTool> {
    let arguments = ["await-offsets", "--bootstrap", bootstrap, "--topic", topic];
    tools.spawn_load(&[&arguments[..], &["--group", group]].concat())
}
