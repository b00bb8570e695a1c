//! Settings for share coordinators and the share group state topic.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "share.coordinator.append.linger.ms",
        Kind::Int,
        Some("-1"),
        Rule::AtLeast(-1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How long the share coordinator accumulates records before appending them as a batch; \
         -1 appends them once the queued requests have been processed.",
    ),
    key(
        "share.coordinator.cold.partition.snapshot.interval.ms",
        Kind::Int,
        Some("300000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How long a share partition can go without a snapshot before a new snapshot is written \
         so that older records can be pruned.",
    ),
    key(
        "share.coordinator.load.buffer.size",
        Kind::Int,
        Some("5242880"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How many bytes are read at a time while the state of share partitions is loaded.",
    ),
    key(
        "share.coordinator.snapshot.update.records.per.snapshot",
        Kind::Int,
        Some("500"),
        Rule::Between(0, 500),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The number of update records written for a share partition between snapshots.",
    ),
    key(
        "share.coordinator.state.topic.compression.codec",
        Kind::Int,
        Some("0"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The codec of the share group state topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    ),
    key(
        "share.coordinator.state.topic.min.isr",
        Kind::Short,
        Some("2"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The min.insync.replicas of the share group state topic.",
    ),
    key(
        "share.coordinator.state.topic.num.partitions",
        Kind::Int,
        Some("50"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How many partitions the share group state topic is created with.",
    ),
    key(
        "share.coordinator.state.topic.prune.interval.ms",
        Kind::Int,
        Some("300000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How often obsolete records are pruned from the share group state topic.",
    ),
    key(
        "share.coordinator.state.topic.replication.factor",
        Kind::Short,
        Some("3"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How many replicas the share group state topic is created with.",
    ),
    key(
        "share.coordinator.state.topic.segment.bytes",
        Kind::Int,
        Some("104857600"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The segment size of the share group state topic.",
    ),
    key(
        "share.coordinator.write.timeout.ms",
        Kind::Int,
        Some("5000"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How long a write to the share group state topic waits to be replicated.",
    ),
];
