//! Settings for the consumer group protocol (KIP-848).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

const fn number(
    name: &'static str,
    default: &'static str,
    min: i64,
    doc: &'static str,
) -> BrokerKey {
    key(name, Kind::Int, Some(default), Rule::AtLeast(min), UpdateMode::ReadOnly, Effect::Full, doc)
}

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_ASSIGNORS.entry(),
    *GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_MAX_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_MAX_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_MAX_SESSION_TIMEOUT_MS.entry(),
    *GROUP_CONSUMER_MAX_SIZE.entry(),
    *GROUP_CONSUMER_MIGRATION_POLICY.entry(),
    *GROUP_CONSUMER_MIN_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS.entry(),
    *GROUP_CONSUMER_REGEX_REFRESH_INTERVAL_MS.entry(),
    *GROUP_CONSUMER_SESSION_TIMEOUT_MS.entry(),
    *GROUP_COORDINATOR_REBALANCE_PROTOCOLS.entry(),
];

pub const GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.consumer.assignment.interval.ms",
    Kind::Int,
    Some("1000"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The minimum time between assignment updates for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_ASSIGNORS: BrokerSetting<List> = key(
    "group.consumer.assignors",
    Kind::List,
    Some("uniform,range"),
    Rule::ListOf {
        items: &[
            "uniform",
            "range",
            "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
            "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
        ],
        empty: false,
    },
    UpdateMode::ReadOnly,
    Effect::Full,
    "The server-side assignors that members can request; the first is the default.",
)
.typed();

pub const GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.heartbeat.interval.ms",
    "5000",
    1,
    "The heartbeat interval for consumer group members.",
)
.typed();

pub const GROUP_CONSUMER_MAX_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.max.assignment.interval.ms",
    "15000",
    0,
    "The maximum assignment interval that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MAX_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.max.heartbeat.interval.ms",
    "15000",
    1,
    "The maximum heartbeat interval that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MAX_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.consumer.max.session.timeout.ms",
    "60000",
    1,
    "The maximum session timeout that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MAX_SIZE: BrokerSetting<i64> = number(
    "group.consumer.max.size",
    "2147483647",
    1,
    "The maximum number of members in a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MIGRATION_POLICY: BrokerSetting<String> = key(
    "group.consumer.migration.policy",
    Kind::String,
    Some("bidirectional"),
    Rule::OneOfAnyCase(&["bidirectional", "disabled", "downgrade", "upgrade"]),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The protocol migrations allowed for a non-empty group: upgrade converts classic to \
     consumer, and downgrade does the reverse.",
)
.typed();

pub const GROUP_CONSUMER_MIN_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.min.assignment.interval.ms",
    "0",
    0,
    "The minimum assignment interval that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.min.heartbeat.interval.ms",
    "5000",
    1,
    "The minimum heartbeat interval that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.consumer.min.session.timeout.ms",
    "45000",
    1,
    "The minimum session timeout that can be set for a consumer group.",
)
.typed();

pub const GROUP_CONSUMER_REGEX_REFRESH_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.consumer.regex.refresh.interval.ms",
    "600000",
    10_000,
    "The maximum time between refreshes of the topics that match a group's regular \
     expressions.",
)
.typed();

pub const GROUP_CONSUMER_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.consumer.session.timeout.ms",
    "45000",
    1,
    "How long a consumer group member can go without sending a heartbeat before it is \
     removed.",
)
.typed();

pub const GROUP_COORDINATOR_REBALANCE_PROTOCOLS: BrokerSetting<List> = key(
    "group.coordinator.rebalance.protocols",
    Kind::List,
    Some("classic,consumer,streams"),
    Rule::ListOf { items: &["consumer", "classic", "share", "streams"], empty: false },
    UpdateMode::ReadOnly,
    Effect::Full,
    "The enabled group protocols, which must include classic.",
)
.typed();
