//! Consumer configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client_core::ClientConfig;
use ottla_client_core::admin::IsolationLevel;
use ottla_client_core::config::{ConfigError, Configured, Properties, invalid};
use ottla_java::duration::parse_duration;

use super::assignors::Assignor;
use super::group::GroupTiming;

/// `auto.offset.reset`: where to start in a partition that has no valid committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// The first record.
    Earliest,
    /// The end of the log.
    Latest,
    /// The first record no older than this duration (KIP-1106).
    ByDuration(Duration),
    /// No reset: the poll fails with [`Error::NoOffset`](ottla_client_core::Error::NoOffset).
    None,
}

impl OffsetReset {
    /// The policy if `auto.offset.reset` is not set. It starts at the end of the log, like
    /// [`Latest`](Self::Latest). However, it continues at the log start if a position is out of
    /// range, and in a partition that is created while the consumer runs.
    // This is no variant, because applications match the enum exhaustively. No setting yields this
    // duration, and code that uses it as a duration also starts at the end.
    pub const UNSET: Self = Self::ByDuration(Duration::from_nanos(1));
}

/// `group.protocol`: the rebalance protocol that assigns partitions to members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The classic protocol: the group leader assigns partitions.
    Classic,
    /// The consumer protocol (KIP-848): the group coordinator assigns partitions.
    Consumer,
}

/// Consumer configuration. The defaults are Kafka's, except for `isolation.level` and
/// `auto.offset.reset`.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// Connection and retry settings.
    pub client: ClientConfig,
    /// `group.id`.
    pub group_id: Option<String>,
    /// `group.instance.id`: makes the member static (KIP-345).
    pub group_instance_id: Option<String>,
    /// `group.protocol`.
    pub group_protocol: GroupProtocol,
    /// `group.remote.assignor` (consumer protocol only). `None` lets the coordinator choose.
    pub remote_assignor: Option<String>,
    /// `session.timeout.ms` (classic protocol only).
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms` (classic protocol only).
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`.
    pub poll_interval_max: Duration,
    /// `max.poll.records`.
    pub poll_records_max: usize,
    /// `partition.assignment.strategy` (classic protocol only), in order of preference.
    pub assignors: Vec<Assignor>,
    /// `auto.commit.interval.ms`. `None` means `enable.auto.commit=false`.
    pub auto_commit: Option<Duration>,
    /// `auto.offset.reset`, by default [`OffsetReset::UNSET`].
    pub offset_reset: OffsetReset,
    /// `isolation.level`, by default `read_committed`.
    pub isolation: IsolationLevel,
    /// `fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `fetch.max.bytes`.
    pub fetch_bytes_max: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `max.partition.fetch.bytes`.
    pub partition_bytes_max: i32,
    /// `check.crcs`.
    pub check_crcs: bool,
    /// `allow.auto.create.topics`.
    pub create_topics: bool,
    /// `exclude.internal.topics`.
    pub exclude_internal_topics: bool,
}

impl ConsumerConfig {
    /// Creates the default configuration for a comma-separated list of `host:port` addresses.
    /// Offsets cannot be committed without a group ID.
    pub fn new(bootstrap_servers: &str, group_id: Option<&str>) -> Self {
        Self {
            client: ClientConfig {
                idle_timeout: Some(Duration::from_mins(9)),
                metrics_push: true,
                ..ClientConfig::new(bootstrap_servers)
            },
            group_id: group_id.map(str::to_owned),
            group_instance_id: None,
            group_protocol: GroupProtocol::Classic,
            remote_assignor: None,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            poll_interval_max: Duration::from_mins(5),
            poll_records_max: 500,
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
            auto_commit: group_id.map(|_| Duration::from_secs(5)),
            offset_reset: OffsetReset::UNSET,
            isolation: IsolationLevel::ReadCommitted,
            fetch_bytes_min: 1,
            fetch_bytes_max: 52_428_800,
            fetch_wait_max: Duration::from_millis(500),
            partition_bytes_max: 1_048_576,
            check_crcs: true,
            create_topics: true,
            exclude_internal_topics: true,
        }
    }

    /// Parses Kafka consumer properties from key-value pairs and logs any warnings. Fails if a
    /// setting is missing or invalid.
    ///
    /// ```
    /// # mod ottla_client { pub use ottla_consumer::ConsumerConfig; pub use ottla_client_core::config; }
    /// use ottla_client::ConsumerConfig;
    ///
    /// # fn main() -> Result<(), ottla_client::config::ConfigError> {
    /// let config = ConsumerConfig::from_pairs([
    ///     ("bootstrap.servers", "127.0.0.1:9092"),
    ///     ("group.id", "readers"),
    ///     ("auto.offset.reset", "earliest"),
    /// ])?;
    /// assert_eq!(config.group_id.as_deref(), Some("readers"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn from_pairs<K: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<ConsumerConfig, ConfigError> {
        let values = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        Ok(Self::from_properties(&values)?.with_logged_warnings())
    }

    /// Parses Kafka consumer properties and returns the configuration with any warnings. Fails if a
    /// setting is missing or invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<Configured<ConsumerConfig>, ConfigError> {
        let mut properties = Properties::new(values);
        let defaults = ConsumerConfig::new("", None);
        let client = ClientConfig::read(&mut properties, defaults.client)?;
        let group_protocol = group_protocol(&mut properties)?;
        let group_id = properties.text("group.id").map(str::to_owned);
        let mut duration = |key, default| properties.duration(key, default);
        let config = ConsumerConfig {
            group_protocol,
            session_timeout: duration("session.timeout.ms", defaults.session_timeout)?,
            heartbeat_interval: duration("heartbeat.interval.ms", defaults.heartbeat_interval)?,
            poll_interval_max: duration("max.poll.interval.ms", defaults.poll_interval_max)?,
            fetch_wait_max: duration("fetch.max.wait.ms", defaults.fetch_wait_max)?,
            group_instance_id: properties.valid_text("group.instance.id")?.map(str::to_owned),
            remote_assignor: properties.text("group.remote.assignor").map(str::to_owned),
            poll_records_max: properties.whole("max.poll.records", defaults.poll_records_max)?,
            assignors: assignors(&mut properties)?,
            auto_commit: auto_commit(&mut properties, group_id.is_some())?,
            offset_reset: offset_reset(&mut properties)?,
            isolation: properties.choice(
                "isolation.level",
                &[
                    ("read_committed", IsolationLevel::ReadCommitted),
                    ("read_uncommitted", IsolationLevel::ReadUncommitted),
                ],
            )?,
            fetch_bytes_min: properties.whole("fetch.min.bytes", defaults.fetch_bytes_min)?,
            fetch_bytes_max: properties.whole("fetch.max.bytes", defaults.fetch_bytes_max)?,
            partition_bytes_max: properties
                .whole("max.partition.fetch.bytes", defaults.partition_bytes_max)?,
            check_crcs: properties.flag("check.crcs", defaults.check_crcs)?,
            create_topics: properties.flag("allow.auto.create.topics", defaults.create_topics)?,
            exclude_internal_topics: properties
                .flag("exclude.internal.topics", defaults.exclude_internal_topics)?,
            group_id,
            client,
        };
        config.check()?;
        Ok(properties.finish(config))
    }

    /// Returns the timeouts and heartbeat interval for a classic group member.
    pub(crate) fn group_timing(&self) -> GroupTiming {
        GroupTiming {
            session_timeout: self.session_timeout,
            heartbeat_interval: self.heartbeat_interval,
            rebalance_timeout: self.poll_interval_max,
            request_timeout: self.client.request_timeout,
        }
    }

    fn check(&self) -> Result<(), ConfigError> {
        let is_classic = self.group_protocol == GroupProtocol::Classic;
        if is_classic && self.group_id.is_some() && self.heartbeat_interval >= self.session_timeout
        {
            let detail = "Heartbeat must be set lower than the session timeout".to_owned();
            return Err(ConfigError::Conflict { detail });
        }
        match &self.group_id {
            Some(id) if id.is_empty() => Err(invalid(
                "group.id",
                id,
                "The configured group.id should not be an empty string or whitespace.".to_owned(),
            )),
            _ => Ok(()),
        }
    }
}

/// Settings that are rejected with `group.protocol=consumer`, because the coordinator controls
/// them.
const CLASSIC_ONLY: [&str; 3] =
    ["partition.assignment.strategy", "heartbeat.interval.ms", "session.timeout.ms"];

fn group_protocol(properties: &mut Properties<'_>) -> Result<GroupProtocol, ConfigError> {
    let choices = [("classic", GroupProtocol::Classic), ("consumer", GroupProtocol::Consumer)];
    let protocol = properties.choice("group.protocol", &choices)?;
    let (name, unsupported): (_, &[&'static str]) = match protocol {
        GroupProtocol::Classic => ("CLASSIC", &["group.remote.assignor"]),
        GroupProtocol::Consumer => ("CONSUMER", &CLASSIC_ONLY),
    };
    let configured: Vec<&str> =
        unsupported.iter().copied().filter(|key| properties.text(key).is_some()).collect();
    if configured.is_empty() {
        return Ok(protocol);
    }
    let detail = format!("{} cannot be set when group.protocol={name}", configured.join(", "));
    Err(ConfigError::Conflict { detail })
}

fn assignors(properties: &mut Properties<'_>) -> Result<Vec<Assignor>, ConfigError> {
    let names = properties.list("partition.assignment.strategy");
    if names.is_empty() {
        return Ok(vec![Assignor::Range, Assignor::CooperativeSticky]);
    }
    let known = |name: &String| {
        let simple = name.rsplit('.').next().unwrap_or(name);
        Assignor::ALL.into_iter().find(|assignor| assignor.class() == simple).ok_or_else(|| {
            let reason = format!("Class {name} could not be found.");
            invalid("partition.assignment.strategy", name, reason)
        })
    };
    names.iter().map(known).collect()
}

fn auto_commit(
    properties: &mut Properties<'_>,
    has_group: bool,
) -> Result<Option<Duration>, ConfigError> {
    let is_set = properties.text("enable.auto.commit").is_some();
    let enabled = properties.flag("enable.auto.commit", has_group)?;
    let interval = properties.duration("auto.commit.interval.ms", Duration::from_secs(5))?;
    if enabled && is_set && !has_group {
        let detail =
            "enable.auto.commit cannot be set to true when default group id (null) is used."
                .to_owned();
        return Err(ConfigError::Conflict { detail });
    }
    Ok(enabled.then_some(interval))
}

fn offset_reset(properties: &mut Properties<'_>) -> Result<OffsetReset, ConfigError> {
    let key = "auto.offset.reset";
    let Some(text) = properties.text(key) else { return Ok(OffsetReset::UNSET) };
    let lower = text.to_ascii_lowercase();
    match lower.as_str() {
        "latest" => Ok(OffsetReset::Latest),
        "earliest" => Ok(OffsetReset::Earliest),
        "none" => Ok(OffsetReset::None),
        other => other
            .strip_prefix("by_duration:")
            .and_then(|age| u64::try_from(parse_duration(age).ok()?).ok())
            .map(|age_ms| OffsetReset::ByDuration(Duration::from_millis(age_ms)))
            .ok_or_else(|| {
                let reason = format!(
                    "Invalid value `{text}` for configuration {key}. The value must be either 'earliest', \
                     'latest', 'none' or of the format 'by_duration:<PnDTnHnMn.nS.>'."
                );
                invalid(key, text, reason)
            }),
    }
}

#[cfg(test)]
mod tests {
    use ottla_client_core::config::keys;

    use super::*;

    fn read(entries: &[(&str, &str)]) -> Result<ConsumerConfig, String> {
        let mut values: BTreeMap<String, String> =
            entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        values.insert("bootstrap.servers".to_owned(), "a:1".to_owned());
        let read = ConsumerConfig::from_properties(&values);
        read.map(|configured| configured.config).map_err(|error| error.to_string())
    }

    #[test]
    fn documented_defaults_apply_and_cause_no_warning() {
        let mut values = keys::defaults(keys::CONSUMER);
        for (key, value) in [("bootstrap.servers", "a:1"), ("group.id", "g")] {
            values.insert(key.to_owned(), value.to_owned());
        }
        let configured = ConsumerConfig::from_properties(&values).expect("valid");
        assert_eq!(configured.warnings, []);
        let ours = ConsumerConfig::new("a:1", Some("g"));
        assert_eq!(format!("{:?}", configured.config), format!("{ours:?}"));
    }

    #[test]
    fn properties_are_read_as_kafka_reads_them() {
        let config = read(&[
            ("group.id", "g"),
            ("auto.offset.reset", "by_duration:PT1H"),
            (
                "partition.assignment.strategy",
                "org.apache.kafka.clients.consumer.StickyAssignor, RoundRobinAssignor",
            ),
        ])
        .expect("valid");
        assert_eq!(config.offset_reset, OffsetReset::ByDuration(Duration::from_secs(3600)));
        assert_eq!(config.assignors, vec![Assignor::Sticky, Assignor::RoundRobin]);
        assert_eq!(config.auto_commit, Some(Duration::from_secs(5)));
        assert_eq!(read(&[]).expect("valid").auto_commit, None);
        let config = read(&[
            ("group.id", "g"),
            ("group.protocol", "Consumer"),
            ("group.remote.assignor", "range"),
        ])
        .expect("valid");
        assert_eq!(config.group_protocol, GroupProtocol::Consumer);
        assert_eq!(config.remote_assignor.as_deref(), Some("range"));
        let both = [("group.protocol", "consumer"), ("heartbeat.interval.ms", "3")];
        let expected = "heartbeat.interval.ms cannot be set when group.protocol=CONSUMER";
        assert_eq!(read(&both).expect_err("the setting belongs to the other protocol"), expected);
        let unsupported: [&[(&str, &str)]; 10] = [
            &[("auto.offset.reset", "middle")],
            &[("auto.offset.reset", "by_duration:PT-5S")],
            &[("enable.auto.commit", "true")],
            &[("group.id", "")],
            &[("group.id", "g"), ("heartbeat.interval.ms", "45000")],
            &[("group.protocol", "streams")],
            &[("group.protocol", "CONSUMER"), ("session.timeout.ms", "6000")],
            &[("group.protocol", "consumer"), ("partition.assignment.strategy", "RangeAssignor")],
            &[("group.remote.assignor", "uniform")],
            &[("partition.assignment.strategy", "com.example.Mine")],
        ];
        for entries in unsupported {
            assert!(read(entries).is_err(), "{entries:?}");
        }
    }
}
