//! The HTTP sink task, which sends one request at a time in record order.
//!
//! After a transient failure, the worker redelivers the same batch. The task tracks its progress in
//! each partition, so it never resends a record for which the server has given a final response.

use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, RecordPlace, SinkOffsets, SinkPartition, SinkTask,
};
use ottla_connectors_common::outbound::{Backoff, Failure, passes};
use ottla_http_client::{Response, StatusCode};
use tokio::time::Instant;

use super::config::{OnError, SinkConfig};
use super::reporter::{Outcome, Reporter};
use super::requests::{OnNull, Part};
use crate::http::text::server;

/// The time after which `put` returns to the worker, whose consumer would otherwise lose its
/// partitions.
const CALL_MAX: Duration = Duration::from_secs(60);

/// A record and its original position.
type PositionedRecord<'a> = (&'a ConnectRecord, &'a RecordPlace);

/// A task of either HTTP sink.
pub struct HttpTask {
    config: SinkConfig,
    reporter: Option<Reporter>,
    backoff: Backoff,
    /// The offsets after the records in the current batch that have been sent, skipped or rejected.
    done: SinkOffsets,
    /// The number of upcoming records to send individually, because the server rejected them as a
    /// batch.
    alone: usize,
    /// The rejected records in the current batch.
    refused: Vec<(RecordPlace, ConnectError)>,
    /// The rejected records of the last completed batch, by index.
    for_worker: Vec<(usize, ConnectError)>,
}

/// The outcome of a request.
enum Verdict {
    Accepted(Response<Bytes>),
    /// Rejected because of its records. There is no response if the request could not be sent.
    Refused(Option<Response<Bytes>>, ConnectError),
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
        places: &'a [RecordPlace],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            let mut open: Vec<PositionedRecord<'_>> = records.iter().zip(places).collect();
            open.retain(|(_, place)| {
                self.done.get(&partition_of(place)).is_none_or(|next| place.offset >= *next)
            });
            let sent = self.send_all(&open).await;
            if let Some(reporter) = &mut self.reporter {
                reporter.flush().await?;
            }
            sent?;
            self.done.clear();
            // Both lists are in the same order, so a single pass is enough.
            let mut indexed = places.iter().enumerate();
            for (place, error) in std::mem::take(&mut self.refused) {
                let found = indexed.find(|(_, known)| **known == place);
                self.for_worker.extend(found.map(|(index, _)| (index, error)));
            }
            Ok(())
        })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.for_worker)
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.done.retain(|partition, _| !taken.contains(partition));
        self.refused.retain(|(place, _)| !taken.contains(&partition_of(place)));
        Box::pin(async { Ok(()) })
    }
}

impl HttpTask {
    /// Creates a task.
    pub fn new(config: SinkConfig, reporter: Option<Reporter>) -> HttpTask {
        HttpTask {
            backoff: Backoff::new(config.retry_pause, config.retries_max),
            config,
            reporter,
            done: SinkOffsets::new(),
            alone: 0,
            refused: Vec::new(),
            for_worker: Vec::new(),
        }
    }

    async fn send_all(&mut self, mut open: &[PositionedRecord<'_>]) -> Result<(), ConnectError> {
        let begun = Instant::now();
        // A rejection that is not tolerated fails the task, so no later record may be sent.
        while !open.is_empty() && (self.config.tolerates || self.refused.is_empty()) {
            if begun.elapsed() > CALL_MAX {
                let message =
                    format!("the server is slow: {} records are still waiting", open.len());
                return Err(ConnectError::retriable(message));
            }
            let count = self.send_first(open).await?;
            for (_, place) in &open[..count] {
                self.done.insert(partition_of(place), place.offset + 1);
            }
            self.alone = self.alone.saturating_sub(count);
            open = &open[count..];
        }
        Ok(())
    }

    /// Sends the first record along with any that can share its request. Returns the number of
    /// records completed.
    async fn send_first(&mut self, open: &[PositionedRecord<'_>]) -> Result<usize, ConnectError> {
        let (record, place) = open[0];
        let mut parts = match self.config.format.part(record) {
            Ok(Some(part)) => vec![part],
            Ok(None) => {
                if self.config.format.on_null == OnNull::Log {
                    tracing::info!(topic = %place.topic, partition = place.partition, offset = place.offset, "skipped a record with a null value");
                }
                return Ok(1);
            }
            Err(error) => return self.refuse(open[0], None, None, error).await.map(|()| 1),
        };
        let count_max = if self.alone > 0 { 1 } else { self.config.format.batch_max };
        for (record, _) in open.iter().take(count_max).skip(1) {
            match self.config.format.part(record) {
                Ok(Some(part)) if part.can_batch_with(&parts[0]) => parts.push(part),
                _ => break,
            }
        }
        match self.request(&parts).await? {
            Verdict::Accepted(answer) => {
                let Some(reporter) = &mut self.reporter else { return Ok(parts.len()) };
                for &(record, place) in &open[..parts.len()] {
                    let answer = Some(&answer);
                    reporter
                        .report(Outcome { record, place, payload: None, answer, error: None })
                        .await?;
                }
            }
            Verdict::Refused(..) if parts.len() > 1 => {
                self.alone = parts.len();
                return Ok(0);
            }
            Verdict::Refused(answer, error) => {
                self.refuse(open[0], parts[0].value.as_ref(), answer.as_ref(), error).await?;
            }
        }
        Ok(parts.len())
    }

    /// Sends a request once.
    ///
    /// # Errors
    /// Returns failures that the records did not cause. Transient failures are retriable while
    /// attempts remain.
    async fn request(&mut self, parts: &[Part]) -> Result<Verdict, ConnectError> {
        let (method, body) = self.config.format.method_and_body(parts);
        let url = parts[0].url.as_str();
        let answer = match self.config.api.send(&method, url, &body).await {
            Ok(answer) => answer,
            // A record key can make the URL too long.
            Err(Failure { error, .. }) if error.class == ConnectError::data("").class => {
                return Ok(Verdict::Refused(None, error));
            }
            Err(failure) => return Err(self.backoff.failed(failure)),
        };
        let status = answer.status();
        if status.is_success() {
            self.backoff.succeeded();
            return Ok(Verdict::Accepted(answer));
        }
        let Failure { error, retry_after } = Failure::from_response(server(url), &answer);
        let retry_on = self.config.retry_on.as_ref();
        let error = if retry_on.map_or(passes(status), |codes| codes.has(status)) {
            ConnectError::retriable(error.message)
        } else {
            ConnectError::connect(error.message)
        };
        let error = self.backoff.failed(Failure { error, retry_after });
        if error.is_retriable() || is_about_all_records(status) {
            return Err(error);
        }
        self.backoff.succeeded();
        Ok(Verdict::Refused(Some(answer), ConnectError::data(error.message)))
    }

    async fn refuse(
        &mut self,
        (record, place): PositionedRecord<'_>,
        payload: Option<&Bytes>,
        answer: Option<&Response<Bytes>>,
        error: ConnectError,
    ) -> Result<(), ConnectError> {
        if let Some(reporter) = &mut self.reporter {
            reporter
                .report(Outcome { record, place, payload, answer, error: Some(&error) })
                .await?;
        }
        if self.config.on_error == OnError::Log {
            tracing::warn!(topic = %place.topic, partition = place.partition, offset = place.offset, %error, "record skipped by behavior.on.error");
        }
        if self.config.on_error == OnError::Fail || self.config.tolerates {
            self.refused.push((place.clone(), error));
        }
        Ok(())
    }
}

/// Returns whether any record would get this status, as with a redirect, an authentication failure,
/// or an unavailable or busy server. Treating these as record errors would drain the topic into the
/// dead-letter queue.
fn is_about_all_records(status: StatusCode) -> bool {
    matches!(status.as_u16(), 100..=399 | 401 | 407 | 408 | 429 | 502..=504)
}

fn partition_of(place: &RecordPlace) -> SinkPartition {
    SinkPartition { topic: place.topic.clone(), partition: place.partition }
}
