//! The sink task, which sends one bulk request at a time so that records with the same key stay in
//! order.

use std::time::{Duration, Instant};

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, RecordPosition, SinkPartition, SinkTask};
use ottla_connectors_common::outbound::{AttemptError, Backoff};
use ottla_connectors_common::routing::{TopicRouting, own_positions};
use ottla_http_client::{Method, StatusCode};

use crate::cluster::Cluster;
use crate::config::{FailureHandling, IdStrategy, SinkConfig};
use crate::document::DocumentBuilder;
use crate::indices::{Indices, json_of, response_error};
use crate::operation::{Operation, operation};
use crate::origins::{Origin, Origins};
use crate::overwrites;
use crate::progress::TaskProgress;
use crate::response::{BULK_PATH, OperationOutcome, error_in, outcomes, rejection};

/// The age of a batch after which another task may own its partitions. Brokers allow no session
/// timeout below 6 seconds by default.
const OWNERSHIP_TIMEOUT: Duration = Duration::from_secs(3);

/// A record waiting to be written.
struct PendingRecord<'a> {
    record: &'a ConnectRecord,
    position: &'a RecordPosition,
    /// `None` if the origin has yet to be resolved. The operation must then be built again.
    origin: Option<Origin>,
    operation: Operation,
}

/// A running task.
pub struct SearchTask {
    config: SinkConfig,
    cluster: Cluster,
    indices: Indices,
    origins: Origins,
    progress: TaskProgress,
    backoff: Backoff,
    /// The start of the current attempt.
    started_at: Instant,
    /// Whether the worker has been asked to check the assignment for the current batch.
    has_checked_ownership: bool,
    /// Rejected records from the last batch, to be reported to the worker.
    rejected: Vec<(usize, ConnectError)>,
}

impl SearchTask {
    /// Creates a task without connecting.
    ///
    /// # Errors
    /// Fails if the key store or trust store cannot be read.
    pub fn new(config: SinkConfig, routing: TopicRouting) -> Result<SearchTask, ConnectError> {
        let retries_max =
            config.settings.number("max.retries").map(|max| max.max(0).unsigned_abs());
        Ok(SearchTask {
            cluster: Cluster::new(&config)?,
            indices: Indices::default(),
            origins: Origins::new(routing),
            progress: TaskProgress::default(),
            backoff: Backoff::new(config.duration("retry.backoff.ms"), retries_max),
            started_at: Instant::now(),
            has_checked_ownership: false,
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
        self.started_at = Instant::now();
        let settled_before = self.progress.settled_count();
        let written = self.write(records, positions).await;
        if written.is_ok() || self.progress.settled_count() > settled_before {
            self.backoff.succeeded();
        }
        if written.is_err() {
            self.origins.generations.forget();
        }
        written.map_err(|failure| self.backoff.failed(failure))?;
        self.has_checked_ownership = false;
        self.rejected = self.progress.finish(positions);
        Ok(())
    }

    async fn write(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), AttemptError> {
        self.origins.trim();
        self.indices.trim();
        let mut pending = self.pending(records, positions);
        let mut is_outdated = false;
        for PendingRecord { record, position, origin, operation } in &pending {
            let is_used =
                !record.value.value.is_null() && !self.config.ignores_schema(&record.topic);
            let schema = record.value.schema.as_deref().filter(|_| is_used);
            is_outdated |= self
                .indices
                .prepare(&mut self.cluster, &self.config, &operation.target, schema)
                .await?;
            if origin.is_none() {
                self.origins.resolve(&mut self.cluster, &self.config, record, position).await?;
            }
        }
        if is_outdated || pending.iter().any(|item| item.origin.is_none()) {
            pending = self.pending(records, positions);
        }
        let mut rest = &pending[..];
        while !rest.is_empty() {
            let (request, remaining) = rest.split_at(self.request_length(rest));
            self.send(request).await?;
            rest = remaining;
        }
        let is_written = |target: &str| pending.iter().any(|item| item.operation.target == target);
        self.origins.restore(&mut self.cluster, is_written).await;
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
            let origin = self.origins.get(record, position);
            match operation(
                &self.config,
                &documents,
                record,
                position,
                origin.unwrap_or_default(),
                &self.indices,
            ) {
                Ok(Some(operation)) => {
                    pending.push(PendingRecord { record, position, origin, operation })
                }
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
                let mut outcomes = outcomes(response.body(), &operations)?;
                self.overwrite(&operations, &mut outcomes).await?;
                self.settle(part, outcomes)?;
                continue;
            }
            // A 400 without an error type comes from a proxy and says nothing about the records.
            let is_record_error = status == StatusCode::PAYLOAD_TOO_LARGE
                || (status == StatusCode::BAD_REQUEST && error_in(&json_of(&response)).is_some());
            let failure = response_error(&self.cluster, &response);
            match part {
                _ if !is_record_error => return Err(failure),
                [item] => {
                    let reason = error_in(&json_of(&response)).map(|(_, reason)| reason);
                    let reason = reason.unwrap_or_else(|| status.to_string());
                    let error = rejection(&item.operation.target, &reason);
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

    /// Repeats the operations that lost to a version from what may be another partition, and
    /// replaces their outcomes.
    async fn overwrite(
        &mut self,
        operations: &[&Operation],
        results: &mut [OperationOutcome],
    ) -> Result<(), AttemptError> {
        let planned = overwrites::plan(operations, results);
        let repeated: Vec<&Operation> = planned.iter().flatten().collect();
        if repeated.is_empty() {
            return Ok(());
        }
        // The higher version may come from the partition's new owner. The worker notices that
        // before it delivers the batch again.
        if self.started_at.elapsed() > OWNERSHIP_TIMEOUT
            && !std::mem::replace(&mut self.has_checked_ownership, true)
        {
            return Err(ConnectError::retriable("a slow request had version conflicts").into());
        }
        let body: String = repeated.iter().map(|operation| operation.lines.as_str()).collect();
        let response = self.cluster.send(Method::POST, BULK_PATH, body).await?;
        if !response.status().is_success() {
            return Err(response_error(&self.cluster, &response));
        }
        let outcomes = outcomes(response.body(), &repeated)?;
        if outcomes.iter().any(|outcome| matches!(outcome, OperationOutcome::Conflict { .. })) {
            return Err(ConnectError::retriable("another task is writing the same document").into());
        }
        let slots = results.iter_mut().zip(&planned).filter(|(_, again)| again.is_some());
        slots.zip(outcomes).for_each(|((slot, _), outcome)| *slot = outcome);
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
        for (PendingRecord { position, origin, operation, .. }, outcome) in
            request.iter().zip(outcomes)
        {
            let about = |reason: String| {
                format!("'{}' did not accept a record: {reason}", operation.target)
            };
            match outcome {
                OperationOutcome::Written => self.progress.written(position),
                OperationOutcome::Conflict { reason, .. } => {
                    let is_explained = self.progress.explain_conflict(position);
                    let is_rejected =
                        !is_explained && self.config.on_conflict == FailureHandling::Reject;
                    self.progress.settle(
                        position,
                        is_rejected.then(|| rejection(&operation.target, &reason)),
                    );
                    if !is_rejected {
                        // Unless the index lists the topic, a recreation looks like a redelivery
                        // from offset 0.
                        let is_listed = origin.is_some_and(|origin| origin.is_listed);
                        is_suspect |= !is_explained || (position.offset == 0 && !is_listed);
                        dropped.push(*position);
                    }
                }
                OperationOutcome::Malformed(reason) => {
                    self.skip(
                        position,
                        self.config.on_malformed,
                        rejection(&operation.target, &reason),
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
        self.report_conflicts(&dropped, is_suspect);
        failure.map_or(Ok(()), Err)
    }

    fn report_conflicts(&self, dropped: &[&RecordPosition], is_suspect: bool) {
        let Some(RecordPosition { topic, partition, offset }) = dropped.first() else { return };
        let connector = &self.config.connector;
        let count = dropped.len();
        match self.config.on_conflict {
            FailureHandling::Ignore => {}
            _ if is_suspect => ottla_connect_warnings::skipped(
                &format!("conflicts in {topic}"),
                format_args!(
                    "skipped {count} records, starting at offset {offset} of {topic}-{partition}, \
                     whose documents exist with the same or a later version; hint: use upserts, \
                     or write to a new index"
                ),
            ),
            _ => tracing::info!(
                %connector, %topic, partition, offset, count,
                "records redelivered after a restart or failure are already in the index"
            ),
        }
    }

    /// Settles an invalid record according to `handling`.
    fn skip(&mut self, position: &RecordPosition, handling: FailureHandling, error: ConnectError) {
        let RecordPosition { topic, partition, offset } = position;
        if handling != FailureHandling::Reject {
            ottla_connect_warnings::skipped(
                &format!("records of {topic}"),
                format_args!("skipped an invalid record at offset {offset} of {topic}-{partition}"),
            );
        }
        if handling == FailureHandling::Warn {
            let connector = &self.config.connector;
            tracing::warn!(%connector, %topic, partition, offset, %error, "record is invalid");
        }
        self.progress.settle(position, (handling == FailureHandling::Reject).then_some(error));
    }
}

impl SinkTask for SearchTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move { self.attempt(records, &own_positions(records)?).await })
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

    fn topics_matched(&mut self, topics: &[String]) {
        self.origins.routing.add_topics(topics);
    }

    fn topic_identified(&mut self, partition: &SinkPartition, topic_id: &str) {
        self.origins.generations.topic_identified(&partition.topic, topic_id);
    }

    fn assigned<'a>(
        &'a mut self,
        configured: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        configured.iter().chain(taken).for_each(|key| self.progress.reassigned(key));
        self.origins.generations.forget();
        self.origins.routing.warn_about_shared_keys(|name| {
            let target = self.config.targets.for_topic(name).ok()?;
            (self.config.ids(name) == IdStrategy::Key).then(|| format!("the index '{target}'"))
        });
        Box::pin(std::future::ready(Ok(())))
    }
}
