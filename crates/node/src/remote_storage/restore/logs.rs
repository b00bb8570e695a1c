//! Restores the logs of all topics in dependency order: transaction state, consumer offsets, all
//! other topics, and finally the remote log metadata.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures_util::{StreamExt as _, stream};
use ottla_coordinator_runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use ottla_ids::LeaderEpoch;
use ottla_metadata::TopicImage;
use ottla_tiered::{METADATA_TOPIC, PartitionId, SegmentEvent};
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};

use super::directories::{Directories, Directory};
use super::download::{Downloaded, Source};
use super::metadata::EPOCH_GAP;
use super::offsets::GroupOffsets;
use super::records::{BoxError, RestoredLog};
use super::report::RestoreReport;
use super::transactions::Commits;
use crate::error::StartError;

/// Maximum number of concurrent partition downloads.
const DOWNLOADS_MAX: usize = 16;

/// The state of a log restore in progress.
pub(super) struct Logs<'a> {
    source: &'a Source<'a>,
    /// `None` in a dry run.
    directories: Option<&'a Directories>,
    skips_damaged: bool,
    report: &'a mut RestoreReport,
    /// Directory and leader epoch, by topic ID and partition.
    replicas: HashMap<TopicIdPartition, (Uuid, LeaderEpoch)>,
    commits: Commits,
    offsets: GroupOffsets,
    /// The `__consumer_offsets` logs, kept open for appending offset resets.
    coordinators: BTreeMap<i32, (RestoredLog, &'a Directory)>,
    reset_groups: BTreeSet<String>,
    /// Partitions with no data in object storage, by topic.
    empty: BTreeMap<String, Vec<i32>>,
    events: Vec<SegmentEvent>,
}

impl<'a> Logs<'a> {
    pub(super) fn new(
        source: &'a Source<'a>,
        directories: Option<&'a Directories>,
        skips_damaged: bool,
        report: &'a mut RestoreReport,
    ) -> Self {
        Self {
            source,
            directories,
            skips_damaged,
            report,
            replicas: HashMap::new(),
            commits: Commits::default(),
            offsets: GroupOffsets::default(),
            coordinators: BTreeMap::new(),
            reset_groups: BTreeSet::new(),
            empty: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    /// Restores all logs. Returns the directory and leader epoch of each partition.
    ///
    /// # Errors
    /// Object storage or the disk fails, or an object is damaged.
    pub(super) async fn restore(
        mut self,
    ) -> Result<HashMap<TopicIdPartition, (Uuid, LeaderEpoch)>, StartError> {
        let source = self.source;
        let directories = self.directories;
        let mut topics: Vec<&TopicImage> =
            source.lost.topics.iter().map(|topic| &**topic).collect();
        topics.retain(|topic| &*topic.name != METADATA_TOPIC);
        topics.sort_by_key(|topic| {
            (&*topic.name != TRANSACTIONS_TOPIC, &*topic.name != OFFSETS_TOPIC)
        });
        let partitions = topics.into_iter().flat_map(partitions_of).enumerate();
        let downloads = partitions.map(|(number, partition)| async move {
            let directory = directories.map(|all| all.for_log(number));
            let downloaded = source.download(&partition, directory.map(|one| &one.open)).await;
            (partition, directory, downloaded)
        });
        let mut downloads = stream::iter(downloads).buffered(DOWNLOADS_MAX);
        while let Some((partition, directory, downloaded)) = downloads.next().await {
            let mut downloaded = downloaded.map_err(|error| failed(&partition, &error))?;
            self.record(&partition, &mut downloaded)?;
            if let Some(directory) = directory {
                let completed = self.complete(&partition, downloaded, directory);
                completed.map_err(|error| failed(&partition, &error))?;
            }
        }
        for (log, directory) in std::mem::take(&mut self.coordinators).into_values() {
            directory.close(log.log, log.now_ms).map_err(|error| failed(OFFSETS_TOPIC, &error))?;
        }
        self.list_segments().map_err(|error| failed(METADATA_TOPIC, &error))?;
        self.report.reset_groups = self.reset_groups.into_iter().collect();
        for (topic, indexes) in self.empty {
            let count = source.lost.topics.by_name(&topic).map_or(0, |all| all.partitions.len());
            if indexes.len() == count {
                self.report.empty_topics.push(topic);
                continue;
            }
            // A partition that never had a record has no snapshot either.
            let names = indexes.into_iter().map(|index| TopicPartition::new(topic.as_str(), index));
            let read = names.filter(|name| self.offsets.highest(name).is_some_and(|at| at > 0));
            self.report.empty_topics.extend(read.map(|name| name.to_string()));
        }
        Ok(self.replicas)
    }

    /// Adds a partition to the report.
    fn record(
        &mut self,
        partition: &PartitionId,
        found: &mut Downloaded,
    ) -> Result<(), StartError> {
        if !found.damaged.is_empty() && !self.skips_damaged {
            let error =
                StartError::new(format!("cannot restore {partition}"), found.damaged.join("; "));
            return Err(error.hint(
                "restore the object from a copy or an earlier version, and make sure that no \
                 node is using the bucket; --skip-damaged continues without its records",
            ));
        }
        let report = &mut *self.report;
        report.damaged.append(&mut found.damaged);
        report.expired.extend(found.expired.take());
        report.remote_segments += found.segments.complete.len();
        if let Some(snapshot) = &found.snapshot {
            let (oldest, newest) = report.snapshots_ms.unwrap_or((i64::MAX, i64::MIN));
            report.snapshots_ms =
                Some((oldest.min(snapshot.as_of_ms), newest.max(snapshot.as_of_ms)));
            report.snapshots += 1;
            report.journaled += usize::from(snapshot.is_claimed);
        } else if found.segments.complete.is_empty() {
            self.empty.entry(partition.topic.clone()).or_default().push(partition.partition);
        }
        Ok(())
    }

    /// Reconciles a log with the coordinators' logs and closes it.
    fn complete(
        &mut self,
        partition: &PartitionId,
        found: Downloaded,
        directory: &'a Directory,
    ) -> Result<(), BoxError> {
        let leader_epoch = self.assign(partition, directory, found.leader_epoch());
        self.events.extend(found.segments.events(partition, self.report.node_id));
        let Some(log) = found.log else { return Ok(()) };
        let mut log = RestoredLog { log, leader_epoch, now_ms: self.source.now_ms };
        let as_of_ms = found.snapshot.map_or(0, |snapshot| snapshot.as_of_ms);
        self.commits.end_open_transactions(&mut log, as_of_ms, self.report)?;
        match partition.topic.as_str() {
            TRANSACTIONS_TOPIC => self.commits.take_from(&mut log)?,
            OFFSETS_TOPIC => {
                self.offsets.read(&log)?;
                self.coordinators.insert(partition.partition, (log, directory));
                return Ok(());
            }
            _ => self.reconcile_group_offsets(&mut log)?,
        }
        directory.close(log.log, log.now_ms)
    }

    /// Records a partition's directory and returns its new leader epoch.
    fn assign(
        &mut self,
        partition: &PartitionId,
        directory: &Directory,
        stored: Option<LeaderEpoch>,
    ) -> LeaderEpoch {
        let PartitionId { topic_id, partition, .. } = *partition;
        let known = self.source.lost.partition(topic_id, partition).map(|lost| lost.leader_epoch);
        let highest = known.max(stored).unwrap_or(LeaderEpoch(0));
        let leader_epoch = LeaderEpoch(highest.0.saturating_add(EPOCH_GAP));
        self.replicas
            .insert(TopicIdPartition::new(topic_id, partition), (directory.id, leader_epoch));
        leader_epoch
    }

    /// Ensures that no committed offset is beyond the log end offset.
    fn reconcile_group_offsets(&mut self, restored: &mut RestoredLog) -> Result<(), BoxError> {
        let name = restored.log.partition().clone();
        let log = &mut restored.log;
        let highest = self.offsets.highest(&name).unwrap_or(0);
        if log.log_end_offset() == 0 && highest > 0 {
            log.truncate_fully_and_start_at(highest, restored.now_ms)?;
        }
        for correction in self.offsets.corrections(&name, log.log_end_offset())? {
            if let Some((coordinator, _)) = self.coordinators.get_mut(&correction.coordinator) {
                coordinator.append([correction.record])?;
                self.reset_groups.insert(correction.group);
            }
        }
        Ok(())
    }

    /// Rebuilds `__remote_log_metadata` from scratch.
    fn list_segments(&mut self) -> Result<(), BoxError> {
        let topic = self.source.lost.topics.by_name(METADATA_TOPIC);
        let (Some(directories), Some(topic)) = (self.directories, topic) else { return Ok(()) };
        let count = i32::try_from(topic.partitions.len())?.max(1);
        let mut records: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        for event in std::mem::take(&mut self.events) {
            let index = event.partition.metadata_partition(count);
            records.entry(index).or_default().push((None, Some(event.encode()?)));
        }
        for (number, partition) in partitions_of(topic).enumerate() {
            let directory = directories.for_log(number);
            let leader_epoch = self.assign(&partition, directory, None);
            let log = self.source.create(&partition, &directory.open)?;
            let mut log = RestoredLog { log, leader_epoch, now_ms: self.source.now_ms };
            log.append(records.remove(&partition.partition).unwrap_or_default())?;
            directory.close(log.log, log.now_ms)?;
        }
        Ok(())
    }
}

fn partitions_of(topic: &TopicImage) -> impl Iterator<Item = PartitionId> {
    topic.partitions.keys().map(|index| PartitionId {
        topic_id: topic.id,
        partition: *index,
        topic: topic.name.to_string(),
    })
}

fn failed(name: impl std::fmt::Display, error: &BoxError) -> StartError {
    StartError::caused_by(format!("cannot restore {name}"), error.as_ref())
        .hint("check object storage and the free disk space, then run the command again")
}
