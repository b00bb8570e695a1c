//! A stream thread's producer. It writes output and changelog records and, under exactly-once,
//! commits the input offsets in the same transaction.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt, TryFutureExt};
use ottla_client::admin::{OffsetSpec, TopicOffset};
use ottla_client::cluster::Cluster;
use ottla_client::producer::{Delivery, RecordRef};
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::wire::records::HeaderView;
use ottla_client::{
    Admin, Error as ClientError, ErrorCode, GroupMetadata, Producer, ProducerConfig, TopicPartition,
};
use ottla_streams_core::handlers::refused_record;
use ottla_streams_core::task::batch::{OutputEnds, UNKNOWN_END};
use ottla_streams_core::{Error, ErrorKind, Result, StreamsConfig, task};
use tokio::time::Instant;

use super::ThreadHandle;
use crate::errors::{NO_TRANSACTIONS, client_error, record_error};
use crate::state_dir::Positions;
use crate::topics;

/// Maximum number of pending deliveries. At this limit, the thread waits for the oldest.
const DELIVERIES_MAX: usize = 100_000;

/// How long a write can wait for a missing topic while its thread is stopping.
const MISSING_TOPIC_TIMEOUT: Duration = Duration::from_secs(3);

/// Offsets to commit, by partition.
pub(super) type CommitOffsets = Vec<TopicOffset>;

/// Number of recent deliveries searched for a record's batch. Records usually alternate among a few
/// partitions.
const OPEN_BATCHES: usize = 16;

/// Number of records sent one by one between attempts to fill the open batches. An attempt gains
/// nothing if the records alternate among topics.
const FILL_INTERVAL: usize = 8;

/// A pending send of one record, or of several records in the same batch.
struct PendingSend {
    delivery: Delivery,
    /// True if the record has an explicit partition, as changelog records do.
    has_explicit_partition: bool,
    /// A copy of the record, kept only if there is a production exception handler.
    record: Option<Box<task::ProducerRecord>>,
    /// True for a dead-letter record returned by the handler.
    is_dead_letter: bool,
}

pub(super) struct RecordCollector {
    producer: Producer,
    thread: Arc<ThreadHandle>,
    is_transactional: bool,
    is_initialized: bool,
    in_transaction: bool,
    deliveries: VecDeque<PendingSend>,
    /// The configuration that provides the production exception handler. `None` if no handler
    /// applies.
    handler: Option<StreamsConfig>,
    /// Dead-letter records waiting to be sent.
    dead_letters: Vec<task::ProducerRecord>,
    /// Offset after the last acknowledged record in each explicitly addressed partition, including
    /// changelogs.
    written: Positions,
    /// Like `written`, for all partitions. Only tracked if the thread preserves order across
    /// repartition topics, or has batch stages.
    acknowledged: Option<Positions>,
}

impl RecordCollector {
    pub fn new(
        config: ProducerConfig,
        streams: &StreamsConfig,
        thread: Arc<ThreadHandle>,
    ) -> Result<Self> {
        let is_transactional = config.transactional_id.is_some();
        // A transaction cannot be committed once a record has failed.
        let has_handler =
            !is_transactional && streams.get("production.exception.handler").is_some();
        let producer = Producer::new(config).map_err(|error| client_error(&error))?;
        Ok(Self {
            producer,
            thread,
            is_transactional,
            is_initialized: false,
            in_transaction: false,
            deliveries: VecDeque::new(),
            handler: has_handler.then(|| streams.clone()),
            dead_letters: Vec::new(),
            written: Positions::new(),
            acknowledged: None,
        })
    }

    /// Makes every rejected record an error, regardless of the production exception handler.
    pub fn disable_handler(&mut self) {
        self.handler = None;
    }

    /// Initializes the producer. Aborts any transaction left open under the same transactional ID.
    pub async fn init(&mut self) -> Result<()> {
        self.is_initialized = true;
        if self.is_transactional {
            self.producer.init_transactions().await.map_err(|error| {
                let cause = client_error(&error);
                Error::new(cause.kind(), NO_TRANSACTIONS).caused_by(cause)
            })?;
        }
        Ok(())
    }

    /// True once [`init`](Self::init) has been called. Rejoining the group then requires a new
    /// producer.
    pub fn is_initialized(&self) -> bool {
        self.is_initialized
    }

    pub fn has_open_transaction(&self) -> bool {
        self.in_transaction
    }

    /// Sends the records in order, draining `records`.
    pub async fn send(&mut self, records: &mut Vec<task::ProducerRecord>) -> Result<()> {
        self.send_until(records, None).await
    }

    /// Like [`send`](Self::send), but leaves the remaining records once `deadline` has passed.
    pub async fn send_until(
        &mut self,
        records: &mut Vec<task::ProducerRecord>,
        deadline: Option<Instant>,
    ) -> Result<()> {
        if records.is_empty() && self.dead_letters.is_empty() {
            return Ok(());
        }
        or_interrupted(self.interruption(), self.send_all(records, deadline)).await
    }

    async fn send_all(
        &mut self,
        records: &mut Vec<task::ProducerRecord>,
        deadline: Option<Instant>,
    ) -> Result<()> {
        self.begin()?;
        let mut remaining = records.drain(..);
        let mut sent_singly: usize = 0;
        while deadline.is_none_or(|deadline| Instant::now() < deadline) {
            if sent_singly.is_multiple_of(FILL_INTERVAL) {
                let sent = self.fill_open_batches(remaining.as_slice());
                remaining.by_ref().take(sent).for_each(drop);
            }
            let Some(record) = remaining.next() else { break };
            sent_singly += 1;
            if let Err(error) = self.send_record(&record, false).await {
                self.handle_send_error(&error, Some(&record), false)?;
            }
        }
        let unsent: Vec<_> = remaining.collect();
        records.extend(unsent);
        self.send_dead_letters().await?;
        self.check_deliveries().await
    }

    /// Sends the leading records that need no individual treatment, and returns their number.
    fn fill_open_batches(&mut self, records: &[task::ProducerRecord]) -> usize {
        let [first, second, ..] = records else { return 0 };
        if self.handler.is_some() || first.topic != second.topic {
            return 0;
        }
        let has_explicit_partition = first.partition.is_some();
        let plain = records.iter().take_while(|record| {
            record.headers.is_empty()
                && record.partition_by.is_none()
                && record.partition.is_some() == has_explicit_partition
        });
        let (sent, deliveries) = self.producer.fill_open_batches(plain.map(without_headers));
        for delivery in deliveries {
            self.track(delivery, has_explicit_partition);
        }
        sent
    }

    async fn send_dead_letters(&mut self) -> Result<()> {
        for dead_letter in std::mem::take(&mut self.dead_letters) {
            if let Err(error) = self.send_record(&dead_letter, true).await {
                self.handle_send_error(&error, Some(&dead_letter), true)?;
            }
        }
        Ok(())
    }

    fn begin(&mut self) -> Result<()> {
        if self.is_transactional && !self.in_transaction {
            self.producer.begin_transaction().map_err(|error| client_error(&error))?;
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
        let headers: Vec<_> = record
            .headers
            .iter()
            .map(|(key, value)| HeaderView { key: key.as_bytes(), value: value.as_deref() })
            .collect();
        let sent = RecordRef { partition, headers: &headers, ..without_headers(record) };
        let delivery = self.producer.send_ref(&sent).await?;
        let has_explicit_partition = record.partition.is_some();
        if self.handler.is_some() {
            let record = Some(Box::new(record.clone()));
            self.deliveries.push_back(PendingSend {
                delivery,
                has_explicit_partition,
                record,
                is_dead_letter,
            });
        } else {
            self.track(delivery, has_explicit_partition);
        }
        Ok(())
    }

    /// Tracks a delivery, merging it into a pending delivery for the same batch if possible.
    fn track(&mut self, mut delivery: Delivery, has_explicit_partition: bool) {
        for sent in self.deliveries.iter_mut().rev().take(OPEN_BATCHES) {
            match sent.delivery.absorb(delivery) {
                None => {
                    sent.has_explicit_partition |= has_explicit_partition;
                    return;
                }
                Some(other) => delivery = other,
            }
        }
        let record = None;
        let is_dead_letter = false;
        self.deliveries.push_back(PendingSend {
            delivery,
            has_explicit_partition,
            record,
            is_dead_letter,
        });
    }

    /// Handles completed deliveries, and waits for the oldest if too many are pending.
    async fn check_deliveries(&mut self) -> Result<()> {
        while let Some(PendingSend { delivery, .. }) = self.deliveries.front_mut() {
            let outcome = match delivery.now_or_never() {
                Some(outcome) => outcome,
                None if self.deliveries.len() < DELIVERIES_MAX => return Ok(()),
                None => match self.deliveries.front_mut() {
                    Some(PendingSend { delivery, .. }) => delivery.await,
                    None => return Ok(()),
                },
            };
            let Some(sent) = self.deliveries.pop_front() else { return Ok(()) };
            self.on_delivery(outcome, &sent)?;
        }
        Ok(())
    }

    fn on_delivery(
        &mut self,
        outcome: std::result::Result<ottla_client::RecordMetadata, ClientError>,
        sent: &PendingSend,
    ) -> Result<()> {
        match outcome {
            Ok(written) => {
                if let Some(end_offsets) = &mut self.acknowledged {
                    end_offsets.insert(written.partition.clone(), written.offset + 1);
                }
                if sent.has_explicit_partition {
                    self.written.insert(written.partition, written.offset + 1);
                }
                Ok(())
            }
            Err(error) => {
                self.handle_send_error(&error, sent.record.as_deref(), sent.is_dead_letter)
            }
        }
    }

    /// Passes a failed send to the production exception handler. Unless the handler resumes, a
    /// retriable error (such as an outage) rolls the tasks back to their last commit, and any other
    /// error terminates the thread.
    fn handle_send_error(
        &mut self,
        error: &ClientError,
        record: Option<&task::ProducerRecord>,
        is_dead_letter: bool,
    ) -> Result<()> {
        let topic = record.map(|record| format!(" to topic {}", record.topic)).unwrap_or_default();
        let error = record_error(format!("Error encountered sending record{topic}"), error);
        let (Some(config), Some(record)) = (&self.handler, record) else { return Err(error) };
        if error.kind() == ErrorKind::TaskMigrated {
            return Err(error);
        }
        if is_dead_letter {
            // Skip the handler, which would return another, even larger dead-letter record.
            if error.kind() == ErrorKind::TaskCorrupted {
                return Err(error);
            }
            tracing::error!(topic = %record.topic, %error, "dead-letter record dropped: the broker rejected it");
            return Ok(());
        }
        let response = refused_record(config, record, &error)?;
        if !response.resumes {
            return Err(error);
        }
        tracing::warn!(topic = %record.topic, %error, "record dropped: the broker rejected it");
        self.dead_letters.extend(response.dead_letters);
        Ok(())
    }

    /// Waits until all records are acknowledged, including any resulting dead-letter records.
    pub async fn flush(&mut self) -> Result<()> {
        or_interrupted(self.interruption(), self.flush_all()).await
    }

    async fn flush_all(&mut self) -> Result<()> {
        loop {
            self.producer.flush().await;
            while let Some(mut sent) = self.deliveries.pop_front() {
                let outcome = (&mut sent.delivery).await;
                self.on_delivery(outcome, &sent)?;
            }
            if self.dead_letters.is_empty() {
                return Ok(());
            }
            self.send_dead_letters().await?;
        }
    }

    /// Adds the offsets to the transaction and commits it.
    pub async fn commit(&mut self, offsets: &CommitOffsets, group: &GroupMetadata) -> Result<()> {
        if offsets.is_empty() && !self.in_transaction {
            return Ok(());
        }
        self.begin()?;
        let committed = async {
            self.producer.send_topic_offsets_to_transaction(offsets, group).await?;
            self.producer.commit_transaction().await
        };
        or_interrupted(self.interruption(), committed.map_err(|error| client_error(&error)))
            .await?;
        self.in_transaction = false;
        self.flush().await
    }

    pub fn is_in_transaction(&self) -> bool {
        self.in_transaction
    }

    /// Returns the producer's view of the cluster.
    pub fn cluster(&self) -> &Cluster {
        self.producer.cluster()
    }

    pub fn written(&self) -> &Positions {
        &self.written
    }

    /// Returns and clears the offsets in `written`.
    pub fn take_written(&mut self) -> Positions {
        std::mem::take(&mut self.written)
    }

    /// Returns and clears the offsets in `acknowledged`. The first call enables tracking.
    pub fn take_acknowledged(&mut self) -> Positions {
        self.acknowledged.replace(Positions::new()).unwrap_or_default()
    }

    /// Returns a topic's high watermarks after the records that were sent.
    pub async fn list_ends(&mut self, topic: &Arc<str>) -> Result<Vec<(TopicPartition, i64)>> {
        self.flush().await?;
        let producer = &self.producer;
        let listing = async {
            let count = producer.partitions_of(topic).await;
            let count = count.map_err(|error| {
                record_error(format!("Cannot find the partitions of topic {topic}"), &error)
            })?;
            let query = |index| (TopicPartition::new(Arc::clone(topic), index), OffsetSpec::Latest);
            let queries: Vec<_> = (0..count).map(query).collect();
            topics::offsets(&Admin::new(producer.cluster().clone()), &queries).await
        };
        or_interrupted(self.interruption(), listing).await
    }

    /// Returns the end offsets after the transaction that was just committed, given those that were
    /// listed during it.
    pub fn take_ends(&mut self, listed: Vec<(TopicPartition, i64)>) -> OutputEnds {
        let mut ends = OutputEnds::new();
        let mut set = |key: TopicPartition, end: &dyn Fn(Option<i64>) -> i64| {
            let topic = ends.entry(key.topic).or_default();
            topic.insert(key.partition, end(topic.get(&key.partition).copied()));
        };
        for (partition, end) in self.take_acknowledged() {
            // The response to a duplicate batch has no offset.
            set(partition, &|_| if end > 0 { end + 1 } else { UNKNOWN_END });
        }
        for (partition, end) in listed {
            set(partition, &|written| end + i64::from(written.is_some()));
        }
        ends
    }

    /// Returns the topics that the producer had records for and found missing. If there is a
    /// production exception handler, returns none, because the handler may drop such records.
    pub fn missing_topics(&self) -> Vec<Arc<str>> {
        if self.handler.is_some() {
            return Vec::new();
        }
        missing_topics(self.producer.cluster())
    }

    /// Completes when the thread is stopping and has [missing topics](Self::missing_topics). A write
    /// to one of them would delay the shutdown for `delivery.timeout.ms`.
    fn interruption(&self) -> impl Future<Output = Error> + use<> {
        let cluster = self.producer.cluster().clone();
        let thread = Arc::clone(&self.thread);
        let has_handler = self.handler.is_some();
        async move {
            loop {
                tokio::time::sleep(MISSING_TOPIC_TIMEOUT).await;
                if thread.is_stopping()
                    && !has_handler
                    && let Some(topic) = missing_topics(&cluster).first()
                {
                    let message = format!("The output topic {topic} does not exist.");
                    return Error::new(ErrorKind::TaskCorrupted, message);
                }
            }
        }
    }

    /// Closes the producer. Records that are unsent or uncommitted after `timeout` are discarded.
    /// Does not wait if a topic is missing.
    pub async fn close(&mut self, timeout: Duration) {
        self.in_transaction = false;
        self.deliveries.clear();
        let timeout = if self.missing_topics().is_empty() { timeout } else { Duration::ZERO };
        if let Err(error) = self.producer.close(timeout).await {
            tracing::warn!(%error, "the producer of a stream thread did not close in time");
        }
    }
}

fn without_headers(record: &task::ProducerRecord) -> RecordRef<'_> {
    RecordRef {
        topic: &record.topic,
        partition: record.partition,
        timestamp: record.timestamp,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &[],
    }
}

fn missing_topics(cluster: &Cluster) -> Vec<Arc<str>> {
    let image = cluster.metadata();
    let missing =
        image.refused.iter().filter(|(_, code)| **code == ErrorCode::UnknownTopicOrPartition);
    missing.map(|(topic, _)| Arc::clone(topic)).collect()
}

/// Runs a write, unless it is interrupted first. As after any failed write, the thread must then
/// close its tasks without committing.
async fn or_interrupted<T>(
    interruption: impl Future<Output = Error>,
    write: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        biased;
        outcome = write => outcome,
        error = interruption => Err(error),
    }
}
