//! Broker settings for groups and committed offsets.

use ottla_ids::NodeId;
use ottla_metadata::config::{BrokerValues, broker, list_items};
use ottla_state_machine::Millis;

use crate::assignor::Assignor;

mod streams;

pub use streams::StreamsConfig;

/// Group coordinator configuration. The defaults match Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `group.min.session.timeout.ms`
    pub group_min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`
    pub group_max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`
    pub group_initial_rebalance_delay_ms: i32,
    /// `group.max.size`
    pub group_max_size: i32,
    /// Consumer group settings.
    pub consumer: ConsumerConfig,
    /// Share group settings.
    pub share: ShareConfig,
    /// Streams group settings.
    pub streams: StreamsConfig,
    /// `offset.metadata.max.bytes`
    pub offset_metadata_max_bytes: i32,
    /// `offsets.retention.minutes`
    pub offsets_retention_minutes: i32,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval_ms: i64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            group_min_session_timeout_ms: 6_000,
            group_max_session_timeout_ms: 1_800_000,
            group_initial_rebalance_delay_ms: 3_000,
            group_max_size: i32::MAX,
            consumer: ConsumerConfig::default(),
            share: ShareConfig::default(),
            streams: StreamsConfig::default(),
            offset_metadata_max_bytes: 4_096,
            offsets_retention_minutes: 10_080,
            offsets_retention_check_interval_ms: 600_000,
        }
    }
}

/// Settings for the consumer group protocol (KIP-848).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// `node.id`
    pub broker_id: NodeId,
    /// `group.consumer.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`
    pub max_size: i32,
    /// `group.consumer.assignors`. Never empty; the first assignor is the default.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`
    pub migration: MigrationPolicy,
    /// `group.consumer.assignment.interval.ms`. A dynamic per-broker or cluster-wide value
    /// overrides it.
    pub assignment_interval_ms: i32,
    /// `group.consumer.regex.refresh.interval.ms`
    pub regex_refresh_interval_ms: i32,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            broker_id: NodeId(0),
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            max_size: i32::MAX,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            migration: MigrationPolicy::Bidirectional,
            assignment_interval_ms: 1_000,
            regex_refresh_interval_ms: 600_000,
        }
    }
}

impl ConsumerConfig {
    fn from_config(values: &BrokerValues, broker_id: NodeId) -> Self {
        let assignors = values.text(broker::GROUP_CONSUMER_ASSIGNORS).unwrap_or_default();
        let migration = values.text(broker::GROUP_CONSUMER_MIGRATION_POLICY);
        Self {
            broker_id,
            session_timeout_ms: values.int(broker::GROUP_CONSUMER_SESSION_TIMEOUT_MS),
            heartbeat_interval_ms: values.int(broker::GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS),
            max_size: values.int(broker::GROUP_CONSUMER_MAX_SIZE),
            assignors: list_items(&assignors).filter_map(Assignor::from_name).collect(),
            migration: migration
                .and_then(|policy| MigrationPolicy::from_name(&policy))
                .unwrap_or(MigrationPolicy::Bidirectional),
            assignment_interval_ms: values.int(broker::GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS),
            regex_refresh_interval_ms: values.int(broker::GROUP_CONSUMER_REGEX_REFRESH_INTERVAL_MS),
        }
    }

    /// Returns the assignor to use when no member requests one.
    #[must_use]
    pub fn default_assignor(&self) -> Assignor {
        self.assignors.first().copied().unwrap_or(Assignor::Uniform)
    }
}

/// Share group settings (KIP-932).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    /// `group.share.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.share.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.share.max.size`
    pub max_size: i32,
    /// `group.share.assignment.interval.ms`. A dynamic per-broker or cluster-wide value overrides
    /// it.
    pub assignment_interval_ms: i32,
    /// `group.share.initialize.retry.interval.ms`
    pub initialize_retry_interval_ms: i32,
}

impl Default for ShareConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            max_size: 200,
            assignment_interval_ms: 1_000,
            initialize_retry_interval_ms: 30_000,
        }
    }
}

impl ShareConfig {
    fn from_config(values: &BrokerValues) -> Self {
        Self {
            session_timeout_ms: values.int(broker::GROUP_SHARE_SESSION_TIMEOUT_MS),
            heartbeat_interval_ms: values.int(broker::GROUP_SHARE_HEARTBEAT_INTERVAL_MS),
            max_size: values.int(broker::GROUP_SHARE_MAX_SIZE),
            assignment_interval_ms: values.int(broker::GROUP_SHARE_ASSIGNMENT_INTERVAL_MS),
            initialize_retry_interval_ms: values
                .int(broker::GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS),
        }
    }
}

/// The online migration policy: which protocol changes are allowed for a non-empty group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// From classic to consumer and back.
    Bidirectional,
    /// From classic to consumer.
    Upgrade,
    /// From consumer to classic.
    Downgrade,
    /// No migration. Classic members also cannot join a consumer group.
    Disabled,
}

impl MigrationPolicy {
    /// Parses a policy name, ignoring case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "bidirectional" => Some(Self::Bidirectional),
            "upgrade" => Some(Self::Upgrade),
            "downgrade" => Some(Self::Downgrade),
            "disabled" => Some(Self::Disabled),
            _ => None,
        }
    }

    pub(crate) fn upgrades(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    pub(crate) fn downgrades(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

impl Config {
    /// Reads a broker's static group settings. Groups look up dynamic settings in the metadata.
    #[must_use]
    pub fn from_config(values: &BrokerValues, broker_id: NodeId) -> Self {
        Self {
            group_min_session_timeout_ms: values.int(broker::GROUP_MIN_SESSION_TIMEOUT_MS),
            group_max_session_timeout_ms: values.int(broker::GROUP_MAX_SESSION_TIMEOUT_MS),
            group_initial_rebalance_delay_ms: values.int(broker::GROUP_INITIAL_REBALANCE_DELAY_MS),
            group_max_size: values.int(broker::GROUP_MAX_SIZE),
            consumer: ConsumerConfig::from_config(values, broker_id),
            share: ShareConfig::from_config(values),
            streams: StreamsConfig::from_config(values),
            offset_metadata_max_bytes: values.int(broker::OFFSET_METADATA_MAX_BYTES),
            offsets_retention_minutes: values.int(broker::OFFSETS_RETENTION_MINUTES),
            offsets_retention_check_interval_ms: values
                .long(broker::OFFSETS_RETENTION_CHECK_INTERVAL_MS),
        }
    }

    /// Returns how long an unused offset is retained.
    #[must_use]
    pub fn offsets_retention_ms(&self) -> Millis {
        Millis::from(self.offsets_retention_minutes) * 60_000
    }

    /// Returns the maximum size of a classic group.
    #[must_use]
    pub fn members_max(&self) -> usize {
        usize::try_from(self.group_max_size).unwrap_or(0)
    }
}

/// Maximum time that a new member waits for its first join to complete.
///
/// A new member does not know its ID yet and cannot send heartbeats, so its session timeout cannot
/// apply. Kafka hard-codes five minutes. A client that is still alive will rejoin.
pub(crate) const NEW_MEMBER_JOIN_TIMEOUT_MS: i32 = 300_000;
