//! Settings for forming a cluster, joining it and leaving it.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *OTTLA_AUTO_FORMAT.entry(),
    *OTTLA_BOOTSTRAP_SCRAM.entry(),
    *OTTLA_DECOMMISSION.entry(),
    *OTTLA_LEADER_STAND_DOWN_ENABLE.entry(),
    *OTTLA_RETIRED_DIRECTORIES.entry(),
];

pub const OTTLA_AUTO_FORMAT: BrokerSetting<bool> = key(
    "ottla.auto.format",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether a node with empty directories formats them itself, by forming or joining a \
     cluster with the seeds in controller.quorum.bootstrap.servers. If not set, only a \
     combined node that lists no other controller does so.",
)
.typed();

pub const OTTLA_BOOTSTRAP_SCRAM: BrokerSetting<String> = key(
    "ottla.bootstrap.scram",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The first SCRAM users of a cluster that is formed with ottla.auto.format, in the syntax \
     of `ottla storage format --add-scram` and separated by commas.",
)
.typed();

pub const OTTLA_DECOMMISSION: BrokerSetting<bool> = key(
    "ottla.decommission",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "Whether the cluster is removing this node. `ottla cluster decommission` sets it.",
)
.typed();

pub const OTTLA_LEADER_STAND_DOWN_ENABLE: BrokerSetting<bool> = key(
    "ottla.leader.stand.down.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether a leader rejects writes once it has heard neither from a controller nor from its \
     in-sync followers for broker.session.timeout.ms. If false, it keeps accepting them, as in \
     Apache Kafka.",
)
.typed();

pub const OTTLA_RETIRED_DIRECTORIES: BrokerSetting<List> = key(
    "ottla.retired.directories",
    Kind::List,
    Some(""),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The directory IDs of a decommissioned node, which exits if it starts with one of these \
     directories. The active controller sets it.",
)
.typed();
