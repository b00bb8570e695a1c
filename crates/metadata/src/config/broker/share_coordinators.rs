//! Settings for share coordinators and the share group state topic.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *SHARE_COORDINATOR_APPEND_LINGER_MS.entry(),
    *SHARE_COORDINATOR_COLD_PARTITION_SNAPSHOT_INTERVAL_MS.entry(),
    *SHARE_COORDINATOR_LOAD_BUFFER_SIZE.entry(),
    *SHARE_COORDINATOR_SNAPSHOT_UPDATE_RECORDS_PER_SNAPSHOT.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_COMPRESSION_CODEC.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_PRUNE_INTERVAL_MS.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR.entry(),
    *SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES.entry(),
    *SHARE_COORDINATOR_WRITE_TIMEOUT_MS.entry(),
];

pub const SHARE_COORDINATOR_APPEND_LINGER_MS: BrokerSetting<i64> = key(
    "share.coordinator.append.linger.ms",
    Kind::Int,
    Some("-1"),
    Rule::AtLeast(-1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the share coordinator accumulates records before appending them as a batch; \
     -1 appends them once the queued requests have been processed.",
)
.typed();

pub const SHARE_COORDINATOR_COLD_PARTITION_SNAPSHOT_INTERVAL_MS: BrokerSetting<i64> = key(
    "share.coordinator.cold.partition.snapshot.interval.ms",
    Kind::Int,
    Some("300000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a share partition can go without a snapshot before a new snapshot is written \
     so that older records can be pruned.",
)
.typed();

pub const SHARE_COORDINATOR_LOAD_BUFFER_SIZE: BrokerSetting<i64> = key(
    "share.coordinator.load.buffer.size",
    Kind::Int,
    Some("5242880"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many bytes are read at a time while the state of share partitions is loaded.",
)
.typed();

pub const SHARE_COORDINATOR_SNAPSHOT_UPDATE_RECORDS_PER_SNAPSHOT: BrokerSetting<i64> = key(
    "share.coordinator.snapshot.update.records.per.snapshot",
    Kind::Int,
    Some("500"),
    Rule::Between(0, 500),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of update records written for a share partition between snapshots.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_COMPRESSION_CODEC: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.compression.codec",
    Kind::Int,
    Some("0"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The codec of the share group state topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.min.isr",
    Kind::Short,
    Some("2"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The min.insync.replicas of the share group state topic.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.num.partitions",
    Kind::Int,
    Some("50"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many partitions the share group state topic is created with.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_PRUNE_INTERVAL_MS: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.prune.interval.ms",
    Kind::Int,
    Some("300000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often obsolete records are pruned from the share group state topic.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.replication.factor",
    Kind::Short,
    Some("3"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many replicas the share group state topic is created with.",
)
.typed();

pub const SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES: BrokerSetting<i64> = key(
    "share.coordinator.state.topic.segment.bytes",
    Kind::Int,
    Some("104857600"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The segment size of the share group state topic.",
)
.typed();

pub const SHARE_COORDINATOR_WRITE_TIMEOUT_MS: BrokerSetting<i64> = key(
    "share.coordinator.write.timeout.ms",
    Kind::Int,
    Some("5000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a write to the share group state topic waits to be replicated.",
)
.typed();
