//! Runs a query on a new `ottla sql-server` process until it has processed the whole input.

use super::broker::{Broker, Run};
use super::query::{Engine, Query};
use super::{CpuSeconds, PRODUCER_SETTINGS};
use crate::server::Process;
use crate::tools::Tools;
use anyhow::{Result, ensure};
use harness::address::free_port;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A row can pass through a repartition topic once for each of a query's shuffles.
const QUIET_ROUNDS: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(1800);

/// Returns the CPU time from the start of the process until all results are committed.
pub(super) fn run(tools: &Tools, broker: &Broker, query: &Query, run: &Run) -> Result<CpuSeconds> {
    let directory = tools.directory.join(&run.id);
    let script = query.script(Engine::Ottla)?;
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("queries.sql"), &script)?;

    let broker_before = broker.node.cpu_seconds()?;
    let server = start(tools, broker, run, &["--queries-file", "queries.sql"])?;
    wait_until_drained(&server, broker, run)?;
    let cpu = CpuSeconds {
        engine: server.cpu_seconds()?,
        broker: broker.node.cpu_seconds()? - broker_before,
    };
    // Killing the server ensures that no results are written after the measurement.
    drop(server);
    fs::remove_dir_all(directory)?;
    Ok(cpu)
}

/// Starts a server in the run's directory, with the settings that match Flink's.
pub fn start(tools: &Tools, broker: &Broker, run: &Run, options: &[&str]) -> Result<Process> {
    let producer =
        PRODUCER_SETTINGS.map(|(name, value)| format!("ksql.streams.producer.{name}={value}"));
    start_with(tools, broker, run, options, &producer.join("\n"))
}

/// Starts a server in the run's directory, with `extra` settings.
pub fn start_with(
    tools: &Tools,
    broker: &Broker,
    run: &Run,
    options: &[&str],
    extra: &str,
) -> Result<Process> {
    let directory = tools.directory.join(&run.id);
    let address = format!("127.0.0.1:{}", free_port());
    fs::create_dir_all(&directory)?;
    fs::write(
        directory.join("sql.properties"),
        settings(broker, run, &address, &directory, extra),
    )?;
    let mut command = Command::new(&run.binary);
    command.args(["sql-server", "sql.properties"]).args(options).current_dir(&directory);
    Process::spawn(&mut command, &directory, &address)
}

fn settings(broker: &Broker, run: &Run, address: &str, directory: &Path, extra: &str) -> String {
    let settings = [
        format!("bootstrap.servers={}", broker.node.bootstrap()),
        format!("listeners=http://{address}"),
        format!("ksql.service.id={}", run.id),
        format!("ksql.output.topic.name.prefix={}.", run.id),
        format!("ksql.streams.state.dir={}", directory.join("state").display()),
        "ksql.streams.auto.offset.reset=earliest".to_owned(),
        extra.to_owned(),
    ];
    settings.join("\n")
}

/// The committed offset and the end offset of each topic and partition.
type Offsets = BTreeMap<(String, String), (u64, u64)>;

/// Waits until the query has processed its input.
///
/// A query commits its input only after its output is stored. However, its repartition topics can
/// always have new heartbeats. It is therefore finished when its sources have no lag, and it has then
/// committed everything that was in its other topics several times without a new result. Stopping too
/// early would fail the comparison.
fn wait_until_drained(server: &Process, broker: &Broker, run: &Run) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    let mut target: Option<(Offsets, u64)> = None;
    let mut quiet_rounds = 0;
    loop {
        thread::sleep(POLL_INTERVAL);
        // This fails if the process has exited.
        server.resident_mb()?;
        ensure!(Instant::now() < deadline, "the query did not finish:\n{}", server.log());
        let Some(group) = broker.groups(run)?.pop() else { continue };
        let Some(offsets) = offsets_after_sources(&group, &broker.describe_group(&group)?) else {
            continue;
        };
        let results = broker.record_count(&run.results_topic())?;
        match &target {
            Some((earlier, earlier_results)) if *earlier_results == results => {
                if !has_reached(&offsets, earlier) {
                    continue;
                }
                quiet_rounds += 1;
            }
            _ => quiet_rounds = 0,
        }
        if quiet_rounds == QUIET_ROUNDS {
            return Ok(());
        }
        target = Some((offsets, results));
    }
}

/// Returns a group's offsets, or `None` if it has no partitions yet or lag in a source topic.
fn offsets_after_sources(group: &str, description: &str) -> Option<Offsets> {
    let mut offsets = Offsets::new();
    for line in description.lines().filter(|line| line.starts_with(group)) {
        let fields: Vec<_> = line.split_whitespace().collect();
        let [_, topic, partition, committed, end, ..] = fields[..] else { return None };
        // The tool prints a dash if the partition has no committed offset.
        let committed = committed.parse().unwrap_or(0);
        let end = end.parse().ok()?;
        if committed != end && !topic.ends_with("-repartition") {
            return None;
        }
        offsets.insert((topic.to_owned(), partition.to_owned()), (committed, end));
    }
    (!offsets.is_empty()).then_some(offsets)
}

/// Returns true if the earlier end offsets have been committed.
fn has_reached(current: &Offsets, earlier: &Offsets) -> bool {
    earlier.iter().all(|(partition, (_, end))| {
        current.get(partition).is_some_and(|(committed, _)| committed >= end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_is_drained_only_if_it_has_partitions_and_no_lag() {
        let header = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG\n";
        let offsets = |rows| offsets_after_sources("g", &format!("{header}{rows}"));
        assert!(offsets("g bid 0 5 5 0\ng bid 1 2 2 0\ng bid 2 - 0 -").is_some());
        for rows in ["g bid 0 5 5 0\ng bid 1 1 2 1", "g bid 0 - 5 -", "g - - - - -", ""] {
            assert_eq!(offsets(rows), None, "{rows}");
        }
        let earlier = offsets("g bid 0 5 5 0\ng g-repartition 0 3 4 1").expect("no source lag");
        let later = offsets("g bid 0 5 5 0\ng g-repartition 0 4 9 5").expect("no source lag");
        assert!(!has_reached(&earlier, &earlier));
        assert!(has_reached(&later, &earlier));
    }
}
