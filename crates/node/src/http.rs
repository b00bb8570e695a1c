//! Serves metrics and health checks over HTTP on `ottla.http.listener`.
//!
//! - `/metrics`: metrics in the Prometheus text format.
//! - `/healthz`: succeeds whenever the process is responsive.
//! - `/readyz`: succeeds once the broker is registered and serving. Returns 503 with the reason
//!   during startup and shutdown, and while a leader has stood down because the broker is cut off.
//! - `/readyz?caught-up`: also returns 503 until the node has caught up since its start.
//!
//! The server starts before the rest of the node, so that a liveness probe does not fail while the
//! node waits for other nodes or recovers its logs.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use ottla_http_server::{Address, HttpListener, HttpServer, Https};
use ottla_node_network::connections::LIST_SOCKETS;

use crate::error::StartError;
use crate::membership::CUT_OFF;

/// Why a node is not ready, or has not caught up.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    #[error("the broker is starting or stopping")]
    NotRunning,
    #[error("{CUT_OFF} of {partition}")]
    CutOff { partition: String },
    #[error("the metadata log has not caught up with the active controller")]
    MetadataLagging,
    #[error("logs are being recovered")]
    Recovering,
    #[error("the broker is fenced")]
    Fenced,
    #[error("these replicas have not caught up: {}{}", .names.join(", "), and_more(*.others))]
    ReplicasLagging { names: Vec<String>, others: usize },
}

/// A future that yields the metrics page. Collection is asynchronous because it queries the
/// coordinators.
pub type MetricsFuture<'a> = Pin<Box<dyn Future<Output = String> + Send + 'a>>;

/// The data source for the endpoints.
pub trait HealthSource: Send + Sync + 'static {
    /// Returns all metrics in the Prometheus text format.
    fn metrics(&self) -> MetricsFuture<'_>;

    /// Succeeds when the node is ready to serve.
    ///
    /// # Errors
    /// Returns a human-readable reason why the node is not ready.
    fn ready(&self) -> Result<(), NotReady>;

    /// Succeeds if the node has caught up with the cluster at some time since its start.
    ///
    /// # Errors
    /// Returns a human-readable description of what is still lagging.
    fn caught_up(&self) -> Result<(), NotReady>;
}

/// The data source, which is missing while the node starts.
type SharedSource = Arc<OnceLock<Arc<dyn HealthSource>>>;

const STARTING: &str = "the node is starting; its log shows what it is waiting for";

/// Maximum time to wait for in-flight requests at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running HTTP server.
pub struct MetricsServer {
    server: HttpServer,
    source: SharedSource,
}

impl fmt::Debug for MetricsServer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "MetricsServer({})", self.url())
    }
}

impl MetricsServer {
    /// Starts a server on `[http://]host:port` or `https://host:port`. For HTTPS, `ssl` looks up
    /// the `ssl.*` settings. Only `/healthz` succeeds until [`Self::attach`] is called.
    ///
    /// # Errors
    /// The address cannot be bound, or the certificates cannot be read.
    pub async fn start(
        listener: &str,
        ssl: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let failed = |detail: &dyn fmt::Display| {
            StartError::new(format!("cannot listen on {listener} for HTTP"), detail)
        };
        let Some(address) = Address::parse(listener) else {
            let hint = "ottla.http.listener must start with http:// or https://";
            return Err(failed(&"unsupported protocol").hint(hint));
        };
        let https = address.is_secure.then(|| Https::load(ssl)).transpose().map_err(|error| {
            failed(&error).hint("set ssl.keystore.location and the related settings")
        })?;
        let hint = format!(
            "set ottla.http.listener to a free host:port; `{LIST_SOCKETS}` shows the ports in use"
        );
        let bound = HttpListener::bind(&address, https.as_ref()).await;
        let bound = bound.map_err(|error| failed(&error).hint(hint))?;
        let source = SharedSource::default();
        let shared = Arc::clone(&source);
        Ok(Self { server: HttpServer::start(bound, move || routes(shared)), source })
    }

    /// Starts serving the metrics and the readiness of a node that has started.
    ///
    /// # Panics
    /// A source is already attached.
    pub fn attach(&self, health: Arc<dyn HealthSource>) {
        assert!(self.source.set(health).is_ok(), "a node starts only once");
    }

    /// Returns the server's URL, such as `http://127.0.0.1:9464`.
    pub fn url(&self) -> String {
        self.server.url()
    }

    /// Shuts down after in-flight requests complete.
    pub async fn stop(self) {
        self.server.stop(STOP_TIMEOUT).await;
    }
}

fn routes(source: SharedSource) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .with_state(source)
}

async fn metrics(State(source): State<SharedSource>) -> Response {
    let Some(health) = source.get() else { return unavailable(STARTING) };
    let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, format)], health.metrics().await).into_response()
}

async fn ready(State(source): State<SharedSource>, uri: Uri) -> Response {
    let Some(health) = source.get() else { return unavailable(STARTING) };
    let mut outcome = health.ready();
    if requires_catch_up(&uri) {
        outcome = outcome.and_then(|()| health.caught_up());
    }
    match outcome {
        Ok(()) => "ready\n".into_response(),
        Err(reason) => unavailable(&reason.to_string()),
    }
}

/// Returns true if the query has the parameter `caught-up`. Some clients append `=` to it.
fn requires_catch_up(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter.split('=').next() == Some("caught-up"))
}

fn unavailable(reason: &str) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response()
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" and {count} more") }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    struct TestHealth(AtomicBool);

    impl HealthSource for TestHealth {
        fn metrics(&self) -> MetricsFuture<'_> {
            Box::pin(std::future::ready("connections 60\n# EOF\n".to_owned()))
        }

        fn ready(&self) -> Result<(), NotReady> {
            if self.0.load(Ordering::Relaxed) { Ok(()) } else { Err(NotReady::NotRunning) }
        }

        fn caught_up(&self) -> Result<(), NotReady> {
            Err(NotReady::Fenced)
        }
    }

    async fn get(server: &MetricsServer, path: &str) -> String {
        let mut stream = TcpStream::connect(server.server.address)
            .await
            .expect("the server accepts the connection");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a UTF-8 response");
        response
    }

    #[tokio::test]
    async fn endpoints_show_metrics_and_readiness() {
        let health = Arc::new(TestHealth(AtomicBool::new(false)));
        let start = async |listener: &str| MetricsServer::start(listener, |_| None).await;
        let server = start("http://127.0.0.1:0").await.expect("a free port");
        for (path, status) in [("/healthz", 200), ("/readyz", 503), ("/metrics", 503)] {
            assert!(get(&server, path).await.starts_with(&format!("HTTP/1.1 {status}")), "{path}");
        }
        server.attach(Arc::clone(&health) as _);
        let metrics = get(&server, "/metrics").await;
        assert!(metrics.contains("openmetrics-text"));
        assert!(metrics.ends_with("connections 60\n# EOF\n"));
        assert!(get(&server, "/healthz").await.ends_with("ok\n"));
        let not_ready = get(&server, "/readyz").await;
        assert!(not_ready.starts_with("HTTP/1.1 503"), "{not_ready}");
        assert!(not_ready.ends_with("starting or stopping\n"), "{not_ready}");
        health.0.store(true, Ordering::Relaxed);
        let ready = get(&server, "/readyz").await;
        assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
        for path in ["/readyz?caught-up", "/readyz?verbose&caught-up="] {
            assert!(get(&server, path).await.ends_with("fenced\n"), "{path}");
        }
        assert!(get(&server, "/else").await.starts_with("HTTP/1.1 404"));
        assert!(server.url().starts_with("http://127.0.0.1:"));
        for not_ready in [&server.url(), "https://127.0.0.1:0", "ftp://127.0.0.1:0"] {
            assert!(start(not_ready).await.is_err(), "{not_ready}");
        }
        server.stop().await;
    }
}
