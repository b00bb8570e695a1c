//! Listening sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::{Address, Https};

/// Maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 1024;

/// A bound listening socket.
#[derive(Debug)]
pub struct HttpListener {
    socket: TcpListener,
    address: SocketAddr,
    /// Certificates for an `https://` listener.
    pub(crate) https: Option<Https>,
}

impl HttpListener {
    /// Binds an address. An `https://` address requires certificates. As in Java, `0.0.0.0` also
    /// accepts IPv6 connections.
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
        let Some(mut wildcard) = address.wildcard() else {
            let socket = TcpListener::bind(&address.authority).await?;
            return Ok(Self { address: socket.local_addr()?, socket, https });
        };
        let socket = match bind_both_families(wildcard.port()) {
            Ok(socket) => socket,
            Err(error) if wildcard.is_ipv6() && error.kind() == io::ErrorKind::AddrInUse => {
                return Err(error);
            }
            // Either IPv6 is unavailable, or another socket is using the port on an IPv6 address.
            Err(_) => {
                wildcard.set_ip(Ipv4Addr::UNSPECIFIED.into());
                TcpListener::bind(wildcard).await?
            }
        };
        wildcard.set_port(socket.local_addr()?.port());
        Ok(Self { socket, address: wildcard, https })
    }

    /// Returns the bound address.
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
        let (stream, peer) = axum::serve::Listener::accept(&mut self.socket).await;
        (stream, SocketAddr::new(peer.ip().to_canonical(), peer.port()))
    }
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
