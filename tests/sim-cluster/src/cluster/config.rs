//! The configuration of a simulated node.

use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;

use crate::scenario::{BROKER_PORT, CONTROLLER_PORT, ClusterSpec, NodeSpec, Scenario, host_name};

pub(super) fn server_config(scenario: &Scenario, node: &NodeSpec) -> ServerConfig {
    let cluster = &scenario.cluster;
    let mut lines = vec![
        include_str!("server.properties").to_owned(),
        format!("node.id={}", node.id),
        format!("log.dirs={}", node.log_directories().join(",")),
        format!("metadata.log.dir={}", node.metadata_directory()),
        format!("unclean.leader.election.enable={}", scenario.permits_loss),
        quorum(scenario),
    ];
    lines.extend(roles(node));
    lines.extend(cluster.durability.map(|value| format!("ottla.durability={value}")));
    if !scenario.has_default_replication() {
        lines.extend(internal_topics(cluster));
    }
    lines.extend(node.rack.map(|rack| format!("broker.rack={rack}")));
    // The default backoff retries a new leader sooner, but takes longer to simulate.
    if node.id % 3 != 0 {
        lines.push("replica.fetch.backoff.ms=200".to_owned());
    }
    if cluster.has_bucket {
        lines.push("remote.log.storage.system.enable=true".to_owned());
        lines.push("ottla.remote.storage.url=file:///simulated".to_owned());
    }
    lines.extend(cluster.settings.iter().map(|(key, value)| format!("{key}={value}")));
    let (mut config, _) =
        ServerConfig::new(parse(&lines.join("\n"))).expect("the settings are valid");
    // A default may be below the setting's minimum, so that a short run reuses the WAL's files.
    config.set_default("ottla.journal.file.bytes", "131072");
    config
}

fn quorum(scenario: &Scenario) -> String {
    let cluster = &scenario.cluster;
    let address = |node: &NodeSpec| format!("{}:{CONTROLLER_PORT}", host_name(node.id));
    if cluster.has_dynamic_quorum {
        let is_listed =
            |node: &&NodeSpec| node.is_initial_voter || scenario.self_management.is_none();
        let servers: Vec<_> = cluster.controllers().filter(is_listed).map(address).collect();
        format!("controller.quorum.bootstrap.servers={}", servers.join(","))
    } else {
        let voter = |node: &NodeSpec| format!("{}@{}", node.id, address(node));
        let voters: Vec<_> = cluster.controllers().map(voter).collect();
        format!("controller.quorum.voters={}", voters.join(","))
    }
}

fn roles(node: &NodeSpec) -> [String; 2] {
    let host = host_name(node.id);
    let mut roles = Vec::new();
    let mut listeners = Vec::new();
    if node.is_broker {
        roles.push("broker");
        listeners.push(format!("PLAINTEXT://{host}:{BROKER_PORT}"));
    }
    if node.is_controller {
        roles.push("controller");
        listeners.push(format!("CONTROLLER://{host}:{CONTROLLER_PORT}"));
    }
    [format!("process.roles={}", roles.join(",")), format!("listeners={}", listeners.join(","))]
}

fn internal_topics(cluster: &ClusterSpec) -> Vec<String> {
    let replicas = cluster.internal_replication_factor;
    let min_isr = cluster.internal_min_insync_replicas;
    let mut lines = vec![
        format!("offsets.topic.replication.factor={replicas}"),
        format!("min.insync.replicas={min_isr}"),
    ];
    for topic in [
        "transaction.state.log",
        "share.coordinator.state.topic",
        "rlmm.config.remote.log.metadata.topic",
    ] {
        lines.push(format!("{topic}.replication.factor={replicas}"));
        lines.push(format!("{topic}.min.isr={min_isr}"));
    }
    lines
}
