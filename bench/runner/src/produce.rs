//! P1 to P4: produce benchmarks.

use super::server::{Process, ServerPair, Side};
use super::suite::{Metrics, Suite, metric_value, number};
use super::tools::RunningTool;
use anyhow::{Context, Result};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

pub const GIGABYTE: f64 = 1e9;
pub const PRODUCERS: u64 = 4;
/// The size of a value in P1.
pub const RECORD_BYTES: u64 = 1024;
const WARM_UP_SECONDS: u64 = 60;
/// The rate at which latencies are compared, as a fraction of the slower server's maximum.
const EQUAL_LOAD_FRACTION: f64 = 0.7;
/// By default, a deleted topic's files stay for a minute, and are written back and removed during
/// a later measurement.
pub const PROMPT_DELETION: &str = "log.segment.delete.delay.ms=250\nlog.initial.task.delay.ms=0\n";

/// The producer's `acks` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    One,
    /// Includes idempotence, which Kafka's producer enables by default.
    All,
}

impl Acks {
    fn name(self) -> &'static str {
        match self {
            Acks::One => "1",
            Acks::All => "all",
        }
    }
}

/// Counter that makes topic names unique.
static NEXT_TOPIC: AtomicU64 = AtomicU64::new(0);

/// Creates a topic and writes a small record to each partition, to make sure that all are ready.
pub fn fresh_topic(
    suite: &Suite,
    process: &Process,
    partitions: u64,
    configs: &[&str],
) -> Result<String> {
    let topic = format!("load-{}", NEXT_TOPIC.fetch_add(1, Ordering::Relaxed));
    let partitions = partitions.to_string();
    let mut arguments = vec!["create", "--bootstrap", process.bootstrap(), "--topic", &topic];
    arguments.extend(["--partitions", &partitions]);
    for config in configs {
        arguments.extend(["--config", config]);
    }
    suite.tools.load(&arguments)?;
    let arguments = ["ack-all", "--bootstrap", process.bootstrap(), "--topic", &topic];
    suite.tools.load(&[&arguments[..], &["--partitions", &partitions]].concat())?;
    Ok(topic)
}

/// Deletes a topic, so that its data does not fill the disk.
pub fn delete_topic(suite: &Suite, process: &Process, topic: &str) -> Result<()> {
    let arguments = ["delete", "--bootstrap", process.bootstrap(), "--topic", topic];
    suite.tools.load(&arguments).map(|_| ())
}

/// Returns both servers, warmed up with batches and single records. Reuses the previous workload's
/// servers if they are still running.
pub fn warm_servers(suite: &mut Suite) -> Result<Rc<ServerPair>> {
    if let Some(servers) = &suite.warm {
        return Ok(Rc::clone(servers));
    }
    let servers = Rc::new(ServerPair::start_with(&suite.tools, |_, _| PROMPT_DELETION.to_owned())?);
    warm_up(suite, &servers)?;
    suite.warm = Some(Rc::clone(&servers));
    Ok(servers)
}

/// Warms up both servers with batches and single records.
pub fn warm_up(suite: &Suite, servers: &ServerPair) -> Result<()> {
    for side in Side::BOTH {
        let seconds = match suite.tools.ottla_binary(side) {
            None => suite.seconds(WARM_UP_SECONDS) / 2,
            // There is no JIT compiler, so only the page cache needs warming up.
            Some(_) => suite.seconds(4) / 2,
        };
        for batch_records in [1, 16] {
            run_load(
                suite,
                servers.get(side),
                &LoadSettings { batch_records, seconds, ..LoadSettings::default() },
            )?;
        }
    }
    Ok(())
}

/// P1: four instances of Kafka's producer performance tool.
pub fn batches(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    for acks in [Acks::One, Acks::All] {
        let case = format!("acks={}", acks.name());
        suite.warmed_pairs(&case, |suite, side| load_batches(suite, servers.get(side), acks))?;
    }
    for (case, record_bytes, batch_records) in [
        ("own load, 1 KB", 1024, 16),
        ("own load, 100 B", 100, 160),
        ("own load, 10 KB", 10_240, 2),
    ] {
        let load_settings = LoadSettings {
            record_bytes,
            batch_records,
            connections: PRODUCERS,
            in_flight: 5,
            partitions: 16,
            seconds: suite.seconds(6),
            ..LoadSettings::default()
        };
        suite.pairs(case, |suite, side| {
            let all = run_load(suite, servers.get(side), &load_settings)?;
            Ok(select_metrics(all, &["cpu_s_per_gb", "records_per_s", "p99_us"]))
        })?;
        at_equal_load(suite, &servers, case, &load_settings)?;
    }
    Ok(())
}

/// Compares latencies at a rate that both servers sustain. Under `full_load`, the faster server
/// carries more requests.
fn at_equal_load(
    suite: &mut Suite,
    servers: &ServerPair,
    full_load_case: &str,
    full_load: &LoadSettings,
) -> Result<()> {
    let case = format!("{full_load_case}, equal rate");
    if !suite.includes(&case) {
        return Ok(());
    }
    let mut slower = f64::INFINITY;
    for side in Side::BOTH {
        suite.settle()?;
        let metrics = run_load(suite, servers.get(side), full_load)?;
        slower = slower.min(metric_value(&metrics, "requests_per_s"));
    }
    let rate = (slower * EQUAL_LOAD_FRACTION).ceil() as u64;
    println!("  {case}: {rate} requests per second");
    let load_settings = LoadSettings { rate, ..full_load.clone() };
    suite.pairs(&case, |suite, side| {
        let all = run_load(suite, servers.get(side), &load_settings)?;
        Ok(select_metrics(all, &["p50_us", "p99_us"]))
    })
}

/// Takes one measurement of P1.
pub fn load_batches(suite: &Suite, process: &Process, acks: Acks) -> Result<Metrics> {
    load_batches_through(suite, process, acks, process.bootstrap(), &[])
}

/// Like `load_batches`, through another listener and with extra producer settings.
pub fn load_batches_through(
    suite: &Suite,
    process: &Process,
    acks: Acks,
    address: &str,
    extra: &[String],
) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, 16, &[])?;
    let load = BatchLoad { acks, address, extra, payload_file: None };
    RunningBatches::start(suite, process, &topic, load)?.finish(suite)
}

/// The variable parts of P1's load.
#[derive(Clone, Copy)]
pub struct BatchLoad<'a> {
    pub acks: Acks,
    pub address: &'a str,
    /// Additional producer settings.
    pub extra: &'a [String],
    /// A file with one value of [`RECORD_BYTES`]. By default, the values are random letters.
    pub payload_file: Option<&'a str>,
}

/// P1's producers while they are running.
pub struct RunningBatches<'a> {
    process: &'a Process,
    topic: String,
    producers: Vec<RunningTool>,
    records_per_producer: u64,
    cpu_seconds_before: f64,
}

impl<'a> RunningBatches<'a> {
    /// Starts sending P1's load to an existing topic.
    pub fn start(
        suite: &Suite,
        process: &'a Process,
        topic: &str,
        load: BatchLoad<'_>,
    ) -> Result<Self> {
        let BatchLoad { acks, address, extra, payload_file } = load;
        let records_per_producer = suite.scaled(1_000_000) / PRODUCERS;
        let properties = [
            format!("bootstrap.servers={address}"),
            format!("acks={}", acks.name()),
            "linger.ms=5".to_owned(),
            "batch.size=16384".to_owned(),
        ];
        let count = records_per_producer.to_string();
        let size = RECORD_BYTES.to_string();
        let mut arguments = vec!["--topic", topic, "--num-records", &count];
        arguments.extend(match payload_file {
            Some(path) => ["--payload-file", path],
            None => ["--record-size", &size],
        });
        arguments.extend(["--throughput", "-1", "--producer-props"]);
        arguments.extend(properties.iter().chain(extra).map(String::as_str));
        let cpu_seconds_before = process.cpu_seconds()?;
        let mut producers = Vec::new();
        for _ in 0..PRODUCERS {
            let class = "org.apache.kafka.tools.ProducerPerformance";
            producers.push(suite.tools.spawn_kafka_tool(class, &arguments)?);
        }
        let topic = topic.to_owned();
        Ok(Self { process, topic, producers, records_per_producer, cpu_seconds_before })
    }

    /// Waits for the producers, and deletes the topic.
    pub fn finish(self, suite: &Suite) -> Result<Metrics> {
        let mut records_per_s = 0.0;
        for producer in self.producers {
            records_per_s += records_per_second(&producer.output()?)?;
        }
        let cpu = self.process.cpu_seconds()? - self.cpu_seconds_before;
        delete_topic(suite, self.process, &self.topic)?;
        let gigabytes = (self.records_per_producer * PRODUCERS * RECORD_BYTES) as f64 / GIGABYTE;
        Ok(vec![("cpu_s_per_gb", cpu / gigabytes), ("records_per_s", records_per_s)])
    }
}

/// Parses records per second from the tool's last line: "1000 records sent, 27027.0 records/sec
/// (26.39 MB/sec), ...".
pub fn records_per_second(text: &str) -> Result<f64> {
    let line = text
        .lines()
        .rfind(|line| line.contains("99.9th"))
        .context("the producer printed no summary line")?;
    let part = line
        .split(',')
        .find(|part| part.contains("records/sec"))
        .context("the summary line has no rate")?;
    Ok(part.split_whitespace().next().context("the rate is empty")?.parse()?)
}

/// Settings for `ottla-load produce`.
#[derive(Clone, Debug)]
pub struct LoadSettings {
    pub partitions: u64,
    pub connections: u64,
    pub in_flight: u64,
    pub rate: u64,
    pub record_bytes: u64,
    pub batch_records: u64,
    pub codec: &'static str,
    /// Whether to send `acks=all` instead of `acks=1`.
    pub waits_for_all: bool,
    pub seconds: u64,
    /// A fixed number of requests at full speed, instead of `rate` and `seconds`.
    pub requests: Option<u64>,
    pub configs: &'static [&'static str],
}

impl Default for LoadSettings {
    fn default() -> LoadSettings {
        LoadSettings {
            partitions: 128,
            connections: 64,
            in_flight: 1,
            rate: 0,
            record_bytes: 1024,
            batch_records: 1,
            codec: "none",
            waits_for_all: false,
            seconds: 6,
            requests: None,
            configs: &[],
        }
    }
}

/// Runs `ottla-load produce` on a new topic.
pub fn run_load(suite: &Suite, process: &Process, load_settings: &LoadSettings) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, load_settings.partitions, load_settings.configs)?;
    let before = process.cpu_seconds()?;
    let report = load_settings.spawn(suite, process, &topic)?.report()?;
    let cpu = process.cpu_seconds()? - before;
    delete_topic(suite, process, &topic)?;
    let requests = number(&report, "requests")?;
    let bytes = number(&report, "bytes")?;
    let seconds = number(&report, "seconds")?;
    Ok(vec![
        ("cpu_us_per_request", cpu * 1e6 / requests),
        ("cpu_s_per_gb", cpu * GIGABYTE / bytes),
        ("requests_per_s", requests / seconds),
        ("records_per_s", number(&report, "records")? / seconds),
        ("mb_per_s", bytes / seconds / 1e6),
        ("p50_us", number(&report, "p50_us")?),
        ("p99_us", number(&report, "p99_us")?),
        ("p999_us", number(&report, "p999_us")?),
    ])
}

impl LoadSettings {
    /// Starts producing to an existing topic.
    pub fn spawn(&self, suite: &Suite, process: &Process, topic: &str) -> Result<RunningTool> {
        let arguments = self.arguments(process, topic);
        suite.tools.spawn_load(&arguments.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Like `spawn`, but the load ends as soon as its report is requested.
    pub fn spawn_until_report(
        &self,
        suite: &Suite,
        process: &Process,
        topic: &str,
    ) -> Result<RunningTool> {
        let arguments = self.arguments(process, topic);
        let mut arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        arguments.push("--until-eof");
        suite.tools.spawn_load(&arguments)
    }

    fn arguments(&self, process: &Process, topic: &str) -> Vec<String> {
        let mut arguments: Vec<String> =
            ["produce", "--bootstrap", process.bootstrap(), "--topic", topic]
                .iter()
                .map(|argument| (*argument).to_owned())
                .collect();
        let numbers = [
            ("--partitions", self.partitions),
            ("--connections", self.connections),
            ("--in-flight", self.in_flight),
            ("--record-bytes", self.record_bytes),
            ("--batch-records", self.batch_records),
        ];
        for (name, value) in numbers {
            arguments.extend([name.to_owned(), value.to_string()]);
        }
        arguments.extend(["--codec".to_owned(), self.codec.to_owned()]);
        if self.waits_for_all {
            arguments.push("--acks=-1".to_owned());
        }
        if let Some(requests) = self.requests {
            arguments.extend(["--requests".to_owned(), requests.to_string()]);
            return arguments;
        }
        arguments.extend(["--rate".to_owned(), self.rate.to_string()]);
        arguments.extend(["--seconds".to_owned(), self.seconds.to_string()]);
        arguments.extend(["--warm-up".to_owned(), self.warm_up_seconds().to_string()]);
        arguments
    }

    /// Returns the period that is excluded from the latencies, because of connection setup and
    /// initial allocations.
    pub fn warm_up_seconds(&self) -> f64 {
        if self.rate > 0 { (self.seconds as f64 / 10.0).min(1.0) } else { 0.5 }
    }
}

/// Keeps only the named measurements.
pub fn select_metrics(metrics: Metrics, names: &[&str]) -> Metrics {
    metrics.into_iter().filter(|(name, _)| names.contains(name)).collect()
}

/// Runs benchmark P2.
pub fn single_records(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let load_settings = LoadSettings { seconds: suite.seconds(6), ..LoadSettings::default() };
    suite.pairs("64 producers", |suite, side| {
        let all = run_load(suite, servers.get(side), &load_settings)?;
        Ok(select_metrics(
            all,
            &["cpu_us_per_request", "requests_per_s", "p50_us", "p99_us", "p999_us"],
        ))
    })
}

/// Runs benchmark P3.
pub fn compressed(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    for codec in ["lz4", "zstd"] {
        let load_settings = LoadSettings {
            codec,
            // lz4 cannot compress random letters, and this count keeps the batch just below 1 MB.
            batch_records: 1000,
            connections: PRODUCERS,
            in_flight: 2,
            partitions: 16,
            seconds: suite.seconds(6),
            ..LoadSettings::default()
        };
        suite.warmed_pairs(codec, |suite, side| {
            let all = run_load(suite, servers.get(side), &load_settings)?;
            Ok(select_metrics(all, &["cpu_s_per_gb", "mb_per_s"]))
        })?;
    }
    Ok(())
}

/// P4: latency at fixed fractions of Kafka's maximum throughput on this machine.
pub fn latency(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let probe = LoadSettings { seconds: suite.seconds(10), ..LoadSettings::default() };
    suite.settle()?;
    let seen = run_load(suite, servers.get(Side::Kafka), &probe)?;
    let max = seen
        .iter()
        .find(|(name, _)| *name == "requests_per_s")
        .context("the report has no request rate")?
        .1;
    for percent in [20_u32, 50, 80] {
        let rate = (max * f64::from(percent) / 100.0) as u64;
        let load_settings =
            LoadSettings { rate, seconds: suite.seconds(30), ..LoadSettings::default() };
        suite.pairs(&format!("{percent} % of Kafka's most"), |suite, side| {
            let all = run_load(suite, servers.get(side), &load_settings)?;
            Ok(select_metrics(all, &["p50_us", "p99_us", "p999_us", "cpu_us_per_request"]))
        })?;
    }
    Ok(())
}
