//! The two halves of a simulated connection.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use ottla_connection::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc::UnboundedReceiver;

use super::{Interface, Payload, SocketId};
use crate::trace;

/// Closes the socket when dropped.
pub(super) struct Socket {
    pub id: SocketId,
    pub interface: Interface,
}

impl Socket {
    pub fn into_stream(self, received: UnboundedReceiver<Payload>) -> Stream {
        let socket = Arc::new(self);
        let outgoing = Box::new(Writer(Arc::clone(&socket)));
        let reader = Reader { received, unread: Bytes::new(), is_at_end: false, _socket: socket };
        Stream { incoming: Box::new(reader), outgoing }
    }

    pub fn send(&self, payload: Payload) -> io::Result<()> {
        if self.interface.is_halted() || self.interface.state().send(self.id, payload) {
            Ok(())
        } else {
            Err(ErrorKind::BrokenPipe.into())
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if !self.interface.is_halted() {
            self.interface.state().close(self.id);
        }
    }
}

struct Reader {
    received: UnboundedReceiver<Payload>,
    unread: Bytes,
    is_at_end: bool,
    _socket: Arc<Socket>,
}

impl AsyncRead for Reader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() && !self.is_at_end {
            match ready!(self.received.poll_recv(context)) {
                Some(Payload::Data(bytes)) => self.unread = bytes,
                Some(Payload::Close) => self.is_at_end = true,
                _ => return Poll::Ready(Err(ErrorKind::ConnectionReset.into())),
            }
        }
        let len = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..len]);
        self.unread.advance(len);
        Poll::Ready(Ok(()))
    }
}

struct Writer(Arc<Socket>);

impl AsyncWrite for Writer {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let len = slices.iter().map(|slice| slice.len()).sum();
        let mut bytes = Vec::with_capacity(len);
        slices.iter().for_each(|slice| bytes.extend_from_slice(slice));
        trace::hash(&bytes);
        tracing::trace!(
            to = %self.0.id.remote,
            connection = self.0.id.connection,
            "sent {}",
            bytes.escape_ascii()
        );
        Poll::Ready(self.0.send(Payload::Data(bytes.into())).map(|()| len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.send(Payload::Close))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // Like tokio's write half, this shuts down its direction unless it has been reset.
        let _ = self.0.send(Payload::Close);
    }
}
