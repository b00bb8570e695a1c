//! Serves one connection: reads frames, passes them to the broker one at a time, and writes the
//! responses in order.
//!
//! All complete frames from a read are handled first, and their responses are sent in a single
//! write. If a request has to wait, the preceding responses are written first. While produce
//! requests wait for a disk or for replicas, further produce requests are accepted. Other requests
//! are held back, because they may depend on the pending results. An idle connection holds no
//! buffers.

use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use ottla_broker::metrics::requests::Phase;
use ottla_broker::{Answer, Broker, Connection};
use ottla_security::sasl::Claim;
use ottla_time::MonotonicTime;
use ottla_wire::ApiKey;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::budget::{Budget, Share};
use super::halves::{Incoming, Outgoing};
use super::inbox::{Inbox, Next, READ_BYTES, poll_once};
use super::login::Login;
use super::outbox::Outbox;
use super::pipeline::{InFlight, Pipeline};
use super::response_times::ResponseTimes;
use super::secured::{Channel, Opened};

/// Responses are written once they reach this size, even while more requests wait to be handled.
const OUTBOX_BYTES: usize = 256 * 1024;

/// The only API whose requests keep their memory reservation while waiting, because they hold
/// records.
const PRODUCE: [u8; 2] = ApiKey::Produce.number().to_be_bytes();

/// APIs whose requests can be dropped at shutdown. Records acquired by a share fetch are released
/// when the connection closes.
const FETCHES: [[u8; 2]; 2] =
    [ApiKey::Fetch.number().to_be_bytes(), ApiKey::ShareFetch.number().to_be_bytes()];

/// Limits and the stop signal, shared by all connections of a listener.
#[derive(Clone, Debug)]
pub(super) struct ConnectionLimits {
    pub request_bytes_max: usize,
    pub idle: Duration,
    /// The first file descriptor that is reserved for logs.
    pub first_reserved: u64,
    pub budget: Budget,
    /// Becomes true at shutdown. Connections then finish their in-flight requests.
    pub stopping: watch::Receiver<bool>,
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
pub(super) enum End {
    /// The peer closed the connection, or the node is shutting down.
    Closed,
    Idle,
    /// The SASL session expired without reauthentication.
    Expired,
    /// The peer sent something other than a valid request.
    Refused(String),
    /// The TLS handshake or SASL authentication failed.
    Unauthenticated {
        is_renewal: bool,
        reason: String,
        claim: Option<Box<Claim>>,
    },
    Failed(String),
}

/// Interrupts the work on a connection.
#[derive(Debug)]
pub(super) enum Disconnect {
    End(End),
    Failed(io::Error),
}

impl From<io::Error> for Disconnect {
    fn from(error: io::Error) -> Disconnect {
        Disconnect::Failed(error)
    }
}

/// Serves a plaintext connection until it closes.
pub(super) async fn serve(
    mut stream: TcpStream,
    broker: Arc<Broker>,
    connection: Arc<Connection>,
    limits: ConnectionLimits,
) -> End {
    let inbox = Inbox::new(limits.idle, limits.stopping.clone());
    let (reading, writing) = stream.split();
    ConnectionHandler::new(reading, writing, &broker, &connection, inbox, limits, None)
        .serve()
        .await
}

/// Serves a connection that uses TLS, SASL or both until it closes.
pub(super) async fn serve_secured(
    opened: Opened,
    broker: Arc<Broker>,
    limits: ConnectionLimits,
) -> End {
    let Opened { channel, inbox, connection, login } = opened;

    match channel {
        Channel::Tcp(mut stream) => {
            let (reading, writing) = stream.split();
            ConnectionHandler::new(reading, writing, &broker, &connection, inbox, limits, login)
                .serve()
                .await
        }
        Channel::Tls(mut stream) => {
            let (reading, writing) = stream.split();
            ConnectionHandler::new(reading, writing, &broker, &connection, inbox, limits, login)
                .serve()
                .await
        }
    }
}

/// Maps an I/O error to a close reason.
pub(super) fn end_after(error: &io::Error) -> End {
    match error.kind() {
        io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::UnexpectedEof => End::Closed,
        // The peer did not read any response within the idle timeout.
        io::ErrorKind::TimedOut => End::Idle,
        _ => End::Failed(error.to_string()),
    }
}

/// An open connection.
struct ConnectionHandler<'a, I, O> {
    reading: I,
    broker: &'a Broker,
    connection: &'a Arc<Connection>,
    inbox: Inbox,
    pipeline: Pipeline<'a, O>,
    limits: ConnectionLimits,
    /// The client's SASL session, if the listener requires one.
    login: Option<Box<Login>>,
}

impl<'a, I: Incoming, O: Outgoing> ConnectionHandler<'a, I, O> {
    fn new(
        reading: I,
        writing: O,
        broker: &'a Arc<Broker>,
        connection: &'a Arc<Connection>,
        inbox: Inbox,
        limits: ConnectionLimits,
        login: Option<Box<Login>>,
    ) -> Self {
        let outbox = Outbox::new(limits.idle, ResponseTimes::new(Arc::clone(broker)));
        let pipeline = Pipeline::new(broker, writing, outbox);
        Self { reading, broker, connection, inbox, pipeline, limits, login }
    }

    /// Serves the connection until it ends.
    async fn serve(&mut self) -> End {
        let error = match self.run().await {
            Disconnect::Failed(error) => error,
            Disconnect::End(end) => match self.pipeline.finish().await {
                Ok(()) => return end,
                Err(error) => error,
            },
        };
        end_after(&error)
    }

    async fn run(&mut self) -> Disconnect {
        loop {
            if let Err(disconnect) = self.exchange().await {
                return disconnect;
            }
        }
    }

    /// Handles every request that has arrived, and waits for more bytes.
    async fn exchange(&mut self) -> Result<(), Disconnect> {
        let arrived = self.broker.monotonic();
        while let Some(length) = self.inbox.frame_length() {
            self.unmuted().await?;
            self.request(length, arrived).await?;
            if self.pipeline.len() >= OUTBOX_BYTES {
                self.pipeline.write().await?;
            }
        }
        self.pipeline.write().await?;
        if *self.limits.stopping.borrow() {
            return Err(Disconnect::End(End::Closed));
        }
        self.unmuted().await?;
        self.read().await
    }

    /// Waits while the client is throttled (KIP-219). Responses are written before and during the
    /// wait.
    async fn unmuted(&mut self) -> Result<(), Disconnect> {
        while let Some(left) = self.connection.mute.left(|| self.broker.monotonic()) {
            // Boxed so that this future does not add to the size of every idle connection.
            Box::pin(self.wait_muted(left)).await?;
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
            return Err(Disconnect::End(End::Closed));
        }
        self.inbox.quiet_from(Instant::now());
        Ok(())
    }

    async fn read(&mut self) -> Result<(), Disconnect> {
        loop {
            let next = if self.pipeline.is_clear() {
                self.inbox.read(&mut self.reading).await?
            } else {
                let reading = pin!(self.inbox.read(&mut self.reading));
                self.pipeline.write_while(reading).await??
            };
            let last_sent_at = self.pipeline.last_sent_at();
            match next {
                Next::Bytes => return Ok(()),
                // A client that waits for a response is not idle.
                Next::Idle if !self.pipeline.is_clear() => self.inbox.quiet_from(Instant::now()),
                Next::Idle if let Some(at) = last_sent_at => self.inbox.quiet_from(at),
                next => return Err(end(next, 0)),
            }
        }
    }

    /// Handles the request at the front of the inbox.
    async fn request(&mut self, length: i32, arrived: MonotonicTime) -> Result<(), Disconnect> {
        let length = match usize::try_from(length) {
            Ok(length) if length <= self.limits.request_bytes_max => length,
            _ => return Err(oversized(length, self.limits.request_limit())),
        };
        let share = self.fill(length).await?;
        let frame = self.inbox.take(length);
        let api = frame.first_chunk().copied();
        let number = api.map_or(-1, i16::from_be_bytes);
        if self.login.as_ref().is_some_and(|login| login.takes(number)) {
            return Box::pin(self.renew(frame)).await;
        }
        if !self.pipeline.is_clear() {
            match api {
                Some(PRODUCE) => self.pipeline.room().await?,
                _ => self.pipeline.clear().await?,
            }
        }
        let queued = self.broker.monotonic().duration_since(arrived);
        self.broker.requests.add(number, Phase::Queue, queued);
        let mut request = InFlight { api: number, bytes: length, share };
        let renewed = self.login.as_ref().map(|login| Arc::clone(login.connection()));
        let connection = renewed.as_ref().unwrap_or(self.connection);
        let handling = pin!(self.broker.handle(connection, frame));
        let answer = self.answer(&mut request, handling).await?;
        self.pipeline.add(request, answer)
    }

    /// Handles a reauthentication request after all earlier requests have completed.
    async fn renew(&mut self, frame: Bytes) -> Result<(), Disconnect> {
        self.pipeline.clear().await?;
        self.pipeline.write().await?;
        let Some(login) = &mut self.login else { return Ok(()) };
        login.serve(&frame, self.pipeline.stream(), self.limits.idle).await
    }

    /// Waits until the request of this length has arrived, and reserves memory for it.
    async fn fill(&mut self, length: usize) -> Result<Option<Share>, Disconnect> {
        // Requests that fit in the read buffer are not counted, so large requests never block small
        // ones. Memory for a large request is reserved once its first bytes have arrived.
        let begun = (4 + length).min(READ_BYTES);
        self.arrived(begun, length, false).await?;
        if 4 + length <= READ_BYTES {
            return Ok(None);
        }
        let share = self.take_share(length).await?;
        self.arrived(4 + length, length, true).await?;
        Ok(Some(share))
    }

    /// Waits until the first `needed` bytes of a request have arrived. Completed responses are
    /// written before and during the wait.
    async fn arrived(
        &mut self,
        needed: usize,
        length: usize,
        holds_room: bool,
    ) -> Result<(), Disconnect> {
        if self.inbox.has(needed) {
            return Ok(());
        }
        self.pipeline.write().await?;
        let budget = holds_room.then_some(&self.limits.budget);
        let filling = pin!(self.inbox.fill(&mut self.reading, needed, budget));
        let filled = self.pipeline.write_while(filling).await??;
        filled.map_err(|next| end(next, length))
    }

    /// Reserves memory for a request. Ready responses are written before it waits.
    async fn take_share(&mut self, length: usize) -> Result<Share, Disconnect> {
        let budget = self.limits.budget.clone();
        let mut taking = pin!(budget.take(length));
        if let Poll::Ready(share) = poll_once(taking.as_mut()).await {
            return Ok(share);
        }
        self.pipeline.write().await?;
        self.pipeline.write_while(taking).await
    }

    /// Waits for the response to a request while writing earlier responses. If the node shuts down
    /// first, a fetch request is dropped and the connection is closed.
    async fn answer<Handling: Future<Output = Answer>>(
        &mut self,
        request: &mut InFlight,
        mut handling: Pin<&mut Handling>,
    ) -> Result<Answer, Disconnect> {
        if let Poll::Ready(answer) = poll_once(handling.as_mut()).await {
            return Ok(answer);
        }
        let api = request.api.to_be_bytes();
        if api != PRODUCE {
            // A long poll or a group join is small and may wait for minutes, so release its
            // reservation.
            request.share = None;
        }
        self.pipeline.write().await?;
        if !FETCHES.contains(&api) {
            return self.pipeline.write_while(handling).await;
        }
        let mut stopping = self.limits.stopping.clone();
        tokio::select! {
            biased;
            answer = handling => Ok(answer),
            _ = stopping.wait_for(|stopping| *stopping) => Err(Disconnect::End(End::Closed)),
        }
    }
}

/// Returns the close reason when the rest of a request of `length` bytes does not arrive.
pub(super) fn end(next: Next, length: usize) -> Disconnect {
    Disconnect::End(match next {
        Next::Bytes | Next::End => End::Closed,
        Next::Idle => End::Idle,
        Next::Slow => End::Refused(format!(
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
    Disconnect::End(End::Refused(reason))
}
