//! Settings for classic groups and committed offsets.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *GROUP_COORDINATOR_APPEND_LINGER_MS.entry(),
    *GROUP_INITIAL_REBALANCE_DELAY_MS.entry(),
    *GROUP_MAX_SESSION_TIMEOUT_MS.entry(),
    *GROUP_MAX_SIZE.entry(),
    *GROUP_MIN_SESSION_TIMEOUT_MS.entry(),
    *OFFSET_METADATA_MAX_BYTES.entry(),
    *OFFSETS_COMMIT_TIMEOUT_MS.entry(),
    *OFFSETS_LOAD_BUFFER_SIZE.entry(),
    *OFFSETS_RETENTION_CHECK_INTERVAL_MS.entry(),
    *OFFSETS_RETENTION_MINUTES.entry(),
    *OFFSETS_TOPIC_COMPRESSION_CODEC.entry(),
    *OFFSETS_TOPIC_NUM_PARTITIONS.entry(),
    *OFFSETS_TOPIC_REPLICATION_FACTOR.entry(),
    *OFFSETS_TOPIC_SEGMENT_BYTES.entry(),
];

pub const GROUP_COORDINATOR_APPEND_LINGER_MS: BrokerSetting<i64> = key(
    "group.coordinator.append.linger.ms",
    Kind::Int,
    Some("-1"),
    Rule::AtLeast(-1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the group coordinator accumulates records before appending them as a batch; \
     -1 appends them once the queued requests have been processed.",
)
.typed();

pub const GROUP_INITIAL_REBALANCE_DELAY_MS: BrokerSetting<i64> = key(
    "group.initial.rebalance.delay.ms",
    Kind::Int,
    Some("3000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the first rebalance of an empty group waits for more members.",
)
.typed();

pub const GROUP_MAX_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "group.max.session.timeout.ms",
    Kind::Int,
    Some("1800000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum session timeout that a member can request.",
)
.typed();

pub const GROUP_MAX_SIZE: BrokerSetting<i64> = key(
    "group.max.size",
    Kind::Int,
    Some("2147483647"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of members in a classic group.",
)
.typed();

pub const GROUP_MIN_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "group.min.session.timeout.ms",
    Kind::Int,
    Some("6000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum session timeout that a member can request.",
)
.typed();

pub const OFFSET_METADATA_MAX_BYTES: BrokerSetting<i64> = key(
    "offset.metadata.max.bytes",
    Kind::Int,
    Some("4096"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum size of the metadata string in an offset commit.",
)
.typed();

pub const OFFSETS_COMMIT_TIMEOUT_MS: BrokerSetting<i64> = key(
    "offsets.commit.timeout.ms",
    Kind::Int,
    Some("5000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long an offset commit waits to be replicated.",
)
.typed();

pub const OFFSETS_LOAD_BUFFER_SIZE: BrokerSetting<i64> = key(
    "offsets.load.buffer.size",
    Kind::Int,
    Some("5242880"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many bytes are read at a time while offsets are loaded.",
)
.typed();

pub const OFFSETS_RETENTION_CHECK_INTERVAL_MS: BrokerSetting<i64> = key(
    "offsets.retention.check.interval.ms",
    Kind::Long,
    Some("600000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker checks for expired offsets.",
)
.typed();

pub const OFFSETS_RETENTION_MINUTES: BrokerSetting<i64> = key(
    "offsets.retention.minutes",
    Kind::Int,
    Some("10080"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long offsets are retained after their group becomes empty.",
)
.typed();

pub const OFFSETS_TOPIC_COMPRESSION_CODEC: BrokerSetting<i64> = key(
    "offsets.topic.compression.codec",
    Kind::Int,
    Some("0"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The codec of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
)
.typed();

pub const OFFSETS_TOPIC_NUM_PARTITIONS: BrokerSetting<i64> = key(
    "offsets.topic.num.partitions",
    Kind::Int,
    Some("50"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many partitions the offsets topic is created with.",
)
.typed();

pub const OFFSETS_TOPIC_REPLICATION_FACTOR: BrokerSetting<i64> = key(
    "offsets.topic.replication.factor",
    Kind::Short,
    Some("3"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many replicas the offsets topic is created with. If it is not set and \
     ottla.replication.automatic is on, the topic has one replica per broker, up to three.",
)
.typed();

pub const OFFSETS_TOPIC_SEGMENT_BYTES: BrokerSetting<i64> = key(
    "offsets.topic.segment.bytes",
    Kind::Int,
    Some("104857600"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The segment size of the offsets topic.",
)
.typed();
