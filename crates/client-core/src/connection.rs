//! Connections as clients see them: configured by [`ClientConfig`], failing with the client's [`Error`].
//!
//! The connection itself is `ottla-connection`, which servers use as well.
//!
//! # Layout
//! - `versions`: APIs and features of a broker

mod versions;

pub use ottla_connection::{Connecting, REQUESTS_QUEUED_MAX, Resolving, Stream, Tcp};
pub use versions::{BrokerVersions, Finalized, Supported};

use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{ConnectionOptions, Dialer, PendingResponse};
use ottla_wire::ApiKey;
use ottla_wire::api::Request;

use crate::config::ClientConfig;
use crate::error::Error;
use crate::metrics::{RequestMeter, Timing};

/// The way to brokers: TCP, or a simulation.
pub trait Network: Send + Sync {
    /// Connects to `host:port`; the caller sets the time limit.
    fn connect<'a>(&'a self, address: &'a str, config: &'a ClientConfig) -> Connecting<'a>;

    /// Looks up the addresses of `host:port`, in the order in which to try them. Each is passed to
    /// [`connect`](Self::connect) on its own. Without names to look up it is the address itself.
    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        Box::pin(std::future::ready(Ok(vec![address.to_owned()])))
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
}

/// A client's network with its configuration, in the shape that a connection wants.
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

/// The settings of a connection that a client's configuration names.
pub(crate) fn options(config: &ClientConfig) -> ConnectionOptions {
    ConnectionOptions {
        client_id: config.client_id.clone(),
        security: config.security.clone(),
        connect_timeout: config.connect_timeout,
        request_timeout: config.request_timeout,
        idle_timeout: config.idle_timeout,
        // -1 leaves the size to the operating system.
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

    pub(crate) fn measured_by(self, meter: RequestMeter) -> Self {
        Self { meter: Some(Arc::new(meter)), ..self }
    }

    /// `host:port` of the broker.
    pub fn address(&self) -> &str {
        self.inner.address()
    }

    /// APIs and features of the broker.
    pub fn versions(&self) -> &BrokerVersions {
        &self.versions
    }

    /// Returns true once the connection has ended.
    pub fn is_closed(&self) -> bool {
        self.inner.is_closed()
    }

    /// Number of requests without a response yet.
    pub fn in_flight(&self) -> usize {
        self.inner.in_flight()
    }

    /// Returns true while the broker throttles this connection.
    pub(crate) fn is_throttled(&self) -> bool {
        self.inner.is_throttled()
    }

    /// Ends the connection; requests without a response fail with `reason`.
    pub fn close(&self, reason: Error) {
        self.inner.close(reason);
    }

    /// Sends a request in `version` and awaits its response.
    pub async fn call<R: Request>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let timing = self.timing(R::API_KEY);
        let response = self.inner.call(request, version, timeout).await?;
        timing.into_iter().for_each(Timing::answered);
        Ok(response)
    }

    /// Queues a request in `version`; requests are written in the order in which these calls return.
    pub async fn start<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<Pending<R::Response>, Error> {
        let response = self.inner.start(request, version).await?;
        Ok(Pending { response, timing: self.timing(R::API_KEY) })
    }

    /// Writes a request that gets no response (Produce with `acks=0`); returns once it was written.
    pub async fn start_unanswered<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<(), Error> {
        self.timing(R::API_KEY);
        Ok(self.inner.start_unanswered(request, version).await?)
    }

    /// Counts a request, and begins to time it, while a broker asks for metrics.
    fn timing(&self, api: ApiKey) -> Option<Timing> {
        self.meter.as_ref()?.begin(api)
    }
}

impl From<ottla_connection::Connection> for Connection {
    fn from(inner: ottla_connection::Connection) -> Self {
        let versions = Arc::new(BrokerVersions::from(inner.api_versions()));
        Self { inner, versions, meter: None }
    }
}

/// The response to a request that was queued.
#[derive(Debug)]
pub struct Pending<T> {
    response: PendingResponse<T>,
    timing: Option<Timing>,
}

impl<T> Pending<T> {
    /// Awaits the response. If it does not come in time, the connection ends.
    pub async fn answer(self, timeout: Duration) -> Result<T, Error> {
        let response = self.response.response(timeout).await?;
        self.timing.into_iter().for_each(Timing::answered);
        Ok(response)
    }
}
