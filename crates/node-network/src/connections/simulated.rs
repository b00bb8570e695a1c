//! Adapts any `AsyncRead` and `AsyncWrite` to the readiness-based interface of a socket.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::BytesMut;
use ottla_connection::Stream;
use ottla_world::File;
use parking_lot::Mutex;
use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, BufReader};
use tokio::sync::Notify;

use super::halves::{Incoming, Outgoing};
use super::transfer;

type BoxedWrite = Box<dyn AsyncWrite + Send + Unpin>;

/// The server's end of a connection in a simulated network.
#[derive(Debug)]
pub struct SimulatedConnection {
    pub stream: Stream,
    pub local: SocketAddr,
    pub peer: SocketAddr,
}

/// A simulated connection that has been accepted.
pub(super) struct SimulatedSocket {
    pub reader: SimulatedReader,
    pub writer: SimulatedWriter,
    pub local: SocketAddr,
}

impl From<SimulatedConnection> for SimulatedSocket {
    fn from(connection: SimulatedConnection) -> Self {
        let Stream { incoming, outgoing } = connection.stream;
        Self {
            reader: SimulatedReader(BufReader::new(incoming)),
            writer: SimulatedWriter { outgoing: Mutex::new(outgoing), readiness: Arc::default() },
            local: connection.local,
        }
    }
}

/// Detects readiness by reading ahead.
pub(super) struct SimulatedReader(BufReader<Box<dyn AsyncRead + Send + Unpin>>);

impl Incoming for SimulatedReader {
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_fill_buf(context).map_ok(|_| ())
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        pin!(self.0.read_buf(buffer)).poll(context)
    }
}

/// Detects readiness through the waker that a blocked write has registered.
pub(super) struct SimulatedWriter {
    outgoing: Mutex<BoxedWrite>,
    readiness: Arc<WriteReadiness>,
}

#[derive(Default)]
struct WriteReadiness(Notify);

impl Wake for WriteReadiness {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl SimulatedWriter {
    fn try_io<T>(
        &self,
        poll: impl FnOnce(Pin<&mut BoxedWrite>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> io::Result<T> {
        let waker = Waker::from(Arc::clone(&self.readiness));
        match poll(Pin::new(&mut *self.outgoing.lock()), &mut Context::from_waker(&waker)) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

impl Outgoing for SimulatedWriter {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_io(|outgoing, context| outgoing.poll_write(context, bytes))
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.try_io(|outgoing, context| outgoing.poll_write_vectored(context, slices))
    }

    fn try_flush(&self) -> io::Result<()> {
        self.try_io(AsyncWrite::poll_flush)
    }

    async fn writable(&self) -> io::Result<()> {
        self.readiness.0.notified().await;
        Ok(())
    }

    fn try_send_file(&self, file: &dyn File, range: Range<u64>) -> io::Result<usize> {
        transfer::copy(file, range, |bytes| self.try_write(bytes))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::halves::write_all;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn blocked_write_continues_when_the_peer_reads() {
        let (server, mut client) = tokio::io::duplex(3);
        let writer =
            SimulatedWriter { outgoing: Mutex::new(Box::new(server)), readiness: Arc::default() };
        let mut received = [0; 10];
        let writing = write_all(&writer, b"0123456789", Duration::from_secs(1));
        tokio::try_join!(writing, client.read_exact(&mut received)).unwrap();
        assert_eq!(&received, b"0123456789");
    }
}
