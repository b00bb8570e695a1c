//! Keeps a node from advertising `localhost` to other hosts, which would connect to themselves.

use std::net::IpAddr;

use ottla_http_server::StartError;
use ottla_metadata::config::ServerConfig;
use ottla_raft::Address;

use super::endpoint::Endpoint;
use super::host::HostNetwork;
use crate::config::{bootstrap_servers, static_voters};

/// Hint for a node that advertises a loopback address to other hosts.
pub const ADVERTISE_HOST: &str = "set advertised.listeners to a name or an address of this machine that the other nodes can reach";

/// Returns true for `localhost`, its usual aliases, and loopback addresses.
pub fn is_loopback(host: &str) -> bool {
    is_localhost(host) || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_localhost(host: &str) -> bool {
    let aliases = ["localhost", "localhost.localdomain", "localhost4", "ip6-localhost"];
    aliases.iter().any(|alias| host.eq_ignore_ascii_case(alias))
}

/// Returns true if `host` resolves, and only to addresses of other machines. This may block.
pub fn is_remote(host: &str, network: &dyn HostNetwork) -> bool {
    let addresses = if is_loopback(host) { Vec::new() } else { network.addresses_of(host) };
    !addresses.is_empty() && !addresses.into_iter().any(|address| network.is_local(address))
}

/// The controllers in a node's configuration.
pub(super) struct Controllers {
    addresses: Vec<Address>,
    /// True if the voters' addresses are configured, so that the advertised ones are not used.
    is_static: bool,
}

impl Controllers {
    pub(super) fn from_config(config: &ServerConfig) -> Result<Self, StartError> {
        let voters: Vec<Address> =
            static_voters(config)?.into_iter().map(|(_, address)| address).collect();
        let is_static = !voters.is_empty();
        let addresses = if is_static { voters } else { bootstrap_servers(config)? };
        Ok(Self { addresses, is_static })
    }

    /// Returns the name to advertise for listeners without a host. `own` are this node's controller
    /// listeners.
    pub(super) fn name_to_advertise(&self, own: &[Endpoint], network: &dyn HostNetwork) -> String {
        let canonical = network.host_name();
        if !is_loopback(&canonical) || self.are_on_one_machine(own) {
            return canonical;
        }
        // The record may be created later, or exist only on the other hosts.
        let name = network.unresolved_host_name();
        tracing::warn!(
            name,
            "this machine's host name does not resolve to an address that other hosts can use, and \
             is advertised as it is; hint: if other nodes cannot resolve it, {ADVERTISE_HOST}"
        );
        name
    }

    /// Returns true for a standalone node, and for a cluster that is configured with `localhost`.
    fn are_on_one_machine(&self, own: &[Endpoint]) -> bool {
        let is_own = |address: &Address| {
            is_loopback(&address.host) && own.iter().any(|listener| listener.port == address.port)
        };
        matches!(&self.addresses[..], [only] if is_own(only))
            || self.addresses.iter().all(|address| is_localhost(&address.host))
    }

    /// Checks the endpoints that one of several controllers advertises to the other nodes.
    ///
    /// # Errors
    /// One of them is a loopback address, and another controller is on a different machine.
    pub(super) fn check_advertised(
        &self,
        controller: Option<&Endpoint>,
        inter_broker: Option<&Endpoint>,
        network: &dyn HostNetwork,
    ) -> Result<(), StartError> {
        // A sole controller may be this node behind a load balancer. A node that is only a broker
        // is compared with the other brokers before it registers.
        if controller.is_none() || self.addresses.len() < 2 {
            return Ok(());
        }
        let mut used = inter_broker.into_iter().chain(controller.filter(|_| !self.is_static));
        let Some(own) = used.find(|endpoint| is_loopback(&endpoint.host)) else { return Ok(()) };
        match self.addresses.iter().find(|address| is_remote(&address.host, network)) {
            Some(remote) => {
                let detail = format!("{own} cannot be reached from {}", remote.host);
                Err(StartError::config("advertised.listeners", detail).hint(ADVERTISE_HOST))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;

    use ottla_connection::{Connecting, ConnectionOptions, Network};
    use ottla_metadata::config::properties;

    use super::*;
    use crate::connections::{Endpoints, Listener, SocketOptions};

    /// A machine named `host-2` whose name does not resolve. Only `host-1` does.
    #[derive(Debug)]
    struct Unresolved;

    impl Network for Unresolved {
        fn connect<'a>(&'a self, _: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
            Box::pin(std::future::pending())
        }
    }

    impl HostNetwork for Unresolved {
        fn listen(&self, _: SocketAddr, _: SocketOptions) -> io::Result<Listener> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn lookup(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
            let address = (host == "host-1").then(|| SocketAddr::from(([192, 0, 2, 1], port)));
            Ok(address.into_iter().collect())
        }

        fn is_local(&self, address: IpAddr) -> bool {
            address.is_loopback()
        }

        fn host_name(&self) -> String {
            "localhost".to_owned()
        }

        fn unresolved_host_name(&self) -> String {
            "host-2".to_owned()
        }
    }

    fn endpoints(lines: &str) -> Result<Endpoints, StartError> {
        let file = format!("listeners=PLAINTEXT://:1,C://:2\ncontroller.listener.names=C\n{lines}");
        let (config, _) = ServerConfig::new(properties::parse(&file)).expect("valid values");
        Endpoints::from_config(&config, &Unresolved)
    }

    #[test]
    fn unresolved_host_name_becomes_localhost_only_on_a_single_machine() {
        for (quorum, expected) in [
            ("", "localhost"),
            ("controller.quorum.voters=1@127.0.0.1:2", "localhost"),
            ("controller.quorum.bootstrap.servers=localhost:2,localhost:3", "localhost"),
            ("controller.quorum.bootstrap.servers=127.0.0.1:3", "host-2"),
            ("controller.quorum.bootstrap.servers=host-1:2,host-2:2", "host-2"),
        ] {
            let found = endpoints(quorum).expect(quorum);
            assert_eq!(found.advertised[0].host, expected, "{quorum}");
            assert_eq!(found.advertised_controller[0].host, expected, "{quorum}");
        }
    }

    #[test]
    fn configured_localhost_is_rejected_if_another_host_would_use_it() {
        let seeds = "controller.quorum.bootstrap.servers=host-1:2,host-2:2";
        let voters = "controller.quorum.voters=1@host-1:2,2@host-2:2";
        for (quorum, advertised, is_valid) in [
            (seeds, "PLAINTEXT://localhost:1", false),
            (seeds, "C://127.0.0.1:2", false),
            (voters, "PLAINTEXT://localhost:1", false),
            (voters, "C://localhost:2", true),
            ("controller.quorum.voters=1@host-1:2", "PLAINTEXT://localhost:1", true),
        ] {
            let found = endpoints(&format!("{quorum}\nadvertised.listeners={advertised}"));
            assert_eq!(found.is_ok(), is_valid, "{quorum} {advertised}: {found:?}");
        }
    }
}
