//! The sink task, which sends one bulk request at a time so that records with the same key stay in
//! order.

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, RecordPosition, SinkPartition, SinkTask};
use ottla_connectors_common::outbound::{AttemptError, Backoff};
use ottla_http_client::{Method, StatusCode};

use crate::cluster::Cluster;
use crate::config::{FailureHandling, SinkConfig};
use crate::document::DocumentBuilder;
use crate::indices::{Indices, json_of, response_error};
use crate::operation::{Operation, operation};
use crate::progress::TaskProgress;
use crate::response::{BULK_PATH, OperationOutcome, error_in, outcomes};

/// A record waiting to be written.
struct PendingRecord<'a> {
    record: &'a ConnectRecord,
    position: &'a RecordPosition,
    operation: Operation,
}

/// A running task.
pub struct SearchTask {
    config: SinkConfig,
    cluster: Cluster,
    indices: Indices,
    progress: TaskProgress,
    backoff: Backoff,
    /// Rejected records from the last batch, to be reported to the worker.
    rejected: Vec<(usize, ConnectError)>,
}

impl SearchTask {
    /// Creates a task without connecting.
    ///
    /// # Errors
    /// Fails if the key store or trust store cannot be read.
    pub fn new(config: SinkConfig) -> Result<SearchTask, ConnectError> {
        let retries_max =
            config.settings.number("max.retries").map(|max| max.max(0).unsigned_abs());
        Ok(SearchTask {
            cluster: Cluster::new(&config)?,
            indices: Indices::default(),
            progress: TaskProgress::default(),
            backoff: Backoff::new(config.duration("retry.backoff.ms"), retries_max),
            rejected: Vec::new(),
            config,
        })
    }

    async fn attempt(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), ConnectError> {
        self.backoff.ready().await?;
        let settled_before = self.progress.settled_count();
        let written = self.write(records, positions).await;
        if written.is_ok() || self.progress.settled_count() > settled_before {
            self.backoff.succeeded();
        }
        written.map_err(|failure| self.backoff.failed(failure))?;
        self.rejected = self.progress.finish(positions);
        Ok(())
    }

    async fn write(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), AttemptError> {
        let pending = self.pending(records, positions);
        for PendingRecord { record, operation, .. } in &pending {
            let is_used =
                !record.value.value.is_null() && !self.config.ignores_schema(&record.topic);
            let schema = record.value.schema.as_deref().filter(|_| is_used);
            self.indices
                .prepare(&mut self.cluster, &self.config, &operation.target, schema)
                .await?;
        }
        let mut rest = &pending[..];
        while !rest.is_empty() {
            let (request, remaining) = rest.split_at(self.request_length(rest));
            self.send(request).await?;
            rest = remaining;
        }
        Ok(())
    }

    /// Builds operations for the unsettled records, and settles records that produce no operation.
    fn pending<'a>(
        &mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> Vec<PendingRecord<'a>> {
        let documents = DocumentBuilder::new(&self.config);
        let mut pending = Vec::new();
        let mut invalid = Vec::new();
        for (record, position) in records.iter().zip(positions) {
            if self.progress.is_settled(position) {
                continue;
            }
            match operation(&self.config, &documents, record, position) {
                Ok(Some(operation)) => pending.push(PendingRecord { record, position, operation }),
                Ok(None) => self.progress.settle(position, None),
                Err(error) => invalid.push((position, error)),
            }
        }
        for (position, error) in invalid {
            self.skip(position, self.config.on_invalid, error);
        }
        pending
    }

    /// Returns how many records go into the next request (always at least one).
    fn request_length(&self, pending: &[PendingRecord<'_>]) -> usize {
        let mut bytes = 0;
        let fitting = pending.iter().take(self.config.request_records_max).take_while(|item| {
            bytes += item.operation.lines.len();
            bytes <= self.config.request_bytes_max
        });
        fitting.count().max(1)
    }

    /// Sends a request. If it is rejected as a whole, it is bisected to isolate the offending
    /// record.
    async fn send(&mut self, request: &[PendingRecord<'_>]) -> Result<(), AttemptError> {
        request.iter().for_each(|item| self.progress.sending(item.position));
        let mut parts = vec![request];
        while let Some(part) = parts.pop() {
            let operations: Vec<&Operation> = part.iter().map(|item| &item.operation).collect();
            let body: String = operations.iter().map(|item| item.lines.as_str()).collect();
            let response = self.cluster.send(Method::POST, BULK_PATH, body).await?;
            let status = response.status();
            if status.is_success() {
                self.settle(part, outcomes(response.body(), &operations)?)?;
                continue;
            }
            // A 400 without an error type comes from a proxy and says nothing about the records.
            let is_record_error = status == StatusCode::PAYLOAD_TOO_LARGE
                || (status == StatusCode::BAD_REQUEST && error_in(&json_of(&response)).is_some());
            let failure = response_error(&self.cluster, &response);
            match part {
                _ if !is_record_error => return Err(failure),
                [item] => {
                    let error = ConnectError::data(failure.error.message);
                    self.skip(item.position, self.config.on_malformed, error);
                }
                _ => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
            }
        }
        Ok(())
    }

    /// Applies the outcomes of a request.
    ///
    /// # Errors
    /// Fails if a record must be retried or the write is not authorized.
    fn settle(
        &mut self,
        request: &[PendingRecord<'_>],
        outcomes: Vec<OperationOutcome>,
    ) -> Result<(), ConnectError> {
        let mut failure = None;
        let mut dropped = Vec::new();
        let mut is_suspect = false;
        for (PendingRecord { position, operation, .. }, outcome) in request.iter().zip(outcomes) {
            let about = |reason: String| {
                format!("'{}' did not accept a record: {reason}", operation.target)
            };
            match outcome {
                OperationOutcome::Written => self.progress.written(position),
                OperationOutcome::Conflict(reason) => {
                    let is_explained = self.progress.explain_conflict(position);
                    let is_rejected =
                        !is_explained && self.config.on_conflict == FailureHandling::Reject;
                    self.progress
                        .settle(position, is_rejected.then(|| ConnectError::data(about(reason))));
                    if !is_rejected {
                        // A topic that was recreated while no task was running looks like a
                        // redelivery from offset 0.
                        is_suspect |= !is_explained || position.offset == 0;
                        dropped.push(*position);
                    }
                }
                OperationOutcome::Malformed(reason) => {
                    self.skip(
                        position,
                        self.config.on_malformed,
                        ConnectError::data(about(reason)),
                    );
                }
                OperationOutcome::Retry(reason) => {
                    self.indices.forget(&operation.target);
                    failure = failure.or_else(|| Some(ConnectError::retriable(about(reason))));
                }
                OperationOutcome::Denied(reason) => {
                    return Err(ConnectError::connect(about(reason)));
                }
            }
        }
        self.log_conflicts(&dropped, is_suspect);
        failure.map_or(Ok(()), Err)
    }

    fn log_conflicts(&self, dropped: &[&RecordPosition], is_suspect: bool) {
        let Some(RecordPosition { topic, partition, offset }) = dropped.first() else { return };
        let connector = &self.config.connector;
        let count = dropped.len();
        match self.config.on_conflict {
            FailureHandling::Ignore => {}
            _ if is_suspect => tracing::warn!(
                %connector, %topic, partition, offset, count,
                "records dropped because their documents already exist with the same or a \
                 later version: if the topic was recreated or keys have moved between \
                 partitions, write to a new index"
            ),
            _ => tracing::info!(
                %connector, %topic, partition, offset, count,
                "records redelivered after a restart or failure are already in the index"
            ),
        }
    }

    /// Settles an invalid record according to `handling`.
    fn skip(&mut self, position: &RecordPosition, handling: FailureHandling, error: ConnectError) {
        if handling == FailureHandling::Warn {
            let RecordPosition { topic, partition, offset } = position;
            let connector = &self.config.connector;
            tracing::warn!(%connector, %topic, partition, offset, %error, "record skipped");
        }
        self.progress.settle(position, (handling == FailureHandling::Reject).then_some(error));
    }
}

impl SinkTask for SearchTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let position = |record: &ConnectRecord| {
            let topic = record.topic.as_str().into();
            Some(RecordPosition { topic, partition: record.partition?, offset: record.offset? })
        };
        let positions: Option<Vec<RecordPosition>> = records.iter().map(position).collect();
        Box::pin(async move {
            let positions =
                positions.ok_or_else(|| ConnectError::connect("a record has no offset"))?;
            self.attempt(records, &positions).await
        })
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(self.attempt(records, positions))
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }

    fn assigned<'a>(
        &'a mut self,
        configured: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        configured.iter().chain(taken).for_each(|key| self.progress.reassigned(key));
        Box::pin(std::future::ready(Ok(())))
    }
}
