//! A socket wrapper for the `redis` crate, which would otherwise buffer replies of any size and
//! discard the cause of a failure.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use ottla_connectors_common::outbound::Socket;
use ottla_tls::TlsFailure;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The state that a stream shares with the owner of its connection.
#[derive(Debug, Default)]
pub struct StreamState {
    /// The number of bytes that may still be read.
    pub allowance: usize,
    /// Whether the server has exceeded the allowance.
    pub is_exceeded: bool,
    /// Whether the server failed to parse a request. The server then closes the connection, and the
    /// crate drops the pipeline's replies.
    pub has_protocol_error: bool,
    /// In TLS 1.3 the client learns only after the handshake that the server has rejected its certificate.
    pub tls_failure: Option<TlsFailure>,
}

/// A socket that fails when it receives more than its allowance.
pub struct LimitedStream {
    pub socket: Box<dyn Socket>,
    pub state: Arc<Mutex<StreamState>>,
}

impl AsyncRead for LimitedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.socket).poll_read(context, buffer));
        let mut state = self.state.lock();
        if let Some(failure) = read.as_ref().err().and_then(TlsFailure::of) {
            state.tls_failure = Some(failure);
        }
        let received = &buffer.filled()[before..];
        if read.is_ok() && received.is_empty() {
            // The crate would report a stream that ends mid-reply as an invalid reply.
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        state.has_protocol_error |=
            memchr::memmem::find(received, b"-ERR Protocol error").is_some();
        let Some(allowance) = state.allowance.checked_sub(received.len()) else {
            state.is_exceeded = true;
            buffer.set_filled(before);
            return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
        };
        state.allowance = allowance;
        Poll::Ready(read)
    }
}

impl AsyncWrite for LimitedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
