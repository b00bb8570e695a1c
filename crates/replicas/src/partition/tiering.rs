//! A partition whose oldest records may be in remote storage only.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::{Isolation, Log, TimestampOffset};
use ottla_remote_log::{Error, LockedLog, PartitionId};
use ottla_wire::ErrorCode;

use super::settings::TopicTiering;
use super::{Fetch, Fetched, OffsetQuery, Partition, PartitionRequest, timestamp};
use crate::remote::Duty;

/// The place of the records that a fetch asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    Local,
    /// In remote storage, and read from there.
    Remote,
    /// In remote storage, and not here yet. The partition's waiters are woken when it is worth asking again.
    Awaited,
}

impl Partition {
    /// As [`Partition::fetch`], and serves consumers from remote storage as well. It never waits: records that are not
    /// here yet are read meanwhile.
    ///
    /// # Errors
    /// As [`Partition::fetch`]. None is caused by remote storage.
    pub fn fetch_any_tier(
        self: &Arc<Self>,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<(Fetched, Tier), ErrorCode> {
        match self.fetch(request, fetch) {
            Err(ErrorCode::OffsetMovedToTieredStorage) if fetch.replica.is_none() => {
                self.fetch_remote(request, fetch)
            }
            fetched => fetched.map(|fetched| (fetched, Tier::Local)),
        }
    }

    fn fetch_remote(
        self: &Arc<Self>,
        request: &PartitionRequest,
        fetch: &Fetch,
    ) -> Result<(Fetched, Tier), ErrorCode> {
        let remote = self.cluster.remote.load_full().ok_or(ErrorCode::KafkaStorageError)?;
        let state = self.state.lock();
        let (log, leader_epoch) = (state.log()?, state.leadership.leader_epoch());
        let (replica, options) = (ReplicaLog::in_epoch(self, leader_epoch), fetch.options(request));
        let part = remote.fetch(replica, &options, log.local_log_start_offset());
        let tier = if part.is_some() { Tier::Remote } else { Tier::Awaited };
        let part = part.unwrap_or_default();
        let is_committed = fetch.isolation == Isolation::TransactionCommitted;
        let fetched = Fetched {
            slice: Some(log.slice_of(part.records)),
            offsets: log.offsets(),
            aborted_transactions: is_committed.then_some(part.aborted),
            diverging: None,
        };
        Ok((fetched, tier))
    }

    /// As [`Partition::offset_for`], and searches remote records as well: for `time_max`, or else for
    /// `remote.list.offsets.request.timeout.ms`.
    ///
    /// # Errors
    /// As [`Partition::offset_for`]; `REQUEST_TIMED_OUT`, and `KAFKA_STORAGE_ERROR` when the store fails.
    pub async fn offset_in_any_tier(
        self: &Arc<Self>,
        query: &OffsetQuery,
        time_max: Option<Duration>,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let local = self.offset_for(query);
        let is_search = query.timestamp >= 0 || query.timestamp == timestamp::MAX;
        if !is_search || !matches!(local, Ok(_) | Err(ErrorCode::OffsetNotAvailable)) {
            return local;
        }
        // Asked after the search: local retention may have run just before it.
        let has_remote = |log: &mut Log| log.log_start_offset() < log.local_log_start_offset();
        if self.with_log(has_remote) != Some(true) {
            return local;
        }
        let remote = self.cluster.remote.load_full().ok_or(ErrorCode::KafkaStorageError)?;
        let log = ReplicaLog::in_epoch(self, self.leader().1);
        let found = Box::pin(remote.search(&log, query.timestamp, time_max)).await?;
        self.answer(query, |_| Ok(found))
    }

    /// Applies the topic's settings for tiered storage.
    pub(crate) fn set_tiering(&self, topic: TopicTiering) {
        let mut state = self.state.lock();
        state.deletes_on_disable = topic.deletes_on_disable;
        state.stored.has_full_snapshot &= topic.tiering.is_none();
        let changed = state.log.as_mut().filter(|log| log.tiering() != topic.tiering.as_ref());
        let outcome = changed.map(|log| log.set_tiering(topic.tiering));
        drop(state);
        if let Some(Err(error)) = outcome {
            self.failed(&error);
        }
    }

    /// The work that remote storage needs of this replica now.
    pub(crate) fn remote_duty(&self) -> Option<Duty> {
        let state = self.state.lock();
        let is_tiered = state.log.as_ref()?.tiering().is_some();
        // A leader whose log is not whole yet would take remote segments for those of another history, and delete them.
        let is_due = (is_tiered || state.deletes_on_disable) && !state.leadership.is_withheld();
        is_due.then(|| Duty {
            leader_epoch: state.leadership.leader_epoch(),
            is_leader: state.leadership.is_leader(self.identity.broker_id),
            is_tiered,
        })
    }

    /// True if this broker leads, the topic's remote segments are to be deleted, and the newest snapshot may still leave
    /// local records to them.
    pub(crate) fn awaits_full_snapshot(&self) -> bool {
        let state = self.state.lock();
        state.deletes_on_disable
            && state.log.as_ref().is_some_and(|log| log.tiering().is_none())
            && state.stored.duty().is_some_and(|duty| duty.gets_snapshots)
            && !state.stored.has_full_snapshot
    }

    /// Makes this leader write a snapshot without waiting for the interval.
    pub(crate) fn request_snapshot(&self) {
        if let Some(log_store) = self.cluster.log_store.load_full() {
            log_store.request_snapshot(self);
        }
    }

    /// The partition as remote storage knows it.
    pub(crate) fn remote_id(&self) -> PartitionId {
        let topic = self.topic().to_string();
        PartitionId { topic_id: self.topic_id(), partition: self.index(), topic }
    }
}

/// The log of a partition for as long as one leader epoch lasts.
#[derive(Debug)]
pub(crate) struct ReplicaLog {
    pub partition: Arc<Partition>,
    pub leader_epoch: i32,
    /// The end that the log has to have still. A follower that has gone on must not be emptied.
    pub log_end: Option<i64>,
}

impl ReplicaLog {
    pub fn in_epoch(partition: &Arc<Partition>, leader_epoch: i32) -> Self {
        Self { partition: Arc::clone(partition), leader_epoch, log_end: None }
    }

    /// Reports a failure if it is one of the local log.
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
            leadership.leader_epoch() == self.leader_epoch && !leadership.is_withheld();
        // Copies are the way in which a full disk gets room.
        let log = state.log.as_mut().filter(|log| !log.is_offline() || log.is_out_of_room())?;
        (is_current && self.log_end.is_none_or(|end| end == log.log_end_offset()))
            .then(|| work(log))
    }

    fn log_start_raised(&self) {
        let mut state = self.partition.state.lock();
        state.stored.changed(0);
        self.partition.call_followers(&state);
    }
}
