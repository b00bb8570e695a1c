//! Serves fetches from the local log.

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::{
    AbortedTransaction, EpochEnd, FileSlice, Isolation, LogRead, Offsets, ReadError, ReadOptions,
};
use ottla_wire::ErrorCode;

use super::Partition;
use super::counters::Counters;
use super::leader_state::FollowerFetch;
use super::state::PartitionState;

/// A fetcher's request for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRequest {
    pub fetch_offset: i64,
    /// The follower's log start offset; −1 from consumers.
    pub log_start_offset: i64,
    pub bytes_max: i32,
    pub current_leader_epoch: Option<LeaderEpoch>,
    pub last_fetched_epoch: Option<LeaderEpoch>,
}

impl PartitionRequest {
    /// Only followers report a log start offset.
    pub(crate) fn is_from_follower(&self) -> bool {
        self.log_start_offset >= 0
    }
}

/// The parameters and remaining limits shared by all partitions in a fetch request.
#[derive(Clone, Copy, Debug)]
pub struct Fetch {
    /// The fetching follower, or `None` for a consumer.
    pub replica: Option<NodeId>,
    /// The follower's broker epoch, or -1 if it sent none.
    pub replica_epoch: BrokerEpoch,
    /// Consumers before version 11, and followers, read from the leader only.
    pub only_from_leader: bool,
    pub isolation: Isolation,
    /// Space left in the response, in bytes.
    pub bytes_left: usize,
    /// True until records are found: one whole batch may exceed the limits (KIP-74).
    pub min_one_batch: bool,
}

impl Fetch {
    pub(super) fn options(&self, request: &PartitionRequest) -> ReadOptions {
        ReadOptions {
            start_offset: request.fetch_offset,
            max_bytes: usize::try_from(request.bytes_max).unwrap_or(0).min(self.bytes_left),
            min_one_batch: self.min_one_batch,
            isolation: self.isolation,
        }
    }
}

/// The fetch result for a single partition.
#[derive(Debug)]
pub struct FetchResult {
    /// `None` if the log was not read, for example because the epochs diverge.
    pub slice: Option<FileSlice>,
    pub offsets: Offsets,
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    pub diverging: Option<EpochEnd>,
    /// See [`LogRead::has_later_segments`].
    pub has_later_segments: bool,
}

impl FetchResult {
    /// Creates the result for a log that was not read.
    #[must_use]
    pub fn unread(offsets: Offsets) -> Self {
        Self {
            slice: None,
            offsets,
            aborted_transactions: None,
            diverging: None,
            has_later_segments: false,
        }
    }

    /// Returns the first offset that was not readable under `isolation`.
    #[must_use]
    pub fn readable_end(&self, isolation: Isolation) -> i64 {
        readable_end(self.offsets, isolation)
    }

    /// Returns the size of the records in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.slice.as_ref().map_or(0, FileSlice::len)
    }

    /// Returns true if there are no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Partition {
    /// Locates the local records for a fetch. The slice can be read without the partition's lock.
    /// Outside [`ottla_log::page_cache::look_up`], this may wait for the disk under the lock.
    ///
    /// # Errors
    /// Returns `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH`, `NOT_LEADER_OR_FOLLOWER`,
    /// `OFFSET_OUT_OF_RANGE` or `KAFKA_STORAGE_ERROR`. An offset that exists only in remote storage
    /// returns `OFFSET_MOVED_TO_TIERED_STORAGE`.
    pub fn fetch(
        &self,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<FetchResult, ErrorCode> {
        self.fetch_locked(&mut self.state.lock(), request, fetch)
    }

    pub(super) fn fetch_locked(
        &self,
        state: &mut PartitionState,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<FetchResult, ErrorCode> {
        state.readable_log(
            request.current_leader_epoch,
            fetch.only_from_leader,
            self.identity.broker_id,
        )?;
        if let Some(replica) = fetch.replica
            && !Self::is_replica(state, replica)
        {
            // Return a retriable error to a follower that is not in the local metadata yet.
            return Err(match request.current_leader_epoch {
                Some(_) => ErrorCode::UnknownLeaderEpoch,
                None => ErrorCode::NotLeaderOrFollower,
            });
        }
        // A failed read must not wake the waiters, or a waiting request would keep waking itself.
        // They are woken if the error takes the partition offline.
        let found = state.find(request, fetch, |error| self.report(error));
        // A leader that has stood down may name this follower as its successor, without knowing
        // that it has lost records. A consumer would trust the response and reset its position.
        let rejects_position = matches!(
            found,
            Err(ErrorCode::OffsetOutOfRange) | Ok(FetchResult { diverging: Some(_), .. })
        );
        let broker_id = self.identity.broker_id;
        if rejects_position
            && !state.leadership.is_leader(broker_id)
            && !state.leadership.is_in_sync(broker_id)
        {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let mut fetched = found?;
        if let Some(replica) = fetch.replica
            && fetched.diverging.is_none()
        {
            let fetch = FollowerFetch {
                replica,
                broker_epoch: fetch.replica_epoch,
                log_end: request.fetch_offset,
                log_start: request.log_start_offset,
            };
            self.on_follower_fetch(state, fetch)?;
            if self.is_leader_throttled() && !state.waits_for(replica, &self.cluster) {
                fetched.slice = Some(FileSlice::EMPTY);
            }
        }
        Ok(fetched)
    }

    /// Counts bytes sent to a follower.
    pub fn record_bytes_replicated(&self, replica: NodeId, bytes: usize) {
        Counters::add(&self.counters.replication_bytes_out, bytes as u64);
        let topic = self.topic();
        let index = self.index();
        let now = self.cluster.now();
        let is_in_sync = || {
            let image = self.cluster.image();
            image
                .partition(self.topic_id(), index)
                .is_some_and(|known| known.isr.contains(&replica))
        };
        self.cluster.throttles.leader.record_bytes(topic, index, bytes, now, is_in_sync);
    }

    fn is_leader_throttled(&self) -> bool {
        let topic = self.topic();
        let index = self.index();
        let now = self.cluster.now();
        self.cluster.throttles.leader.wait(topic, index, now).is_some()
    }

    /// Returns the first offset that is not yet readable under `isolation`.
    ///
    /// # Errors
    /// The same as for [`Partition::log_offsets`].
    pub fn readable_end(&self, isolation: Isolation) -> Result<i64, ErrorCode> {
        Ok(readable_end(self.log_offsets()?, isolation))
    }
}

fn readable_end(offsets: Offsets, isolation: Isolation) -> i64 {
    match isolation {
        Isolation::LogEnd => offsets.log_end,
        Isolation::HighWatermark => offsets.high_watermark,
        Isolation::TransactionCommitted => offsets.last_stable,
    }
}

impl PartitionState {
    /// Checks epoch and leadership, in Kafka's order.
    pub(super) fn readable_log(
        &self,
        current_leader_epoch: Option<LeaderEpoch>,
        only_from_leader: bool,
        broker_id: NodeId,
    ) -> Result<&ottla_log::Log, ErrorCode> {
        let log = self.log()?;
        self.leadership.check_epoch(current_leader_epoch)?;
        let is_elsewhere = only_from_leader && !self.leadership.is_leader(broker_id);
        if is_elsewhere || self.leadership.is_serving_blocked() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(log)
    }

    fn find(
        &self,
        request: &PartitionRequest,
        fetch: &Fetch,
        report: impl Fn(&ottla_log::Error),
    ) -> Result<FetchResult, ErrorCode> {
        let log = self.log()?;
        if let Some(last_epoch) = request.last_fetched_epoch {
            let end = self.epoch_end(log, last_epoch).ok_or(ErrorCode::OffsetOutOfRange)?;
            let offsets = log.offsets();
            if request.fetch_offset < offsets.log_start {
                return Err(ErrorCode::OffsetOutOfRange);
            }
            if end.leader_epoch < last_epoch || end.end_offset < request.fetch_offset {
                return Ok(FetchResult { diverging: Some(end), ..FetchResult::unread(offsets) });
            }
        }
        match log.read(fetch.options(request)) {
            Ok(LogRead { slice, offsets, aborted_transactions, has_later_segments }) => {
                Ok(FetchResult {
                    slice: Some(slice),
                    offsets,
                    aborted_transactions,
                    diverging: None,
                    has_later_segments,
                })
            }
            Err(ReadError::OutOfRange { offset, log_start_offset, log_end_offset })
                if (log_start_offset..log_end_offset).contains(&offset) =>
            {
                Err(ErrorCode::OffsetMovedToTieredStorage)
            }
            Err(ReadError::OutOfRange { .. }) => Err(ErrorCode::OffsetOutOfRange),
            Err(ReadError::Storage(ottla_log::Error::CacheMiss)) => {
                Err(ErrorCode::KafkaStorageError)
            }
            Err(ReadError::Storage(error)) => {
                tracing::error!(%error, "cannot read records");
                report(&error);
                Err(ErrorCode::KafkaStorageError)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_world::memory::Faults;

    use super::*;
    use crate::fixture::{BROKER, Fixture, append, batch};
    use crate::waiters::{Waiter, WakeCondition};

    const SECOND_RECORD: PartitionRequest = PartitionRequest {
        fetch_offset: 1,
        log_start_offset: -1,
        bytes_max: 1000,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    };
    const CONSUMER: Fetch = Fetch {
        replica: None,
        replica_epoch: BrokerEpoch::NONE,
        only_from_leader: false,
        isolation: Isolation::HighWatermark,
        bytes_left: 1000,
        min_one_batch: true,
    };

    #[tokio::test]
    async fn follower_outside_the_isr_does_not_reset_a_consumer() {
        let cases: [(&[i32], _); 2] =
            [(&[BROKER, 2], ErrorCode::OffsetOutOfRange), (&[2], ErrorCode::NotLeaderOrFollower)];
        for (isr, expected) in cases {
            let mut fixture = Fixture::new();
            let id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], isr);
            fixture.move_leadership(id, 2);
            let fetched = fixture.partition("a", 0).fetch(&SECOND_RECORD, &CONSUMER);
            assert_eq!(fetched.err(), Some(expected));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_read_does_not_wake_waiting_requests() {
        let mut fixture = Fixture::new();
        fixture.create("a", 1, &[]);
        let partition = fixture.partition("a", 0);
        // The log locates recent batches without reading the disk.
        for _ in 0..1000 {
            partition.append(batch(&["x"]), append(1)).unwrap();
        }
        let waiter = Waiter::for_bytes(1);
        let _registration = partition.waiters().register(&waiter, WakeCondition::Bytes);
        fixture.disk.set_faults(Faults { read_error_one_in: 1, ..Faults::default() });

        assert_eq!(
            partition.fetch(&SECOND_RECORD, &CONSUMER).err(),
            Some(ErrorCode::KafkaStorageError)
        );
        assert!(tokio::time::timeout(Duration::from_secs(1), waiter.woken()).await.is_err());
    }
}
