//! Settings for transactions and unstable API versions.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MAX_MS.entry(),
    *ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MS.entry(),
    *TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS.entry(),
    *TRANSACTION_MAX_TIMEOUT_MS.entry(),
    *TRANSACTION_PARTITION_VERIFICATION_ENABLE.entry(),
    *TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS.entry(),
    *TRANSACTION_STATE_LOG_LOAD_BUFFER_SIZE.entry(),
    *TRANSACTION_STATE_LOG_MIN_ISR.entry(),
    *TRANSACTION_STATE_LOG_NUM_PARTITIONS.entry(),
    *TRANSACTION_STATE_LOG_REPLICATION_FACTOR.entry(),
    *TRANSACTION_STATE_LOG_SEGMENT_BYTES.entry(),
    *TRANSACTION_TWO_PHASE_COMMIT_ENABLE.entry(),
    *TRANSACTIONAL_ID_EXPIRATION_MS.entry(),
    *UNSTABLE_API_VERSIONS_ENABLE.entry(),
];

pub const ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MAX_MS: BrokerSetting<i64> = key(
    "add.partitions.to.txn.retry.backoff.max.ms",
    Kind::Int,
    Some("100"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a broker retries adding a partition to a transaction while the previous \
     transaction is completing.",
)
.typed();

pub const ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MS: BrokerSetting<i64> = key(
    "add.partitions.to.txn.retry.backoff.ms",
    Kind::Int,
    Some("20"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a broker waits before it tries again to add a partition to a transaction.",
)
.typed();

pub const TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS: BrokerSetting<i64> = key(
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    Kind::Int,
    Some("10000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker checks for and aborts transactions that have timed out.",
)
.typed();

pub const TRANSACTION_MAX_TIMEOUT_MS: BrokerSetting<i64> = key(
    "transaction.max.timeout.ms",
    Kind::Int,
    Some("900000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum transaction timeout that a producer can request.",
)
.typed();

pub const TRANSACTION_PARTITION_VERIFICATION_ENABLE: BrokerSetting<bool> = key(
    "transaction.partition.verification.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Whether a broker verifies with the transaction coordinator that a partition is part \
     of a transaction before the first write to it.",
)
.typed();

pub const TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS: BrokerSetting<i64> = key(
    "transaction.remove.expired.transaction.cleanup.interval.ms",
    Kind::Int,
    Some("3600000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker checks for expired transactional IDs.",
)
.typed();

pub const TRANSACTION_STATE_LOG_LOAD_BUFFER_SIZE: BrokerSetting<i64> = key(
    "transaction.state.log.load.buffer.size",
    Kind::Int,
    Some("5242880"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many bytes are read at a time while transactions are loaded.",
)
.typed();

pub const TRANSACTION_STATE_LOG_MIN_ISR: BrokerSetting<i64> = key(
    "transaction.state.log.min.isr",
    Kind::Int,
    Some("2"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many replicas of the transaction topic must be in sync for a write.",
)
.typed();

pub const TRANSACTION_STATE_LOG_NUM_PARTITIONS: BrokerSetting<i64> = key(
    "transaction.state.log.num.partitions",
    Kind::Int,
    Some("50"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many partitions the transaction topic is created with.",
)
.typed();

pub const TRANSACTION_STATE_LOG_REPLICATION_FACTOR: BrokerSetting<i64> = key(
    "transaction.state.log.replication.factor",
    Kind::Short,
    Some("3"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many replicas the transaction topic is created with.",
)
.typed();

pub const TRANSACTION_STATE_LOG_SEGMENT_BYTES: BrokerSetting<i64> = key(
    "transaction.state.log.segment.bytes",
    Kind::Int,
    Some("104857600"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The segment size of the transaction topic.",
)
.typed();

pub const TRANSACTION_TWO_PHASE_COMMIT_ENABLE: BrokerSetting<bool> = key(
    "transaction.two.phase.commit.enable",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether producers can use two-phase commit transactions, which have no timeout.",
)
.typed();

pub const TRANSACTIONAL_ID_EXPIRATION_MS: BrokerSetting<i64> = key(
    "transactional.id.expiration.ms",
    Kind::Int,
    Some("604800000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a transactional ID is retained after its last transaction.",
)
.typed();

pub const UNSTABLE_API_VERSIONS_ENABLE: BrokerSetting<bool> = key(
    "unstable.api.versions.enable",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether unstable API versions are enabled.",
)
.typed();
