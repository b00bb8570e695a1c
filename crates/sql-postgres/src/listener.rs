//! Accepts connections, limits their number, and routes requests to cancel a statement.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_http_server::{Address, HttpListener, Https, StartError, uses_reserved_descriptor};
use ottla_sql_server::connection::SqlService;
use ottla_sql_server::keys::{POSTGRES_CONNECTIONS_MAX, POSTGRES_LISTENER};
use parking_lot::Mutex;
use pgwire::messages::PgWireFrontendMessage;
use pgwire::messages::startup::{BackendKeyData, SecretKey};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{Instant, timeout_at};

use crate::client::{Client, Incoming};
use crate::error::{Error, Result, SqlState};
use crate::session::Session;
use crate::startup;

/// Maximum number of connections that have not logged in yet. The oldest makes room for a new one,
/// so that idle sockets cannot lock clients out.
const STARTING_MAX: usize = 1000;
/// The time in which a client must log in.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// A running listener. Dropping it closes all of its connections.
#[derive(Debug)]
pub struct PostgresServer {
    address: SocketAddr,
    task: JoinHandle<()>,
}

impl PostgresServer {
    /// Binds the listener, or returns `None` if the SQL server's settings have no address for it.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub async fn start(service: SqlService) -> std::result::Result<Option<Self>, StartError> {
        let config = service.config();
        let Some(authority) = config.postgres_listener() else { return Ok(None) };
        let address = Address { is_secure: false, authority: authority.to_owned() };
        let listener = HttpListener::bind(&address, None).await.map_err(|error| {
            StartError::new(format!("cannot listen on {authority} for PostgreSQL clients"), error)
                .hint(format!("set {POSTGRES_LISTENER} to a host and a free port"))
        })?;
        let address = listener.address();
        let tls = config.http.https.as_ref().map(|tls| tls.for_protocol(b"postgresql"));
        if config.http.login.is_some() && tls.is_none() && !address.ip().is_loopback() {
            tracing::warn!(
                "PostgreSQL clients on other hosts cannot log in, because a password needs TLS; \
                 hint: give the SQL server an https:// listener"
            );
        }
        let shared = Shared {
            slots: Arc::new(Semaphore::new(config.postgres_connections_max())),
            service,
            tls,
            sessions: Mutex::default(),
        };
        Ok(Some(Self { address, task: tokio::spawn(accept(listener, Arc::new(shared))) }))
    }

    /// Returns the bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Closes the listener and its connections.
    pub async fn stop(mut self) {
        self.task.abort();
        // The task can only end by being aborted.
        let _ = (&mut self.task).await;
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The two numbers with which a client cancels its session's statement.
type CancelKey = (i32, i32);

struct Shared {
    service: SqlService,
    tls: Option<Https>,
    /// A permit for each session.
    slots: Arc<Semaphore>,
    sessions: Mutex<HashMap<CancelKey, watch::Sender<()>>>,
}

/// A session's place among the connections, which it keeps until it ends.
struct Registration {
    shared: Arc<Shared>,
    key: CancelKey,
    _slot: OwnedSemaphorePermit,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.shared.sessions.lock().remove(&self.key);
    }
}

async fn accept(mut listener: HttpListener, shared: Arc<Shared>) {
    let mut startups = JoinSet::new();
    let mut oldest_first: Vec<AbortHandle> = Vec::new();
    let mut sessions = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = sessions.join_next() => if let Err(error) = ended {
                tracing::error!(%error, "the session of a PostgreSQL client has failed");
            },
            Some(started) = startups.join_next() => if let Ok(Some((session, registration))) = started {
                sessions.spawn(async move {
                    Session::run(session).await;
                    drop(registration);
                });
            },
            (socket, address) = listener.accept() => {
                if uses_reserved_descriptor(&socket) {
                    tracing::warn!("closing new PostgreSQL connections: too few file descriptors are left");
                    continue;
                }
                oldest_first.retain(|startup| !startup.is_finished());
                if oldest_first.len() >= STARTING_MAX {
                    oldest_first.remove(0).abort();
                }
                oldest_first.push(startups.spawn(start(Arc::clone(&shared), socket, address)));
            }
        }
    }
}

/// Runs a connection until its session begins.
async fn start(
    shared: Arc<Shared>,
    socket: TcpStream,
    address: SocketAddr,
) -> Option<(Box<Session>, Registration)> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    let negotiation = async {
        socket.set_nodelay(true)?;
        rustix::net::sockopt::set_socket_keepalive(&socket, true).map_err(std::io::Error::from)?;
        startup::negotiate(socket, address, shared.tls.as_ref()).await
    };
    let log =
        |error: &Error| tracing::debug!(%address, error.message, "PostgreSQL client rejected");
    let (stream, peer) = timeout_at(deadline, negotiation).await.ok()?.inspect_err(log).ok()?;
    let (cancel, cancellations) = watch::channel(());
    let mut client = Client::new(stream, cancellations);
    let opening = async {
        let startup = match timeout_at(deadline, client.read())
            .await
            .map_err(std::io::Error::from)??
        {
            Incoming::Message(PgWireFrontendMessage::Startup(startup)) => startup,
            Incoming::Message(PgWireFrontendMessage::CancelRequest(request)) => {
                shared.cancel(request.pid, &request.secret_key);
                return Ok(None);
            }
            _ => return Err(Error::fatal(SqlState::ProtocolViolation, "Invalid startup message.")),
        };
        let login = startup::log_in(&mut client, &peer, &shared.service.config().http, startup);
        let (login, mut settings) =
            timeout_at(deadline, login).await.map_err(std::io::Error::from)??;
        let registration = shared.register(cancel)?;
        let connection = shared.service.connect(&login).await;
        let connection =
            connection.map_err(|error| Error::fatal(SqlState::CannotConnectNow, error.message))?;
        settings.set_default_on_error(connection.default_on_error());
        let (process, secret) = registration.key;
        client.send(&BackendKeyData::new(process, SecretKey::I32(secret)))?;
        Ok(Some((connection, login, settings, registration)))
    };
    match opening.await {
        Ok(opened) => {
            let (connection, login, settings, registration) = opened?;
            let session = Session::new(client, shared.service.clone(), connection, login, settings);
            Some((Box::new(session), registration))
        }
        Err(error) => {
            log(&error);
            client.close_with(&error).await;
            None
        }
    }
}

impl Shared {
    fn register(self: &Arc<Self>, cancel: watch::Sender<()>) -> Result<Registration> {
        let slot = Arc::clone(&self.slots).try_acquire_owned().map_err(|_| {
            let limit = self.service.config().postgres_connections_max();
            let message =
                format!("sorry, too many clients already: {POSTGRES_CONNECTIONS_MAX} is {limit}");
            Error::fatal(SqlState::TooManyConnections, message)
        })?;
        let random = || {
            let number = getrandom::u32().map(u32::cast_signed);
            number.map_err(|error| Error::fatal(SqlState::SystemError, error.to_string()))
        };
        let key = (random()? & i32::MAX, random()?);
        self.sessions.lock().insert(key, cancel);
        Ok(Registration { shared: Arc::clone(self), key, _slot: slot })
    }

    fn cancel(&self, process: i32, secret: &SecretKey) {
        let sessions = self.sessions.lock();
        if let Some(session) = secret.as_i32().and_then(|secret| sessions.get(&(process, secret))) {
            session.send_replace(());
        }
    }
}
