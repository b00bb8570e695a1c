//! Settings for forming a cluster, joining it and leaving it.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

/// The setting that lets a node format its own directories.
pub const AUTO_FORMAT: &str = "ottla.auto.format";

/// The setting that makes leaders stand down when they are cut off from the cluster.
pub const STAND_DOWN: &str = "ottla.leader.stand.down.enable";

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        AUTO_FORMAT,
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether a node with empty directories formats them itself, by forming or joining a \
         cluster with the seeds in controller.quorum.bootstrap.servers. If not set, only a \
         combined node that lists no other controller does so.",
    ),
    key(
        "ottla.bootstrap.scram",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The first SCRAM users of a cluster that is formed with ottla.auto.format, in the syntax \
         of `ottla storage format --add-scram` and separated by commas.",
    ),
    key(
        "ottla.decommission",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "Whether the cluster is removing this node. `ottla cluster decommission` sets it.",
    ),
    key(
        STAND_DOWN,
        Kind::Boolean,
        Some("true"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether a leader rejects writes once it has heard neither from a controller nor from its \
         in-sync followers for broker.session.timeout.ms. If false, it keeps accepting them, as in \
         Apache Kafka.",
    ),
    key(
        "ottla.retired.directories",
        Kind::List,
        Some(""),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The directory IDs of a decommissioned node, which exits if it starts with one of these \
         directories. The active controller sets it.",
    ),
];
