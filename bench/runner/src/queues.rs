//! Q1: a share group drains a backlog, and keeps up with a producer.

use super::produce::{LoadSettings, delete_topic, fresh_topic, warm_servers};
use super::server::{Process, Side};
use super::suite::{Metrics, Suite, number};
use super::tools::ChildProcess;
use anyhow::Result;

const PARTITIONS: u64 = 4;
const MEMBERS: &str = "8";
const RECORD_BYTES: u64 = 100;
const SECONDS: u64 = 10;

/// Records per batch, batches produced per second, and records per fetch.
#[derive(Clone, Copy)]
struct Backlog(u64, u64, u64);

/// Runs benchmark Q1.
pub fn share_groups(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let backlogs = [Backlog(100, 10_000, 500), Backlog(10, 10_000, 10)];
    // So far only the produce path has been warmed up.
    for backlog in backlogs {
        drain_backlog(suite, servers.get(Side::Kafka), backlog)?;
    }
    keep_up(suite, servers.get(Side::Kafka))?;
    for backlog in backlogs {
        let case = format!("backlog, {} records a fetch", backlog.2);
        suite.pairs(&case, |suite, side| drain_backlog(suite, servers.get(side), backlog))?;
    }
    suite.pairs("behind 5000 records a second", |suite, side| keep_up(suite, servers.get(side)))
}

/// Measures members that accept existing records until the backlog is drained or the time is up.
fn drain_backlog(suite: &Suite, process: &Process, backlog: Backlog) -> Result<Metrics> {
    let Backlog(batch_records, rate, fetch_records) = backlog;
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let records = produce(suite, process, &topic, batch_records, suite.scaled(rate))?.to_string();
    let joined = join(suite, process, &topic)?;
    let before = process.cpu_seconds()?;
    let limits = ["--records", &records, "--fetch-records", &fetch_records.to_string()];
    let report = consume(suite, process, &topic, &joined, &limits)?.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    let records = number(&report, "records")?;
    Ok(vec![
        ("records_per_s", records / number(&report, "seconds")?),
        ("cpu_us_per_record", cpu * 1e6 / records),
    ])
}

/// Measures members that tail a fixed-rate producer of single records.
fn keep_up(suite: &Suite, process: &Process) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let joined = join(suite, process, &topic)?;
    let before = process.cpu_seconds()?;
    let consuming = consume(suite, process, &topic, &joined, &["--commit", "--warm-up", "1"])?;
    produce(suite, process, &topic, 1, suite.scaled(5000))?;
    let report = consuming.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    Ok(vec![
        ("cpu_us_per_record", cpu * 1e6 / number(&report, "records")?),
        ("p50_us", number(&report, "p50_us")?),
        ("p99_us", number(&report, "p99_us")?),
    ])
}

/// Writes batches at a fixed rate, so that both servers get the same load. Returns the number of
/// records.
fn produce(
    suite: &Suite,
    process: &Process,
    topic: &str,
    batch_records: u64,
    rate: u64,
) -> Result<u64> {
    let load_settings = LoadSettings {
        partitions: PARTITIONS,
        connections: 4,
        record_bytes: RECORD_BYTES,
        batch_records,
        rate,
        seconds: suite.seconds(SECONDS),
        ..LoadSettings::default()
    };
    let arguments = load_settings.arguments(process, topic);
    let report = suite.tools.load(&arguments.iter().map(String::as_str).collect::<Vec<_>>())?;
    Ok(number(&report, "records")? as u64)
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
) -> Result<ChildProcess> {
    let group = ["share-consume", "--bootstrap", process.bootstrap(), "--group", topic];
    let run = ["--joined", joined, "--seconds", &suite.seconds(SECONDS).to_string()];
    suite.tools.spawn_load(&[&group[..], &run, extra].concat())
}
