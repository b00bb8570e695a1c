//! The read and write halves of a TLS connection.
//!
//! A read decrypts all available TLS records in place and copies the plaintext into the read
//! buffer. Small response pieces share TLS records. Log data is encrypted in the same buffer that
//! it is read into from the file. An idle connection holds no buffers here.

use std::cell::Cell;
use std::future::Future;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Weak;
use std::task::{Context, Poll};

use bytes::BytesMut;
use ottla_tls::Session;
use ottla_tls::session::{Content, PLAINTEXT_MAX, RECORD_EXTRA_MAX, RECORD_MAX};
use ottla_world::File;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::halves::{Incoming, Outgoing};
use super::socket::TcpSocket;

/// Number of TLS records sent per system call.
const RECORDS_PER_WRITE: usize = 4;

/// Space for `RECORDS_PER_WRITE` records plus one TLS protocol message.
const BUFFER_BYTES: usize = RECORDS_PER_WRITE * (PLAINTEXT_MAX + RECORD_EXTRA_MAX) + 64;

thread_local! {
    /// A spare buffer, usually from the most recent connection.
    static SPARE: Cell<Option<Box<[u8]>>> = const { Cell::new(None) };
}

/// Takes this thread's spare buffer, or allocates a new one.
fn take_buffer() -> Box<[u8]> {
    SPARE.take().unwrap_or_else(|| vec![0; BUFFER_BYTES].into_boxed_slice())
}

/// A connection whose handshake is complete.
pub(super) struct TlsStream {
    socket: TcpSocket,
    /// Shared by both halves, which run in the same task.
    sending: Mutex<SendState>,
    received: ReceiveBuffer,
}

/// The TLS session and the encrypted records that the socket has not accepted yet.
struct SendState {
    session: Session,
    /// Empty unless records are waiting to be sent.
    buffer: Box<[u8]>,
    records: Range<usize>,
}

/// Bytes received but not yet moved to the read buffer.
#[derive(Default)]
struct ReceiveBuffer {
    /// Empty unless bytes are left.
    buffer: Box<[u8]>,
    data: Range<usize>,
    encrypted: Range<usize>,
    /// The remaining ciphertext is an incomplete record.
    is_partial: bool,
    /// The peer has ended the session.
    has_ended: bool,
}

/// The read half of a TLS connection.
pub(super) struct TlsIncoming<'a> {
    socket: &'a mut OwnedReadHalf,
    sending: &'a Mutex<SendState>,
    received: &'a mut ReceiveBuffer,
}

/// The write half of a TLS connection.
pub(super) struct TlsOutgoing<'a> {
    socket: &'a OwnedWriteHalf,
    sending: &'a Mutex<SendState>,
}

impl TlsStream {
    /// Wraps a connection after its handshake. `arrived` holds any bytes received since then.
    pub(super) fn new(socket: TcpStream, session: Session, arrived: Vec<u8>) -> Self {
        let sending = Mutex::new(SendState { session, buffer: Box::default(), records: 0..0 });
        let mut received = ReceiveBuffer::default();
        if !arrived.is_empty() {
            received.encrypted = 0..arrived.len();
            received.buffer = arrived.into_boxed_slice();
        }
        Self { socket: TcpSocket::new(socket), sending, received }
    }

    /// See [`TcpSocket::handle`].
    pub(super) fn handle(&self) -> Weak<OwnedWriteHalf> {
        self.socket.handle()
    }

    /// Splits the stream into its read and write halves.
    pub(super) fn split(&mut self) -> (TlsIncoming<'_>, TlsOutgoing<'_>) {
        let (reader, writer) = self.socket.split();
        let sending = &self.sending;
        let incoming = TlsIncoming { socket: reader, sending, received: &mut self.received };
        (incoming, TlsOutgoing { socket: writer, sending })
    }
}

impl Drop for TlsStream {
    /// Sends `close_notify` if that is possible without blocking.
    fn drop(&mut self) {
        let sending = self.sending.get_mut();
        let mut last = [0; RECORD_EXTRA_MAX + 2];
        // The peer may already be gone.
        if sending.send(self.socket.stream()).is_ok()
            && let Ok(length) = sending.session.seal_end(&mut last)
        {
            let _ = self.socket.stream().try_write(&last[..length]);
        }
    }
}

impl SendState {
    /// Sends the records that are ready.
    fn send(&mut self, socket: &TcpStream) -> io::Result<()> {
        while !self.records.is_empty() {
            match socket.try_write(&self.buffer[self.records.clone()])? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                sent => self.records.start += sent,
            }
        }
        if !self.buffer.is_empty() {
            SPARE.set(Some(std::mem::take(&mut self.buffer)));
        }
        Ok(())
    }

    /// Like [`send`](Self::send), but leaves whatever would block to be sent with the next
    /// response.
    fn send_some(&mut self, socket: &TcpStream) -> io::Result<()> {
        match self.send(socket) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            sent => sent,
        }
    }

    /// Encrypts the plaintext that `fill` writes into the buffer, and returns the plaintext length.
    /// `fill` returns the length of each chunk, or zero when done. There must be no unsent records.
    fn encrypt(
        &mut self,
        mut fill: impl FnMut(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut buffer = take_buffer();
        let mut end = self.session.seal_own(&mut buffer).map_err(io::Error::other)?;
        let mut taken = 0;
        for _ in 0..RECORDS_PER_WRITE {
            let begin = end + self.session.lead();
            let length = fill(&mut buffer[begin..begin + PLAINTEXT_MAX])?;
            if length == 0 {
                break;
            }
            end += self.session.seal(length, &mut buffer[end..]).map_err(io::Error::other)?;
            taken += length;
        }
        self.buffer = buffer;
        self.records = 0..end;
        Ok(taken)
    }
}

impl ReceiveBuffer {
    /// Moves plaintext into the spare capacity of `buffer`. Returns `None` if more ciphertext is
    /// needed, or zero if the peer has closed the session.
    fn take(&mut self, session: &mut Session, buffer: &mut BytesMut) -> io::Result<Option<usize>> {
        let before = buffer.len();
        loop {
            let space = buffer.capacity() - buffer.len();
            let count = self.data.len().min(space);
            buffer.extend_from_slice(&self.buffer[self.data.start..self.data.start + count]);
            self.data.start += count;
            if self.has_ended || count == space {
                return Ok(Some(buffer.len() - before));
            }
            let begin = self.encrypted.start;
            let opened = session.open(&mut self.buffer[self.encrypted.clone()]);
            let Some((length, content)) = opened.map_err(io::Error::other)? else {
                self.is_partial = true;
                let count = buffer.len() - before;
                return Ok((count > 0).then_some(count));
            };
            self.encrypted.start += length;
            match content {
                Content::Data(range) => self.data = begin + range.start..begin + range.end,
                Content::Own => {}
                Content::End => self.has_ended = true,
            }
        }
    }

    /// Returns true while there is something to take without another read.
    fn has_more(&self) -> bool {
        self.has_ended || !self.data.is_empty() || (!self.encrypted.is_empty() && !self.is_partial)
    }

    /// Makes room after the buffered ciphertext for at least the rest of one record.
    fn make_room(&mut self) {
        let left = self.encrypted.clone();
        if self.buffer.len() >= BUFFER_BYTES {
            self.buffer.copy_within(left.clone(), 0);
        } else {
            let mut larger = take_buffer();
            larger[..left.len()].copy_from_slice(&self.buffer[left.clone()]);
            self.buffer = larger;
        }
        self.encrypted = 0..left.len();
        self.data = 0..0;
    }

    /// Makes the buffer this thread's spare once it is drained.
    fn release_buffer(&mut self) {
        if self.encrypted.is_empty() && self.data.is_empty() && !self.buffer.is_empty() {
            let buffer = std::mem::take(&mut self.buffer);
            if buffer.len() >= BUFFER_BYTES {
                SPARE.set(Some(buffer));
            }
            self.encrypted = 0..0;
            self.data = 0..0;
        }
    }
}

const _: () = assert!(BUFFER_BYTES > RECORD_MAX, "a record fits in a buffer");

impl Incoming for TlsIncoming<'_> {
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.received.has_more() {
            return Poll::Ready(Ok(()));
        }
        self.socket.as_ref().poll_read_ready(context)
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        loop {
            let mut sending = self.sending.lock();
            let taken = self.received.take(&mut sending.session, buffer);
            if sending.session.has_own() && sending.records.is_empty() {
                sending.encrypt(|_| Ok(0))?;
                sending.send_some(self.socket.as_ref())?;
            }
            drop(sending);
            if let Some(count) = taken? {
                self.received.release_buffer();
                return Poll::Ready(Ok(count));
            }
            self.received.make_room();
            let received = &mut *self.received;
            let mut space = ReadBuf::new(&mut received.buffer[received.encrypted.end..]);
            let reader = Pin::new(&mut self.socket).poll_read(context, &mut space);
            let count = space.filled().len();
            if count == 0 {
                received.release_buffer();
                return reader.map_ok(|()| 0);
            }
            received.encrypted.end += count;
            received.is_partial = false;
        }
    }
}

impl Outgoing for TlsOutgoing<'_> {
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write_vectored(&[IoSlice::new(bytes)])
    }

    fn try_write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut slices = slices.iter();
        let mut rest: &[u8] = &[];
        self.encrypt(|space| {
            let mut length = 0;
            while length < space.len() {
                if rest.is_empty() {
                    let Some(next) = slices.next() else { break };
                    rest = next;
                }
                let count = rest.len().min(space.len() - length);
                space[length..length + count].copy_from_slice(&rest[..count]);
                rest = &rest[count..];
                length += count;
            }
            Ok(length)
        })
    }

    fn try_flush(&self) -> io::Result<()> {
        self.sending.lock().send(self.socket.as_ref())
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.socket.as_ref().writable()
    }

    fn try_send_file(&self, file: &dyn File, mut range: Range<u64>) -> io::Result<usize> {
        self.encrypt(|space| {
            let left = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
            if left == 0 {
                return Ok(0);
            }
            let length = left.min(space.len());
            let read = file.read_at(&mut space[..length], range.start)?;
            range.start += read as u64;
            Ok(read)
        })
    }
}

impl TlsOutgoing<'_> {
    /// Sends any pending records, then encrypts as much as fits in one buffer.
    fn encrypt(&self, fill: impl FnMut(&mut [u8]) -> io::Result<usize>) -> io::Result<usize> {
        let mut sending = self.sending.lock();
        sending.send(self.socket.as_ref())?;
        let taken = sending.encrypt(fill)?;
        sending.send_some(self.socket.as_ref())?;
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use ottla_tls::{ClientStream, ClientTls, ServerTls};
    use ottla_world::{Disk as _, OpenMode, RealDisk};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::watch;

    use super::super::connection::RequestLimit;
    use super::super::halves::write_all;
    use super::super::read_buffer::{ReadBuffer, ReadEvent};
    use super::super::transfer;
    use super::*;

    const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");
    const TIMEOUT: Duration = Duration::from_secs(60);
    const LIMIT: RequestLimit = RequestLimit { key: "limit", bytes_max: 1 << 22 };

    /// Returns both ends of a connection after its handshake.
    async fn pair(version: &str) -> (TlsStream, ClientStream<TcpStream>) {
        let setting = |file: &'static str, version: &str| {
            let version = version.to_owned();
            move |key: &str| match key {
                "ssl.keystore.type" | "ssl.truststore.type" => Some("PEM".to_owned()),
                "ssl.keystore.location" if file == "server.pem" => {
                    Some(format!("{FIXTURES}/{file}"))
                }
                "ssl.truststore.location" => Some(format!("{FIXTURES}/root.pem")),
                "ssl.enabled.protocols" => Some(version.clone()),
                _ => None,
            }
        };
        let server = ServerTls::load(&setting("server.pem", version)).expect("valid settings");
        let client = ClientTls::load(&setting("", version)).expect("valid settings");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let accepted = async {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let (session, arrived) = server.open(&mut stream).await.expect("a handshake");
            TlsStream::new(stream, session, arrived)
        };
        let connected = async {
            let stream = TcpStream::connect(address).await.expect("a connection");
            client.connect("localhost", stream).await.expect("a handshake")
        };
        tokio::join!(accepted, connected)
    }

    fn numbers(count: usize) -> Vec<u8> {
        (0..=250).cycle().take(count).collect()
    }

    #[tokio::test]
    async fn frames_of_any_size_arrive_whole() {
        for version in ["TLSv1.2", "TLSv1.3"] {
            let (mut server, mut client) = pair(version).await;
            let sizes = [1, 0, 3 << 20, 16_384, 100, 70_000];
            let sending = async {
                for size in sizes {
                    client.write_u32(size).await.expect("written");
                    client.write_all(&numbers(size as usize)).await.expect("written");
                }
                client.flush().await.expect("written");
                client
            };
            let (mut reader, _writer) = server.split();
            let (_stop, stopping) = watch::channel(false);
            let mut read_buffer = ReadBuffer::new(TIMEOUT, stopping);
            let receiving = async {
                for size in sizes {
                    let frame = read_buffer.next_frame(&mut reader, LIMIT).await;
                    assert!(frame.expect("a frame") == numbers(size as usize), "{version}: {size}");
                }
            };
            let (mut client, ()) = tokio::join!(sending, receiving);
            client.shutdown().await.expect("open");
            assert_eq!(read_buffer.read(&mut reader).await.expect("readable"), ReadEvent::Closed);
            assert!(server.received.buffer.is_empty(), "an idle connection has no buffer");
        }
    }

    #[tokio::test]
    async fn both_sides_change_their_keys() {
        let (mut server, mut client) = pair("TLSv1.3").await;
        let (mut reader, writer) = server.split();
        let (_stop, stopping) = watch::channel(false);
        let mut read_buffer = ReadBuffer::new(TIMEOUT, stopping);
        for round in 0..3 {
            client.get_mut().1.refresh_traffic_keys().expect("TLS 1.3");
            client.write_all(&[0, 0, 0, 1, round]).await.expect("written");
            client.flush().await.expect("written");
            let frame = read_buffer.next_frame(&mut reader, LIMIT).await.expect("a frame");
            assert_eq!(*frame, [round]);
            write_all(&writer, &[round], TIMEOUT).await.expect("sent");
            assert_eq!(client.read_u8().await.expect("received"), round);
        }
    }

    #[tokio::test]
    async fn bytes_and_files_go_out_while_the_peer_reads_slowly() {
        let directory =
            std::env::temp_dir().join(format!("ottla-tls-stream-{}", std::process::id()));
        std::fs::create_dir_all(&directory).expect("a writable directory");
        let path = directory.join("segment");
        let contents = numbers(5 << 20);
        std::fs::write(&path, &contents).expect("a writable directory");
        let file = RealDisk.open(Path::new(&path), OpenMode::Read).expect("a file");
        let (mut server, mut client) = pair("TLSv1.3").await;
        let (_reader, writer) = server.split();
        let sending = async {
            write_all(&writer, &contents[..200_000], TIMEOUT).await.expect("sent");
            let range = 1000..contents.len() as u64;
            transfer::send(&writer, file.as_ref(), range, || false, TIMEOUT).await.expect("sent");
            write_all(&writer, b"end", TIMEOUT).await.expect("sent");
        };
        let expected = [&contents[..200_000], &contents[1000..], b"end"].concat();
        let mut received = vec![0; expected.len()];
        let (_, read) = tokio::join!(sending, client.read_exact(&mut received));
        read.expect("received");
        std::fs::remove_dir_all(&directory).expect("a writable directory");
        assert!(received == expected, "received bytes differ from those sent");
    }
}
