//! Settings for classic groups and committed offsets.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, Update, key};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "group.coordinator.append.linger.ms",
        Kind::Int,
        Some("-1"),
        (Rule::AtLeast(-1), Update::ReadOnly),
        Effect::Full,
        "How long the group coordinator accumulates records before appending them as a batch; \
         -1 appends them once the queued requests have been processed.",
    ),
    key(
        "group.initial.rebalance.delay.ms",
        Kind::Int,
        Some("3000"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "How long the first rebalance of an empty group waits for more members.",
    ),
    key(
        "group.max.session.timeout.ms",
        Kind::Int,
        Some("1800000"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The maximum session timeout that a member can request.",
    ),
    key(
        "group.max.size",
        Kind::Int,
        Some("2147483647"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The maximum number of members in a classic group.",
    ),
    key(
        "group.min.session.timeout.ms",
        Kind::Int,
        Some("6000"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The minimum session timeout that a member can request.",
    ),
    key(
        "offset.metadata.max.bytes",
        Kind::Int,
        Some("4096"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The maximum size of the metadata string in an offset commit.",
    ),
    key(
        "offsets.commit.timeout.ms",
        Kind::Int,
        Some("5000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How long an offset commit waits to be replicated.",
    ),
    key(
        "offsets.load.buffer.size",
        Kind::Int,
        Some("5242880"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many bytes are read at a time while offsets are loaded.",
    ),
    key(
        "offsets.retention.check.interval.ms",
        Kind::Long,
        Some("600000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How often the broker checks for expired offsets.",
    ),
    key(
        "offsets.retention.minutes",
        Kind::Int,
        Some("10080"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How long offsets are retained after their group becomes empty.",
    ),
    key(
        "offsets.topic.compression.codec",
        Kind::Int,
        Some("0"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The codec of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    ),
    key(
        "offsets.topic.num.partitions",
        Kind::Int,
        Some("50"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many partitions the offsets topic is created with.",
    ),
    key(
        "offsets.topic.replication.factor",
        Kind::Short,
        Some("3"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many replicas the offsets topic is created with.",
    ),
    key(
        "offsets.topic.segment.bytes",
        Kind::Int,
        Some("104857600"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The segment size of the offsets topic.",
    ),
];
