//! Share consumer configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client_core::ClientConfig;
use ottla_client_core::config::{ConfigError, Configured, Properties, invalid};

use crate::config::ConsumerConfig;

/// Consumer settings that a share consumer rejects, because they are either controlled by the group
/// or not applicable.
const UNSUPPORTED_SETTINGS: [&str; 10] = [
    "auto.offset.reset",
    "enable.auto.commit",
    "group.instance.id",
    "isolation.level",
    "partition.assignment.strategy",
    "interceptor.classes",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "group.protocol",
    "group.remote.assignor",
];

/// `share.acknowledgement.mode`: how records are acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcknowledgementMode {
    /// A poll or commit accepts all records from the previous poll.
    Implicit,
    /// The application acknowledges each record before the next poll.
    Explicit,
}

/// `share.acquire.mode`: the meaning of `max.poll.records` (KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcquireMode {
    /// The limit is rounded up to whole batches, and the consumer fetches from all brokers
    /// concurrently.
    BatchOptimized,
    /// The consumer never acquires more records than the limit, so it fetches from one broker at a
    /// time.
    RecordLimit,
}

/// Share consumer configuration, with Kafka's defaults. The initial offset, isolation level, lock
/// duration and delivery count limit are group settings.
#[derive(Clone, Debug)]
pub struct ShareConsumerConfig {
    /// Connection and retry settings.
    pub client: ClientConfig,
    /// `group.id`.
    pub group_id: String,
    /// `share.acknowledgement.mode`.
    pub acknowledgement_mode: AcknowledgementMode,
    /// `share.acquire.mode`.
    pub acquire_mode: AcquireMode,
    /// `max.poll.interval.ms`.
    pub poll_interval_max: Duration,
    /// `max.poll.records`.
    pub poll_records_max: usize,
    /// `fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `fetch.max.bytes`.
    pub fetch_bytes_max: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `check.crcs`.
    pub check_crcs: bool,
    /// `allow.auto.create.topics`.
    pub create_topics: bool,
}

impl ShareConsumerConfig {
    /// Creates the default configuration for a comma-separated list of `host:port` addresses and a
    /// share group.
    pub fn new(bootstrap_servers: &str, group_id: &str) -> Self {
        let consumer = ConsumerConfig::new(bootstrap_servers, None);
        Self {
            group_id: group_id.to_owned(),
            acknowledgement_mode: AcknowledgementMode::Implicit,
            acquire_mode: AcquireMode::BatchOptimized,
            poll_interval_max: consumer.poll_interval_max,
            poll_records_max: consumer.poll_records_max,
            fetch_bytes_min: consumer.fetch_bytes_min,
            fetch_bytes_max: consumer.fetch_bytes_max,
            fetch_wait_max: consumer.fetch_wait_max,
            check_crcs: consumer.check_crcs,
            create_topics: consumer.create_topics,
            client: consumer.client,
        }
    }

    /// Parses Kafka share consumer properties from key-value pairs and logs any warnings. Fails if
    /// a setting is missing or invalid.
    pub fn from_pairs<K: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<ShareConsumerConfig, ConfigError> {
        let values = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        Ok(Self::from_properties(&values)?.with_logged_warnings())
    }

    /// Parses Kafka share consumer properties and returns the configuration with any warnings.
    /// Fails if a setting is missing or invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<Configured<ShareConsumerConfig>, ConfigError> {
        let unsupported: Vec<&str> =
            UNSUPPORTED_SETTINGS.into_iter().filter(|key| values.contains_key(*key)).collect();
        if !unsupported.is_empty() {
            let detail =
                format!("{} cannot be set when using a share group.", unsupported.join(", "));
            return Err(ConfigError::Conflict { detail });
        }
        let mut properties = Properties::new(values);
        let defaults = Self::new("", "");
        let config = ShareConsumerConfig {
            client: ClientConfig::read(&mut properties, defaults.client)?,
            group_id: properties.text("group.id").unwrap_or_default().to_owned(),
            acknowledgement_mode: either(
                &mut properties,
                "share.acknowledgement.mode",
                ("implicit", AcknowledgementMode::Implicit),
                ("explicit", AcknowledgementMode::Explicit),
            )?,
            acquire_mode: either(
                &mut properties,
                "share.acquire.mode",
                ("batch_optimized", AcquireMode::BatchOptimized),
                ("record_limit", AcquireMode::RecordLimit),
            )?,
            poll_interval_max: properties
                .duration("max.poll.interval.ms", defaults.poll_interval_max)?,
            poll_records_max: properties.whole("max.poll.records", defaults.poll_records_max)?,
            fetch_bytes_min: properties.whole("fetch.min.bytes", defaults.fetch_bytes_min)?,
            fetch_bytes_max: properties.whole("fetch.max.bytes", defaults.fetch_bytes_max)?,
            fetch_wait_max: properties.duration("fetch.max.wait.ms", defaults.fetch_wait_max)?,
            check_crcs: properties.flag("check.crcs", defaults.check_crcs)?,
            create_topics: properties.flag("allow.auto.create.topics", defaults.create_topics)?,
        };
        config.check()?;
        Ok(properties.finish(config))
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if self.group_id.trim().is_empty() {
            let detail = "You must provide a valid group.id in the consumer configuration.";
            return Err(ConfigError::Conflict { detail: detail.to_owned() });
        }
        if self.poll_records_max == 0 {
            return Err(invalid("max.poll.records", "0", "Value must be at least 1".to_owned()));
        }
        Ok(())
    }
}

/// Reads a setting with two allowed values, rejecting others with Kafka's error message.
fn either<T: Copy>(
    properties: &mut Properties<'_>,
    key: &'static str,
    default: (&'static str, T),
    other: (&'static str, T),
) -> Result<T, ConfigError> {
    let text = properties.text(key).unwrap_or_default();
    properties.choice(key, &[default, other]).map_err(|_| {
        let reason = format!(
            "Invalid value `{text}` for configuration {key}. The value must either be '{}' or '{}'.",
            default.0, other.0
        );
        invalid(key, text, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &[(&str, &str)]) -> Result<Configured<ShareConsumerConfig>, String> {
        let entries = [("bootstrap.servers", "a:1"), ("group.id", "g")].iter().chain(entries);
        let values = entries.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        ShareConsumerConfig::from_properties(&values.collect()).map_err(|error| error.to_string())
    }

    #[test]
    fn modes_are_read_without_warnings() {
        let defaults = read(&[]).expect("valid").config;
        assert_eq!(format!("{defaults:?}"), format!("{:?}", ShareConsumerConfig::new("a:1", "g")));
        let modes =
            [("share.acknowledgement.mode", "Explicit"), ("share.acquire.mode", "record_limit")];
        let Configured { config, warnings } = read(&modes).expect("valid");
        assert_eq!(warnings, []);
        assert_eq!(config.acknowledgement_mode, AcknowledgementMode::Explicit);
        assert_eq!(config.acquire_mode, AcquireMode::RecordLimit);
    }

    #[test]
    fn invalid_config_returns_kafkas_error_messages() {
        let cases: [(&[(&str, &str)], &str); 4] = [
            (
                &[("isolation.level", "read_committed"), ("auto.offset.reset", "latest")],
                "auto.offset.reset, isolation.level cannot be set when using a share group.",
            ),
            (
                &[("group.id", " ")],
                "You must provide a valid group.id in the consumer configuration.",
            ),
            (
                &[("share.acquire.mode", "all")],
                "must either be 'batch_optimized' or 'record_limit'.",
            ),
            (&[("max.poll.records", "0")], "Value must be at least 1"),
        ];
        for (entries, expected) in cases {
            let error = read(entries).expect_err("should be rejected");
            assert!(error.ends_with(expected), "{error}");
        }
    }
}
