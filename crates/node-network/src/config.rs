//! The settings that say which roles a node has and where its controllers listen.

use ottla_http_server::StartError;
use ottla_ids::NodeId;
use ottla_metadata::config::{ServerConfig, broker};
use ottla_raft::Address;

/// Returns true if the node has the role. Without `process.roles`, a node has both roles.
#[must_use]
pub fn has_role(config: &ServerConfig, role: &str) -> bool {
    let roles = config.list(broker::PROCESS_ROLES);
    roles.is_empty() || roles.iter().any(|one| one == role)
}

/// Returns the name of the listener used between controllers.
#[must_use]
pub fn listener_name(config: &ServerConfig) -> String {
    let mut names = config.list(broker::CONTROLLER_LISTENER_NAMES).into_iter();
    names.next().unwrap_or_else(|| "CONTROLLER".to_owned())
}

/// Parses `controller.quorum.bootstrap.servers`.
pub fn bootstrap_servers(config: &ServerConfig) -> Result<Vec<Address>, StartError> {
    let key = broker::CONTROLLER_QUORUM_BOOTSTRAP_SERVERS;
    let servers = config.list(key);
    let parsed = servers.iter().map(|server| {
        address(server).ok_or_else(|| {
            StartError::config(key.name(), format!("{server} is not in the form host:port"))
                .hint("specify the addresses of the controllers, for example controller-1:9093")
        })
    });
    parsed.collect()
}

/// Parses `controller.quorum.voters`.
pub fn static_voters(config: &ServerConfig) -> Result<Vec<(NodeId, Address)>, StartError> {
    let key = broker::CONTROLLER_QUORUM_VOTERS;
    let voters = config.list(key);
    let parsed = voters.iter().map(|voter| {
        let parts = voter.split_once('@');
        let parsed = parts.and_then(|(id, at)| Some((id.trim().parse().ok()?, address(at)?)));
        parsed.ok_or_else(|| {
            StartError::config(key.name(), format!("{voter} is not in the form id@host:port")).hint(
                "specify the id and address of each controller, for example 1@controller-1:9093",
            )
        })
    });
    parsed.collect()
}

/// Parses `host:port`; the host may be a bracketed IPv6 address.
fn address(text: &str) -> Option<Address> {
    let (host, port) = text.trim().rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok()?;
    (!host.is_empty()).then(|| Address { host: host.to_owned(), port })
}
