//! Fails fast when the bootstrap servers are clearly unreachable.
//!
//! Clients retry a refused connection for a minute, because a remote broker may come back. On a
//! loopback address, however, a refused connection almost always means that no node is running.
//! Likewise, a host name that does not resolve is almost always misspelled.

use std::io::{self, ErrorKind, IsTerminal as _};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::thread;
use std::time::{Duration, Instant};

use crate::mode::Mode;
use crate::options::EarlyExit;
use crate::output;

/// How long to wait for a node that may have just been started.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Windows retries a refused connection for about two seconds before reporting it. A listening
/// loopback port accepts immediately, so on Windows a short timeout counts as a refused connection.
const TIMEOUT_MEANS_REFUSED: bool = cfg!(windows);
const CONNECT_TIMEOUT: Duration =
    Duration::from_millis(if TIMEOUT_MEANS_REFUSED { 250 } else { 1000 });

/// Waits up to a few seconds while all servers are local and refuse connections, or while none of
/// their names resolves. Does nothing in Apache mode.
///
/// # Errors
/// Fails if the servers are still unreachable after the wait.
pub fn wait_until_listening(servers: &[String]) -> Result<(), EarlyExit> {
    if Mode::current() != Mode::Ottla {
        return Ok(());
    }
    // Explain the delay to interactive users; scripts get only the error.
    if io::stderr().is_terminal() {
        warn_if_refused(servers);
    }
    let started_at = Instant::now();
    while let Some(error) = unreachable_message(servers) {
        if started_at.elapsed() >= STARTUP_TIMEOUT {
            return Err(EarlyExit::error(error));
        }
        thread::sleep(RETRY_BACKOFF);
    }
    Ok(())
}

/// Returns an error message if all the servers are definitely unreachable right now.
fn unreachable_message(servers: &[String]) -> Option<String> {
    let (reason, hint) = if is_refused(servers) {
        (
            "no broker listens on",
            "run `ottla start` to start one, or specify another with --bootstrap-server",
        )
    } else if !servers.is_empty() && servers.iter().all(|server| is_unresolvable(server)) {
        ("cannot resolve", "check the host name in --bootstrap-server")
    } else {
        return None;
    };
    Some(format!("error: {reason} {}\n  hint: {hint}", servers.join(",")))
}

/// Returns true for a `HOST:PORT` whose host does not resolve. Other forms are left to the client.
fn is_unresolvable(server: &str) -> bool {
    !server.contains('/')
        && server.to_socket_addrs().is_err_and(|error| error.kind() != ErrorKind::InvalidInput)
}

/// Prints a warning and returns true when all of these servers are on this machine and refuse connections.
pub fn warn_if_refused(servers: &[String]) -> bool {
    let is_refused = Mode::current() != Mode::Apache && is_refused(servers);
    if is_refused {
        let servers = servers.join(",");
        output::warn(format_args!(
            "{servers} refuses connections: is a node running there? Retrying"
        ));
    }
    is_refused
}

/// Returns a hint for the first server that has no port. The hint is empty if all servers have a
/// port, and in Apache mode.
pub(crate) fn missing_port_hint(servers: &[String]) -> String {
    let has_port = |server: &&String| {
        server.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    match servers.iter().find(|server| !has_port(server)) {
        Some(server) if Mode::current() != Mode::Apache => {
            format!("\n  hint: add a port, as in {server}:9092")
        }
        _ => String::new(),
    }
}

fn is_refused(servers: &[String]) -> bool {
    !servers.is_empty() && servers.iter().all(|server| refuses_locally(server))
}

/// Returns true if the server is local, at least one of its addresses refuses the connection, and
/// none accepts it.
fn refuses_locally(server: &str) -> bool {
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let Some(addresses) = is_local.then(|| server.to_socket_addrs().ok()).flatten() else {
        return false;
    };
    // The name may resolve to both IPv4 and IPv6, while the node listens on only one of them.
    let mut is_refused = false;
    for address in addresses {
        match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(_) => return false,
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                is_refused |= TIMEOUT_MEANS_REFUSED
            }
            Err(error) => is_refused |= error.kind() == ErrorKind::ConnectionRefused,
        }
    }
    is_refused
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_refused_loopback_ports_are_refused_locally() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        let server = |host: &str| format!("{host}:{port}");
        assert!(!refuses_locally(&server("127.0.0.1")));
        assert!(!refuses_locally(&server("localhost")));
        drop(listener);
        assert!(refuses_locally(&server("127.0.0.1")));
        assert!(refuses_locally(&server("localhost")));
        assert!(!refuses_locally(&server("broker.invalid")));
        assert!(!is_refused(&[server("127.0.0.1"), server("broker.invalid")]));
    }
}
