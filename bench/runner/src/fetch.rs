//! F1: fetching from the page cache, and tailing a producer. F2: catch-up reads while producing.

use super::produce::{LoadSettings, delete_topic, fresh_topic, warm_servers};
use super::server::{Process, Side};
use super::suite::{Metrics, Suite, number, wait_until};
use super::tailing;
use super::tools::RunningTool;
use anyhow::Result;
use std::time::{Duration, Instant};

const PARTITIONS: u64 = 16;
const RECORD_BYTES: u64 = 1024;
/// A server that has sent this much is serving a consumer, not just metadata and heartbeats.
const READ_STARTED_BYTES: f64 = 10e6;
/// The control must outlast the producer's warm-up, even on a fast disk.
const CONTROL_DURATION_MIN: Duration = Duration::from_secs(3);

/// Runs benchmark F1.
pub fn cached(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let bytes = suite.scaled(2_000_000_000);
    let topics = [
        filled(suite, servers.get(Side::Ottla), bytes)?,
        filled(suite, servers.get(Side::Kafka), bytes)?,
    ];
    suite.warmed_pairs("cached, Kafka's consumer", |suite, side| {
        let process = servers.get(side);
        let topic = &topics[usize::from(side == Side::Kafka)];
        process.preload(topic)?;
        read_all(suite, process, topic, bytes)
    })?;
    for side in Side::BOTH {
        delete_topic(suite, servers.get(side), &topics[usize::from(side == Side::Kafka)])?;
    }
    tailing::latency(suite, &servers)
}

/// Creates a topic and fills it with at least `bytes` bytes.
pub fn filled(suite: &Suite, process: &Process, bytes: u64) -> Result<String> {
    filled_with(suite, process, bytes, &[])
}

/// Like `filled`, with topic settings.
pub fn filled_with(
    suite: &Suite,
    process: &Process,
    bytes: u64,
    configs: &[&str],
) -> Result<String> {
    let topic = fresh_topic(suite, process, PARTITIONS, configs)?;
    let load_settings = LoadSettings {
        partitions: PARTITIONS,
        batch_records: 16,
        connections: 4,
        in_flight: 5,
        requests: Some(bytes.div_ceil(16 * RECORD_BYTES)),
        ..LoadSettings::default()
    };
    load_settings.spawn(suite, process, &topic)?.report()?;
    Ok(topic)
}

/// Reads a topic from the beginning with Kafka's consumer performance tool.
pub fn read_all(suite: &Suite, process: &Process, topic: &str, bytes: u64) -> Result<Metrics> {
    TopicReader::start(suite, process, topic, bytes, process.bootstrap(), &[])?.finish()
}

/// A running instance of Kafka's consumer performance tool.
pub struct TopicReader<'a> {
    server: &'a Process,
    tool: RunningTool,
    cpu_before: f64,
}

impl<'a> TopicReader<'a> {
    /// Starts reading through the listener at `address`, with extra options for the tool.
    pub fn start(
        suite: &Suite,
        server: &'a Process,
        topic: &str,
        bytes: u64,
        address: &str,
        extra: &[&str],
    ) -> Result<TopicReader<'a>> {
        let cpu_before = server.cpu_seconds()?;
        let arguments: [&str; 5] = [
            &format!("--bootstrap-server={address}"),
            &format!("--topic={topic}"),
            &format!("--group=readers-{topic}-{cpu_before}"),
            &format!("--messages={}", bytes / RECORD_BYTES),
            "--timeout=60000",
        ];
        let class = "org.apache.kafka.tools.ConsumerPerformance";
        let tool = suite.tools.spawn_kafka_tool(class, &[&arguments[..], extra].concat())?;
        Ok(TopicReader { server, tool, cpu_before })
    }

    /// Waits until the tool has read the whole topic.
    pub fn finish(self) -> Result<Metrics> {
        let text = self.tool.output()?;
        let cpu = self.server.cpu_seconds()? - self.cpu_before;
        let row: Vec<&str> = text.lines().last().unwrap_or_default().split(", ").collect();
        let field = |index: usize| row.get(index).and_then(|text| text.trim().parse::<f64>().ok());
        // Columns: start, end, MB, MB/s, messages, messages/s, rebalance ms, fetch ms, fetch MB/s
        let (Some(megabytes), Some(fetch_rate)) = (field(2), field(8)) else {
            anyhow::bail!("cannot parse the report: {text}");
        };
        let read_gb = megabytes * 1024.0 * 1024.0 / 1e9;
        Ok(vec![("cpu_s_per_gb", cpu / read_gb), ("mb_per_s", fetch_rate * 1.048_576)])
    }
}

/// Runs benchmark F2: a consumer reads a whole topic, from disk or from the page cache, while a
/// producer writes at a fixed rate. In the control, the runner reads the files itself, which shows
/// how much reading from disk delays the whole machine.
pub fn catch_up(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let bytes = suite.scaled(4_000_000_000);
    let topics = [
        filled(suite, servers.get(Side::Ottla), bytes)?,
        filled(suite, servers.get(Side::Kafka), bytes)?,
    ];
    for (case, is_cold) in [("cold, 50 MB/s produced", true), ("cached, 50 MB/s produced", false)] {
        suite.warmed_pairs(case, |suite, side| {
            let process = servers.get(side);
            let topic = &topics[usize::from(side == Side::Kafka)];
            if is_cold {
                process.evict(topic)?;
            } else {
                process.preload(topic)?;
            }
            read_while_producing(suite, process, topic, bytes)
        })?;
    }
    suite.warmed_pairs("control, 50 MB/s produced", |suite, side| {
        let process = servers.get(side);
        let topic = &topics[usize::from(side == Side::Kafka)];
        process.evict(topic)?;
        let other = fresh_topic(suite, process, PARTITIONS, &[])?;
        produce_during(suite, process, &other, || {
            let started_at = Instant::now();
            process.preload(topic)?;
            while started_at.elapsed() < CONTROL_DURATION_MIN {
                process.evict(topic)?;
                process.preload(topic)?;
            }
            Ok(Vec::new())
        })
    })?;
    for (side, topic) in Side::BOTH.into_iter().zip(&topics) {
        delete_topic(suite, servers.get(side), topic)?;
    }
    Ok(())
}

/// The producer starts when records begin to flow to the consumer, and stops when it exits.
fn read_while_producing(
    suite: &Suite,
    process: &Process,
    topic: &str,
    bytes: u64,
) -> Result<Metrics> {
    let other = fresh_topic(suite, process, PARTITIONS, &[])?;
    let written_before = process.written_bytes()?;
    let reader = TopicReader::start(suite, process, topic, bytes, process.bootstrap(), &[])?;
    wait_until("the consumer to receive records", || {
        Ok(process.written_bytes()? - written_before > READ_STARTED_BYTES)
    })?;
    produce_during(suite, process, &other, || reader.finish())
}

/// Produces to `topic` until `read` returns, adds the latencies to its metrics, and deletes the topic.
fn produce_during(
    suite: &Suite,
    process: &Process,
    topic: &str,
    read: impl FnOnce() -> Result<Metrics>,
) -> Result<Metrics> {
    let load_settings = LoadSettings {
        partitions: PARTITIONS,
        connections: 4,
        batch_records: 16,
        rate: 3000,
        seconds: 600,
        ..LoadSettings::default()
    };
    let producing = load_settings.spawn_until_report(suite, process, topic)?;
    let mut metrics = read()?;
    let report = producing.report()?;
    delete_topic(suite, process, topic)?;
    metrics.push(("produce_p50_us", number(&report, "p50_us")?));
    metrics.push(("produce_p99_us", number(&report, "p99_us")?));
    metrics.push(("produce_p999_us", number(&report, "p999_us")?));
    metrics.retain(|(name, _)| *name != "cpu_s_per_gb");
    Ok(metrics)
}
