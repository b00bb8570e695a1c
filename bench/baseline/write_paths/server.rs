//! A single-threaded server that checks CRCs, assigns offsets and serves one tailing consumer.
//!
//! A fetch is one byte. The server responds as soon as there are unread batches, with their total
//! length and then the batches of each partition after the partition's index and length.

use anyhow::{Result, ensure};
use ottla_wire::frame::frame_length;
use ottla_wire::records::BatchView;
use rustix::buffer::spare_capacity;
use rustix::event::epoll;
use rustix::io::retry_on_intr;
use std::borrow::Cow;
use std::fs::File;
use std::io::{IoSlice, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::time::Instant;

use crate::protocol::Request;
use crate::store::{Append, Store};

/// Holds all the requests that a connection has in flight.
const BUFFER_BYTES: usize = 128 << 10;
/// As in Ottla, smaller ranges of a file are copied.
const SENDFILE_BYTES_MIN: usize = 16 << 10;
const EXPIRY_INTERVAL_MS: i64 = 250;

#[derive(Clone, Default)]
struct Partition {
    batches: u64,
    end: usize,
    fetched: usize,
}

#[derive(Clone, Default)]
struct Buffers {
    input: Vec<u8>,
    filled: usize,
    parsed: usize,
    output: Vec<u8>,
}

pub struct Server<'a> {
    store: &'a mut dyn Store,
    files: &'a [File],
    /// The consumer's connection, followed by the producer's connections.
    streams: Vec<TcpStream>,
    buffers: Vec<Buffers>,
    partitions: Vec<Partition>,
    unread_partitions: Vec<usize>,
    pub bytes_fetched_from_memory: usize,
}

impl<'a> Server<'a> {
    pub fn new(store: &'a mut dyn Store, files: &'a [File], streams: Vec<TcpStream>) -> Self {
        let buffers = Buffers { input: vec![0; BUFFER_BYTES], ..Buffers::default() };
        Server {
            store,
            files,
            buffers: vec![buffers; streams.len()],
            streams,
            partitions: vec![Partition::default(); files.len()],
            unread_partitions: Vec::new(),
            bytes_fetched_from_memory: 0,
        }
    }

    /// Serves until all connections are closed. Up to `group_size` connections share an append.
    pub fn run(&mut self, group_size: usize) -> Result<()> {
        let poller = poller(&self.streams)?;
        let mut open = self.streams.len();
        let mut events = Vec::with_capacity(open);
        let mut producers = Vec::new();
        let mut is_fetch_waiting = false;
        let mut expired_ms = 0;
        let started_at = Instant::now();
        while open > 0 {
            events.clear();
            retry_on_intr(|| epoll::wait(&poller, spare_capacity(&mut events), None))?;
            let now_ms = started_at.elapsed().as_millis() as i64;
            for group in events.chunks(group_size) {
                producers.clear();
                for index in group.iter().map(|event| event.data.u64() as usize) {
                    let buffers = &mut self.buffers[index];
                    let count = self.streams[index].read(&mut buffers.input[buffers.filled..])?;
                    if count == 0 {
                        epoll::delete(&poller, &self.streams[index])?;
                        open -= 1;
                    } else if index == 0 {
                        is_fetch_waiting = true;
                    } else {
                        buffers.filled += count;
                        producers.push(index);
                    }
                }
                self.produce(&producers, now_ms)?;
            }
            if is_fetch_waiting && !self.unread_partitions.is_empty() {
                self.fetch()?;
                is_fetch_waiting = false;
            }
            if now_ms - expired_ms >= EXPIRY_INTERVAL_MS {
                self.store.expire(now_ms)?;
                expired_ms = now_ms;
            }
        }
        Ok(())
    }

    fn produce(&mut self, connections: &[usize], now_ms: i64) -> Result<()> {
        let mut appends = Vec::with_capacity(8);
        let all = self.buffers.iter_mut().enumerate();
        for (_, buffers) in all.filter(|(index, _)| connections.contains(index)) {
            let mut rest = &mut buffers.input[..buffers.filled];
            while let Some(length) = frame_length(rest, BUFFER_BYTES)?
                && let Some(frame) = rest.split_off_mut(..4 + length)
            {
                let request = Request::parse(&frame[4..])?;
                BatchView::first(request.batch)?.check_crc()?;
                request.write_response(&mut buffers.output);
                let partition = request.partition as usize;
                let start = request.batch.as_ptr().addr() - frame.as_ptr().addr();
                let range = start..start + request.batch.len();
                let batch = &mut frame[range];
                let state = &mut self.partitions[partition];
                batch[..8].copy_from_slice(&state.batches.to_be_bytes());
                if state.fetched == state.end {
                    self.unread_partitions.push(partition);
                }
                appends.push(Append { partition, position: state.end, batch });
                state.batches += 1;
                state.end += batch.len();
            }
            buffers.parsed = buffers.filled - rest.len();
        }
        self.store.append(&mut appends, now_ms)?;
        for &index in connections {
            let buffers = &mut self.buffers[index];
            self.streams[index].write_all(&buffers.output)?;
            buffers.output.clear();
            buffers.input.copy_within(buffers.parsed..buffers.filled, 0);
            buffers.filled -= buffers.parsed;
        }
        Ok(())
    }

    fn fetch(&mut self) -> Result<()> {
        let mut response = Response { stream: &self.streams[0], chunks: Vec::new() };
        let unread = self.unread_partitions.iter().map(|index| &self.partitions[*index]);
        response.push_numbers([unread.map(|state| 8 + state.end - state.fetched).sum()]);
        for partition in self.unread_partitions.drain(..) {
            let state = &mut self.partitions[partition];
            response.push_numbers([partition, state.end - state.fetched]);
            for (position, bytes) in self.store.gathered(partition, state.fetched) {
                response.push_file(&self.files[partition], state.fetched..position)?;
                response.chunks.push(bytes.into());
                self.bytes_fetched_from_memory += bytes.len();
                state.fetched = position + bytes.len();
            }
            response.push_file(&self.files[partition], state.fetched..state.end)?;
            state.fetched = state.end;
        }
        response.flush()
    }
}

struct Response<'a> {
    stream: &'a TcpStream,
    chunks: Vec<Cow<'a, [u8]>>,
}

impl Response<'_> {
    fn push_numbers<const N: usize>(&mut self, numbers: [usize; N]) {
        self.chunks.push(numbers.map(|number| (number as u32).to_be_bytes()).concat().into());
    }

    fn push_file(&mut self, file: &File, range: Range<usize>) -> Result<()> {
        let mut position = range.start as u64;
        if range.len() >= SENDFILE_BYTES_MIN {
            self.flush()?;
            let sent = rustix::fs::sendfile(self.stream, file, Some(&mut position), range.len())?;
            ensure!(sent == range.len(), "short sendfile");
        } else if !range.is_empty() {
            let mut bytes = vec![0; range.len()];
            file.read_exact_at(&mut bytes, position)?;
            self.chunks.push(bytes.into());
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let mut slices: Vec<_> = self.chunks.iter().map(|chunk| IoSlice::new(chunk)).collect();
        let mut rest = &mut slices[..];
        while !rest.is_empty() {
            let written = self.stream.write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, written);
        }
        self.chunks.clear();
        Ok(())
    }
}

/// Creates an epoll instance that identifies readable streams by their index.
pub fn poller(streams: &[TcpStream]) -> Result<OwnedFd> {
    let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    for (index, stream) in (0..).zip(streams) {
        epoll::add(&poller, stream, epoll::EventData::new_u64(index), epoll::EventFlags::IN)?;
    }
    Ok(poller)
}
