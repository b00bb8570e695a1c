//! The follower's side of replication.
//!
//! Batches are appended unchanged. The log is truncated only at the point where its leader epochs
//! diverge from the leader's, never to the high watermark, because a record above the high
//! watermark may still be committed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::{AppendError, EpochEnd, Log, LogLock, LogSteps};

use super::Partition;
use super::state::PartitionState;
use super::steps::unless_stopped;
use crate::waiters::{Waiter, WakeCondition};

/// Maximum time that a throttled replica waits before checking again, since the quota may change.
const THROTTLED_MAX: Duration = Duration::from_secs(1);

/// Minimum time between the fetches of a replica whose disk is full, which discards the records.
const DISK_FULL_BACKOFF: Duration = Duration::from_secs(1);

/// Position of a follower's next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FollowPosition {
    /// The log end offset.
    pub fetch_offset: i64,
    /// The durable log start offset. The leader relies on it to guarantee that deleted records
    /// cannot reappear.
    pub log_start_offset: i64,
    /// Epoch of the last record; −1 in an empty log.
    pub last_fetched_epoch: LeaderEpoch,
}

impl FollowPosition {
    /// Returns false if the log has changed since the fetch. After a change of `num.replica.fetchers`,
    /// another fetcher may have acknowledged records that the response knows nothing about.
    fn is_end_of(self, log: &Log) -> bool {
        self.fetch_offset == log.log_end_offset()
            && self.last_fetched_epoch == log.latest_epoch().unwrap_or(LeaderEpoch::NONE)
    }
}

/// The per-partition part of a fetch response.
#[derive(Clone, Debug)]
pub(crate) struct FetchedRecords {
    /// The requested fetch offset.
    pub fetch_offset: i64,
    pub records: Bytes,
    pub high_watermark: i64,
    pub log_start_offset: i64,
}

/// Why a follower cannot continue replicating a partition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FollowerError {
    /// The leader has changed, or the log is closed.
    #[error("the partition has a different leader or is no longer hosted on this broker")]
    Cancelled,
    #[error("the log can't be written")]
    Storage,
    #[error("the disk of this broker is full")]
    DiskFull,
    /// The batch can be fetched again after [`Partition::restart_at_end`].
    #[error("the log ends in the middle of the leader's batch")]
    EndsInsideBatch,
    #[error("the leader's records can't be appended: {0}")]
    Rejected(String),
}

impl Partition {
    /// Returns the next fetch position in `leader_epoch`. Requests a checkpoint if the log start
    /// offset needs one, because the leader waits for that offset before completing DeleteRecords
    /// or adding this replica to the ISR.
    pub(crate) fn follow_position(&self, leader_epoch: LeaderEpoch) -> Option<FollowPosition> {
        let mut state = self.state.lock_unless_stuck()?;
        let checkpointed_start = state.checkpointed_start;
        let log = Self::follower_log(&mut state, leader_epoch)?;
        let log_start = log.log_start_offset();
        let durable_start = if log.log_start_needs_checkpoint() {
            log_start.min(checkpointed_start)
        } else {
            log_start
        };
        let position = FollowPosition {
            fetch_offset: log.log_end_offset(),
            log_start_offset: durable_start,
            last_fetched_epoch: log.latest_epoch().unwrap_or(LeaderEpoch::NONE),
        };
        // After a truncation below the checkpointed offset, recovery would discard the records
        // before that offset.
        let is_outdated = durable_start < log_start || log_start < checkpointed_start;
        state.checkpointed_start = checkpointed_start.min(log_start);
        if !is_outdated {
            state.requested_start = None;
        } else if state.requested_start.replace(log_start) != Some(log_start) {
            self.cluster.notify_log_start_raised();
        }
        Some(position)
    }

    /// Lets the next fetch report the log start offset that has been checkpointed.
    pub(crate) fn on_log_start_checkpointed(&self) {
        let mut state = self.state.lock();
        if let Some(log) = &state.log {
            state.checkpointed_start = log.checkpointed_start_offset();
        }
    }

    /// Returns how long the replication throttle delays this replica. In-sync replicas are never
    /// throttled.
    pub(crate) fn follower_throttle_delay(&self) -> Option<Duration> {
        let topic = self.topic();
        let index = self.index();
        let now = self.cluster.now();
        let wait = self.cluster.throttles.follower.wait(topic, index, now)?;
        let is_in_sync = self.summary().is_in_sync;
        (!is_in_sync).then_some(wait.min(THROTTLED_MAX))
    }

    /// Returns true if `acks=all` depends on this replica, because it is in the ISR or the ISR is too
    /// small. A throttled replica is an exception, because the catch-up fetchers would leave it none
    /// of the throttle's rate.
    pub(crate) fn needs_live_fetcher(&self) -> bool {
        let is_throttled = self.cluster.throttles.follower.limits(self.topic(), self.index());
        let summary = self.summary();
        summary.is_in_sync || (summary.isr_len < summary.min_isr && !is_throttled)
    }

    /// Returns how long to wait after a failed fetch, given `replica.fetch.backoff.ms`.
    pub(crate) fn fetch_backoff(&self, configured: Duration) -> Duration {
        if self.is_disk_full() { configured.max(DISK_FULL_BACKOFF) } else { configured }
    }

    /// Appends fetched records and adopts the leader's high watermark and log start offset, within
    /// the bounds of the local log. The records are dropped if the fetch offset is no longer the
    /// log end offset, which means that the log changed during the fetch. Returns the new log end
    /// offset.
    pub(crate) fn append_fetched(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        fetched: FetchedRecords,
        now_ms: i64,
    ) -> Result<i64, FollowerError> {
        let bytes = fetched.records.len();
        let (new_end, advanced, is_flush_due, has_padding, lacks_space) = self
            .with_follower_state(leader_epoch, |state| {
                let log =
                    Self::follower_log(state, leader_epoch).ok_or(FollowerError::Cancelled)?;
                let log_end = log.log_end_offset();
                let has_records = !fetched.records.is_empty() && fetched.fetch_offset == log_end;
                // A full log still adopts the leader's offsets, which lets it delete records.
                let lacks_space = has_records && log.is_disk_full();
                if has_records && !lacks_space {
                    // After an unclean election, either log may start at this offset in the middle
                    // of the leader's batch.
                    let is_start =
                        [fetched.log_start_offset, log.local_log_start_offset()].contains(&log_end);
                    if is_start
                        && log.size() > 0
                        && log.ends_inside_first_batch(fetched.records.clone(), now_ms)
                    {
                        return Err(FollowerError::EndsInsideBatch.into());
                    }
                    let high_watermark = fetched.high_watermark;
                    log.append_replicated(fetched.records, leader_epoch, high_watermark, now_ms)?;
                }
                let new_end = log.log_end_offset();
                let lag = fetched.high_watermark.saturating_sub(new_end).max(0);
                let before = log.high_watermark();
                let after = log.update_high_watermark(fetched.high_watermark.max(before))?;
                match log.increment_log_start_offset(fetched.log_start_offset.min(after)) {
                    Err(AppendError::Storage(error)) => return Err(error.into()),
                    Ok(_) | Err(AppendError::Rejected(_)) => {}
                }
                let has_padding = log.has_padding();
                state.lag = lag;
                self.mark_if_emptied(state, fetched.log_start_offset);
                let advanced = (after > before).then_some(after);
                Ok((new_end, advanced, state.is_flush_due(), has_padding, lacks_space))
            })?;
        let topic = self.topic();
        let index = self.index();
        let now = self.cluster.now();
        let is_in_sync = || self.summary().is_in_sync;
        self.cluster.throttles.follower.record_bytes(topic, index, bytes, now, is_in_sync);
        if is_flush_due {
            self.request_flush();
        }
        if has_padding && bytes > 0 {
            self.request_trim();
        }
        self.on_high_watermark_moved(advanced);
        if lacks_space { Err(FollowerError::DiskFull) } else { Ok(new_end) }
    }

    /// Truncates the records that diverge from the leader, and returns the number of offsets
    /// removed. `leader` is the leader's end offset for this log's last epoch, or for the largest
    /// epoch before it. This blocks on the disk, and stops early if the leader changes.
    pub(crate) fn truncate_to_leader(
        &self,
        leader_epoch: LeaderEpoch,
        position: FollowPosition,
        leader: EpochEnd,
        now_ms: i64,
    ) -> Result<i64, FollowerError> {
        let offset = self.with_follower_state(leader_epoch, |state| {
            let log = Self::follower_log(state, leader_epoch).ok_or(FollowerError::Cancelled)?;
            let own = log.end_offset_for_epoch(leader.leader_epoch);
            let offset = match own {
                Some(own) if own.leader_epoch == leader.leader_epoch => {
                    own.end_offset.min(leader.end_offset)
                }
                Some(own) => own.end_offset,
                None => leader.end_offset,
            };
            Ok(offset.min(position.fetch_offset))
        })?;
        let mut log = FollowerLog { partition: self, leader_epoch, position, leader_start: None };
        log.truncate(|steps| steps.truncate_as_follower(offset, now_ms))?;
        Ok(position.fetch_offset - log.position.fetch_offset)
    }

    /// Handles an out-of-range fetch by moving the log end offset into the leader's offset range.
    /// This blocks on the disk, and stops early if the leader changes.
    pub(crate) fn handle_out_of_range(
        &self,
        leader_epoch: LeaderEpoch,
        position: FollowPosition,
        leader_start: i64,
        leader_end: i64,
        now_ms: i64,
    ) -> Result<(), FollowerError> {
        let end = position.fetch_offset;
        let mut log = FollowerLog {
            partition: self,
            leader_epoch,
            position,
            leader_start: Some(leader_start),
        };
        // An empty log gets its marker even if it needs no truncation.
        log.with_log(|_| ());
        log.truncate(|steps| {
            if end < leader_start {
                steps.skip_to(leader_start, now_ms)
            } else if end > leader_end {
                steps.truncate_as_follower(leader_end, now_ms)
            } else {
                Ok(())
            }
        })
    }

    /// Empties the log without changing its end offset. This blocks on the disk, and does nothing
    /// if the leader has changed.
    pub(crate) fn restart_at_end(
        &self,
        leader_epoch: LeaderEpoch,
        position: FollowPosition,
        now_ms: i64,
    ) -> Result<(), FollowerError> {
        let mut log = FollowerLog { partition: self, leader_epoch, position, leader_start: None };
        log.truncate(|steps| steps.truncate_fully_and_start_at(position.fetch_offset, now_ms))
    }

    /// Returns the log end offset if the records before it do not satisfy `ottla.durability` yet.
    pub(crate) fn unsynced_end(&self) -> Option<i64> {
        let summary = self.current_summary();
        let end = summary.offsets.ok()?.log_end;
        (summary.durable_end? < end).then_some(end)
    }

    /// Waits until the records satisfy `ottla.durability`, because the next fetch acknowledges
    /// them.
    pub(crate) async fn synced(&self) {
        while let Some(end) = self.unsynced_end() {
            let waiter = Waiter::for_commit();
            let _registration = self.waiters.register(&waiter, WakeCondition::Committed(end));
            // Check again, because a sync before the registration would not wake this waiter.
            if self.unsynced_end().is_some() {
                waiter.woken().await;
            }
        }
    }

    fn with_follower_state<Output>(
        &self,
        leader_epoch: LeaderEpoch,
        work: impl FnOnce(&mut PartitionState) -> Result<Output, LockedFollowerError>,
    ) -> Result<Output, FollowerError> {
        let mut state = self.state.lock_for_write();
        let outcome = work(&mut state);
        drop(state);
        outcome.map_err(|failure| match failure {
            LockedFollowerError::Follow(failure) => failure,
            LockedFollowerError::Storage(error) => {
                let topic = self.topic();
                let partition = self.index();
                tracing::debug!(%topic, partition, leader_epoch = leader_epoch.0, %error, "cannot follow the leader");
                self.on_failure(&error);
                if error.is_disk_full() { FollowerError::DiskFull } else { FollowerError::Storage }
            }
        })
    }
}

/// Gives a truncation access to a follower's log until its leader changes, or until something else
/// changes the end of the log.
struct FollowerLog<'a> {
    partition: &'a Partition,
    leader_epoch: LeaderEpoch,
    /// The end of the log after the previous step.
    position: FollowPosition,
    /// The leader's log start offset, if known.
    leader_start: Option<i64>,
}

impl FollowerLog<'_> {
    fn truncate(
        &mut self,
        work: impl FnOnce(&mut LogSteps<'_, Self>) -> ottla_log::Result<()>,
    ) -> Result<(), FollowerError> {
        let outcome = work(&mut LogSteps::new(self));
        if matches!(outcome, Err(ottla_log::Error::Stopped { .. })) {
            let topic = self.partition.topic();
            let partition = self.partition.index();
            tracing::info!(%topic, partition, "truncation stopped because the leader or the log has changed");
        }
        // Produce requests from when this broker was the leader may be waiting for the truncated
        // records.
        self.partition.waiters.changed();
        self.partition.with_follower_state(self.leader_epoch, |state| {
            unless_stopped(outcome)?;
            Partition::follower_log(state, self.leader_epoch).ok_or(FollowerError::Cancelled)?;
            Ok(())
        })
    }
}

impl LogLock for FollowerLog<'_> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.partition.state.lock();
        let log = Partition::follower_log(&mut state, self.leader_epoch)?;
        if !self.position.is_end_of(log) {
            return None;
        }
        let outcome = step(log);
        self.position.fetch_offset = log.log_end_offset();
        self.position.last_fetched_epoch = log.latest_epoch().unwrap_or(LeaderEpoch::NONE);
        if let Some(leader_start) = self.leader_start {
            self.partition.mark_if_emptied(&mut state, leader_start);
        }
        Some(outcome)
    }

    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.partition.with_log(step)
    }
}

/// A failure that occurs while the partition's lock is held.
enum LockedFollowerError {
    Follow(FollowerError),
    Storage(ottla_log::Error),
}

impl From<FollowerError> for LockedFollowerError {
    fn from(failure: FollowerError) -> Self {
        Self::Follow(failure)
    }
}

impl From<ottla_log::Error> for LockedFollowerError {
    fn from(error: ottla_log::Error) -> Self {
        Self::Storage(error)
    }
}

impl From<AppendError> for LockedFollowerError {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Storage(error) => Self::Storage(error),
            AppendError::Rejected(rejection) => {
                Self::Follow(FollowerError::Rejected(rejection.message))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::NodeId;
    use ottla_log::Isolation;
    use ottla_metadata::config::BrokerValues;
    use ottla_wire::ErrorCode;
    use ottla_wire::records::{BatchBuilder, BatchOptions};

    use super::*;
    use crate::fixture::{BROKER, Fixture, START_MS, append, batch, batch_with, config};

    /// A single-record batch, as sent by the leader in `epoch`.
    fn replicated(epoch: i32, offset: i64) -> Bytes {
        let options = BatchOptions {
            base_offset: offset,
            partition_leader_epoch: epoch,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(START_MS, None, Some(b"x"), &[]).expect("a small record");
        builder.build().expect("a small batch").freeze()
    }

    fn fetched(fetch_offset: i64, records: Bytes, high_watermark: i64) -> FetchedRecords {
        FetchedRecords { fetch_offset, records, high_watermark, log_start_offset: 0 }
    }

    /// Returns the position of the next fetch, without requesting a checkpoint.
    fn position_of(partition: &Partition) -> FollowPosition {
        let position = partition.with_log(|log| FollowPosition {
            fetch_offset: log.log_end_offset(),
            log_start_offset: 0,
            last_fetched_epoch: log.latest_epoch().unwrap_or(LeaderEpoch::NONE),
        });
        position.expect("the log is open")
    }

    /// A partition led by broker 2 in epoch 1, with two batches from epoch 0 and one from epoch 1.
    fn follower(fixture: &mut Fixture) -> Arc<Partition> {
        let id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let partition = fixture.partition("a", 0);
        for value in ["1", "2"] {
            partition.append(batch(&[value]), append(1)).expect("the replica should be the leader");
        }
        fixture.move_leadership(id, 2);
        partition
            .append_fetched(LeaderEpoch(1), fetched(2, replicated(1, 2), 1), START_MS)
            .expect("the replica should be a follower");
        partition
    }

    #[tokio::test]
    async fn records_above_the_high_watermark_are_kept() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let position = FollowPosition {
            fetch_offset: 3,
            log_start_offset: 0,
            last_fetched_epoch: LeaderEpoch(1),
        };
        assert_eq!(partition.follow_position(LeaderEpoch(1)), Some(position));
        assert_eq!(
            partition.readable_end(Isolation::HighWatermark),
            Ok(1),
            "expected the leader's high watermark"
        );
        partition
            .append_fetched(LeaderEpoch(1), fetched(3, Bytes::new(), 9), START_MS)
            .expect("the replica should be a follower");
        assert_eq!(
            partition.readable_end(Isolation::HighWatermark),
            Ok(3),
            "should be capped at the local log end offset"
        );
        assert_eq!(partition.follow_position(LeaderEpoch(0)), None);
        let late =
            partition.append_fetched(LeaderEpoch(0), fetched(3, replicated(0, 3), 1), START_MS);
        assert_eq!(
            late,
            Err(FollowerError::Cancelled),
            "a response from the previous leader should be rejected"
        );
        partition
            .append(batch(&["3"]), append(1))
            .expect_err("a follower should reject client appends");
    }

    #[tokio::test]
    async fn throttled_replica_rechecks_its_limit_soon() {
        let mut fixture = Fixture::new();
        let id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[2]);
        fixture.move_leadership(id, 2);
        fixture.apply([config("a", "follower.replication.throttled.replicas", Some("*"))]);
        let rate = ("follower.replication.throttled.rate".to_owned(), "1".to_owned());
        let values = BrokerValues::new(Arc::new([rate].into()), NodeId(BROKER), &fixture.image);
        fixture.partitions().configure(&values);
        let partition = fixture.partition("a", 0);
        partition
            .append_fetched(LeaderEpoch(1), fetched(0, replicated(1, 0), 0), START_MS)
            .expect("the replica should be a follower");
        assert_eq!(partition.follower_throttle_delay(), Some(THROTTLED_MAX));
    }

    /// The leader completes DeleteRecords based on this offset.
    #[tokio::test]
    async fn raised_log_start_is_reported_once_it_is_on_disk() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let raised = FetchedRecords { log_start_offset: 2, ..fetched(3, Bytes::new(), 3) };
        partition
            .append_fetched(LeaderEpoch(1), raised, START_MS)
            .expect("the replica should be a follower");
        assert_eq!(partition.log_offsets().expect("open").log_start, 2);
        let reported = || {
            partition
                .follow_position(LeaderEpoch(1))
                .expect("the replica should be a follower")
                .log_start_offset
        };
        assert_eq!(reported(), 0);
        fixture.partitions().log_start_raised().await;
        assert!(fixture.partitions().checkpoint_log_starts().is_empty());
        assert_eq!(reported(), 2);
    }

    #[tokio::test]
    async fn follower_on_a_full_disk_deletes_the_records_that_the_leader_has_deleted() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        fixture.fill_disk();
        for _ in 0..2 {
            let raised = FetchedRecords { log_start_offset: 2, ..fetched(3, replicated(1, 3), 4) };
            let outcome = partition.append_fetched(LeaderEpoch(1), raised, START_MS);
            assert_eq!(outcome, Err(FollowerError::DiskFull));
        }
        let offsets = partition.log_offsets().expect("open");
        assert_eq!((offsets.log_start, offsets.log_end), (2, 3));
        assert_eq!(partition.fetch_backoff(Duration::ZERO), DISK_FULL_BACKOFF);
    }

    async fn is_checkpoint_requested(fixture: &Fixture) -> bool {
        tokio::select! {
            biased;
            () = fixture.partitions().log_start_raised() => true,
            () = std::future::ready(()) => false,
        }
    }

    #[tokio::test]
    async fn log_start_inside_the_first_fetched_batch_requests_one_checkpoint() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        partition
            .handle_out_of_range(LeaderEpoch(1), position_of(&partition), 11, 13, START_MS)
            .expect("the replica should be a follower");
        let options =
            BatchOptions { base_offset: 10, partition_leader_epoch: 1, ..BatchOptions::default() };
        let around = fetched(11, batch_with(options, &["10", "11", "12"]), 13);
        let around = FetchedRecords { log_start_offset: 11, ..around };
        partition
            .append_fetched(LeaderEpoch(1), around, START_MS)
            .expect("the replica should be a follower");
        let reported = || {
            partition
                .follow_position(LeaderEpoch(1))
                .expect("the replica should be a follower")
                .log_start_offset
        };
        assert_eq!(reported(), 0);
        assert!(is_checkpoint_requested(&fixture).await);
        assert_eq!(reported(), 0);
        assert!(!is_checkpoint_requested(&fixture).await);
        fixture.partitions().checkpoint_log_starts();
        assert_eq!(reported(), 11);
    }

    #[tokio::test]
    async fn truncation_below_the_checkpointed_log_start_requests_a_checkpoint() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let raised = FetchedRecords { log_start_offset: 2, ..fetched(3, Bytes::new(), 3) };
        partition
            .append_fetched(LeaderEpoch(1), raised, START_MS)
            .expect("the replica should be a follower");
        fixture.partitions().checkpoint_log_starts();
        is_checkpoint_requested(&fixture).await;
        partition
            .handle_out_of_range(LeaderEpoch(1), position_of(&partition), 0, 0, START_MS)
            .expect("the replica should be a follower");
        assert_eq!(
            partition
                .follow_position(LeaderEpoch(1))
                .expect("the replica should be a follower")
                .log_start_offset,
            0
        );
        assert!(is_checkpoint_requested(&fixture).await);
    }

    #[tokio::test]
    async fn records_for_another_position_are_dropped() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let late = fetched(2, replicated(1, 3), 1);
        partition
            .append_fetched(LeaderEpoch(1), late, START_MS)
            .expect("the replica should be a follower");
        assert_eq!(partition.log_offsets().expect("open").log_end, 3);
    }

    /// A pending acknowledgment must not mistake a new leader's records for its own.
    #[tokio::test]
    async fn appends_of_a_lost_leadership_are_never_acknowledged() {
        let mut fixture = Fixture::new();
        let id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let partition = fixture.partition("a", 0);
        let appended = partition
            .append(batch(&["lost"]), append(-1))
            .expect("the replica should be the leader");
        assert_eq!(partition.is_acknowledged(&appended, -1), Ok(false));
        fixture.move_leadership(id, 2);
        let empty = EpochEnd { leader_epoch: LeaderEpoch(0), end_offset: 0 };
        partition
            .truncate_to_leader(LeaderEpoch(1), position_of(&partition), empty, START_MS)
            .expect("the replica should be a follower");
        partition
            .append_fetched(LeaderEpoch(1), fetched(0, replicated(1, 0), 1), START_MS)
            .expect("the replica should be a follower");
        fixture.move_leadership(id, BROKER);
        assert_eq!(partition.is_durable(1, 1), Ok(true), "there is a committed record");
        let rejected = Err(ErrorCode::NotLeaderOrFollower);
        assert_eq!(partition.is_acknowledged(&appended, -1), rejected);
        assert_eq!(
            partition.offsets_led_since(LeaderEpoch(0)).map(drop),
            Err(ErrorCode::NotLeaderOrFollower)
        );
        // Re-electing the same leader does not affect pending appends.
        let appended = partition
            .append(batch(&["kept"]), append(1))
            .expect("the replica should be the leader");
        fixture.move_leadership(id, BROKER);
        assert_eq!(partition.is_acknowledged(&appended, 1), Ok(true));
        assert!(partition.offsets_led_since(LeaderEpoch(2)).is_ok());
    }

    #[tokio::test]
    async fn log_is_truncated_where_the_epochs_diverge() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let end = || partition.log_offsets().expect("open").log_end;
        let diverging = |leader_epoch, end_offset| EpochEnd { leader_epoch, end_offset };
        partition
            .truncate_to_leader(
                LeaderEpoch(1),
                position_of(&partition),
                diverging(LeaderEpoch(1), 9),
                START_MS,
            )
            .expect("the replica should be a follower");
        assert_eq!(end(), 3, "the epoch ends later on the leader");
        partition
            .truncate_to_leader(
                LeaderEpoch(1),
                position_of(&partition),
                diverging(LeaderEpoch(0), 1),
                START_MS,
            )
            .expect("the replica should be a follower");
        assert_eq!(end(), 1, "the epoch ends earlier on the leader");
    }

    #[tokio::test]
    async fn response_to_an_outdated_position_truncates_nothing() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let current = position_of(&partition);
        for outdated in [
            FollowPosition { fetch_offset: 2, ..current },
            FollowPosition { last_fetched_epoch: LeaderEpoch(0), ..current },
        ] {
            let end = EpochEnd { leader_epoch: LeaderEpoch(0), end_offset: 1 };
            partition.truncate_to_leader(LeaderEpoch(1), outdated, end, START_MS).unwrap();
            partition.handle_out_of_range(LeaderEpoch(1), outdated, 0, 1, START_MS).unwrap();
            assert_eq!(position_of(&partition), current);
        }
    }

    #[tokio::test]
    async fn log_that_ends_at_the_leaders_start_takes_the_batch_around_it() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        let options =
            BatchOptions { base_offset: 2, partition_leader_epoch: 1, ..BatchOptions::default() };
        let around = fetched(3, batch_with(options, &["2", "3", "4"]), 5);
        let around = FetchedRecords { log_start_offset: 3, ..around };
        let rejected = partition.append_fetched(LeaderEpoch(1), around.clone(), START_MS);
        assert_eq!(rejected, Err(FollowerError::EndsInsideBatch));
        partition.restart_at_end(LeaderEpoch(1), position_of(&partition), START_MS).unwrap();
        partition
            .append_fetched(LeaderEpoch(1), around, START_MS)
            .expect("the replica should be a follower");
        let offsets = partition.log_offsets().expect("open");
        assert_eq!((offsets.log_start, offsets.log_end), (3, 5));
    }

    #[tokio::test]
    async fn log_outside_the_leaders_range_is_fully_truncated() {
        let mut fixture = Fixture::new();
        let partition = follower(&mut fixture);
        partition
            .handle_out_of_range(LeaderEpoch(1), position_of(&partition), 0, 2, START_MS)
            .expect("the replica should be a follower");
        assert_eq!(partition.log_offsets().expect("open").log_end, 2);
        partition
            .handle_out_of_range(LeaderEpoch(1), position_of(&partition), 50, 90, START_MS)
            .expect("the replica should be a follower");
        let offsets = partition.log_offsets().expect("open");
        assert_eq!((offsets.log_start, offsets.log_end, offsets.high_watermark), (50, 50, 50));
    }
}
