//! Listening and accepted sockets, over TCP or in a simulation.
//!
//! These are enums rather than trait objects, so that TCP needs no allocation or indirect call and
//! can use `sendfile`.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use bytes::BytesMut;
use ottla_http_server::localhost;
use ottla_world::File;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::halves::{Incoming, Outgoing};
use super::simulated::{SimulatedConnection, SimulatedReader, SimulatedSocket, SimulatedWriter};

/// The listening sockets of one endpoint. Dropping it closes the port.
#[derive(Debug)]
pub struct Listener {
    pub(super) port: u16,
    backlog: Transport<Vec<TcpListener>, mpsc::Receiver<SimulatedConnection>>,
}

/// A socket, or one half of a socket, on either kind of network.
#[derive(Debug)]
pub(super) enum Transport<T, S> {
    Tcp(T),
    Simulated(S),
}

/// An accepted connection.
pub(super) type Socket = Transport<TcpSocket, Box<SimulatedSocket>>;
type Reader<'a> = Transport<&'a mut OwnedReadHalf, &'a mut SimulatedReader>;
type Writer<'a> = Transport<&'a OwnedWriteHalf, &'a SimulatedWriter>;

/// A TCP connection that another task can close while its own task hangs.
#[derive(Debug)]
pub(super) struct TcpSocket {
    reader: OwnedReadHalf,
    writer: Arc<OwnedWriteHalf>,
}

impl TcpSocket {
    pub(super) fn new(stream: TcpStream) -> Self {
        let (reader, writer) = stream.into_split();
        Self { reader, writer: Arc::new(writer) }
    }

    /// Returns the stream for a TLS handshake, which precedes any use of [`TcpSocket::handle`].
    pub(super) fn into_stream(self) -> TcpStream {
        let writer = Arc::into_inner(self.writer).expect("no handle is in use");
        self.reader.reunite(writer).expect("the halves are from one stream")
    }

    pub(super) fn stream(&self) -> &TcpStream {
        self.reader.as_ref()
    }

    pub(super) fn split(&mut self) -> (&mut OwnedReadHalf, &OwnedWriteHalf) {
        (&mut self.reader, &self.writer)
    }

    /// Returns a handle for closing the connection.
    pub(super) fn handle(&self) -> Weak<OwnedWriteHalf> {
        Arc::downgrade(&self.writer)
    }
}

impl Listener {
    pub(super) fn tcp(listener: TcpListener) -> io::Result<Self> {
        Ok(Self { port: listener.local_addr()?.port(), backlog: Transport::Tcp(vec![listener]) })
    }

    /// Adds the sockets of a listener on the same port. A simulated host has only one address.
    pub(super) fn merge(mut self, other: Self) -> Self {
        assert_eq!(self.port, other.port, "an endpoint has one port");
        if let (Transport::Tcp(own), Transport::Tcp(others)) = (&mut self.backlog, other.backlog) {
            own.extend(others);
        }
        self
    }

    /// Creates a listener that accepts the connections sent to `backlog`. It does not support TLS.
    #[must_use]
    pub fn simulated(port: u16, backlog: mpsc::Receiver<SimulatedConnection>) -> Self {
        Self { port, backlog: Transport::Simulated(backlog) }
    }

    /// Returns the next connection and its peer's address. This method is cancel safe.
    pub(super) async fn accept(&mut self) -> io::Result<(Socket, SocketAddr)> {
        match &mut self.backlog {
            Transport::Tcp(sockets) => {
                let (stream, peer) = localhost::accept(sockets).await?;
                let _ = stream.set_nodelay(true);
                Ok((Socket::Tcp(TcpSocket::new(stream)), peer))
            }
            Transport::Simulated(backlog) => {
                let connection = backlog.recv().await.ok_or(io::ErrorKind::NetworkDown)?;
                let peer = connection.peer;
                Ok((Socket::Simulated(Box::new(connection.into())), peer))
            }
        }
    }
}

impl Socket {
    /// Returns the number of the socket's file descriptor, if it has one.
    pub(super) fn descriptor(&self) -> Option<u64> {
        match self {
            Self::Tcp(socket) => u64::try_from(socket.stream().as_raw_fd()).ok(),
            Self::Simulated(_) => None,
        }
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(socket) => socket.stream().local_addr(),
            Self::Simulated(socket) => Ok(socket.local),
        }
    }

    /// See [`TcpSocket::handle`]. No task hangs in a simulation.
    pub(super) fn handle(&self) -> Weak<OwnedWriteHalf> {
        match self {
            Self::Tcp(socket) => socket.handle(),
            Self::Simulated(_) => Weak::new(),
        }
    }

    pub(super) fn split(&mut self) -> (Reader<'_>, Writer<'_>) {
        match self {
            Self::Tcp(stream) => {
                let (reader, writer) = stream.split();
                (Reader::Tcp(reader), Writer::Tcp(writer))
            }
            Self::Simulated(socket) => {
                (Reader::Simulated(&mut socket.reader), Writer::Simulated(&socket.writer))
            }
        }
    }
}

impl<T: Incoming, S: Incoming> Incoming for Transport<T, &mut S> {
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Tcp(reader) => reader.poll_ready(context),
            Self::Simulated(reader) => reader.poll_ready(context),
        }
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Tcp(reader) => reader.poll_read(context, buffer),
            Self::Simulated(reader) => reader.poll_read(context, buffer),
        }
    }
}

impl<T: Outgoing, S: Outgoing> Outgoing for Transport<T, &S> {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(writer) => writer.try_write(bytes),
            Self::Simulated(writer) => writer.try_write(bytes),
        }
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Tcp(writer) => writer.try_write_vectored(slices),
            Self::Simulated(writer) => writer.try_write_vectored(slices),
        }
    }

    fn try_flush(&self) -> io::Result<()> {
        match self {
            Self::Tcp(writer) => writer.try_flush(),
            Self::Simulated(writer) => writer.try_flush(),
        }
    }

    async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Tcp(writer) => writer.writable().await,
            Self::Simulated(writer) => writer.writable().await,
        }
    }

    fn try_send_file(&self, file: &dyn File, range: Range<u64>) -> io::Result<usize> {
        match self {
            Self::Tcp(writer) => writer.try_send_file(file, range),
            Self::Simulated(writer) => writer.try_send_file(file, range),
        }
    }
}
