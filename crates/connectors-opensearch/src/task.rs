//! The sink task, which sends one bulk request at a time so that records with the same key stay in
//! order.

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, RecordPlace, SinkPartition, SinkTask};
use ottla_connectors_common::outbound::{Backoff, Failure};
use ottla_http_client::{Method, StatusCode};

use crate::answer::{BULK_PATH, Outcome, error_in, outcomes};
use crate::cluster::Cluster;
use crate::config::{Handling, SinkConfig};
use crate::document::Documents;
use crate::indices::{Indices, json_of, refusal};
use crate::operation::{Operation, operation};
use crate::progress::Progress;

/// A record that is still to be written.
struct Pending<'a> {
    record: &'a ConnectRecord,
    place: &'a RecordPlace,
    operation: Operation,
}

/// A running task.
pub struct SearchTask {
    config: SinkConfig,
    cluster: Cluster,
    indices: Indices,
    progress: Progress,
    backoff: Backoff,
    /// The rejected records of the last batch, to be reported to the worker.
    refused: Vec<(usize, ConnectError)>,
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
            progress: Progress::default(),
            backoff: Backoff::new(config.duration("retry.backoff.ms"), retries_max),
            refused: Vec::new(),
            config,
        })
    }

    async fn attempt(
        &mut self,
        records: &[ConnectRecord],
        places: &[RecordPlace],
    ) -> Result<(), ConnectError> {
        self.backoff.ready().await?;
        let settled_before = self.progress.settled_count();
        let written = self.write(records, places).await;
        if written.is_ok() || self.progress.settled_count() > settled_before {
            self.backoff.succeeded();
        }
        written.map_err(|failure| self.backoff.failed(failure))?;
        self.refused = self.progress.finish(places);
        Ok(())
    }

    async fn write(
        &mut self,
        records: &[ConnectRecord],
        places: &[RecordPlace],
    ) -> Result<(), Failure> {
        let pending = self.pending(records, places);
        for Pending { record, operation, .. } in &pending {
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
        places: &'a [RecordPlace],
    ) -> Vec<Pending<'a>> {
        let documents = Documents::new(&self.config);
        let mut pending = Vec::new();
        let mut invalid = Vec::new();
        for (record, place) in records.iter().zip(places) {
            if self.progress.is_settled(place) {
                continue;
            }
            match operation(&self.config, &documents, record, place) {
                Ok(Some(operation)) => pending.push(Pending { record, place, operation }),
                Ok(None) => self.progress.settle(place, None),
                Err(error) => invalid.push((place, error)),
            }
        }
        for (place, error) in invalid {
            self.skip(place, self.config.on_invalid, error);
        }
        pending
    }

    /// Returns how many records go into the next request, which is at least one.
    fn request_length(&self, pending: &[Pending<'_>]) -> usize {
        let mut bytes = 0;
        let fitting = pending.iter().take(self.config.request_records_max).take_while(|one| {
            bytes += one.operation.lines.len();
            bytes <= self.config.request_bytes_max
        });
        fitting.count().max(1)
    }

    /// Sends a request. If it is rejected as a whole, it is bisected to isolate the offending
    /// record.
    async fn send(&mut self, request: &[Pending<'_>]) -> Result<(), Failure> {
        request.iter().for_each(|one| self.progress.sending(one.place));
        let mut parts = vec![request];
        while let Some(part) = parts.pop() {
            let operations: Vec<&Operation> = part.iter().map(|one| &one.operation).collect();
            let body: String = operations.iter().map(|one| one.lines.as_str()).collect();
            let answer = self.cluster.ask(Method::POST, BULK_PATH, body).await?;
            let status = answer.status();
            if status.is_success() {
                self.settle(part, outcomes(answer.body(), &operations)?)?;
                continue;
            }
            // A 400 that names no error comes from a proxy, and says nothing about records.
            let is_about_records = status == StatusCode::PAYLOAD_TOO_LARGE
                || (status == StatusCode::BAD_REQUEST && error_in(&json_of(&answer)).is_some());
            let failure = refusal(&self.cluster, &answer);
            match part {
                _ if !is_about_records => return Err(failure),
                [one] => {
                    let error = ConnectError::data(failure.error.message);
                    self.skip(one.place, self.config.on_malformed, error);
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
        request: &[Pending<'_>],
        outcomes: Vec<Outcome>,
    ) -> Result<(), ConnectError> {
        let mut failure = None;
        let mut dropped = Vec::new();
        let mut is_suspect = false;
        for (Pending { place, operation, .. }, outcome) in request.iter().zip(outcomes) {
            let about = |reason: String| {
                format!("'{}' did not accept a record: {reason}", operation.target)
            };
            match outcome {
                Outcome::Written => self.progress.written(place),
                Outcome::Conflict(reason) => {
                    let is_explained = self.progress.explain_conflict(place);
                    let is_refused = !is_explained && self.config.on_conflict == Handling::Refuse;
                    self.progress
                        .settle(place, is_refused.then(|| ConnectError::data(about(reason))));
                    if !is_refused {
                        // A topic that was recreated while no task was running looks like a
                        // redelivery from offset 0.
                        is_suspect |= !is_explained || place.offset == 0;
                        dropped.push(*place);
                    }
                }
                Outcome::Malformed(reason) => {
                    self.skip(place, self.config.on_malformed, ConnectError::data(about(reason)));
                }
                Outcome::Later(reason) => {
                    self.indices.forget(&operation.target);
                    failure = failure.or_else(|| Some(ConnectError::retriable(about(reason))));
                }
                Outcome::Denied(reason) => return Err(ConnectError::connect(about(reason))),
            }
        }
        self.log_conflicts(&dropped, is_suspect);
        failure.map_or(Ok(()), Err)
    }

    fn log_conflicts(&self, dropped: &[&RecordPlace], is_suspect: bool) {
        let Some(RecordPlace { topic, partition, offset }) = dropped.first() else { return };
        let connector = &self.config.connector;
        let count = dropped.len();
        match self.config.on_conflict {
            Handling::Ignore => {}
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
    fn skip(&mut self, place: &RecordPlace, handling: Handling, error: ConnectError) {
        if handling == Handling::Warn {
            let RecordPlace { topic, partition, offset } = place;
            let connector = &self.config.connector;
            tracing::warn!(%connector, %topic, partition, offset, %error, "record skipped");
        }
        self.progress.settle(place, (handling == Handling::Refuse).then_some(error));
    }
}

impl SinkTask for SearchTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        let place = |record: &ConnectRecord| {
            let topic = record.topic.as_str().into();
            Some(RecordPlace { topic, partition: record.partition?, offset: record.offset? })
        };
        let places: Option<Vec<RecordPlace>> = records.iter().map(place).collect();
        Box::pin(async move {
            let places = places.ok_or_else(|| ConnectError::connect("a record has no offset"))?;
            self.attempt(records, &places).await
        })
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        places: &'a [RecordPlace],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(self.attempt(records, places))
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.refused)
    }

    fn assigned<'a>(
        &'a mut self,
        given: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        given.iter().chain(taken).for_each(|key| self.progress.reassigned(key));
        Box::pin(std::future::ready(Ok(())))
    }
}
