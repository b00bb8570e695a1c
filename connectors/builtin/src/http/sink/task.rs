//! The HTTP sink task, which sends one request at a time in record order.
//!
//! After a transient failure, the worker redelivers the same batch. The task tracks its progress in
//! each partition, so it never resends a record for which the server has given a final response.

use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, RecordPosition, SinkOffsets, SinkPartition, SinkTask,
};
use ottla_connect_warnings::skipped;
use ottla_connectors_common::outbound::{AttemptError, Backoff, is_transient_status};
use ottla_http_client::{Response, StatusCode};
use tokio::time::Instant;

use super::config::{OnError, SinkConfig};
use super::reporter::{RecordOutcome, Reporter};
use super::requests::{OnNull, Part};
use crate::http::text::server;

/// How long `put` may run before returning to the worker, whose consumer would otherwise lose its
/// partitions.
const CALL_MAX: Duration = Duration::from_secs(60);

/// A record and its original position.
type PositionedRecord<'a> = (&'a ConnectRecord, &'a RecordPosition);

/// The task for both HTTP sinks.
pub struct HttpTask {
    config: SinkConfig,
    reporter: Option<Reporter>,
    backoff: Backoff,
    /// How often the current request has had a permanent error that is listed for retries.
    permanent_failures: u64,
    /// The offsets up to which the current batch's records have been sent, skipped or rejected.
    done: SinkOffsets,
    /// The number of upcoming records to send individually, because the server rejected them as a
    /// batch.
    unbatched_count: usize,
    /// The rejected records in the current batch.
    rejected: Vec<(RecordPosition, ConnectError)>,
    /// The rejected records from the last completed batch, by index.
    rejected_by_index: Vec<(usize, ConnectError)>,
}

/// The outcome of a request.
enum RequestOutcome {
    Accepted(Response<Bytes>),
    /// Rejected because of its records. There is no response if the request could not be sent.
    Rejected(Option<Response<Bytes>>, ConnectError),
}

impl SinkTask for HttpTask {
    fn put<'a>(&'a mut self, _: &'a [ConnectRecord]) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async {
            Err(ConnectError::connect(
                "the HTTP sink requires the original position of each record",
            ))
        })
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            let mut pending: Vec<PositionedRecord<'_>> = records.iter().zip(positions).collect();
            pending.retain(|(_, position)| {
                self.done.get(&partition_of(position)).is_none_or(|next| position.offset >= *next)
            });
            let sent = self.send_all(&pending).await;
            if let Some(reporter) = &mut self.reporter {
                reporter.flush().await?;
            }
            sent?;
            self.done.clear();
            // Both lists are in the same order, so a single pass is enough.
            let mut indexed = positions.iter().enumerate();
            for (position, error) in std::mem::take(&mut self.rejected) {
                let found = indexed.find(|(_, known)| **known == position);
                self.rejected_by_index.extend(found.map(|(index, _)| (index, error)));
            }
            Ok(())
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected_by_index)
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.done.retain(|partition, _| !taken.contains(partition));
        self.rejected.retain(|(position, _)| !taken.contains(&partition_of(position)));
        Box::pin(async { Ok(()) })
    }
}

impl HttpTask {
    /// Creates a task.
    pub fn new(config: SinkConfig, reporter: Option<Reporter>) -> HttpTask {
        HttpTask {
            backoff: Backoff::new(config.retry_backoff, config.retries_max),
            config,
            reporter,
            done: SinkOffsets::new(),
            permanent_failures: 0,
            unbatched_count: 0,
            rejected: Vec::new(),
            rejected_by_index: Vec::new(),
        }
    }

    async fn send_all(&mut self, mut pending: &[PositionedRecord<'_>]) -> Result<(), ConnectError> {
        let started_at = Instant::now();
        // A rejection that is not tolerated fails the task, so no later record may be sent.
        while !pending.is_empty() && (self.config.tolerates_errors || self.rejected.is_empty()) {
            if started_at.elapsed() > CALL_MAX {
                let message =
                    format!("the server is slow: {} records are still waiting", pending.len());
                return Err(ConnectError::retriable(message));
            }
            let count = self.send_first(pending).await?;
            for (_, position) in &pending[..count] {
                self.done.insert(partition_of(position), position.offset + 1);
            }
            self.unbatched_count = self.unbatched_count.saturating_sub(count);
            pending = &pending[count..];
        }
        Ok(())
    }

    /// Sends the first record along with any that can share its request. Returns the number of
    /// records completed.
    async fn send_first(
        &mut self,
        pending: &[PositionedRecord<'_>],
    ) -> Result<usize, ConnectError> {
        let (record, position) = pending[0];
        let mut parts = match self.config.format.part(record) {
            Ok(Some(part)) => vec![part],
            Ok(None) => {
                if self.config.format.on_null == OnNull::Log {
                    tracing::info!(topic = %position.topic, partition = position.partition, offset = position.offset, "skipped a record with a null value");
                }
                return Ok(1);
            }
            Err(error) => return self.reject(pending[0], None, None, error).await.map(|()| 1),
        };
        let count_max = if self.unbatched_count > 0 { 1 } else { self.config.format.batch_max };
        for (record, _) in pending.iter().take(count_max).skip(1) {
            match self.config.format.part(record) {
                Ok(Some(part)) if part.can_batch_with(&parts[0]) => parts.push(part),
                _ => break,
            }
        }
        let outcome = self.request(&parts).await?;
        self.permanent_failures = 0;
        match outcome {
            RequestOutcome::Accepted(response) => {
                let Some(reporter) = &mut self.reporter else { return Ok(parts.len()) };
                for &(record, position) in &pending[..parts.len()] {
                    let response = Some(&response);
                    reporter
                        .report(RecordOutcome {
                            record,
                            position,
                            payload: None,
                            response,
                            error: None,
                        })
                        .await?;
                }
            }
            RequestOutcome::Rejected(..) if parts.len() > 1 => {
                self.unbatched_count = parts.len();
                return Ok(0);
            }
            RequestOutcome::Rejected(response, error) => {
                self.reject(pending[0], parts[0].value.as_ref(), response.as_ref(), error).await?;
            }
        }
        Ok(parts.len())
    }

    /// Sends a request once.
    ///
    /// # Errors
    /// Returns failures that the records did not cause. Transient failures are retriable while
    /// attempts remain.
    async fn request(&mut self, parts: &[Part]) -> Result<RequestOutcome, ConnectError> {
        let (method, body) = self.config.format.method_and_body(parts);
        let url = parts[0].url.as_str();
        let response = match self.config.api.send(&method, url, &body).await {
            Ok(response) => response,
            // A record key can make the URL too long.
            Err(AttemptError { error, .. }) if error.class == ConnectError::data("").class => {
                return Ok(RequestOutcome::Rejected(None, error));
            }
            Err(failure) => return Err(self.backoff.failed(failure)),
        };
        let status = response.status();
        if status.is_success() {
            self.backoff.succeeded();
            return Ok(RequestOutcome::Accepted(response));
        }
        let AttemptError { error, retry_after } =
            AttemptError::from_response(server(url), &response);
        // The body of the response can quote the records.
        let summary = format!("{} answered {status}", server(url));
        let failure = if self.retries(status) {
            ConnectError::retriable(&summary)
        } else {
            ConnectError::connect(&summary)
        };
        let detail = error.message;
        let error = failure.with_sensitive_message(detail.clone());
        let error = self.backoff.failed(AttemptError { error, retry_after });
        if error.is_retriable() || affects_all_records(status) {
            return Err(error);
        }
        self.backoff.succeeded();
        let error = ConnectError::data(error.message).with_sensitive_message(detail);
        Ok(RequestOutcome::Rejected(Some(response), error))
    }

    /// Returns true if a response with this status is retried, within the limit of `max.retries`.
    fn retries(&mut self, status: StatusCode) -> bool {
        /// Confluent's default for `max.retries`, which applies to a permanent error that is listed
        /// in `retry.on.status.codes`.
        const PERMANENT_RETRIES_MAX: u64 = 10;
        let is_transient = is_transient_status(status);
        let Some(codes) = &self.config.retry_on else { return is_transient };
        self.permanent_failures += u64::from(!is_transient);
        codes.contains(status)
            && (is_transient
                || self.config.retries_max.is_some()
                || self.permanent_failures <= PERMANENT_RETRIES_MAX)
    }

    async fn reject(
        &mut self,
        (record, position): PositionedRecord<'_>,
        payload: Option<&Bytes>,
        response: Option<&Response<Bytes>>,
        error: ConnectError,
    ) -> Result<(), ConnectError> {
        if let Some(reporter) = &mut self.reporter {
            let error = error.clone().revealed();
            reporter
                .report(RecordOutcome { record, position, payload, response, error: Some(&error) })
                .await?;
        }
        if self.config.on_error == OnError::Log {
            tracing::warn!(topic = %position.topic, partition = position.partition, offset = position.offset, %error, "record skipped by behavior.on.error");
        }
        if self.config.on_error == OnError::Fail || self.config.tolerates_errors {
            self.rejected.push((position.clone(), error));
        } else {
            let message =
                format!("skipped a record of topic {} by behavior.on.error", position.topic);
            skipped(&message, &message);
        }
        Ok(())
    }
}

/// Returns whether any record would get this status, as with a redirect, an authentication failure,
/// or an unavailable or busy server. Treating these as record errors would drain the topic into the
/// dead-letter queue.
fn affects_all_records(status: StatusCode) -> bool {
    matches!(status.as_u16(), 100..=399 | 401 | 407 | 408 | 429 | 502..=504)
}

fn partition_of(position: &RecordPosition) -> SinkPartition {
    SinkPartition { topic: position.topic.clone(), partition: position.partition }
}
