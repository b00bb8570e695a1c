//! Connections and the idle connection pool.

use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use ottla_tls::ClientTls;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};
use tokio::task::JoinHandle;

use crate::HttpError;

/// Default ports.
const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// How long an idle connection can be reused. Few servers close an idle connection in less than 5
/// seconds.
const IDLE_MAX: Duration = Duration::from_secs(4);

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Connects to `host:port`. If the port is omitted, uses the scheme's default port.
///
/// # Errors
/// Fails if the server is unreachable or the TLS handshake fails.
pub async fn connect(tls: Option<&ClientTls>, authority: &str) -> io::Result<Box<dyn Stream>> {
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let split = authority.rsplit_once(':').filter(|(_, port)| is_port(port));
    let stream = match split {
        Some(_) => TcpStream::connect(authority).await?,
        None => {
            let port = if tls.is_some() { HTTPS_PORT } else { HTTP_PORT };
            TcpStream::connect((authority.trim_matches(['[', ']']), port)).await?
        }
    };
    stream.set_nodelay(true)?;
    let host = split.map_or(authority, |(host, _)| host);
    Ok(match tls {
        Some(tls) => Box::new(tls.connect(host, stream).await?),
        None => Box::new(stream),
    })
}

/// A server address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub is_secure: bool,
    /// `host:port`.
    pub authority: String,
}

/// A connection for sequential requests, which is closed on drop.
#[derive(Debug)]
pub(crate) struct Connection {
    pub sender: SendRequest<Full<Bytes>>,
    server: Server,
    /// The runtime that drives the connection task. The connection is reused only on this runtime.
    runtime: Id,
    task: JoinHandle<()>,
    idle_since: Instant,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Connection {
    pub async fn open(tls: Option<&ClientTls>, server: &Server) -> Result<Self, HttpError> {
        let stream = connect(tls, &server.authority)
            .await
            .map_err(|source| HttpError::Connect { authority: server.authority.clone(), source })?;
        let opened = handshake(TokioIo::new(stream)).await;
        let (sender, connection) =
            opened.map_err(|error| HttpError::interrupted(server, &error))?;
        Ok(Self {
            sender,
            server: server.clone(),
            runtime: Handle::current().id(),
            // Connection errors surface when the response is read.
            task: tokio::spawn(async move { drop(connection.await) }),
            idle_since: Instant::now(),
        })
    }
}

/// The pool of idle connections.
#[derive(Debug, Default)]
pub(crate) struct IdleConnections(Mutex<Vec<Connection>>);

impl IdleConnections {
    pub fn add(&self, mut connection: Connection) {
        connection.idle_since = Instant::now();
        self.0.lock().push(connection);
    }

    /// Takes an open connection to `server` from the pool, if there is one.
    pub fn take(&self, server: &Server) -> Option<Connection> {
        let mut idle = self.0.lock();
        idle.retain(|one| one.idle_since.elapsed() < IDLE_MAX && !one.sender.is_closed());
        let runtime = Handle::current().id();
        let found = idle.iter().position(|one| one.server == *server && one.runtime == runtime);
        found.map(|index| idle.swap_remove(index))
    }
}
