//! Forwards client metrics to an OpenTelemetry collector using OTLP over HTTP.
//!
//! A single task drains the broker's queue of pushes and sends one request at a time. While the
//! collector is unavailable, the queue fills up and then drops metrics. Client requests never wait
//! for the export.

use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use axum::http::uri::InvalidUri;
use bytes::Bytes;
use ottla_broker::metrics::clients::ExportQueue;
use ottla_http_client::{HttpClient, Request, StatusCode, header};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_CLIENT_METRICS_OTLP_ENDPOINT;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::ExponentialBackoff;
use tokio::task::JoinSet;

use crate::error::StartError;

const EXPORT: JobKind = JobKind {
    name: "client-metrics-export",
    summary: "Client metrics cannot be sent to the OpenTelemetry collector",
    hint: "Check the collector and ottla.client.metrics.otlp.endpoint. Metrics are dropped once the queue is full.",
    grace: JobKind::GRACE,
};

/// Pushes are batched into one request up to this size.
const REQUEST_BYTES_MAX: usize = 1 << 20;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum attempts per request. With backoff, they span at least five minutes.
const ATTEMPTS_MAX: u32 = 66;
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Status codes that OTLP defines as retriable.
const RETRIABLE_STATUSES: [StatusCode; 4] = [
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::BAD_GATEWAY,
    StatusCode::SERVICE_UNAVAILABLE,
    StatusCode::GATEWAY_TIMEOUT,
];

/// Status codes that a single bad push can cause.
const CONTENT_ERROR_STATUSES: [StatusCode; 2] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE];

/// Why a collector's URL is invalid.
#[derive(Debug, thiserror::Error)]
enum UrlError {
    #[error(transparent)]
    Malformed(#[from] InvalidUri),
    #[error("the URL must begin with http:// or https://")]
    Scheme,
    #[error("the URL must have a host and must not contain a username or password")]
    Authority,
}

/// A client for the collector.
pub(crate) struct Collector {
    url: Uri,
    client: HttpClient,
    /// True if the last attempt failed and the failure has been logged.
    is_failing: bool,
}

/// Handle to the forwarding task, which is aborted on drop.
pub(crate) struct ForwarderHandle {
    _task: JoinSet<()>,
}

impl Collector {
    /// Returns the configured collector, if any.
    ///
    /// # Errors
    /// The URL is invalid.
    pub(crate) fn from_config(config: &ServerConfig) -> Result<Option<Self>, StartError> {
        let url = config
            .text(OTTLA_CLIENT_METRICS_OTLP_ENDPOINT)
            .map(str::trim)
            .filter(|url| !url.is_empty());
        url.map(Self::from_url).transpose().map_err(|reason| {
            StartError::config(OTTLA_CLIENT_METRICS_OTLP_ENDPOINT.name(), reason)
                .hint("for example: http://127.0.0.1:4318")
        })
    }

    fn from_url(url: &str) -> Result<Self, UrlError> {
        let parse = |url: &str| url.parse::<Uri>();
        let mut url = parse(url)?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) =
            (url.scheme_str(), url.authority())
        else {
            return Err(UrlError::Scheme);
        };
        if authority.host().is_empty() || authority.as_str().contains('@') {
            return Err(UrlError::Authority);
        }
        if url.path() == "/" && url.query().is_none() {
            url = parse(&format!("{scheme}://{authority}/v1/metrics"))?;
        }
        Ok(Self { url, client: HttpClient::default(), is_failing: false })
    }

    /// Starts forwarding pushes from the queue.
    pub(crate) fn forward(
        mut self,
        queue: &Arc<ExportQueue>,
        jobs: &JobMonitor,
    ) -> ForwarderHandle {
        let job = jobs.job(&EXPORT);
        let mut task = JoinSet::new();
        let queue = Arc::clone(queue);
        task.spawn(async move {
            loop {
                let pushes = queue.take(REQUEST_BYTES_MAX).await;
                let accepted = self.deliver(&pushes, &job).await;
                queue.count_forwarded(accepted);
                queue.count_dropped(pushes.len() - accepted);
            }
        });
        ForwarderHandle { _task: task }
    }

    /// Sends pushes together, and returns how many the collector has accepted.
    async fn deliver(&mut self, pushes: &[Bytes], job: &Job) -> usize {
        match self.send(pushes.concat().into(), job).await {
            Some(status) if status.is_success() => pushes.len(),
            // Retry individually, so that one client's bad push does not drop other clients'
            // metrics.
            Some(status) if CONTENT_ERROR_STATUSES.contains(&status) && pushes.len() > 1 => {
                let mut accepted = 0;
                for push in pushes {
                    let status = self.send(push.clone(), job).await;
                    accepted += usize::from(status.is_some_and(|status| status.is_success()));
                }
                accepted
            }
            _ => 0,
        }
    }

    /// Retries a request until the collector accepts or permanently rejects it. Returns `None` if
    /// the attempts run out.
    async fn send(&mut self, body: Bytes, job: &Job) -> Option<StatusCode> {
        let mut backoff = ExponentialBackoff::new(INITIAL_BACKOFF, BACKOFF_MAX);
        for _ in 0..ATTEMPTS_MAX {
            let request = Request::post(&self.url)
                .header(header::CONTENT_TYPE, "application/x-protobuf")
                .body(body.clone())
                .expect("the URL and the header are valid");
            let result = self.client.exchange(request, REQUEST_TIMEOUT).await;
            match result.map(|response| response.status()) {
                Ok(status) if !RETRIABLE_STATUSES.contains(&status) => {
                    self.report(
                        job,
                        (!status.is_success()).then(|| format!("the collector returned {status}")),
                    );
                    return Some(status);
                }
                Ok(status) => self.report(job, Some(format!("the collector returned {status}"))),
                Err(error) => self.report(job, Some(error.to_string())),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
        None
    }

    /// Reports an attempt to the job monitor. Logs the first of consecutive failures, and the
    /// recovery.
    fn report(&mut self, job: &Job, failure: Option<String>) {
        match &failure {
            Some(reason) => job.failed("", reason),
            None => job.succeeded(""),
        }
        match (std::mem::replace(&mut self.is_failing, failure.is_some()), failure) {
            (false, Some(reason)) => {
                tracing::warn!(
                    reason,
                    "the collector at {OTTLA_CLIENT_METRICS_OTLP_ENDPOINT} is not accepting \
                     client metrics"
                );
            }
            (true, None) => {
                tracing::info!(
                    "the collector at {OTTLA_CLIENT_METRICS_OTLP_ENDPOINT} is accepting client \
                     metrics again"
                )
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::post;
    use parking_lot::Mutex;
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;

    use super::*;

    #[test]
    fn urls_without_a_path_get_the_default_path() {
        let url = |text| Collector::from_url(text).map(|collector| collector.url.to_string()).ok();
        assert_eq!(
            url("http://127.0.0.1:4318").as_deref(),
            Some("http://127.0.0.1:4318/v1/metrics")
        );
        assert_eq!(url("https://localhost/otlp").as_deref(), Some("https://localhost/otlp"));
        for invalid in
            ["localhost:4318", "grpc://localhost", "http://a:b@localhost", "http://:1", "a b"]
        {
            assert_eq!(url(invalid), None, "{invalid}");
        }
    }

    #[tokio::test]
    async fn pushes_survive_a_busy_collector_and_a_rejected_push_in_their_batch() {
        let statuses = Arc::new(Mutex::new([503, 400, 200, 400, 200, 404, 200].into_iter()));
        let (bodies, mut received) = mpsc::channel(8);
        let response = move |body: Bytes| async move {
            bodies.send(body).await.expect("the test is still receiving");
            StatusCode::from_u16(statuses.lock().next().expect("no more requests than expected"))
                .expect("valid")
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let routes = Router::new().route("/v1/metrics", post(response));
        tokio::spawn(async move { axum::serve(listener, routes).await });

        let queue = Arc::new(ExportQueue::default());
        ["a", "b", "c"].into_iter().for_each(|push| queue.add(push.into()));
        let jobs = JobMonitor::new(Arc::new(ottla_world::SystemClock::default()));
        let _forwarding = Collector::from_url(&url).expect("valid").forward(&queue, &jobs);
        for expected in ["abc", "abc", "a", "b", "c"] {
            assert_eq!(received.recv().await.expect("a request"), expected);
        }
        // A permanently rejected request is not retried.
        for push in ["d", "e"] {
            queue.add(push.into());
            assert_eq!(received.recv().await.expect("a request"), push);
        }
    }
}
