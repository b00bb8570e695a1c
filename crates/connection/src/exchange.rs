//! The task that owns a socket. It writes queued requests and passes responses to their callers in
//! order.
//!
//! It reads and writes concurrently, so a peer that writes before reading cannot deadlock it.

use std::collections::VecDeque;
use std::io;
use std::io::IoSlice;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ottla_tls::TlsFailure;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::connection::Shared;
use crate::dial::Stream;
use crate::error::Error;
use crate::frame::next_frame;
use crate::options::ConnectionOptions;
use crate::security::AuthenticationError;

/// Maximum number of buffers per write system call.
const WRITE_SLICES_MAX: usize = 64;

/// How long to keep reading after a write fails.
const FINAL_READ_TIMEOUT: Duration = Duration::from_millis(100);

/// The first bytes of the alert that a TLS listener sends in response to a plaintext request.
const TLS_ALERT: [u8; 2] = [0x15, 3];

/// The reason reported when a plaintext connection closes right after it was opened.
const CLOSED_EARLY: &str =
    "the broker closed it; hint: if the broker requires TLS or SASL, see security.protocol";

/// An encoded request waiting to be written.
#[derive(Debug)]
pub(crate) struct QueuedRequest {
    pub(crate) correlation_id: i32,
    pub(crate) chunks: Vec<Bytes>,
    pub(crate) reply_to: ReplyTo,
}

/// The channel that notifies a request's caller.
#[derive(Debug)]
pub(crate) enum ReplyTo {
    /// Receives the response, including its header.
    Response(oneshot::Sender<Bytes>),
    /// Notified once the request has been written.
    Written(oneshot::Sender<()>),
}

/// Correlation IDs and callers for the requests already written, in the order their responses will
/// arrive.
type PendingRequests = Mutex<VecDeque<(i32, oneshot::Sender<Bytes>)>>;

/// The owner of a socket.
pub(crate) struct SocketTask {
    stream: Stream,
    queued: mpsc::Receiver<QueuedRequest>,
    shared: Arc<Shared>,
    idle_timeout: Option<Duration>,
    response_bytes_max: usize,
    has_tls: bool,
    has_sasl: bool,
}

impl SocketTask {
    pub(crate) fn new(
        stream: Stream,
        queued: mpsc::Receiver<QueuedRequest>,
        shared: Arc<Shared>,
        options: &ConnectionOptions,
    ) -> Self {
        let idle_timeout = options.idle_timeout;
        let response_bytes_max = options.response_bytes_max;
        let has_tls = options.security.tls.is_some();
        let has_sasl = options.security.login.is_some();
        Self { stream, queued, shared, idle_timeout, response_bytes_max, has_tls, has_sasl }
    }

    /// Runs until the connection closes, then fails the requests that are still queued.
    pub(crate) async fn run(mut self) {
        self.transfer().await;
        drop(self.stream);
        // A caller that has reserved a slot can still send. If the receiver were simply dropped,
        // that request would stay in the channel, and its caller would never see the disconnect.
        self.queued.close();
        while self.queued.recv().await.is_some() {}
    }

    /// Writes requests and reads responses until the connection closes, and records the reason.
    async fn transfer(&mut self) {
        let pending = PendingRequests::default();
        let last_used = Mutex::new(Instant::now());
        let Stream { incoming, outgoing } = &mut self.stream;
        let responses = ResponseReader {
            pending: &pending,
            shared: &self.shared,
            last_used: &last_used,
            bytes_max: self.response_bytes_max,
            has_tls: self.has_tls,
            has_sasl: self.has_sasl,
        };
        let mut read = pin!(responses.read(incoming.as_mut()));
        let reason = tokio::select! {
            biased;
            reason = &mut read => reason,
            written = write(outgoing.as_mut(), &mut self.queued, &pending, &self.shared, &last_used) => {
                match written {
                    Ok(()) => "it is no longer in use".into(),
                    // The peer may have sent an explanation before closing.
                    Err(error) => {
                        let last_words = tokio::time::timeout(FINAL_READ_TIMEOUT, read).await;
                        last_words.unwrap_or(CloseReason::Failure(error))
                    }
                }
            }
            () = idle(self.idle_timeout, &last_used, &self.shared) => "it was idle".into(),
            () = self.shared.close.notified() => "this side closed it".into(),
        };
        let reason = reason.into_error(&self.shared.address);
        tracing::debug!(address = %self.shared.address, %reason, "connection ended");
        self.shared.close_with(reason);
        self.shared.in_flight.store(0, Ordering::Relaxed);
    }
}

/// Why a connection closed.
enum CloseReason {
    Detail(String),
    Failure(io::Error),
    /// The peer responded to a plaintext request with a TLS alert.
    ExpectsTls,
}

impl CloseReason {
    fn into_error(self, address: &str) -> Error {
        let address = address.to_owned();
        let detail = match self {
            CloseReason::Detail(detail) => detail,
            CloseReason::ExpectsTls => {
                let detail = "it expects TLS; hint: set security.protocol to SSL or SASL_SSL";
                return AuthenticationError::Tls { address, detail: detail.to_owned() }.into();
            }
            // In TLS 1.3, the server rejects a client certificate only after the client has
            // finished its handshake.
            CloseReason::Failure(error) => match TlsFailure::of(&error) {
                Some(failure) => {
                    let detail = failure.to_string();
                    return AuthenticationError::Tls { address, detail }.into();
                }
                // The TLS library's message for this case is unhelpful.
                None if error.kind() == io::ErrorKind::UnexpectedEof => {
                    "the peer closed it".to_owned()
                }
                None => error.to_string(),
            },
        };
        Error::Disconnected { address, detail }
    }
}

impl From<&str> for CloseReason {
    fn from(detail: &str) -> Self {
        CloseReason::Detail(detail.to_owned())
    }
}

impl From<String> for CloseReason {
    fn from(detail: String) -> Self {
        CloseReason::Detail(detail)
    }
}

/// The reading side of a connection.
struct ResponseReader<'a> {
    pending: &'a PendingRequests,
    shared: &'a Shared,
    last_used: &'a Mutex<Instant>,
    bytes_max: usize,
    has_tls: bool,
    has_sasl: bool,
}

impl ResponseReader<'_> {
    /// Reads until the connection ends; returns the reason.
    async fn read(&self, half: &mut (dyn AsyncRead + Send + Unpin)) -> CloseReason {
        let mut buffer = BytesMut::new();
        let mut responses = 0_u64;
        loop {
            if !self.has_tls && responses == 0 && buffer.starts_with(&TLS_ALERT) {
                return CloseReason::ExpectsTls;
            }
            match next_frame(&mut buffer, self.bytes_max) {
                Err(detail) => return detail.into(),
                Ok(Some(frame)) => {
                    responses += 1;
                    *self.last_used.lock() = Instant::now();
                    if let Err(detail) = self.deliver(frame) {
                        return detail.into();
                    }
                }
                Ok(None) => match half.read_buf(&mut buffer).await {
                    // A peer that requires SASL still responds to ApiVersions before it closes the
                    // connection.
                    Ok(0) if !self.has_tls && !self.has_sasl && responses <= 1 => {
                        return CLOSED_EARLY.into();
                    }
                    Ok(0) => return "the broker closed it".into(),
                    Ok(_) => {}
                    Err(error) => return CloseReason::Failure(error),
                },
            }
        }
    }

    fn deliver(&self, frame: Bytes) -> Result<(), String> {
        let Some(prefix) = frame.first_chunk::<4>() else {
            return Err(format!("received a response of only {} bytes", frame.len()));
        };
        let correlation_id = i32::from_be_bytes(*prefix);
        let (expected, caller) = self
            .pending
            .lock()
            .pop_front()
            .ok_or("received a response with no matching request")?;
        self.shared.in_flight.fetch_sub(1, Ordering::Relaxed);
        if correlation_id != expected {
            return Err(format!(
                "received a response with correlation id {correlation_id}, expected {expected}"
            ));
        }
        // Fails if the caller was dropped before its response arrived.
        let _ = caller.send(frame);
        Ok(())
    }
}

async fn write(
    half: &mut (dyn AsyncWrite + Send + Unpin),
    queued: &mut mpsc::Receiver<QueuedRequest>,
    pending: &PendingRequests,
    shared: &Shared,
    last_used: &Mutex<Instant>,
) -> io::Result<()> {
    let mut pieces = VecDeque::new();
    let mut written = Vec::new();
    while let Some(first) = queued.recv().await {
        let mut next = Some(first);
        while let Some(request) = next {
            pieces.extend(request.chunks);
            match request.reply_to {
                ReplyTo::Response(caller) => {
                    pending.lock().push_back((request.correlation_id, caller));
                }
                ReplyTo::Written(caller) => written.push(caller),
            }
            next = if pieces.len() < WRITE_SLICES_MAX { queued.try_recv().ok() } else { None };
        }
        write_all(half, &mut pieces).await?;
        *last_used.lock() = Instant::now();
        for caller in written.drain(..) {
            shared.in_flight.fetch_sub(1, Ordering::Relaxed);
            let _ = caller.send(());
        }
    }
    Ok(())
}

async fn write_all(
    half: &mut (dyn AsyncWrite + Send + Unpin),
    pieces: &mut VecDeque<Bytes>,
) -> io::Result<()> {
    while !pieces.is_empty() {
        let slices: Vec<IoSlice<'_>> =
            pieces.iter().take(WRITE_SLICES_MAX).map(|piece| IoSlice::new(piece)).collect();
        let mut taken = half.write_vectored(&slices).await?;
        if taken == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        while let Some(front) = pieces.front_mut() {
            if taken < front.len() {
                front.advance(taken);
                break;
            }
            taken -= front.len();
            pieces.pop_front();
        }
    }
    // TLS buffers data until it is flushed.
    half.flush().await
}

/// Returns once the connection has been idle for `timeout`. Never returns if `timeout` is `None`.
async fn idle(timeout: Option<Duration>, last_used: &Mutex<Instant>, shared: &Shared) {
    let Some(timeout) = timeout else { return std::future::pending().await };
    loop {
        let deadline = *last_used.lock() + timeout;
        tokio::time::sleep_until(deadline).await;
        let unused = *last_used.lock() + timeout <= Instant::now();
        if unused && shared.in_flight.load(Ordering::Relaxed) == 0 {
            return;
        }
        if unused {
            // A long request is in flight; check again after another timeout.
            *last_used.lock() = Instant::now();
        }
    }
}
