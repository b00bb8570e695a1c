//! Polls many connections from one thread.

use anyhow::{Context, Result, bail};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::fd::OwnedFd;
use std::io::Read;
use std::net::TcpStream;
use std::time::Duration;

/// Maximum number of events per poll.
const EVENTS_MAX: usize = 256;

/// A connection and its partially received response.
#[derive(Debug)]
pub struct LoadConnection {
    pub stream: TcpStream,
    pub received: Vec<u8>,
}

/// Opens connections.
pub fn open(bootstrap: &str, count: usize) -> Result<Vec<LoadConnection>> {
    let connection = |_| {
        let stream = TcpStream::connect(bootstrap).context("cannot connect")?;
        stream.set_nodelay(true)?;
        Ok(LoadConnection { stream, received: Vec::new() })
    };
    (0..count).map(connection).collect()
}

/// Reports which connections are readable.
pub struct Poller {
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
}

impl Poller {
    /// Registers the connections, which are identified by their index.
    pub fn new(connections: &[LoadConnection]) -> Result<Poller> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        for (index, connection) in connections.iter().enumerate() {
            let data = epoll::EventData::new_u64(index as u64);
            epoll::add(&epoll, &connection.stream, data, epoll::EventFlags::IN)?;
        }
        Ok(Poller { epoll, events: Vec::with_capacity(EVENTS_MAX) })
    }

    /// Waits up to `max_wait` and returns the indexes of the readable connections.
    pub fn ready(&mut self, max_wait: Duration) -> Result<Vec<usize>> {
        self.events.clear();
        let timeout = Timespec::try_from(max_wait)?;
        match epoll::wait(&self.epoll, spare_capacity(&mut self.events), Some(&timeout)) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok(Vec::new()),
            Err(error) => return Err(error.into()),
        }
        let indexes = self.events.iter().map(|event| usize::try_from(event.data.u64()));
        Ok(indexes.collect::<Result<_, _>>()?)
    }
}

impl LoadConnection {
    /// Reads the available bytes, blocking if there are none.
    pub fn read(&mut self, scratch: &mut [u8]) -> Result<()> {
        let count = self.stream.read(scratch)?;
        if count == 0 {
            bail!("the server closed a connection");
        }
        self.received.extend_from_slice(&scratch[..count]);
        Ok(())
    }

    /// Passes each complete frame to `take`, without its length prefix. Returns the number of
    /// frames.
    pub fn frames(&mut self, mut take: impl FnMut(&[u8]) -> Result<()>) -> Result<usize> {
        let mut position = 0;
        let mut count = 0;
        while let Some(prefix) = self.received[position..].first_chunk::<4>() {
            let length = usize::try_from(u32::from_be_bytes(*prefix))?;
            let Some(frame) = self.received.get(position + 4..position + 4 + length) else { break };
            take(frame)?;
            position += 4 + length;
            count += 1;
        }
        self.received.drain(..position);
        Ok(count)
    }
}
