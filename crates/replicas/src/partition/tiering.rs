//! Fetches and offset lookups for a partition whose oldest records may exist only in remote
//! storage.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::{Isolation, Log, TimestampOffset, page_cache};
use ottla_tiered::{Error, LockedLog, PartitionId};
use ottla_wire::ErrorCode;

use super::state::PartitionState;
use super::{Fetch, FetchResult, OffsetQuery, Partition, PartitionRequest, timestamp};
use crate::remote::TieringTaskSpec;

/// Where the requested records are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    Local,
    /// The records have been read from remote storage.
    Remote,
    /// The records are still being read from remote storage, or the partition's lock is stuck. The
    /// partition's waiters are woken when the fetch should be retried.
    Pending,
}

impl Partition {
    /// Like [`Partition::fetch`], but also serves consumers from remote storage. It never blocks:
    /// uncached records are read in the background.
    ///
    /// # Errors
    /// The same as for [`Partition::fetch`]. Remote storage failures are not returned.
    pub fn fetch_any_tier(
        self: &Arc<Self>,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<(FetchResult, Tier), ErrorCode> {
        let Some(mut state) = self.state.lock_unless_stuck() else {
            return Ok((FetchResult::unread(self.summary().offsets?), Tier::Pending));
        };
        match self.fetch_locked(&mut state, request, fetch) {
            Err(ErrorCode::OffsetMovedToTieredStorage) if fetch.replica.is_none() => {
                self.fetch_remote(&state, request, fetch)
            }
            fetched => fetched.map(|fetched| (fetched, Tier::Local)),
        }
    }

    fn fetch_remote(
        self: &Arc<Self>,
        state: &PartitionState,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<(FetchResult, Tier), ErrorCode> {
        let remote = self.cluster.remote.load_full().ok_or(ErrorCode::KafkaStorageError)?;
        let log = state.log()?;
        let leader_epoch = state.leadership.leader_epoch();
        let replica = ReplicaLog::in_epoch(self, leader_epoch);
        let options = fetch.options(request);
        let part = remote.fetch(replica, &options, log.local_log_start_offset());
        let tier = if part.is_some() { Tier::Remote } else { Tier::Pending };
        let part = part.unwrap_or_default();
        let is_committed = fetch.isolation == Isolation::TransactionCommitted;
        let fetched = FetchResult {
            slice: Some(log.slice_of(part.records)),
            aborted_transactions: is_committed.then_some(part.aborted),
            ..FetchResult::unread(log.offsets())
        };
        Ok((fetched, tier))
    }

    /// Like [`Partition::offset_for`], but also searches remote records. `time_limit` defaults to
    /// `remote.list.offsets.request.timeout.ms`.
    ///
    /// # Errors
    /// In addition to the errors of [`Partition::offset_for`], returns `REQUEST_TIMED_OUT`, or
    /// `KAFKA_STORAGE_ERROR` if object storage fails.
    pub async fn offset_in_any_tier(
        self: &Arc<Self>,
        query: &OffsetQuery,
        time_limit: Option<Duration>,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let local = page_cache::read_unlocked(|| self.offset_for(query)).await;
        let is_search = query.timestamp >= 0 || query.timestamp == timestamp::MAX;
        if !is_search || !matches!(local, Ok(_) | Err(ErrorCode::OffsetNotAvailable)) {
            return local;
        }
        // Check this after the local search, because local retention may have run just before it.
        let has_remote = |log: &mut Log| log.log_start_offset() < log.local_log_start_offset();
        if self.with_log(has_remote) != Some(true) {
            return local;
        }
        let remote = self.cluster.remote.load_full().ok_or(ErrorCode::KafkaStorageError)?;
        let log = ReplicaLog::in_epoch(self, self.leader().1);
        let found = Box::pin(remote.search(&log, query.timestamp, time_limit)).await?;
        self.handle_fetch(query, |_| Ok(found))
    }

    /// Returns the tiered storage work that this replica is currently responsible for.
    pub(crate) fn tiering_task_spec(&self) -> Option<TieringTaskSpec> {
        let state = self.state.lock();
        let is_tiered = state.log.as_ref()?.tiering().is_some();
        // A leader that is still recovering would mistake remote segments for a diverged history
        // and delete them.
        let is_due =
            (is_tiered || state.deletes_on_disable) && !state.leadership.is_serving_blocked();
        is_due.then(|| TieringTaskSpec {
            leader_epoch: state.leadership.leader_epoch(),
            is_leader: state.leadership.is_leader(self.identity.broker_id),
            is_tiered,
        })
    }

    /// Returns true if this broker is the leader and must delete the topic's remote segments, but
    /// the latest snapshot may still rely on them for local records.
    pub(crate) fn awaits_full_snapshot(&self) -> bool {
        let state = self.state.lock();
        state.deletes_on_disable
            && state.log.as_ref().is_some_and(|log| log.tiering().is_none())
            && state.stored.task_spec().is_some_and(|task_spec| task_spec.snapshots_enabled)
            && state.stored.led_epoch().is_some_and(|led| !led.has_full_snapshot)
    }

    /// Makes this leader write a snapshot without waiting for the interval.
    pub(crate) fn request_snapshot(&self) {
        if let Some(log_store) = self.cluster.log_store.load_full() {
            log_store.request_snapshot(self);
        }
    }

    /// Returns the partition's identity in remote storage.
    pub(crate) fn remote_id(&self) -> PartitionId {
        let topic = self.topic().to_string();
        PartitionId { topic_id: self.topic_id(), partition: self.index(), topic }
    }
}

/// A handle to a partition's log that is valid for one leader epoch.
#[derive(Debug)]
pub(crate) struct ReplicaLog {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    /// If set, the handle is valid only at this log end offset, so that a follower that has made
    /// progress is not truncated.
    pub log_end: Option<i64>,
    /// The distance by which this handle's own work has moved that offset.
    pub moved_by: AtomicI64,
}

impl ReplicaLog {
    pub fn in_epoch(partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> Self {
        Self {
            partition: Arc::clone(partition),
            leader_epoch,
            log_end: None,
            moved_by: AtomicI64::new(0),
        }
    }

    /// Reports a failure if it came from the local log.
    pub fn report(&self, failure: &Error) {
        if let Error::Log(error) = failure {
            self.partition.report(error);
        }
    }
}

impl LockedLog for ReplicaLog {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.partition.state.lock();
        let leadership = &state.leadership;
        let is_current =
            leadership.leader_epoch() == self.leader_epoch && !leadership.is_serving_blocked();
        // Allow access on a full disk, because copying segments is what frees space.
        let log = state.log.as_mut().filter(|log| !log.is_offline() || log.is_disk_full())?;
        let before = log.log_end_offset();
        let moved_by = self.moved_by.load(Ordering::Relaxed);
        if !is_current || self.log_end.is_some_and(|end| end + moved_by != before) {
            return None;
        }
        let outcome = work(log);
        self.moved_by.fetch_add(log.log_end_offset() - before, Ordering::Relaxed);
        Some(outcome)
    }

    fn with_open_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.partition.with_log(work)
    }

    fn log_start_raised(&self) {
        let mut state = self.partition.state.lock();
        state.stored.request_upload(0);
        self.partition.wake_follower_fetches(&state);
    }
}
