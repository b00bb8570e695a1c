//! The current configuration as typed values.
//!
//! The settings are rebuilt whenever a dynamic value changes. Handlers read an immutable snapshot.

use ottla_metadata::config::{BrokerSetting, BrokerValues, broker, list_items};
use ottla_security::delegation_token::DelegationTokens;

use crate::accounts::delegation_tokens;

/// Default for `group.share.max.share.sessions`.
const SHARE_SESSIONS_MAX: usize = 2000;

/// A snapshot of a broker's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The source of the typed values.
    pub values: BrokerValues,
    pub auto_create_topics: bool,
    pub delete_topics: bool,
    pub partitions_default: i32,
    pub replication_default: i16,
    pub fetch_bytes_max: i32,
    pub fetch_sessions_max: usize,
    /// Whether consumers are redirected to a replica in their rack (`replica.selector.class`).
    pub selects_by_rack: bool,
    pub request_partitions_max: i32,
    pub offsets_partitions: i32,
    /// If unset, defaults to 3 as in Kafka. A standalone node caps the default at the number of
    /// brokers.
    pub offsets_replication: Option<i16>,
    pub offsets_segment_bytes: i32,
    pub transactions: TransactionSettings,
    pub shares: ShareStateSettings,
    /// Whether `group.coordinator.rebalance.protocols` includes `consumer`.
    pub consumer_protocol: bool,
    /// Maximum number of share sessions on this broker.
    pub share_sessions_max: usize,
    /// Whether `group.coordinator.rebalance.protocols` includes `streams`.
    pub streams_protocol: bool,
    /// Whether unstable API versions are enabled.
    pub unstable_versions: bool,
    /// `None` if no secret key is configured.
    pub delegation_tokens: Option<DelegationTokens>,
}

/// Settings for the share state topic.
#[derive(Clone, Debug)]
pub struct ShareStateSettings {
    pub partitions: i32,
    /// If unset, uses the same default as the offsets topic.
    pub replication: Option<i16>,
    /// If unset, uses the same default as the transaction state topic.
    pub min_isr: Option<i32>,
    pub segment_bytes: i32,
}

/// Transaction settings.
#[derive(Clone, Debug)]
pub struct TransactionSettings {
    pub partitions: i32,
    /// If unset, uses the same default as the offsets topic.
    pub replication: Option<i16>,
    /// If unset, defaults to 2 as in Kafka, capped at the replication factor.
    pub min_isr: Option<i32>,
    pub segment_bytes: i32,
    /// Whether a partition is verified with the coordinator before a transaction first writes to
    /// it.
    pub verifies_partitions: bool,
    pub add_retry_ms: u64,
    pub add_retry_max_ms: u64,
}

impl Settings {
    /// Reads the typed values.
    #[must_use]
    pub fn new(values: BrokerValues) -> Self {
        let selector = values.text(broker::REPLICA_SELECTOR_CLASS).unwrap_or_default();
        let protocols =
            values.text(broker::GROUP_COORDINATOR_REBALANCE_PROTOCOLS).unwrap_or_default();
        Self {
            auto_create_topics: values.flag(broker::AUTO_CREATE_TOPICS_ENABLE),
            delete_topics: values.flag(broker::DELETE_TOPIC_ENABLE),
            partitions_default: values.int(broker::NUM_PARTITIONS),
            replication_default: short(&values, broker::DEFAULT_REPLICATION_FACTOR),
            fetch_bytes_max: values.int(broker::FETCH_MAX_BYTES),
            fetch_sessions_max: values.size(broker::MAX_INCREMENTAL_FETCH_SESSION_CACHE_SLOTS),
            selects_by_rack: selector.ends_with(".RackAwareReplicaSelector"),
            request_partitions_max: values.int(broker::MAX_REQUEST_PARTITION_SIZE_LIMIT),
            offsets_partitions: values.int(broker::OFFSETS_TOPIC_NUM_PARTITIONS),
            offsets_replication: explicit_short(&values, broker::OFFSETS_TOPIC_REPLICATION_FACTOR),
            offsets_segment_bytes: values.int(broker::OFFSETS_TOPIC_SEGMENT_BYTES),
            transactions: TransactionSettings::new(&values),
            shares: ShareStateSettings::new(&values),
            consumer_protocol: list_items(&protocols).any(|protocol| protocol == "consumer"),
            share_sessions_max: values
                .number(broker::GROUP_SHARE_MAX_SHARE_SESSIONS)
                .map_or(SHARE_SESSIONS_MAX, |max| usize::try_from(max).unwrap_or(0)),
            streams_protocol: list_items(&protocols).any(|protocol| protocol == "streams"),
            unstable_versions: values.flag(broker::UNSTABLE_API_VERSIONS_ENABLE),
            delegation_tokens: delegation_tokens(&values),
            values,
        }
    }
}

impl ShareStateSettings {
    fn new(values: &BrokerValues) -> Self {
        let min_isr = broker::SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR;
        Self {
            partitions: values.int(broker::SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS),
            replication: explicit_short(
                values,
                broker::SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR,
            ),
            min_isr: values.is_configured(min_isr).then(|| values.int(min_isr)),
            segment_bytes: values.int(broker::SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES),
        }
    }
}

impl TransactionSettings {
    fn new(values: &BrokerValues) -> Self {
        let millis = |setting| u64::try_from(values.long(setting)).unwrap_or(0);
        let min_isr = broker::TRANSACTION_STATE_LOG_MIN_ISR;
        Self {
            partitions: values.int(broker::TRANSACTION_STATE_LOG_NUM_PARTITIONS),
            replication: explicit_short(values, broker::TRANSACTION_STATE_LOG_REPLICATION_FACTOR),
            min_isr: values.is_configured(min_isr).then(|| values.int(min_isr)),
            segment_bytes: values.int(broker::TRANSACTION_STATE_LOG_SEGMENT_BYTES),
            verifies_partitions: values.flag(broker::TRANSACTION_PARTITION_VERIFICATION_ENABLE),
            add_retry_ms: millis(broker::ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MS),
            add_retry_max_ms: millis(broker::ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MAX_MS),
        }
    }
}

fn short(values: &BrokerValues, setting: BrokerSetting<i64>) -> i16 {
    i16::try_from(values.long(setting)).unwrap_or(i16::MAX)
}

/// Returns a value only if it is set explicitly.
fn explicit_short(values: &BrokerValues, setting: BrokerSetting<i64>) -> Option<i16> {
    values.is_configured(setting).then(|| short(values, setting))
}
