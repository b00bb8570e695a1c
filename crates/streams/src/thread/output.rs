//! Producer of a stream thread: results, changelogs and, under exactly once, the offsets in the same transaction.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_client::admin::OffsetAndMetadata;
use ottla_client::producer::{Delivery, RecordRef};
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::wire::records::HeaderView;
use ottla_client::{Error as ClientError, GroupMetadata, Producer, ProducerConfig, TopicPartition};
use ottla_streams_core::handlers::refused_record;
use ottla_streams_core::{ErrorKind, Result, StreamsConfig, task};

use crate::errors::{failed, failed_records};
use crate::state_dir::Positions;

/// Records whose results are not looked at yet; beyond it a thread waits for the oldest.
const DELIVERIES_MAX: usize = 100_000;

/// Offsets to commit, by partition.
pub(super) type CommitOffsets = Vec<(TopicPartition, OffsetAndMetadata)>;

/// Deliveries that are looked through for the batch of a record. Records go to few partitions in turn.
const OPEN_BATCHES: usize = 16;

/// A record that the producer has taken, or several of a batch.
struct Sent {
    delivery: Delivery,
    /// True if the record has a partition of its own, as those of changelogs have.
    is_placed: bool,
    /// The record itself, if a handler may decide about its refusal.
    record: Option<Box<task::ProducerRecord>>,
    /// True for a record that the handler wanted to be written instead of a refused one.
    is_dead_letter: bool,
}

pub(super) struct Output {
    producer: Producer,
    is_transactional: bool,
    is_used: bool,
    in_transaction: bool,
    deliveries: VecDeque<Sent>,
    /// Settings with a handler that may let refused records pass; none if there is no such handler.
    handler: Option<StreamsConfig>,
    /// Records that the handler wants to be written instead of refused ones.
    dead_letters: Vec<task::ProducerRecord>,
    /// Offset after the last written record of each partition, those of changelogs among them.
    written: Positions,
    /// The same for all partitions, if the thread keeps the order across repartition topics.
    repartitioned: Option<Positions>,
}

impl Output {
    pub fn new(config: ProducerConfig, streams: &StreamsConfig) -> Result<Self> {
        let is_transactional = config.transactional_id.is_some();
        // A transaction cannot be committed once a record has failed.
        let is_asked = !is_transactional && streams.get("production.exception.handler").is_some();
        let producer = Producer::new(config).map_err(|error| failed(&error))?;
        Ok(Self {
            producer,
            is_transactional,
            is_used: false,
            in_transaction: false,
            deliveries: VecDeque::new(),
            handler: is_asked.then(|| streams.clone()),
            dead_letters: Vec::new(),
            written: Positions::new(),
            repartitioned: None,
        })
    }

    /// Prepares the producer for records. Transactions that an earlier one of the same name left open are aborted.
    pub async fn init(&mut self) -> Result<()> {
        self.is_used = true;
        if self.is_transactional {
            self.producer.init_transactions().await.map_err(|error| failed(&error))?;
        }
        Ok(())
    }

    /// True once [`init`](Self::init) was called: a new membership needs a new producer.
    pub fn is_used(&self) -> bool {
        self.is_used
    }

    /// Hands records to the producer, in order, and leaves an empty list.
    pub async fn send(&mut self, records: &mut Vec<task::ProducerRecord>) -> Result<()> {
        if records.is_empty() && self.dead_letters.is_empty() {
            return Ok(());
        }
        self.begin()?;
        for record in records.drain(..) {
            if let Err(error) = self.send_record(&record, false).await {
                self.refused(&error, Some(&record), false)?;
            }
        }
        self.send_dead_letters().await?;
        self.look_at_deliveries().await
    }

    async fn send_dead_letters(&mut self) -> Result<()> {
        for letter in std::mem::take(&mut self.dead_letters) {
            if let Err(error) = self.send_record(&letter, true).await {
                self.refused(&error, Some(&letter), true)?;
            }
        }
        Ok(())
    }

    fn begin(&mut self) -> Result<()> {
        if self.is_transactional && !self.in_transaction {
            self.producer.begin_transaction().map_err(|error| failed(&error))?;
            self.in_transaction = true;
        }
        Ok(())
    }

    async fn send_record(
        &mut self,
        record: &task::ProducerRecord,
        is_dead_letter: bool,
    ) -> std::result::Result<(), ClientError> {
        let partition = match (record.partition, &record.partition_by) {
            (None, Some(bytes)) => {
                let partitions = self.producer.partitions_of(&record.topic).await?;
                Some(partition_for_key(bytes, partitions))
            }
            (partition, _) => partition,
        };
        let headers = record
            .headers
            .iter()
            .map(|(key, value)| HeaderView { key: key.as_bytes(), value: value.as_deref() });
        let headers: Vec<_> = headers.collect();
        let sent = RecordRef {
            topic: &record.topic,
            partition,
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        let delivery = self.producer.send_ref(&sent).await?;
        let is_placed = record.partition.is_some();
        if self.handler.is_some() {
            let record = Some(Box::new(record.clone()));
            self.deliveries.push_back(Sent { delivery, is_placed, record, is_dead_letter });
        } else {
            self.note(delivery, is_placed);
        }
        Ok(())
    }

    /// Keeps a delivery, as part of one that is there already if that is of the same batch.
    fn note(&mut self, mut delivery: Delivery, is_placed: bool) {
        for sent in self.deliveries.iter_mut().rev().take(OPEN_BATCHES) {
            match sent.delivery.absorb(delivery) {
                None => {
                    sent.is_placed |= is_placed;
                    return;
                }
                Some(other) => delivery = other,
            }
        }
        let (record, is_dead_letter) = (None, false);
        self.deliveries.push_back(Sent { delivery, is_placed, record, is_dead_letter });
    }

    /// Takes the results that are there, and waits for the oldest ones if there are too many.
    async fn look_at_deliveries(&mut self) -> Result<()> {
        while let Some(Sent { delivery, .. }) = self.deliveries.front_mut() {
            let outcome = match delivery.now_or_never() {
                Some(outcome) => outcome,
                None if self.deliveries.len() < DELIVERIES_MAX => return Ok(()),
                None => match self.deliveries.front_mut() {
                    Some(Sent { delivery, .. }) => delivery.await,
                    None => return Ok(()),
                },
            };
            let Some(sent) = self.deliveries.pop_front() else { return Ok(()) };
            self.delivered(outcome, &sent)?;
        }
        Ok(())
    }

    fn delivered(
        &mut self,
        outcome: std::result::Result<ottla_client::RecordMetadata, ClientError>,
        sent: &Sent,
    ) -> Result<()> {
        match outcome {
            Ok(written) => {
                if let Some(ends) = &mut self.repartitioned {
                    ends.insert(written.partition.clone(), written.offset + 1);
                }
                if sent.is_placed {
                    self.written.insert(written.partition, written.offset + 1);
                }
                Ok(())
            }
            Err(error) => self.refused(&error, sent.record.as_deref(), sent.is_dead_letter),
        }
    }

    /// Has the handler decide about a record that could not be written. Without its consent to go on, the tasks go back to
    /// their last commit if another attempt may succeed, as after an outage; any other error ends the thread.
    fn refused(
        &mut self,
        error: &ClientError,
        record: Option<&task::ProducerRecord>,
        is_dead_letter: bool,
    ) -> Result<()> {
        let topic = record.map(|record| format!(" to topic {}", record.topic)).unwrap_or_default();
        let error = failed_records(format!("Error encountered sending record{topic}"), error);
        let (Some(config), Some(record)) = (&self.handler, record) else { return Err(error) };
        if error.kind() == ErrorKind::TaskMigrated {
            return Err(error);
        }
        if is_dead_letter {
            // The handler would answer with another dead letter, which is larger still.
            if error.kind() == ErrorKind::TaskCorrupted {
                return Err(error);
            }
            tracing::error!(topic = %record.topic, %error, "dead letter dropped: the broker refused it");
            return Ok(());
        }
        let response = refused_record(config, record, &error)?;
        if !response.resumes {
            return Err(error);
        }
        tracing::warn!(topic = %record.topic, %error, "record dropped: the broker refused it");
        self.dead_letters.extend(response.dead_letters);
        Ok(())
    }

    /// Waits until all records are written, and the dead letters of those that are refused.
    pub async fn flush(&mut self) -> Result<()> {
        loop {
            self.producer.flush().await;
            while let Some(mut sent) = self.deliveries.pop_front() {
                let outcome = (&mut sent.delivery).await;
                self.delivered(outcome, &sent)?;
            }
            if self.dead_letters.is_empty() {
                return Ok(());
            }
            self.send_dead_letters().await?;
        }
    }

    /// Commits the transaction, with these offsets in it.
    pub async fn commit(&mut self, offsets: &CommitOffsets, group: &GroupMetadata) -> Result<()> {
        if offsets.is_empty() && !self.in_transaction {
            return Ok(());
        }
        self.begin()?;
        let committed = async {
            self.producer.send_offsets_to_transaction(offsets, group).await?;
            self.producer.commit_transaction().await
        };
        committed.await.map_err(|error| failed(&error))?;
        self.in_transaction = false;
        self.flush().await
    }

    /// Offsets after the last written records since the last call.
    pub fn take_written(&mut self) -> Positions {
        std::mem::take(&mut self.written)
    }

    /// Offsets after the last written records of all partitions since the last call. They are tracked from the first call on.
    pub fn take_repartitioned(&mut self) -> Positions {
        self.repartitioned.replace(Positions::new()).unwrap_or_default()
    }

    /// Closes the producer. What it has not written or committed by then is lost.
    pub async fn close(&mut self, timeout: Duration) {
        self.in_transaction = false;
        self.deliveries.clear();
        if let Err(error) = self.producer.close(timeout).await {
            tracing::warn!(%error, "the producer of a stream thread did not close in time");
        }
    }
}
