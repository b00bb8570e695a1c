//! Resolves `host:port` and connects to its addresses, with a separate timeout for each.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the real `Network`")]

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream, lookup_host};

use crate::connection::Connection;
use crate::error::Error;
use crate::options::ConnectionOptions;
use crate::security::kerberos::host_names;

/// Both directions of a connection.
pub struct Stream {
    /// Bytes from the peer.
    pub incoming: Box<dyn AsyncRead + Send + Unpin>,
    /// Bytes to the peer.
    pub outgoing: Box<dyn AsyncWrite + Send + Unpin>,
}

impl fmt::Debug for Stream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Stream").finish_non_exhaustive()
    }
}

/// A connection attempt.
pub type Connecting<'a> = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send + 'a>>;

/// A pending address lookup.
pub type Resolving<'a> = Pin<Box<dyn Future<Output = io::Result<Vec<String>>> + Send + 'a>>;

/// The transport used to reach peers: TCP or a simulation.
pub trait Network: Send + Sync {
    /// Connects to `host:port`. The caller enforces the timeout.
    fn connect<'a>(&'a self, address: &'a str, options: &'a ConnectionOptions) -> Connecting<'a>;

    /// Resolves `host:port` to addresses, in the order in which to try them. Each address is passed
    /// to [`connect`](Self::connect) separately. The default implementation returns `address`
    /// unchanged.
    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        Box::pin(std::future::ready(Ok(vec![address.to_owned()])))
    }
}

/// The real network.
#[derive(Clone, Copy, Debug)]
pub struct Tcp;

impl Network for Tcp {
    fn connect<'a>(&'a self, address: &'a str, options: &'a ConnectionOptions) -> Connecting<'a> {
        Box::pin(async move {
            let (incoming, outgoing) = connect_to_any(address, options).await?.into_split();
            Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
        })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        Box::pin(async move {
            let mut addresses: Vec<SocketAddr> = lookup_host(address).await?.collect();
            if cfg!(windows) {
                try_ipv6_loopback_last(&mut addresses);
            }
            Ok(addresses.iter().map(SocketAddr::to_string).collect())
        })
    }
}

impl Tcp {
    /// Like [`Network::resolve`], but replaces each IP address with its canonical host name, if it
    /// has one.
    ///
    /// # Errors
    /// The host name cannot be resolved.
    pub async fn canonical_addresses(address: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for found in lookup_host(address).await? {
            let name = match host_names::canonical(&found.ip().to_string()).await {
                Some(host) => format!("{host}:{}", found.port()),
                None => found.to_string(),
            };
            if !names.contains(&name) {
                names.push(name);
            }
        }
        Ok(names)
    }
}

/// Windows resolves `localhost` to `::1` first and takes about two seconds to report a refused
/// connection, while a broker on `localhost` usually listens only on `127.0.0.1`.
fn try_ipv6_loopback_last(addresses: &mut [SocketAddr]) {
    addresses.sort_by_key(|address| address.is_ipv6() && address.ip().is_loopback());
}

/// Opens connections to one peer and tracks which of its addresses have not been tried yet.
///
/// If an address times out, the attempt fails and the next attempt uses the next address. The host
/// name is resolved again after all addresses have been tried or a connection has succeeded.
#[derive(Debug)]
pub struct Dialer {
    address: String,
    untried: VecDeque<String>,
}

impl Dialer {
    /// Creates a dialer for `host:port`.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), untried: VecDeque::new() }
    }

    /// Returns whether any address from the last lookup has not been tried yet.
    pub fn has_untried(&self) -> bool {
        !self.untried.is_empty()
    }

    /// Connects to the next address and negotiates versions. A refused connection costs no time, so
    /// the same attempt then continues with the following address.
    pub async fn open(
        &mut self,
        network: &dyn Network,
        options: &ConnectionOptions,
    ) -> Result<Connection, Error> {
        if self.untried.is_empty() {
            let found = self.with_timeout(network.resolve(&self.address), options).await?;
            self.untried = found.into();
        }
        let mut result = Err(Error::Connect {
            address: self.address.clone(),
            source: Arc::new(io::Error::new(
                io::ErrorKind::NotFound,
                "the host name did not resolve to any address",
            )),
        });
        // Remove the address first, so that it counts as tried even if the attempt is canceled.
        while let Some(next) = self.untried.pop_front() {
            result = self.with_timeout(network.connect(&next, options), options).await;
            if !matches!(result, Err(Error::Connect { .. })) {
                break;
            }
        }
        let connection = Connection::from_stream(result?, &self.address, options).await?;
        self.untried.clear();
        Ok(connection)
    }

    async fn with_timeout<T>(
        &self,
        attempt: impl Future<Output = io::Result<T>>,
        options: &ConnectionOptions,
    ) -> Result<T, Error> {
        let address = || self.address.clone();
        match tokio::time::timeout(options.connect_timeout, attempt).await {
            Ok(result) => result
                .map_err(|source| Error::Connect { address: address(), source: Arc::new(source) }),
            Err(_) => Err(Error::ConnectTimeout {
                address: address(),
                timeout_ms: u64::try_from(options.connect_timeout.as_millis()).unwrap_or(u64::MAX),
            }),
        }
    }
}

async fn connect_to_any(address: &str, options: &ConnectionOptions) -> io::Result<TcpStream> {
    let mut last =
        io::Error::new(io::ErrorKind::NotFound, "the host name did not resolve to any address");
    for resolved in lookup_host(address).await? {
        match connect_to(resolved, options).await {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn connect_to(address: SocketAddr, options: &ConnectionOptions) -> io::Result<TcpStream> {
    let stream = socket(address, options)?.connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn socket(address: SocketAddr, options: &ConnectionOptions) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Firewalls drop idle connections, and a peer that disappears never closes its side.
    socket.set_keepalive(true)?;
    if let Some(size) = options.send_buffer_bytes {
        socket.set_send_buffer_size(size)?;
    }
    if let Some(size) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(size)?;
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ipv6_loopback_address_moves_to_the_end() {
        let parse = |address: &str| address.parse::<SocketAddr>().expect("an address");
        let mut addresses = ["[::1]:1", "[2001:db8::1]:1", "127.0.0.1:1"].map(parse);
        try_ipv6_loopback_last(&mut addresses);
        assert_eq!(addresses, ["[2001:db8::1]:1", "127.0.0.1:1", "[::1]:1"].map(parse));
    }

    #[tokio::test]
    async fn sockets_have_keepalive() {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let socket = socket(address, &ConnectionOptions::default()).expect("a socket");
        assert!(socket.keepalive().expect("the socket option is readable"));
    }
}
