//! Packet framing. Reads and writes are cancellation safe because all state is kept in `Packets`.

use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use super::MySqlError;

/// Packet header bytes.
pub const OK: u8 = 0;
pub const END: u8 = 0xfe;
pub const ERROR: u8 = 0xff;

/// Maximum size of a packet or event: the upper limit of `max_allowed_packet`, plus room for
/// headers.
pub const PACKET_BYTES_MAX: usize = (1 << 30) + 1024;

/// A frame of this size is continued in the next frame.
const FULL_FRAME: usize = 0xff_ffff;
/// Number of bytes requested per socket read.
const READ_BYTES: usize = 64 * 1024;

pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Socket for T {}

/// A stream with its buffers.
pub struct Packets {
    socket: Box<dyn Socket>,
    input: BytesMut,
    /// The frames received so far for a multi-frame packet.
    joined: BytesMut,
    output: BytesMut,
    needs_flush: bool,
    /// Sequence number of the next frame.
    sequence: u8,
    /// Read timeout.
    pub read_timeout: Option<Duration>,
    waits_since: Option<Instant>,
}

impl Packets {
    pub fn new(socket: Box<dyn Socket>) -> Packets {
        Packets {
            socket,
            input: BytesMut::new(),
            joined: BytesMut::new(),
            output: BytesMut::new(),
            needs_flush: false,
            sequence: 0,
            read_timeout: None,
            waits_since: None,
        }
    }

    /// Flushes queued packets and upgrades to TLS. Any bytes received before the upgrade are
    /// discarded.
    pub async fn encrypted(mut self, tls: &ottla_tls::ClientTls, host: &str) -> io::Result<Self> {
        self.flush().await?;
        let socket = tls.connect(host, self.socket).await?;
        Ok(Packets { sequence: self.sequence, ..Packets::new(Box::new(socket)) })
    }

    /// Queues the packet that begins an exchange.
    pub fn command(&mut self, code: u8, body: &[u8]) {
        self.sequence = 0;
        self.queue(&[code], body);
    }

    /// Queues a reply to the last packet received.
    pub fn reply(&mut self, body: &[u8]) {
        self.queue(&[], body);
    }

    fn queue(&mut self, head: &[u8], body: &[u8]) {
        self.output.reserve(body.len() + 16);
        let mut rest = Buf::chain(head, body);
        loop {
            let size = rest.remaining().min(FULL_FRAME);
            self.output.put_uint_le(size as u64, 3);
            self.output.put_u8(self.sequence);
            self.output.put((&mut rest).take(size));
            self.sequence = self.sequence.wrapping_add(1);
            if size < FULL_FRAME {
                break;
            }
        }
        self.needs_flush = true;
    }

    /// Sends the queued packets.
    pub async fn flush(&mut self) -> io::Result<()> {
        while !self.output.is_empty() {
            if self.socket.write_buf(&mut self.output).await? == 0 {
                return Err(closed());
            }
        }
        // Release the memory used by a large statement.
        self.output = BytesMut::new();
        self.socket.flush().await?;
        self.needs_flush = false;
        Ok(())
    }

    /// Sends the queued packets and waits for the next packet.
    pub async fn read(&mut self) -> Result<Bytes, MySqlError> {
        if self.needs_flush {
            self.flush().await?;
        }
        loop {
            if let Some(packet) = self.buffered()? {
                return Ok(packet);
            }
            self.fill().await?;
        }
    }

    /// Returns the next packet if it has been received completely.
    pub fn buffered(&mut self) -> Result<Option<Bytes>, MySqlError> {
        while let Some(size) = self.whole_frame() {
            if self.joined.len() + size > PACKET_BYTES_MAX {
                return Err(MySqlError::protocol("the server sent a packet larger than 1 GiB"));
            }
            self.sequence = self.input[3].wrapping_add(1);
            self.input.advance(4);
            let frame = self.input.split_to(size);
            if size > 16 * READ_BYTES {
                // Detach the buffer so that the memory is released when the large frame is dropped.
                self.input = BytesMut::from(&self.input[..]);
            }
            if size < FULL_FRAME && self.joined.is_empty() {
                return Ok(Some(frame.freeze()));
            }
            self.joined.extend_from_slice(&frame);
            if size < FULL_FRAME {
                return Ok(Some(std::mem::take(&mut self.joined).freeze()));
            }
        }
        Ok(None)
    }

    /// Returns the size of the first frame if it has been received completely.
    fn whole_frame(&self) -> Option<usize> {
        let ([low, middle, high, _], rest) = self.input.split_first_chunk::<4>()?;
        let size = u32::from_le_bytes([*low, *middle, *high, 0]) as usize;
        (rest.len() >= size).then_some(size)
    }

    async fn fill(&mut self) -> io::Result<()> {
        if self.input.capacity() - self.input.len() < READ_BYTES / 4 {
            self.input.reserve(READ_BYTES);
        }
        let since = *self.waits_since.get_or_insert_with(Instant::now);
        let reading = self.socket.read_buf(&mut self.input);
        let count = match self.read_timeout {
            Some(limit) => {
                timeout_at(since + limit, reading).await.map_err(|_| timed_out(limit))?
            }
            None => reading.await,
        };
        self.waits_since = None;
        if count? == 0 { Err(closed()) } else { Ok(()) }
    }
}

/// Returns true for the EOF packet that ends columns, rows or a binlog. A row that starts with the
/// same byte is longer.
pub fn is_end(packet: &[u8]) -> bool {
    packet.first() == Some(&END) && packet.len() < 9
}

/// Returns the error for an unresponsive server.
pub fn timed_out(limit: Duration) -> io::Error {
    let message = format!("the server has not answered for {} ms", limit.as_millis());
    io::Error::new(io::ErrorKind::TimedOut, message)
}

/// Returns the error for a connection that the server closed.
pub fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the server has closed the connection")
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn packets_around_the_size_of_a_frame_arrive_whole() {
        let (near, far) = tokio::io::duplex(1 << 20);
        let mut near = Packets::new(Box::new(near));
        let mut far = Packets::new(Box::new(far));
        for size in [0, FULL_FRAME - 2, FULL_FRAME - 1, FULL_FRAME, 7] {
            let body = vec![size as u8; size];
            near.command(3, &body);
            // Both futures are dropped whenever they would wait.
            let packet = loop {
                near.flush().now_or_never();
                match far.read().now_or_never() {
                    Some(packet) => break packet.expect("a packet"),
                    None => tokio::task::yield_now().await,
                }
            };
            assert!(packet[0] == 3 && packet[1..] == body[..], "{size}");
        }
    }

    #[tokio::test]
    async fn read_timeout_spans_canceled_reads() {
        let (near, _far) = tokio::io::duplex(16);
        let mut packets = Packets::new(Box::new(near));
        packets.read_timeout = Some(Duration::from_millis(30));
        let error = loop {
            if let Ok(read) = tokio::time::timeout(Duration::from_millis(1), packets.read()).await {
                break read.expect_err("nothing was sent");
            }
        };
        assert!(error.is_transient(), "{error}");
    }
}
