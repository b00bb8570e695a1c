//! Streams group settings (KIP-1071).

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
    *GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS.entry(),
    key(
        "group.streams.assignors",
        Kind::List,
        Some("sticky"),
        Rule::ListOf { items: &["sticky"], empty: false },
        UpdateMode::ReadOnly,
        Effect::Full,
        "The task assignors that streams groups can use.",
    ),
    *GROUP_STREAMS_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS.entry(),
    *GROUP_STREAMS_MAX_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_STREAMS_MAX_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_STREAMS_MAX_SESSION_TIMEOUT_MS.entry(),
    *GROUP_STREAMS_MAX_SIZE.entry(),
    *GROUP_STREAMS_MAX_STANDBY_REPLICAS.entry(),
    *GROUP_STREAMS_MIN_ASSIGNMENT_INTERVAL_MS.entry(),
    *GROUP_STREAMS_MIN_HEARTBEAT_INTERVAL_MS.entry(),
    *GROUP_STREAMS_MIN_SESSION_TIMEOUT_MS.entry(),
    *GROUP_STREAMS_NUM_STANDBY_REPLICAS.entry(),
    *GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS.entry(),
    *GROUP_STREAMS_SESSION_TIMEOUT_MS.entry(),
];

pub const GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = key(
    "group.streams.assignment.interval.ms",
    Kind::Int,
    Some("1000"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The minimum time between assignment updates for a streams group.",
)
.typed();

pub const GROUP_STREAMS_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.streams.heartbeat.interval.ms",
    "5000",
    1,
    "The heartbeat interval for streams group members.",
)
.typed();

pub const GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS: BrokerSetting<i64> = number(
    "group.streams.initial.rebalance.delay.ms",
    "3000",
    0,
    "How long the first rebalance of an empty streams group waits for more members.",
)
.typed();

pub const GROUP_STREAMS_MAX_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.streams.max.assignment.interval.ms",
    "15000",
    0,
    "The maximum assignment interval that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MAX_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.streams.max.heartbeat.interval.ms",
    "15000",
    1,
    "The maximum heartbeat interval that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MAX_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.streams.max.session.timeout.ms",
    "60000",
    1,
    "The maximum session timeout that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MAX_SIZE: BrokerSetting<i64> = number(
    "group.streams.max.size",
    "2147483647",
    1,
    "The maximum number of members in a streams group.",
)
.typed();

pub const GROUP_STREAMS_MAX_STANDBY_REPLICAS: BrokerSetting<i64> = number(
    "group.streams.max.standby.replicas",
    "2",
    0,
    "The maximum number of standby replicas that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MIN_ASSIGNMENT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.streams.min.assignment.interval.ms",
    "0",
    0,
    "The minimum assignment interval that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MIN_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = number(
    "group.streams.min.heartbeat.interval.ms",
    "5000",
    1,
    "The minimum heartbeat interval that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_MIN_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.streams.min.session.timeout.ms",
    "45000",
    1,
    "The minimum session timeout that can be set for a streams group.",
)
.typed();

pub const GROUP_STREAMS_NUM_STANDBY_REPLICAS: BrokerSetting<i64> = number(
    "group.streams.num.standby.replicas",
    "0",
    0,
    "The number of standby replicas for each task in a streams group.",
)
.typed();

pub const GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS: BrokerSetting<List> = key(
    "group.streams.rack.aware.assignment.tags",
    Kind::List,
    Some(""),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The client tags that streams group members must have; members are notified of missing \
     tags.",
)
.typed();

pub const GROUP_STREAMS_SESSION_TIMEOUT_MS: BrokerSetting<i64> = number(
    "group.streams.session.timeout.ms",
    "45000",
    1,
    "How long a streams group member can go without sending a heartbeat before it is removed.",
)
.typed();
