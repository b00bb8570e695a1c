//! Recognizes the settings of a broker that expects to find other brokers through ZooKeeper.
//!
//! Each such broker forms a separate cluster. Clients that bootstrap from several of them would
//! split a topic's records between the clusters.

use anyhow::{Result, bail};
use ottla_metadata::config::Values;

const ENSEMBLE: &str = "zookeeper.connect";

/// Settings whose values exceed 1 almost only in a cluster of several brokers.
const CLUSTER_SETTINGS: [&str; 5] = [
    "default.replication.factor",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "broker.id",
    "node.id",
];

/// Returns true if the settings name a ZooKeeper ensemble that other brokers can share, but no
/// controllers.
pub(super) fn replaces_quorum(values: &Values) -> bool {
    let has_quorum = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"]
        .iter()
        .any(|setting| values.contains_key(*setting));
    !has_quorum && values.get(ENSEMBLE).is_some_and(|ensemble| !ensemble.starts_with("localhost:"))
}

/// Fails if the settings are those of one of several brokers.
pub(super) fn require_single_broker(values: &Values) -> Result<()> {
    for setting in CLUSTER_SETTINGS {
        let number = values.get(setting).and_then(|value| value.trim().parse::<i64>().ok());
        if let Some(number) = number.filter(|number| *number > 1) {
            bail!(
                "{setting}={number} suggests several brokers, but they cannot find each other \
                 through {ENSEMBLE} and would form separate clusters\n  hint: set \
                 KAFKA_CONTROLLER_QUORUM_VOTERS and the other KRaft settings; for a single \
                 broker, set {setting} to 1 or remove {ENSEMBLE}"
            );
        }
    }
    Ok(())
}
