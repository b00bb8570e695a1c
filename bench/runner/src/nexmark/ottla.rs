//! Runs a query on a new `ottla sql-server` process until it has processed the whole input.

use super::broker::{Broker, Run};
use super::query::{Engine, Query};
use super::{CpuSeconds, PRODUCER_SETTINGS};
use crate::server::Process;
use crate::tools::Tools;
use anyhow::{Result, ensure};
use harness::address::free_port;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(1800);

/// Returns the CPU time from the start of the process until all results are committed.
pub fn run(tools: &Tools, broker: &Broker, query: &Query, run: &Run) -> Result<CpuSeconds> {
    let directory = tools.directory.join(&run.id);
    let script = query.script(Engine::Ottla)?.replace("$run", &run.id);
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("queries.sql"), &script)?;

    let broker_before = broker.node.cpu_seconds()?;
    let server = start(tools, broker, run, &["--queries-file", "queries.sql"])?;
    let queries = script.split(";\n").filter(|statement| statement.contains("SELECT")).count();
    wait_until_drained(&server, broker, run, queries)?;
    let cpu = CpuSeconds {
        engine: server.cpu_seconds()?,
        broker: broker.node.cpu_seconds()? - broker_before,
    };
    // Killing the server ensures that no results are written after the measurement.
    drop(server);
    fs::remove_dir_all(directory)?;
    Ok(cpu)
}

/// Starts a server in the run's directory.
pub fn start(tools: &Tools, broker: &Broker, run: &Run, options: &[&str]) -> Result<Process> {
    let directory = tools.directory.join(&run.id);
    let address = format!("127.0.0.1:{}", free_port());
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("sql.properties"), settings(broker, run, &address, &directory))?;
    let mut command = Command::new(&tools.binary);
    command.args(["sql-server", "sql.properties"]).args(options).current_dir(&directory);
    Process::spawn(&mut command, &directory, &address)
}

fn settings(broker: &Broker, run: &Run, address: &str, directory: &Path) -> String {
    let mut settings = vec![
        format!("bootstrap.servers={}", broker.node.bootstrap()),
        format!("listeners=http://{address}"),
        format!("ksql.service.id={}", run.id),
        format!("ksql.output.topic.name.prefix={}.", run.id),
        format!("ksql.streams.state.dir={}", directory.join("state").display()),
        "ksql.streams.auto.offset.reset=earliest".to_owned(),
        // By default, EMIT FINAL looks for closed windows at most once per second, and only when a
        // record arrives. It would miss the windows that close in the last second of a run.
        "ksql.streams.__emit.interval.ms.kstreams.windowed.aggregation__=0".to_owned(),
    ];
    settings.extend(
        PRODUCER_SETTINGS.map(|(name, value)| format!("ksql.streams.producer.{name}={value}")),
    );
    settings.join("\n")
}

/// Waits until no group has lag.
///
/// A query commits its input only after its output is stored, so unfinished work always appears as
/// lag in some group. The offsets are not read atomically, so two consecutive readings must agree.
/// The repartition topics of a standard stream-table join always have new heartbeats, so for them,
/// the readings agree once the output stops growing. Stopping too early would fail the comparison.
fn wait_until_drained(server: &Process, broker: &Broker, run: &Run, queries: usize) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    let mut previous = None;
    loop {
        thread::sleep(POLL_INTERVAL);
        // This fails if the process has exited.
        server.resident_mb()?;
        ensure!(Instant::now() < deadline, "the query did not finish:\n{}", server.log());
        let groups = broker.groups(run)?;
        if groups.len() < queries {
            continue;
        }
        let results = broker.record_count(&run.results_topic())?;
        let current = total_if_drained(broker, &groups)?.map(|committed| (committed, results));
        if current.is_some() && current == previous {
            return Ok(());
        }
        previous = current;
    }
}

/// Returns the sum of the groups' committed offsets, or `None` if a group has work left.
fn total_if_drained(broker: &Broker, groups: &[String]) -> Result<Option<u64>> {
    let mut total = 0;
    for group in groups {
        match committed_if_drained(group, &broker.describe_group(group)?) {
            Some(committed) => total += committed,
            None => return Ok(None),
        }
    }
    Ok(Some(total))
}

/// Returns the sum of a group's committed offsets, or `None` if it has lag or no partitions yet.
fn committed_if_drained(group: &str, description: &str) -> Option<u64> {
    let mut total = None;
    let has_heartbeats = description.contains("-Lookup-");
    for line in description.lines().filter(|line| line.starts_with(group)) {
        if has_heartbeats && line.contains("-repartition") {
            continue;
        }
        let mut offsets = line.split_whitespace().skip(3);
        // The tool prints a dash if the partition has no committed offset.
        let committed: u64 = offsets.next()?.parse().unwrap_or(0);
        let end: u64 = offsets.next()?.parse().ok()?;
        if committed != end {
            return None;
        }
        *total.get_or_insert(0) += committed;
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_is_drained_only_if_it_has_partitions_and_no_lag() {
        let header = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG\n";
        let committed = |rows| committed_if_drained("g", &format!("{header}{rows}"));
        assert_eq!(committed("g bid 0 5 5 0\ng bid 1 2 2 0\ng bid 2 - 0 -"), Some(7));
        assert_eq!(committed("g bid 0 5 5 0\ng bid 1 1 2 1"), None);
        assert_eq!(committed("g bid 0 - 5 -"), None);
        assert_eq!(committed("g - - - - -"), None);
        assert_eq!(committed("g bid 0 5 5 0\ng g-Lookup-1-repartition 0 3 4 1"), Some(5));
        assert_eq!(committed(""), None);
    }
}
