//! The interface through which a node listens, connects and resolves names.

use std::fmt::Debug;
use std::io;
use std::net::{IpAddr, SocketAddr};

use super::socket::Listener;

/// The network as seen from one host: TCP or a simulation.
pub trait HostNetwork: ottla_connection::Network + Debug {
    /// Starts listening. An unspecified address means all interfaces, and port 0 any free port.
    ///
    /// # Errors
    /// The address does not belong to this host, or the port is unavailable.
    fn listen(&self, address: SocketAddr, options: SocketOptions) -> io::Result<Listener>;

    /// Resolves a hostname or an IP address. This may block, so it is meant for startup and for
    /// configuration changes.
    ///
    /// # Errors
    /// The name cannot be resolved.
    fn lookup(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>>;

    /// Returns true if one of this host's interfaces has the address.
    fn is_local(&self, address: IpAddr) -> bool;

    /// Returns the machine's canonical name, or `localhost` if it has none. This may block.
    fn host_name(&self) -> String;

    /// Returns the machine's name as it is configured, without any lookup.
    fn unresolved_host_name(&self) -> String {
        self.host_name()
    }

    /// Returns the IP addresses of `host`, or an empty list if the lookup fails.
    fn addresses_of(&self, host: &str) -> Vec<IpAddr> {
        self.lookup(host, 0).unwrap_or_default().iter().map(SocketAddr::ip).collect()
    }
}

/// Configured socket buffer sizes and listen backlog.
#[derive(Clone, Copy, Debug)]
pub struct SocketOptions {
    /// `None` lets the operating system auto-tune the size.
    pub send_buffer_bytes: Option<usize>,
    /// `None` lets the operating system auto-tune the size.
    pub receive_buffer_bytes: Option<usize>,
    pub backlog: i32,
}
