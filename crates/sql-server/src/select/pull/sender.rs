//! Sends a pull query's rows to its client.
//!
//! A task can move to another server while its partition is being read. The first rows of each read
//! are therefore held back, so that a small read can be repeated without sending duplicates.

use std::collections::BTreeSet;

use ottla_sql::row_error::row_error;
use tokio::sync::{mpsc, oneshot};

use crate::error::{ApiError, SERVER_ERROR};
use crate::select::ResultItem;
use crate::select::table::RowBatch;
use crate::select::warnings::{Warning, WarningCollector};

/// The number of rows after which a read streams its rows, and can no longer be repeated.
const HELD_ROWS_MAX: usize = 256;

pub(super) struct ResultSender {
    pub rows: mpsc::Sender<Vec<ResultItem>>,
    pub warnings: WarningCollector,
    /// Whether a failed row among the warnings ends the query with an error.
    pub stops_at_failure: bool,
    /// Whether the client is another server, which gets that failed row as a warning.
    pub is_forwarded: bool,
    /// Signaled at the first row, at the end of an empty result, or on an earlier failure.
    started: Option<oneshot::Sender<Result<(), ApiError>>>,
    /// Number of rows left to send before the `LIMIT` is reached.
    left: usize,
    /// Indexes of the query's keys for which rows were sent.
    found_keys: BTreeSet<usize>,
    /// The current read's rows, or `None` once some of them have been sent.
    held: Option<RowBatch>,
    /// The problems that the completed reads have encountered.
    confirmed_warning: Warning,
}

impl ResultSender {
    pub fn new(
        rows: mpsc::Sender<Vec<ResultItem>>,
        started: oneshot::Sender<Result<(), ApiError>>,
        limit: usize,
        warnings: WarningCollector,
    ) -> Self {
        Self {
            rows,
            warnings,
            stops_at_failure: false,
            is_forwarded: false,
            started: Some(started),
            left: limit,
            found_keys: BTreeSet::new(),
            held: Some(RowBatch::default()),
            confirmed_warning: Warning::default(),
        }
    }

    pub fn begin(&mut self) {
        self.started.take().map(|started| started.send(Ok(())));
    }

    /// Returns false once the `LIMIT` is reached, or a row has failed.
    pub fn needs_rows(&self) -> bool {
        self.left > self.held.as_ref().map_or(0, |held| held.rows.len()) && self.failure().is_none()
    }

    fn failure(&self) -> Option<String> {
        self.stops_at_failure.then(|| self.warnings.failure())?
    }

    pub fn found_keys(&self) -> usize {
        self.found_keys.len()
    }

    pub fn start_read(&mut self) {
        self.confirmed_warning = self.warnings.total();
    }

    /// Adds rows from the current read.
    pub async fn add(&mut self, found: RowBatch) {
        let Some(held) = &mut self.held else { return self.send(found).await };
        held.rows.extend(found.rows);
        held.keys.extend(found.keys);
        if let Some(held) = self.held.take_if(|held| held.rows.len() > HELD_ROWS_MAX) {
            self.send(held).await;
        }
    }

    /// Sends the remaining rows of a successful read, or discards those of a failed read.
    pub async fn end_read(&mut self, has_succeeded: bool) {
        if has_succeeded {
            let held = self.held.replace(RowBatch::default());
            self.send(held.unwrap_or_default()).await;
        } else if let Some(held) = &mut self.held {
            *held = RowBatch::default();
            self.warnings.reset_to(self.confirmed_warning.clone());
        }
    }

    /// Returns false if a read has failed after some of its rows were sent.
    pub fn can_retry(&self) -> bool {
        self.held.is_some()
    }

    pub async fn end(mut self, outcome: Result<(), String>) {
        let mut outcome = outcome.map_err(|error| ApiError::new(SERVER_ERROR, error));
        if let Some(cause) = self.failure().filter(|_| !self.is_forwarded) {
            outcome = Err(row_error(&cause).into());
        } else if let Some(warning) = self.warnings.take_update() {
            // The channel has room if the client is still waiting for the first row.
            let _ = self.rows.send(vec![ResultItem::Warning(warning)]).await;
        }
        match (self.started.take(), outcome) {
            (Some(started), outcome) => drop(started.send(outcome)),
            (None, Err(error)) => {
                drop(self.rows.send(vec![ResultItem::Error(Box::new(error))]).await)
            }
            (None, Ok(())) => {}
        }
    }

    /// Sends rows to the client. If the client has disconnected, the whole query is canceled.
    async fn send(&mut self, found: RowBatch) {
        let RowBatch { mut rows, keys } = found;
        self.found_keys.extend(&keys);
        if rows.is_empty() || self.failure().is_some() {
            return;
        }
        rows.truncate(self.left);
        self.left -= rows.len();
        self.begin();
        let items =
            rows.into_iter().map(ResultItem::Row).chain(keys.into_iter().map(ResultItem::KeyFound));
        let _ = self.rows.send(items.collect()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sender(limit: usize) -> (ResultSender, mpsc::Receiver<Vec<ResultItem>>) {
        let (rows, receiver) = mpsc::channel(4);
        let (started, _) = oneshot::channel();
        (ResultSender::new(rows, started, limit, WarningCollector::default()), receiver)
    }

    fn rows(count: usize, key: usize) -> RowBatch {
        RowBatch { rows: vec![Vec::new(); count], keys: vec![key] }
    }

    #[tokio::test]
    async fn failed_small_read_leaves_no_rows_keys_or_warnings() {
        let (mut sender, mut receiver) = sender(2);
        sender.start_read();
        sender.add(rows(2, 0)).await;
        sender.warnings.add(Warning::for_skipped_server("a cause".to_owned()));
        assert!(!sender.needs_rows());
        sender.end_read(false).await;
        assert!(sender.can_retry() && sender.needs_rows());
        assert_eq!(sender.found_keys(), 0);

        sender.start_read();
        sender.add(rows(1, 1)).await;
        sender.end_read(true).await;
        sender.end(Ok(())).await;
        let expected = vec![ResultItem::Row(Vec::new()), ResultItem::KeyFound(1)];
        assert_eq!(receiver.recv().await, Some(expected));
        assert_eq!(receiver.recv().await, None);
    }

    #[tokio::test]
    async fn large_read_is_streamed_and_cannot_be_repeated() {
        let (mut sender, mut receiver) = sender(usize::MAX);
        sender.start_read();
        sender.add(rows(HELD_ROWS_MAX + 1, 0)).await;
        assert!(receiver.try_recv().is_ok());
        sender.end_read(false).await;
        assert!(!sender.can_retry());
    }
}
