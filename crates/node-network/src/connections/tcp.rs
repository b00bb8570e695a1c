//! The operating system's network.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the real `HostNetwork`")]

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

use ottla_connection::Tcp;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use super::host::{HostNetwork, SocketOptions};
use super::host_name::canonical;
use super::socket::Listener;

impl HostNetwork for Tcp {
    fn listen(&self, address: SocketAddr, options: SocketOptions) -> io::Result<Listener> {
        Listener::tcp(TcpListener::from_std(listen(address, options)?.into())?)
    }

    fn lookup(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok((host, port).to_socket_addrs()?.collect())
    }

    fn is_local(&self, address: IpAddr) -> bool {
        // Only a local address can be bound.
        UdpSocket::bind((address, 0)).is_ok()
    }

    fn host_name(&self) -> String {
        let name_of = |address| dns_lookup::lookup_addr(&address).ok();
        canonical(&self.unresolved_host_name(), |name| self.addresses_of(name), name_of)
    }

    fn unresolved_host_name(&self) -> String {
        rustix::system::uname().nodename().to_string_lossy().into_owned()
    }
}

/// Opens a listening socket. As in Java, both `0.0.0.0` and `::` accept IPv4 and IPv6 connections.
fn listen(address: SocketAddr, options: SocketOptions) -> io::Result<Socket> {
    if !address.ip().is_unspecified() {
        return open(address, options);
    }
    open(SocketAddr::from((Ipv6Addr::UNSPECIFIED, address.port())), options).or_else(|error| {
        if address.is_ipv6() && error.kind() == io::ErrorKind::AddrInUse {
            return Err(error);
        }
        // The machine has no IPv6, or the port is already bound on an IPv6 address.
        open(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())), options)
    })
}

fn open(address: SocketAddr, options: SocketOptions) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    // Accepted sockets inherit these options. Keepalive, as in Kafka, ends connections whose peer has vanished.
    socket.set_keepalive(true)?;
    if let Some(bytes) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Some(bytes) = options.send_buffer_bytes {
        socket.set_send_buffer_size(bytes)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(options.backlog)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_address_accepts_every_family_that_the_machine_has() {
        let options =
            SocketOptions { send_buffer_bytes: None, receive_buffer_bytes: None, backlog: 2 };
        let listener =
            listen(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)), options).expect("a port");
        let port = listener.local_addr().expect("bound").as_socket().expect("an address").port();
        let has_ipv6 = std::net::TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        assert!(std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok());
        assert_eq!(std::net::TcpStream::connect((Ipv6Addr::LOCALHOST, port)).is_ok(), has_ipv6);
    }

    #[test]
    fn accepted_sockets_have_keepalive() {
        let options =
            SocketOptions { send_buffer_bytes: None, receive_buffer_bytes: None, backlog: 1 };
        let listener = open(SocketAddr::from(([127, 0, 0, 1], 0)), options).expect("a port");
        listener.set_nonblocking(false).expect("a socket");
        let address = listener.local_addr().expect("bound").as_socket().expect("an address");
        let _client = std::net::TcpStream::connect(address).expect("a connection");
        let (accepted, _) = listener.accept().expect("a connection");
        assert!(accepted.keepalive().expect("a readable socket option"));
    }

    #[test]
    fn buffers_have_the_configured_or_default_size() {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let sizes = |send_buffer_bytes, receive_buffer_bytes| {
            let options = SocketOptions { send_buffer_bytes, receive_buffer_bytes, backlog: 1 };
            let socket = open(address, options).expect("a port");
            let sizes = (socket.send_buffer_size(), socket.recv_buffer_size());
            (sizes.0.expect("a size"), sizes.1.expect("a size"))
        };
        let untouched =
            Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP)).expect("should succeed");
        let system = (untouched.send_buffer_size(), untouched.recv_buffer_size());
        assert_eq!(sizes(None, None), (system.0.expect("a size"), system.1.expect("a size")));
        // Linux doubles the requested size to account for its overhead.
        let factor = if cfg!(target_os = "linux") { 2 } else { 1 };
        assert_eq!(sizes(Some(10_240), Some(20_480)), (10_240 * factor, 20_480 * factor));
    }
}
