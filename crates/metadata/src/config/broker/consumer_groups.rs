//! Settings for the consumer group protocol (KIP-848).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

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
    key(
        "group.consumer.assignment.interval.ms",
        Kind::Int,
        Some("1000"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The minimum time between assignment updates for a consumer group.",
    ),
    key(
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
    ),
    number(
        "group.consumer.heartbeat.interval.ms",
        "5000",
        1,
        "The heartbeat interval for consumer group members.",
    ),
    number(
        "group.consumer.max.assignment.interval.ms",
        "15000",
        0,
        "The maximum assignment interval that can be set for a consumer group.",
    ),
    number(
        "group.consumer.max.heartbeat.interval.ms",
        "15000",
        1,
        "The maximum heartbeat interval that can be set for a consumer group.",
    ),
    number(
        "group.consumer.max.session.timeout.ms",
        "60000",
        1,
        "The maximum session timeout that can be set for a consumer group.",
    ),
    number(
        "group.consumer.max.size",
        "2147483647",
        1,
        "The maximum number of members in a consumer group.",
    ),
    key(
        "group.consumer.migration.policy",
        Kind::String,
        Some("bidirectional"),
        Rule::OneOfAnyCase(&["bidirectional", "disabled", "downgrade", "upgrade"]),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The protocol migrations allowed for a non-empty group: upgrade converts classic to \
         consumer, and downgrade does the reverse.",
    ),
    number(
        "group.consumer.min.assignment.interval.ms",
        "0",
        0,
        "The minimum assignment interval that can be set for a consumer group.",
    ),
    number(
        "group.consumer.min.heartbeat.interval.ms",
        "5000",
        1,
        "The minimum heartbeat interval that can be set for a consumer group.",
    ),
    number(
        "group.consumer.min.session.timeout.ms",
        "45000",
        1,
        "The minimum session timeout that can be set for a consumer group.",
    ),
    number(
        "group.consumer.regex.refresh.interval.ms",
        "600000",
        10_000,
        "The maximum time between refreshes of the topics that match a group's regular \
         expressions.",
    ),
    number(
        "group.consumer.session.timeout.ms",
        "45000",
        1,
        "How long a consumer group member can go without sending a heartbeat before it is \
         removed.",
    ),
    key(
        "group.coordinator.rebalance.protocols",
        Kind::List,
        Some("classic,consumer,streams"),
        Rule::ListOf { items: &["consumer", "classic", "share", "streams"], empty: false },
        UpdateMode::ReadOnly,
        Effect::Full,
        "The enabled group protocols, which must include classic.",
    ),
];
