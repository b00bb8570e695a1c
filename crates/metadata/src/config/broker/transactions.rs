//! Settings for transactions and unstable API versions.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, Update, key};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "add.partitions.to.txn.retry.backoff.max.ms",
        Kind::Int,
        Some("100"),
        (Rule::AtLeast(0), Update::ReadOnly),
        Effect::Full,
        "How long a broker retries adding a partition to a transaction while the previous \
         transaction is completing.",
    ),
    key(
        "add.partitions.to.txn.retry.backoff.ms",
        Kind::Int,
        Some("20"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How long a broker waits before it tries again to add a partition to a transaction.",
    ),
    key(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        Kind::Int,
        Some("10000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How often the broker checks for and aborts transactions that have timed out.",
    ),
    key(
        "transaction.max.timeout.ms",
        Kind::Int,
        Some("900000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The maximum transaction timeout that a producer can request.",
    ),
    key(
        "transaction.partition.verification.enable",
        Kind::Boolean,
        Some("true"),
        (Rule::Any, Update::ClusterWide),
        Effect::Full,
        "Whether a broker verifies with the transaction coordinator that a partition is part \
         of a transaction before the first write to it.",
    ),
    key(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        Kind::Int,
        Some("3600000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How often the broker checks for expired transactional IDs.",
    ),
    key(
        "transaction.state.log.load.buffer.size",
        Kind::Int,
        Some("5242880"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many bytes are read at a time while transactions are loaded.",
    ),
    key(
        "transaction.state.log.min.isr",
        Kind::Int,
        Some("2"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many replicas of the transaction topic must be in sync for a write.",
    ),
    key(
        "transaction.state.log.num.partitions",
        Kind::Int,
        Some("50"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many partitions the transaction topic is created with.",
    ),
    key(
        "transaction.state.log.replication.factor",
        Kind::Short,
        Some("3"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How many replicas the transaction topic is created with.",
    ),
    key(
        "transaction.state.log.segment.bytes",
        Kind::Int,
        Some("104857600"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The segment size of the transaction topic.",
    ),
    key(
        "transaction.two.phase.commit.enable",
        Kind::Boolean,
        Some("false"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "Whether producers can use two-phase commit transactions, which have no timeout.",
    ),
    key(
        "transactional.id.expiration.ms",
        Kind::Int,
        Some("604800000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How long a transactional ID is retained after its last transaction.",
    ),
    key(
        "unstable.api.versions.enable",
        Kind::Boolean,
        Some("false"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "Whether unstable API versions are enabled.",
    ),
];
