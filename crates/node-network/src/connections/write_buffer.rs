//! A connection's write buffer. Encoded bytes and small file slices are coalesced into one write,
//! and large file slices are sent with `sendfile`.
//!
//! Fetches are zero-copy: a response contains `Records::Slot` placeholders, which the connection
//! fills from file slices.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_broker::ResponseChunk;
use ottla_log::{FileSlice, page_cache};
use tokio::time::timeout;

use super::halves::{Outgoing, flush};
use super::transfer;

/// Slices smaller than this are read into the write buffer: a second system call costs more.
const SENDFILE_BYTES_MIN: usize = 16 * 1024;

/// No further slice is read into memory once this many bytes are ready for the next write.
const GATHER_BYTES_MAX: usize = 256 * 1024;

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
}

#[derive(Debug)]
enum QueuedChunk {
    Bytes(Bytes),
    File(FileSlice),
}

impl WriteBuffer {
    /// Creates an empty buffer. A write fails if the peer reads nothing for `wait_max`.
    pub(super) fn new(wait_max: Duration) -> Self {
        Self { queue: VecDeque::new(), tail: BytesMut::new(), len: 0, wait_max }
    }

    /// Returns the number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Queues a response with its length prefix.
    pub(super) fn push(&mut self, size: u32, chunks: Vec<ResponseChunk>) {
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
                ResponseChunk::File(slice) if slice.is_empty() => {}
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
    /// The connection is closed, the peer stops reading (`TimedOut`), or a file was truncated
    /// (`UnexpectedEof`).
    pub(super) async fn write(&mut self, stream: &impl Outgoing) -> io::Result<()> {
        self.write_tail(stream)?;
        self.seal_tail();
        while !self.queue.is_empty() {
            page_cache::read_unlocked(|| self.read_small_slices()).await?;
            match &self.queue[0] {
                QueuedChunk::Bytes(_) => self.write_bytes(stream).await?,
                QueuedChunk::File(slice) => {
                    let file = slice.file().expect("a large slice has a file");
                    let range = slice.position()..slice.position() + slice.len() as u64;
                    let is_stale = || slice.is_stale();
                    transfer::send(stream, file.as_ref(), range, is_stale, self.wait_max).await?;
                    self.queue.pop_front();
                }
            }
        }
        flush(stream, self.wait_max).await?;
        self.len = 0;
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

    /// Reads the slices at the front of the queue that do not use `sendfile`, so that a fetch
    /// response with a batch for each of several partitions takes a single write.
    fn read_small_slices(&mut self) -> io::Result<()> {
        let mut ready_bytes = 0;
        for chunk in self.queue.iter_mut().take(SLICES_MAX) {
            match chunk {
                QueuedChunk::Bytes(bytes) => ready_bytes += bytes.len(),
                QueuedChunk::File(slice) => {
                    if ready_bytes >= GATHER_BYTES_MAX || uses_sendfile(slice) {
                        break;
                    }
                    let bytes = slice.read().map_err(io::Error::other)?;
                    // The response already states the slice's length.
                    if bytes.len() < slice.len() || slice.is_stale() {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                    ready_bytes += bytes.len();
                    *chunk = QueuedChunk::Bytes(bytes);
                }
            }
        }
        Ok(())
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
}

fn uses_sendfile(slice: &FileSlice) -> bool {
    slice.len() >= SENDFILE_BYTES_MIN && slice.file().is_some_and(|file| file.as_fd().is_some())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::sync::Arc;

    use ottla_ids::LeaderEpoch;
    use ottla_log::{Log, OpenLogOptions};
    use ottla_replicas::fixture::batch;
    use ottla_world::memory::{MemoryDisk, SeededRandom};
    use ottla_world::{Random, RealDisk};
    use tokio::io::AsyncReadExt;

    use super::super::fixture::{block_until_another_task_runs, pair};
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// A log on the real disk, so that its slices can use `sendfile`.
    struct TestLog {
        directory: PathBuf,
        records: FileSlice,
        log: Log,
    }

    impl TestLog {
        fn new(topic: &str) -> Self {
            let directory =
                std::env::temp_dir().join(format!("ottla-{topic}-{}", std::process::id()));
            let options = OpenLogOptions::new(directory.clone(), Arc::default(), 0);
            let mut log = Log::open(Arc::new(RealDisk), options).unwrap();
            let value: String = (0..50_000).map(|number| number.to_string()).collect();
            log.append_as_follower(batch(&[&value]), LeaderEpoch(0), 0).unwrap();
            Self { directory, records: log.slices(0..1).unwrap().remove(0), log }
        }

        /// Buffers a response that consists of slices with the given lengths.
        fn response(&self, lengths: &[usize]) -> WriteBuffer {
            let chunk =
                |length: &usize| ResponseChunk::File(self.records.clone().truncated(*length));
            let mut buffer = WriteBuffer::new(TIMEOUT);
            buffer.push(lengths.iter().sum::<usize>() as u32, lengths.iter().map(chunk).collect());
            buffer
        }
    }

    impl Drop for TestLog {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.directory);
        }
    }

    #[tokio::test]
    async fn peer_receives_the_chunks_in_order() {
        let log = TestLog::new("ordered-chunks");
        let (mut stream, mut peer) = pair().await;
        // A small socket buffer causes partial writes.
        socket2::SockRef::from(&stream).set_send_buffer_size(64 * 1024).unwrap();
        let (_, writer) = stream.split();
        let mut buffer = WriteBuffer::new(TIMEOUT);
        for seed in 0..30 {
            let random = SeededRandom::new(seed);
            let mut chunks = Vec::new();
            let mut body = Vec::new();
            for _ in 0..random.below(100) {
                let start = random.below(1000) as usize;
                let length = random.below(1 << random.below(18)) as usize;
                let slice = log.records.clone().after(start).truncated(length);
                let bytes = slice.read().unwrap();
                body.extend_from_slice(&bytes);
                chunks.push(match random.below(3) {
                    0 => ResponseChunk::Bytes(bytes),
                    _ => ResponseChunk::File(slice),
                });
            }
            buffer.push(body.len() as u32, chunks);
            let mut received = vec![0; 4 + body.len()];
            tokio::try_join!(buffer.write(&writer), peer.read_exact(&mut received))
                .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert!(received[4..] == body, "seed {seed}");
        }
    }

    #[test]
    fn small_slices_are_gathered_up_to_a_large_slice_or_the_size_limit() {
        let log = TestLog::new("gathered-slices");
        let unread_slices = |lengths: &[usize]| {
            let mut buffer = log.response(lengths);
            buffer.read_small_slices().unwrap();
            buffer.queue.iter().filter(|chunk| matches!(chunk, QueuedChunk::File(_))).count()
        };
        assert_eq!(unread_slices(&[15_000; 5]), 0);
        assert_eq!(unread_slices(&[100, SENDFILE_BYTES_MIN, 100]), 2);
        assert_eq!(unread_slices(&[15_000; 25]), 25 - GATHER_BYTES_MAX.div_ceil(15_000));
    }

    #[tokio::test]
    async fn truncated_file_fails_the_write() {
        let log = TestLog::new("truncated-slice");
        log.records.file().unwrap().set_len(50).unwrap();
        for length in [100, SENDFILE_BYTES_MIN] {
            let (mut stream, _peer) = pair().await;
            let error = log.response(&[length]).write(&stream.split().1).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[tokio::test]
    async fn records_that_have_replaced_a_slice_are_not_sent() {
        let mut log = TestLog::new("replaced-slice");
        log.log.truncate_to(0, 0).unwrap();
        let value = "x".repeat(SENDFILE_BYTES_MIN);
        log.log.append_as_follower(batch(&[&value]), LeaderEpoch(0), 0).unwrap();
        for length in [100, SENDFILE_BYTES_MIN] {
            let (mut stream, _peer) = pair().await;
            let error = log.response(&[length]).write(&stream.split().1).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn cold_small_slice_does_not_block_other_tasks() {
        let disk = MemoryDisk::new(1);
        let options = OpenLogOptions::new(PathBuf::from("/a-0"), Arc::default(), 0);
        let mut log = Log::open(Arc::new(disk.clone()), options).unwrap();
        log.append_as_follower(batch(&["x"]), LeaderEpoch(0), 0).unwrap();
        let slice = log.slices(0..1).unwrap().remove(0);
        let expected = slice.read().unwrap();
        let mut buffer = WriteBuffer::new(TIMEOUT);
        buffer.push(slice.len() as u32, vec![ResponseChunk::File(slice)]);
        disk.evict(block_until_another_task_runs);
        let (mut stream, mut peer) = pair().await;
        tokio::spawn(async move { buffer.write(&stream.split().1).await }).await.unwrap().unwrap();
        let mut received = Vec::new();
        peer.read_to_end(&mut received).await.unwrap();
        assert_eq!(received[4..], expected);
    }
}
