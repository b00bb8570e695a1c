//! Sends a share group's dead-letter records back to their original partitions.
//!
//! The records stay in the dead-letter topic. Progress is stored in the offsets of a separate share
//! group, `GROUP.redrive`, because share group offsets, unlike consumer group offsets, never
//! expire. The offsets advance only after the re-sent records are acknowledged. Killing a run
//! therefore loses nothing, although the next run may resend the last batch. Nothing here prevents
//! two concurrent runs for one group from sending the same records.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;

use ottla_client::admin::{IsolationLevel, OffsetSpec, TopicRef};
use ottla_client::{
    Admin, ApiError, ConsumerRecord, Error, ErrorCode, Producer, ProducerConfig, TopicPartition,
    Uuid,
};

use super::dead_letter::{DeadLetterRecords, record_to_resend};
use super::reader::PartitionReader;

/// The suffix of the share group that stores a group's redrive progress.
pub const PROGRESS_SUFFIX: &str = ".redrive";

/// The reason why a redrive stopped.
#[derive(Debug, thiserror::Error)]
pub enum RedriveError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error(
        "cannot tell which dead-letter records of {partition} were sent before: share group \
         '{progress_group}' has no offset for it\nhint: its share coordinator may be unavailable; \
         try again"
    )]
    UnknownProgress { partition: TopicPartition, progress_group: String },
    #[error(
        "cannot store the progress in share group '{progress_group}': {cause}\nhint: a redrive \
         needs Read on that group, which must have no members"
    )]
    ProgressRejected { progress_group: String, cause: ApiError },
    #[error("offset {offset} of {partition} was not read within a minute")]
    ReadTimeout { partition: TopicPartition, offset: i64 },
}

impl From<ApiError> for RedriveError {
    fn from(error: ApiError) -> Self {
        Self::Client(error.into())
    }
}

/// The records that a dead-letter topic held at one moment. A redrive stays within its scope, so a
/// record that fails again in the meantime is left for the next run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    pub topic: String,
    pub topic_id: Uuid,
    /// The end offset of each partition, in partition order.
    pub ends: Vec<i64>,
}

/// Whether a redrive sends the records or only counts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    DryRun,
    Execute,
}

/// Dead-letter record counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub sent: u64,
    /// Records that could not be sent, because the original is gone and there is no copy, or
    /// because the group does not consume the partition.
    pub skipped: u64,
}

/// A dead-letter record that cannot be sent, identified by its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skipped {
    pub partition: TopicPartition,
    pub offset: i64,
    pub reason: &'static str,
}

/// A redrive in progress. It can be dropped between steps without causing duplicates.
pub struct Redrive {
    admin: Admin,
    group: String,
    /// The group's partitions. Records are never sent anywhere else, regardless of their headers.
    group_partitions: HashMap<TopicPartition, Option<i64>>,
    /// The offsets that are left in each partition of the dead-letter topic.
    remaining: VecDeque<(TopicPartition, Range<i64>)>,
    dead_letters: PartitionReader,
    originals: PartitionReader,
    /// `None` in a dry run.
    producer: Option<Producer>,
    counts_by_partition: BTreeMap<TopicPartition, Counts>,
}

impl Scope {
    /// Returns the scope that covers all current records of a dead-letter topic.
    ///
    /// # Errors
    /// Fails if the topic does not exist, the user may not describe it, or a leader is unavailable.
    pub async fn current(admin: &Admin, topic: &str) -> Result<Self, Error> {
        const PARTITIONS_PER_RESPONSE: i32 = 2000;
        let topics = [TopicRef::Name(topic.to_owned())];
        let described = admin.describe_topics(&topics, PARTITIONS_PER_RESPONSE).await?;
        let (_, described) =
            described.into_iter().next().ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let described = described?;
        let key = |index| TopicPartition::new(topic, index);
        let partitions: Vec<_> = described.partitions.iter().map(|it| key(it.partition)).collect();
        let ends = offsets(admin, &partitions, OffsetSpec::Latest).await?;
        Ok(Self { topic: topic.to_owned(), topic_id: described.topic_id, ends })
    }
}

impl Redrive {
    /// Prepares to redrive the records in `scope` that no earlier run has sent.
    ///
    /// # Errors
    /// Fails if the progress of earlier runs cannot be read or, unless this is a dry run, stored.
    pub async fn open(
        admin: &Admin,
        group: &str,
        scope: &Scope,
        mode: Mode,
    ) -> Result<Self, RedriveError> {
        let mut redrive = Self {
            admin: admin.clone(),
            group: group.to_owned(),
            group_partitions: start_offsets(admin, group).await?,
            remaining: remaining(admin, group, scope).await?,
            dead_letters: PartitionReader::new(admin),
            originals: PartitionReader::new(admin),
            producer: (mode == Mode::Execute).then(|| producer(admin)),
            counts_by_partition: BTreeMap::new(),
        };
        // A user who may write records but not the progress would send duplicates on every attempt.
        if let Some((partition, offsets)) = redrive.remaining.front().cloned() {
            redrive.commit_progress(&partition, offsets.start).await?;
        }
        Ok(redrive)
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.remaining.is_empty()
    }

    /// Redrives the next batch and stores the progress. Returns the records that were skipped.
    ///
    /// # Errors
    /// Fails if a record cannot be read or written, or the progress cannot be stored.
    pub async fn step(&mut self) -> Result<Vec<Skipped>, RedriveError> {
        let Some((partition, offsets)) = self.remaining.front().cloned() else {
            return Ok(Vec::new());
        };
        let (records, next) = self.dead_letters.read(&partition, offsets.clone()).await?;
        let skipped = self.send(records).await?;
        self.commit_progress(&partition, next).await?;
        self.remaining.pop_front();
        if next < offsets.end {
            self.remaining.push_front((partition, next..offsets.end));
        }
        Ok(skipped)
    }

    /// Returns the counts so far, by original partition.
    #[must_use]
    pub fn counts_by_partition(&self) -> &BTreeMap<TopicPartition, Counts> {
        &self.counts_by_partition
    }

    /// Returns the counts so far.
    #[must_use]
    pub fn total(&self) -> Counts {
        self.counts_by_partition.values().fold(Counts::default(), |sum, counts| Counts {
            sent: sum.sent + counts.sent,
            skipped: sum.skipped + counts.skipped,
        })
    }

    /// Resends a batch of dead-letter records and waits for the acknowledgments.
    async fn send(&mut self, records: Vec<ConsumerRecord>) -> Result<Vec<Skipped>, RedriveError> {
        let mut deliveries = Vec::new();
        let mut skipped = Vec::new();
        for (partition, dead_letters) in
            DeadLetterRecords::for_group(&self.group, records).by_partition
        {
            let mut log_range = 0..0;
            let is_group_partition = self.group_partitions.contains_key(&partition);
            if is_group_partition {
                let only = std::slice::from_ref(&partition);
                log_range = offsets(&self.admin, only, OffsetSpec::Earliest).await?[0]
                    ..offsets(&self.admin, only, OffsetSpec::Latest).await?[0];
            }
            let counts = self.counts_by_partition.entry(partition.clone()).or_default();
            for (offset, dead_letter) in dead_letters {
                let original = if log_range.contains(&offset) {
                    self.originals.record(&partition, offset).await?
                } else {
                    None
                };
                let Some(record) = record_to_resend(&partition, dead_letter, original)
                    .filter(|_| is_group_partition)
                else {
                    let reason = if is_group_partition {
                        "its record is gone"
                    } else {
                        "the group does not read it"
                    };
                    skipped.push(Skipped { partition: partition.clone(), offset, reason });
                    counts.skipped += 1;
                    continue;
                };
                if let Some(producer) = &self.producer {
                    deliveries.push(producer.send(record).await?);
                }
                counts.sent += 1;
            }
        }
        for delivery in deliveries {
            delivery.await?;
        }
        Ok(skipped)
    }

    async fn commit_progress(
        &mut self,
        partition: &TopicPartition,
        next: i64,
    ) -> Result<(), RedriveError> {
        if self.producer.is_none() {
            return Ok(());
        }
        let progress_group = progress_group(&self.group);
        let progress = [(partition.clone(), next)];
        let results = self.admin.alter_share_group_offsets(&progress_group, &progress).await?;
        results
            .and_then(|results| results.into_iter().try_for_each(|(_, result)| result))
            .map_err(|cause| RedriveError::ProgressRejected { progress_group, cause })
    }
}

/// Returns the share group that stores a group's redrive progress.
#[must_use]
pub fn progress_group(group: &str) -> String {
    format!("{group}{PROGRESS_SUFFIX}")
}

/// Returns the offsets in `scope` that earlier runs have not covered.
async fn remaining(
    admin: &Admin,
    group: &str,
    scope: &Scope,
) -> Result<VecDeque<(TopicPartition, Range<i64>)>, RedriveError> {
    let progress_group = progress_group(group);
    let progress = start_offsets(admin, &progress_group).await?;
    let key = |(index, _): (i32, &i64)| TopicPartition::new(scope.topic.as_str(), index);
    let partitions: Vec<_> = (0..).zip(&scope.ends).map(key).collect();
    // Only a redrive writes to the progress group, and it always writes an offset. Apache Kafka
    // brokers list a partition without an offset while its share coordinator is unavailable.
    if let Some(unknown) = partitions.iter().find(|key| progress.get(key) == Some(&None)) {
        return Err(RedriveError::UnknownProgress { partition: unknown.clone(), progress_group });
    }
    let starts = offsets(admin, &partitions, OffsetSpec::Earliest).await?;
    let mut remaining = VecDeque::new();
    for ((partition, start), end) in partitions.into_iter().zip(starts).zip(&scope.ends) {
        let next = progress.get(&partition).copied().flatten().unwrap_or(0).max(start);
        if next < *end {
            remaining.push_back((partition, next..*end));
        }
    }
    Ok(remaining)
}

fn producer(admin: &Admin) -> Producer {
    // The topics have accepted these records before, so only the topics' own size limits apply.
    let config = ProducerConfig::new("");
    let config =
        ProducerConfig { request_size_max: config.buffer_memory, create_topics: false, ..config };
    Producer::with_cluster(admin.cluster().clone(), config)
}

/// Returns a share group's start offsets, or the first error of any partition.
async fn start_offsets(
    admin: &Admin,
    group: &str,
) -> Result<HashMap<TopicPartition, Option<i64>>, Error> {
    let mut offsets = HashMap::new();
    for (partition, offset) in admin.list_share_group_offsets(group, None).await? {
        offsets.insert(partition, offset?.map(|offset| offset.start_offset));
    }
    Ok(offsets)
}

/// Returns one offset for each partition, in the same order, or the first error of any partition.
async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Vec<i64>, Error> {
    let queries: Vec<_> = partitions.iter().map(|key| (key.clone(), spec)).collect();
    let mut results: HashMap<_, _> =
        admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await?.into_iter().collect();
    let mut offsets = Vec::new();
    for partition in partitions {
        offsets.push(results.remove(partition).ok_or(ErrorCode::UnknownTopicOrPartition)??.offset);
    }
    Ok(offsets)
}
