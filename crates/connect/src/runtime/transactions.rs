//! Offsets of an exactly-once source (KIP-618): they are committed in the transaction of their records.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::producer::Delivery;
use ottla_client::{Error, ErrorCode, Producer};
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, SourceTask};
use tokio::time::Instant;

use super::acknowledged::{InFlight, place, set, tell_committed, written_out};
use crate::store::{ConnectorOffsets, OffsetPair, TaskId};

/// Records of a transaction that ends before its interval is over: they are kept in memory until then.
const RECORDS_MAX: usize = 50_000;

/// `transaction.boundary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boundary {
    /// After every batch.
    Poll,
    Interval(Duration),
    /// Where the connector says.
    Connector,
}

impl Boundary {
    /// Reads a configuration that was validated.
    pub fn new(config: &Properties, offset_flush_interval: Duration) -> Boundary {
        let value = config.get("transaction.boundary").map(|value| value.trim().to_lowercase());
        match value.as_deref() {
            Some("interval") => {
                let interval = config.get("transaction.boundary.interval.ms");
                let interval = interval.and_then(|value| value.trim().parse().ok());
                Boundary::Interval(interval.map_or(offset_flush_interval, Duration::from_millis))
            }
            Some("connector") => Boundary::Connector,
            _ => Boundary::Poll,
        }
    }
}

/// The transaction of a task, and the offsets that belong to it.
pub struct Transactions {
    id: TaskId,
    producer: Producer,
    pub boundary: Boundary,
    is_open: bool,
    /// Records of the transaction.
    sent: Vec<InFlight>,
    offsets: Vec<OffsetPair>,
    committed_at: Instant,
    /// Time for the source to take note of a commit.
    patience: Duration,
}

impl Transactions {
    /// Over a producer whose transactions were initialized.
    pub fn new(id: TaskId, producer: Producer, boundary: Boundary, patience: Duration) -> Self {
        let (sent, offsets) = (Vec::new(), Vec::new());
        let committed_at = Instant::now();
        Self { id, producer, boundary, is_open: false, sent, offsets, committed_at, patience }
    }

    /// Opens a transaction for the next record, where there is none.
    ///
    /// # Errors
    /// The producer can't write any more.
    pub fn begin(&mut self) -> Result<(), ConnectError> {
        if !self.is_open {
            self.producer.begin_transaction().map_err(|error| self.failed(&error))?;
            self.is_open = true;
        }
        Ok(())
    }

    /// Remembers the place after a record that was sent or dropped.
    pub fn add(&mut self, delivery: Option<Delivery>, partition: Json, offset: Json) {
        set(&mut self.offsets, partition.clone(), offset.clone());
        self.sent.push(InFlight { delivery, partition, offset });
    }

    /// Ends a batch, and the transaction where it is due.
    ///
    /// # Errors
    /// The transaction was not committed.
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

    /// Commits when the interval is over.
    ///
    /// # Errors
    /// The transaction was not committed.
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

    /// Drops the records of the transaction. Their offsets count: they do not come again.
    ///
    /// # Errors
    /// The producer can't write any more.
    pub async fn abort(&mut self) -> Result<(), ConnectError> {
        if std::mem::take(&mut self.is_open) {
            let aborted = self.producer.abort_transaction().await;
            aborted.map_err(|error| self.failed(&error))?;
            self.sent.iter_mut().for_each(|record| record.delivery = None);
        }
        Ok(())
    }

    /// Commits records and offsets.
    ///
    /// # Errors
    /// Neither was committed.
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
        let reached = written_out(task, self.offsets.clone());
        for record in offsets.records(&reached).map_err(|error| self.failed(&error))? {
            // The commit fails when one of these does.
            drop(self.producer.send(record).await.map_err(|error| self.failed(&error))?);
        }
        self.producer.commit_transaction().await.map_err(|error| self.failed(&error))?;
        self.is_open = false;
        for record in self.sent.drain(..) {
            let outcome = record.delivery.and_then(|delivery| delivery.now_or_never());
            let place = outcome.and_then(Result::ok).map(place);
            task.acknowledged(&record.partition, &record.offset, place.as_ref());
        }
        self.offsets.clear();
        offsets.copy(reached.clone()).await;
        tell_committed(&self.id, task, &reached, self.patience).await;
        Ok(())
    }

    /// Commits before the task rests. A transaction whose end the connector has not chosen is dropped instead, and its
    /// records come again.
    ///
    /// # Errors
    /// Neither records nor offsets were committed.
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
            ConnectError::of_class("org.apache.kafka.common.KafkaException", error.to_string());
        let message = match error.code() {
            Some(ErrorCode::InvalidProducerEpoch) => format!(
                "The task {} was unable to finish writing records to Kafka before its producer transaction expired. It \
                 may be necessary to reconfigure this connector in order for it to run healthily with exactly-once \
                 support. Options for this include: tune the connector's producer configuration for higher throughput, \
                 increase the transaction timeout for the connector's producers, decrease the offset commit interval \
                 (if using interval-based transaction boundaries), or use the 'poll' transaction boundary (if the \
                 connector is not already configured to use it).",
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
