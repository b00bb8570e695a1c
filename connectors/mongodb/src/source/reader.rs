//! Reads the change stream and tracks its resume token across reconnects.
//!
//! The resume token is captured before the initial snapshot begins and is kept even if the snapshot
//! restarts. The stream therefore contains every change that the snapshot may have missed.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Backoff;

use super::config::SourceConfig;
use super::copy::{Snapshot, warn_about_time_series};
use super::fragments::{Fragments, SPLIT_STAGE};
use super::steps::{self, Batch, Phase, Step};
use super::stream;
use crate::bson::Document;
use crate::client::{Connection, Cursor, Deployment, MongoError};

const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
/// Extra time allowed for a snapshot batch, whose pipeline may first scan an entire collection.
const SNAPSHOT_EXTRA_TIMEOUT: Duration = Duration::from_secs(600);
const HISTORY_LOST: i64 = 286;
/// Error code for a resume token missing from the oplog, or a pipeline that modifies the tokens.
const STREAM_FATAL: i64 = 280;
const EVENT_TOO_LARGE: i64 = 10334;
const UNKNOWN_STAGE: i64 = 40324;

/// Reads batches.
pub struct Reader {
    config: SourceConfig,
    deployment: Deployment,
    backoff: Backoff,
    connection: Option<Connection>,
    /// The resume token after the last events that were read.
    token: Option<Document>,
    /// The initial snapshot, while it is in progress.
    copy: Option<Snapshot>,
    steps: VecDeque<Step>,
    stream: Option<Cursor>,
    fragments: Fragments,
}

impl Reader {
    /// Creates a reader that resumes after `token`. It takes a snapshot first if `may_snapshot` is set
    /// and the settings ask for a snapshot.
    pub fn new(
        config: SourceConfig,
        deployment: Deployment,
        token: Option<Document>,
        may_snapshot: bool,
    ) -> Reader {
        let backoff = Backoff::new(INITIAL_BACKOFF, None);
        let copy = (may_snapshot && config.has_initial_snapshot).then(Snapshot::default);
        Reader {
            config,
            deployment,
            backoff,
            connection: None,
            token,
            copy,
            steps: VecDeque::new(),
            stream: None,
            fragments: Fragments::default(),
        }
    }

    /// Waits for the next batch, which may be empty. Not cancel-safe.
    ///
    /// # Errors
    /// Fails if a command fails. After a retriable error, the next call resumes after the last
    /// batch.
    pub async fn next(&mut self) -> Result<Batch, ConnectError> {
        self.backoff.wait().await;
        match self.read().await {
            Ok(batch) => {
                self.backoff.succeeded();
                Ok(batch)
            }
            Err(failure) => {
                let error = self.recover(failure);
                Err(self.backoff.failed(error))
            }
        }
    }

    /// Opens and closes the change stream, and returns the error that would fail the task.
    ///
    /// # Errors
    /// Fails if the server is unavailable or rejects the credentials.
    pub async fn check(mut self) -> Result<Option<ConnectError>, MongoError> {
        let mut connection = self.deployment.connect().await?;
        // The server looks for the resume token only when the first events are requested.
        let first = Document::from_field("batchSize", 1).with("maxTimeMS", 1);
        let read = match stream::open(&mut connection, &self.config, self.token.as_ref()).await {
            Ok(stream) if !stream.is_exhausted() => stream.next(&mut connection, first).await,
            opened => opened,
        };
        match read {
            Ok(stream) if stream.is_exhausted() => Ok(None),
            Ok(stream) => stream.close(&mut connection).await.map(|()| None),
            Err(failure) if failure.error.is_retriable() => Err(failure),
            Err(failure) => Ok(Some(self.recover(failure)).filter(|error| !error.is_retriable())),
        }
    }

    async fn read(&mut self) -> Result<Batch, MongoError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.deployment.connect().await?,
        };
        let batch = loop {
            if let Some(batch) = self.read_snapshot(&mut connection).await? {
                break batch;
            }
            if let Some(batch) = self.run_step(&mut connection).await? {
                break batch;
            }
            let start = self.token.clone();
            let events = self.changes(&mut connection).await?;
            let end = self.token.clone().ok_or_else(|| connection.malformed())?;
            let start = start.unwrap_or_else(|| end.clone());
            self.steps = steps::plan(&self.config, events, start, end);
        };
        self.connection = Some(connection);
        Ok(batch)
    }

    /// Returns the next documents of the initial snapshot, or `None` if it is not in progress.
    async fn read_snapshot(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<Batch>, MongoError> {
        let Some(copy) = &mut self.copy else { return Ok(None) };
        if self.token.is_none() {
            let stream = stream::open(connection, &self.config, None).await?;
            self.token.clone_from(&stream.resume_token);
            stream.close(connection).await?;
        }
        let token = self.token.clone().ok_or_else(|| connection.malformed())?;
        connection.io_timeout = self.deployment.uri.socket_timeout + SNAPSHOT_EXTRA_TIMEOUT;
        if let Some(events) = copy.next(connection, &self.config).await? {
            return Ok(Some(Batch::new(events, token, Phase::Snapshot)));
        }
        tracing::info!("the initial snapshot of the MongoDB collections is complete");
        self.copy = None;
        Ok(None)
    }

    /// Returns the next batch of the planned steps, or `None` if all are done.
    async fn run_step(&mut self, connection: &mut Connection) -> Result<Option<Batch>, MongoError> {
        while let Some(step) = self.steps.front_mut() {
            if let Step::Copy(copy, token) = step {
                // The server would close the idle cursor during a long copy.
                if let Some(stream) = self.stream.take() {
                    stream.close(connection).await?;
                }
                connection.io_timeout = self.deployment.uri.socket_timeout + SNAPSHOT_EXTRA_TIMEOUT;
                if let Some(events) = copy.next(connection, &self.config).await? {
                    return Ok(Some(Batch::new(events, token.clone(), Phase::Repair)));
                }
            }
            if let Some(Step::Emit(batch)) = self.steps.pop_front() {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    async fn changes(&mut self, connection: &mut Connection) -> Result<Vec<Document>, MongoError> {
        connection.io_timeout = self.deployment.uri.socket_timeout + self.config.await_time;
        let mut stream = match self.stream.take() {
            Some(stream) => {
                let options = Document::from_field("batchSize", self.config.batch_size)
                    .with("maxTimeMS", self.config.await_time.as_millis() as i64);
                stream.next(connection, options).await?
            }
            None => {
                self.fragments = Fragments::default();
                warn_about_time_series(connection, &self.config).await?;
                stream::open(connection, &self.config, self.token.as_ref()).await?
            }
        };
        let mut events = std::mem::take(&mut stream.batch);
        if self.config.splits_events() {
            events = self.fragments.join(events).ok_or_else(|| connection.malformed())?;
        }
        let batch_token = stream.resume_token.take().filter(|_| !self.fragments.is_pending());
        let last_event_token = || events.last()?.document("_id").cloned();
        self.token = batch_token.or_else(last_event_token).or(self.token.take());
        // The server closes the stream when its collection is dropped or renamed. A new stream
        // resumes after that event.
        self.stream = Some(stream).filter(|stream| !stream.is_exhausted());
        Ok(events)
    }

    /// Prepares the next attempt after a failure, and returns the error for the worker.
    fn recover(&mut self, failure: MongoError) -> ConnectError {
        let MongoError { code, error } = failure;
        let is_copying = self.copy.is_some() || !self.steps.is_empty();
        // A stream can resume from a split event's offset only if it also splits events.
        let needs_split =
            code == EVENT_TOO_LARGE || code == STREAM_FATAL && error.message.contains(SPLIT_STAGE);
        if needs_split && !is_copying && self.config.split_large_events() {
            let message = "a change event is larger than 16 MiB; reopening the change stream to read it in fragments";
            return ConnectError::retriable(message).caused_by(error);
        }
        if code == HISTORY_LOST || code == STREAM_FATAL && error.message.contains("not found") {
            let message = "changes are missing: MongoDB's oplog no longer has the offset";
            return self.after_gap(message, "reset the connector's offsets", error);
        }
        if code == EVENT_TOO_LARGE && is_copying {
            let message = "a document is too large to be copied as an event of at most 16 MiB; \
                hint: remove its large fields with startup.mode.copy.existing.pipeline";
            return ConnectError::connect(message).caused_by(error);
        }
        let cannot_split = code == UNKNOWN_STAGE && self.config.splits_events();
        if code == EVENT_TOO_LARGE || cannot_split {
            if cannot_split {
                self.config.stop_splitting_events();
            }
            let message = "a change event is larger than 16 MiB, and MongoDB cannot split it";
            let hint = r#"remove fields from events, such as with pipeline=[{"$unset": "updateDescription"}]"#;
            return self.after_gap(message, hint, error);
        }
        error
    }

    /// Restarts according to `startup.mode` if gaps are tolerated, and returns the error for the
    /// worker.
    fn after_gap(&mut self, message: &str, hint: &str, cause: ConnectError) -> ConnectError {
        if !self.config.tolerates_gaps {
            let hint = format!("hint: {hint}, or set mongo.errors.tolerance=all");
            return ConnectError::connect(format!("{message}; {hint}")).caused_by(cause);
        }
        ottla_connect_warnings::skipped("gap", message);
        self.config.start_now();
        self.token = None;
        self.copy = self.config.has_initial_snapshot.then(Snapshot::default);
        ConnectError::retriable(format!("{message}; restarting according to startup.mode"))
            .caused_by(cause)
    }
}
