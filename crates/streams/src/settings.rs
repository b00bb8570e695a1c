//! Parses and validates an application's runtime settings.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::{GroupProtocol, OffsetReset};
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_streams_core::assignor::{AssignmentConfig, RackAwareStrategy, RackAwareness};
use ottla_streams_core::{Error, ErrorKind, Result, StreamsConfig};

use crate::warnings::{ClientWarnings, broker_controlled_warnings};

/// Prefixes that restrict a setting to one kind of client or to internal topics.
pub const KEY_PREFIXES: [&str; 7] = [
    "main.consumer.",
    "restore.consumer.",
    "global.consumer.",
    "consumer.",
    "producer.",
    "admin.",
    "topic.",
];

/// Kafka's internal setting for the interval between checks for closed windows.
pub(crate) const EMIT_INTERVAL: &str = "__emit.interval.ms.kstreams.windowed.aggregation__";

/// Validated application settings.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub application_id: String,
    /// `client.id`. If `None`, it is derived from the application ID and the process ID.
    pub client_id: Option<String>,
    pub threads: usize,
    pub exactly_once: bool,
    /// True with `group.protocol=streams`: the brokers assign the tasks and create the internal topics.
    pub has_streams_group: bool,
    pub commit_interval: Duration,
    pub poll_timeout: Duration,
    /// The `ottla.repartition.keep.order` setting.
    pub keeps_order: bool,
    /// Number of buffered records at which a partition is paused.
    pub buffered_records: usize,
    /// Total size of the record caches across all threads.
    pub cache_bytes: usize,
    pub task_timeout: Duration,
    /// Minimum interval between checks for closed windows, in milliseconds.
    pub emit_interval: i64,
    /// Interval at which processed records are purged from repartition topics.
    pub purge_interval: Duration,
    pub state_dir: PathBuf,
    pub cleanup_delay: Duration,
    /// Task state older than this is deleted at startup. `None` disables the deletion.
    pub state_age_max: Option<Duration>,
    /// True if the state directory is group-writable.
    pub is_group_writable: bool,
    /// A thread commits early when its unwritten store changes exceed this size.
    pub unwritten_bytes: usize,
    /// Interval between summary log lines. `None` disables them.
    pub summary_interval: Option<Duration>,
    /// `replication.factor`. `None` uses the broker's default.
    pub replication_factor: Option<i16>,
    /// Topic configuration applied to all internal topics.
    pub topic_configs: BTreeMap<String, String>,
    pub assignment: AssignmentConfig,
    /// `application.server`: the address that this instance advertises for interactive queries.
    pub endpoint: Option<String>,
    pub client_tags: BTreeMap<String, String>,
    /// True if the more expensive metrics are recorded (`metrics.recording.level` is not `INFO`).
    pub records_debug_metrics: bool,
    pub admin: ClientConfig,
    pub consumer: ConsumerConfig,
    pub restore_consumer: ConsumerConfig,
    pub global_consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    /// Warnings about settings that have no effect.
    pub warnings: Vec<String>,
}

impl Settings {
    pub fn read(config: &StreamsConfig) -> Result<Self> {
        for key in ["application.id", "bootstrap.servers"] {
            if config.get(key).is_none_or(str::is_empty) {
                return Err(config_error(format!(
                    "Missing required configuration \"{key}\" which has no default value."
                )));
            }
        }
        config.check()?;
        let protocol = config.get("group.protocol").unwrap_or_default();
        let has_streams_group = protocol.trim().eq_ignore_ascii_case("streams");
        config.task_assignor()?;
        let exactly_once = config.is_exactly_once();
        let milliseconds = |key: &str| {
            let number = config.number_or_default(key)?;
            u64::try_from(number)
                .map(Duration::from_millis)
                .map_err(|_| below_minimum_error(key, number, 0))
        };
        let count = |key: &str, least: i64| {
            let number = config.number_or_default(key)?;
            let count = usize::try_from(number).ok().filter(|_| number >= least);
            count.ok_or_else(|| below_minimum_error(key, number, least))
        };
        let commit_interval = match config.get("commit.interval.ms") {
            None if exactly_once => Duration::from_millis(100),
            _ => milliseconds("commit.interval.ms")?,
        };
        let mut warnings = ClientWarnings::default();
        let producer = producer(config, exactly_once, &mut warnings)?;
        let admin = admin(config, &mut warnings)?;
        let mut consumer = |prefix: &str| consumer(config, prefix, exactly_once, &mut warnings);
        let mut main = consumer("main.consumer.")?;
        let restore = consumer("restore.consumer.")?;
        let global = consumer("global.consumer.")?;
        let mut warnings = warnings.finish(config);
        if has_streams_group {
            // Streams groups handle member IDs and epochs the same way as the consumer protocol.
            main.group_protocol = GroupProtocol::Consumer;
            warnings.extend(broker_controlled_warnings(config));
        }
        Ok(Self {
            application_id: config.application_id().to_owned(),
            client_id: config.get("client.id").filter(|id| !id.is_empty()).map(str::to_owned),
            threads: count("num.stream.threads", 0)?,
            exactly_once,
            has_streams_group,
            commit_interval,
            poll_timeout: milliseconds("poll.ms")?,
            keeps_order: is_true(config, "ottla.repartition.keep.order"),
            buffered_records: count("buffered.records.per.partition", 1)?,
            cache_bytes: usize::try_from(config.cache_size()?).unwrap_or(0),
            task_timeout: milliseconds("task.timeout.ms")?,
            emit_interval: config.number(EMIT_INTERVAL)?.unwrap_or(1000),
            purge_interval: milliseconds("repartition.purge.interval.ms")?,
            state_dir: config
                .get("state.dir")
                .map_or_else(|| std::env::temp_dir().join("kafka-streams"), PathBuf::from),
            cleanup_delay: milliseconds("state.cleanup.delay.ms")?,
            state_age_max: milliseconds("state.cleanup.dir.max.age.ms").ok(),
            is_group_writable: is_true(config, "allow.os.group.write.access"),
            unwritten_bytes: count("statestore.uncommitted.max.bytes", 0).unwrap_or(usize::MAX),
            summary_interval: milliseconds("log.summary.interval.ms")
                .ok()
                .filter(|interval| !interval.is_zero()),
            replication_factor: i16::try_from(config.number_or_default("replication.factor")?)
                .ok()
                .filter(|factor| *factor > 0),
            topic_configs: prefixed(config, &["topic."]),
            assignment: AssignmentConfig {
                num_standby_replicas: count("num.standby.replicas", 0)?,
                max_warmup_replicas: count("max.warmup.replicas", 1)?,
                acceptable_recovery_lag: config.number_or_default("acceptable.recovery.lag")?,
                probing_rebalance_interval_ms: config
                    .number_or_default("probing.rebalance.interval.ms")?,
                rack_aware_assignment_tags: list(config, "rack.aware.assignment.tags"),
                is_sticky: config.is_sticky(),
                is_single_thread: is_true(config, "ottla.assignment.single.thread"),
                spread_key: is_true(config, "ottla.assignment.single.thread.spread")
                    .then(|| config.application_id().to_owned()),
                racks: RackAwareness {
                    strategy: match config.get("rack.aware.assignment.strategy").map(str::trim) {
                        Some("min_traffic") => RackAwareStrategy::MinTraffic,
                        Some("balance_subtopology") => RackAwareStrategy::BalanceSubtopology,
                        _ => RackAwareStrategy::None,
                    },
                    traffic_cost: config.number("rack.aware.assignment.traffic_cost")?,
                    non_overlap_cost: config.number("rack.aware.assignment.non_overlap_cost")?,
                    ..RackAwareness::default()
                },
                ..AssignmentConfig::default()
            },
            endpoint: config
                .get("application.server")
                .filter(|at| !at.is_empty())
                .map(str::to_owned),
            client_tags: prefixed(config, &["client.tag."]),
            records_debug_metrics: config
                .get("metrics.recording.level")
                .is_some_and(|level| level.trim() != "INFO"),
            admin,
            consumer: main,
            restore_consumer: ConsumerConfig {
                group_id: None,
                group_instance_id: None,
                offset_reset: OffsetReset::Earliest,
                ..restore
            },
            global_consumer: ConsumerConfig {
                group_id: None,
                group_instance_id: None,
                offset_reset: OffsetReset::Earliest,
                ..global
            },
            producer,
            warnings,
        })
    }
}

/// Returns the settings that an application's stream threads read their input with.
///
/// # Errors
/// Fails if a consumer setting is invalid.
pub fn main_consumer_config(config: &StreamsConfig) -> Result<ConsumerConfig> {
    consumer(config, "main.consumer.", config.is_exactly_once(), &mut ClientWarnings::default())
}

fn is_true(config: &StreamsConfig, key: &str) -> bool {
    config.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn config_error(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Config, message)
}

fn below_minimum_error(key: &str, value: i64, least: i64) -> Error {
    config_error(format!(
        "Invalid value {value} for configuration {key}: Value must be at least {least}"
    ))
}

fn list(config: &StreamsConfig, key: &str) -> Vec<String> {
    let words = config.get(key).unwrap_or_default().split(',').map(str::trim);
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Returns the settings that start with any of the prefixes, with the prefix stripped. Later
/// prefixes take precedence.
fn prefixed(config: &StreamsConfig, prefixes: &[&str]) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for prefix in prefixes {
        for (key, value) in config.settings() {
            if let Some(key) = key.strip_prefix(prefix) {
                values.insert(key.to_owned(), value.to_owned());
            }
        }
    }
    values
}

/// Returns a client's properties: the defaults, overridden by unprefixed and then by prefixed
/// settings.
fn properties(
    config: &StreamsConfig,
    defaults: &[(&str, &str)],
    prefixes: &[&str],
) -> BTreeMap<String, String> {
    let defaults = defaults.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let mut values: BTreeMap<String, String> = defaults.collect();
    let shared = config
        .settings()
        .filter(|(key, _)| !KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix)));
    values.extend(shared.map(|(key, value)| (key.to_owned(), value.to_owned())));
    values.extend(prefixed(config, prefixes));
    values.remove("group.protocol");
    values
}

fn admin(config: &StreamsConfig, warnings: &mut ClientWarnings) -> Result<ClientConfig> {
    let values = properties(config, &[], &["admin."]);
    let read =
        ClientConfig::from_properties(&values).map_err(|error| config_error(error.to_string()))?;
    warnings.add(&read.warnings);
    Ok(read.config)
}

fn consumer(
    config: &StreamsConfig,
    prefix: &str,
    exactly_once: bool,
    warnings: &mut ClientWarnings,
) -> Result<ConsumerConfig> {
    let defaults = [("auto.offset.reset", "earliest"), ("max.poll.records", "1000")];
    let mut values = properties(config, &defaults, &["consumer.", prefix]);
    // The offsets are committed with the output, never by the consumer itself.
    values.remove("enable.auto.commit");
    values.insert("group.id".to_owned(), config.application_id().to_owned());
    let read = ConsumerConfig::from_properties(&values)
        .map_err(|error| config_error(error.to_string()))?;
    warnings.add(&read.warnings);
    let mut read = read.config;
    read.auto_commit = None;
    read.create_topics = false;
    if exactly_once {
        read.isolation = IsolationLevel::ReadCommitted;
    }
    Ok(read)
}

fn producer(
    config: &StreamsConfig,
    exactly_once: bool,
    warnings: &mut ClientWarnings,
) -> Result<ProducerConfig> {
    let unlimited = i32::MAX.to_string();
    // With Kafka's 16 KiB batches, requests take a quarter of a stateless application's CPU time.
    let mut defaults = vec![("linger.ms", "100"), ("batch.size", "65536")];
    if exactly_once {
        defaults
            .extend([("delivery.timeout.ms", &unlimited[..]), ("transaction.timeout.ms", "10000")]);
    }
    let mut values = properties(config, &defaults, &["producer."]);
    values.remove("transactional.id");
    // Kafka's producer has no such setting, so it only applies with the `producer.` prefix.
    values.remove("allow.auto.create.topics");
    let creates = config.get("producer.allow.auto.create.topics").map(str::trim);
    if exactly_once {
        values.remove("enable.idempotence");
    }
    let read = ProducerConfig::from_properties(&values)
        .map_err(|error| config_error(error.to_string()))?;
    warnings.add(&read.warnings);
    let create_topics = creates.is_none_or(|creates| !creates.eq_ignore_ascii_case("false"));
    Ok(ProducerConfig { create_topics, ..read.config })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Settings> {
        let mut config =
            StreamsConfig::new([("application.id", "app"), ("bootstrap.servers", "a:1")]);
        pairs.iter().for_each(|(key, value)| config.set(*key, *value));
        Settings::read(&config)
    }

    #[test]
    fn defaults_match_kafka_streams_except_for_the_isolation_level() {
        let settings = read(&[]).expect("valid");
        assert_eq!(settings.commit_interval, Duration::from_secs(30));
        assert_eq!(settings.consumer.poll_records_max, 1000);
        assert_eq!(settings.consumer.offset_reset, OffsetReset::Earliest);
        assert_eq!(settings.consumer.auto_commit, None);
        assert_eq!(settings.consumer.isolation, IsolationLevel::ReadCommitted);
        assert_eq!(settings.producer.linger, Duration::from_millis(100));
        assert_eq!(settings.producer.batch_size, 64 * 1024);
        let settings = read(&[("processing.guarantee", "exactly_once_v2")]).expect("valid");
        assert_eq!(settings.commit_interval, Duration::from_millis(100));
        assert_eq!(settings.consumer.isolation, IsolationLevel::ReadCommitted);
        assert_eq!(settings.producer.transaction_timeout, Duration::from_secs(10));
    }

    #[test]
    fn prefixed_settings_apply_to_one_client() {
        let settings = read(&[
            ("max.poll.records", "7"),
            ("consumer.max.poll.records", "8"),
            ("main.consumer.max.poll.records", "9"),
            ("topic.segment.bytes", "1000000"),
            ("producer.allow.auto.create.topics", "false"),
        ]);
        let settings = settings.expect("valid");
        assert!(!settings.producer.create_topics);
        assert_eq!(settings.consumer.poll_records_max, 9);
        assert_eq!(settings.restore_consumer.poll_records_max, 8);
        assert_eq!(settings.topic_configs["segment.bytes"], "1000000");
    }

    #[test]
    fn broker_side_settings_of_a_streams_group_cause_warnings() {
        let broker_settings = [
            ("num.standby.replicas", "1"),
            ("max.warmup.replicas", "3"),
            ("main.consumer.session.timeout.ms", "9000"),
            ("rack.aware.assignment.strategy", "none"),
        ];
        assert!(read(&broker_settings).expect("valid").warnings.is_empty());
        let settings = read(&[&broker_settings[..], &[("group.protocol", "STREAMS")]].concat())
            .expect("valid");
        assert!(settings.has_streams_group);
        let named =
            broker_settings.map(|(key, _)| settings.warnings.iter().any(|text| text.contains(key)));
        assert_eq!(named, [true, true, true, false], "{:?}", settings.warnings);
    }

    #[test]
    fn invalid_settings_are_rejected() {
        let cases = [
            ("group.protocol", "consumer"),
            ("processing.guarantee", "exactly_once"),
            ("num.stream.threads", "many"),
            ("commit.interval.ms", "-1"),
            ("application.id", ""),
        ];
        for (key, value) in cases {
            let error = read(&[(key, value)]).expect_err(key);
            assert_eq!(error.kind(), ErrorKind::Config, "{error}");
            assert!(error.message().contains(key), "{error}");
        }
    }

    #[test]
    fn emit_interval_is_applied_without_a_warning() {
        let config = StreamsConfig::new([
            ("application.id", "app"),
            ("bootstrap.servers", "localhost:9092"),
            (EMIT_INTERVAL, "5"),
        ]);
        let settings = Settings::read(&config).expect("valid");
        assert_eq!(settings.emit_interval, 5);
        assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
    }
}
