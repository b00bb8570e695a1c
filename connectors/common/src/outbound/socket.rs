//! TCP connections, with or without TLS, for non-HTTP clients.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};

use ottla_connect_api::ConnectError;
use ottla_tls::{ClientTls, TlsFailure};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A bidirectional byte stream to a server.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// A server's host and port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// A hostname, or an IP address without brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    /// Parses `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
    pub fn parse(text: &str, default_port: u16) -> Option<Address> {
        let (host, port) = match text.strip_prefix('[') {
            Some(bracketed) => bracketed.split_once(']')?,
            None => text.split_at(text.find(':').unwrap_or(text.len())),
        };
        let port =
            if port.is_empty() { default_port } else { port.strip_prefix(':')?.parse().ok()? };
        let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:%".contains(&byte);
        let is_valid = !host.is_empty() && host.bytes().all(is_host_byte) && port != 0;
        is_valid.then(|| Address { host: host.to_owned(), port })
    }

    /// Opens a connection. The caller is responsible for the timeout.
    ///
    /// # Errors
    /// Fails if the server is unreachable or the TLS handshake fails.
    pub async fn connect(&self, tls: Option<&ClientTls>) -> io::Result<Box<dyn Socket>> {
        self.connect_to(&[], tls).await
    }

    /// Like [`connect`](Self::connect), but uses IP addresses that the caller has resolved. If
    /// there are none, the system resolves the host.
    ///
    /// # Errors
    /// See [`connect`](Self::connect).
    pub async fn connect_to(
        &self,
        resolved: &[IpAddr],
        tls: Option<&ClientTls>,
    ) -> io::Result<Box<dyn Socket>> {
        let stream = if resolved.is_empty() {
            TcpStream::connect((self.host.as_str(), self.port)).await?
        } else {
            let targets: Vec<SocketAddr> =
                resolved.iter().map(|ip| SocketAddr::new(*ip, self.port)).collect();
            TcpStream::connect(targets.as_slice()).await?
        };
        stream.set_nodelay(true)?;
        match tls {
            Some(tls) => Ok(Box::new(tls.connect(&self.host, stream).await?)),
            None => Ok(Box::new(stream)),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(out, "[{}]:{}", self.host, self.port)
        } else {
            write!(out, "{}:{}", self.host, self.port)
        }
    }
}

/// Converts an I/O error on a connection to `server`. The result is retriable unless it is a TLS
/// failure.
pub fn connection_failure(server: &str, error: &io::Error) -> ConnectError {
    match TlsFailure::of(error) {
        Some(failure) => ConnectError::connect(format!("TLS with {server} failed: {failure}")),
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            ConnectError::retriable(format!("{server} has closed the connection"))
        }
        None => ConnectError::retriable(format!("connection to {server} failed: {error}")),
    }
}

/// Runs an I/O operation on a connection to `server`, timing out after `io_timeout`.
///
/// # Errors
/// I/O errors and timeouts are converted with [`connection_failure`].
pub async fn with_timeout<T>(
    server: &str,
    io_timeout: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, ConnectError> {
    let outcome =
        timeout(io_timeout, step).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    outcome.map_err(|error| connection_failure(server, &error))
}
