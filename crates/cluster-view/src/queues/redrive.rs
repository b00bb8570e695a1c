//! Sends a share group's dead-letter records back to their original partitions.
//!
//! The records stay in the dead-letter topic. Progress is stored in the offsets of a separate share
//! group, `GROUP.redrive`, because share group offsets, unlike consumer group offsets, never
//! expire. The offsets advance only after the re-sent records are acknowledged. Killing a run
//! therefore loses nothing, although the next run may resend the last batch. There is no lock: a
//! run stops when it finds that another run has advanced the progress, so two concurrent runs can
//! both send the batch that they were working on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use ottla_client::admin::{ConfigResource, ConfigResourceKind, IsolationLevel, OffsetSpec};
use ottla_client::{Admin, ConsumerRecord, Error, TopicPartition, Uuid};

use super::dead_letter::DeadLetter;
pub use super::error::RedriveError;
use super::lookup::{describe_topic, offsets, start_offsets};
use super::originals::{Originals, Verdict};
use super::reader::PartitionReader;
use super::resend::{Outcome, Resend, Resender};
use crate::settings;
use crate::timeouts::with_timeout;

/// The suffix of the share group that stores a group's redrive progress.
pub const PROGRESS_SUFFIX: &str = ".redrive";

/// Size of the records to send above which a batch is shortened.
const BATCH_BYTES_MAX: usize = 32_000_000;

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
    /// Records that could not be sent: the original is gone and there is no copy, its transaction
    /// was aborted, or the group does not consume the partition.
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
    /// The offsets that are left in each partition of the dead-letter topic.
    remaining: VecDeque<(TopicPartition, Range<i64>)>,
    dead_letters: PartitionReader,
    originals: Originals,
    /// `None` in a dry run.
    resender: Option<Resender>,
    counts_by_partition: BTreeMap<TopicPartition, Counts>,
    /// An error for the next step, so that the step that ran into it can still report its skips.
    failure: Option<RedriveError>,
}

/// Consecutive dead-letter records. The keys are their offsets in the dead-letter topic.
struct Batch {
    resends: BTreeMap<i64, (TopicPartition, Resend)>,
    skipped: BTreeMap<i64, Skipped>,
    /// The offset after the last record.
    end: i64,
}

impl Scope {
    /// Returns the scope that covers all current records of a dead-letter topic.
    ///
    /// # Errors
    /// Fails if the topic does not exist, the user may not describe it, or a leader is unavailable.
    pub async fn current(admin: &Admin, topic: &str) -> Result<Self, Error> {
        let described = describe_topic(admin, topic).await?;
        let key = |index| TopicPartition::new(topic, index);
        let partitions: Vec<_> = described.partitions.iter().map(|it| key(it.partition)).collect();
        let ends = offsets(admin, &partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted)
            .await?;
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
            originals: Originals::open(admin, group, mode == Mode::Execute).await?,
            remaining: remaining(admin, group, scope).await?,
            dead_letters: PartitionReader::new(admin, IsolationLevel::ReadUncommitted),
            resender: (mode == Mode::Execute).then(|| Resender::new(admin)),
            counts_by_partition: BTreeMap::new(),
            failure: None,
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
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        let Some((partition, offsets)) = self.remaining.front().cloned() else {
            return Ok(Vec::new());
        };
        let (records, end) = self.dead_letters.read(&partition, offsets.clone()).await?;
        let Batch { resends, mut skipped, end } = self.prepare(records, end).await?;
        self.check_progress(&partition, offsets.start).await?;
        let failure = self.send(resends).await;
        let next = failure.as_ref().map_or(end, |(offset, _)| *offset);
        self.check_progress(&partition, offsets.start).await?;
        self.commit_progress(&partition, next).await?;

        skipped.retain(|offset, _| *offset < next);
        for Skipped { partition, .. } in skipped.values() {
            self.counts_by_partition.entry(partition.clone()).or_default().skipped += 1;
        }
        self.failure = failure.map(|(offset, cause)| RedriveError::NotWritten {
            partition: partition.clone(),
            offset,
            sent: self.total().sent,
            progress_group: progress_group(&self.group),
            cause: Box::new(cause),
        });
        self.remaining.pop_front();
        if next < offsets.end {
            self.remaining.push_front((partition, next..offsets.end));
        }
        Ok(skipped.into_values().collect())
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

    /// Returns the topics that have records to send so far.
    #[must_use]
    pub fn destinations(&self) -> BTreeSet<&str> {
        let sending = self.counts_by_partition.iter().filter(|(_, counts)| counts.sent > 0);
        sending.map(|(partition, _)| &*partition.topic).collect()
    }

    /// Decides what to send for the dead-letter records before `end`, or for as many as fit.
    async fn prepare(
        &mut self,
        records: Vec<ConsumerRecord>,
        end: i64,
    ) -> Result<Batch, RedriveError> {
        let mut batch = Batch { resends: BTreeMap::new(), skipped: BTreeMap::new(), end };
        let mut bytes = 0;
        for dead_letter in DeadLetter::for_group(&self.group, records) {
            let dead_letter_offset = dead_letter.record.offset;
            if dead_letter_offset >= batch.end {
                continue;
            }
            let verdict = self.originals.verdict(&dead_letter).await?;
            let DeadLetter { partition, generation, offset, .. } = dead_letter;
            match verdict {
                Verdict::Skip(reason) => {
                    batch.skipped.insert(dead_letter_offset, Skipped { partition, offset, reason });
                }
                Verdict::Send(record) => {
                    let resend =
                        Resend { dead_letter_offset, original_order: (generation, offset), record };
                    bytes += resend.size();
                    batch.resends.insert(dead_letter_offset, (partition, resend));
                }
            }
            while bytes > BATCH_BYTES_MAX && batch.resends.len() > 1 {
                let (last, (_, resend)) = batch.resends.pop_last().expect("there are two records");
                bytes -= resend.size();
                batch.end = last;
            }
        }
        Ok(batch)
    }

    /// Writes and counts records. Returns the first dead-letter offset that failed, with its error.
    async fn send(
        &mut self,
        resends: BTreeMap<i64, (TopicPartition, Resend)>,
    ) -> Option<(i64, Error)> {
        let (partitions, resends): (BTreeMap<_, _>, Vec<_>) = resends
            .into_iter()
            .map(|(offset, (partition, resend))| ((offset, partition), resend))
            .unzip();
        let outcome = match &mut self.resender {
            Some(resender) => resender.write(resends).await,
            None => Outcome { written: partitions.keys().copied().collect(), failure: None },
        };
        for offset in &outcome.written {
            self.counts_by_partition.entry(partitions[offset].clone()).or_default().sent += 1;
        }
        outcome.failure
    }

    /// Fails if another run has advanced the progress beyond `expected`.
    async fn check_progress(
        &mut self,
        partition: &TopicPartition,
        expected: i64,
    ) -> Result<(), RedriveError> {
        if self.resender.is_none() {
            return Ok(());
        }
        let progress = start_offsets(&self.admin, &progress_group(&self.group)).await?;
        let stored = progress.get(partition).copied().flatten();
        if stored > Some(expected) { Err(RedriveError::Concurrent) } else { Ok(()) }
    }

    async fn commit_progress(
        &mut self,
        partition: &TopicPartition,
        next: i64,
    ) -> Result<(), RedriveError> {
        if self.resender.is_none() {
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

/// Returns a warning for each destination that is compacted, if the user may read its settings.
pub async fn compaction_warnings(admin: &Admin, destinations: BTreeSet<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    for topic in destinations {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.into() };
        let entries = with_timeout("DescribeConfigs", settings::entries(admin, &resource));
        let entries = entries.await.unwrap_or_default();
        let policy = settings::value(&entries, "cleanup.policy").unwrap_or_default();
        if policy.contains("compact") {
            warnings.push(format!(
                "topic '{topic}' is compacted, so a redriven record replaces any later value \
                 or tombstone for its key"
            ));
        }
    }
    warnings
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
    let starts =
        offsets(admin, &partitions, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?;
    let mut remaining = VecDeque::new();
    for ((partition, start), end) in partitions.into_iter().zip(starts).zip(&scope.ends) {
        let next = progress.get(&partition).copied().flatten().unwrap_or(0).max(start);
        if next < *end {
            remaining.push_back((partition, next..*end));
        }
    }
    Ok(remaining)
}
