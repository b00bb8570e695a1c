//! Opens connections, sends requests and awaits their responses.
//!
//! The caller encodes a request and adds it to a queue of up to [`REQUESTS_QUEUED_MAX`] entries,
//! from which the task that owns the socket writes it. Peers respond in order, so a request timeout
//! closes the connection: no later response could arrive either. All in-flight requests then fail
//! with the first error.

use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::api::Request;
use ottla_wire::codec::{Chunk, EncodeError, Message, Writer};
use ottla_wire::header::encode_request_header;
use ottla_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::{ApiKey, ErrorCode};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;

use crate::dial::{Dialer, Network, Stream};
use crate::error::Error;
use crate::exchange::{QueuedRequest, ReplyTo, SocketTask};
use crate::options::{ConnectionOptions, ExpectedPeer};
use crate::response::{InFlightRequest, PendingResponse, RawResponse};
use crate::security::{Reauthenticator, authenticate, encrypt};
use crate::versions::{self, VersionRanges, newest_version};

/// A boxed future. It is compiled once in this crate instead of once per request type in every
/// crate that awaits it.
pub(crate) type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// A type-erased request.
trait Body: Sync {
    fn encode_body(&self, writer: &mut Writer, version: i16) -> Result<(), EncodeError>;
}

impl<M: Message> Body for M {
    fn encode_body(&self, writer: &mut Writer, version: i16) -> Result<(), EncodeError> {
        self.encode(writer, version)
    }
}

/// Maximum number of requests waiting to be written on a connection.
pub const REQUESTS_QUEUED_MAX: usize = 128;

/// An open connection; clones share it. It closes when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    requests: mpsc::Sender<QueuedRequest>,
    pub(crate) shared: Arc<Shared>,
    api_versions: Arc<ApiVersionsResponse>,
    ranges: Arc<VersionRanges>,
    /// Whether this handle sends authentication requests, for which all other requests wait.
    is_for_authentication: bool,
}

/// State that the task and the connection's users share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) address: String,
    client_id: String,
    next_correlation_id: AtomicI32,
    pub(crate) in_flight: AtomicUsize,
    /// When the most recently received throttle time ends.
    pub(crate) throttled_until: Mutex<Option<Instant>>,
    /// The sum of all throttle times received.
    pub(crate) throttled_for: Mutex<Duration>,
    /// Set if the SASL session has a limited lifetime.
    renewal: OnceLock<Reauthenticator>,
    close_reason: OnceLock<Error>,
    pub(crate) close: Notify,
}

impl Shared {
    /// Records why the connection closed. Only the first reason is kept, because later errors are
    /// its consequences.
    pub(crate) fn close_with(&self, reason: Error) {
        let _ = self.close_reason.set(reason);
    }

    pub(crate) fn reason(&self) -> Error {
        self.close_reason
            .get()
            .cloned()
            .unwrap_or(Error::Disconnected { address: self.address.clone(), detail: String::new() })
    }
}

impl Connection {
    /// Connects to `address` (`host:port`) and negotiates versions, trying every address that the
    /// host name resolves to.
    ///
    /// Callers that reconnect after a failure should keep a [`Dialer`] instead, which resumes with
    /// the next address.
    pub async fn open(
        network: &dyn Network,
        address: &str,
        options: &ConnectionOptions,
    ) -> Result<Connection, Error> {
        let mut dialer = Dialer::new(address);
        loop {
            match dialer.open(network, options).await {
                Err(Error::ConnectTimeout { .. }) if dialer.has_untried() => {}
                result => return result,
            }
        }
    }

    /// Sets up a connection on an open stream: performs TLS and SASL as configured, and negotiates
    /// versions. The future is boxed here, so that only this crate compiles TLS and the login.
    pub(crate) fn from_stream<'a>(
        stream: Stream,
        address: &'a str,
        options: &'a ConnectionOptions,
    ) -> BoxedFuture<'a, Connection> {
        Box::pin(Connection::set_up(stream, address, options))
    }

    async fn set_up(
        stream: Stream,
        address: &str,
        options: &ConnectionOptions,
    ) -> Result<Connection, Error> {
        let stream = match &options.security.tls {
            Some(tls) => encrypt(tls, address, stream, options).await?,
            None => stream,
        };
        let mut connection = Connection::spawn(stream, address, options);
        let timeout = options.request_timeout;
        let expected = options.expected_peer.as_ref();
        let Some(login) = &options.security.login else {
            connection.negotiate(expected, timeout).await?;
            return Ok(connection);
        };
        connection.negotiate(None, timeout).await?;
        let lifetime = authenticate(&connection, &options.security, login, timeout).await?;
        // Peers check the expected identity only after authentication.
        if expected.is_some() {
            connection.negotiate(expected, timeout).await?;
        }
        if let Some(lifetime) = lifetime {
            let security = options.security.clone();
            let login = Arc::clone(login);
            let renewal = Reauthenticator::new(security, login, timeout, lifetime);
            let _ = connection.shared.renewal.set(renewal);
        }
        Ok(connection)
    }

    /// Starts the task that owns `stream`.
    fn spawn(stream: Stream, address: &str, options: &ConnectionOptions) -> Connection {
        let shared = Arc::new(Shared {
            address: address.to_owned(),
            client_id: options.client_id.clone(),
            next_correlation_id: AtomicI32::new(0),
            in_flight: AtomicUsize::new(0),
            throttled_until: Mutex::new(None),
            throttled_for: Mutex::default(),
            renewal: OnceLock::new(),
            close_reason: OnceLock::new(),
            close: Notify::new(),
        });
        let (requests, queued) = mpsc::channel(REQUESTS_QUEUED_MAX);
        tokio::spawn(SocketTask::new(stream, queued, Arc::clone(&shared), options).run());
        Connection {
            requests,
            shared,
            api_versions: Arc::default(),
            ranges: Arc::default(),
            is_for_authentication: false,
        }
    }

    /// Returns a handle to this connection for sending authentication requests.
    pub(crate) fn for_authentication(&self) -> Self {
        Self { is_for_authentication: true, ..self.clone() }
    }

    /// Returns the peer's `host:port`.
    pub fn address(&self) -> &str {
        &self.shared.address
    }

    /// Returns the peer's ApiVersions response, with its version ranges and features.
    pub fn api_versions(&self) -> &ApiVersionsResponse {
        &self.api_versions
    }

    /// Returns the highest version of `R` in `requested` that both sides support. Fails with
    /// `Error::UnsupportedVersion` if there is none.
    pub fn newest_version<R: Request>(
        &self,
        requested: &RangeInclusive<i16>,
    ) -> Result<i16, Error> {
        newest_version::<R>(&self.ranges, self.address(), requested)
    }

    /// Returns whether the connection is closed.
    pub fn is_closed(&self) -> bool {
        self.shared.close_reason.get().is_some() || self.requests.is_closed()
    }

    /// Returns the number of requests awaiting a response.
    pub fn in_flight(&self) -> usize {
        self.shared.in_flight.load(Ordering::Relaxed)
    }

    /// Returns whether the peer is throttling this connection. New requests wait until the throttle
    /// time has passed.
    pub fn is_throttled(&self) -> bool {
        self.shared.throttled_until.lock().is_some_and(|until| until > Instant::now())
    }

    /// Closes the connection. In-flight requests fail with [`Error::Closed`] and `reason`.
    pub fn close(&self, reason: impl std::error::Error + Send + Sync + 'static) {
        self.close_with(Error::Closed { reason: Arc::new(reason) });
    }

    pub(crate) fn close_with(&self, reason: Error) {
        self.shared.close_with(reason);
        self.shared.close.notify_one();
    }

    /// Sends a request using `version` and waits up to `timeout` for the response.
    pub async fn call<R: Request>(
        &self,
        request: &R,
        version: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        self.exchange(R::API_KEY, version, request, timeout).await?.decode()
    }

    /// Queues a request using `version`, after waiting out any throttle time (KIP-219). Requests
    /// are written in the order in which these calls return.
    pub async fn start<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<PendingResponse<R::Response>, Error> {
        let in_flight = self.queue_with_response(R::API_KEY, version, request).await?;
        Ok(PendingResponse { in_flight, decode: RawResponse::decode::<R::Response> })
    }

    /// Sends a request that gets no response (Produce with `acks=0`), and returns once it has been
    /// written.
    pub async fn start_unanswered<R: Request>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<(), Error> {
        let (sender, receiver) = oneshot::channel();
        self.queue(R::API_KEY, version, request, ReplyTo::Written(sender)).await?;
        receiver.await.map_err(|_| self.shared.reason())
    }

    fn exchange<'a>(
        &'a self,
        api: ApiKey,
        version: i16,
        body: &'a dyn Body,
        timeout: Duration,
    ) -> BoxedFuture<'a, RawResponse> {
        Box::pin(async move {
            self.queue_with_response(api, version, body).await?.response(timeout).await
        })
    }

    fn queue_with_response<'a>(
        &'a self,
        api: ApiKey,
        version: i16,
        body: &'a dyn Body,
    ) -> BoxedFuture<'a, InFlightRequest> {
        Box::pin(async move {
            let (sender, receiver) = oneshot::channel();
            self.queue(api, version, body, ReplyTo::Response(sender)).await?;
            let throttled_before = *self.shared.throttled_for.lock();
            let connection = self.clone();
            Ok(InFlightRequest { api, version, receiver, connection, throttled_before })
        })
    }

    async fn queue(
        &self,
        api: ApiKey,
        version: i16,
        body: &dyn Body,
        reply_to: ReplyTo,
    ) -> Result<(), Error> {
        self.wait_for_throttle().await;
        let _guard = match self.shared.renewal.get().filter(|_| !self.is_for_authentication) {
            Some(renewal) => Some(renewal.acquire(self).await?),
            None => None,
        };
        // Count the request only after reserving a slot, so that a canceled caller does not leak
        // the count.
        let room = self.requests.reserve().await.map_err(|_| self.shared.reason())?;
        let correlation_id = self.shared.next_correlation_id.fetch_add(1, Ordering::Relaxed);
        let chunks = encode(&self.shared.client_id, correlation_id, api, version, body)?;
        self.shared.in_flight.fetch_add(1, Ordering::Relaxed);
        room.send(QueuedRequest { correlation_id, chunks, reply_to });
        Ok(())
    }

    async fn wait_for_throttle(&self) {
        loop {
            let throttled_until = *self.shared.throttled_until.lock();
            let Some(until) = throttled_until.filter(|until| *until > Instant::now()) else {
                return;
            };
            tokio::select! {
                () = tokio::time::sleep_until(until) => {}
                () = self.requests.closed() => return,
            }
        }
    }

    async fn negotiate(
        &mut self,
        expected: Option<&ExpectedPeer>,
        timeout: Duration,
    ) -> Result<(), Error> {
        let request = versions::request(expected);
        let mut version = *<ApiVersionsRequest as Message>::VERSIONS.end();
        loop {
            let response = self.call(&request, version, timeout).await?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => {
                    self.ranges = Arc::new(versions::ranges(&response));
                    self.api_versions = Arc::new(response);
                    return Ok(());
                }
                ErrorCode::UnsupportedVersion if version > 0 => {
                    version = versions::fallback(&response, version);
                }
                code => return Err(Error::Refused { code }),
            }
        }
    }
}

fn encode(
    client_id: &str,
    correlation_id: i32,
    api: ApiKey,
    version: i16,
    body: &dyn Body,
) -> Result<Vec<Bytes>, Error> {
    let mut writer = Writer::chunked();
    let frame = writer.start_frame();
    encode_request_header(&mut writer, api, version, correlation_id, Some(client_id))
        .and_then(|()| body.encode_body(&mut writer, version))
        .and_then(|()| writer.end_frame(frame))
        .map_err(|error| Error::Inexpressible {
            api: api.name(),
            version,
            detail: error.to_string(),
        })?;
    let pieces = writer.into_chunks().into_iter().filter_map(|chunk| match chunk {
        Chunk::Bytes(bytes) => Some(bytes),
        // Slots are placeholders for records in files, and occur only in fetch responses.
        Chunk::Slot { .. } => None,
    });
    Ok(pieces.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn request_fails_if_the_peer_disconnects_while_it_is_being_encoded() {
        let (local, peer) = tokio::io::duplex(64);
        let (incoming, outgoing) = tokio::io::split(local);
        let stream = Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) };
        let connection = Connection::spawn(stream, "peer:9092", &ConnectionOptions::default());
        let permit = connection.requests.reserve().await.expect("the connection is open");
        drop(peer);
        connection.requests.closed().await;

        let (sender, receiver) = oneshot::channel();
        let reply_to = ReplyTo::Response(sender);
        permit.send(QueuedRequest { correlation_id: 0, chunks: Vec::new(), reply_to });
        let response = tokio::time::timeout(Duration::from_secs(1), receiver).await;
        assert!(response.expect("the request fails without a timeout").is_err());
    }
}
