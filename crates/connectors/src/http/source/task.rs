//! The source's task: asks for the records behind its offset when it is time.
//!
//! The worker drops a poll whenever it has something else to do, so the request under way belongs to the task.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use ottla_connect_api::{BoxFuture, ConnectError, SourceRecord, SourceTask};
use ottla_http_client::Response;
use ottla_http_client::header::LOCATION;
use tokio::time::{Instant, sleep_until, timeout};

use super::config::SourceConfig;
use super::offset::Offset;
use crate::outbound::{Backoff, Failure};

/// Largest answer.
const ANSWER_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A request under way.
type Exchange = BoxFuture<'static, Result<Response<Bytes>, Failure>>;

/// The only task of a source.
pub struct HttpTask {
    config: SourceConfig,
    /// Offset of the last record that the worker has got.
    offset: Offset,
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
                self.exchange = Some(self.begin()?);
            }
            let answer = self.exchange.as_mut().expect("it has begun").await;
            self.exchange = None;
            let records = answer.and_then(|answer| self.take(answer));
            let records = records.map_err(|failure| self.backoff.failed(failure))?;
            self.backoff.succeeded();
            Ok(records)
        })
    }
}

impl HttpTask {
    /// A task that asks at once.
    pub fn new(config: SourceConfig, offset: Offset) -> HttpTask {
        let backoff = Backoff::new(config.interval.min(config.catch_up_interval), None);
        HttpTask { config, offset, due: Instant::now(), backoff, exchange: None }
    }

    fn begin(&self) -> Result<Exchange, ConnectError> {
        let request = self.config.request.request(&self.offset).map_err(ConnectError::connect)?;
        let (client, server) = (self.config.client.clone(), self.config.server.clone());
        let read_timeout = self.config.read_timeout;
        let head_timeout = self.config.connect_timeout.saturating_add(read_timeout);
        Ok(Box::pin(async move {
            let (head, mut body) = client.open(request, head_timeout).await?.into_parts();
            let silent = |_| {
                ConnectError::retriable(format!("{server} has not finished its answer in time"))
            };
            let mut read = BytesMut::new();
            while let Some(bytes) = timeout(read_timeout, body.next()).await.map_err(silent)?? {
                if read.len() + bytes.len() > ANSWER_BYTES_MAX {
                    let message =
                        format!("the answer of {server} has more than {ANSWER_BYTES_MAX} bytes");
                    return Err(Failure::from(ConnectError::connect(message)));
                }
                read.extend_from_slice(&bytes);
            }
            Ok(Response::from_parts(head, read.freeze()))
        }))
    }

    /// Takes the new records of an answer, moves the offset behind them, and sets the time of the next request.
    fn take(&mut self, answer: Response<Bytes>) -> Result<Vec<SourceRecord>, Failure> {
        let body = self.body(answer)?;
        let SourceConfig { page, server, interval, catch_up_interval, tolerates, .. } =
            &self.config;
        let mut elements = Vec::new();
        for element in page.elements(&body)? {
            match element {
                Ok(element) => elements.push(element),
                Err(error) if *tolerates => tracing::warn!(%server, %error, "element skipped"),
                Err(error) => return Err(error.into()),
            }
        }
        let elements = page.unseen(elements, &self.offset);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut pause = *interval;
        if let Some(last) = elements.last().filter(|last| last.offset != self.offset) {
            let time = last.timestamp.map(|ms| Duration::from_millis(ms.unsigned_abs()));
            if time.is_some_and(|time| time + *interval < now) {
                pause = *catch_up_interval;
            }
            self.offset = last.offset.clone();
        }
        self.due = Instant::now() + pause;
        let now_ms = now.as_millis() as i64;
        Ok(elements.into_iter().map(|element| page.record(element, now_ms)).collect())
    }

    /// Body of an answer that has records; empty for one that is skipped.
    fn body(&self, answer: Response<Bytes>) -> Result<Bytes, Failure> {
        let (status, server) = (answer.status(), &self.config.server);
        if self.config.processed.has(status) {
            return Ok(answer.into_body());
        }
        // Skipping it would hide that no record ever comes.
        if status.is_redirection() && answer.headers().contains_key(LOCATION) {
            let message = format!("{server} answered {status}, and redirects are not followed");
            return Err(ConnectError::connect(message).into());
        }
        if self.config.skipped.has(status) {
            tracing::info!(%server, %status, "answer skipped by http.response.policy.codes.skip");
            return Ok(Bytes::new());
        }
        Err(Failure::of_answer(server, &answer))
    }
}
