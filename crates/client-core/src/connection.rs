//! Client connections, which are configured by [`ClientConfig`] and return the client's [`Error`]
//! type.
//!
//! This is a wrapper around `ottla-connection`, which servers use as well.

mod versions;

pub use ottla_connection::{Connecting, REQUESTS_QUEUED_MAX, Resolving, Stream, Tcp};
pub use versions::{BrokerVersions, Finalized, Supported};

use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{ConnectionOptions, Dialer, PendingResponse};
use ottla_wire::ApiKey;
use ottla_wire::api::Request;

use crate::cluster::BrokerWatch;
use crate::config::ClientConfig;
use crate::error::Error;
use crate::metrics::{RequestMeter, RequestTimer};

/// The transport used to reach brokers: TCP or a simulation.
pub trait Network: Send + Sync {
    /// Connects to `host:port`. The caller enforces the timeout.
    fn connect<'a>(&'a self, address: &'a str, config: &'a ClientConfig) -> Connecting<'a>;

    /// Resolves `host:port` to addresses, in the order in which to try them. Each address is passed
    /// to [`connect`](Self::connect) separately. The default implementation returns `address`
    /// unchanged.
    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        Box::pin(std::future::ready(Ok(vec![address.to_owned()])))
    }

    /// Like [`resolve`](Self::resolve), but returns canonical host names where they are known. TLS
    /// and Kerberos then verify those names.
    fn resolve_canonical<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        self.resolve(address)
    }
}

impl Network for Tcp {
    fn connect<'a>(&'a self, address: &'a str, config: &'a ClientConfig) -> Connecting<'a> {
        Box::pin(async move {
            ottla_connection::Network::connect(self, address, &options(config)).await
        })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        ottla_connection::Network::resolve(self, address)
    }

    fn resolve_canonical<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        Box::pin(Tcp::canonical_addresses(address))
    }
}

/// Adapts a client's network and configuration to `ottla_connection::Network`.
struct ConfiguredNetwork<'a> {
    network: &'a dyn Network,
    config: &'a ClientConfig,
}

impl ottla_connection::Network for ConfiguredNetwork<'_> {
    fn connect<'a>(&'a self, address: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        self.network.connect(address, self.config)
    }

    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        self.network.resolve(address)
    }
}

/// Derives the connection options from a client configuration.
pub(crate) fn options(config: &ClientConfig) -> ConnectionOptions {
    ConnectionOptions {
        client_id: config.client_id.clone(),
        security: config.security.clone(),
        connect_timeout: config.connect_timeout,
        request_timeout: config.request_timeout,
        idle_timeout: config.idle_timeout,
        // -1 selects the operating system's default size.
        send_buffer_bytes: u32::try_from(config.send_buffer).ok(),
        receive_buffer_bytes: u32::try_from(config.receive_buffer).ok(),
        ..ConnectionOptions::default()
    }
}

/// An open connection to one broker; clones share it. It closes when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    inner: ottla_connection::Connection,
    versions: Arc<BrokerVersions>,
    /// Set for a client that pushes its metrics.
    meter: Option<Arc<RequestMeter>>,
    /// Set for a connection to a broker of a known cluster.
    watch: Option<BrokerWatch>,
}

impl Connection {
    /// Connects to `address` (`host:port`) and negotiates versions.
    pub async fn open(
        network: &dyn Network,
        address: &str,
        config: &ClientConfig,
    ) -> Result<Connection, Error> {
        let network = ConfiguredNetwork { network, config };
        let opened = ottla_connection::Connection::open(&network, address, &options(config)).await;
        Ok(opened?.into())
    }

    /// Connects to the next address of `dialer` and negotiates versions.
    pub(crate) async fn dial(
        dialer: &mut Dialer,
        network: &dyn Network,
        config: &ClientConfig,
        options: &ConnectionOptions,
    ) -> Result<Connection, Error> {
        let network = ConfiguredNetwork { network, config };
        Ok(dialer.open(&network, options).await?.into())
    }

    pub(crate) fn with_meter(self, meter: RequestMeter) -> Self {
        Self { meter: Some(Arc::new(meter)), ..self }
    }

    pub(crate) fn with_watch(self, watch: Option<BrokerWatch>) -> Self {
        Self { watch, ..self }
    }

    /// Returns the broker's `host:port`.
    pub fn address(&self) -> &str {
        self.inner.address()
    }

    /// Returns the APIs and features that the broker supports.
    pub fn versions(&self) -> &BrokerVersions {
        &self.versions
    }

    /// Returns whether the connection is closed.
    pub fn is_closed(&self) -> bool {
        self.inner.is_closed()
    }

    /// Returns the number of requests awaiting a response.
    pub fn in_flight(&self) -> usize {
        self.inner.in_flight()
    }

    /// Returns true while the broker throttles this connection.
    pub(crate) fn is_throttled(&self) -> bool {
        self.inner.is_throttled()
    }

    /// Closes the connection. In-flight requests fail with `reason`.
    pub fn close(&self, reason: Error) {
        self.inner.close(reason);
    }

    /// Sends a request using `version` and waits up to `timeout` for the response.
    pub async fn call<R: Request>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let timer = self.timer(R::API_KEY);
        let response = self.unless_removed(self.inner.call(request, version, timeout)).await?;
        timer.into_iter().for_each(RequestTimer::finish);
        Ok(response)
    }

    /// Queues a request using `version`. Requests are written in the order in which these calls
    /// return.
    pub async fn start<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<Pending<R::Response>, Error> {
        let response = self.unless_removed(self.inner.start(request, version)).await?;
        Ok(Pending { response, timer: self.timer(R::API_KEY), connection: self.clone() })
    }

    /// Sends a request that gets no response (Produce with `acks=0`), and returns once it has been
    /// written. There is no timeout, because a broker throttles such requests by not reading them.
    pub async fn send_without_response<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<(), Error> {
        self.timer(R::API_KEY);
        self.unless_removed(self.inner.start_unanswered(request, version)).await
    }

    /// Awaits `operation`. If the cluster removes the broker first, closes the connection instead.
    async fn unless_removed<T>(
        &self,
        operation: impl Future<Output = Result<T, ottla_connection::Error>>,
    ) -> Result<T, Error> {
        let Some(watch) = &self.watch else { return Ok(operation.await?) };
        tokio::select! {
            biased;
            result = operation => Ok(result?),
            error = watch.removal(self.address()) => {
                self.close(error.clone());
                Err(error)
            }
        }
    }

    /// Counts a request and starts timing it, if a broker subscribes to metrics.
    fn timer(&self, api: ApiKey) -> Option<RequestTimer> {
        self.meter.as_ref()?.start_timer(api)
    }
}

impl From<ottla_connection::Connection> for Connection {
    fn from(inner: ottla_connection::Connection) -> Self {
        let versions = Arc::new(BrokerVersions::from(inner.api_versions()));
        Self { inner, versions, meter: None, watch: None }
    }
}

/// The pending response to a queued request.
#[derive(Debug)]
pub struct Pending<T> {
    response: PendingResponse<T>,
    timer: Option<RequestTimer>,
    connection: Connection,
}

impl<T> Pending<T> {
    /// Waits for the response. Closes the connection if `timeout` expires.
    pub async fn response(self, timeout: Duration) -> Result<T, Error> {
        let response = self.connection.unless_removed(self.response.response(timeout)).await?;
        self.timer.into_iter().for_each(RequestTimer::finish);
        Ok(response)
    }
}
