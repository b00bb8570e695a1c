//! Offset commits. One task sends them in order, so that an older commit never overwrites a newer one.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use ottla_client_core::admin::{CommittedOffset, OffsetAndMetadata, TopicOffset};
use ottla_client_core::{Cluster, Error, TopicPartition};
use ottla_wire::ErrorCode;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::client::{Consumer, misuse};
use super::group::{self, Membership};
use super::positions::{Position, Positions};

/// Maximum number of queued commits. Further commits are rejected.
const COMMITS_MAX: usize = 100;

/// Offsets to commit, by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, TopicOffset>;

/// A future for an offset commit, which resolves when the coordinator responds. Dropping it does
/// not cancel the commit.
#[must_use = "the commit may fail: await it for the result"]
pub struct Commit(oneshot::Receiver<Result<(), Error>>);

impl Commit {
    fn is_in_progress(&mut self) -> bool {
        matches!(self.0.try_recv(), Err(oneshot::error::TryRecvError::Empty))
    }
}

impl Future for Commit {
    type Output = Result<(), Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|result| result.unwrap_or(Err(Error::Closed)))
    }
}

/// A handle to the task that sends commits.
pub(super) struct Committer(mpsc::Sender<PendingCommit>);

/// A queued commit.
struct PendingCommit {
    offsets: Offsets,
    /// Whether to retry while a topic does not exist.
    waits_for_topics: bool,
    done: oneshot::Sender<Result<(), Error>>,
}

impl Committer {
    pub(super) fn new(cluster: Cluster, membership: Arc<Membership>) -> Self {
        let (sender, mut jobs) = mpsc::channel::<PendingCommit>(COMMITS_MAX);
        tokio::spawn(async move {
            while let Some(PendingCommit { offsets, waits_for_topics, done }) = jobs.recv().await {
                let offsets = offsets.into_values().collect();
                let result = group::commit(&cluster, &membership, offsets, waits_for_topics).await;
                if let Err(error) = &result {
                    let group = membership.metadata().group_id;
                    tracing::warn!(%group, %error, "offset commit failed");
                }
                // The receiver is gone if the caller dropped the `Commit`.
                let _ = done.send(result);
            }
        });
        Self(sender)
    }

    fn submit(&self, offsets: Offsets, waits_for_topics: bool) -> Result<Commit, Error> {
        let (done, result) = oneshot::channel();
        self.0.try_send(PendingCommit { offsets, waits_for_topics, done }).map_err(|_| {
            misuse(format!("{COMMITS_MAX} offset commits are already waiting for the coordinator"))
        })?;
        Ok(Commit(result))
    }
}

impl Consumer {
    /// Commits the positions of all assigned partitions, and waits for the result.
    pub async fn commit(&mut self) -> Result<(), Error> {
        let commit = self.begin_commit(as_offsets(self.positions.consumed()), true)?;
        commit.await
    }

    /// An alias for [`commit`](Self::commit) that matches the Java client's name.
    pub async fn commit_sync(&mut self) -> Result<(), Error> {
        self.commit().await
    }

    /// Commits these offsets and waits for the result. Each should be the offset of the next record
    /// to read.
    ///
    /// No commit stores an offset for a topic that has replaced the one that the offset was read
    /// from. Such offsets are left out with a warning.
    pub async fn commit_offsets(
        &mut self,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
    ) -> Result<(), Error> {
        let commit = self.begin_commit(self.positions.identify(offsets.iter().cloned()), true)?;
        commit.await
    }

    /// Like [`commit_offsets`](Self::commit_offsets), but fails immediately with
    /// `UnknownTopicOrPartition` or `UnknownTopicId` if a topic does not exist. Offsets for the
    /// other topics are still committed.
    pub async fn commit_existing(
        &mut self,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
    ) -> Result<(), Error> {
        let commit = self.begin_commit(self.positions.identify(offsets.iter().cloned()), false)?;
        commit.await
    }

    /// Like [`commit_existing`](Self::commit_existing), with explicit topic IDs.
    pub async fn commit_topic_offsets(&mut self, offsets: &[TopicOffset]) -> Result<(), Error> {
        self.commit_topic_offsets_later(offsets)?.await
    }

    /// Like [`commit_topic_offsets`](Self::commit_topic_offsets), but does not wait.
    pub fn commit_topic_offsets_later(&mut self, offsets: &[TopicOffset]) -> Result<Commit, Error> {
        self.begin_commit(self.positions.identify(offsets.iter().cloned()), false)
    }

    /// Commits the positions of all assigned partitions without waiting.
    pub fn commit_later(&mut self) -> Result<Commit, Error> {
        self.begin_commit(as_offsets(self.positions.consumed()), true)
    }

    /// An alias for [`commit_later`](Self::commit_later) that matches the Java client's name.
    pub fn commit_async(&mut self) -> Result<Commit, Error> {
        self.commit_later()
    }

    /// Commits these offsets without waiting.
    pub fn commit_offsets_later(
        &mut self,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
    ) -> Result<Commit, Error> {
        self.begin_commit(self.positions.identify(offsets.iter().cloned()), true)
    }

    /// Returns the group's committed offsets, with `None` for partitions that have none. Fails if
    /// `group.id` is not set.
    pub async fn committed(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<(TopicPartition, Option<CommittedOffset>)>, Error> {
        self.require_group()?;
        let mut committed = self.position_finder().committed(partitions).await?;
        let mut offset_of = |key| committed.remove(key).map(|(_, offset)| offset);
        Ok(partitions.iter().map(|key| (key.clone(), offset_of(key))).collect())
    }

    /// Like [`committed`](Self::committed), with topic IDs. Leaves out partitions that have no
    /// committed offset.
    pub async fn committed_topic_offsets(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<Vec<TopicOffset>, Error> {
        self.require_group()?;
        let mut names: Vec<&str> = partitions.iter().map(|key| &*key.topic).collect();
        names.sort_unstable();
        names.dedup();
        self.cluster.metadata_of(&names).await?;
        let mut committed = self.position_finder().committed(partitions).await?;
        let found = partitions.iter().filter_map(|key| committed.remove_entry(key));
        let found = found.map(|(partition, (topic_id, committed))| {
            let CommittedOffset { offset, leader_epoch, metadata } = committed;
            let offset = OffsetAndMetadata { offset, leader_epoch, metadata };
            TopicOffset { partition, topic_id, offset }
        });
        Ok(found.collect())
    }

    /// Starts an automatic commit if `auto.commit.interval.ms` has passed since the last one.
    pub(super) fn step_auto_commit(&mut self) {
        let Some(interval) = self.config.auto_commit else { return };
        let in_progress = self.auto_commit.as_mut().is_some_and(Commit::is_in_progress);
        if Instant::now() < self.auto_commit_at || in_progress || self.is_rebalancing() {
            return;
        }
        self.auto_commit_at = Instant::now() + interval;
        self.auto_commit = self.commit_automatically(self.positions.consumed());
    }

    /// Starts committing `consumed` if `enable.auto.commit` is true.
    pub(super) fn commit_automatically(
        &mut self,
        consumed: Vec<(TopicPartition, Position)>,
    ) -> Option<Commit> {
        self.config.auto_commit?;
        self.submit(as_offsets(consumed))
    }

    /// Starts a commit if there are offsets and the consumer is allowed to commit. Failures are
    /// logged.
    pub(super) fn submit(&mut self, offsets: Offsets) -> Option<Commit> {
        if offsets.is_empty() || !self.is_member() {
            return None;
        }
        // Retrying for a deleted topic would delay the revocation of all other partitions.
        let submitted = self.committer.as_ref()?.submit(offsets, false);
        submitted.inspect_err(|error| tracing::warn!(%error, "offset commit dropped")).ok()
    }

    /// Returns a future that resolves once all earlier commits have completed, including the commit
    /// that precedes a join in progress. If the member left the group sooner, those commits would
    /// fail.
    pub(super) fn earlier_commits(&self) -> Option<Commit> {
        self.committer.as_ref()?.submit(Offsets::new(), false).ok()
    }

    fn begin_commit(&mut self, offsets: Offsets, waits_for_topics: bool) -> Result<Commit, Error> {
        self.require_group()?;
        if let Some((key, offset)) = offsets.iter().find(|(_, one)| one.offset.offset < 0) {
            let detail =
                format!("Invalid negative offset {} for partition {key}", offset.offset.offset);
            return Err(misuse(detail));
        }
        if offsets.is_empty() {
            // As in Kafka, an empty commit only waits for earlier commits. There is nothing for the
            // group to reject.
            return self.committer.as_ref().ok_or(Error::Closed)?.submit(offsets, waits_for_topics);
        }
        if self.is_rebalancing() {
            // The coordinator would handle the commit after the in-flight JoinGroup request and
            // reject the old generation.
            return Err(ErrorCode::RebalanceInProgress.into());
        }
        if !self.is_member() {
            return Err(Error::CommitFailed);
        }
        self.committer.as_ref().ok_or(Error::Closed)?.submit(offsets, waits_for_topics)
    }

    /// Returns whether the consumer may commit, which requires active membership or manual
    /// assignment.
    fn is_member(&self) -> bool {
        let generation = self.membership.as_ref().map(|own| own.metadata().generation);
        self.subscribed.is_none() || generation.is_some_and(|generation| generation >= 0)
    }

    pub(super) fn require_group(&self) -> Result<(), Error> {
        if self.membership.is_some() {
            return Ok(());
        }
        Err(misuse(
            "To use the group management or offset commit APIs, you must provide a valid group.id in the consumer \
             configuration."
                .to_owned(),
        ))
    }
}

impl Positions {
    /// Prepares offsets from the application for a commit, by adding missing topic IDs.
    pub(super) fn identify(
        &self,
        offsets: impl IntoIterator<Item = impl Into<TopicOffset>>,
    ) -> Offsets {
        let mut identified = Offsets::new();
        for offset in offsets {
            let mut offset = offset.into();
            self.origins.identify(&mut offset);
            identified.insert(offset.partition.clone(), offset);
        }
        identified
    }
}

pub(super) fn as_offsets(consumed: Vec<(TopicPartition, Position)>) -> Offsets {
    let entry = |(partition, position): (TopicPartition, Position)| {
        let Position { offset, leader_epoch, topic_id } = position;
        let offset = OffsetAndMetadata { offset, leader_epoch, metadata: String::new() };
        (partition.clone(), TopicOffset { partition, topic_id, offset })
    };
    consumed.into_iter().map(entry).collect()
}
