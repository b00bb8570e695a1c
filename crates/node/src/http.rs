//! Serves metrics and health checks over HTTP on `ottla.http.listener`.
//!
//! - `/metrics`: metrics in the Prometheus text format.
//! - `/healthz`: succeeds whenever the process is responsive.
//! - `/readyz`: succeeds once the broker is registered and serving. Returns 503 with the reason
//!   during startup and shutdown.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use ottla_http_server::{Address, HttpListener, HttpServer, Https};

use crate::error::{LIST_SOCKETS, StartError};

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
    fn ready(&self) -> Result<(), String>;
}

/// Maximum time to wait for in-flight requests at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running HTTP server.
#[derive(Debug)]
pub struct MetricsServer(HttpServer);

impl MetricsServer {
    /// Starts a server on `[http://]host:port` or `https://host:port`. For HTTPS, `ssl` looks up
    /// the `ssl.*` settings.
    ///
    /// # Errors
    /// The address cannot be bound, or the certificates cannot be read.
    pub async fn start(
        listener: &str,
        ssl: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
        health: Arc<dyn HealthSource>,
    ) -> Result<Self, StartError> {
        Ok(Self::serve(Self::bind(listener, ssl).await?, health))
    }

    /// Binds the listener. This is the only part of [`Self::start`] that can fail.
    pub(crate) async fn bind(
        listener: &str,
        ssl: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
    ) -> Result<HttpListener, StartError> {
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
        bound.map_err(|error| failed(&error).hint(hint))
    }

    /// Starts serving requests on a bound listener.
    pub(crate) fn serve(bound: HttpListener, health: Arc<dyn HealthSource>) -> Self {
        Self(HttpServer::start(bound, move || routes(health)))
    }

    /// Returns the server's URL, such as `http://127.0.0.1:9464`.
    pub fn url(&self) -> String {
        self.0.url()
    }

    /// Shuts down after in-flight requests complete.
    pub async fn stop(self) {
        self.0.stop(STOP_TIMEOUT).await;
    }
}

fn routes(health: Arc<dyn HealthSource>) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .with_state(health)
}

async fn metrics(State(health): State<Arc<dyn HealthSource>>) -> Response {
    let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, format)], health.metrics().await).into_response()
}

async fn ready(State(health): State<Arc<dyn HealthSource>>) -> Response {
    match health.ready() {
        Ok(()) => "ready\n".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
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

        fn ready(&self) -> Result<(), String> {
            if self.0.load(Ordering::Relaxed) { Ok(()) } else { Err("starting".to_owned()) }
        }
    }

    async fn get(server: &MetricsServer, path: &str) -> String {
        let mut stream =
            TcpStream::connect(server.0.address).await.expect("the server accepts the connection");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a UTF-8 response");
        response
    }

    #[tokio::test]
    async fn endpoints_show_metrics_and_readiness() {
        let health = Arc::new(TestHealth(AtomicBool::new(false)));
        let start = async |listener: &str| {
            MetricsServer::start(listener, |_| None, Arc::clone(&health) as _).await
        };
        let server = start("http://127.0.0.1:0").await.expect("a free port");
        let metrics = get(&server, "/metrics").await;
        assert!(metrics.contains("openmetrics-text"));
        assert!(metrics.ends_with("connections 60\n# EOF\n"));
        assert!(get(&server, "/healthz").await.ends_with("ok\n"));
        let not_ready = get(&server, "/readyz").await;
        assert!(not_ready.starts_with("HTTP/1.1 503"), "{not_ready}");
        assert!(not_ready.ends_with("starting\n"), "{not_ready}");
        health.0.store(true, Ordering::Relaxed);
        let ready = get(&server, "/readyz").await;
        assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
        assert!(get(&server, "/else").await.starts_with("HTTP/1.1 404"));
        assert!(server.url().starts_with("http://127.0.0.1:"));
        for not_ready in [&server.url(), "https://127.0.0.1:0", "ftp://127.0.0.1:0"] {
            assert!(start(not_ready).await.is_err(), "{not_ready}");
        }
        server.stop().await;
    }
}
