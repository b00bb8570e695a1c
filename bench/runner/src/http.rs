//! A minimal HTTP client for timing requests on one connection.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::server::Process;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns the median request latency in microseconds.
pub fn median_us(count: u64, mut request: impl FnMut(u64) -> Result<()>) -> Result<f64> {
    let mut times = Vec::new();
    for number in 0..count {
        let started_at = Instant::now();
        request(number)?;
        times.push(started_at.elapsed().as_secs_f64() * 1e6);
    }
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied().context("no requests were sent")
}

/// A persistent connection.
pub struct Connection {
    address: String,
    stream: BufReader<TcpStream>,
}

impl Connection {
    /// Connects to a server as soon as it is listening.
    pub fn wait_for(server: &Process) -> Result<Connection> {
        let connect = || Ok(Connection::open(server.bootstrap()).ok());
        server.poll("the server to listen", TIMEOUT, POLL_INTERVAL, connect)
    }

    pub fn open(address: &str) -> Result<Connection> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Connection { address: address.to_owned(), stream: BufReader::new(stream) })
    }

    /// Sends a request and returns the response body. The status must be 200.
    pub fn send(&mut self, method: &str, path: &str, body: &str) -> Result<String> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n{body}",
            self.address,
            body.len()
        );
        self.stream.get_mut().write_all(request.as_bytes())?;
        let mut status = String::new();
        let mut length = 0;
        self.stream.read_line(&mut status)?;
        loop {
            let mut line = String::new();
            self.stream.read_line(&mut line)?;
            if line.trim().is_empty() {
                break;
            }
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
        }
        let mut response = vec![0; length];
        self.stream.read_exact(&mut response)?;
        let shown = String::from_utf8_lossy(&response);
        ensure!(status.contains(" 200 "), "{method} {path}: {} {shown}", status.trim());
        Ok(shown.into_owned())
    }
}
