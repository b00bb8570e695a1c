//! Loads a share partition on its leader, from the persisted state or according to
//! `share.auto.offset.reset`.
//!
//! A power failure or an unclean leader election can truncate the log. New records then reuse
//! offsets that the persisted state marks as finished, and would never be delivered. If the state
//! extends beyond the truncation point, it is therefore reset to that point, or to its first
//! unfinished offset if that is lower.
//!
//! The log end offset is not enough to detect this, because the log may have grown again before the
//! state is loaded. The loader instead looks up the end offset of the leader epoch in which the
//! state was last loaded, since the state cannot refer to any later record.

use ottla_ids::LeaderEpoch;
use ottla_log::Isolation;
use ottla_metadata::config::{ShareGroupConfig, ShareOffsetReset};
use ottla_replicas::{OffsetQuery, timestamp};
use ottla_share_partition::{Limits, NO_START_OFFSET, SharePartition, StoredWindow};
use ottla_wire::ErrorCode;
use ottla_world::Clock;
use tokio::time::Instant;

use super::leader::{InitialState, ShareLeader};
use super::state_store::ReadState;
use super::task::SharePartitionTask;

/// The reason why a share partition was not loaded.
pub(super) enum LoadError {
    /// An error from the share coordinator.
    Coordinator(ErrorCode),
    /// An error from the partition, which is returned to members unchanged.
    Partition(ErrorCode),
}

/// State carried across attempts to load a share partition.
pub(super) struct Loader<'a> {
    task: &'a SharePartitionTask,
    /// The leader epoch in which the state was previously loaded. It is fetched only once, because
    /// reading the state overwrites it.
    last_leader_epoch: Option<LeaderEpoch>,
}

impl<'a> Loader<'a> {
    pub fn new(task: &'a SharePartitionTask) -> Self {
        Self { task, last_leader_epoch: None }
    }

    /// Reads the state and activates the share partition.
    pub async fn load(&mut self) -> Result<(), LoadError> {
        let SharePartitionTask { leader, groups, clock, .. } = self.task;
        let store = self.task.store();
        if leader.leader_epoch() > LeaderEpoch(0) && self.last_leader_epoch.is_none() {
            let epoch = store.last_leader_epoch().await.map_err(LoadError::Coordinator)?;
            self.last_leader_epoch = Some(epoch);
        }
        let ReadState { read_at, state_epoch, window } =
            store.read().await.map_err(LoadError::Coordinator)?;
        let initial_state = if window.start_offset == NO_START_OFFSET {
            let config =
                leader.config().ok_or(LoadError::Partition(ErrorCode::NotLeaderOrFollower))?;
            let offset = first_offset(leader, &config, clock.as_ref()).await;
            InitialState::At(offset.map_err(LoadError::Partition)?)
        } else {
            InitialState::Stored {
                window: self.rewind_to_log(state_epoch, window).await?,
                backoffs: groups.take_backoffs(leader),
                failover: self.failover().map_err(LoadError::Partition)?,
            }
        };
        if leader.leader_epoch() > LeaderEpoch(0) {
            groups.with_term(leader, |term| term.add_load(leader.group_id()));
        }
        leader.activate(state_epoch, read_at, initial_state);
        Ok(())
    }

    /// Rewinds the state if it refers to records that were truncated from the log.
    async fn rewind_to_log(
        &self,
        state_epoch: i32,
        stored: StoredWindow,
    ) -> Result<StoredWindow, LoadError> {
        let leader = &self.task.leader;
        let known_end = self.known_end(&stored).map_err(LoadError::Partition)?;
        let stored_end = stored.end();
        if stored_end <= known_end {
            return Ok(stored);
        }
        let unfinished = SharePartition::load(stored, Limits::default()).start_offset();
        let start_offset = unfinished.min(known_end);
        let initialized = self.task.store().initialize(state_epoch, start_offset).await;
        initialized.map_err(LoadError::Coordinator)?;
        tracing::warn!(
            group = %leader.group_id(), topic = %leader.partition().topic(), partition = leader.id().partition,
            "the share group had reached offset {stored_end}, but the log was truncated to \
             offset {known_end}: the group continues at offset {start_offset}"
        );
        Ok(StoredWindow { start_offset, batches: Vec::new() })
    }

    /// Returns the offset after the last record that the persisted state can refer to.
    fn known_end(&self, stored: &StoredWindow) -> Result<i64, ErrorCode> {
        let SharePartitionTask { leader, groups, .. } = self.task;
        let was_loaded =
            || groups.with_term(leader, |term| term.may_have_loaded(leader.group_id()));
        let last_epoch = match self.last_leader_epoch {
            Some(epoch) if epoch > LeaderEpoch(0) => epoch,
            // An offset reset in any later epoch also sets the epoch to 0. But only leaders write
            // state batches, and this leader has written none, so they are from an earlier epoch.
            Some(_) if !stored.batches.is_empty() && !was_loaded() => {
                LeaderEpoch(leader.leader_epoch().0 - 1)
            }
            _ => leader.leader_epoch(),
        };
        epoch_end(leader, last_epoch)
    }

    /// Returns the log end offset and the time at which this broker became leader, or `None` if it
    /// is the partition's first leader.
    fn failover(&self) -> Result<Option<(i64, Instant)>, ErrorCode> {
        let SharePartitionTask { leader, groups, .. } = self.task;
        if leader.leader_epoch() <= LeaderEpoch(0) {
            return Ok(None);
        }
        let end = epoch_end(leader, LeaderEpoch(leader.leader_epoch().0 - 1))?;
        Ok(Some((end, groups.with_term(leader, |term| term.since))))
    }
}

/// Returns the offset after the last record written in or before `leader_epoch`.
fn epoch_end(leader: &ShareLeader, leader_epoch: LeaderEpoch) -> Result<i64, ErrorCode> {
    match leader.partition().epoch_end(Some(leader.leader_epoch()), leader_epoch)? {
        Some(end) => Ok(end.end_offset),
        None => Ok(leader.partition().log_offsets()?.log_end),
    }
}

/// Returns the start offset for a group that has never read the partition.
async fn first_offset(
    leader: &ShareLeader,
    config: &ShareGroupConfig,
    clock: &dyn Clock,
) -> Result<i64, ErrorCode> {
    let timestamp = match config.offset_reset {
        ShareOffsetReset::Latest => timestamp::LATEST,
        ShareOffsetReset::Earliest => timestamp::EARLIEST,
        ShareOffsetReset::Age(age) => {
            clock.now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))
        }
    };
    let query = |timestamp| OffsetQuery {
        timestamp,
        current_leader_epoch: Some(leader.leader_epoch()),
        isolation: Some(Isolation::HighWatermark),
        only_from_leader: true,
    };
    let found = match leader.partition().offset_in_any_tier(&query(timestamp), None).await {
        // No record is recent enough.
        Ok(None) => leader.partition().offset_for(&query(timestamp::LATEST))?,
        // Use an error that members retry.
        Err(ErrorCode::RequestTimedOut) => return Err(ErrorCode::KafkaStorageError),
        found => found?,
    };
    found.map(|found| found.offset).ok_or(ErrorCode::UnknownServerError)
}
