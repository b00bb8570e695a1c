//! The client's view of a cluster: bootstrapping, metadata, request routing and retries.
//!
//! Connections are opened on first use. Each broker gets one connection for data and another for
//! coordination, because brokers respond in order and a long poll must not delay a heartbeat. A
//! third is opened only to check on a slow broker. This module interprets only the requests that
//! routing needs: Metadata, FindCoordinator and ApiVersions.

mod ages;
mod coordinators;
mod liveness;
mod metadata;
mod pool;
mod refresh;
mod retry;
mod target;
mod telemetry;
mod topic_ids;

pub(crate) use liveness::BrokerWatch;
pub use metadata::{MetadataImage, Node, PartitionMetadata, TopicMetadata};
pub(crate) use refresh::CONTROLLERS;
pub use refresh::Topics;
pub use retry::{Backoff, Retry};
pub use target::Target;

use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use ottla_clock::{Clock, OsRandom, Random};
use ottla_connection::ExpectedPeer;
use ottla_wire::api::{ListenerScope, Request};
use ottla_wire::{ErrorCode, Message};
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;

use crate::config::ClientConfig;
use crate::connection::{Connection, Network, Tcp};
use crate::error::{Error, ErrorKind};
use crate::origins::Registry;
use ages::Ages;
use coordinators::Coordinators;
use liveness::LiveBrokers;
use pool::{Peer, Pool, Purpose};

/// A boxed future. It is compiled once in this crate instead of once per request type in every
/// crate that awaits it.
type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// The consumers on the real network. Each simulated network has its own.
static CONSUMERS: LazyLock<Arc<Registry>> = LazyLock::new(Arc::default);

/// A handle to a cluster. Cheap to clone; all clones share connections and metadata.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

struct Inner {
    config: Arc<ClientConfig>,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
    pool: Pool,
    image: RwLock<Arc<MetadataImage>>,
    ages: Mutex<Ages>,
    /// When metadata fetches started failing.
    failing_since: Mutex<Option<Instant>>,
    /// When all bootstrap host names started failing to resolve.
    unresolved_since: Mutex<Option<Instant>>,
    refreshing: tokio::sync::Mutex<()>,
    /// Whether the next metadata refresh queries several brokers.
    queries_several: AtomicBool,
    coordinators: Coordinators,
    live_brokers: tokio::sync::Mutex<Option<LiveBrokers>>,
    consumers: Arc<Registry>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Cluster")
            .field("bootstrap", &self.inner.config.bootstrap())
            .finish_non_exhaustive()
    }
}

impl Cluster {
    /// Creates a handle that connects on the first request. Must be used inside a tokio runtime.
    /// Fails if the bootstrap list is empty or malformed.
    pub fn new(config: ClientConfig) -> Result<Cluster, Error> {
        #[expect(clippy::disallowed_types, reason = "selects the real clock")]
        let clock = Arc::new(ottla_clock::SystemClock::new());
        Self::with_parts(config, clock, Arc::new(OsRandom), Arc::new(Tcp), Arc::clone(&CONSUMERS))
    }

    /// Like [`new`](Self::new), but with a custom clock, random number source and network.
    pub fn in_world(
        config: ClientConfig,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
        network: Arc<dyn Network>,
    ) -> Result<Cluster, Error> {
        Self::with_parts(config, clock, random, network, Arc::default())
    }

    fn with_parts(
        config: ClientConfig,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
        network: Arc<dyn Network>,
        consumers: Arc<Registry>,
    ) -> Result<Cluster, Error> {
        target::check_bootstrap(config.bootstrap())?;
        let config = Arc::new(config);
        Ok(Self {
            inner: Arc::new(Inner {
                pool: Pool::new(Arc::clone(&config), Arc::clone(&random), network),
                ages: Mutex::new(Ages::new(config.metadata_max_age)),
                consumers,
                config,
                clock,
                random,
                image: RwLock::default(),
                failing_since: Mutex::default(),
                unresolved_since: Mutex::default(),
                refreshing: tokio::sync::Mutex::default(),
                queries_several: AtomicBool::default(),
                coordinators: Coordinators::default(),
                live_brokers: tokio::sync::Mutex::default(),
            }),
        })
    }

    /// Returns the client configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// Returns the wall-clock time in milliseconds, for record timestamps. Timeouts use monotonic
    /// time.
    pub fn now_ms(&self) -> i64 {
        self.inner.clock.now_ms()
    }

    /// Returns the random number source used for jitter and tie-breaking.
    pub fn random(&self) -> &Arc<dyn Random> {
        &self.inner.random
    }

    pub(crate) fn consumers(&self) -> &Registry {
        &self.inner.consumers
    }

    /// Sends `request` to a node without retrying, using the highest version that both sides
    /// support.
    pub async fn call<R: Request>(&self, node_id: i32, request: &R) -> Result<R::Response, Error> {
        let connection = self.connection(&Target::Node(node_id)).await?;
        let version =
            connection.versions().newest::<R>(connection.address(), &<R as Message>::VERSIONS)?;
        connection.call(request, version, self.inner.config.request_timeout).await
    }

    /// Looks up `target` and sends `request` to it. Retries network failures until
    /// `default.api.timeout.ms` expires. The caller must check the error codes in the response.
    pub async fn send<R: Request>(
        &self,
        target: &Target,
        request: &R,
    ) -> Result<R::Response, Error> {
        let versions = <R as Message>::VERSIONS;
        let result = self.send_versioned(target, versions, |_| request.clone()).await;
        result.map(|(response, _)| response)
    }

    /// Like [`send`](Self::send), for requests whose fields depend on the version. `build` receives
    /// the highest version in `versions` that both sides support, and that version is returned with
    /// the response.
    pub async fn send_versioned<R: Request>(
        &self,
        target: &Target,
        versions: RangeInclusive<i16>,
        build: impl Fn(i16) -> R + Send + Sync,
    ) -> Result<(R::Response, i16), Error> {
        let mut retry = self.retry(R::API_KEY.name());
        loop {
            match self.attempt(target, &versions, &build, None).await {
                Ok(result) => return Ok(result),
                Err(error) => {
                    self.invalidate_on_error(target, &error);
                    retry.again(error).await?;
                }
            }
        }
    }

    /// Sends a request to `target` without retrying. Waits up to `timeout` for the response, or
    /// `request.timeout.ms` if it is `None`.
    pub async fn attempt<R: Request>(
        &self,
        target: &Target,
        versions: &RangeInclusive<i16>,
        build: &(impl Fn(i16) -> R + Send + Sync),
        timeout: Option<Duration>,
    ) -> Result<(R::Response, i16), Error> {
        let connection = self.connection(target).await?;
        self.send_on(&connection, versions, build, timeout).await
    }

    /// Sends a request to any broker. Used for the requests that routing itself depends on.
    async fn send_to_any<R: Request>(
        &self,
        build: &(impl Fn(i16) -> R + Send + Sync),
    ) -> Result<(R::Response, i16), Error> {
        let connection = self.any_connection().await?;
        self.send_on(&connection, &<R as Message>::VERSIONS, build, None).await
    }

    async fn send_on<R: Request>(
        &self,
        connection: &Connection,
        versions: &RangeInclusive<i16>,
        build: &(impl Fn(i16) -> R + Send + Sync),
        timeout: Option<Duration>,
    ) -> Result<(R::Response, i16), Error> {
        if self.inner.config.asks_controllers() && !R::API_KEY.is_on(ListenerScope::Controller) {
            return Err(refresh::not_for_controllers());
        }
        let version = connection.versions().newest::<R>(connection.address(), versions)?;
        let timeout = timeout.unwrap_or(self.inner.config.request_timeout);
        Ok((connection.call(&build(version), version, timeout).await?, version))
    }

    /// Returns a connection to the broker that `target` resolves to.
    pub async fn connection(&self, target: &Target) -> Result<Connection, Error> {
        self.connect(target).await
    }

    fn connect<'a>(&'a self, target: &'a Target) -> BoxedFuture<'a, Connection> {
        Box::pin(self.find_connection(target))
    }

    async fn find_connection(&self, target: &Target) -> Result<Connection, Error> {
        let (node, purpose) = match target {
            // Only the active controller has the latest metadata and can make changes.
            Target::Any if self.inner.config.asks_controllers() => {
                (self.controller().await?, Purpose::Data)
            }
            Target::Any => return self.any_connection().await,
            Target::Node(id) => (self.node(*id).await?, Purpose::Data),
            Target::Controller => (self.controller().await?, Purpose::Data),
            Target::Leader(partition) => (self.leader(partition).await?, Purpose::Data),
            Target::Group(_) | Target::Transaction(_) => {
                (self.coordinator(target).await?, Purpose::Coordination)
            }
        };
        self.connect_to(&node, purpose).await
    }

    async fn connect_to(&self, node: &Node, purpose: Purpose) -> Result<Connection, Error> {
        let peer = self.peer(node);
        let watch = self.watch(node.id);
        let connecting = self.inner.pool.get(&peer, purpose);
        let result = match &watch {
            Some(watch) => tokio::select! {
                biased;
                result = connecting => result,
                error = watch.removal(&peer.address) => Err(error),
            },
            None => connecting.await,
        };
        match result {
            Ok(connection) => Ok(connection.with_watch(watch)),
            Err(error) if error.code() == Some(ErrorCode::RebootstrapRequired) => {
                Err(self.rebootstrap())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the node's address and the expected identity for the broker to verify (KIP-1242).
    fn peer(&self, node: &Node) -> Peer {
        let config = &self.inner.config;
        let is_checked = config.cluster_check && !config.keeps_metadata();
        let cluster_id = self.inner.image.read().cluster_id.clone().filter(|_| is_checked);
        let expected = cluster_id.map(|cluster_id| ExpectedPeer { cluster_id, node_id: node.id });
        Peer { address: node.address(), expected }
    }

    /// Creates the retry state for an operation, limited by `default.api.timeout.ms` and `retries`.
    pub fn retry(&self, operation: &str) -> Retry {
        self.retry_within(operation, self.inner.config.api_timeout)
    }

    /// Like [`retry`](Self::retry), but with a custom timeout.
    pub fn retry_within(&self, operation: &str, limit: Duration) -> Retry {
        self.new_retry(operation, limit, self.inner.config.retries)
    }

    /// Like [`retry_within`](Self::retry_within), but limited only by time. Use it to wait for a
    /// cluster to become reachable, which does not count toward `retries`.
    pub fn wait_within(&self, operation: &str, limit: Duration) -> Retry {
        self.new_retry(operation, limit, u32::MAX)
    }

    fn new_retry(&self, operation: &str, limit: Duration, retries: u32) -> Retry {
        let config = &self.inner.config;
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max);
        Retry::new(operation, limit, retries, backoff, Arc::clone(&self.inner.random))
    }

    /// Drops the cached coordinator, leader or controller that `error` shows to be stale.
    pub fn invalidate_on_error(&self, target: &Target, error: &Error) {
        match target {
            Target::Group(_) | Target::Transaction(_) => self.inner.coordinators.remove(target),
            Target::Any if !self.inner.config.asks_controllers() => {}
            Target::Any | Target::Node(_) | Target::Controller | Target::Leader(_) => {
                if error.is_retriable() {
                    self.invalidate_metadata();
                }
            }
        }
    }

    /// Returns whether an error may be transient. This covers [`Error::is_retriable`] and, once the
    /// client has authenticated successfully, authentication failures. Credentials and certificates
    /// are rotated while clients run, and token issuers can be temporarily unavailable.
    pub fn is_transient(&self, error: &Error) -> bool {
        let is_auth_failure = error.kind() == ErrorKind::Authentication;
        error.is_retriable() || is_auth_failure && self.inner.pool.has_authenticated()
    }

    /// Closes all connections. In-flight requests fail with [`Error::Closed`]. If a broker
    /// subscribes to the client's metrics, they are first pushed one last time, which takes at most
    /// 100 ms.
    pub async fn close(&self) {
        self.inner.pool.telemetry.close().await;
        self.inner.pool.close();
    }

    async fn any_connection(&self) -> Result<Connection, Error> {
        let connection = self.choose_connection().await?;
        let image = self.metadata();
        let node = image.nodes.values().find(|node| node.address() == connection.address());
        Ok(connection.with_watch(node.and_then(|node| self.watch(node.id))))
    }

    async fn choose_connection(&self) -> Result<Connection, Error> {
        let image = self.metadata();
        let known: Vec<Peer> = image.nodes.values().map(|node| self.peer(node)).collect();
        if let Some(connection) = self.inner.pool.least_loaded(&known) {
            return Ok(connection);
        }
        let result = match image.nodes.values().next() {
            // No second attempt can overtake this one, so it needs a watch.
            Some(only) if known.len() == 1 => Some(self.connect_to(only, Purpose::Data).await),
            _ => self.inner.pool.first_reachable(known, Purpose::Data).await,
        };
        match result {
            Some(Ok(connection)) => Ok(connection),
            Some(Err(error))
                if self.inner.config.keeps_metadata()
                    || error.kind() == ErrorKind::Authentication =>
            {
                Err(error)
            }
            _ => self.bootstrap_connection().await,
        }
    }

    async fn bootstrap_connection(&self) -> Result<Connection, Error> {
        let addresses = target::bootstrap_addresses(&self.inner.config, &self.inner.pool).await?;
        if !self.inner.config.bootstrap_resolve_timeout.is_zero() {
            self.check_resolve_timeout(&addresses).await?;
        }
        let peers = addresses.into_iter().map(Peer::bootstrap).collect();
        let result = self.inner.pool.first_reachable(peers, Purpose::Data).await;
        result.unwrap_or(Err(Error::Closed))
    }

    /// Fails if no bootstrap host name has resolved for `bootstrap.resolve.timeout.ms` (KIP-909).
    async fn check_resolve_timeout(&self, addresses: &[String]) -> Result<(), Error> {
        let mut last = io::Error::new(
            io::ErrorKind::NotFound,
            "the host names did not resolve to any address",
        );
        for address in addresses {
            match self.inner.pool.resolve(address).await {
                Ok(found) if found.is_empty() => {}
                Ok(_) => {
                    *self.inner.unresolved_since.lock() = None;
                    return Ok(());
                }
                Err(error) => last = error,
            }
        }
        let since = *self.inner.unresolved_since.lock().get_or_insert_with(Instant::now);
        if since.elapsed() < self.inner.config.bootstrap_resolve_timeout {
            return Ok(());
        }
        Err(Error::Resolve { addresses: addresses.join(", "), source: Arc::new(last) })
    }
}
