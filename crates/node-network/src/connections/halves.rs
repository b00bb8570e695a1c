//! Traits for the read and write halves of a connection. The TCP implementations here add no
//! overhead to the underlying calls. [`super::tls_stream`] has the TLS implementations.

use std::future::Future;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use ottla_world::File;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::transfer;

/// The read half of a connection.
pub(super) trait Incoming: Send {
    /// Waits until there may be bytes to read.
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Reads available bytes into the spare capacity of `buffer`. Returns `Pending` if none are
    /// available.
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>>;
}

/// The write half of a connection.
pub(super) trait Outgoing: Send + Sync {
    /// Writes as many bytes as possible without blocking.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;

    /// Like [`Outgoing::try_write`], but for multiple buffers.
    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize>;

    /// Sends any buffered bytes.
    fn try_flush(&self) -> io::Result<()>;

    /// Waits until the socket is writable.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Sends the first part of a range of a file that has a descriptor. It may wait for the disk,
    /// but not for the peer. Returns zero at the end of the file.
    fn try_send_file(&self, file: &dyn File, range: Range<u64>) -> io::Result<usize>;
}

impl<T: AsRef<TcpStream> + AsyncRead + Unpin + Send> Incoming for T {
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        T::as_ref(self).poll_read_ready(context)
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        pin!(self.read_buf(buffer)).poll(context)
    }
}

impl<T: AsRef<TcpStream> + Send + Sync> Outgoing for T {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.as_ref().try_write(bytes)
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.as_ref().try_write_vectored(slices)
    }

    fn try_flush(&self) -> io::Result<()> {
        Ok(())
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.as_ref().writable()
    }

    fn try_send_file(&self, file: &dyn File, range: Range<u64>) -> io::Result<usize> {
        transfer::try_send(self.as_ref(), file, range)
    }
}

/// Sends all of `bytes`.
///
/// # Errors
/// The connection is closed, or the peer reads nothing for `wait_max` (`TimedOut`).
pub(super) async fn write_all(
    stream: &impl Outgoing,
    mut bytes: &[u8],
    wait_max: Duration,
) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.try_write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => bytes = &bytes[written..],
            Err(error) => wait_after(stream, error, wait_max).await?,
        }
    }
    flush(stream, wait_max).await
}

/// Sends any buffered bytes.
///
/// # Errors
/// See [`write_all`].
pub(super) async fn flush(stream: &impl Outgoing, wait_max: Duration) -> io::Result<()> {
    while let Err(error) = stream.try_flush() {
        wait_after(stream, error, wait_max).await?;
    }
    Ok(())
}

/// Waits until the socket is writable after a `WouldBlock` error. Returns any other error.
pub(super) async fn wait_after(
    stream: &impl Outgoing,
    error: io::Error,
    wait_max: Duration,
) -> io::Result<()> {
    match error.kind() {
        io::ErrorKind::WouldBlock => timeout(wait_max, stream.writable()).await?,
        _ => Err(error),
    }
}
