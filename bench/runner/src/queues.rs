//! Q1: a share group drains a backlog, and keeps up with a producer.
//!
//! For each share fetch, Kafka 4.4 reads the header of every batch within `fetch.max.bytes`, however
//! few records it then acquires (`SharePartition.acquire` calls `Records.lastBatch`). With a backlog
//! and the default of 50 MB, that scan dominates its cost. All backlog cases but one therefore set
//! the limit to about twice the size of the requested records.

use super::produce::{LoadSettings, delete_topic, fresh_topic, warm_servers};
use super::server::Process;
use super::suite::{Metrics, Suite, number};
use super::tailing::Trickle;
use super::tools::RunningTool;
use anyhow::{Context, Result};

const PARTITIONS: u64 = 4;
const MEMBERS: &str = "8";
const RECORD_BYTES: u64 = 100;
const SECONDS: u64 = 10;
const BACKLOG_BATCHES: u64 = 100_000;

/// The shape of a backlog, and of the fetches that drain it.
#[derive(Clone, Copy)]
struct Backlog {
    batch_records: u64,
    fetch_records: u64,
    fetch_bytes: u64,
    /// Number of records that Kafka's tool consumes, since it has no time limit.
    tool_records: u64,
}

const LARGE_FETCHES: Backlog = Backlog {
    batch_records: 100,
    fetch_records: 500,
    fetch_bytes: 128_000,
    tool_records: 8_000_000,
};
const SMALL_FETCHES: Backlog =
    Backlog { batch_records: 10, fetch_records: 10, fetch_bytes: 2560, tool_records: 300_000 };
const CLIENT_DEFAULTS: Backlog =
    Backlog { fetch_bytes: 50 << 20, tool_records: 1_000_000, ..LARGE_FETCHES };

/// Runs benchmark Q1.
pub fn share_groups(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    for backlog in [LARGE_FETCHES, SMALL_FETCHES] {
        let case = format!("backlog, {} records per fetch", backlog.fetch_records);
        suite.warmed_pairs(&case, |suite, side| drain(suite, servers.get(side), backlog))?;
        suite.warmed_pairs(&format!("{case}, Kafka's tool"), |suite, side| {
            drain_with_kafka_tool(suite, servers.get(side), backlog)
        })?;
    }
    suite.warmed_pairs("backlog, default fetch.max.bytes, Kafka's tool", |suite, side| {
        drain_with_kafka_tool(suite, servers.get(side), CLIENT_DEFAULTS)
    })?;
    suite.warmed_pairs("tail, 5000 records per second", |suite, side| {
        keep_up(suite, servers.get(side))
    })
}

/// Measures members that accept existing records until the backlog is drained or the time is up.
fn drain(suite: &Suite, process: &Process, backlog: Backlog) -> Result<Metrics> {
    let topic = topic_with_backlog(suite, process, backlog)?;
    let joined = join(suite, process, &topic)?;
    let limits: [&str; 3] = [
        &format!("--records={}", suite.scaled(BACKLOG_BATCHES) * backlog.batch_records),
        &format!("--fetch-records={}", backlog.fetch_records),
        &format!("--fetch-bytes={}", backlog.fetch_bytes),
    ];
    let before = process.cpu_seconds()?;
    let report = consume(suite, process, &topic, &joined, &limits)?.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    let records = number(&report, "records")?;
    Ok(vec![
        ("records_per_s", records / number(&report, "seconds")?),
        ("cpu_us_per_record", cpu * 1e6 / records),
    ])
}

/// Cross-checks `drain` with `ShareConsumerPerformance`, whose rate includes joining the group.
fn drain_with_kafka_tool(suite: &Suite, process: &Process, backlog: Backlog) -> Result<Metrics> {
    let topic = topic_with_backlog(suite, process, backlog)?;
    start_at_earliest_offset(suite, process, &topic)?;
    let arguments: [&str; 8] = [
        &format!("--bootstrap-server={}", process.bootstrap()),
        &format!("--topic={topic}"),
        &format!("--group={topic}"),
        &format!("--threads={MEMBERS}"),
        &format!("--num-records={}", suite.scaled(backlog.tool_records)),
        &format!("--command-property=max.poll.records={}", backlog.fetch_records),
        &format!("--command-property=fetch.max.bytes={}", backlog.fetch_bytes),
        "--timeout=120000",
    ];
    let class = "org.apache.kafka.tools.ShareConsumerPerformance";
    let before = process.cpu_seconds()?;
    let text = suite.tools.spawn_kafka_tool(class, &arguments)?.output()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    // Columns: start, end, MB, MB/s, records/s, records, fetch ms
    let column = |index| {
        let field = text.lines().last().and_then(|row| row.split(", ").nth(index));
        let value = field.and_then(|field| field.parse::<f64>().ok());
        value.with_context(|| format!("cannot parse the report: {text}"))
    };
    Ok(vec![("records_per_s", column(4)?), ("cpu_us_per_record", cpu * 1e6 / column(5)?)])
}

/// Measures members that tail a fixed-rate producer.
fn keep_up(suite: &Suite, process: &Process) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let joined = join(suite, process, &topic)?;
    let producer = Trickle {
        partitions: PARTITIONS,
        record_bytes: RECORD_BYTES,
        records_per_s: suite.scaled(5000),
        seconds: suite.seconds(SECONDS),
    };
    let before = process.cpu_seconds()?;
    let consuming = consume(suite, process, &topic, &joined, &["--commit", "--warm-up", "1"])?;
    producer.run(suite, process, &topic)?;
    let report = consuming.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    Ok(vec![
        ("cpu_us_per_record", cpu * 1e6 / number(&report, "records")?),
        ("p50_us", number(&report, "p50_us")?),
        ("p99_us", number(&report, "p99_us")?),
    ])
}

fn topic_with_backlog(suite: &Suite, process: &Process, backlog: Backlog) -> Result<String> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let load_settings = LoadSettings {
        partitions: PARTITIONS,
        record_bytes: RECORD_BYTES,
        batch_records: backlog.batch_records,
        requests: Some(suite.scaled(BACKLOG_BATCHES)),
        ..LoadSettings::default()
    };
    load_settings.spawn(suite, process, &topic)?.report()?;
    Ok(topic)
}

fn start_at_earliest_offset(suite: &Suite, process: &Process, group: &str) -> Result<()> {
    let mut arguments = vec!["--bootstrap-server", process.bootstrap(), "--group", group];
    arguments.extend(["--alter", "--add-config", "share.auto.offset.reset=earliest"]);
    suite.tools.spawn_kafka_tool("org.apache.kafka.tools.ConfigCommand", &arguments)?.output()?;
    Ok(())
}

/// Adds the members to a group named after the topic, and returns their assignments.
fn join(suite: &Suite, process: &Process, topic: &str) -> Result<String> {
    let group = ["share-join", "--bootstrap", process.bootstrap(), "--group", topic];
    let sizes = ["--topic", topic, "--partitions", &PARTITIONS.to_string(), "--members", MEMBERS];
    Ok(suite.tools.load(&[&group[..], &sizes].concat())?.to_string())
}

fn consume(
    suite: &Suite,
    process: &Process,
    topic: &str,
    joined: &str,
    extra: &[&str],
) -> Result<RunningTool> {
    let group = ["share-consume", "--bootstrap", process.bootstrap(), "--group", topic];
    let run = ["--joined", joined, "--seconds", &suite.seconds(SECONDS).to_string()];
    suite.tools.spawn_load(&[&group[..], &run, extra].concat())
}
