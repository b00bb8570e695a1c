//! Listening sockets.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::{Address, Https, localhost};

/// Maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;

/// Backoff after `accept` fails, for example because no file descriptor is free.
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);

/// A bound address.
#[derive(Debug)]
pub struct HttpListener {
    /// One socket, or two for `localhost`.
    sockets: Vec<TcpListener>,
    address: SocketAddr,
    /// Certificates for an `https://` listener.
    pub(crate) https: Option<Https>,
}

impl HttpListener {
    /// Binds an address. An `https://` address requires certificates. As in Java, `0.0.0.0` also
    /// accepts IPv6 connections. `localhost` means both loopback addresses.
    ///
    /// # Errors
    /// Fails if the address is in use or does not belong to this machine, or if certificates are
    /// missing.
    pub async fn bind(address: &Address, https: Option<&Https>) -> io::Result<Self> {
        let https = match (address.is_secure, https) {
            (false, _) => None,
            (true, Some(https)) => Some(https.clone()),
            (true, None) => {
                return Err(io::Error::other(
                    "HTTPS needs a certificate: set ssl.keystore.location",
                ));
            }
        };
        if let Some(port) = address.localhost_port() {
            let sockets = localhost::bind(port, listen)?;
            return Ok(Self { address: sockets[0].local_addr()?, sockets, https });
        }
        let Some(mut wildcard) = address.wildcard() else {
            let socket = TcpListener::bind(&address.authority).await?;
            return Ok(Self { address: socket.local_addr()?, sockets: vec![socket], https });
        };
        let socket = match bind_both_families(wildcard.port()) {
            Ok(socket) => socket,
            Err(error) if wildcard.is_ipv6() && error.kind() == ErrorKind::AddrInUse => {
                return Err(error);
            }
            // Either IPv6 is unavailable, or another socket is using the port on an IPv6 address.
            Err(_) => {
                wildcard.set_ip(Ipv4Addr::UNSPECIFIED.into());
                TcpListener::bind(wildcard).await?
            }
        };
        wildcard.set_port(socket.local_addr()?.port());
        Ok(Self { sockets: vec![socket], address: wildcard, https })
    }

    /// Returns the bound address. For `localhost`, this is the IPv4 address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns whether the listener uses TLS.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.https.is_some()
    }

    /// Accepts the next connection. Waits if the process is out of file descriptors.
    pub async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            match localhost::accept(&mut self.sockets).await {
                Ok((stream, peer)) => {
                    return (stream, SocketAddr::new(peer.ip().to_canonical(), peer.port()));
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    tracing::warn!(address = %self.address, %error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

/// Returns true if an error concerns only the connection that was being accepted.
fn is_connection_error(error: &io::Error) -> bool {
    use ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// Opens a listening socket, and returns it with its port.
fn listen(address: SocketAddr) -> io::Result<(TcpListener, u16)> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    let port = socket.local_addr()?.port();
    Ok((socket.listen(BACKLOG)?, port))
}

fn bind_both_families(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wildcard_address_accepts_every_family_that_the_machine_has() {
        let address = Address::parse("http://0.0.0.0:0").expect("valid");
        let mut listener = HttpListener::bind(&address, None).await.expect("a free port");
        assert_eq!(listener.address().ip(), Ipv4Addr::UNSPECIFIED);
        let port = listener.address().port();

        let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("IPv4");
        assert_eq!(listener.accept().await.1.ip(), Ipv4Addr::LOCALHOST);
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok();
        assert_eq!(TcpStream::connect((Ipv6Addr::LOCALHOST, port)).await.is_ok(), has_ipv6);
    }
}
