//! Builds the Raft settings (voters, addresses and timeouts) from a node's configuration.

use ottla_metadata::config::{ServerConfig, broker};
use ottla_node_network::config::{bootstrap_servers, static_voters};
use ottla_node_network::connections::Endpoint;
use ottla_raft::{Address, Endpoints, QuorumConfig, ReplicaKey, Timeouts, VersionRange, VoterSet};

use crate::controller::bootstrap::{listener_name, own_voter};
use crate::error::StartError;
use crate::membership::Membership;

/// The supported kraft.version levels.
const KRAFT_VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

/// Maximum delay before an election after the active controller's process exits, unless the fetch
/// timeout is set explicitly. Kafka waits for the full fetch timeout, but a host that refuses
/// connections cannot be running the leader.
const LEADER_EXIT_ELECTION_MS: i64 = 300;

/// How long the active controller may be silent before an election starts, unless the fetch timeout
/// is set explicitly. A healthy leader responds to a fetch every half second, even without new
/// records.
const SILENT_LEADER_MS: i64 = 1_500;

/// The node that the settings are for.
pub(crate) struct LocalReplica<'a> {
    pub key: ReplicaKey,
    pub cluster_id: &'a str,
    pub membership: Membership,
    /// The advertised endpoints of the node's controller.
    pub endpoints: &'a [Endpoint],
}

/// Returns the Raft settings and the voter set that applies until the log defines one.
///
/// # Errors
/// An address cannot be parsed.
pub(crate) fn quorum_config(
    config: &ServerConfig,
    own: &LocalReplica<'_>,
) -> Result<(QuorumConfig, VoterSet), StartError> {
    let listener = listener_name(config);
    let quorum = QuorumConfig {
        cluster_id: own.cluster_id.to_owned(),
        replica: own.key,
        listener: listener.clone(),
        endpoints: endpoints(config, own),
        kraft_versions: KRAFT_VERSIONS,
        is_controller: own.membership.is_controller,
        auto_join: config.flag(broker::CONTROLLER_QUORUM_AUTO_JOIN_ENABLE),
        bootstrap_servers: bootstrap_servers(config)?,
        timeouts: timeouts(config),
    };
    let mut voters = static_voters(config)?;
    if voters.is_empty() && own.membership.is_standalone {
        // Directories written by early releases have no voter set.
        let voter = own_voter(config, own.key.id, own.key.directory_id);
        voters.push((voter.id, Address { host: voter.host, port: voter.port }));
    }
    Ok((quorum, VoterSet::from_addresses(&listener, voters)))
}

fn endpoints(config: &ServerConfig, own: &LocalReplica<'_>) -> Endpoints {
    if !own.membership.is_controller {
        return Endpoints::default();
    }
    let named = own
        .endpoints
        .iter()
        .map(|endpoint| (endpoint.name.clone(), endpoint.host.clone(), endpoint.port));
    if own.endpoints.is_empty() {
        // Only other voters need the address, and there are none.
        let voter = own_voter(config, own.key.id, own.key.directory_id);
        let address = Address { host: voter.host, port: voter.port };
        Endpoints::one(&listener_name(config), address)
    } else {
        Endpoints::new(named)
    }
}

fn timeouts(config: &ServerConfig) -> Timeouts {
    let bytes = |setting| i32::try_from(config.long(setting)).unwrap_or(i32::MAX);
    Timeouts {
        election_ms: config.long(broker::CONTROLLER_QUORUM_ELECTION_TIMEOUT_MS),
        fetch_ms: config.long(broker::CONTROLLER_QUORUM_FETCH_TIMEOUT_MS),
        silent_leader_ms: if config.is_configured(broker::CONTROLLER_QUORUM_FETCH_TIMEOUT_MS) {
            config.long(broker::CONTROLLER_QUORUM_FETCH_TIMEOUT_MS)
        } else {
            SILENT_LEADER_MS
        },
        election_backoff_max_ms: config.long(broker::CONTROLLER_QUORUM_ELECTION_BACKOFF_MAX_MS),
        request_ms: config.long(broker::CONTROLLER_QUORUM_REQUEST_TIMEOUT_MS),
        retry_backoff_ms: config.long(broker::CONTROLLER_QUORUM_RETRY_BACKOFF_MS),
        // Changes that arrive during a write are batched into the next write anyway.
        append_linger_ms: if config.is_configured(broker::CONTROLLER_QUORUM_APPEND_LINGER_MS) {
            config.long(broker::CONTROLLER_QUORUM_APPEND_LINGER_MS)
        } else {
            0
        },
        dead_leader_ms: (!config.is_configured(broker::CONTROLLER_QUORUM_FETCH_TIMEOUT_MS))
            .then_some(LEADER_EXIT_ELECTION_MS),
        fetch_bytes_max: bytes(broker::CONTROLLER_QUORUM_FETCH_MAX_BYTES),
        fetch_snapshot_bytes_max: bytes(broker::CONTROLLER_QUORUM_FETCH_SNAPSHOT_MAX_BYTES),
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::NodeId;
    use ottla_metadata::config::properties::parse;
    use ottla_wire::Uuid;

    use super::*;

    fn read(lines: &str, is_standalone: bool) -> Result<(QuorumConfig, VoterSet), StartError> {
        let (config, _) = ServerConfig::new(parse(lines)).expect("valid values");
        let own = LocalReplica {
            key: ReplicaKey { id: NodeId(1), directory_id: Uuid::ONE },
            cluster_id: "cluster",
            membership: Membership {
                is_broker: true,
                is_controller: true,
                is_standalone,
                may_have_peers: true,
            },
            endpoints: &[],
        };
        quorum_config(&config, &own)
    }

    #[test]
    fn configured_timeouts_apply_and_defaults_are_shorter_than_kafkas() {
        let (quick, _) = read("", true).expect("valid");
        assert_eq!((quick.timeouts.append_linger_ms, quick.timeouts.fetch_ms), (0, 2000));
        assert_eq!(quick.timeouts.dead_leader_ms, Some(LEADER_EXIT_ELECTION_MS));
        assert_eq!(quick.timeouts.silent_leader_ms, SILENT_LEADER_MS);
        let configured =
            "controller.quorum.append.linger.ms=7\ncontroller.quorum.fetch.timeout.ms=9\n";
        let (configured, _) = read(configured, true).expect("valid");
        let timeouts = configured.timeouts;
        let found = (timeouts.append_linger_ms, timeouts.fetch_ms, timeouts.dead_leader_ms);
        assert_eq!((found, timeouts.silent_leader_ms), ((7, 9, None), 9));
    }

    #[test]
    fn voters_come_from_the_configuration_or_default_to_this_node() {
        let ids = |lines: &str, is_standalone| -> Vec<NodeId> {
            let (_, voters) = read(lines, is_standalone).expect("valid");
            voters.iter().map(|voter| voter.key.id).collect()
        };
        assert_eq!(ids("", true), [NodeId(1)]);
        assert!(ids("controller.quorum.bootstrap.servers=a:1,[::1]:2", false).is_empty());
        assert_eq!(ids("controller.quorum.voters=1@a:1,2@[::1]:2", false), [NodeId(1), NodeId(2)]);
        for wrong in ["controller.quorum.voters=a:1", "controller.quorum.bootstrap.servers=a"] {
            assert!(read(wrong, false).is_err_and(|error| error.hint.is_some()), "{wrong}");
        }
    }
}
