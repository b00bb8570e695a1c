//! A connection's write buffer. Encoded bytes are coalesced into one write, and file slices are
//! sent with `sendfile`.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_broker::ResponseChunk;
use ottla_log::FileSlice;
use tokio::time::timeout;

use super::halves::{Outgoing, flush};
use super::response_times::ResponseTimes;

/// Slices smaller than this are read into the write buffer: a second system call costs more.
const SENDFILE_BYTES_MIN: usize = 16 * 1024;

/// Chunks up to this size are coalesced by copying.
const COPY_BYTES_MAX: usize = 4 * 1024;

/// An idle connection keeps a buffer of at most this size for its next response.
const IDLE_CAPACITY_MAX: usize = 512;

/// Maximum number of buffers per vectored write.
const SLICES_MAX: usize = 32;

/// Responses to write, in order.
#[derive(Debug)]
pub(super) struct WriteBuffer {
    queue: VecDeque<QueuedChunk>,
    /// Small pieces coalesced since the last queue entry.
    tail: BytesMut,
    len: usize,
    /// How long a write may stall because the peer is not reading.
    wait_max: Duration,
    response_times: ResponseTimes,
}

#[derive(Debug)]
enum QueuedChunk {
    Bytes(Bytes),
    File(FileSlice),
}

impl WriteBuffer {
    /// Creates an empty buffer. A write fails if the peer reads nothing for `wait_max`.
    pub(super) fn new(wait_max: Duration, response_times: ResponseTimes) -> Self {
        Self { queue: VecDeque::new(), tail: BytesMut::new(), len: 0, wait_max, response_times }
    }

    /// Returns the number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Queues a response with its length prefix.
    pub(super) fn push(&mut self, api: i16, size: u32, chunks: Vec<ResponseChunk>) {
        self.response_times.ready(api);
        self.tail.reserve(4 + (size as usize).min(COPY_BYTES_MAX));
        self.tail.put_u32(size);
        self.len += 4 + size as usize;
        for chunk in chunks {
            match chunk {
                ResponseChunk::Bytes(bytes) if bytes.len() <= COPY_BYTES_MAX => {
                    self.tail.put(bytes)
                }
                ResponseChunk::Bytes(bytes) => {
                    self.seal_tail();
                    self.queue.push_back(QueuedChunk::Bytes(bytes));
                }
                ResponseChunk::File(slice) => {
                    self.seal_tail();
                    self.queue.push_back(QueuedChunk::File(slice));
                }
            }
        }
    }

    /// Writes all buffered responses.
    ///
    /// # Errors
    /// The connection is closed, or the peer stops reading (`TimedOut`).
    pub(super) async fn write(&mut self, stream: &impl Outgoing) -> io::Result<()> {
        let started_at = self.response_times.begin();
        self.write_tail(stream)?;
        self.seal_tail();
        while let Some(chunk) = self.queue.front() {
            match chunk {
                QueuedChunk::Bytes(_) => self.write_bytes(stream).await?,
                QueuedChunk::File(_) => {
                    if let Some(QueuedChunk::File(slice)) = self.queue.pop_front() {
                        self.send_file(stream, slice).await?;
                    }
                }
            }
        }
        flush(stream, self.wait_max).await?;
        self.len = 0;
        self.response_times.done(started_at);
        Ok(())
    }

    /// Writes small responses directly if nothing is queued ahead of them, and keeps the buffer for
    /// reuse.
    fn write_tail(&mut self, stream: &impl Outgoing) -> io::Result<()> {
        if self.tail.is_empty() || !self.queue.is_empty() {
            return Ok(());
        }
        match stream.try_write(&self.tail) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) if written < self.tail.len() => self.tail.advance(written),
            Ok(_) if self.tail.capacity() <= IDLE_CAPACITY_MAX => self.tail.clear(),
            Ok(_) => self.tail = BytesMut::new(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn seal_tail(&mut self) {
        if !self.tail.is_empty() {
            self.queue.push_back(QueuedChunk::Bytes(std::mem::take(&mut self.tail).freeze()));
        }
    }

    async fn write_bytes(&mut self, stream: &impl Outgoing) -> io::Result<()> {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let mut count = 0;
        for chunk in self.queue.iter().take(SLICES_MAX) {
            let QueuedChunk::Bytes(bytes) = chunk else { break };
            slices[count] = IoSlice::new(bytes);
            count += 1;
        }
        let mut written = loop {
            // For a single buffer the plain call is cheaper.
            let tried = match &slices[..count] {
                [slice] => stream.try_write(slice),
                slices => stream.try_write_vectored(slices),
            };
            match tried {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => break written,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    timeout(self.wait_max, stream.writable()).await??;
                }
                Err(error) => return Err(error),
            }
        };
        while written > 0 {
            let Some(QueuedChunk::Bytes(bytes)) = self.queue.front_mut() else { break };
            let step = written.min(bytes.len());
            bytes.advance(step);
            written -= step;
            if bytes.is_empty() {
                self.queue.pop_front();
            }
        }
        Ok(())
    }

    async fn send_file(&mut self, stream: &impl Outgoing, slice: FileSlice) -> io::Result<()> {
        let file = match slice.file() {
            Some(file) if slice.len() >= SENDFILE_BYTES_MIN && file.as_fd().is_some() => file,
            _ => {
                let bytes = slice.read().map_err(io::Error::other)?;
                self.queue.push_front(QueuedChunk::Bytes(bytes));
                return Ok(());
            }
        };
        let range = slice.position()..slice.position() + slice.len() as u64;
        stream.send_file(file.as_ref(), range, self.wait_max).await
    }
}
