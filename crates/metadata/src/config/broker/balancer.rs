//! Settings for the balancer, which the active controller runs.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "ottla.balancer.disk.max.load",
        Kind::Double,
        Some("0.8"),
        Rule::Fraction(0.0, 1.0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The used fraction of a log directory's volume above which the balancer moves replicas \
         out of the directory.",
    ),
    key(
        "ottla.balancer.exclude.topics",
        Kind::List,
        Some(""),
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "Regular expressions for topics that the balancer moves only to replace a lost replica or \
         to decommission a broker.",
    ),
    key(
        "ottla.balancer.heal.after.ms",
        Kind::Long,
        Some("900000"),
        Rule::AtLeast(-1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How long a broker can be fenced before the balancer rebuilds its replicas on other \
         brokers, or -1 for no limit.",
    ),
    key(
        "ottla.balancer.interval.ms",
        Kind::Long,
        Some("30000"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How often the balancer checks the cluster.",
    ),
    key(
        "ottla.balancer.mode",
        Kind::String,
        Some("off"),
        Rule::OneOf(&["off", "membership", "continuous"]),
        UpdateMode::ClusterWide,
        Effect::Full,
        "What the balancer does: with membership, it fills new brokers, replaces dead brokers and \
         repairs rack placement; with continuous, it also evens out load and relieves full disks.",
    ),
    key(
        "ottla.balancer.moves.per.broker",
        Kind::Int,
        Some("5"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The maximum number of the balancer's concurrent reassignments that involve one broker.",
    ),
    key(
        "ottla.balancer.throttle.bytes.per.second",
        Kind::Long,
        Some("52428800"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The replication throttle of each broker for the balancer's reassignments.",
    ),
];
