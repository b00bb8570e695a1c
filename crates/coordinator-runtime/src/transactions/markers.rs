//! Writes a transaction's markers to its partitions, retrying each marker until it succeeds.
//!
//! All leaders are contacted concurrently, and each partition is retried independently.

use std::collections::{BTreeMap, HashSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_replicas::ReplicaManager;
use ottla_supervision::{Job, JobKind};
use ottla_transaction_coordinator::{Markers, Partitions as Named};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};
use ottla_wire::{ErrorCode, TopicPartition};
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::local_markers::{LocalMarkers, TransactionMarker};
use super::remote_markers::RemoteMarkers;
use crate::batcher::{Destination, RequestBatcher};
use crate::groups::GroupCoordinators;
use crate::metrics::TransactionMetrics;

/// How long this broker's coordinator waits for a local marker to replicate before it retries.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a WriteTxnMarkers request waits for disks and replication. It is short because the coordinator's
/// next markers are queued behind the request. The coordinator retries any marker that times out.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Backoff before retrying failed markers.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Name of the connection that normally carries markers.
const MARKER_CONNECTION: &str = "transaction markers";
/// A separate connection for partitions whose last marker timed out, so that they do not delay
/// other markers.
const SLOW_MARKER_CONNECTION: &str = "late transaction markers";

const MARKER_WRITES: JobKind = JobKind {
    name: "transaction-markers",
    summary: "Transaction markers cannot be written",
    hint: "The transactions cannot complete, and read_committed consumers of these partitions wait. Check that the \
           partitions have leaders and enough in-sync replicas.",
    grace: JobKind::GRACE,
};

/// Writes markers to partitions.
pub struct MarkerWriter {
    partitions: Arc<ReplicaManager>,
    local: Arc<LocalMarkers>,
    remote: Arc<RequestBatcher<RemoteMarkers>>,
    /// Remote partitions whose last marker timed out.
    slow: Mutex<HashSet<TopicPartition>>,
    image: ArcSwap<MetadataImage>,
    /// Notified of each new image.
    published: watch::Sender<()>,
    metrics: TransactionMetrics,
}

/// A partition's topic and index.
type PartitionRef<'a> = (&'a str, i32);

/// A pending write attempt or backoff for some of a transaction's markers.
type Step<'a> = Pin<Box<dyn Future<Output = Progress<'a>> + Send + 'a>>;

enum Progress<'a> {
    Attempted(Vec<(PartitionRef<'a>, Result<(), ErrorCode>)>),
    /// The backoff has elapsed.
    RetryDue(Vec<PartitionRef<'a>>),
}

impl MarkerWriter {
    /// Creates a writer with empty cluster metadata.
    #[must_use]
    pub fn new(
        partitions: Arc<ReplicaManager>,
        groups: Arc<GroupCoordinators>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            local: Arc::new(LocalMarkers::new(Arc::clone(&partitions), groups, clock)),
            remote: RequestBatcher::new(Arc::clone(&partitions)),
            partitions,
            slow: Mutex::default(),
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            published: watch::Sender::new(()),
            metrics: TransactionMetrics::default(),
        }
    }

    /// Returns the transaction metrics.
    #[must_use]
    pub fn metrics(&self) -> &TransactionMetrics {
        &self.metrics
    }

    /// Replaces the cluster metadata.
    pub fn publish(&self, image: &Arc<MetadataImage>) {
        self.image.store(Arc::clone(image));
        self.slow.lock().retain(|slow| self.remote_leader((&slow.topic, slow.partition)).is_some());
        let own = Some(self.partitions.broker_id());
        self.local.forget_partitions(|topic, index| self.leader(topic, index) == own);
        self.published.send_replace(());
    }

    /// Writes a marker to a partition that this broker leads, and waits until it is committed.
    ///
    /// # Errors
    /// Returns the partition's error: a leadership error, `INVALID_PRODUCER_EPOCH` or
    /// `TRANSACTION_COORDINATOR_FENCED`.
    pub async fn write(
        &self,
        topic: &str,
        index: i32,
        ended: EndedTransaction,
    ) -> Result<(), ErrorCode> {
        let marker = TransactionMarker { topic: topic.to_owned(), partition: index, ended };
        let image = self.image.load_full();
        let outcomes = self.local.write(&image, vec![marker], COMMIT_TIMEOUT).await;
        outcomes.into_iter().next().unwrap_or(Err(ErrorCode::UnknownServerError))
    }

    /// Writes a request's markers to partitions that this broker leads. Each result is the same as
    /// for [`MarkerWriter::write`], or `REQUEST_TIMED_OUT` if replication is slow. A retry resumes
    /// waiting for the same marker.
    pub async fn write_batch(&self, markers: Vec<TransactionMarker>) -> Vec<Result<(), ErrorCode>> {
        let image = self.image.load_full();
        self.local.write(&image, markers, RESPONSE_TIMEOUT).await
    }

    /// Writes all of a transaction's markers, retrying failures while `is_needed` returns true.
    /// Returns the partitions that need no further attempts, or `None` if this coordinator is
    /// fenced by a newer coordinator, which writes the markers itself.
    pub(super) async fn write_all(
        &self,
        markers: &Markers,
        coordinator_epoch: LeaderEpoch,
        is_needed: impl Fn() -> bool,
    ) -> Option<Named> {
        let ended = EndedTransaction {
            producer: ProducerIdAndEpoch {
                producer_id: markers.producer_id,
                producer_epoch: markers.producer_epoch.0,
            },
            is_commit: markers.is_commit,
            coordinator_epoch: coordinator_epoch.0,
            transaction_version: markers.transaction_version,
        };
        let mut done = Named::new();
        // Created on the first failure, so that healthy transactions never take the job monitor's
        // lock.
        let mut job: Option<Job> = None;
        let topics = markers.partitions.iter();
        let targets =
            topics.flat_map(|(topic, all)| all.iter().map(|index| (topic.as_str(), *index)));
        let mut steps: FuturesUnordered<Step<'_>> =
            self.attempts(targets.collect(), ended).into_iter().collect();
        while is_needed()
            && let Some(progress) = steps.next().await
        {
            let outcomes = match progress {
                Progress::RetryDue(targets) => {
                    steps.extend(self.attempts(targets, ended));
                    continue;
                }
                Progress::Attempted(outcomes) => outcomes,
            };
            let mut failed = Vec::new();
            for ((topic, index), outcome) in outcomes {
                match outcome {
                    Err(ErrorCode::TransactionCoordinatorFenced) => {
                        let id = &markers.transactional_id;
                        tracing::info!(
                            id,
                            topic,
                            index,
                            "fenced by a newer coordinator, which will write the transaction \
                             markers"
                        );
                        return None;
                    }
                    Err(code) if !self.is_obsolete(topic, index, code) => {
                        let code = code.name();
                        tracing::debug!(
                            topic,
                            index,
                            code,
                            "transaction marker not written, will retry"
                        );
                        job.get_or_insert_with(|| self.partitions.jobs().job(&MARKER_WRITES))
                            .failed(format!("{topic}-{index}"), code);
                        failed.push((topic, index));
                    }
                    _ => {
                        if let Some(job) = &job {
                            job.succeeded(format!("{topic}-{index}"));
                        }
                        done.entry(topic.to_owned()).or_default().insert(index);
                    }
                }
            }
            if !failed.is_empty() {
                steps.push(Box::pin(self.back_off(failed)));
            }
        }
        Some(done)
    }

    async fn back_off<'a>(&self, failed: Vec<PartitionRef<'a>>) -> Progress<'a> {
        let _guard = self.metrics.track_retry(failed.len());
        tokio::time::sleep(RETRY_BACKOFF).await;
        Progress::RetryDue(failed)
    }

    /// Creates one write attempt per local partition and one per remote leader.
    fn attempts<'a>(
        &'a self,
        targets: Vec<PartitionRef<'a>>,
        ended: EndedTransaction,
    ) -> Vec<Step<'a>> {
        let mut steps: Vec<Step<'a>> = Vec::new();
        let mut remote = BTreeMap::<Destination, Vec<PartitionRef<'a>>>::new();
        for target @ (topic, index) in targets {
            match self.remote_leader(target) {
                Some(leader) => {
                    let is_slow = self.slow.lock().contains(&TopicPartition::new(topic, index));
                    let connection =
                        if is_slow { SLOW_MARKER_CONNECTION } else { MARKER_CONNECTION };
                    remote.entry((leader, connection)).or_default().push(target);
                }
                None => steps.push(Box::pin(async move {
                    Progress::Attempted(vec![(target, self.write(topic, index, ended).await)])
                })),
            }
        }
        for (destination, targets) in remote {
            steps.push(Box::pin(self.write_remote(destination, targets, ended)));
        }
        steps
    }

    /// Sends markers to another broker. If that broker loses leadership of the partitions, it may
    /// have crashed, so this stops waiting and lets the caller try the new leader.
    async fn write_remote<'a>(
        &self,
        destination: Destination,
        targets: Vec<PartitionRef<'a>>,
        ended: EndedTransaction,
    ) -> Progress<'a> {
        let mut published = self.published.subscribe();
        let marker = |(topic, partition): &PartitionRef<'a>| TransactionMarker {
            topic: (*topic).to_owned(),
            partition: *partition,
            ended,
        };
        let mut responses =
            join_all(self.remote.send(destination, targets.iter().map(marker).collect()));
        while targets.iter().any(|target| self.remote_leader(*target) == Some(destination.0)) {
            tokio::select! {
                biased;
                answers = &mut responses => {
                    // A closed channel means that the broker is unreachable or not responding.
                    let outcomes = answers.into_iter().map(|answer| {
                        answer.unwrap_or(Err(ErrorCode::NetworkException))
                    });
                    let outcomes: Vec<_> = targets.into_iter().zip(outcomes).collect();
                    self.record_timeouts(&outcomes);
                    return Progress::Attempted(outcomes);
                }
                Ok(()) = published.changed() => {}
            }
        }
        let moved = Err(ErrorCode::NotLeaderOrFollower);
        Progress::Attempted(targets.into_iter().map(|target| (target, moved)).collect())
    }

    fn record_timeouts(&self, outcomes: &[(PartitionRef<'_>, Result<(), ErrorCode>)]) {
        let mut slow = self.slow.lock();
        for ((topic, index), outcome) in outcomes {
            let target = TopicPartition::new(*topic, *index);
            match outcome {
                Err(ErrorCode::RequestTimedOut)
                    if self.remote_leader((topic, *index)).is_some() =>
                {
                    slow.insert(target)
                }
                Err(ErrorCode::NetworkException) => false,
                _ => slow.remove(&target),
            };
        }
    }

    /// Returns a partition's leader if it is another broker.
    fn remote_leader(&self, target: PartitionRef<'_>) -> Option<NodeId> {
        self.partitions.broker_connections()?;
        let own = self.partitions.broker_id();
        let (topic, index) = target;
        self.leader(topic, index).filter(|leader| leader.is_valid() && *leader != own)
    }

    fn leader(&self, topic: &str, index: i32) -> Option<NodeId> {
        Some(self.image.load().topics.by_name(topic)?.partition(index)?.leader)
    }

    /// Returns true if a failed marker needs no retry, because its partition was deleted or already
    /// has a newer producer epoch.
    fn is_obsolete(&self, topic: &str, index: i32, code: ErrorCode) -> bool {
        let is_deleted = || {
            let image = self.image.load();
            let known = image.topics.by_name(topic);
            known.is_none_or(|known| known.partition(index).is_none())
        };
        code == ErrorCode::InvalidProducerEpoch || is_deleted()
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::ProducerEpoch;
    use ottla_replicas::fixture::{BROKER, Fixture};

    use super::*;
    use crate::transactions::tests::markers;

    #[tokio::test(start_paused = true)]
    async fn markers_that_keep_failing_are_listed_while_they_are_retried() {
        let mut fixture = Fixture::new();
        fixture.create_replicated("slow", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let writer = markers(&fixture);
        writer.publish(&fixture.image);
        let ended = Markers {
            transactional_id: "id".to_owned(),
            prepared_at: 0,
            producer_id: 1,
            producer_epoch: ProducerEpoch(0),
            is_commit: true,
            transaction_version: 0,
            partitions: [("slow".to_owned(), [0].into())].into(),
        };
        let jobs = fixture.partitions().jobs();
        let attempts = std::cell::Cell::new(0);
        let is_not_listed = || {
            assert!(attempts.replace(attempts.get() + 1) < 10, "the failure was never listed");
            fixture.clock.advance(JobKind::GRACE);
            !jobs.failing().iter().any(|job| job.subjects == ["slow-0"])
        };
        assert_eq!(
            writer.write_all(&ended, LeaderEpoch(0), is_not_listed).await,
            Some(Named::new())
        );
        assert_eq!(jobs.failing(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn deleted_partitions_are_forgotten() {
        let mut fixture = Fixture::new();
        let topic_id = fixture.create_replicated("slow", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let writer = markers(&fixture);
        let ended = EndedTransaction {
            producer: ProducerIdAndEpoch { producer_id: 1, producer_epoch: 0 },
            is_commit: true,
            coordinator_epoch: 0,
            transaction_version: 0,
        };
        assert_eq!(writer.write("slow", 0, ended).await, Err(ErrorCode::RequestTimedOut));
        writer.slow.lock().insert(TopicPartition::new("slow", 0));
        assert_eq!(writer.local.unfinished_count(), 1);
        fixture.delete(topic_id);
        writer.publish(&fixture.image);
        assert!(writer.slow.lock().is_empty());
        assert_eq!(writer.local.unfinished_count(), 0);
    }
}
