//! A node's roles and its relationship to the other configured nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{
    CONTROLLER_LISTENER_NAMES, CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, CONTROLLER_QUORUM_VOTERS,
    NODE_ID,
};
use ottla_node_network::authentication::protocol::ProtocolMap;
use ottla_node_network::config::has_role;
use ottla_node_network::connections::{Endpoint, Endpoints, HostNetwork};

use crate::error::StartError;

/// How a node participates in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    /// True if the node has the broker role.
    pub is_broker: bool,
    /// True if the node has the controller role.
    pub is_controller: bool,
    /// True for a standalone node, whose configuration lists no other node. Its directories are
    /// formatted on first startup.
    pub is_standalone: bool,
    /// True if other brokers may exist, because they share the controllers or can reach this node's
    /// controller.
    pub may_have_peers: bool,
}

/// Returns `node.id`, or 1 if it is not set.
///
/// # Errors
/// The ID is too large.
pub fn node_id(config: &ServerConfig) -> Result<NodeId, StartError> {
    let id = config.number(NODE_ID).filter(|id| *id >= 0).unwrap_or(1);
    i32::try_from(id).map(NodeId).map_err(|_| {
        StartError::config("node.id", "is larger than 2147483647").hint("choose a smaller id")
    })
}

impl Membership {
    /// Derives the membership from the configuration.
    ///
    /// # Errors
    /// The node cannot communicate with the configured controllers.
    pub fn from_config(
        config: &ServerConfig,
        node_id: NodeId,
        endpoints: &Endpoints,
        network: &dyn HostNetwork,
    ) -> Result<Self, StartError> {
        let is_broker = has_role(config, "broker");
        if !has_role(config, "controller") {
            let is_controller = false;
            return Ok(Self {
                is_broker,
                is_controller,
                is_standalone: false,
                may_have_peers: true,
            });
        }
        let has_listener = !endpoints.controller.is_empty();
        let voters = config.list(CONTROLLER_QUORUM_VOTERS);
        let servers = config.list(CONTROLLER_QUORUM_BOOTSTRAP_SERVERS);
        let own = format!("{node_id}@");
        let is_standalone = match voters.as_slice() {
            // Without a controller listener, a single bootstrap server can only be this node.
            [] if !has_listener => servers.len() <= 1,
            [] => servers.iter().all(|server| is_own(server, &endpoints.controller, network)),
            voters => voters.iter().all(|voter| voter.starts_with(&own)),
        };
        if !is_standalone && !has_listener {
            let (key, named) = if voters.is_empty() {
                (CONTROLLER_QUORUM_BOOTSTRAP_SERVERS.name(), servers)
            } else {
                (CONTROLLER_QUORUM_VOTERS.name(), voters)
            };
            let detail = format!(
                "{} lists several controllers, but this node has no controller listener",
                named.join(",")
            );
            return Err(StartError::config(key, detail).hint(format!(
                "add {CONTROLLER_LISTENER_NAMES}=CONTROLLER, and CONTROLLER://:9093 to listeners"
            )));
        }
        if !voters.is_empty() && !voters.iter().any(|voter| voter.starts_with(&own)) {
            let detail = format!(
                "{} does not include node {node_id}, which is a controller",
                voters.join(",")
            );
            return Err(StartError::config(CONTROLLER_QUORUM_VOTERS.name(), detail).hint(format!(
                "add {node_id}@HOST:PORT on every node, or set process.roles=broker"
            )));
        }
        Ok(Self { is_broker, is_controller: true, is_standalone, may_have_peers: has_listener })
    }

    /// Returns true if no other broker can lead this broker's partitions. The configuration is not
    /// enough to tell, because a sole controller does not list the brokers that join it. This
    /// broker must already be registered in `image`.
    pub fn is_only_broker(self, image: &MetadataImage) -> bool {
        self.is_standalone && (!self.may_have_peers || image.brokers.len() <= 1)
    }
}

/// Returns true if `host:port` is one of this node's listeners.
fn is_own(server: &str, listeners: &[Endpoint], network: &dyn HostNetwork) -> bool {
    let Some((host, port)) = server.trim().rsplit_once(':') else { return false };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let mut same_port = listeners.iter().filter(|listener| listener.port.to_string() == port);
    same_port.any(|listener| {
        listener.host.eq_ignore_ascii_case(host) || is_same_host(host, &listener.host, network)
    })
}

/// Returns true if `name` resolves to the address that a listener binds.
fn is_same_host(name: &str, bound: &str, network: &dyn HostNetwork) -> bool {
    let named = network.addresses_of(name);
    match bound {
        "" | "0.0.0.0" | "::" => named.iter().any(|address| network.is_local(*address)),
        bound => network.addresses_of(bound).iter().any(|address| named.contains(address)),
    }
}

/// Returns true if a name's addresses stand for several nodes, as with a round-robin record or a
/// headless service. One IPv4 and one IPv6 address are taken to be the same node.
pub(super) fn are_shared(
    named: impl IntoIterator<Item = IpAddr>,
    listeners: &[Endpoint],
    network: &dyn HostNetwork,
) -> bool {
    let named: BTreeSet<IpAddr> = named.into_iter().collect();
    let ipv4_count = named.iter().filter(|address| address.is_ipv4()).count();
    let is_own = |address: &IpAddr| {
        let address = address.to_string();
        listeners.iter().any(|listener| is_same_host(&address, &listener.host, network))
    };
    ipv4_count.max(named.len() - ipv4_count) > 1 && !named.iter().all(is_own)
}

/// Rejects a broker configuration that lacks the controllers' addresses, listener name or security
/// protocol.
pub(crate) fn require_controllers(config: &ServerConfig) -> Result<(), StartError> {
    if has_role(config, "controller") {
        return Ok(());
    }
    if config.list(CONTROLLER_QUORUM_BOOTSTRAP_SERVERS).is_empty()
        && config.list(CONTROLLER_QUORUM_VOTERS).is_empty()
    {
        return Err(StartError::config(
            CONTROLLER_QUORUM_BOOTSTRAP_SERVERS.name(),
            "a broker needs controllers, but none are configured",
        )
        .hint("specify the addresses of the controllers, for example controller-1:9093"));
    }
    let names = config.list(CONTROLLER_LISTENER_NAMES);
    let Some(name) = names.first() else {
        let detail = "a broker needs the name of the controllers' listener";
        return Err(StartError::config(CONTROLLER_LISTENER_NAMES.name(), detail).hint(
            "set controller.listener.names=CONTROLLER, or the name that the controllers use",
        ));
    };
    // The map needs an entry for this listener if any listener uses TLS or SASL.
    ProtocolMap::new(config)?.protocol_for(&name.trim().to_ascii_uppercase()).map(drop)
}

#[cfg(test)]
mod tests {
    use ottla_connection::Tcp;
    use ottla_metadata::config::properties::parse;
    use ottla_wire::messages::{MetadataRecord, RegisterBrokerRecord};

    use super::*;

    fn membership(lines: &str) -> Result<Membership, StartError> {
        let (config, _) = ServerConfig::new(parse(lines)).expect("valid values");
        Membership::from_config(&config, NodeId(1), &Endpoints::from_config(&config, &Tcp)?, &Tcp)
    }

    #[test]
    fn node_is_standalone_unless_other_nodes_are_configured() {
        let listeners = "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
                         controller.listener.names=CONTROLLER\n";
        for (quorum, is_standalone) in [
            ("", true),
            ("controller.quorum.voters=1@127.0.0.1:9093", true),
            ("controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.2:9093", false),
            ("controller.quorum.bootstrap.servers=127.0.0.1:9093", true),
            ("controller.quorum.bootstrap.servers=127.0.0.2:9093", false),
            ("controller.quorum.bootstrap.servers=127.0.0.1:9093,127.0.0.1:9094", false),
        ] {
            let found = membership(&format!("{listeners}{quorum}")).expect(quorum);
            let expected = Membership {
                is_broker: true,
                is_controller: true,
                is_standalone,
                may_have_peers: true,
            };
            assert_eq!(found, expected, "{quorum}");
        }
        let standalone = membership("listeners=PLAINTEXT://127.0.0.1:9092").expect("valid");
        assert_eq!((standalone.is_standalone, standalone.may_have_peers), (true, false));
    }

    #[test]
    fn sole_controller_is_the_only_broker_until_another_registers() {
        let listeners = "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
                         controller.listener.names=CONTROLLER";
        let controller = membership(listeners).expect("valid");
        let mut image = MetadataImage::empty();
        for (broker_id, expected) in [(1, true), (2, false)] {
            let record = RegisterBrokerRecord { broker_id, ..RegisterBrokerRecord::default() };
            image.apply(&MetadataRecord::RegisterBroker(record)).expect("a valid record");
            assert_eq!(controller.is_only_broker(&image), expected);
        }
    }

    #[test]
    fn name_is_shared_if_it_has_addresses_besides_the_listeners() {
        let protocol = ottla_node_network::authentication::SecurityProtocol::Plaintext;
        let listener = |host: &str| {
            [Endpoint { name: "C".to_owned(), host: host.to_owned(), port: 1, protocol }]
        };
        for (addresses, host, is_shared) in [
            (&["127.0.0.1", "::1"][..], "127.0.0.1", false),
            (&["127.0.0.1", "127.0.0.2"], "", false),
            (&["127.0.0.1", "127.0.0.2"], "127.0.0.1", true),
        ] {
            let named = addresses.iter().map(|address| address.parse().expect("an address"));
            assert_eq!(are_shared(named, &listener(host), &Tcp), is_shared, "{addresses:?}");
        }
    }

    #[test]
    fn controllers_that_cannot_connect_are_rejected() {
        for (lines, expected) in [
            ("controller.quorum.bootstrap.servers=a:1,b:1", "no controller listener"),
            ("controller.quorum.voters=1@a:1,2@b:1", "no controller listener"),
            (
                "listeners=PLAINTEXT://:1,C://:2\ncontroller.listener.names=C\n\
                 controller.quorum.voters=2@a:1,3@b:1",
                "does not include node 1",
            ),
        ] {
            let error = membership(lines).expect_err(lines);
            assert!(error.detail.contains(expected) && error.hint.is_some(), "{error}");
        }
    }
}
