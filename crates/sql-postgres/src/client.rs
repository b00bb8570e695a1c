//! The connection to a client: framing, flow control, and the events that interrupt a statement.

use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::BytesMut;
use ottla_sql::budget::{MemoryBudget, Reservation};
use ottla_sql_server::query_budget;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::error::{Error, Result, SqlState};

/// Maximum size of a message before authentication, as in PostgreSQL.
const STARTUP_BYTES_MAX: usize = 10_000;
/// Maximum size of any other message, as for the body of an HTTP request.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The size of the input and output buffers.
const BUFFER_BYTES: usize = 32 << 10;
const READ_BYTES: usize = 4 << 10;
/// The time in which the rest of a large message must arrive.
const MESSAGE_TIMEOUT: Duration = Duration::from_mins(1);
/// How long output may wait for more, so that a short result takes one system call.
const FLUSH_DELAY: Duration = Duration::from_millis(20);
/// How long a closing connection waits for the client to read its last error.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The memory for the large messages and the prepared statements of all connections.
pub(crate) static MEMORY: LazyLock<Arc<MemoryBudget>> = LazyLock::new(|| {
    let limit = (query_budget().limit() / 2).min(512 << 20);
    let message = format!(
        "The messages and prepared statements of all PostgreSQL clients need more than {limit} \
         bytes of memory. Try again later."
    );
    MemoryBudget::new(limit, message, Some(query_budget()))
});

/// A socket, with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for S {}

/// A client's message.
pub(crate) enum Incoming {
    Message(PgWireFrontendMessage),
    /// A `Query` or a `Parse` whose text is not UTF-8.
    InvalidText {
        is_simple: bool,
    },
}

/// The connection to a client.
pub(crate) struct Client {
    stream: Box<dyn Stream>,
    input: BytesMut,
    output: BytesMut,
    /// When the output must be sent.
    flush_at: Option<Instant>,
    /// The memory for the current message and its syntax tree.
    reservation: Reservation,
    context: DecodeContext,
    is_authenticated: bool,
    cancellations: watch::Receiver<()>,
    /// When the current statement times out.
    pub deadline: Option<Instant>,
}

impl Client {
    pub fn new(stream: Box<dyn Stream>, cancellations: watch::Receiver<()>) -> Self {
        let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
        context.awaiting_frontend_ssl = false;
        Self {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            flush_at: None,
            reservation: MEMORY.reserve(),
            context,
            is_authenticated: false,
            cancellations,
            deadline: None,
        }
    }

    pub fn set_authenticated(&mut self) {
        self.is_authenticated = true;
    }

    /// Forgets the requests to cancel earlier statements.
    pub fn ignore_cancellations(&mut self) {
        self.cancellations.mark_unchanged();
    }

    /// Returns the next message. Sends the output before it waits for one.
    pub async fn read(&mut self) -> Result<Incoming> {
        self.reserve(0)?;
        // Only the first message has no type.
        let type_bytes = usize::from(!self.context.awaiting_frontend_startup);
        self.fill(type_bytes + size_of::<u32>()).await?;
        let length = self.input[type_bytes..].first_chunk().copied().map_or(0, u32::from_be_bytes);
        let length = length as usize;
        let limit = if self.is_authenticated { MESSAGE_BYTES_MAX } else { STARTUP_BYTES_MAX };
        if length > limit {
            let message = format!("The message has {length} bytes, but the limit is {limit}.");
            return Err(Error::fatal(SqlState::ProgramLimitExceeded, message));
        }
        let frame_bytes = type_bytes + length;
        let mut frame = if length <= BUFFER_BYTES {
            self.fill(frame_bytes).await?;
            self.input.split_to(frame_bytes)
        } else {
            self.read_large(frame_bytes).await?
        };
        if let [kind @ (b'Q' | b'P'), _, _, _, _, body @ ..] = &frame[..]
            && body.split(|byte| *byte == 0).take(2).any(|text| str::from_utf8(text).is_err())
        {
            return Ok(Incoming::InvalidText { is_simple: *kind == b'Q' });
        }
        let message = PgWireFrontendMessage::decode(&mut frame, &self.context)?;
        self.context.awaiting_frontend_startup = false;
        let invalid = || Error::fatal(SqlState::ProtocolViolation, "The message is too short.");
        message.map(Incoming::Message).ok_or_else(invalid)
    }

    async fn read_large(&mut self, bytes: usize) -> Result<BytesMut> {
        // A statement is copied a few times, and its syntax tree has a limited number of tokens.
        let is_statement = matches!(self.input[0], b'Q' | b'P');
        let tree_bytes = if is_statement { (64 * bytes).min(64 << 20) } else { 0 };
        self.reserve(4 * bytes + tree_bytes)?;
        timeout(MESSAGE_TIMEOUT, self.fill(bytes)).await.map_err(std::io::Error::from)??;
        let rest = BytesMut::from(&self.input[bytes..]);
        self.input.truncate(bytes);
        Ok(std::mem::replace(&mut self.input, rest))
    }

    fn reserve(&self, bytes: usize) -> Result<()> {
        self.reservation
            .resize(bytes)
            .map_err(|message| Error::fatal(SqlState::OutOfMemory, message))
    }

    async fn fill(&mut self, bytes: usize) -> Result<()> {
        while self.input.len() < bytes {
            self.flush().await?;
            self.input.reserve((bytes - self.input.len()).max(READ_BYTES));
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(disconnected());
            }
        }
        Ok(())
    }

    /// Adds a message to the output.
    pub fn send(&mut self, message: &impl Message) -> Result<()> {
        self.flush_at.get_or_insert_with(|| Instant::now() + FLUSH_DELAY);
        Ok(message.encode(&mut self.output)?)
    }

    pub fn send_error(&mut self, error: &Error) -> Result<()> {
        let severity = if error.is_fatal { "FATAL" } else { "ERROR" };
        let mut fields = report_fields(severity, error.state, &error.message);
        fields.extend(error.hint.as_deref().map(|hint| (b'H', without_nulls(hint))));
        self.send(&ErrorResponse::new(fields))
    }

    pub fn send_notice(&mut self, severity: &str, state: SqlState, message: &str) -> Result<()> {
        self.send(&NoticeResponse::new(report_fields(severity, state, message)))
    }

    /// Waits for the client if the output buffer is full.
    pub async fn flush_if_full(&mut self) -> Result<()> {
        if self.output.len() >= BUFFER_BYTES { self.flush().await } else { Ok(()) }
    }

    pub async fn flush(&mut self) -> Result<()> {
        if self.flush_at.take().is_some() {
            let is_large = self.output.len() > 2 * BUFFER_BYTES;
            self.stream.write_all_buf(&mut self.output).await?;
            self.stream.flush().await?;
            if is_large {
                self.output = BytesMut::new();
            }
        }
        Ok(())
    }

    /// Fails if the client has canceled the statement, or if its time is over.
    pub fn check_interrupts(&mut self) -> Result<()> {
        if self.cancellations.borrow_and_update().has_changed() {
            return Err(canceled("user request"));
        }
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(canceled("statement timeout"));
        }
        Ok(())
    }

    /// Waits for `work`, unless the client cancels it or disconnects, or its time is over.
    pub async fn supervise<T>(&mut self, work: impl Future<Output = T>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                _ = self.cancellations.changed() => return Err(canceled("user request")),
                () = wait_until(self.deadline) => return Err(canceled("statement timeout")),
                () = wait_until(self.flush_at) => {}
                value = &mut work => return Ok(value),
                () = closed(&mut self.stream, &mut self.input) => return Err(disconnected()),
            }
            self.flush().await?;
        }
    }

    /// Sends a last error. Closing a socket with unread input could discard it.
    pub async fn close_with(mut self, error: &Error) {
        self.input = BytesMut::new();
        let closing = async {
            self.reserve(0)?;
            self.send_error(&Error { is_fatal: true, ..error.clone() })?;
            self.flush().await?;
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map_err(Error::from)
        };
        if let Ok(Err(error)) = timeout(CLOSE_TIMEOUT, closing).await {
            tracing::trace!(error.message, "cannot send an error to a PostgreSQL client");
        }
    }
}

fn canceled(cause: &str) -> Error {
    Error::new(SqlState::QueryCanceled, format!("canceling statement due to {cause}"))
}

fn disconnected() -> Error {
    Error::fatal(SqlState::ConnectionFailure, "The client has disconnected.")
}

async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => pending().await,
    }
}

/// Completes when the client disconnects. It reads ahead only until the buffer is full.
async fn closed(stream: &mut Box<dyn Stream>, input: &mut BytesMut) {
    while input.len() < BUFFER_BYTES {
        input.reserve(READ_BYTES);
        if !matches!(stream.read_buf(input).await, Ok(1..)) {
            return;
        }
    }
    pending().await
}

/// Returns a text that can be sent as a null-terminated string.
pub(crate) fn without_nulls(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

fn report_fields(severity: &str, state: SqlState, message: &str) -> Vec<(u8, String)> {
    let mut fields =
        vec![(b'S', severity), (b'V', severity), (b'C', state.code()), (b'M', message)];
    // Drivers prepare a statement again if its error names this routine.
    if message == crate::error::RESULT_CHANGED {
        fields.push((b'R', "RevalidateCachedQuery"));
    }
    fields.into_iter().map(|(kind, text)| (kind, without_nulls(text))).collect()
}
