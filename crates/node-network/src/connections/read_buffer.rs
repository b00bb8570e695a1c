//! A connection's read buffer. A single read picks up all requests that have arrived.
//!
//! An idle connection holds no buffer, and connections on the same thread reuse a spare buffer. The
//! idle timer and the shutdown signal are registered once per connection and polled only after a
//! wakeup, so waiting for the next request has no extra cost.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::thread::LocalKey;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, timeout};

use super::budget::MemoryBudget;
use super::connection::{Disconnect, RequestLimit, incomplete_request, oversized};
use super::halves::Incoming;

/// Read size when no large request is expected.
pub(super) const READ_BYTES: usize = 16 * 1024;

/// Read size for a producer that pipelines batches. It holds five batches of the default size.
const READ_AHEAD_BYTES: usize = 128 * 1024;

/// Maximum size of one allocation for a request whose length is known but whose bytes have not
/// arrived.
const RESERVE_BYTES_MAX: usize = 1 << 20;

/// Minimum rate at which a request with a memory reservation must arrive while other connections
/// wait for memory.
const MIN_RATE_BYTES: usize = 16 * 1024;
const MIN_RATE_WINDOW: Duration = Duration::from_secs(3);

thread_local! {
    /// A spare read buffer, usually from the most recent connection. It is likely still in the CPU
    /// cache, and allocations of this size are slow.
    static SPARE: Cell<Option<BytesMut>> = const { Cell::new(None) };
    static READ_AHEAD_SPARE: Cell<Option<BytesMut>> = const { Cell::new(None) };
}

/// The amount to read before the length of the next request is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadSize {
    Normal,
    /// Enough for several batches, so that they share one read and their responses share one write.
    ReadAhead,
}

impl ReadSize {
    /// Returns the size that suits a series of requests of `length` bytes. Small requests already
    /// share a normal read, and the start of a large request has to be copied to a larger buffer.
    pub(super) fn for_requests(length: usize) -> Self {
        if (READ_BYTES / 4..READ_AHEAD_BYTES).contains(&length) {
            Self::ReadAhead
        } else {
            Self::Normal
        }
    }

    fn bytes(self) -> usize {
        match self {
            Self::Normal => READ_BYTES,
            Self::ReadAhead => READ_AHEAD_BYTES,
        }
    }

    fn spare(self) -> &'static LocalKey<Cell<Option<BytesMut>>> {
        match self {
            Self::Normal => &SPARE,
            Self::ReadAhead => &READ_AHEAD_SPARE,
        }
    }
}

/// Result of waiting for bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadEvent {
    Bytes,
    Idle,
    /// The request is arriving too slowly while other connections wait for its reserved memory.
    Slow,
    /// The peer closed the connection, or the node is shutting down.
    Closed,
}

/// Received bytes that have not been handled yet.
pub(super) struct ReadBuffer {
    buffer: BytesMut,
    read_size: ReadSize,
    /// The size of the buffer's allocation, or `None` if it may have grown.
    allocated_size: Option<ReadSize>,
    idle_timeout: Duration,
    /// Start of the current idle period; `None` until the connection starts waiting.
    idle_since: Option<Instant>,
    timer: Pin<Box<Sleep>>,
    stopping: watch::Receiver<bool>,
    stopped: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// True once the timer and the shutdown signal have been polled, which registers their wakers.
    is_armed: bool,
}

impl ReadBuffer {
    /// Creates an empty inbox that stops waiting after `idle_timeout`, or when `stopping` becomes true.
    pub(super) fn new(idle_timeout: Duration, stopping: watch::Receiver<bool>) -> Self {
        let mut signal = stopping.clone();
        Self {
            buffer: BytesMut::new(),
            read_size: ReadSize::Normal,
            allocated_size: None,
            idle_timeout,
            idle_since: None,
            timer: Box::pin(tokio::time::sleep(idle_timeout)),
            stopping,
            stopped: Box::pin(async move {
                let _ = signal.wait_for(|stopping| *stopping).await;
            }),
            is_armed: false,
        }
    }

    /// Also stops waiting when `signal` resolves. This may go unnoticed while the connection is
    /// busy, so the caller must check for it after each request.
    pub(super) fn also_stop_on(&mut self, signal: impl Future<Output = ()> + Send + 'static) {
        let mut stopping = self.stopping.clone();
        self.stopped = Box::pin(async move {
            tokio::select! {
                biased;
                () = signal => {}
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        });
        self.is_armed = false;
    }

    /// Sets the size of later reads.
    pub(super) fn set_read_size(&mut self, read_size: ReadSize) {
        self.read_size = read_size;
    }

    /// Returns true when the first `needed` bytes have arrived.
    pub(super) fn has(&self, needed: usize) -> bool {
        self.buffer.len() >= needed
    }

    /// Returns the length of the next frame, once its four-byte prefix has arrived.
    pub(super) fn frame_length(&self) -> Option<i32> {
        self.buffer.first_chunk::<4>().map(|prefix| i32::from_be_bytes(*prefix))
    }

    /// Returns the API key of the next frame, once it has arrived.
    pub(super) fn frame_api(&self) -> Option<[u8; 2]> {
        self.buffer.get(4..)?.first_chunk().copied()
    }

    /// Reads until the first `needed` bytes have arrived. Pass `budget` if memory is reserved for
    /// them; a slow request is then aborted when other connections wait for memory.
    ///
    /// # Errors
    /// The outer error is an I/O error. The inner error says why no more bytes will be read.
    pub(super) async fn fill(
        &mut self,
        stream: &mut impl Incoming,
        needed: usize,
        budget: Option<&MemoryBudget>,
    ) -> io::Result<Result<(), ReadEvent>> {
        if self.has(needed) {
            return Ok(Ok(()));
        }
        let mut window_start = (Instant::now(), self.buffer.len());
        while !self.has(needed) {
            // The rest of a large request is read in place; its memory was taken from the budget.
            self.reserve((needed - self.buffer.len()).min(RESERVE_BYTES_MAX));
            if let Ok(read) = timeout(MIN_RATE_WINDOW, self.read(stream)).await {
                match read? {
                    ReadEvent::Bytes => {}
                    next => return Ok(Err(next)),
                }
            }
            if window_start.0.elapsed() >= MIN_RATE_WINDOW {
                let is_slow = self.buffer.len() - window_start.1 < MIN_RATE_BYTES;
                if is_slow && budget.is_some_and(MemoryBudget::has_waiters) {
                    return Ok(Err(ReadEvent::Slow));
                }
                window_start = (Instant::now(), self.buffer.len());
            }
        }
        Ok(Ok(()))
    }

    /// Waits for a whole frame and returns it without its length prefix.
    pub(super) async fn next_frame(
        &mut self,
        stream: &mut impl Incoming,
        limit: RequestLimit,
    ) -> Result<Bytes, Disconnect> {
        let announced = loop {
            if let Some(length) = self.frame_length() {
                break length;
            }
            match self.read(stream).await? {
                ReadEvent::Bytes => {}
                next => return Err(incomplete_request(next, 0)),
            }
        };
        let length = match usize::try_from(announced) {
            Ok(length) if length <= limit.bytes_max => length,
            _ => return Err(oversized(announced, limit)),
        };
        let filled = self.fill(stream, 4 + length, None).await?;
        filled.map_err(|next| incomplete_request(next, length))?;
        Ok(self.take(length))
    }

    /// Restarts the idle period at `at`, because the peer was waiting for a response until then.
    pub(super) fn reset_idle(&mut self, at: Instant) {
        self.idle_since = Some(at);
    }

    /// Removes a fully received frame of `length` bytes and returns it without its length prefix.
    pub(super) fn take(&mut self, length: usize) -> Bytes {
        self.idle_since = None;
        self.buffer.advance(4);
        let frame = self.buffer.split_to(length).freeze();
        // A buffer that grew for this request is freed with it. The next large request, on any
        // connection, can then reuse memory that is still mapped and in the CPU cache.
        if self.allocated_size.is_none() && self.buffer.is_empty() {
            self.release_buffer();
        }
        frame
    }

    /// Waits for data and reads what is available.
    pub(super) async fn read(&mut self, stream: &mut impl Incoming) -> io::Result<ReadEvent> {
        loop {
            if let Some(next) = self.ready(stream).await? {
                return Ok(next);
            }
            self.make_room();
            // `Pending` means that the readiness event was spurious.
            let buffer = &mut self.buffer;
            let read = poll_fn(|context| Poll::Ready(stream.poll_read(context, buffer))).await;
            if let Poll::Ready(count) = read {
                self.idle_since = None;
                return Ok(if count? == 0 { ReadEvent::Closed } else { ReadEvent::Bytes });
            }
        }
    }

    fn make_room(&mut self) {
        if self.buffer.capacity() == 0 {
            self.release_buffer();
            let spare = self.read_size.spare().take();
            self.buffer = spare.unwrap_or_else(|| BytesMut::with_capacity(self.read_size.bytes()));
            self.allocated_size = Some(self.read_size);
        } else if self.buffer.capacity() == self.buffer.len() {
            self.reserve(READ_BYTES);
        }
    }

    /// Makes room for at least `additional` bytes.
    fn reserve(&mut self, additional: usize) {
        if self.buffer.capacity() - self.buffer.len() >= additional {
            return;
        }
        let additional = additional.max(self.read_size.bytes().saturating_sub(self.buffer.len()));
        if !self.buffer.try_reclaim(additional) {
            self.buffer.reserve(additional);
            self.allocated_size = None;
        }
    }

    /// Makes the empty buffer this thread's spare, unless a request still references it.
    fn release_buffer(&mut self) {
        let mut buffer = std::mem::take(&mut self.buffer);
        if let Some(size) = self.allocated_size.take()
            && buffer.try_reclaim(size.bytes())
        {
            size.spare().set(Some(buffer));
        }
    }

    /// Waits until the socket is readable and returns `None`, or returns the reason to stop
    /// reading.
    async fn ready(&mut self, stream: &mut impl Incoming) -> io::Result<Option<ReadEvent>> {
        let mut is_first = true;
        poll_fn(|context| {
            if let Poll::Ready(ready) = stream.poll_ready(context) {
                return Poll::Ready(ready.map(|()| None));
            }
            let must_poll = !is_first || self.begin_waiting();
            is_first = false;
            if !must_poll {
                return Poll::Pending;
            }
            self.poll_signals(context).map(|next| Ok(Some(next)))
        })
        .await
    }

    /// Prepares to wait on a socket with no data. Returns true if the timer and the shutdown signal
    /// must be polled. Each wakes the connection only once, possibly while it was waiting for
    /// something else.
    fn begin_waiting(&mut self) -> bool {
        if self.buffer.is_empty() {
            self.release_buffer();
        }
        self.idle_since.get_or_insert_with(Instant::now);
        !self.is_armed || self.timer.is_elapsed() || self.stopping.has_changed().unwrap_or(true)
    }

    /// Polls the stop signal and the idle timer.
    fn poll_signals(&mut self, context: &mut Context<'_>) -> Poll<ReadEvent> {
        self.is_armed = true;
        if self.stopped.as_mut().poll(context).is_ready() {
            return Poll::Ready(ReadEvent::Closed);
        }
        while self.timer.as_mut().poll(context).is_ready() {
            let deadline = self.idle_since.unwrap_or_else(Instant::now) + self.idle_timeout;
            if deadline <= Instant::now() {
                return Poll::Ready(ReadEvent::Idle);
            }
            self.timer.as_mut().reset(deadline);
        }
        Poll::Pending
    }
}

/// Polls a future once.
pub(super) async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Poll<F::Output> {
    poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::super::fixture::pair;
    use super::*;
    use ottla_world::Random;
    use ottla_world::memory::SeededRandom;
    use tokio::io::AsyncWriteExt;

    const LIMIT: RequestLimit = RequestLimit { key: "limit", bytes_max: 1 << 20 };

    /// Bytes that have already arrived. Counts the reads.
    struct Arrived {
        bytes: BytesMut,
        read_bytes_max: usize,
        reads: usize,
    }

    impl Arrived {
        fn new(frames: &[Vec<u8>]) -> Self {
            let mut bytes = BytesMut::new();
            for frame in frames {
                bytes.extend_from_slice(&(frame.len() as u32).to_be_bytes());
                bytes.extend_from_slice(frame);
            }
            Self { bytes, read_bytes_max: usize::MAX, reads: 0 }
        }
    }

    impl Incoming for Arrived {
        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_read(
            &mut self,
            _: &mut Context<'_>,
            buffer: &mut BytesMut,
        ) -> Poll<io::Result<usize>> {
            let room = buffer.capacity() - buffer.len();
            let count = self.bytes.len().min(room).min(self.read_bytes_max);
            buffer.extend_from_slice(&self.bytes.split_to(count));
            self.reads += 1;
            Poll::Ready(Ok(count))
        }
    }

    #[tokio::test]
    async fn pipelined_batches_share_a_read() {
        let (_stop, stopping) = watch::channel(false);
        let mut read_buffer = ReadBuffer::new(Duration::from_secs(60), stopping);
        let frames = vec![vec![7; 16_500]; 5];
        let mut stream = Arrived::new(&frames);
        read_buffer.set_read_size(ReadSize::for_requests(frames[0].len()));
        for frame in frames {
            assert!(read_buffer.next_frame(&mut stream, LIMIT).await.unwrap() == frame);
        }
        assert_eq!(stream.reads, 1);
    }

    #[tokio::test]
    async fn large_request_owns_its_buffer() {
        let (_stop, stopping) = watch::channel(false);
        let mut read_buffer = ReadBuffer::new(Duration::from_secs(60), stopping);
        let mut stream = Arrived::new(&vec![vec![7; 500_000]; 2]);
        for _ in 0..2 {
            assert!(read_buffer.next_frame(&mut stream, LIMIT).await.unwrap().is_unique());
        }
    }

    #[tokio::test]
    async fn changes_of_read_size_preserve_the_frames_and_the_sizes_of_the_spares() {
        let (_stop, stopping) = watch::channel(false);
        for seed in 0..100 {
            let random = SeededRandom::new(seed);
            let length = || random.below(1 << random.below(19)) as usize;
            let frames: Vec<_> = (0..30).map(|byte| vec![byte; length()]).collect();
            let mut read_buffer = ReadBuffer::new(Duration::from_secs(60), stopping.clone());
            let mut held = Vec::new();
            for burst in frames.chunks(3) {
                let mut stream = Arrived::new(burst);
                for sent in burst {
                    stream.read_bytes_max = 1000 + length();
                    let frame = read_buffer.next_frame(&mut stream, LIMIT).await.unwrap();
                    assert!(frame == *sent, "seed {seed}");
                    read_buffer.set_read_size(ReadSize::for_requests(frame.len()));
                    if random.below(5) == 0 {
                        held.push((frame, sent));
                    }
                }
                read_buffer.begin_waiting();
                for size in [ReadSize::Normal, ReadSize::ReadAhead] {
                    if let Some(spare) = size.spare().take() {
                        assert_eq!(spare.capacity(), size.bytes(), "seed {seed}");
                        size.spare().set(Some(spare));
                    }
                }
            }
            assert!(held.iter().all(|(frame, sent)| frame == *sent), "seed {seed}");
        }
    }

    #[tokio::test]
    async fn frames_are_whole_however_they_arrive() {
        let (mut stream, mut peer) = pair().await;
        let (mut stream, _) = stream.split();
        let (_stop, stopping) = watch::channel(false);
        let mut read_buffer = ReadBuffer::new(Duration::from_secs(60), stopping);
        let large = vec![7; 300_000];
        let sent = [&b"one"[..], b"", &large, b"last"];
        let sending = async {
            let mut bytes = Vec::new();
            for frame in sent {
                bytes.extend_from_slice(
                    &u32::try_from(frame.len()).expect("the length fits").to_be_bytes(),
                );
                bytes.extend_from_slice(frame);
            }
            for chunk in bytes.chunks(7_777) {
                peer.write_all(chunk).await.expect("written");
            }
            peer
        };
        let receiving = async {
            let mut frames = Vec::new();
            while frames.len() < sent.len() {
                match read_buffer.frame_length() {
                    Some(length) => {
                        let length = usize::try_from(length).expect("a length");
                        let filled = read_buffer.fill(&mut stream, 4 + length, None).await;
                        filled.expect("readable").expect("more bytes arrive");
                        frames.push(read_buffer.take(length));
                    }
                    None => {
                        assert_eq!(
                            read_buffer.read(&mut stream).await.expect("readable"),
                            ReadEvent::Bytes
                        );
                    }
                }
            }
            frames
        };
        let (peer, frames) = tokio::join!(sending, receiving);
        assert_eq!(frames, sent);
        drop(peer);
        assert_eq!(read_buffer.read(&mut stream).await.expect("readable"), ReadEvent::Closed);
    }

    #[tokio::test]
    async fn idle_connection_passes_its_buffer_on() {
        let (_stop, stopping) = watch::channel(false);
        let mut connections = Vec::new();
        for _ in 0..2 {
            connections
                .push((pair().await, ReadBuffer::new(Duration::from_secs(60), stopping.clone())));
        }
        let mut addresses = Vec::new();
        for ((stream, peer), read_buffer) in &mut connections {
            let (mut stream, _) = stream.split();
            for round in 0..2 {
                peer.write_all(b"\0\0\0\x01a").await.expect("written");
                assert_eq!(
                    read_buffer.read(&mut stream).await.expect("readable"),
                    ReadEvent::Bytes
                );
                let frame = read_buffer.take(1);
                addresses.push(frame.as_ptr());
                let held = (round == 1).then_some(frame);
                assert!(poll_once(pin!(read_buffer.read(&mut stream))).await.is_pending());
                let spare = SPARE.take();
                assert_eq!(spare.is_none(), held.is_some(), "a request in use keeps its buffer");
                SPARE.set(spare);
                assert_eq!(read_buffer.buffer.capacity(), 0, "an idle connection has no buffer");
            }
        }
        assert_eq!(addresses[0], addresses[1]);
    }

    #[tokio::test]
    async fn every_wait_ends_when_the_node_stops() {
        let (mut stream, mut peer) = pair().await;
        let (mut stream, _) = stream.split();
        let (stop, stopping) = watch::channel(false);
        let mut read_buffer = ReadBuffer::new(Duration::from_secs(60), stopping);
        peer.write_all(b"\0\0\0\x01").await.expect("written");
        assert_eq!(read_buffer.read(&mut stream).await.expect("readable"), ReadEvent::Bytes);
        assert!(poll_once(pin!(read_buffer.read(&mut stream))).await.is_pending());
        // The signal arrives while the connection is not reading.
        stop.send(true).expect("received");
        tokio::task::yield_now().await;
        assert_eq!(read_buffer.read(&mut stream).await.expect("readable"), ReadEvent::Closed);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_time_begins_with_the_wait_for_bytes() {
        let (mut stream, _peer) = pair().await;
        let (mut stream, _) = stream.split();
        let (_stop, stopping) = watch::channel(false);
        let idle_timeout = Duration::from_secs(600);
        let mut read_buffer = ReadBuffer::new(idle_timeout, stopping);
        assert!(poll_once(pin!(read_buffer.read(&mut stream))).await.is_pending());
        // Time spent handling a request does not count as idle.
        tokio::time::advance(2 * idle_timeout).await;
        read_buffer.idle_since = None;
        let started_at = Instant::now();
        assert_eq!(read_buffer.read(&mut stream).await.expect("readable"), ReadEvent::Idle);
        assert!(started_at.elapsed() >= idle_timeout, "{:?}", started_at.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_request_ends_only_while_others_wait_for_memory() {
        let (mut stream, mut peer) = pair().await;
        let (mut stream, _) = stream.split();
        let (_stop, stopping) = watch::channel(false);
        let idle_timeout = Duration::from_secs(600);
        let mut read_buffer = ReadBuffer::new(idle_timeout, stopping);
        peer.write_all(b"\0\x10\0\0").await.expect("written");
        let budget = MemoryBudget::new(1 << 20);
        let _reservation = budget.reserve(1 << 20).await;
        let started_at = Instant::now();
        let filled = read_buffer.fill(&mut stream, 1 << 20, Some(&budget)).await.expect("readable");
        assert_eq!((filled, started_at.elapsed() >= idle_timeout), (Err(ReadEvent::Idle), true));
        let mut waiter = pin!(budget.reserve(1));
        assert!(poll_once(waiter.as_mut()).await.is_pending());
        read_buffer.idle_since = None;
        let started_at = Instant::now();
        let filled = read_buffer.fill(&mut stream, 1 << 20, Some(&budget)).await.expect("readable");
        assert_eq!(
            (filled, started_at.elapsed() < 2 * MIN_RATE_WINDOW),
            (Err(ReadEvent::Slow), true)
        );
    }
}
