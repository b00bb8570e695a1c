//! Writes dead-letter records, and archives the originals once the write is acknowledged.
//!
//! A group that names a dead-letter topic never drops a record. Unlike in Kafka, a write is retried
//! even if the topic is missing or rejects the records, because an operator can repair that. The
//! records stay in the archiving state in the meantime, and the in-flight window bounds their number.
//!
//! The writer also reports the records that groups without a dead-letter topic drop.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dead_letters::DestinationError;
use ottla_metadata::config::{BrokerValues, DeadLetterConfig};
use ottla_replicas::{ReplicaManager, Waiter, WakeCondition};
use ottla_share_partition::{DeadLetterCause, UndeliverableRange};
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::ErrorCode;
use ottla_wire::records::BuildError;
use ottla_world::{Clock, Random};
use parking_lot::Mutex;

use super::batch::{AddResult, DeadLetterBatch, Origin};
use super::settings::DeadLetterSettings;
use super::source_records::SourceRecords;
use super::topic::{Destination, ENABLE, destination};
use crate::internal_topics::TopicCreator;
use crate::producer::{InternalProducer, OutgoingBatch};
use crate::shares::ShareLeader;
use crate::shares::retries;

/// Maximum number of offset ranges considered for one batch.
const RANGES_MAX: usize = 1_000;

/// Maximum wait for a remote read before it is requested again.
const REMOTE_WAIT_MAX: Duration = Duration::from_secs(1);

const WRITES: JobKind = JobKind {
    name: "dead-letter-write",
    summary: "Dead-letter records cannot be written",
    hint: "The write is retried, and the share partition stops delivering once its window is full. Repair the \
           dead-letter topic, or delete the group's errors.deadletterqueue.topic.name to drop the records.",
    grace: JobKind::GRACE,
};

const DROPS: JobKind = JobKind {
    name: "dead-letter-drop",
    summary: "Share groups have dropped records that ran out of delivery attempts",
    hint: "The broker's log has all of their offsets. To keep such records, set the group's \
           errors.deadletterqueue.topic.name. This is listed for an hour, or until that setting changes.",
    grace: Duration::ZERO,
};

/// How long a dropped record is listed as a failure.
const DROP_LIFETIME: Duration = Duration::from_hours(1);

/// Writes the dead-letter records for all share partitions on a broker.
pub(crate) struct DeadLetterWriter {
    node_id: NodeId,
    producer: InternalProducer,
    topics: TopicCreator,
    clock: Arc<dyn Clock>,
    random: Arc<dyn Random>,
    written: AtomicU64,
    dropped: AtomicU64,
    jobs: JobMonitor,
    /// Dropped records, by group.
    drops: Job,
    settings: Mutex<DeadLetterSettings>,
}

/// The reason why dead-letter records were not written.
enum WriteError {
    Destination(DestinationError),
    Rejected(ErrorCode),
    /// A topic rule prevents the topic's creation.
    TopicRule(String),
    Build(BuildError),
}

impl fmt::Display for WriteError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Destination(error) => error.fmt(formatter),
            Self::Rejected(code) => write!(formatter, "{}: {}", code.name(), code.message()),
            Self::TopicRule(reason) => write!(formatter, "it cannot be created: {reason}"),
            Self::Build(error) => error.fmt(formatter),
        }
    }
}

impl DeadLetterWriter {
    pub fn new(
        node_id: NodeId,
        replicas: &Arc<ReplicaManager>,
        topics: TopicCreator,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
    ) -> Self {
        Self {
            node_id,
            producer: InternalProducer::new(node_id, replicas, "dead letters"),
            topics,
            clock,
            random,
            written: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            jobs: replicas.jobs().clone(),
            drops: replicas.jobs().job(&DROPS),
            settings: Mutex::default(),
        }
    }

    /// Warns about unusable dead-letter topics. Called when settings or features change.
    pub fn check_settings(&self, image: &MetadataImage, broker: &BrokerValues) {
        let current = DeadLetterSettings::new(image, broker);
        let mut known = self.settings.lock();
        for warning in current.warnings(&known) {
            tracing::warn!("{warning}");
        }
        self.drops.retain(|group| current.topic_of(group) == known.topic_of(group));
        *known = current;
    }

    /// Returns the number of dead-letter records written and the number of records dropped.
    pub fn counts(&self) -> (u64, u64) {
        (self.written.load(Ordering::Relaxed), self.dropped.load(Ordering::Relaxed))
    }

    /// Writes a share partition's dead-letter records one batch at a time, until this broker is no
    /// longer the leader.
    pub(in crate::shares) async fn run(&self, leader: &ShareLeader) {
        let job = self.jobs.job(&WRITES);
        let mut backoff = retries::BACKOFF;
        loop {
            // Each attempt uses the group's current settings.
            let (undeliverable, config) = leader.undeliverable(RANGES_MAX).await;
            let Some(config) = &config.dead_letters else {
                // The group's dead-letter topic was unset after it gave up on these records.
                self.report_dropped(leader, &undeliverable);
                leader.archive(&undeliverable);
                job.succeeded(leader);
                continue;
            };
            let waiter = Waiter::for_commit();
            let registration =
                leader.partition().waiters().register(&waiter, WakeCondition::Committed(i64::MAX));
            match self.write_batch(leader, &undeliverable, config).await {
                Ok(written) => {
                    self.written.fetch_add(count(&written), Ordering::Relaxed);
                    leader.archive(&written);
                }
                // The next leader will write them.
                Err(_) if !leader.is_led_by(self.node_id) => {
                    leader.close(ErrorCode::NotLeaderOrFollower);
                    return;
                }
                Err(WriteError::Rejected(ErrorCode::OffsetMovedToTieredStorage)) => {
                    job.failed(leader, "the records to copy have not arrived from object storage");
                    let _ = tokio::time::timeout(REMOTE_WAIT_MAX, waiter.woken()).await;
                    continue;
                }
                Err(failure) => {
                    drop(registration);
                    let error = format!("cannot write to topic {}: {failure}", config.topic);
                    tracing::warn!(
                        group = %leader.group_id(), topic = %leader.partition().topic(), partition = leader.id().partition,
                        "dead-letter records are delayed, will retry: {error}"
                    );
                    job.failed(leader, error);
                    retries::back_off(&mut backoff, self.random.as_ref()).await;
                    continue;
                }
            }
            job.succeeded(leader);
            backoff.reset();
        }
    }

    /// Logs and counts records that are archived without dead-letter records. A rejection is the
    /// application's own decision, so it is not listed as a failure.
    pub(in crate::shares) fn report_dropped(
        &self,
        leader: &ShareLeader,
        dropped: &[UndeliverableRange],
    ) {
        if dropped.is_empty() {
            return;
        }
        self.dropped.fetch_add(count(dropped), Ordering::Relaxed);
        let group = leader.group_id();
        let topic = leader.partition().topic();
        let partition = leader.id().partition;
        let (rejected, exhausted): (Vec<UndeliverableRange>, Vec<UndeliverableRange>) =
            dropped.iter().partition(|range| range.cause == DeadLetterCause::Rejected);
        if !rejected.is_empty() {
            tracing::info!(
                %group, %topic, partition, offsets = %offsets(&rejected),
                "a share group without a dead-letter topic has dropped rejected records"
            );
        }
        if !exhausted.is_empty() {
            let offsets = offsets(&exhausted);
            tracing::warn!(
                %group, %topic, partition, %offsets,
                "a share group without a dead-letter topic has dropped records that ran out of delivery attempts"
            );
            let error = format!("dropped from {topic}-{partition}: offsets {offsets}");
            self.drops.gave_up(group, error, DROP_LIFETIME);
        }
    }

    /// Writes one batch of dead-letter records and returns the ranges that it covers.
    async fn write_batch(
        &self,
        leader: &ShareLeader,
        undeliverable: &[UndeliverableRange],
        config: &DeadLetterConfig,
    ) -> Result<Vec<UndeliverableRange>, WriteError> {
        let Destination { partition, leader: broker, batch_bytes_max } =
            self.destination(&config.topic, leader.id().partition).await?;
        let group_id = leader.group_id();
        let topic = leader.partition().topic();
        let id = leader.id();
        let origin = Origin { group_id, topic, topic_id: id.topic_id, partition: id.partition };
        let now_ms = self.clock.now_ms();
        let mut dead_letters = DeadLetterBatch::new(origin, now_ms, batch_bytes_max);
        let taken = fill(&mut dead_letters, leader, undeliverable, config)?;
        let batch = dead_letters.build().map_err(WriteError::Build)?;
        let outgoing = OutgoingBatch { topic: config.topic.clone(), partition, batch };
        self.producer.send(broker, outgoing, now_ms).await.map_err(WriteError::Rejected)?;
        Ok(taken)
    }

    /// Finds the destination partition, creating the topic if auto-creation is enabled.
    async fn destination(&self, topic: &str, source: i32) -> Result<Destination, WriteError> {
        let find = || {
            let image = self.topics.image.load();
            let settings = self.topics.settings.load();
            destination(topic, source, &image, &settings.values).map_err(WriteError::Destination)
        };
        if let Some(found) = find()? {
            return Ok(found);
        }
        let configs = [(ENABLE, "true"), ("message.timestamp.type", "CreateTime")];
        if let Some(reason) = self.topics.create_with(topic, &configs).await.remove(topic) {
            return Err(WriteError::TopicRule(reason));
        }
        find()?.ok_or(WriteError::Rejected(ErrorCode::UnknownTopicOrPartition))
    }
}

/// Adds dead-letter records until the batch is full or a remote read is pending. Returns the ranges
/// that were added.
fn fill(
    dead_letters: &mut DeadLetterBatch<'_>,
    leader: &ShareLeader,
    undeliverable: &[UndeliverableRange],
    config: &DeadLetterConfig,
) -> Result<Vec<UndeliverableRange>, WriteError> {
    let mut originals = SourceRecords::new(leader);
    let mut taken = Vec::new();
    for range in undeliverable {
        for offset in range.first_offset..=range.last_offset {
            let is_first = taken.is_empty() && offset == range.first_offset;
            let added = match config.copies_records.then(|| originals.get(offset)) {
                Some(Err(ErrorCode::OffsetMovedToTieredStorage)) if !is_first => {
                    AddResult::BatchFull
                }
                copy => {
                    let copy = copy.transpose().map_err(WriteError::Rejected)?.flatten();
                    dead_letters.add(range, offset, copy).map_err(WriteError::Build)?
                }
            };
            match added {
                AddResult::Whole => {}
                AddResult::HeadersOnly => tracing::warn!(
                    topic = %leader.partition().topic(), partition = leader.id().partition, offset,
                    "a dead-letter record has headers only: the original exceeds \
                     max.message.bytes of topic {}",
                    config.topic
                ),
                AddResult::BatchFull => {
                    let partial = UndeliverableRange { last_offset: offset - 1, ..*range };
                    taken.extend((offset > range.first_offset).then_some(partial));
                    return Ok(taken);
                }
            }
        }
        taken.push(*range);
    }
    Ok(taken)
}

fn count(ranges: &[UndeliverableRange]) -> u64 {
    ranges.iter().map(|range| range.last_offset.abs_diff(range.first_offset) + 1).sum()
}

/// Formats offsets for a log message, such as `3,7-9`.
fn offsets(ranges: &[UndeliverableRange]) -> String {
    let text = |range: &UndeliverableRange| match (range.first_offset, range.last_offset) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    };
    ranges.iter().map(text).collect::<Vec<_>>().join(",")
}
