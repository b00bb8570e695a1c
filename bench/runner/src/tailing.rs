//! The second part of F1: the latency of consumers that tail a producer.

use super::produce::{delete_topic, fresh_topic};
use super::server::{Process, ServerPair};
use super::suite::{Metrics, Suite, number};
use anyhow::{Context, Result};

const PARTITIONS: u64 = 16;
const SECONDS: u64 = 10;

/// A fixed-rate producer that batches the records that become due while it awaits a response.
pub struct Trickle {
    pub partitions: u64,
    pub record_bytes: u64,
    pub records_per_s: u64,
    pub seconds: u64,
}

impl Trickle {
    /// Produces all records.
    pub fn run(&self, suite: &Suite, process: &Process, topic: &str) -> Result<()> {
        suite.tools.load(&[
            "trickle",
            &format!("--bootstrap={}", process.bootstrap()),
            &format!("--topic={topic}"),
            &format!("--partitions={}", self.partitions),
            &format!("--record-bytes={}", self.record_bytes),
            &format!("--rate={}", self.records_per_s),
            &format!("--seconds={}", self.seconds),
        ])?;
        Ok(())
    }
}

/// Measures the latency with `ottla-load`, and cross-checks it with Kafka's tool.
pub fn latency(suite: &mut Suite, servers: &ServerPair) -> Result<()> {
    for consumers in [1, 8, 32] {
        suite.warmed_pairs(&format!("tail, {consumers} consumers"), |suite, side| {
            tail(suite, servers.get(side), consumers)
        })?;
    }
    suite.warmed_pairs("tail, Kafka's tool", |suite, side| end_to_end(suite, servers.get(side)))
}

fn tail(suite: &Suite, process: &Process, consumers: u64) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let seconds = suite.seconds(SECONDS);
    let before = process.cpu_seconds()?;
    let consuming = suite.tools.spawn_load(&[
        "consume",
        &format!("--bootstrap={}", process.bootstrap()),
        &format!("--topic={topic}"),
        &format!("--consumers={consumers}"),
        &format!("--partitions={PARTITIONS}"),
        &format!("--seconds={seconds}"),
        "--warm-up=1",
    ])?;
    let producer =
        Trickle { partitions: PARTITIONS, record_bytes: 1024, records_per_s: 2000, seconds };
    producer.run(suite, process, &topic)?;
    let report = consuming.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    Ok(vec![
        ("cpu_us_per_record", cpu * 1e6 / number(&report, "records")?),
        ("p50_us", number(&report, "p50_us")?),
        ("p99_us", number(&report, "p99_us")?),
        ("p999_us", number(&report, "p999_us")?),
    ])
}

/// Runs `EndToEndLatency`, which sends each record after it has consumed the previous one.
fn end_to_end(suite: &Suite, process: &Process) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let records = suite.scaled(10_000).to_string();
    let mut arguments = vec!["--bootstrap-server", process.bootstrap(), "--topic", &topic];
    arguments.extend(["--num-records", &records, "--producer-acks", "1", "--record-size", "1024"]);
    let class = "org.apache.kafka.tools.EndToEndLatency";
    let text = suite.tools.spawn_kafka_tool(class, &arguments)?.output()?;
    delete_topic(suite, process, &topic)?;
    // The tool truncates its percentiles to whole milliseconds, so only the mean is usable.
    let mean_ms: f64 = text
        .lines()
        .find_map(|line| line.strip_prefix("Avg latency: ")?.strip_suffix(" ms")?.parse().ok())
        .with_context(|| format!("cannot parse the report: {text}"))?;
    Ok(vec![("mean_us", mean_ms * 1000.0)])
}
