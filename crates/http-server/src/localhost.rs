//! Listening on `localhost`, which means both 127.0.0.1 and `::1`.
//!
//! Clients disagree on the address that the name stands for, and Java tries only one. The hosts file
//! is not consulted, because a client may resolve the name without it.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::Poll;

use rustix::io::Errno;
use tokio::net::{TcpListener, TcpStream};

/// The first address is the one that a listener reports.
const ADDRESSES: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// Maximum number of attempts to find a port that is free on both addresses.
const ATTEMPTS_MAX: usize = 10;

/// Returns true if `host` is the name `localhost`.
#[must_use]
pub fn is_name(host: &str) -> bool {
    host.trim_end_matches('.').eq_ignore_ascii_case("localhost")
}

/// Binds the same port on each loopback address that this machine has, and returns at least one
/// socket. `listen` returns a socket and its actual port.
///
/// # Errors
/// The port is in use on either address, where some clients would reach another program.
pub fn bind<Socket>(
    port: u16,
    mut listen: impl FnMut(SocketAddr) -> io::Result<(Socket, u16)>,
) -> io::Result<Vec<Socket>> {
    let mut attempts = 1;
    loop {
        match bind_each(port, &mut listen) {
            Err(error)
                if port == 0 && error.kind() == ErrorKind::AddrInUse && attempts < ATTEMPTS_MAX =>
            {
                attempts += 1;
            }
            outcome => return outcome,
        }
    }
}

fn bind_each<Socket>(
    mut port: u16,
    listen: &mut impl FnMut(SocketAddr) -> io::Result<(Socket, u16)>,
) -> io::Result<Vec<Socket>> {
    let mut sockets = Vec::new();
    for address in ADDRESSES {
        match listen(SocketAddr::new(address, port)) {
            Ok((socket, bound)) => {
                sockets.push(socket);
                port = bound;
            }
            Err(error) if is_missing_address(&error) => {}
            Err(error) => return Err(error),
        }
    }
    if sockets.is_empty() { Err(ErrorKind::AddrNotAvailable.into()) } else { Ok(sockets) }
}

fn is_missing_address(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AddrNotAvailable
        || matches!(Errno::from_io_error(error), Some(Errno::AFNOSUPPORT | Errno::PROTONOSUPPORT))
}

/// Accepts the next connection on any of the sockets, which take turns. This function is cancel safe.
///
/// # Errors
/// See [`TcpListener::accept`].
pub async fn accept(sockets: &mut [TcpListener]) -> io::Result<(TcpStream, SocketAddr)> {
    let accepted = poll_fn(|context| {
        let mut polls = sockets.iter().map(|socket| socket.poll_accept(context));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await;
    sockets.rotate_left(1);
    accepted
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Binds on a machine whose IPv6 address fails with each of `errors` in turn.
    fn bind_with(port: u16, errors: &[Errno]) -> io::Result<Vec<String>> {
        let mut errors = errors.iter();
        let mut next_port = 100;
        bind(port, |mut address| {
            if address.is_ipv6()
                && let Some(error) = errors.next()
            {
                return Err((*error).into());
            }
            if address.port() == 0 {
                next_port += 1;
                address.set_port(next_port);
            }
            Ok((address.to_string(), address.port()))
        })
    }

    #[test]
    fn only_a_missing_address_is_skipped() {
        assert_eq!(bind_with(7, &[]).unwrap(), ["127.0.0.1:7", "[::1]:7"]);
        for missing in [Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT] {
            assert_eq!(bind_with(7, &[missing]).unwrap(), ["127.0.0.1:7"]);
        }
        assert_eq!(bind_with(7, &[Errno::ADDRINUSE]).unwrap_err().kind(), ErrorKind::AddrInUse);
    }

    #[test]
    fn port_zero_finds_a_port_that_is_free_on_both_addresses() {
        assert_eq!(bind_with(0, &[Errno::ADDRINUSE]).unwrap(), ["127.0.0.1:102", "[::1]:102"]);
    }
}
