//! The producer's public API.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client_core::cluster::{MetadataImage, TopicMetadata, Topics};
use ottla_client_core::metrics::ClientKind;
use ottla_client_core::{Cluster, Error, ErrorKind, TopicPartition};
use ottla_wire::Uuid;
use ottla_wire::records::{HeaderView, record_bytes_max};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::accumulator::{Accumulator, BatchConfig};
use super::batch::RecordContent;
use super::config::{Partitioning, ProducerConfig, check_compression};
use super::delivery::Delivery;
use super::partitioner::PartitionerInput;
use super::record::{ProducerRecord, RecordRef};
use super::sender::{Sender, Shared};
use super::transactions::TransactionManager;

/// How long a send waits to replace expired metadata before it uses that metadata anyway.
const EXPIRED_METADATA_WAIT: Duration = Duration::from_secs(5);

/// A caller blocked on memory resumes once there is room for this many batches, or for
/// `buffer.memory` divided by [`WAIT_MEMORY_DIVISOR`], whichever is less.
const WAIT_BATCHES: u32 = 32;
const WAIT_MEMORY_DIVISOR: usize = 8;

/// A Kafka producer. Cheap to clone; all clones share batches and connections.
///
/// ```no_run
/// use ottla_producer::{Producer, ProducerConfig, ProducerRecord};
/// # async fn example() -> Result<(), ottla_client_core::Error> {
/// let producer = Producer::new(ProducerConfig::new("127.0.0.1:9092"))?;
/// let delivery = producer.send(ProducerRecord::new("greetings", "hello")).await?;
/// println!("written at offset {}", delivery.await?.offset);
/// producer.close(std::time::Duration::from_secs(30)).await
/// # }
/// ```
#[derive(Clone)]
pub struct Producer {
    pub(super) shared: Arc<Shared>,
    memory: Arc<Semaphore>,
    memory_total: usize,
    _sender_guard: Arc<SenderGuard>,
}

/// Stops the sender when the last clone of the producer is dropped.
struct SenderGuard(Arc<Shared>);

impl Drop for SenderGuard {
    fn drop(&mut self) {
        self.0.is_dropped.store(true, Ordering::Release);
        begin_closing(&self.0);
    }
}

impl Producer {
    /// Creates a producer that connects when the first record is sent. Must be called inside a
    /// tokio runtime. Fails if the bootstrap list is invalid or the compression settings need a
    /// disabled feature.
    pub fn new(mut config: ProducerConfig) -> Result<Producer, Error> {
        check_compression(config.compression)?;
        if let (Some(id), true) = (&config.transactional_id, config.client.client_id.is_empty()) {
            config.client.client_id = format!("producer-{id}");
        }
        let cluster = Cluster::new(config.client.clone())?;
        Ok(Self::with_cluster(cluster, config))
    }

    /// Creates a producer that shares the connections of an existing `cluster`.
    pub fn with_cluster(cluster: Cluster, config: ProducerConfig) -> Producer {
        let attributes = [("transactional_id", config.transactional_id.as_deref())];
        cluster.push_metrics(ClientKind::Producer, &config.client, &attributes);
        let batch_config = BatchConfig {
            batch_size: config.batch_size,
            linger: millis(config.linger),
            delivery_timeout: millis(config.delivery_timeout),
            request_size_max: config.request_size_max,
            compression: config.compression,
            one_at_a_time: config.in_flight_max == 1,
            is_transactional: config.transactional_id.is_some(),
            partitioning: config.partitioning,
        };
        let memory_total = config.buffer_memory.min(Semaphore::MAX_PERMITS);
        let transactions = config
            .transactional_id
            .as_deref()
            .map(|id| Mutex::new(TransactionManager::new(id.into(), config.client.retry_backoff)));
        let shared = Arc::new(Shared {
            config,
            cluster,
            transactions,
            accumulator: Mutex::new(Accumulator::new(batch_config)),
            availability: Mutex::default(),
            wake: Notify::new(),
            closing: AtomicBool::new(false),
            is_dropped: AtomicBool::new(false),
            fatal: OnceLock::new(),
            started: Instant::now(),
        });
        tokio::spawn(Sender::new(Arc::clone(&shared)).run());
        Self {
            _sender_guard: Arc::new(SenderGuard(Arc::clone(&shared))),
            shared,
            memory: Arc::new(Semaphore::new(memory_total)),
            memory_total,
        }
    }

    /// Returns the cluster that this producer uses.
    pub fn cluster(&self) -> &Cluster {
        &self.shared.cluster
    }

    /// Returns the ID that identifies this producer's metrics to brokers. See
    /// [`Cluster::client_instance_id`].
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        self.shared.cluster.client_instance_id(timeout).await
    }

    /// Adds a record to a batch, waiting at most `max.block.ms` for metadata and memory. Await the
    /// returned [`Delivery`] for the record's offset. Records for the same partition are written in
    /// call order.
    ///
    /// With `transactional.id`, records can be sent only inside a transaction, and the transaction
    /// cannot be committed if any record fails.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, Error> {
        let headers: Vec<HeaderView<'_>> =
            record.headers.iter().map(|header| header.view()).collect();
        self.send_ref(&RecordRef {
            topic: &record.topic,
            partition: record.partition,
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        })
        .await
    }

    /// Like [`send`](Self::send), but borrows the record's data.
    pub async fn send_ref(&self, record: &RecordRef<'_>) -> Result<Delivery, Error> {
        let sent = self.send_record(record).await;
        if let (Some(transactions), Err(error)) = (&self.shared.transactions, &sent)
            && is_record_error(error)
        {
            transactions.lock().send_failed(error);
            self.shared.wake.notify_one();
        }
        sent
    }

    async fn send_record(&self, record: &RecordRef<'_>) -> Result<Delivery, Error> {
        self.check_open()?;
        let size = record_bytes_max(record.key, record.value, record.headers);
        self.check_size(size)?;
        let timestamp = record.timestamp.unwrap_or_else(|| self.shared.cluster.now_ms());
        if timestamp < 0 {
            return Err(Error::Misuse {
                detail: format!(
                    "Invalid timestamp: {timestamp}. Timestamp should always be non-negative or null."
                ),
            });
        }
        // Most sends never block, so read the clock lazily.
        let mut deadline = None;
        let mut until = || *deadline.get_or_insert(Instant::now() + self.shared.config.max_block);
        let RecordRef { key, value, headers, .. } = *record;
        let content = RecordContent { timestamp, key, value, headers };
        let mut image = self.shared.cluster.metadata();
        let mut partition = None;
        let mut memory = None;
        let mut is_refreshed = false;
        loop {
            match self.add(&image, record, &content, &mut partition, &mut memory)? {
                Attempt::Added(delivery) => return Ok(delivery),
                Attempt::NeedsMetadata => {
                    image = self.metadata_for(record.topic, record.partition, until()).await?;
                    is_refreshed = true;
                }
                // The age is checked only for a new batch, because that reads the clock anyway.
                Attempt::NeedsMemory if !is_refreshed && self.needs_refresh(record.topic) => {
                    image = self.refresh_expired(record.topic, until()).await;
                    is_refreshed = true;
                    partition = None;
                }
                Attempt::NeedsMemory => memory = Some(self.reserve(size, until()).await?),
            }
        }
    }

    /// Sends the leading records that have one topic and a timestamp and that fit in open batches,
    /// at a lower cost per record than [`send_ref`](Self::send_ref). Returns their number, and one
    /// [merged](Delivery::absorb) delivery for each batch. The caller must pass the next record to
    /// `send_ref`, which waits or reports an error as necessary.
    ///
    /// The iterator runs under the producer's lock, so it must not use the producer.
    #[doc(hidden)]
    pub fn fill_open_batches<'r>(
        &self,
        records: impl Iterator<Item = RecordRef<'r>>,
    ) -> (usize, Vec<Delivery>) {
        let mut records = records.peekable();
        let Some(name) = records.peek().map(|first| first.topic) else { return (0, Vec::new()) };
        let image = self.shared.cluster.metadata();
        let Some(topic) = image.topic(name) else { return (0, Vec::new()) };
        let contents = records.map_while(|record| {
            let RecordRef { key, value, headers, .. } = record;
            let timestamp = record.timestamp.filter(|timestamp| *timestamp >= 0)?;
            self.check_size(record_bytes_max(key, value, headers)).ok()?;
            let has_same_topic = std::ptr::eq(record.topic, name) || record.topic == name;
            has_same_topic
                .then_some((record.partition, RecordContent { timestamp, key, value, headers }))
        });
        let mut accumulator = self.shared.accumulator.lock();
        let mut transactions = self.shared.transactions.as_ref().map(Mutex::lock);
        // The partition appears only in the error message.
        let partition = TopicPartition::new(Arc::clone(&topic.name), 0);
        if self.check_open().is_err()
            || transactions.as_ref().is_some_and(|manager| manager.check_send(&partition).is_err())
        {
            return (0, Vec::new());
        }
        let (sent, batches) = accumulator.fill(&topic.name, count(topic), contents);
        let mut wake = false;
        for added in &batches {
            wake |= added.wake;
            if let Some(transactions) = &mut transactions {
                wake |= transactions.add_partition(&added.delivery.completion.partition);
            }
        }
        drop((transactions, accumulator));
        if wake {
            self.shared.wake.notify_one();
        }
        (sent, batches.into_iter().map(|added| added.delivery.into()).collect())
    }

    /// Returns a topic's partition count, waiting up to `max.block.ms` for metadata.
    pub async fn partitions_of(&self, topic: &str) -> Result<i32, Error> {
        let deadline = Instant::now() + self.shared.config.max_block;
        if self.needs_refresh(topic) {
            self.refresh_expired(topic, deadline).await;
        }
        let image = self.metadata_for(topic, None, deadline).await?;
        Ok(partition_count(&image, topic))
    }

    /// Sends all buffered records without lingering, and waits until each has been written or has
    /// failed.
    pub async fn flush(&self) {
        let completions = {
            let mut accumulator = self.shared.accumulator.lock();
            accumulator.flushes += 1;
            accumulator.completions()
        };
        let _flush = FlushGuard(&self.shared);
        self.shared.wake.notify_one();
        for completion in completions {
            completion.wait().await;
        }
    }

    /// Stops accepting records, flushes, aborts any open transaction and disconnects. If `timeout`
    /// expires first, the remaining records fail, as does a commit that is waiting for them, and
    /// `Error::Timeout` is returned.
    pub async fn close(&self, timeout: Duration) -> Result<(), Error> {
        begin_closing(&self.shared);
        let ending = async {
            self.flush().await;
            self.abort_open_transaction().await;
        };
        let finished = tokio::time::timeout(timeout, ending).await;
        if finished.is_err() {
            self.shared.accumulator.lock().close();
            self.shared.wake.notify_one();
        }
        self.shared.cluster.close().await;
        finished.map_err(|_| Error::Timeout {
            operation: "closing the producer".to_owned(),
            timeout_ms: millis(timeout),
            last: None,
        })
    }

    pub(super) fn check_open(&self) -> Result<(), Error> {
        if self.shared.closing.load(Ordering::Acquire) {
            return Err(Error::Closed);
        }
        self.shared.fatal.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    fn check_size(&self, size: usize) -> Result<(), Error> {
        let max = self.shared.config.request_size_max;
        let limit = if size > max {
            format!("{max}, which is the value of the max.request.size configuration.")
        } else if size > self.memory_total {
            "the total memory buffer you have configured with the buffer.memory configuration."
                .to_owned()
        } else {
            return Ok(());
        };
        Err(Error::record_too_large(size, &limit))
    }

    /// Returns whether a known topic's metadata is older than `metadata.max.age.ms` and the sender,
    /// which refreshes only topics that have batches, will not refresh it.
    fn needs_refresh(&self, topic: &str) -> bool {
        let cluster = &self.shared.cluster;
        cluster.has_expired(topic)
            && cluster.metadata().topic(topic).is_some()
            && !self.shared.accumulator.lock().partitions().any(|key| *key.topic == *topic)
    }

    /// Refreshes a topic's metadata. Falls back to the cached metadata, so that records can be
    /// buffered while the cluster is unreachable.
    async fn refresh_expired(&self, topic: &str, deadline: Instant) -> Arc<MetadataImage> {
        let cluster = &self.shared.cluster;
        let named = Topics::Named { names: &[topic], create: self.shared.config.create_topics };
        let deadline = deadline.min(Instant::now() + EXPIRED_METADATA_WAIT);
        if !matches!(
            tokio::time::timeout_at(deadline, cluster.refresh_once(named)).await,
            Ok(Ok(_))
        ) {
            tracing::debug!(topic, "metadata refresh failed; using the cached metadata");
        }
        cluster.metadata()
    }

    async fn metadata_for(
        &self,
        topic: &str,
        partition: Option<i32>,
        deadline: Instant,
    ) -> Result<Arc<MetadataImage>, Error> {
        let cluster = &self.shared.cluster;
        let image = cluster.metadata();
        if has_metadata(&image, topic, partition) {
            return Ok(image);
        }
        let mut retry = cluster.wait_within("Metadata", self.shared.config.max_block);
        let search = async {
            loop {
                let names = [topic];
                let create = self.shared.config.create_topics;
                let named = Topics::Named { names: &names, create };
                let error = match cluster.refresh_once(named).await {
                    Ok(image) if has_metadata(&image, topic, partition) => return Ok(image),
                    Ok(image) => {
                        match (image.refusal([topic].into_iter()), image.refused.get(topic)) {
                            (Some(error), _) => error.into(),
                            (None, Some(code)) => {
                                retry.pause(Error::from(*code)).await?;
                                continue;
                            }
                            (None, None) => ottla_wire::ErrorCode::UnknownTopicOrPartition.into(),
                        }
                    }
                    Err(error) => error,
                };
                retry.again(error).await?;
            }
        };
        let found = tokio::time::timeout_at(deadline, search).await;
        let timed_out = match found {
            Ok(Err(Error::Timeout { last, .. })) => last,
            Ok(found) => return found,
            Err(_) => None,
        };
        let waited = millis(self.shared.config.max_block);
        let operation = match partition {
            Some(partition) if partition_count(&cluster.metadata(), topic) > 0 => format!(
                "Partition {partition} of topic {topic} with partition count {} is not present in metadata \
                 after {waited} ms.; it",
                partition_count(&cluster.metadata(), topic)
            ),
            _ => format!("Topic {topic} not present in metadata after {waited} ms.; it"),
        };
        Err(Error::Timeout { operation, timeout_ms: waited, last: timed_out })
    }

    /// Returns the record's partition, or `None` if the metadata for it is missing.
    fn partition_of(
        &self,
        accumulator: &mut Accumulator,
        image: &MetadataImage,
        record: &RecordRef<'_>,
    ) -> Result<Option<TopicPartition>, Error> {
        let Some(topic) = image.topic(record.topic) else { return Ok(None) };
        let name = &topic.name;
        let partition_count = count(topic);
        if let Some(partition) = record.partition {
            if partition < 0 {
                let detail = format!(
                    "Invalid partition: {partition}. Partition number should always be non-negative or null."
                );
                return Err(Error::Misuse { detail });
            }
            let is_known = partition < partition_count;
            return Ok(is_known.then(|| TopicPartition::new(Arc::clone(name), partition)));
        }
        if partition_count == 0 {
            return Ok(None);
        }
        let input = PartitionerInput {
            topic: name,
            key: record.key,
            partition_count,
            available: &|| self.available_partitions(image, topic),
        };
        let partition =
            accumulator.choose_partition(&input, || self.shared.cluster.random().next_u64());
        Ok(Some(TopicPartition::new(Arc::clone(name), partition)))
    }

    /// Returns the candidate partitions for records without a key. Candidates must have a leader.
    /// Where possible, this excludes leaders that have stalled for
    /// `partitioner.availability.timeout.ms` and leaders outside the client's rack (KIP-1123).
    fn available_partitions(&self, image: &MetadataImage, topic: &TopicMetadata) -> Vec<i32> {
        let config = &self.shared.config;
        let with_leader: Vec<(i32, i32)> = topic
            .partitions
            .iter()
            .filter_map(|partition| Some((partition.partition, partition.leader?)))
            .collect();
        let among = |is_preferred: &dyn Fn(i32) -> bool| -> Option<Vec<i32>> {
            let preferred = with_leader.iter().filter(|(_, leader)| is_preferred(*leader));
            let found: Vec<i32> = preferred.map(|(partition, _)| *partition).collect();
            (!found.is_empty()).then_some(found)
        };
        let Partitioning::BuiltIn { adaptive, .. } = config.partitioning else {
            return among(&|_| true).unwrap_or_default();
        };
        let timeout = millis(config.availability_timeout);
        let now = if adaptive && timeout > 0 { Some(self.shared.now()) } else { None };
        let is_available = |leader: i32| {
            now.is_none_or(|now| self.shared.availability.lock().is_available(leader, now, timeout))
        };
        let rack = Some(&config.client.rack).filter(|rack| config.rack_aware && !rack.is_empty());
        let is_in_rack = |leader: i32| {
            rack.is_none_or(|rack| {
                image.nodes.get(&leader).and_then(|node| node.rack.as_ref()) == Some(rack)
            })
        };
        among(&|leader| is_available(leader) && is_in_rack(leader))
            .or_else(|| among(&is_available))
            .or_else(|| among(&|_| true))
            .unwrap_or_default()
    }

    /// Adds a record to the last batch of its partition, or to a new one if there is memory for it. The partition is
    /// chosen once.
    fn add(
        &self,
        image: &MetadataImage,
        record: &RecordRef<'_>,
        content: &RecordContent<'_>,
        partition: &mut Option<TopicPartition>,
        memory: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<Attempt, Error> {
        // The time is needed only to create a new batch.
        let now = if memory.is_some() { self.shared.now() } else { 0 };
        let mut accumulator = self.shared.accumulator.lock();
        // Check under the lock, because `close` holds the same lock while it fails all batches.
        self.check_open()?;
        if partition.is_none() {
            *partition = self.partition_of(&mut accumulator, image, record)?;
        }
        let Some(chosen) = partition else { return Ok(Attempt::NeedsMetadata) };
        let mut transactions = self.shared.transactions.as_ref().map(Mutex::lock);
        if let Some(transactions) = &transactions {
            transactions.check_send(chosen)?;
        }
        let added = accumulator
            .add(chosen, content, memory, now)
            .map_err(|error| Error::Misuse { detail: error.to_string() })?;
        let Some(mut added) = added else {
            if self.shared.config.partitioning.may_switch_partition(record) {
                *partition = None;
            }
            return Ok(Attempt::NeedsMemory);
        };
        if let Some(transactions) = &mut transactions {
            added.wake |= transactions.add_partition(chosen);
        }
        drop((transactions, accumulator));
        if added.wake {
            self.shared.wake.notify_one();
        }
        Ok(Attempt::Added(added.delivery.into()))
    }

    async fn reserve(&self, size: usize, deadline: Instant) -> Result<OwnedSemaphorePermit, Error> {
        let needed = size.max(self.shared.config.batch_size).min(self.memory_total);
        let needed = u32::try_from(needed).unwrap_or(u32::MAX);
        if let Ok(permit) = Arc::clone(&self.memory).try_acquire_many_owned(needed) {
            return Ok(permit);
        }
        // As in Kafka, no batch lingers while a caller waits for memory.
        self.shared.accumulator.lock().flushes += 1;
        let _flush = FlushGuard(&self.shared);
        self.shared.wake.notify_one();
        // Wait for several batches' worth of memory, to avoid a wakeup for every completed batch.
        let share = u32::try_from(self.memory_total / WAIT_MEMORY_DIVISOR).unwrap_or(u32::MAX);
        let awaited = share.min(needed.saturating_mul(WAIT_BATCHES)).max(needed);
        let memory = Arc::clone(&self.memory).acquire_many_owned(awaited);
        match tokio::time::timeout_at(deadline, memory).await {
            Ok(Ok(mut permit)) => {
                let rest = (awaited - needed) as usize;
                drop(permit.split(rest));
                Ok(permit)
            }
            Ok(Err(_)) => Err(Error::Closed),
            Err(_) => {
                let waited = millis(self.shared.config.max_block);
                let available = self.memory.available_permits();
                Err(Error::buffer_full(needed, waited, self.memory_total, available))
            }
        }
    }
}

/// Outcome of an attempt to add a record.
enum Attempt {
    Added(Delivery),
    /// The metadata for the record's partition is missing.
    NeedsMetadata,
    /// The record starts a new batch, for which memory must be reserved.
    NeedsMemory,
}

/// Returns whether the record itself failed, as opposed to the call being invalid or too late for
/// its transaction.
fn is_record_error(error: &Error) -> bool {
    use ErrorKind::*;
    !matches!(error.kind(), InvalidArgument | Closed | TransactionFailed | ProducerFailed)
}

/// A guard that disables lingering while a caller flushes or waits for memory. The caller may be
/// canceled at any time.
struct FlushGuard<'a>(&'a Shared);

impl Drop for FlushGuard<'_> {
    fn drop(&mut self) {
        self.0.accumulator.lock().flushes -= 1;
    }
}

fn begin_closing(shared: &Shared) {
    shared.closing.store(true, Ordering::Release);
    shared.accumulator.lock().flushes += 1;
    shared.wake.notify_one();
}

fn has_metadata(image: &MetadataImage, topic: &str, partition: Option<i32>) -> bool {
    let count = partition_count(image, topic);
    count > 0 && partition.is_none_or(|partition| partition < count)
}

fn partition_count(image: &MetadataImage, topic: &str) -> i32 {
    image.topic(topic).map_or(0, count)
}

fn count(topic: &TopicMetadata) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
