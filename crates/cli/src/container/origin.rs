//! Recognizes the image that a configuration was written for, whose defaults then apply.
//!
//! Each of the other images needs certain variables to start, and only those identify it. A prefix
//! does not, because Compose files often have stray variables of another image.

use ottla_metadata::config::{Values, list_items};

use super::variables::{ALLOW_PLAINTEXT, Variables};

/// Settings for which `KAFKA_*` overrides `KAFKA_CFG_*` in all three images, and that affect only
/// topics that do not exist yet. For any other setting, existing nodes rely on `KAFKA_CFG_*` to
/// take precedence, and another value could hide or delete their data.
const NEW_TOPIC_SETTINGS: [&str; 5] = [
    "default.replication.factor",
    "num.partitions",
    "offsets.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

/// The image that a configuration was written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// This image, or Apache's image without any settings.
    Ottla,
    /// Apache's or Confluent's image, which interpret the variables in the same way.
    Apache,
    Bitnami,
}

impl Origin {
    pub(super) fn from_variables(variables: &Variables) -> Self {
        let has_any = |names: &[&str]| names.iter().any(|name| variables.get(name).is_some());
        if has_any(&["KAFKA_CFG_PROCESS_ROLES", "KAFKA_CFG_ZOOKEEPER_CONNECT", ALLOW_PLAINTEXT]) {
            Self::Bitnami
        } else if has_any(&["KAFKA_PROCESS_ROLES", "KAFKA_ZOOKEEPER_CONNECT"]) {
            Self::Apache
        } else {
            Self::Ottla
        }
    }

    /// Returns true if `KAFKA_CFG_*` overrides `KAFKA_*` for this setting.
    pub(super) fn prefers_bitnami_prefix(self, setting: &str) -> bool {
        self == Self::Ottla || !NEW_TOPIC_SETTINGS.contains(&setting)
    }

    /// Returns true if a node without configured addresses advertises the container's host name
    /// instead of `localhost`.
    pub(super) fn advertises_host_name(self, values: &Values) -> bool {
        match self {
            Self::Ottla => false,
            // A node with the controller role does not start in Apache's image without listeners.
            Self::Apache => is_only_broker(values),
            Self::Bitnami => true,
        }
    }

    /// Returns true if internal topics default to one replica. They always do in Bitnami's image,
    /// so its small clusters do not work with Kafka's default of three. A quorum that tolerates a
    /// failure keeps the safer default, and a standalone node already limits the replicas itself.
    pub(super) fn has_unreplicated_internal_topics(self, values: &Values) -> bool {
        let count = |setting: &str| values.get(setting).map_or(0, |list| list_items(list).count());
        let controllers =
            count("controller.quorum.voters").max(count("controller.quorum.bootstrap.servers"));
        self == Self::Bitnami && (controllers == 2 || (controllers == 1 && is_only_broker(values)))
    }
}

/// Returns true if the node is a broker without the controller role.
pub(super) fn is_only_broker(values: &Values) -> bool {
    values.get("process.roles").is_some_and(|roles| roles.trim() == "broker")
}
