//! Writes transaction markers to the partitions that this broker leads.
//!
//! A request's partitions are written concurrently, so slow replication or a hung disk does not
//! delay the others. Each marker is tracked until it is known to be committed. A retry then waits
//! for the same commit instead of appending a duplicate.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, join_all};
use ottla_ids::ProducerEpoch;
use ottla_log::{AppendInfo, AppendOrigin, Verification};
use ottla_metadata::MetadataImage;
use ottla_replicas::{
    AppendOptions, Partition, Predecessor, ReplicaManager, Waiter, WakeCondition,
};
use ottla_wire::ErrorCode;
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::OFFSETS_TOPIC;
use crate::groups::GroupCoordinators;

/// Maximum number of tracked markers. At the limit they are all dropped, and retries append their
/// markers again.
const TRACKED_MAX: usize = 10_000;

/// A commit or abort marker for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TransactionMarker {
    pub topic: String,
    pub partition: i32,
    pub ended: EndedTransaction,
}

/// Writes markers to this broker's partitions.
pub(super) struct LocalMarkers {
    partitions: Arc<ReplicaManager>,
    groups: Arc<GroupCoordinators>,
    clock: Arc<dyn Clock>,
    /// Appended markers that may not be committed yet.
    unfinished: Mutex<HashMap<TransactionMarker, CommitFuture>>,
}

/// A future that resolves when an appended marker is committed or fails.
type CommitFuture = Shared<BoxFuture<'static, Result<(), ErrorCode>>>;

impl LocalMarkers {
    pub(super) fn new(
        partitions: Arc<ReplicaManager>,
        groups: Arc<GroupCoordinators>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self { partitions, groups, clock, unfinished: Mutex::default() }
    }

    /// Appends markers and waits up to `wait_max` for them to be committed. The results are in the
    /// same order. An error is either the partition's, or `REQUEST_TIMED_OUT` if the marker is not
    /// appended and replicated yet.
    pub(super) async fn write(
        self: &Arc<Self>,
        image: &MetadataImage,
        markers: Vec<TransactionMarker>,
        wait_max: Duration,
    ) -> Vec<Result<(), ErrorCode>> {
        let deadline = Instant::now() + wait_max;
        let mut by_partition = BTreeMap::<_, Vec<usize>>::new();
        for (position, marker) in markers.iter().enumerate() {
            by_partition.entry((&marker.topic, marker.partition)).or_default().push(position);
        }
        let mut writes = Vec::new();
        for ((topic, index), positions) in by_partition {
            let found = self.partitions.find(topic, index, image);
            let own = positions.iter().map(|position| markers[*position].clone()).collect();
            writes.push(async move {
                let written = match found {
                    Ok(partition) => self.write_to(&partition, own, deadline).await,
                    Err(code) => Err(code),
                };
                let outcomes = written.unwrap_or_else(|code| vec![Err(code); positions.len()]);
                (positions, outcomes)
            });
        }
        let mut results = vec![Err(ErrorCode::UnknownServerError); markers.len()];
        for (positions, outcomes) in join_all(writes).await {
            for (position, outcome) in positions.into_iter().zip(outcomes) {
                results[position] = outcome;
            }
        }
        results
    }

    /// Appends one partition's markers in order, and then waits for their commits.
    async fn write_to(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        markers: Vec<TransactionMarker>,
        deadline: Instant,
    ) -> Result<Vec<Result<(), ErrorCode>>, ErrorCode> {
        let this = Arc::clone(self);
        let appending = partition.write_unless_replaced(move |own| this.append_all(own, markers));
        let appended =
            timeout_at(deadline, appending).await.map_err(|_| ErrorCode::RequestTimedOut)??;
        let mut outcomes = Vec::with_capacity(appended.len());
        for (marker, commit) in appended {
            outcomes.push(match commit {
                Err(code) => Err(code),
                Ok(commit) => match timeout_at(deadline, commit.clone()).await {
                    Ok(outcome) => {
                        self.forget(&marker, &commit);
                        outcome
                    }
                    Err(_) => Err(ErrorCode::RequestTimedOut),
                },
            });
        }
        Ok(outcomes)
    }

    /// Stops tracking markers for partitions that this broker does not lead.
    pub(super) fn forget_partitions(&self, is_led: impl Fn(&str, i32) -> bool) {
        self.unfinished.lock().retain(|marker, _| is_led(&marker.topic, marker.partition));
    }

    #[cfg(test)]
    pub(super) fn unfinished_count(&self) -> usize {
        self.unfinished.lock().len()
    }

    fn append_all(
        &self,
        partition: &Arc<Partition>,
        markers: Vec<TransactionMarker>,
    ) -> Vec<(TransactionMarker, Result<CommitFuture, ErrorCode>)> {
        let mut appended: Vec<(TransactionMarker, Result<CommitFuture, ErrorCode>)> = Vec::new();
        for marker in markers {
            // As in Kafka, a marker listed twice in one request is appended twice.
            let is_own = |commit: &CommitFuture| {
                let mut own = appended.iter().filter_map(|(_, own)| own.as_ref().ok());
                own.any(|own| own.ptr_eq(commit))
            };
            let commit = self.append_once(partition, &marker, is_own);
            appended.push((marker, commit));
        }
        appended
    }

    /// Appends a marker, unless an earlier request already appended it and its commit is pending.
    fn append_once(
        &self,
        partition: &Arc<Partition>,
        marker: &TransactionMarker,
        is_own: impl Fn(&CommitFuture) -> bool,
    ) -> Result<CommitFuture, ErrorCode> {
        let ProducerIdAndEpoch { producer_id, producer_epoch } = marker.ended.producer;
        // Producers before Kafka 4.0 keep their epoch across transactions. If a transaction is
        // open, an identical tracked marker belongs to the previous transaction.
        let is_open = partition
            .with_log(|log| log.has_open_transaction(producer_id, ProducerEpoch(producer_epoch)));
        if is_open != Some(true)
            && let Some(commit) = self.unfinished.lock().get(marker)
            && !is_own(commit)
        {
            return Ok(commit.clone());
        }
        let commit = self.append(Arc::clone(partition), marker)?;
        let mut unfinished = self.unfinished.lock();
        if unfinished.len() >= TRACKED_MAX {
            unfinished.clear();
        }
        unfinished.insert(marker.clone(), commit.clone());
        Ok(commit)
    }

    fn append(
        &self,
        partition: Arc<Partition>,
        TransactionMarker { topic, partition: index, ended }: &TransactionMarker,
    ) -> Result<CommitFuture, ErrorCode> {
        if topic == OFFSETS_TOPIC {
            // The group coordinator must write this marker, because it also updates the
            // coordinator's state.
            let pending =
                self.groups.submit_end_transaction(*index, *ended).map_err(to_partition_error)?;
            let received = async move {
                let response = partition.unless_replaced(pending).await?;
                let response = response.unwrap_or(Err(ErrorCode::NotCoordinator));
                response.map(drop).map_err(to_partition_error)
            };
            return Ok(received.boxed().shared());
        }
        let ProducerIdAndEpoch { producer_id, producer_epoch } = ended.producer;
        let now_ms = self.clock.now_ms();
        let batch = ended
            .marker()
            .batch(producer_id, producer_epoch, now_ms)
            .map(BytesMut::freeze)
            .map_err(|_| ErrorCode::InvalidRequest)?;
        let append = AppendOptions {
            origin: AppendOrigin::Coordinator,
            required_acks: -1,
            now_ms,
            transaction_version: ended.transaction_version,
            verification: Verification::NotRequired,
            predecessor: Predecessor::Settled,
        };
        let appended = match partition.append(batch, append).map_err(|failure| failure.code) {
            // The partition has become a mirror, and its source has ended the transaction.
            Err(ErrorCode::PolicyViolation) => return Ok(async { Ok(()) }.boxed().shared()),
            appended => appended?,
        };
        Ok(async move { wait_for_replication(&partition, &appended).await }.boxed().shared())
    }

    /// Stops tracking a completed marker, unless a newer marker has replaced it.
    fn forget(&self, marker: &TransactionMarker, commit: &CommitFuture) {
        let mut unfinished = self.unfinished.lock();
        if unfinished.get(marker).is_some_and(|known| known.ptr_eq(commit)) {
            unfinished.remove(marker);
        }
    }
}

async fn wait_for_replication(
    partition: &Arc<Partition>,
    appended: &AppendInfo,
) -> Result<(), ErrorCode> {
    while !partition.is_acknowledged(appended, -1)? {
        let waiter = Waiter::for_commit();
        let _registration = partition
            .waiters()
            .register(&waiter, WakeCondition::Committed(appended.last_offset + 1));
        // A commit between the check and the registration would not have woken the waiter.
        if partition.is_acknowledged(appended, -1)? {
            break;
        }
        waiter.woken().await;
    }
    Ok(())
}

/// Maps a group coordinator error to a partition error. Apache Kafka's transaction coordinator
/// expects only partition errors, and any other error would kill its marker sender thread.
fn to_partition_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable => ErrorCode::NotLeaderOrFollower,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use ottla_replicas::fixture::{
        BROKER, Fixture, HeldLock, append, batch_with, follow, records_per_batch, stall,
    };
    use ottla_wire::records::BatchOptions;
    use tokio::time::timeout;

    use super::*;
    use crate::transactions::tests::groups;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn marker(topic: &str, producer_id: i64) -> TransactionMarker {
        let ended = EndedTransaction {
            producer: ProducerIdAndEpoch { producer_id, producer_epoch: 0 },
            is_commit: true,
            coordinator_epoch: 0,
            transaction_version: 0,
        };
        TransactionMarker { topic: topic.to_owned(), partition: 0, ended }
    }

    #[tokio::test]
    async fn unready_group_coordinator_maps_to_a_leader_error() {
        let (mut fixture, markers) = fixture();
        fixture.create(OFFSETS_TOPIC, 1, &[]);
        let outcomes = markers.write(&fixture.image, vec![marker(OFFSETS_TOPIC, 1)], TIMEOUT);
        assert_eq!(outcomes.await, [Err(ErrorCode::NotLeaderOrFollower)]);
        for code in [ErrorCode::CoordinatorLoadInProgress, ErrorCode::CoordinatorNotAvailable] {
            assert_eq!(to_partition_error(code), ErrorCode::NotLeaderOrFollower);
        }
        assert_eq!(
            to_partition_error(ErrorCode::InvalidProducerEpoch),
            ErrorCode::InvalidProducerEpoch
        );
    }

    /// Broker 2 follows `slow` and fetches nothing; `quick` has no other replica.
    fn fixture() -> (Fixture, Arc<LocalMarkers>) {
        let mut fixture = Fixture::new();
        fixture.create_replicated("slow", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.create("quick", 1, &[]);
        let groups = groups(&fixture);
        let partitions = Arc::clone(fixture.partitions());
        let markers = LocalMarkers::new(partitions, Arc::new(groups), fixture.clock.clone());
        (fixture, Arc::new(markers))
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_partition_does_not_block_others() {
        let (fixture, markers) = fixture();
        let requested = vec![marker("slow", 1), marker("quick", 1), marker("slow", 2)];
        let mut writing = pin!(markers.write(&fixture.image, requested, TIMEOUT));
        let early = timeout(TIMEOUT / 2, writing.as_mut()).await;
        assert!(early.is_err(), "the write should wait for broker 2");
        assert_eq!(records_per_batch(&fixture.partition("quick", 0)), [1]);
        assert_eq!(records_per_batch(&fixture.partition("slow", 0)), [1, 1]);
        let timed_out = Err(ErrorCode::RequestTimedOut);
        assert_eq!(writing.await, [timed_out, Ok(()), timed_out]);
    }

    #[tokio::test(start_paused = true)]
    async fn hung_disk_delays_no_other_partition_and_its_marker_follows_the_failover() {
        let (fixture, markers) = fixture();
        let partition = fixture.partition("slow", 0);
        let _held = HeldLock::new(Arc::clone(&partition));
        let requested = vec![marker("slow", 1), marker("quick", 1)];
        let outcomes = markers.write(&fixture.image, requested, TIMEOUT).await;
        assert_eq!(outcomes, [Err(ErrorCode::RequestTimedOut), Ok(())]);

        let mut retry = pin!(markers.write(&fixture.image, vec![marker("slow", 1)], TIMEOUT));
        assert!(timeout(TIMEOUT / 2, retry.as_mut()).await.is_err());
        stall(&partition);
        assert_eq!(retry.await, [Err(ErrorCode::NotLeaderOrFollower)]);
    }

    #[tokio::test(start_paused = true)]
    async fn retried_marker_is_not_appended_again() {
        let (fixture, markers) = fixture();
        let requested = || vec![marker("slow", 1)];
        for _ in 0..3 {
            let outcomes = markers.write(&fixture.image, requested(), TIMEOUT).await;
            assert_eq!(outcomes, [Err(ErrorCode::RequestTimedOut)]);
        }
        let partition = fixture.partition("slow", 0);
        assert_eq!(records_per_batch(&partition), [1]);
        follow(&partition, 2, 0, 1);
        assert_eq!(markers.write(&fixture.image, requested(), TIMEOUT).await, [Ok(())]);
        assert_eq!(records_per_batch(&partition), [1]);
        assert_eq!(markers.unfinished_count(), 0);
    }

    #[tokio::test]
    async fn duplicate_marker_in_one_request_is_appended_twice() {
        let (fixture, markers) = fixture();
        let requested = vec![marker("quick", 1), marker("quick", 1)];
        assert_eq!(markers.write(&fixture.image, requested, TIMEOUT).await, [Ok(()), Ok(())]);
        assert_eq!(records_per_batch(&fixture.partition("quick", 0)), [1, 1]);
    }

    /// The coordinator retries on a new connection while the leader is still processing the
    /// previous request.
    #[tokio::test(start_paused = true)]
    async fn concurrently_requested_marker_is_appended_once() {
        let (fixture, markers) = fixture();
        let partition = fixture.partition("slow", 0);
        let write = |wait_max| markers.write(&fixture.image, vec![marker("slow", 1)], wait_max);
        let first = async {
            let outcomes = write(TIMEOUT).await;
            follow(&partition, 2, 0, partition.log_offsets().expect("open").log_end);
            outcomes
        };
        let (first, second) = tokio::join!(first, write(TIMEOUT * 2));
        assert_eq!((first, second), (vec![Err(ErrorCode::RequestTimedOut)], vec![Ok(())]));
        assert_eq!(records_per_batch(&partition), [1]);
        assert_eq!(markers.unfinished_count(), 0);
    }

    /// Producers before Kafka 4.0 keep their epoch, so consecutive transactions have identical
    /// markers.
    #[tokio::test(start_paused = true)]
    async fn next_transaction_of_a_producer_gets_its_own_marker() {
        let (fixture, markers) = fixture();
        let partition = fixture.partition("slow", 0);
        let write = || markers.write(&fixture.image, vec![marker("slow", 1)], TIMEOUT);
        assert_eq!(write().await, [Err(ErrorCode::RequestTimedOut)]);
        follow(&partition, 2, 0, 1);
        let options = BatchOptions {
            producer_id: 1,
            producer_epoch: 0,
            base_sequence: 0,
            is_transactional: true,
            ..BatchOptions::default()
        };
        partition.append(batch_with(options, &["x", "y"]), append(1)).expect("a new transaction");
        assert_eq!(write().await, [Err(ErrorCode::RequestTimedOut)]);
        assert_eq!(records_per_batch(&partition), [1, 2, 1]);
        follow(&partition, 2, 0, 4);
        assert_eq!(write().await, [Ok(())]);
        assert_eq!(records_per_batch(&partition), [1, 2, 1]);
    }
}
