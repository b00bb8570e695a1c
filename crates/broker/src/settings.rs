//! The current configuration as typed values.
//!
//! The settings are rebuilt whenever a dynamic value changes. Handlers read an immutable snapshot.

use ottla_metadata::config::{BrokerValues, list_items};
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
        let selector = values.text("replica.selector.class").unwrap_or_default();
        let protocols = values.text("group.coordinator.rebalance.protocols").unwrap_or_default();
        Self {
            auto_create_topics: values.flag("auto.create.topics.enable"),
            delete_topics: values.flag("delete.topic.enable"),
            partitions_default: values.int("num.partitions"),
            replication_default: short(&values, "default.replication.factor"),
            fetch_bytes_max: values.int("fetch.max.bytes"),
            fetch_sessions_max: values.size("max.incremental.fetch.session.cache.slots"),
            selects_by_rack: selector.ends_with(".RackAwareReplicaSelector"),
            request_partitions_max: values.int("max.request.partition.size.limit"),
            offsets_partitions: values.int("offsets.topic.num.partitions"),
            offsets_replication: explicit_short(&values, "offsets.topic.replication.factor"),
            offsets_segment_bytes: values.int("offsets.topic.segment.bytes"),
            transactions: TransactionSettings::new(&values),
            shares: ShareStateSettings::new(&values),
            consumer_protocol: list_items(&protocols).any(|protocol| protocol == "consumer"),
            share_sessions_max: values
                .number("group.share.max.share.sessions")
                .map_or(SHARE_SESSIONS_MAX, |max| usize::try_from(max).unwrap_or(0)),
            streams_protocol: list_items(&protocols).any(|protocol| protocol == "streams"),
            unstable_versions: values.flag("unstable.api.versions.enable"),
            delegation_tokens: delegation_tokens(&values),
            values,
        }
    }
}

impl ShareStateSettings {
    fn new(values: &BrokerValues) -> Self {
        let min_isr = "share.coordinator.state.topic.min.isr";
        Self {
            partitions: values.int("share.coordinator.state.topic.num.partitions"),
            replication: explicit_short(values, "share.coordinator.state.topic.replication.factor"),
            min_isr: values.is_configured(min_isr).then(|| values.int(min_isr)),
            segment_bytes: values.int("share.coordinator.state.topic.segment.bytes"),
        }
    }
}

impl TransactionSettings {
    fn new(values: &BrokerValues) -> Self {
        let millis = |name: &str| u64::try_from(values.long(name)).unwrap_or(0);
        let min_isr = "transaction.state.log.min.isr";
        Self {
            partitions: values.int("transaction.state.log.num.partitions"),
            replication: explicit_short(values, "transaction.state.log.replication.factor"),
            min_isr: values.is_configured(min_isr).then(|| values.int(min_isr)),
            segment_bytes: values.int("transaction.state.log.segment.bytes"),
            verifies_partitions: values.flag("transaction.partition.verification.enable"),
            add_retry_ms: millis("add.partitions.to.txn.retry.backoff.ms"),
            add_retry_max_ms: millis("add.partitions.to.txn.retry.backoff.max.ms"),
        }
    }
}

fn short(values: &BrokerValues, name: &str) -> i16 {
    i16::try_from(values.long(name)).unwrap_or(i16::MAX)
}

/// Returns a value only if it is set explicitly.
fn explicit_short(values: &BrokerValues, name: &str) -> Option<i16> {
    values.is_configured(name).then(|| short(values, name))
}
