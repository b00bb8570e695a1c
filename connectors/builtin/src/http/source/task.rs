//! The HTTP source task, which periodically requests the records after its offset.
//!
//! The worker cancels a poll whenever it has other work to do, so the in-flight request is stored
//! in the task.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use ottla_connect_api::{BoxFuture, ConnectError, SourceRecord, SourceTask};
use ottla_connect_warnings::{resolve, warn};
use ottla_connectors_common::outbound::{AttemptError, Backoff};
use ottla_http_client::header::LOCATION;
use ottla_http_client::{Response, StatusCode};
use tokio::time::{Instant, sleep_until, timeout};

use super::config::SourceConfig;
use super::offset::Offset;
use super::page::{CompositeKeys, Seen};

/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The subject of the warning about skipped responses.
const SKIPPED: &str = "skipped responses";

/// An in-flight request.
type Exchange = BoxFuture<'static, Result<Response<Bytes>, AttemptError>>;

/// The source's only task.
pub struct HttpTask {
    config: SourceConfig,
    /// The offset of the last record returned to the worker.
    offset: Offset,
    seen: Seen,
    keys: CompositeKeys,
    due: Instant,
    backoff: Backoff,
    exchange: Option<Exchange>,
}

impl SourceTask for HttpTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            if self.exchange.is_none() {
                sleep_until(self.due).await;
                self.backoff.wait().await;
                self.exchange = Some(self.start_request()?);
            }
            let response = self.exchange.as_mut().expect("the request has been started").await;
            self.exchange = None;
            let records = response
                .and_then(|response| self.handle_response(response))
                .map_err(|failure| self.backoff.failed(failure))?;
            self.backoff.succeeded();
            Ok(records)
        })
    }
}

impl HttpTask {
    /// Creates a task whose first request is due immediately.
    pub fn new(config: SourceConfig, offset: Offset) -> HttpTask {
        let backoff = Backoff::new(config.interval.min(config.catch_up_interval), None);
        HttpTask {
            config,
            offset,
            seen: Seen::default(),
            keys: CompositeKeys::default(),
            due: Instant::now(),
            backoff,
            exchange: None,
        }
    }

    fn start_request(&self) -> Result<Exchange, ConnectError> {
        let request = self.config.request.request(&self.offset).map_err(ConnectError::connect)?;
        let client = self.config.client.clone();
        let server = self.config.server.clone();
        let read_timeout = self.config.read_timeout;
        let head_timeout = self.config.connect_timeout.saturating_add(read_timeout);
        Ok(Box::pin(async move {
            let (head, mut body) = client.open(request, head_timeout).await?.into_parts();
            let timed_out = |_| {
                ConnectError::retriable(format!("{server} did not finish its response in time"))
            };
            let mut read = BytesMut::new();
            while let Some(bytes) =
                timeout(read_timeout, body.next()).await.map_err(timed_out)??
            {
                if read.len() + bytes.len() > RESPONSE_BYTES_MAX {
                    let message = format!(
                        "the response from {server} has more than {RESPONSE_BYTES_MAX} bytes"
                    );
                    return Err(AttemptError::from(ConnectError::connect(message)));
                }
                read.extend_from_slice(&bytes);
            }
            Ok(Response::from_parts(head, read.freeze()))
        }))
    }

    /// Extracts the new records from a response, advances the offset, and schedules the next
    /// request.
    fn handle_response(
        &mut self,
        response: Response<Bytes>,
    ) -> Result<Vec<SourceRecord>, AttemptError> {
        let body = self.body(response)?;
        let SourceConfig { page, interval, catch_up_interval, tolerance, .. } = &self.config;
        let mut elements = Vec::new();
        for element in page.elements(&body)? {
            match element {
                Ok(element) if self.keys.claim(&element) => elements.push(element),
                Ok(_) => {
                    let error = ConnectError::data(
                        "different key parts give the same key when they are joined with +; hint: \
                         point http.response.record.key.pointer at a unique field",
                    );
                    tolerance.skip("an element of a response", error)?;
                }
                Err(cause) => {
                    // The cause has the element's index, which would vary the warning.
                    let error =
                        ConnectError::data("a field is missing or the timestamp is invalid");
                    tolerance.skip("an element of a response", error.caused_by(cause))?;
                }
            }
        }
        let elements = page.unseen(elements, &self.offset, &mut self.seen);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut delay = *interval;
        if let Some(last) = elements.last().filter(|last| last.offset != self.offset) {
            let time = last.timestamp.map(|ms| Duration::from_millis(ms.unsigned_abs()));
            if time.is_some_and(|time| time + *interval < now) {
                delay = *catch_up_interval;
            }
            self.offset = last.offset.clone();
        }
        self.due = Instant::now() + delay;
        let now_ms = now.as_millis() as i64;
        Ok(elements.into_iter().map(|element| page.record(element, now_ms)).collect())
    }

    /// Returns the response body, or an empty body if the response is skipped.
    fn body(&self, response: Response<Bytes>) -> Result<Bytes, AttemptError> {
        let status = response.status();
        let server = &self.config.server;
        if self.config.processed.contains(status) {
            resolve(SKIPPED);
            return Ok(response.into_body());
        }
        // Skipping a redirect would hide the fact that no records ever arrive.
        if status.is_redirection() && response.headers().contains_key(LOCATION) {
            let message = format!("{server} answered {status}, and redirects are not followed");
            return Err(ConnectError::connect(message).into());
        }
        if self.config.skipped.contains(status) {
            if status.is_success() || status == StatusCode::NOT_MODIFIED {
                resolve(SKIPPED);
            } else {
                let setting = "http.response.policy.codes.skip";
                warn(
                    SKIPPED,
                    format!("no records arrive: {server} answers {status}, which is in {setting}"),
                );
            }
            return Ok(Bytes::new());
        }
        Err(AttemptError::from_response(server, &response))
    }
}
