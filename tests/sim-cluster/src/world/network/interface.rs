//! One host's access to the network, in the forms that nodes and clients expect.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ottla_client_core::config::ClientConfig;
use ottla_connection::{Connecting, ConnectionOptions, Stream};
use ottla_node::network::{HostNetwork, Listener, SocketOptions};
use ottla_world::memory::MemoryDisk;
use parking_lot::MutexGuard;
use tokio::sync::mpsc;

use super::{Network, OpenPort, Payload, Socket, SocketId, State};
use crate::trace;
use crate::world::HostId;

const BACKLOG: usize = 1024;

#[derive(Clone)]
pub(crate) struct Interface {
    pub network: Network,
    pub host: HostId,
    /// The disk of a node. See [`Interface::is_halted`].
    pub disk: Option<MemoryDisk>,
}

impl Interface {
    /// Returns true if the process has crashed. Its code keeps running until the end of the tick,
    /// and its destructors run too, but neither may have any effect.
    pub fn is_halted(&self) -> bool {
        self.disk.as_ref().is_some_and(MemoryDisk::is_stopped)
    }

    pub fn time_until_reachable(&self, to: HostId) -> Duration {
        let until = self.state().cut_until.get(&(self.host, to)).copied();
        until.unwrap_or_default().saturating_sub(trace::now())
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.network.0.lock()
    }

    async fn dial(&self, address: &str) -> io::Result<Stream> {
        let (host, port) = address.rsplit_once(':').ok_or(ErrorKind::InvalidInput)?;
        let port = port.parse().map_err(|_| ErrorKind::InvalidInput)?;
        let remote = self.state().resolve(self.host, find_node(host)?);
        let connection = self.state().next_connection();
        let id = SocketId { connection, is_server: false, local: self.host, remote };
        let mut received = self.state().open(id);
        let socket = Socket { id, interface: self.clone() };
        socket.send(Payload::Connect { port })?;
        match received.recv().await {
            Some(_) => Ok(socket.into_stream(received)),
            None => Err(ErrorKind::ConnectionRefused.into()),
        }
    }
}

impl fmt::Debug for Interface {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Interface").field(&self.host).finish()
    }
}

impl ottla_client_core::connection::Network for Interface {
    fn connect<'a>(&'a self, address: &'a str, _: &'a ClientConfig) -> Connecting<'a> {
        Box::pin(self.dial(address))
    }
}

impl ottla_connection::Network for Interface {
    fn connect<'a>(&'a self, address: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        Box::pin(self.dial(address))
    }
}

impl HostNetwork for Interface {
    fn listen(&self, address: SocketAddr, _: SocketOptions) -> io::Result<Listener> {
        let (backlog, connections) = mpsc::channel(BACKLOG);
        let port = OpenPort { interface: self.clone(), backlog };
        self.state().listeners.insert((self.host, address.port()), port);
        Ok(Listener::simulated(address.port(), connections))
    }

    fn lookup(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok(vec![SocketAddr::new(ip_address(find_node(host)?), port)])
    }

    fn is_local(&self, address: IpAddr) -> bool {
        address == ip_address(self.host)
    }

    fn host_name(&self) -> String {
        self.host.to_string()
    }
}

pub(super) fn ip_address(host: HostId) -> IpAddr {
    IpAddr::from(match host {
        HostId::Node(id) => [10, 0, 0, id as u8],
        HostId::Client(index) => [10, 0, 1, index as u8],
        HostId::Bucket => [10, 0, 2, 0],
    })
}

/// Finds a node by its host name or IP address.
fn find_node(host: &str) -> io::Result<HostId> {
    let id = host.strip_prefix("node").or_else(|| host.strip_prefix("10.0.0."));
    id.and_then(|id| id.parse().ok()).map(HostId::Node).ok_or_else(|| ErrorKind::NotFound.into())
}
