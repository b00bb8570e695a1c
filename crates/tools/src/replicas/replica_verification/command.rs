//! The options and the main loop: fetch from all brokers, compare and report.

use std::collections::{BTreeMap, HashSet};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ottla_client::admin::{Admin, IsolationLevel, OffsetSpec, TopicRef};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;
use ottla_wire::Uuid;
use tokio::task::JoinSet;

use super::compare::{Difference, Replica, compare};
use super::fetch::{FetchLimits, fetch};
use crate::local_time::log_timestamp;
use crate::topic_filter::TopicFilter;

const ABOUT: &str = "Validate that all replicas for a set of topics have the same data.";
const CLASS: &str = "org.apache.kafka.tools.ReplicaVerificationTool";
/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2_000;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(replica_verification(arguments))
}

fn replica_verification(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(ABOUT)?;
    if ottla_tool_options::profile::selected().is_none() {
        options.require(&["broker-list"])?;
    }
    let properties = connect::command_config(options.value("command-config")?)?;
    let topics = TopicFilter::new(options.value("topics-include")?.unwrap_or_default())
        .map_err(|failure| EarlyExit::error(failure.message))?;
    let limits = FetchLimits {
        partition_bytes_max: options.number("fetch-size")?.unwrap_or_default(),
        wait_ms: options.number("max-wait-ms")?.unwrap_or_default(),
    };
    let spec = match options.number::<i64>("time")?.unwrap_or(-1) {
        -1 => OffsetSpec::Latest,
        -2 => OffsetSpec::Earliest,
        time => OffsetSpec::Timestamp(time),
    };
    let interval = interval(&options)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("broker-list")?, properties)?;
        let convert_error = |failure: ToolError| EarlyExit::error(failure.exception);
        let started = Verification::begin(&admin, &topics, spec).await.map_err(convert_error)?;
        let mut verification =
            started.ok_or(EarlyExit { out: String::new(), err: String::new(), code: 1 })?;
        let started = log_timestamp(now_ms());
        output::line(format_args!("{started}: verification process is started"))?;
        verification.run(&admin, limits, interval).await
    })
}

fn interval(options: &Options<'_>) -> Result<Duration, EarlyExit> {
    let interval_ms: i64 = options.number("report-interval-ms")?.unwrap_or_default();
    Ok(Duration::from_millis(u64::try_from(interval_ms).unwrap_or(0)))
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value(
            "broker-list",
            "REQUIRED: The list of hostname and port of the server to connect to.",
        )
        .described_as("hostname:port,...,hostname:port");
    parser
        .value("command-config", "Property file containing configs to be passed to the clients.")
        .described_as("config file");
    parser
        .value("fetch-size", "The fetch size of each request.")
        .described_as("bytes")
        .value_type("Integer")
        .defaults_to(1_048_576);
    parser
        .value("max-wait-ms", "The max amount of time each fetch request waits.")
        .described_as("ms")
        .value_type("Integer")
        .defaults_to(1_000);
    parser
        .value("topics-include", "List of topics to verify replica consistency.")
        .described_as("Java regex (String)")
        .defaults_to(".*");
    parser
        .value("time", "Timestamp for getting the initial offsets.")
        .described_as("timestamp/-1(latest)/-2(earliest)")
        .value_type("Long")
        .defaults_to(-1);
    parser
        .value("report-interval-ms", "The reporting interval.")
        .described_as("ms")
        .value_type("Long")
        .defaults_to(30_000);
    parser
}

/// Verification progress for a partition.
struct Progress {
    /// The next offset to verify.
    offset: i64,
    replica_count: usize,
}

/// All partitions being verified, and the brokers that host their replicas.
struct Verification {
    ids: BTreeMap<String, Uuid>,
    partitions: BTreeMap<TopicPartition, Progress>,
    by_broker: BTreeMap<i32, Vec<TopicPartition>>,
    /// Failures already printed.
    reported_errors: HashSet<(i32, TopicPartition, ErrorCode)>,
    /// Brokers already reported as unreachable.
    unreachable_brokers: HashSet<i32>,
}

impl Verification {
    /// Looks up the partitions and their starting offsets. Prints an error and returns `None` if
    /// there is nothing to verify.
    async fn begin(
        admin: &Admin,
        topics: &TopicFilter,
        spec: OffsetSpec,
    ) -> Result<Option<Self>, ToolError> {
        let listed = admin.list_topics(true).await?.into_iter().map(|topic| topic.name);
        let named: Vec<TopicRef> =
            listed.filter(|name| topics.allows(name, false)).map(TopicRef::Name).collect();
        let mut started = Self {
            ids: BTreeMap::new(),
            partitions: BTreeMap::new(),
            by_broker: BTreeMap::new(),
            reported_errors: HashSet::new(),
            unreachable_brokers: HashSet::new(),
        };
        let mut queries = Vec::new();
        for (_, topic) in admin.describe_topics(&named, PAGE_SIZE).await? {
            let topic = topic?;
            for partition in &topic.partitions {
                let key = TopicPartition::new(topic.name.as_str(), partition.partition);
                for replica in &partition.replicas {
                    started.by_broker.entry(replica.id).or_default().push(key.clone());
                }
                let replica_count = partition.replicas.len();
                started.partitions.insert(key.clone(), Progress { offset: 0, replica_count });
                queries.push((key, spec));
            }
            started.ids.insert(topic.name, topic.topic_id);
        }
        if queries.is_empty() {
            let convert_error = "No topics found. --topics-include, if specified, is either filtering out all topics or \
                        there is no topic.";
            output::logged_error(convert_error, CLASS);
            return Ok(None);
        }
        for (key, found) in admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await? {
            let offset = found?.offset.max(0);
            started.partitions.entry(key).and_modify(|progress| progress.offset = offset);
        }
        Ok(Some(started))
    }

    /// Verifies in a loop, and returns only once replicas have permanently diverged.
    async fn run(
        &mut self,
        admin: &Admin,
        limits: FetchLimits,
        interval: Duration,
    ) -> Result<(), EarlyExit> {
        let mut reported = Instant::now();
        let count = self.partitions.len();
        loop {
            let mut replicas = self.fetch(admin, limits).await;
            let mut slowest: Option<(i64, &TopicPartition, i64)> = None;
            for (key, progress) in &mut self.partitions {
                let replicas = replicas.remove(key).unwrap_or_default();
                let end = replicas.iter().map(|replica| replica.high_watermark).max();
                // A partition makes no progress until all of its brokers respond.
                if replicas.len() == progress.replica_count {
                    progress.offset = verify(key, &replicas, progress.offset)?;
                }
                let lag = end.unwrap_or(-1) - progress.offset;
                if slowest.is_none_or(|(max, _, _)| lag > max) {
                    slowest = Some((lag, key, progress.offset));
                }
            }
            if reported.elapsed() > interval
                && let Some((lag, key, offset)) = slowest
            {
                let now = log_timestamp(now_ms());
                output::line(format_args!(
                    "{now}: max lag is {lag} for partition {key} at offset {offset} among {count} partitions"
                ))?;
                reported = Instant::now();
            }
        }
    }

    /// Fetches from all brokers in parallel.
    async fn fetch(
        &mut self,
        admin: &Admin,
        limits: FetchLimits,
    ) -> BTreeMap<TopicPartition, Vec<Replica>> {
        let mut fetches = JoinSet::new();
        for (broker, keys) in &self.by_broker {
            let partitions =
                keys.iter().map(|key| (key.clone(), self.partitions[key].offset)).collect();
            let cluster = admin.cluster().clone();
            let ids = self.ids.clone();
            let broker = *broker;
            fetches.spawn(async move {
                (broker, fetch(cluster, broker, partitions, ids, limits).await)
            });
        }
        let mut replicas: BTreeMap<TopicPartition, Vec<Replica>> = BTreeMap::new();
        let mut has_failed = false;
        while let Some(Ok((broker, result))) = fetches.join_next().await {
            let parts = result.unwrap_or_else(|error| {
                has_failed = true;
                if self.unreachable_brokers.insert(broker) {
                    let reason = connect::message(&error);
                    output::warn(format_args!("broker {broker} can't be read: {reason}"));
                }
                Vec::new()
            });
            for (key, part) in parts {
                match part {
                    Ok(replica) => replicas.entry(key).or_default().push(replica),
                    Err(code) => {
                        has_failed = true;
                        if self.reported_errors.insert((broker, key.clone(), code)) {
                            let reason = code.message();
                            output::warn(format_args!(
                                "{key} can't be read at broker {broker}: {reason}"
                            ));
                        }
                    }
                }
            }
        }
        if has_failed {
            let backoff_ms = u64::try_from(limits.wait_ms).unwrap_or(0);
            tokio::time::sleep(Duration::from_millis(backoff_ms)).await;
        }
        for replicas in replicas.values_mut() {
            replicas.sort_by_key(|replica| replica.broker);
        }
        replicas
    }
}

/// Prints the differences between a partition's replicas and returns the next offset to verify.
fn verify(key: &TopicPartition, replicas: &[Replica], offset: i64) -> Result<i64, EarlyExit> {
    let comparison = compare(replicas, offset).map_err(|(broker, error)| {
        EarlyExit::error(format_args!(
            "Error in processing replica {broker} in partition {key} at offset {offset}: {error}"
        ))
    })?;
    for difference in comparison.differences {
        let now = log_timestamp(now_ms());
        match difference {
            Difference::Offsets { first: (first, ends), other: (other, other_ends) } => {
                let out = format!(
                    "{now}: partition {key}: replica {first}'s offset {ends} doesn't match replica {other}'s offset \
                     {other_ends}\n"
                );
                return Err(EarlyExit { out, err: String::new(), code: 1 });
            }
            Difference::Checksums { offset, first: (first, crc), other: (other, other_crc) } => {
                output::line(format_args!(
                    "{now}: partition {key} has unmatched checksum at offset {offset}; replica {first}'s checksum \
                     {crc}; replica {other}'s checksum {other_crc}"
                ))?;
            }
        }
    }
    Ok(comparison.next_offset)
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
