//! Sends requests and reads responses.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_core::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::header::{HOST, HeaderValue};
use hyper::http::uri::{PathAndQuery, Scheme};
use hyper::{Request, Response, Uri};
use ottla_tls::ClientTls;

use crate::HttpError;
use crate::connection::{Connection, IdleConnections, Server};

/// Maximum size of a buffered response.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A future that resolves to a response or an error.
pub type Answer<'a, Body> = BoxFuture<'a, Result<Response<Body>, HttpError>>;

/// An HTTP/1.1 client that does not follow redirects. Clones share the connection pool.
///
/// Request URIs must start with `http://` or `https://`.
#[derive(Clone, Debug, Default)]
pub struct HttpClient {
    tls: Arc<OnceLock<ClientTls>>,
    idle: Arc<IdleConnections>,
}

impl HttpClient {
    /// Creates a client that uses `tls` for `https://` URIs. If `tls` is `None`, the operating
    /// system's CA certificates are trusted.
    #[must_use]
    pub fn new(tls: Option<ClientTls>) -> Self {
        let tls = tls.map_or_else(OnceLock::new, OnceLock::from);
        Self { tls: Arc::new(tls), idle: Arc::default() }
    }

    /// Sends a request and reads the entire response within `timeout`.
    pub fn exchange(&self, request: Request<Bytes>, timeout: Duration) -> Answer<'_, Bytes> {
        self.exchange_up_to(RESPONSE_BYTES_MAX, request, timeout)
    }

    pub(crate) fn exchange_up_to(
        &self,
        bytes_max: usize,
        mut request: Request<Bytes>,
        timeout: Duration,
    ) -> Answer<'_, Bytes> {
        let server = server_of(&mut request);
        Box::pin(async move {
            let exchange = async {
                let (parts, mut body) = self.send(&server, request).await?.into_parts();
                Ok(Response::from_parts(parts, body.read(bytes_max).await?))
            };
            let result = tokio::time::timeout(timeout, exchange).await;
            result.unwrap_or_else(|_| Err(timeout_error(&server, timeout)))
        })
    }

    /// Sends a request and returns a streaming response. `timeout` applies only until the headers
    /// arrive.
    pub fn open(&self, mut request: Request<Bytes>, timeout: Duration) -> Answer<'_, OpenBody> {
        let server = server_of(&mut request);
        Box::pin(async move {
            let result = tokio::time::timeout(timeout, self.send(&server, request)).await;
            result.unwrap_or_else(|_| Err(timeout_error(&server, timeout)))
        })
    }

    /// Opens a connection to a URI's server and pools it for the next request.
    pub(crate) async fn connect(&self, uri: &Uri) -> Result<(), HttpError> {
        let server = server_at(uri);
        self.idle.add(Connection::open(self.tls(&server)?, &server).await?);
        Ok(())
    }

    fn tls(&self, server: &Server) -> Result<Option<&ClientTls>, HttpError> {
        if !server.is_secure {
            return Ok(None);
        }
        if let Some(tls) = self.tls.get() {
            return Ok(Some(tls));
        }
        let tls = ClientTls::load(&|_| None).map_err(|error| HttpError::Connect {
            authority: server.authority.clone(),
            source: io::Error::other(error),
        })?;
        Ok(Some(self.tls.get_or_init(|| tls)))
    }

    async fn send(
        &self,
        server: &Server,
        request: Request<Bytes>,
    ) -> Result<Response<OpenBody>, HttpError> {
        let request = request.map(Full::new);
        let Some(pooled) = self.idle.take(server) else {
            return self.send_on_new_connection(server, request).await;
        };
        let copy = request.method().is_idempotent().then(|| request.clone());
        let mut error = match self.send_over(pooled, server, request).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        // The server may have just closed the idle connection.
        if let Some(unsent) = error.take_message() {
            return self.send_on_new_connection(server, unsent).await;
        }
        let interrupted = HttpError::interrupted(server, error.error());
        let Some(copy) = copy else { return Err(interrupted) };
        match self.send_on_new_connection(server, copy).await {
            // The first attempt may have reached the server.
            Err(HttpError::Connect { .. }) => Err(interrupted),
            result => result,
        }
    }

    /// Sends a request over a new connection.
    async fn send_on_new_connection(
        &self,
        server: &Server,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<OpenBody>, HttpError> {
        let connection = Connection::open(self.tls(server)?, server).await?;
        let result = self.send_over(connection, server, request).await;
        result.map_err(|error| HttpError::interrupted(server, error.error()))
    }

    async fn send_over(
        &self,
        mut connection: Connection,
        server: &Server,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<OpenBody>, Box<TrySendError<Request<Full<Bytes>>>>> {
        let response = connection.sender.try_send_request(request).await?;
        let server = server.clone();
        let idle = Arc::clone(&self.idle);
        Ok(response.map(|body| OpenBody { server, body, connection: Some(connection), idle }))
    }
}

pub(crate) fn server_at(uri: &Uri) -> Server {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    // Drop any user info, because credentials belong in a header.
    let authority = authority.rsplit('@').next().unwrap_or_default().to_owned();
    Server { is_secure: uri.scheme() == Some(&Scheme::HTTPS), authority }
}

/// Moves the authority from the request URI to the `Host` header, and returns the server.
fn server_of(request: &mut Request<Bytes>) -> Server {
    let server = server_at(request.uri());
    let path = request.uri().path_and_query().cloned();
    *request.uri_mut() = path.unwrap_or_else(|| PathAndQuery::from_static("/")).into();
    let host = HeaderValue::from_str(&server.authority);
    request.headers_mut().insert(HOST, host.expect("URIs consist of visible characters"));
    server
}

fn timeout_error(server: &Server, timeout: Duration) -> HttpError {
    let timeout_ms = timeout.as_millis();
    HttpError::Timeout { authority: server.authority.clone(), timeout_ms }
}

/// A streaming response body. Dropping it before the end closes its connection.
pub struct OpenBody {
    server: Server,
    body: Incoming,
    /// Returned to the pool once the body has been read.
    connection: Option<Connection>,
    idle: Arc<IdleConnections>,
}

impl OpenBody {
    /// Returns the next chunk, or `None` at the end of the body.
    ///
    /// # Errors
    /// Fails if the connection closes before the body is complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, HttpError> {
        while let Some(frame) = self.body.frame().await {
            let frame = frame.map_err(|error| HttpError::interrupted(&self.server, &error))?;
            if let Ok(bytes) = frame.into_data() {
                return Ok(Some(bytes));
            }
        }
        if let Some(mut connection) = self.connection.take() {
            let idle = Arc::clone(&self.idle);
            if connection.sender.is_ready() {
                idle.add(connection);
            } else {
                // The server may have responded before reading the whole request.
                tokio::spawn(async move {
                    if connection.sender.ready().await.is_ok() {
                        idle.add(connection);
                    }
                });
            }
        }
        Ok(None)
    }

    async fn read(&mut self, bytes_max: usize) -> Result<Bytes, HttpError> {
        let mut read = BytesMut::new();
        while let Some(bytes) = self.next().await? {
            if bytes.len() > bytes_max - read.len() {
                let detail = "the response is too large".to_owned();
                return Err(HttpError::Interrupted {
                    authority: self.server.authority.clone(),
                    detail,
                });
            }
            read.extend_from_slice(&bytes);
        }
        Ok(read.freeze())
    }
}

#[cfg(test)]
mod tests {
    use hyper::Method;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Responds with the connection number. Special cases: `/silent` never responds, `/secure`
    /// returns a TLS alert, and `/lost` succeeds only on a new connection.
    async fn respond(mut stream: TcpStream, number: usize) {
        let mut head = Vec::new();
        let mut is_new = true;
        while let Ok(byte) = stream.read_u8().await {
            head.push(byte);
            if !head.ends_with(b"\r\n\r\n") {
                continue;
            }
            let text = String::from_utf8_lossy(&head).into_owned();
            let response = match text.split(' ').nth(1) {
                Some("/silent") => continue,
                Some("/secure") => "\x15\x03\x01\0\x02\x02\x46".to_owned(),
                Some("/lost") if !is_new => return,
                _ => format!("HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{number}"),
            };
            stream
                .write_all(response.as_bytes())
                .await
                .expect("the client should still be connected");
            head.clear();
            is_new = false;
        }
    }

    /// Starts a server, and returns its URL.
    async fn serve() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        tokio::spawn(async move {
            for number in 0..=usize::MAX {
                let (stream, _) = listener.accept().await.expect("a connection");
                tokio::spawn(respond(stream, number));
            }
        });
        url
    }

    async fn fetch(
        client: &HttpClient,
        (method, url): (Method, String),
        timeout: Duration,
    ) -> Result<Bytes, HttpError> {
        let request = Request::builder().method(method).uri(url).body(Bytes::new());
        let response = client.exchange(request.expect("valid"), timeout).await;
        response.map(Response::into_body)
    }

    #[tokio::test]
    async fn connections_are_reused_and_responses_time_out() {
        let client = HttpClient::default();
        let url = serve().await;
        let get = async |path, timeout| {
            fetch(&client, (Method::GET, format!("{url}{path}")), timeout).await
        };
        for _ in 0..3 {
            assert_eq!(get("/", Duration::MAX).await.expect("a response"), "0");
        }
        let late = get("/silent", Duration::from_millis(1)).await;
        assert!(matches!(late, Err(HttpError::Timeout { .. })), "{late:?}");
        // The failed request's connection was closed.
        assert_eq!(get("/", Duration::MAX).await.expect("a response"), "1");
        let secure = get("/secure", Duration::MAX).await.expect_err("no HTTP").to_string();
        assert!(secure.contains("https://"), "{secure}");
    }

    #[tokio::test]
    async fn idempotent_requests_are_retried_after_a_closed_connection() {
        let client = HttpClient::default();
        let url = serve().await;
        let lose = async |method| {
            fetch(&client, (method, format!("{url}/lost")), Duration::from_secs(10)).await
        };
        assert_eq!(lose(Method::GET).await.expect("a response"), "0");
        assert_eq!(lose(Method::GET).await.expect("a response"), "1");
        let lost = lose(Method::POST).await;
        assert!(matches!(lost, Err(HttpError::Interrupted { .. })), "{lost:?}");
    }
}
