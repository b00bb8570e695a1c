//! An HTTP proxy that gives a local object store the latency of a remote one.
//!
//! A request is answered after 50 ms, or after 500 ms for a seeded 2% of the requests. Half of those
//! are delayed before they reach the store, and the others after it has applied them.

use anyhow::Result;
use harness::random::Random;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

const LATENCY: Duration = Duration::from_millis(50);
const SLOW_LATENCY: Duration = Duration::from_millis(500);
/// The part of the latency that is left for the store itself.
const STORE_TIME: Duration = Duration::from_millis(40);
const SEED: u64 = 1;

/// A running proxy, which stops accepting connections when it is dropped.
pub struct SlowBucket {
    pub address: SocketAddr,
    random: Mutex<Random>,
    requests: AtomicU64,
    writes: AtomicU64,
}

impl SlowBucket {
    pub fn start(store: SocketAddr) -> Result<Arc<SlowBucket>> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let proxy = Arc::new(SlowBucket {
            address: listener.local_addr()?,
            random: Mutex::new(Random::from_seed(SEED)),
            requests: AtomicU64::new(0),
            writes: AtomicU64::new(0),
        });
        let weak = Arc::downgrade(&proxy);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Some(proxy) = weak.upgrade() else { return };
                // An error closes the connection, which the client reports.
                thread::spawn(move || proxy.serve(&client, store));
            }
        });
        Ok(proxy)
    }

    /// Returns the numbers of requests and of writes since the last call.
    pub fn take_counts(&self) -> (u64, u64) {
        (self.requests.swap(0, Ordering::Relaxed), self.writes.swap(0, Ordering::Relaxed))
    }

    fn serve(&self, client: &TcpStream, store: SocketAddr) -> Result<()> {
        let store = &TcpStream::connect(store)?;
        client.set_nodelay(true)?;
        store.set_nodelay(true)?;
        let (sender, due_times) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(move || {
                let _ = forward_responses(store, client, &due_times);
                client.shutdown(Shutdown::Both)
            });
            let outcome = self.forward_requests(client, store, &sender);
            store.shutdown(Shutdown::Both)?;
            outcome
        })
    }

    fn forward_requests(
        &self,
        client: &TcpStream,
        mut store: &TcpStream,
        due_times: &mpsc::Sender<Instant>,
    ) -> Result<()> {
        let mut client = BufReader::new(client);
        while let Some(request) = read_request(&mut client)? {
            self.requests.fetch_add(1, Ordering::Relaxed);
            self.writes.fetch_add(request.starts_with(b"PUT ").into(), Ordering::Relaxed);
            let percentile = self.random.lock().unwrap_or_else(PoisonError::into_inner).below(100);
            let (applied_after, answered_after) = match percentile {
                0 => (SLOW_LATENCY, SLOW_LATENCY),
                1 => (LATENCY, SLOW_LATENCY),
                _ => (LATENCY, LATENCY),
            };
            due_times.send(Instant::now() + answered_after)?;
            thread::sleep(applied_after.saturating_sub(STORE_TIME));
            store.write_all(&request)?;
        }
        Ok(())
    }
}

impl Drop for SlowBucket {
    fn drop(&mut self) {
        // Wake the accepting thread, so that it exits.
        let _ = TcpStream::connect(self.address);
    }
}

/// Reads a request with its body. Returns `None` if the client has closed the connection.
fn read_request(client: &mut impl BufRead) -> Result<Option<Vec<u8>>> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if client.read_line(&mut head)? == 0 {
            return Ok(None);
        }
    }
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let length = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let length = length.map_or(Ok(0), |(_, value)| value.trim().parse())?;
    let mut request = head.into_bytes();
    client.take(length).read_to_end(&mut request)?;
    Ok(Some(request))
}

/// Holds each response until it is due. A connection has one request in flight.
fn forward_responses(
    mut store: &TcpStream,
    mut client: &TcpStream,
    due_times: &mpsc::Receiver<Instant>,
) -> Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = store.read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        if let Ok(due) = due_times.try_recv() {
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        client.write_all(&buffer[..length])?;
    }
}
