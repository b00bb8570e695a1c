//! `ottla-baseline`: the least that a server must do for a produce request, for benchmark P7.
//!
//! One thread reads requests, checks each batch's CRC, appends the batch to its partition's file
//! and responds. It does not validate records, assign offsets, maintain indexes or sync.
//!
//! A readable connection costs one `recv` and one `send`, however many requests have arrived, and
//! each batch costs one `pwrite` directly from the receive buffer. Nothing is allocated per request.
//!
//! The server understands only the requests of `ottla-load produce`. It exits on any error, so that
//! a faulty run cannot yield a measurement.

mod connection;
mod log;
mod protocol;

use anyhow::{Context, Result};
use clap::Parser;
use rustix::buffer::spare_capacity;
use rustix::event::epoll;
use rustix::io::retry_on_intr;
use std::net::TcpListener;
use std::path::PathBuf;

use connection::Connection;
use log::Log;

/// The listener's event token. A connection's token is its index.
const LISTENER: u64 = u64::MAX;
/// Maximum number of events per poll.
const EVENTS_MAX: usize = 256;

/// Minimal produce server for benchmarks
#[derive(Debug, Parser)]
#[command(name = "ottla-baseline")]
struct Options {
    /// host:port
    #[arg(long)]
    listen: String,
    /// An existing directory for the log files
    #[arg(long)]
    directory: PathBuf,
    #[arg(long, default_value_t = 16)]
    partitions: usize,
    /// Allocate disk blocks and page cache ahead of the appends
    #[arg(long)]
    preallocate: bool,
}

fn main() -> Result<()> {
    let options = Options::parse();
    let mut logs = Vec::new();
    for partition in 0..options.partitions {
        let path = options.directory.join(format!("{partition}.log"));
        logs.push(Log::create(&path, options.preallocate)?);
    }
    let listener = TcpListener::bind(&options.listen)
        .with_context(|| format!("cannot listen on {}", options.listen))?;
    serve(&listener, &mut logs)
}

fn serve(listener: &TcpListener, logs: &mut [Log]) -> Result<()> {
    let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    epoll::add(&poller, listener, epoll::EventData::new_u64(LISTENER), epoll::EventFlags::IN)?;
    let mut connections = Vec::new();
    let mut events = Vec::with_capacity(EVENTS_MAX);
    loop {
        retry_on_intr(|| epoll::wait(&poller, spare_capacity(&mut events), None))?;
        for event in events.drain(..) {
            if event.data.u64() == LISTENER {
                let (stream, _) = listener.accept()?;
                stream.set_nodelay(true)?;
                let token = epoll::EventData::new_u64(connections.len() as u64);
                epoll::add(&poller, &stream, token, epoll::EventFlags::IN)?;
                connections.push(Some(Connection::new(stream)));
                continue;
            }
            let slot = &mut connections[usize::try_from(event.data.u64())?];
            let connection = slot.as_mut().expect("a closed socket has no events");
            if connection.serve(|partition, batch| append(logs, partition, batch))?.is_break() {
                *slot = None;
            }
        }
    }
}

fn append(logs: &mut [Log], partition: u32, batch: &[u8]) -> Result<()> {
    let log = logs.get_mut(partition as usize).context("unknown partition")?;
    log.append(batch).context("cannot append a batch")
}
