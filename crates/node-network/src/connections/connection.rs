//! Serves one connection: reads frames, passes them to the broker one at a time, and writes the
//! responses in order.
//!
//! All complete frames from a read are handled first, and their responses are sent in a single
//! write. If a request has to wait, the preceding responses are written first. While produce
//! requests wait for a disk or for replicas, further produce requests are accepted. Other requests
//! are held back, because they may depend on the pending results.
//!
//! An idle connection holds no buffers. A task is as large as its largest state, so every future
//! except the wait for the next request is boxed.

use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use ottla_broker::metrics::requests::Phase;
use ottla_broker::{Broker, Completion, Connection};
use ottla_security::sasl::Claim;
use ottla_time::MonotonicTime;
use ottla_wire::ApiKey;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::budget::{MemoryBudget, Reservation};
use super::halves::{Incoming, Outgoing};
use super::hung::HungConnections;
use super::pipeline::Pipeline;
use super::read_buffer::{READ_BYTES, ReadBuffer, ReadEvent, ReadSize, poll_once};
use super::sasl::SaslAuthenticator;
use super::secured::{AuthenticatedConnection, Channel};
use super::socket::Socket;
use super::write_buffer::WriteBuffer;

/// Responses are written once they reach this size, even while more requests wait to be handled.
const WRITE_BUFFER_BYTES: usize = 256 * 1024;

/// How long a connection may run request handlers before it yields. Tokio's own budget counts
/// socket operations, which would let a busy producer hold a thread for a hundred requests.
const TIME_SLICE: Duration = Duration::from_micros(500);

/// The only API whose requests keep their memory reservation while their handler waits, because
/// they hold records.
const PRODUCE: [u8; 2] = ApiKey::Produce.number().to_be_bytes();

/// APIs whose requests can be dropped at shutdown. Records acquired by a share fetch are released
/// when the connection closes.
const FETCHES: [[u8; 2]; 2] =
    [ApiKey::Fetch.number().to_be_bytes(), ApiKey::ShareFetch.number().to_be_bytes()];

/// Limits and the stop signal, shared by all connections on a listener.
#[derive(Debug)]
pub(super) struct ConnectionLimits {
    pub request_bytes_max: usize,
    pub idle_timeout: Duration,
    /// The first file descriptor reserved for logs.
    pub first_reserved: u64,
    pub produce_budget: MemoryBudget,
    pub other_budget: MemoryBudget,
    /// Becomes true at shutdown. Connections then finish their in-flight requests.
    pub stopping: watch::Receiver<bool>,
    pub hung: HungConnections,
}

impl ConnectionLimits {
    /// Returns the request size limit for authenticated clients.
    pub(super) fn request_limit(&self) -> RequestLimit {
        RequestLimit { key: "socket.request.max.bytes", bytes_max: self.request_bytes_max }
    }
}

/// A maximum request size and the setting that controls it.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestLimit {
    pub key: &'static str,
    pub bytes_max: usize,
}

/// Why a connection closed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CloseReason {
    /// The peer or an injected fault closed the connection, the client's credential was deleted, or
    /// the node is shutting down.
    Closed,
    Idle,
    /// The SASL session expired without reauthentication.
    Expired,
    /// The peer sent something other than a valid request.
    InvalidRequest(String),
    /// The TLS handshake or SASL authentication failed.
    Unauthenticated {
        is_reauthentication: bool,
        reason: String,
        claim: Option<Box<Claim>>,
    },
    Failed(String),
}

/// Interrupts the work on a connection.
#[derive(Debug)]
pub(super) enum Disconnect {
    Close(CloseReason),
    Failed(io::Error),
}

impl From<io::Error> for Disconnect {
    fn from(error: io::Error) -> Disconnect {
        Disconnect::Failed(error)
    }
}

/// Serves a plaintext connection until it closes.
pub(super) async fn serve(
    mut stream: Socket,
    broker: Arc<Broker>,
    connection: Arc<Connection>,
    limits: Arc<ConnectionLimits>,
) -> CloseReason {
    let _connected = ConnectionGuard { broker: &broker, id: connection.id };
    let read_buffer = ReadBuffer::new(limits.idle_timeout, limits.stopping.clone());
    let watched = limits.hung.watch(connection.id, stream.handle());
    let (reader, writer) = stream.split();
    let mut handler =
        ConnectionHandler::new(reader, writer, &broker, &connection, read_buffer, &limits, None);
    watched.run(pin!(handler.serve())).await
}

/// Serves a connection that uses TLS, SASL or both until it closes.
pub(super) async fn serve_secured(
    opened: AuthenticatedConnection,
    broker: Arc<Broker>,
    limits: Arc<ConnectionLimits>,
) -> CloseReason {
    let AuthenticatedConnection { channel, read_buffer, connection, sasl } = opened;
    let _connected = ConnectionGuard { broker: &broker, id: connection.id };

    match channel {
        Channel::Plain(mut stream) => {
            let watched = limits.hung.watch(connection.id, stream.handle());
            let (reader, writer) = stream.split();
            let mut handler = ConnectionHandler::new(
                reader,
                writer,
                &broker,
                &connection,
                read_buffer,
                &limits,
                sasl,
            );
            watched.run(pin!(handler.serve())).await
        }
        Channel::Tls(mut stream) => {
            let watched = limits.hung.watch(connection.id, stream.handle());
            let (reader, writer) = stream.split();
            let mut handler = ConnectionHandler::new(
                reader,
                writer,
                &broker,
                &connection,
                read_buffer,
                &limits,
                sasl,
            );
            watched.run(pin!(handler.serve())).await
        }
    }
}

/// Maps an I/O error to a close reason.
pub(super) fn close_reason(error: &io::Error) -> CloseReason {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::UnexpectedEof => CloseReason::Closed,
        // The peer did not read any response within the idle timeout.
        io::ErrorKind::TimedOut => CloseReason::Idle,
        _ => CloseReason::Failed(error.to_string()),
    }
}

/// Notifies the broker when a connection closes, even after a panic.
struct ConnectionGuard<'a> {
    broker: &'a Broker,
    id: u64,
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        self.broker.disconnected(self.id);
        self.broker.client_metrics.disconnected(self.id);
    }
}

/// An open connection.
struct ConnectionHandler<'a, I, O> {
    reader: I,
    broker: &'a Broker,
    connection: &'a Arc<Connection>,
    read_buffer: ReadBuffer,
    pipeline: Pipeline<'a, O>,
    limits: &'a ConnectionLimits,
    /// The client's SASL session, if the listener requires one.
    sasl: Option<Box<SaslAuthenticator>>,
    /// The part of [`TIME_SLICE`] that has been used.
    busy_time: Duration,
}

impl<'a, I: Incoming, O: Outgoing> ConnectionHandler<'a, I, O> {
    fn new(
        reader: I,
        writer: O,
        broker: &'a Broker,
        connection: &'a Arc<Connection>,
        read_buffer: ReadBuffer,
        limits: &'a ConnectionLimits,
        sasl: Option<Box<SaslAuthenticator>>,
    ) -> Self {
        let write_buffer = WriteBuffer::new(limits.idle_timeout);
        let pipeline = Pipeline::new(broker, writer, write_buffer);
        Self {
            reader,
            broker,
            connection,
            read_buffer,
            pipeline,
            limits,
            sasl,
            busy_time: Duration::ZERO,
        }
    }

    /// Serves the connection until it ends.
    async fn serve(&mut self) -> CloseReason {
        let error = match self.run().await {
            Disconnect::Failed(error) => error,
            Disconnect::Close(end) => match Box::pin(self.pipeline.finish()).await {
                Ok(()) => return end,
                Err(error) => error,
            },
        };
        close_reason(&error)
    }

    async fn run(&mut self) -> Disconnect {
        loop {
            if let Err(disconnect) = Box::pin(self.handle_requests()).await {
                return disconnect;
            }
            if let Err(disconnect) = self.read().await {
                return disconnect;
            }
        }
    }

    /// Handles every request that has arrived.
    async fn handle_requests(&mut self) -> Result<(), Disconnect> {
        let arrived_at = self.broker.monotonic_time();
        while let Some(length) = self.read_buffer.frame_length() {
            self.wait_until_unmuted().await?;
            self.handle_request(length, arrived_at).await?;
            if self.busy_time >= TIME_SLICE {
                self.busy_time = Duration::ZERO;
                self.pipeline.write().await?;
                tokio::task::yield_now().await;
            } else if self.pipeline.len() >= WRITE_BUFFER_BYTES {
                self.pipeline.write().await?;
            }
        }
        self.pipeline.write().await?;
        let is_revoked = self.sasl.as_ref().is_some_and(|sasl| sasl.is_revoked());
        if is_revoked || *self.limits.stopping.borrow() {
            return Err(Disconnect::Close(CloseReason::Closed));
        }
        self.wait_until_unmuted().await
    }

    /// Waits while the client is throttled (KIP-219). Responses are written before and during the
    /// wait.
    async fn wait_until_unmuted(&mut self) -> Result<(), Disconnect> {
        while let Some(left) = self.connection.mute.remaining(|| self.broker.monotonic_time()) {
            self.wait_muted(left).await?;
        }
        Ok(())
    }

    async fn wait_muted(&mut self, left: Duration) -> Result<(), Disconnect> {
        self.pipeline.write().await?;
        let mut stopping = self.limits.stopping.clone();
        let stopped = async {
            let _ = stopping.wait_for(|stopping| *stopping).await;
        };
        let waiting = pin!(timeout(left, stopped));
        if self.pipeline.write_while(waiting).await?.is_ok() {
            return Err(Disconnect::Close(CloseReason::Closed));
        }
        self.read_buffer.reset_idle(Instant::now());
        Ok(())
    }

    async fn read(&mut self) -> Result<(), Disconnect> {
        loop {
            let next = if self.pipeline.is_drained() {
                self.read_buffer.read(&mut self.reader).await?
            } else {
                let reader = pin!(self.read_buffer.read(&mut self.reader));
                Box::pin(self.pipeline.write_while(reader)).await??
            };
            let last_sent_at = self.pipeline.take_last_sent_at();
            match next {
                ReadEvent::Bytes => return Ok(()),
                // A client waiting for a response is not idle.
                ReadEvent::Idle if !self.pipeline.is_drained() => {
                    self.read_buffer.reset_idle(Instant::now())
                }
                ReadEvent::Idle if let Some(at) = last_sent_at => self.read_buffer.reset_idle(at),
                next => return Err(incomplete_request(next, 0)),
            }
        }
    }

    /// Handles the request at the front of the inbox.
    async fn handle_request(
        &mut self,
        length: i32,
        arrived_at: MonotonicTime,
    ) -> Result<(), Disconnect> {
        let length = match usize::try_from(length) {
            Ok(length) if length <= self.limits.request_bytes_max => length,
            _ => return Err(oversized(length, self.limits.request_limit())),
        };
        let reservation = self.fill(length).await?;
        let frame = self.read_buffer.take(length);
        let api = frame.first_chunk().copied();
        let number = api.map_or(-1, i16::from_be_bytes);
        if self.sasl.as_ref().is_some_and(|sasl| sasl.intercepts(number)) {
            return Box::pin(self.reauthenticate(frame)).await;
        }
        // Requests that are read ahead have no reservation, so they could exceed a memory limit.
        let read_size = match api {
            Some(PRODUCE) if self.limits.produce_budget.is_unlimited() => {
                ReadSize::for_requests(length)
            }
            _ => ReadSize::Normal,
        };
        self.read_buffer.set_read_size(read_size);
        if !self.pipeline.is_drained() {
            self.wait_for_turn(api).await?;
        }
        let started_at = self.broker.monotonic_time();
        self.broker.requests.add(number, Phase::Queue, started_at.duration_since(arrived_at));
        let renewed = self.sasl.as_ref().map(|sasl| Arc::clone(sasl.connection()));
        let connection = renewed.as_ref().unwrap_or(self.connection);
        let mut handling = pin!(self.broker.handle(connection, frame));
        if let Poll::Ready(completion) = poll_once(handling.as_mut()).await {
            let now = self.broker.monotonic_time();
            self.busy_time += now.duration_since(started_at);
            return self.pipeline.add(number, length, completion, now);
        }
        let completion = self.await_handler(number.to_be_bytes(), reservation, handling).await?;
        self.pipeline.add(number, length, completion, self.broker.monotonic_time())
    }

    /// Waits until the earlier requests allow a request of this API to be handled.
    async fn wait_for_turn(&mut self, api: Option<[u8; 2]>) -> Result<(), Disconnect> {
        match api {
            Some(PRODUCE) => self.pipeline.wait_for_capacity().await,
            _ => self.pipeline.drain().await,
        }
    }

    /// Handles a reauthentication request after all earlier requests have completed.
    async fn reauthenticate(&mut self, frame: Bytes) -> Result<(), Disconnect> {
        self.pipeline.drain().await?;
        self.pipeline.write().await?;
        let Some(sasl) = &mut self.sasl else { return Ok(()) };
        sasl.serve(&frame, self.pipeline.stream(), self.limits.idle_timeout).await
    }

    /// Waits until a request of this length has arrived, and reserves memory for it.
    async fn fill(&mut self, length: usize) -> Result<Option<Reservation>, Disconnect> {
        // Requests that fit in the read buffer are not counted, so large requests never block small
        // ones. Memory for a large request is reserved once its first bytes have arrived.
        let prefix_bytes = (4 + length).min(READ_BYTES);
        self.wait_for_bytes(prefix_bytes, length, None).await?;
        if 4 + length <= READ_BYTES {
            return Ok(None);
        }
        let api = self.read_buffer.frame_api();
        let budget = match api {
            Some(PRODUCE) => &self.limits.produce_budget,
            _ => &self.limits.other_budget,
        };
        if budget.is_unlimited() {
            self.wait_for_bytes(4 + length, length, None).await?;
            return Ok(None);
        }
        let budget = budget.clone();
        // Neither the followers nor a client that does not read may keep the memory reserved.
        self.wait_for_turn(api).await?;
        self.pipeline.write().await?;
        let reservation = self.pipeline.write_while(pin!(budget.reserve(length))).await?;
        self.wait_for_bytes(4 + length, length, Some(&budget)).await?;
        Ok(Some(reservation))
    }

    /// Waits until the first `needed` bytes of a request have arrived. Completed responses are
    /// written before and during the wait. Pass `budget` if memory is reserved for the request.
    async fn wait_for_bytes(
        &mut self,
        needed: usize,
        length: usize,
        budget: Option<&MemoryBudget>,
    ) -> Result<(), Disconnect> {
        if self.read_buffer.has(needed) {
            return Ok(());
        }
        self.pipeline.write().await?;
        let filling = pin!(self.read_buffer.fill(&mut self.reader, needed, budget));
        let filled = self.pipeline.write_while(filling).await??;
        filled.map_err(|next| incomplete_request(next, length))
    }

    /// Waits for the response to a request while writing earlier responses. If the node shuts down
    /// or the client's credential is deleted first, a fetch request is dropped and the connection is closed.
    async fn await_handler<Handling: Future<Output = Completion>>(
        &mut self,
        api: [u8; 2],
        reservation: Option<Reservation>,
        handling: Pin<&mut Handling>,
    ) -> Result<Completion, Disconnect> {
        // A long poll or a group join is small and may wait for minutes, so release its reservation.
        let _reservation = reservation.filter(|_| api == PRODUCE);
        self.pipeline.write().await?;
        if !FETCHES.contains(&api) {
            return self.pipeline.write_while(handling).await;
        }
        let mut stopping = self.limits.stopping.clone();
        let revoked = self.sasl.as_ref().and_then(|sasl| Some(sasl.revocable()?.revoked()));
        let is_revocable = revoked.is_some();
        tokio::select! {
            biased;
            _ = OptionFuture::from(revoked), if is_revocable => Err(Disconnect::Close(CloseReason::Closed)),
            completion = handling => Ok(completion),
            _ = stopping.wait_for(|stopping| *stopping) => Err(Disconnect::Close(CloseReason::Closed)),
        }
    }
}

/// Returns the close reason when the rest of a request of `length` bytes does not arrive.
pub(super) fn incomplete_request(next: ReadEvent, length: usize) -> Disconnect {
    Disconnect::Close(match next {
        ReadEvent::Bytes | ReadEvent::Closed => CloseReason::Closed,
        ReadEvent::Idle => CloseReason::Idle,
        ReadEvent::Slow => CloseReason::InvalidRequest(format!(
            "a request of {length} bytes arrived too slowly while other requests were waiting \
             for memory"
        )),
    })
}

/// Returns the close reason for a request that exceeds the size limit.
pub(super) fn oversized(length: i32, limit: RequestLimit) -> Disconnect {
    let RequestLimit { key, bytes_max } = limit;
    // The first bytes of another protocol are read as a length.
    let reason = match &length.to_be_bytes() {
        b"GET " | b"HEAD" | b"POST" | b"PUT " => {
            "the client speaks HTTP, as a browser does, but this port uses the Kafka protocol"
                .to_owned()
        }
        _ => format!("a request of {length} bytes was announced; {key} is {bytes_max}"),
    };
    Disconnect::Close(CloseReason::InvalidRequest(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_connection_has_a_small_future() {
        fn future_size<A, B, C, D, F>(_: impl Fn(A, B, C, D) -> F) -> usize {
            size_of::<F>()
        }
        let bytes = future_size(serve);
        assert!(bytes <= 1024, "{bytes} bytes");
    }
}
