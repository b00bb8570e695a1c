//! Share group settings (KIP-932).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE.entry(),
    *ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX.entry(),
    *GROUP_SHARE_ASSIGNMENT_INTERVAL_MS.entry(),
    key(
        "group.share.assignors",
        Kind::List,
        Some("simple"),
        Rule::ListOf {
            items: &["simple", "org.apache.kafka.coordinator.group.assignor.SimpleAssignor"],
            empty: false,
        },
        UpdateMode::ReadOnly,
        Effect::Full,
        "The share group assignor. Only simple is supported.",
    ),
    key(
        "group.share.delivery.count.limit",
        Kind::Int,
        Some("5"),
        Rule::Between(2, 10),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum number of delivery attempts for a record in a share group.",
    ),
    *GROUP_SHARE_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS.entry(),
    *GROUP_SHARE_MAX_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT.entry(),
    *GROUP_SHARE_MAX_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS.entry(),
    *GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS.entry(),
    *GROUP_SHARE_MAX_SESSION_TIMEOUT_MS.entry(),
    *GROUP_SHARE_MAX_SHARE_SESSIONS.entry(),
    *GROUP_SHARE_MAX_SIZE.entry(),
    *GROUP_SHARE_MIN_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT.entry(),
    *GROUP_SHARE_MIN_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS.entry(),
    *GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS.entry(),
    *GROUP_SHARE_MIN_SESSION_TIMEOUT_MS.entry(),
    key(
        "group.share.partition.max.record.locks",
        Kind::Int,
        Some("2000"),
        Rule::Between(100, 10000),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum number of in-flight records per partition in a share group.",
    ),
    key(
        "group.share.record.lock.duration.ms",
        Kind::Int,
        Some("30000"),
        Rule::Between(1000, 3600000),
        UpdateMode::ReadOnly,
        Effect::Full,
        "How long a share group member can hold a record's acquisition lock before the record \
         is released to other members.",
    ),
    *GROUP_SHARE_SESSION_TIMEOUT_MS.entry(),
];

pub const ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE: BrokerSetting<bool> = key(
    "errors.deadletterqueue.auto.create.topics.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Whether a share group's dead-letter queue topic is created automatically on first use. \
     Otherwise, dead-letter records wait until the topic exists.",
)
.typed();

pub const ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX: BrokerSetting<String> = key(
    "errors.deadletterqueue.topic.name.prefix",
    Kind::String,
    Some("dlq."),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The required prefix for dead-letter queue topic names; empty allows any name.",
)
.typed();

pub const GROUP_SHARE_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.assignment.interval.ms",
    Kind::Int,
    Some("1000"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The minimum time between assignment updates for a share group.",
)
.typed();

pub const GROUP_SHARE_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.heartbeat.interval.ms",
    Kind::Int,
    Some("5000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The heartbeat interval for share group members.",
)
.typed();

pub const GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.initialize.retry.interval.ms",
    Kind::Int,
    Some("30000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long to wait for a result before retrying the initialization of share partition \
     state.",
)
.typed();

pub const GROUP_SHARE_MAX_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.max.assignment.interval.ms",
    Kind::Int,
    Some("15000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum assignment interval that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT: BrokerSetting<i64> = key(
    "group.share.max.delivery.count.limit",
    Kind::Int,
    Some("10"),
    Rule::Between(5, 25),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum delivery count limit that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.max.heartbeat.interval.ms",
    Kind::Int,
    Some("15000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum heartbeat interval that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS: BrokerSetting<i64> = key(
    "group.share.max.partition.max.record.locks",
    Kind::Int,
    Some("4000"),
    Rule::Between(2000, 10000),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum per-partition record lock limit that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS: BrokerSetting<i64> = key(
    "group.share.max.record.lock.duration.ms",
    Kind::Int,
    Some("60000"),
    Rule::Between(30000, 3600000),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum record lock duration that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "group.share.max.session.timeout.ms",
    Kind::Int,
    Some("60000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum session timeout that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MAX_SHARE_SESSIONS: BrokerSetting<i64> = key(
    "group.share.max.share.sessions",
    Kind::Int,
    Some("2000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of share sessions per broker, which limits how many share group \
     members can fetch from it.",
)
.typed();

pub const GROUP_SHARE_MAX_SIZE: BrokerSetting<i64> = key(
    "group.share.max.size",
    Kind::Int,
    Some("200"),
    Rule::Between(1, 1000),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of members in a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.min.assignment.interval.ms",
    Kind::Int,
    Some("0"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum assignment interval that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT: BrokerSetting<i64> = key(
    "group.share.min.delivery.count.limit",
    Kind::Int,
    Some("2"),
    Rule::Between(2, 5),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum delivery count limit that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.share.min.heartbeat.interval.ms",
    Kind::Int,
    Some("5000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum heartbeat interval that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS: BrokerSetting<i64> = key(
    "group.share.min.partition.max.record.locks",
    Kind::Int,
    Some("100"),
    Rule::Between(100, 2000),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum per-partition record lock limit that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS: BrokerSetting<i64> = key(
    "group.share.min.record.lock.duration.ms",
    Kind::Int,
    Some("15000"),
    Rule::Between(1000, 30000),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum record lock duration that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_MIN_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "group.share.min.session.timeout.ms",
    Kind::Int,
    Some("45000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The minimum session timeout that can be set for a share group.",
)
.typed();

pub const GROUP_SHARE_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "group.share.session.timeout.ms",
    Kind::Int,
    Some("45000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a share group member can go without sending a heartbeat before it is removed.",
)
.typed();
