//! Serves a listener until it is stopped.

use std::cell::LazyCell;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper::rt::Executor as _;
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::connection::{self, stopped};
use crate::{HttpListener, Quota};

/// Maximum connections per listener. Further connections wait until one closes.
const CONNECTIONS_MAX: u32 = 10_000;
/// One IP address may use at most `1 / ADDRESS_SHARE` of a listener's connections.
const ADDRESS_SHARE: u64 = 4;
/// `1 / DESCRIPTORS_LEFT` of the file descriptors is reserved for the rest of the process, such as
/// a node's logs and Kafka clients.
const DESCRIPTORS_LEFT: u64 = 4;

/// A running server. Dropping it has the same effect as [`HttpServer::close`].
#[derive(Debug)]
pub struct HttpServer {
    /// The bound address.
    pub address: SocketAddr,
    is_secure: bool,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl HttpServer {
    /// Starts serving HTTP/1.1 and HTTP/2 on a listener. The routes are built on the first
    /// connection, because most servers embedded in a node are never used.
    pub fn start(listener: HttpListener, routes: impl FnOnce() -> Router + Send + 'static) -> Self {
        Self::start_boxed(listener, Box::new(routes))
    }

    /// Not generic, so that hyper's server is compiled once here instead of in every calling crate.
    #[inline(never)]
    fn start_boxed(listener: HttpListener, routes: Box<dyn FnOnce() -> Router + Send>) -> Self {
        let address = listener.address();
        let is_secure = listener.is_secure();
        let (stop, stopping) = watch::channel(false);
        let task = tokio::spawn(serve(listener, routes, stopping));
        Self { address, is_secure, stop, task }
    }

    /// Returns the server's URL, such as `http://127.0.0.1:8083`.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{}://{}", if self.is_secure { "https" } else { "http" }, self.address)
    }

    /// Stops listening. Connections close once their in-flight requests have completed.
    pub fn close(&self) {
        self.stop.send_replace(true);
        self.task.abort();
    }

    /// Shuts down gracefully, waiting up to `grace_period` for in-flight requests.
    pub async fn stop(mut self, grace_period: Duration) {
        self.stop.send_replace(true);
        // Any remaining connections end when the process exits.
        let _ = timeout(grace_period, &mut self.task).await;
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns the number of file descriptors that connections may use.
fn usable_descriptors() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    limit - limit / DESCRIPTORS_LEFT
}

/// Returns whether a connection uses one of the reserved file descriptors. This works because the
/// OS assigns the lowest free number.
#[must_use]
pub fn uses_reserved_descriptor(stream: &TcpStream) -> bool {
    u64::try_from(stream.as_raw_fd()).is_ok_and(|number| number >= usable_descriptors())
}

async fn serve(
    mut listener: HttpListener,
    routes: Box<dyn FnOnce() -> Router + Send>,
    mut stop: watch::Receiver<bool>,
) {
    let routes = LazyCell::new(routes);
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX as usize));
    let connections_max = usable_descriptors().min(CONNECTIONS_MAX.into());
    let addresses = Quota::new((connections_max / ADDRESS_SHARE) as usize);
    loop {
        let accepted = tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            accepted = listener.accept() => accepted,
        };
        if uses_reserved_descriptor(&accepted.0) {
            tracing::warn!("closing new HTTP connections: too few file descriptors are left");
            continue;
        }
        let address = accepted.1.ip();
        let Some(share) = addresses.try_acquire(address) else {
            tracing::warn!(%address, "closing a new HTTP connection: its address has too many open connections");
            continue;
        };
        let slot = Arc::clone(&slots).acquire_owned().await;
        let https = listener.https.clone();
        let serving = connection::serve(accepted, https, Router::clone(&routes), stop.clone());
        connection::ConnectionTasks.execute(async move {
            serving.await;
            drop(share);
            drop(slot);
        });
    }
    drop(listener);
    // All permits are available once the last connection has closed.
    let _ = slots.acquire_many(CONNECTIONS_MAX).await;
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::{Address, BodyError};

    const REQUEST: &str = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";

    async fn start(routes: Router) -> HttpServer {
        let address = Address::parse("127.0.0.1:0").expect("valid");
        let listener = HttpListener::bind(&address, None).await.expect("a free port");
        HttpServer::start(listener, move || routes)
    }

    /// Sends `text` and reads until the server closes the connection.
    async fn exchange(address: SocketAddr, text: &str) -> String {
        let mut stream =
            TcpStream::connect(address).await.expect("the server accepts the connection");
        stream.write_all(text.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a UTF-8 response");
        response
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_send_no_request_are_disconnected() {
        let server = start(Router::new().route("/", get(|| async { "done" }))).await;
        for text in ["", "GET / HT", REQUEST] {
            let started_at = Instant::now();
            let response = exchange(server.address, text).await;
            assert_eq!(response.ends_with("done"), text == REQUEST, "{response}");
            assert!(started_at.elapsed() >= Duration::from_secs(30), "{text}");
        }
    }

    #[tokio::test]
    async fn oversized_request_still_gets_a_response() {
        let limited = |body| async { crate::read_body(body, 10).await.map_err(BodyError::status) };
        let server = start(Router::new().route("/", get(limited))).await;
        let body = " ".repeat(12 << 20);
        let head = format!("Host: x\r\nConnection: close\r\nContent-Length: {}", body.len());
        let response =
            exchange(server.address, &format!("GET / HTTP/1.1\r\n{head}\r\n\r\n{body}")).await;
        assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    }

    #[tokio::test]
    async fn keep_alive_connections_close_with_the_server() {
        let server = start(Router::new().route("/", get(|| async { "done" }))).await;
        let mut stream =
            TcpStream::connect(server.address).await.expect("the server accepts the connection");
        stream.write_all(REQUEST.as_bytes()).await.expect("sent");
        let mut response = Vec::new();
        while !response.ends_with(b"done") {
            response.push(stream.read_u8().await.expect("a response"));
        }
        server.close();
        let end = timeout(Duration::from_secs(10), stream.read_u8()).await;
        assert!(end.expect("the connection closes in time").is_err());
    }

    #[tokio::test]
    async fn in_flight_requests_complete_before_shutdown() {
        let (begin, mut started) = watch::channel(false);
        let slow = move || async move {
            begin.send_replace(true);
            sleep(Duration::from_millis(50)).await;
            "done"
        };
        let server = start(Router::new().route("/", get(slow))).await;
        let request = tokio::spawn(exchange(server.address, REQUEST));
        started.wait_for(|started| *started).await.expect("a request");
        server.stop(Duration::from_secs(60)).await;
        assert!(request.await.expect("a response").ends_with("done"));
    }
}
