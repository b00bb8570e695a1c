//! Binds the listeners and accepts connections within the configured limits.
//!
//! At `max.connections`, accepting pauses until a connection closes. A connection that exceeds
//! `max.connections.per.ip` is closed immediately. If file descriptors run out, accepting pauses
//! briefly and then resumes.

use std::borrow::BorrowMut;
use std::convert::Infallible;
use std::future::Future;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_broker::audit::Audit;
use ottla_broker::{Broker, Connection, Mute};
use ottla_http_server::{StartError, localhost};
use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_PLAINTEXT_EXTRA_PORT;
use ottla_security::Principal;
use ottla_security::quota::Decision;
use ottla_security::sasl::Claim;
use ottla_supervision::panics::Scope;
use ottla_wire::ApiKey;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::connection::{self, CloseReason, ConnectionLimits};
use super::controller_connection::ControllerHandler;
use super::endpoint::Endpoint;
use super::handshake_slots::HandshakeSlots;
use super::host::{HostNetwork, SocketOptions};
use super::limits::Limits;
use super::local::call_broker;
use super::request_error::RequestError;
use super::secured::{self, AuthenticatedConnection};
use super::socket::{Listener, Socket};
use crate::authentication::{AuthOutcome, ListenerAuthentication, SecurityProtocol};

/// Interval between warnings about connections that can't be accepted.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Backoff after `accept` fails, for example because no file descriptor is free.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A command that lists TCP sockets with their processes, for hints.
pub const LIST_SOCKETS: &str =
    if cfg!(target_os = "linux") { "ss -tanp" } else { "lsof -nP -iTCP" };

/// A bound listener that is not accepting connections yet.
#[derive(Debug)]
pub struct BoundListener {
    pub endpoint: Endpoint,
    /// True if it serves the controller's APIs.
    pub is_controller: bool,
    /// The actual port, even if port 0 was configured.
    pub port: u16,
    listener: Listener,
}

impl BoundListener {
    /// Binds an endpoint.
    ///
    /// # Errors
    /// The address can't be resolved, or the port is taken.
    pub fn bind(
        endpoint: Endpoint,
        is_controller: bool,
        options: SocketOptions,
        network: &dyn HostNetwork,
    ) -> Result<Self, StartError> {
        let failed = |error: &dyn std::fmt::Display| {
            StartError::new(format!("cannot listen on {endpoint}"), error)
        };
        let listener = if localhost::is_name(&endpoint.host) {
            listen_on_localhost(endpoint.port, options, network)
        } else {
            let address = resolve(&endpoint, network).map_err(|error| {
                failed(&error).hint(
                    "specify a host name or address of this machine, or leave the host empty for \
                     all interfaces",
                )
            })?;
            network.listen(address, options)
        };
        let listener =
            listener.map_err(|error| failed(&error).hint(bind_hint(&endpoint, &error)))?;
        Ok(Self { endpoint, is_controller, port: listener.port, listener })
    }

    /// Binds `ottla.plaintext.extra.port`, if it is set. The node also works without that port, so
    /// a failure is only logged.
    pub fn bind_extra_port(
        config: &ServerConfig,
        broker_endpoints: &[Endpoint],
        options: SocketOptions,
        network: &dyn HostNetwork,
    ) -> Option<Self> {
        let setting = OTTLA_PLAINTEXT_EXTRA_PORT;
        let port = u16::try_from(config.long(setting)).ok().filter(|port| *port != 0)?;
        let Some(main) = broker_endpoints.iter().find(|endpoint| endpoint.name == "PLAINTEXT")
        else {
            tracing::warn!(
                "{setting} has no effect, because no broker listener is named PLAINTEXT"
            );
            return None;
        };
        Self::bind(Endpoint { port, ..main.clone() }, false, options, network)
            .inspect_err(|error| tracing::warn!("{setting} has no effect: {error}"))
            .ok()
    }
}

fn listen_on_localhost(
    port: u16,
    options: SocketOptions,
    network: &dyn HostNetwork,
) -> std::io::Result<Listener> {
    let listeners = localhost::bind(port, |address| {
        let listener = network.listen(address, options)?;
        let port = listener.port;
        Ok((listener, port))
    })?;
    Ok(listeners.into_iter().reduce(Listener::merge).expect("at least one address is bound"))
}

/// Returns a hint for a bind failure.
fn bind_hint(endpoint: &Endpoint, error: &std::io::Error) -> String {
    let Endpoint { name, host, port, .. } = endpoint;
    let host = if host.is_empty() { "localhost" } else { host.as_str() };
    let cause = match error.kind() {
        std::io::ErrorKind::AddrNotAvailable => {
            return format!(
                "no interface of this machine has the address {host}; an external address \
                 belongs in advertised.listeners"
            );
        }
        std::io::ErrorKind::PermissionDenied => "ports below 1024 need root;".to_owned(),
        _ => format!(
            "is another server running? `{LIST_SOCKETS} | grep :{port}` shows what is using \
             the port;"
        ),
    };
    format!("{cause} choose another port with --override listeners={name}://{host}:PORT")
}

fn resolve(endpoint: &Endpoint, network: &dyn HostNetwork) -> std::io::Result<SocketAddr> {
    if endpoint.host.is_empty() {
        return Ok(SocketAddr::from((Ipv6Addr::UNSPECIFIED, endpoint.port)));
    }
    let mut all = network.lookup(&endpoint.host, endpoint.port)?;
    // IPv4 comes first, as in Java.
    all.sort_by_key(SocketAddr::is_ipv6);
    all.into_iter().next().ok_or_else(|| std::io::Error::other("the name has no address"))
}

/// Serves a listener's connections.
pub(super) trait Service: Clone + Send + Sync + 'static {
    /// Returns this node's broker, if it has one.
    fn broker(&self) -> Option<&Broker>;

    /// Returns this node's audit log, if auditing is enabled.
    fn audit(&self) -> Option<&Arc<Audit>>;

    /// Serves a plaintext connection until it closes.
    fn serve(
        self,
        stream: Socket,
        connection: Arc<Connection>,
        limits: Arc<ConnectionLimits>,
    ) -> impl Future<Output = CloseReason> + Send;

    /// Serves a connection that uses TLS, SASL or both until it closes.
    fn serve_secured(
        self,
        opened: AuthenticatedConnection,
        limits: Arc<ConnectionLimits>,
    ) -> impl Future<Output = CloseReason> + Send;

    /// Handles a single request, such as ApiVersions before authentication, and returns the
    /// response frame.
    ///
    /// # Errors
    /// Returns the reason for closing the connection.
    fn handle_one(
        &self,
        connection: &Arc<Connection>,
        frame: Bytes,
    ) -> impl Future<Output = Result<Bytes, RequestError>> + Send;
}

impl Service for Arc<Broker> {
    fn broker(&self) -> Option<&Broker> {
        Some(self.as_ref())
    }

    fn audit(&self) -> Option<&Arc<Audit>> {
        Broker::audit(self)
    }

    // An `async fn` would store a second copy of the arguments in every connection's task.
    fn serve(
        self,
        stream: Socket,
        connection: Arc<Connection>,
        limits: Arc<ConnectionLimits>,
    ) -> impl Future<Output = CloseReason> + Send {
        connection::serve(stream, self, connection, limits)
    }

    fn serve_secured(
        self,
        opened: AuthenticatedConnection,
        limits: Arc<ConnectionLimits>,
    ) -> impl Future<Output = CloseReason> + Send {
        connection::serve_secured(opened, self, limits)
    }

    async fn handle_one(
        &self,
        connection: &Arc<Connection>,
        frame: Bytes,
    ) -> Result<Bytes, RequestError> {
        call_broker(self, connection, frame, ApiKey::ApiVersions).await
    }
}

/// The running listeners.
#[derive(Debug)]
pub struct Network {
    accepting: JoinSet<()>,
    stop: watch::Sender<bool>,
}

/// Network settings.
#[derive(Clone, Debug)]
pub struct NetworkOptions {
    pub request_bytes_max: usize,
    pub idle_timeout: Duration,
    /// `queued.max.request.bytes`.
    pub queued_bytes_max: i64,
    pub node_id: NodeId,
}

/// The bound listeners of a broker or controller, each with its authentication state.
pub type SecuredListeners = Vec<(BoundListener, Arc<ListenerAuthentication>)>;

impl Network {
    /// Starts accepting connections on the bound listeners of a broker or controller.
    #[must_use]
    pub(super) fn serve<S: Service>(
        bound: SecuredListeners,
        service: &S,
        limits: &Arc<Limits>,
        options: &NetworkOptions,
    ) -> Self {
        let (stop, stopping) = watch::channel(false);
        let connection_limits = connection_limits(options, stopping);
        let mut accepting = JoinSet::new();
        if let Some(broker) = service.broker() {
            let stalls = broker.replicas.watch_stalls();
            let limits = Arc::clone(&connection_limits);
            accepting.spawn(async move {
                let mut stopping = limits.stopping.clone();
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stopping| *stopping) => {}
                    () = limits.hung.close_after_stalls(stalls) => {}
                }
            });
        }
        // Separate pools, so that clients cannot prevent other brokers from authenticating.
        let client_slots = Arc::<HandshakeSlots>::default();
        let broker_slots = Arc::<HandshakeSlots>::default();
        for (listener, security) in bound {
            let is_inter_broker = limits.is_inter_broker(&listener.endpoint.name);
            let slots = if is_inter_broker { &broker_slots } else { &client_slots };
            let guard =
                ListenerSecurity { security, slots: Arc::clone(slots), node_id: options.node_id };
            accepting.spawn(accept(
                listener,
                guard,
                service.clone(),
                Arc::clone(limits),
                Arc::clone(&connection_limits),
            ));
        }
        Self { accepting, stop }
    }

    /// Serves a broker's listeners.
    #[must_use]
    pub fn for_broker(
        bound: SecuredListeners,
        broker: &Arc<Broker>,
        limits: &Arc<Limits>,
        options: &NetworkOptions,
    ) -> Self {
        Self::serve(bound, broker, limits, options)
    }

    /// Serves a controller's listeners.
    #[must_use]
    pub fn for_controller(
        bound: SecuredListeners,
        apis: Arc<dyn ControllerHandler>,
        limits: &Arc<Limits>,
        options: &NetworkOptions,
    ) -> Self {
        Self::serve(bound, &apis, limits, options)
    }

    /// Stops accepting, and waits up to `wait_max` until every connection has finished its requests.
    pub async fn stop(mut self, wait_max: Duration) {
        let _ = self.stop.send(true);
        let all = async { while self.accepting.join_next().await.is_some() {} };
        if tokio::time::timeout(wait_max, all).await.is_err() {
            tracing::warn!("closing connections whose requests did not finish in time");
            self.accepting.shutdown().await;
        }
    }
}

/// Serves the controller listeners of a node that has no cluster yet. Dropping the future closes its
/// connections, but the listeners stay bound for the controller.
pub async fn serve_while_forming(
    bound: &mut SecuredListeners,
    apis: Arc<dyn ControllerHandler>,
    limits: &Arc<Limits>,
    options: &NetworkOptions,
) -> Infallible {
    let (_stop, stopping) = watch::channel(false);
    let connection_limits = connection_limits(options, stopping);
    let slots = Arc::<HandshakeSlots>::default();
    let mut accepting = Vec::new();
    for (listener, security) in bound {
        let guard = ListenerSecurity {
            security: Arc::clone(security),
            slots: Arc::clone(&slots),
            node_id: options.node_id,
        };
        let service = Arc::clone(&apis);
        let limits = Arc::clone(limits);
        accepting.push(accept(listener, guard, service, limits, Arc::clone(&connection_limits)));
    }
    join_all(accepting).await;
    std::future::pending().await
}

fn connection_limits(
    options: &NetworkOptions,
    stopping: watch::Receiver<bool>,
) -> Arc<ConnectionLimits> {
    Arc::new(ConnectionLimits {
        request_bytes_max: options.request_bytes_max,
        idle_timeout: options.idle_timeout,
        first_reserved: super::descriptors::raise_limit(),
        produce_budget: super::budget::MemoryBudget::new(options.queued_bytes_max),
        other_budget: super::budget::MemoryBudget::new(options.queued_bytes_max),
        stopping,
        hung: super::hung::HungConnections::default(),
    })
}

static NEXT_CONNECTION: AtomicU64 = AtomicU64::new(0);

/// A listener's authentication state, and context for its log messages.
#[derive(Clone)]
struct ListenerSecurity {
    security: Arc<ListenerAuthentication>,
    slots: Arc<HandshakeSlots>,
    node_id: NodeId,
}

async fn accept<S: Service>(
    mut bound: impl BorrowMut<BoundListener>,
    guard: ListenerSecurity,
    service: S,
    limits: Arc<Limits>,
    connection_limits: Arc<ConnectionLimits>,
) {
    let BoundListener { endpoint, is_controller, listener, .. } = bound.borrow_mut();
    let mut stopping = connection_limits.stopping.clone();
    let mut connections = JoinSet::new();
    let mut warnings = AcceptWarnings::default();
    loop {
        let next = tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => break,
            Some(_) = connections.join_next() => continue,
            next = accept_within_limits(listener, &endpoint.name, &limits) => next,
        };
        let (stream, peer) = match next {
            Ok(next) => next,
            Err(error) => {
                warnings.warn(endpoint, &error);
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        if stream.descriptor().is_some_and(|number| number >= connection_limits.first_reserved) {
            warnings.warn(endpoint, &"the last file descriptors are reserved for the logs");
            continue;
        }
        let address = canonical(peer.ip());
        match limits.rates().accept(&endpoint.name, address) {
            Decision::Serve { after_ms: 0 } => {}
            // The listener or node limit was reached, so delay all further accepts too.
            Decision::Serve { after_ms } => delay(after_ms, &mut stopping).await,
            Decision::Close { after_ms } => {
                tracing::debug!(
                    listener = endpoint.name, %address, after_ms,
                    "connection refused: the address is over its connection_creation_rate"
                );
                let mut stopping = stopping.clone();
                connections.spawn(async move {
                    let _held = stream;
                    delay(after_ms, &mut stopping).await;
                });
                continue;
            }
        }
        let Some(permit) = limits.try_acquire(&endpoint.name, address) else {
            tracing::info!(
                listener = endpoint.name, %address,
                "connection refused: the address has reached max.connections.per.ip"
            );
            continue;
        };
        let connection = Arc::new(Connection {
            id: NEXT_CONNECTION.fetch_add(1, Ordering::Relaxed),
            peer: address,
            host: format!("/{address}"),
            peer_port: peer.port(),
            listener: endpoint.name.clone(),
            principal: Principal::anonymous(),
            groups: Default::default(),
            is_delegated: false,
            is_controller_listener: *is_controller,
            mute: Mute::default(),
            unacknowledged: Default::default(),
            software: Default::default(),
        });
        let service = service.clone();
        let connection_limits = Arc::clone(&connection_limits);
        if guard.security.protocol == SecurityProtocol::Plaintext {
            connections.spawn(async move {
                let _permit = permit;
                let serving =
                    pin!(service.serve(stream, Arc::clone(&connection), connection_limits));
                if let Some(end) = Scope::Connection.contain(serving).await {
                    log_close(&connection, end);
                }
            });
            continue;
        }
        let guard = guard.clone();
        connections.spawn(async move {
            let _permit = permit;
            let serving = pin!(guard.serve(service, stream, connection, connection_limits));
            Scope::Connection.contain(serving).await;
        });
    }
    drop(bound);
    while connections.join_next().await.is_some() {}
}

/// Waits out a throttle delay, which is at most one quota window, or until the node shuts down.
async fn delay(milliseconds: i64, stopping: &mut watch::Receiver<bool>) {
    let stopped = async {
        let _ = stopping.wait_for(|stopping| *stopping).await;
    };
    let _ = tokio::time::timeout(Duration::from_millis(milliseconds.unsigned_abs()), stopped).await;
}

fn log_close(connection: &Connection, end: CloseReason) {
    let peer = connection.peer;
    match end {
        CloseReason::Closed | CloseReason::Idle | CloseReason::Expired => {
            tracing::debug!(connection = connection.id, ?end, "connection ended");
        }
        CloseReason::InvalidRequest(reason) => {
            tracing::warn!(%peer, reason, "connection closed: bad request")
        }
        CloseReason::Unauthenticated { reason, .. } => {
            tracing::info!(%peer, reason, "login failed")
        }
        CloseReason::Failed(error) => tracing::warn!(%peer, error, "connection failed"),
    }
}

impl ListenerSecurity {
    /// Serves a connection that uses TLS, SASL or both until it closes.
    async fn serve(
        &self,
        service: impl Service,
        stream: Socket,
        connection: Arc<Connection>,
        limits: Arc<ConnectionLimits>,
    ) {
        let local = stream.local_addr();
        let security = Arc::clone(&self.security);
        let slots = Arc::clone(&self.slots);
        let served = Arc::clone(&connection);
        match secured::serve(service.clone(), stream, served, security, slots, limits).await {
            CloseReason::Unauthenticated { is_reauthentication, reason, claim } => {
                let local = local.map_or_else(|_| String::new(), |local| local.to_string());
                self.report_failure(
                    &connection,
                    &local,
                    is_reauthentication,
                    &reason,
                    claim.as_deref(),
                );
                if let Some(broker) = service.broker() {
                    broker.activity.record_authentication_failure(
                        connection.peer,
                        claim.as_deref(),
                        &reason,
                    );
                }
            }
            end => {
                if end == CloseReason::Expired {
                    self.security.counts.add(AuthOutcome::Expired);
                }
                log_close(&connection, end);
            }
        }
    }

    /// Counts an authentication failure and logs it with Kafka's wording, which operators alert on.
    /// The claimed identity follows the message.
    fn report_failure(
        &self,
        connection: &Connection,
        local: &str,
        is_reauthentication: bool,
        reason: &str,
        claim: Option<&Claim>,
    ) {
        self.security.counts.add(if is_reauthentication {
            AuthOutcome::ReauthenticationFailed
        } else {
            AuthOutcome::Failed
        });
        let kind = if connection.is_controller_listener { "CONTROLLER" } else { "BROKER" };
        let attempt = if is_reauthentication { "re-authentication" } else { "authentication" };
        let Connection { id, host, peer, peer_port, .. } = connection;
        tracing::info!(
            user = claim.and_then(|claim| claim.user.as_deref()),
            mechanism = claim.map(|claim| claim.mechanism.name()),
            "[SocketServer listenerType={kind}, nodeId={}] Failed {attempt} with {host} \
             (channelId={local}-{peer}:{peer_port}-0-{id}) ({reason})",
            self.node_id
        );
    }
}

/// Rate-limits warnings about connections that cannot be accepted.
#[derive(Default)]
struct AcceptWarnings {
    last: Option<Instant>,
}

impl AcceptWarnings {
    fn warn(&mut self, endpoint: &Endpoint, reason: &dyn std::fmt::Display) {
        let now = Instant::now();
        if self.last.is_none_or(|last| now.duration_since(last) >= WARNING_INTERVAL) {
            self.last = Some(now);
            tracing::warn!(
                listener = endpoint.name, %reason,
                "cannot accept a connection; hint: raise the limit of open files (ulimit -n), \
                 or lower max.connections"
            );
        }
    }
}

/// Waits until `max.connections` allows another connection, then accepts it.
async fn accept_within_limits(
    listener: &mut Listener,
    name: &str,
    limits: &Limits,
) -> std::io::Result<(Socket, SocketAddr)> {
    limits.wait_for_capacity(name).await;
    listener.accept().await
}

/// Converts an IPv4-mapped IPv6 address to IPv4.
fn canonical(address: IpAddr) -> IpAddr {
    address.to_canonical()
}
