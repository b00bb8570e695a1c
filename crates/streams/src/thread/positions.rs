//! Decides where a thread reads its partitions: at their first start, and after a gap.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt as _;
use ottla_client::admin::TopicOffset;
use ottla_client::consumer::{Discontinuity, OffsetReset};
use ottla_client::{ErrorCode, TopicPartition, Uuid};
use ottla_streams_core::{ErrorKind, Result};

use super::worker::Worker;
use crate::errors::{client_error, streams_error};
use crate::gaps::InputGap;
use crate::progress::{self, History, Start};

impl Worker<'_> {
    /// Positions the partitions that have no committed offset, and commits their positions.
    pub async fn start_partitions(&mut self, mut partitions: Vec<TopicPartition>) -> Result<()> {
        let assigned: BTreeSet<_> = self.consumer.assignment().into_iter().collect();
        // A topic that newly matches a pattern is assigned by the next rebalance.
        partitions.retain(|partition| assigned.contains(partition));
        let mut starts = self.stored_starts(&partitions).await?;
        let known = self.application.sources.lock().clone();
        let mut offsets = Vec::new();
        for partition in partitions {
            let image = self.consumer.cluster().metadata();
            let moved = match starts.remove(&partition) {
                Some((_, Start::Replaced(commit))) => {
                    // The consumer reports the new topic, and `handle_gaps` sets the offset.
                    self.shared.tasks.lock().resume_times(&partition, &commit);
                    let moved = self.consumer.seek_in_topic(&partition, commit.topic_id, 0);
                    moved.map_err(|error| client_error(&error))?;
                    continue;
                }
                Some((topic_id, Start::Unread(offset))) => {
                    self.consumer.seek_in_topic(&partition, topic_id, offset)
                }
                Some((topic_id, Start::Lost(commit))) => {
                    tracing::warn!(
                        thread = self.handle.name(), %partition, offset = commit.offset,
                        "the committed offset has expired or was deleted; resuming from the \
                         progress topic"
                    );
                    self.shared.tasks.lock().resume_times(&partition, &commit);
                    self.consumer.seek_in_topic(&partition, topic_id, commit.offset)
                }
                None if known.is_new(&partition, &image) => {
                    self.consumer.seek_to_beginning(std::slice::from_ref(&partition))
                }
                None => Ok(()),
            };
            moved.map_err(|error| client_error(&error))?;
            // A leaderless partition cannot receive writes, and should not hold up the others.
            if image.leader(&partition).is_ok() {
                offsets.push(partition);
            }
        }
        self.commit_start_offsets(offsets).await
    }

    /// Returns the current topic ID and the start of each partition that the progress topic knows.
    /// With `auto.offset.reset=none`, a missing offset is an error instead.
    pub async fn stored_starts(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, (Uuid, Start)>> {
        let application = self.application;
        let has_policy = |partition: &&TopicPartition| {
            self.is_repartition_topic(&partition.topic)
                || application.reset_policy(&partition.topic) != OffsetReset::None
        };
        let partitions: Vec<_> = partitions.iter().filter(has_policy).collect();
        let topics: BTreeSet<&str> = partitions.iter().map(|partition| &*partition.topic).collect();
        if topics.is_empty() {
            return Ok(BTreeMap::new());
        }
        let topics: Vec<_> = topics.into_iter().collect();
        let image = self.consumer.cluster().metadata_from_several(&topics).await;
        let image = image.map_err(|error| client_error(&error))?;
        let history = self.history().await?;
        let start = |partition: &TopicPartition| {
            let topic_id = image.topic(&partition.topic)?.topic_id;
            // A batch stage never corrects the changes that were lost with a repartition topic.
            let lost_changes =
                || history.replaced(partition, topic_id).filter(|_| application.has_batch_stages());
            let start = history.start(partition, topic_id).or_else(lost_changes)?;
            Some((partition.clone(), (topic_id, start)))
        };
        Ok(partitions.into_iter().filter_map(start).collect())
    }

    /// Returns the committed offsets of a task's partitions, with the times to resume at.
    pub async fn offsets_to_resume(
        &mut self,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<TopicOffset>> {
        let mut committed = self.committed_offsets(partitions).await?;
        if committed.iter().any(|one| one.offset.metadata.is_empty()) {
            self.history().await?.restore_metadata(&mut committed);
        }
        Ok(committed)
    }

    /// Returns the contents of the progress topic, which is read at most once for each assignment.
    async fn history(&mut self) -> Result<&History> {
        let history = match self.history.take() {
            Some(history) => history,
            None => progress::history(self.application).await?,
        };
        Ok(self.history.insert(history))
    }

    async fn commit_start_offsets(&mut self, partitions: Vec<TopicPartition>) -> Result<()> {
        let mut offsets = Vec::new();
        for partition in partitions {
            match self.consumer.position(&partition).await {
                Ok(offset) => {
                    let topic_id = self.consumer.topic_id(&partition).unwrap_or(Uuid::ZERO);
                    offsets.push((partition, topic_id, offset));
                }
                // The partition was revoked.
                Err(_) if !self.consumer.assignment().contains(&partition) => {}
                Err(error) => return Err(client_error(&error)),
            }
        }
        let to_commit = self.shared.tasks.lock().set_start_offsets(offsets);
        if to_commit.is_empty() {
            return Ok(());
        }
        match self.consumer.commit_topic_offsets(&to_commit).await {
            Ok(()) => {}
            Err(error) if error.code() == Some(ErrorCode::RebalanceInProgress) => {}
            Err(error) if client_error(&error).kind() == ErrorKind::TaskMigrated => {
                return Err(client_error(&error));
            }
            Err(error) => tracing::warn!(
                thread = self.handle.name(), %error,
                "cannot commit the initial offsets; they will be included in the next commit"
            ),
        }
        Ok(())
    }

    /// Reports the gaps that the consumer has skipped, and moves the tasks to recreated topics. Must
    /// be called before the tasks get the records that follow the gaps.
    pub async fn handle_gaps(&mut self) -> Result<()> {
        let mut gaps = Vec::new();
        for cause in self.consumer.take_discontinuities() {
            if let Discontinuity::Recreated { partition, new_id, .. } = &cause {
                self.clear_in_flight();
                self.must_rebuild_stores |=
                    self.shared.tasks.lock().restart_partition(partition, *new_id);
            } else if self.application.reset_policy(&cause.partition().topic) == OffsetReset::None
                && !self.is_repartition_topic(&cause.partition().topic)
            {
                return Err(streams_error(format!(
                    "{cause}, and no valid reset policy is configured. Reset the group's offsets, \
                     or set auto.offset.reset."
                )));
            }
            if let Some(cause) = self.unprocessed_part(cause).await? {
                tracing::warn!(thread = self.handle.name(), partition = %cause.partition(), "{cause}");
                gaps.push(InputGap { time_ms: self.now(), cause });
            }
        }
        if gaps.is_empty() {
            return Ok(());
        }
        self.has_skipped_gap = true;
        gaps.iter().for_each(|gap| self.application.listeners.gap(gap));
        progress::store_gaps(self.application, &gaps).await
    }

    /// Removes the offsets that the group has committed from a range of deleted offsets. A thread
    /// that has missed a rebalance finds that the new owner has purged a repartition topic.
    async fn unprocessed_part(&mut self, cause: Discontinuity) -> Result<Option<Discontinuity>> {
        let Discontinuity::Deleted { partition, first, last } = cause else {
            return Ok(Some(cause));
        };
        let committed = self.committed_offsets(vec![partition.clone()]).await?;
        let first = committed.first().map_or(first, |committed| committed.offset.offset.max(first));
        Ok((first <= last).then_some(Discontinuity::Deleted { partition, first, last }))
    }

    /// Lets the next commit include the offsets that hold no record for the tasks, such as gaps and
    /// transaction markers. Otherwise their deletion would be reported as a gap after a restart.
    ///
    /// All polled records must have been added to the tasks.
    pub async fn advance_idle_partitions(&mut self) -> Result<()> {
        let mut positions = Vec::new();
        for partition in self.consumer.assignment() {
            if let Some(Ok(offset)) = self.consumer.position(&partition).now_or_never() {
                let topic_id = self.consumer.topic_id(&partition).unwrap_or(Uuid::ZERO);
                positions.push((partition, topic_id, offset));
            }
        }
        // A position lookup may have passed a gap since the last poll.
        self.handle_gaps().await?;
        self.shared.tasks.lock().advance_idle_partitions(positions);
        Ok(())
    }

    pub fn is_repartition_topic(&self, topic: &str) -> bool {
        self.shared.repartition_topics.contains(topic)
    }
}
