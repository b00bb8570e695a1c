//! Offset commits for exactly-once sources (KIP-618).
//!
//! Source offsets are written to the offsets topic in the same transaction as the records. After a
//! crash, either both are visible or neither is, so the task resumes right after its last committed
//! record.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::producer::Delivery;
use ottla_client::{Error, ErrorCode, Producer};
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, SourceTask};
use tokio::time::Instant;

use super::stall::StallWatch;
use super::submitted_records::{InFlight, expand_offsets, notify_committed, record_position, set};
use crate::store::{ConnectorOffsets, OffsetPair, TaskId};

/// The record count at which a transaction is committed before its interval ends, because each
/// record is tracked in memory until the commit.
const RECORDS_MAX: usize = 50_000;

/// `transaction.boundary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boundary {
    /// After every batch.
    Poll,
    Interval(Duration),
    /// At the boundaries that the connector defines.
    Connector,
}

impl Boundary {
    /// Reads an already validated configuration.
    pub fn new(config: &Properties, offset_flush_interval: Duration) -> Boundary {
        let value = config.get("transaction.boundary").map(|value| value.trim().to_lowercase());
        match value.as_deref() {
            Some("interval") => {
                let interval = config
                    .get("transaction.boundary.interval.ms")
                    .and_then(|value| value.trim().parse().ok());
                Boundary::Interval(interval.map_or(offset_flush_interval, Duration::from_millis))
            }
            Some("connector") => Boundary::Connector,
            _ => Boundary::Poll,
        }
    }
}

/// A task's transaction and the offsets that belong to it.
pub struct Transactions {
    id: TaskId,
    producer: Producer,
    pub boundary: Boundary,
    is_open: bool,
    /// The records in the transaction.
    sent: Vec<InFlight>,
    offsets: Vec<OffsetPair>,
    committed_at: Instant,
    /// The timeout for notifying the source of a commit.
    notify_timeout: Duration,
}

impl Transactions {
    /// Wraps a producer on which `init_transactions` has already been called.
    pub fn new(
        id: TaskId,
        producer: Producer,
        boundary: Boundary,
        notify_timeout: Duration,
    ) -> Self {
        let sent = Vec::new();
        let offsets = Vec::new();
        let committed_at = Instant::now();
        Self { id, producer, boundary, is_open: false, sent, offsets, committed_at, notify_timeout }
    }

    /// Begins a transaction unless one is already open.
    ///
    /// # Errors
    /// Fails if the producer can no longer write.
    pub fn begin(&mut self) -> Result<(), ConnectError> {
        if !self.is_open {
            self.producer.begin_transaction().map_err(|error| self.failed(&error))?;
            self.is_open = true;
        }
        Ok(())
    }

    /// Records the source offset of a record that was sent or dropped.
    pub fn add(&mut self, delivery: Option<Delivery>, partition: Json, offset: Json) {
        set(&mut self.offsets, partition.clone(), offset.clone());
        self.sent.push(InFlight { delivery, partition, offset });
    }

    /// Finishes a batch, and commits the transaction if a boundary has been reached.
    ///
    /// # Errors
    /// Fails if the commit fails.
    pub async fn batch_sent(
        &mut self,
        offsets: &ConnectorOffsets,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        match self.boundary {
            Boundary::Poll => self.commit(offsets, task).await,
            Boundary::Interval(_) => self.commit_if_due(offsets, task).await,
            Boundary::Connector => Ok(()),
        }
    }

    /// Commits if the interval has elapsed.
    ///
    /// # Errors
    /// Fails if the transaction cannot be committed.
    pub async fn commit_if_due(
        &mut self,
        offsets: &ConnectorOffsets,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        match self.boundary {
            Boundary::Interval(interval)
                if self.committed_at.elapsed() >= interval || self.sent.len() >= RECORDS_MAX =>
            {
                self.commit(offsets, task).await
            }
            _ => Ok(()),
        }
    }

    /// Aborts the transaction's records. Their offsets are still committed, so they are not read
    /// again.
    ///
    /// # Errors
    /// Fails if the producer can no longer write.
    pub async fn abort(&mut self) -> Result<(), ConnectError> {
        if std::mem::take(&mut self.is_open) {
            let aborted = self.producer.abort_transaction().await;
            aborted.map_err(|error| self.failed(&error))?;
            self.sent.iter_mut().for_each(|record| record.delivery = None);
        }
        Ok(())
    }

    /// Commits the records and their offsets atomically.
    ///
    /// # Errors
    /// Fails if the commit fails.
    pub async fn commit(
        &mut self,
        offsets: &ConnectorOffsets,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        self.committed_at = Instant::now();
        if !self.is_open && self.offsets.is_empty() {
            return Ok(());
        }
        self.begin()?;
        let reached = expand_offsets(task, self.offsets.clone());
        for record in offsets.records(&reached).map_err(|error| self.failed(&error))? {
            // There is no need to await the delivery: if it fails, the commit fails.
            drop(self.producer.send(record).await.map_err(|error| self.failed(&error))?);
        }
        let committed =
            StallWatch::new("the transaction").wait(self.producer.commit_transaction()).await;
        committed.map_err(|error| self.failed(&error))?;
        self.is_open = false;
        for record in self.sent.drain(..) {
            let result = record.delivery.and_then(|delivery| delivery.now_or_never());
            let position = result.and_then(Result::ok).map(record_position);
            task.acknowledged(&record.partition, &record.offset, position.as_ref());
        }
        self.offsets.clear();
        offsets.copy(reached.clone()).await;
        notify_committed(&self.id, task, &reached, self.notify_timeout).await;
        Ok(())
    }

    /// Commits before the task pauses or stops. With connector-defined boundaries nothing is
    /// committed; if the task stops, the open transaction is aborted and its records are read
    /// again.
    ///
    /// # Errors
    /// Fails if the commit fails.
    pub async fn end(
        &mut self,
        offsets: &ConnectorOffsets,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        match self.boundary {
            Boundary::Poll | Boundary::Interval(_) => self.commit(offsets, task).await,
            Boundary::Connector => Ok(()),
        }
    }

    fn failed(&self, error: &Error) -> ConnectError {
        let cause =
            ConnectError::with_class("org.apache.kafka.common.KafkaException", error.to_string());
        let message = match error.code() {
            Some(ErrorCode::InvalidProducerEpoch) => format!(
                "The task {} was unable to finish writing records to Kafka before its producer transaction expired. It \
                 may be necessary to reconfigure this connector in order for it to run healthily with exactly-once \
                 support. Options for this include: tune the connector's producer configuration for higher throughput, \
                 increase the transaction timeout for the connector's producers, decrease the offset commit interval \
                 (if using interval-based transaction boundaries), or use the 'poll' transaction boundary (if the \
                 connector is not already configured to use it). If the task was waiting for a schema registry, restart it.",
                self.id
            ),
            _ => format!("Failed to flush offsets and/or records for task {}", self.id),
        };
        ConnectError::connect(message).caused_by(cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_is_that_of_offsets_unless_the_connector_has_its_own() {
        let boundary = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            Boundary::new(&pairs.collect(), Duration::from_secs(60))
        };
        assert_eq!(boundary(&[]), Boundary::Poll);
        let interval = ("transaction.boundary", "INTERVAL");
        assert_eq!(boundary(&[interval]), Boundary::Interval(Duration::from_secs(60)));
        let own = ("transaction.boundary.interval.ms", "200");
        assert_eq!(boundary(&[interval, own]), Boundary::Interval(Duration::from_millis(200)));
        assert_eq!(boundary(&[("transaction.boundary", "connector")]), Boundary::Connector);
    }
}
