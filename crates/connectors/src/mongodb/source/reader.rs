//! The change stream and its place, over any number of connections.
//!
//! The place is taken before a copy begins and is kept through all its repetitions, so the stream has every change that a
//! copy may have missed.

use std::time::Duration;

use ottla_connect_api::ConnectError;

use super::config::SourceConfig;
use super::copy::Copying;
use crate::mongodb::bson::Document;
use crate::mongodb::client::{Connection, Cursor, Deployment, MongoError};
use crate::outbound::Backoff;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// Further time for a batch of a copy, whose pipeline may read a whole collection first.
const COPY_PATIENCE: Duration = Duration::from_secs(600);
const HISTORY_LOST: i64 = 286;
/// Code for a resume token that the oplog does not have, and for a pipeline that changes the tokens.
const STREAM_FATAL: i64 = 280;

/// Events, and the place behind them.
pub struct Batch {
    pub events: Vec<Document>,
    /// Resume token behind the events, or that from before the copy.
    pub token: Document,
    /// True until the copy is complete.
    pub is_copy: bool,
}

/// Reads batches.
pub struct Reader {
    config: SourceConfig,
    deployment: Deployment,
    backoff: Backoff,
    connection: Option<Connection>,
    /// Resume token behind the last batch.
    token: Option<Document>,
    copy: Option<Copying>,
    stream: Option<Cursor>,
}

impl Reader {
    /// A reader that goes on behind `token`. It copies first if `may_copy` and the settings say so.
    pub fn new(
        config: SourceConfig,
        deployment: Deployment,
        token: Option<Document>,
        may_copy: bool,
    ) -> Reader {
        let (backoff, copy) = (Backoff::new(FIRST_PAUSE, None), may_copy.then(Copying::default));
        Reader { config, deployment, backoff, connection: None, token, copy, stream: None }
    }

    /// Waits for the next batch, which may be empty. Must not be dropped meanwhile.
    ///
    /// # Errors
    /// A command has failed. After a retriable error the next call goes on behind the last batch.
    pub async fn next(&mut self) -> Result<Batch, ConnectError> {
        self.backoff.wait().await;
        match self.read().await {
            Ok(batch) => {
                self.backoff.succeeded();
                Ok(batch)
            }
            Err(failure) => {
                let is_gap = failure.code == HISTORY_LOST
                    || failure.code == STREAM_FATAL && failure.error.message.contains("not found");
                let error = if is_gap { self.after_gap(failure.error) } else { failure.error };
                Err(self.backoff.failed(error))
            }
        }
    }

    async fn read(&mut self) -> Result<Batch, MongoError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.deployment.connect().await?,
        };
        let events = match self.copied(&mut connection).await? {
            Some(events) => events,
            None => self.changes(&mut connection).await?,
        };
        let token = self.token.clone().ok_or_else(|| connection.malformed())?;
        self.connection = Some(connection);
        Ok(Batch { events, token, is_copy: self.copy.is_some() })
    }

    /// The next documents of the copy; `None` if there is none, or it is complete.
    async fn copied(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<Vec<Document>>, MongoError> {
        if let (Some(copy), Some(settings)) = (&mut self.copy, &self.config.copy) {
            if self.token.is_none() {
                let (database, command) = self.config.watch(None);
                let stream = Cursor::open(connection, database, command).await?;
                self.token.clone_from(&stream.resume_token);
                stream.close(connection).await?;
            }
            connection.patience = self.deployment.uri.socket_timeout + COPY_PATIENCE;
            if let Some(events) = copy.next(connection, &self.config, settings).await? {
                return Ok(Some(events));
            }
            tracing::info!("the copy of MongoDB's collections is complete");
        }
        self.copy = None;
        Ok(None)
    }

    async fn changes(&mut self, connection: &mut Connection) -> Result<Vec<Document>, MongoError> {
        connection.patience = self.deployment.uri.socket_timeout + self.config.await_time;
        let mut stream = match self.stream.take() {
            Some(stream) => {
                let options = Document::of("batchSize", self.config.batch_size)
                    .with("maxTimeMS", self.config.await_time.as_millis() as i64);
                stream.next(connection, options).await?
            }
            None => {
                let (database, command) = self.config.watch(self.token.as_ref());
                Cursor::open(connection, database, command).await?
            }
        };
        let events = std::mem::take(&mut stream.batch);
        let of_last = || events.last()?.document("_id").cloned();
        self.token = stream.resume_token.take().or_else(of_last).or(self.token.take());
        // The server ends the stream of a collection that is dropped or renamed. A new one begins behind that.
        self.stream = Some(stream).filter(|stream| !stream.is_exhausted());
        Ok(events)
    }

    /// Begins anew where that is allowed, and returns the error for the worker.
    fn after_gap(&mut self, cause: ConnectError) -> ConnectError {
        let message = "changes are missing: MongoDB's oplog no longer has the offset";
        if !self.config.tolerates_gaps {
            let hint = "hint: reset the connector's offsets, or set mongo.errors.tolerance=all";
            return ConnectError::connect(format!("{message}; {hint}")).caused_by(cause);
        }
        self.config.start_now();
        (self.token, self.copy) = (None, Some(Copying::default()));
        ConnectError::retriable(format!("{message}; beginning anew by startup.mode"))
            .caused_by(cause)
    }
}
