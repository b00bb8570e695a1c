//! Offset lookups by timestamp and leader epoch, and DeleteRecords.

use ottla_ids::LeaderEpoch;
use ottla_log::{
    ActiveProducer, AppendError, EpochEnd, Isolation, Log, TimestampOffset, TimestampTarget,
};
use ottla_wire::ErrorCode;

use super::Partition;

/// Special ListOffsets timestamps.
pub mod timestamp {
    /// The end of the readable records.
    pub const LATEST: i64 = -1;
    /// The start of the log.
    pub const EARLIEST: i64 = -2;
    /// The record with the largest timestamp (KIP-734).
    pub const MAX: i64 = -3;
    /// The start of the local log (KIP-405).
    pub const EARLIEST_LOCAL: i64 = -4;
    /// The end of the records in remote storage (KIP-1005).
    pub const LATEST_TIERED: i64 = -5;
    /// The first offset that has not been copied to remote storage (KIP-1023).
    pub const EARLIEST_PENDING_UPLOAD: i64 = -6;
}

/// An offset lookup by timestamp.
#[derive(Clone, Copy, Debug)]
pub struct OffsetQuery {
    /// A timestamp, or one of the [`timestamp`] constants.
    pub timestamp: i64,
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The client's isolation level, or `None` for followers and debugging clients.
    pub isolation: Option<Isolation>,
    pub only_from_leader: bool,
}

/// The outcome of DeleteRecords.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeleteRecordsOutcome {
    pub requested: i64,
    pub low_watermark: i64,
}

impl Partition {
    /// Looks up an offset by timestamp in the local log. Returns `None` if all records are older.
    /// A search by timestamp reads the disk without the lock.
    ///
    /// # Errors
    /// - Epoch and leadership errors, or `KAFKA_STORAGE_ERROR`.
    /// - `OFFSET_NOT_AVAILABLE` if a new leader does not know yet which records are committed or
    ///   tiered.
    /// - `INVALID_RECORD` if a record exceeds `max.decompressed.message.bytes`.
    pub fn offset_for(&self, query: &OffsetQuery) -> Result<Option<TimestampOffset>, ErrorCode> {
        let target = match query.timestamp {
            timestamp::MAX => TimestampTarget::Max,
            timestamp => TimestampTarget::AtLeast(timestamp),
        };
        let mut completed = None;
        loop {
            let mut prepared = None;
            let found = self.handle_fetch(query, |log| match completed.take() {
                Some((search, outcome)) if log.finish_search(&search) => outcome,
                _ => {
                    prepared = Some(log.prepare_search(target));
                    Ok(None)
                }
            });
            let Some(mut search) = prepared else { return found };
            let outcome = search.run();
            completed = Some((search, outcome));
        }
    }

    /// Resolves a query, calling `search` if it requires a search by timestamp.
    pub(super) fn handle_fetch(
        &self,
        query: &OffsetQuery,
        search: impl FnOnce(&Log) -> ottla_log::Result<Option<TimestampOffset>>,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let state = self.state.lock();
        let broker_id = self.identity.broker_id;
        let log =
            state.readable_log(query.current_leader_epoch, query.only_from_leader, broker_id)?;
        let offsets = log.offsets();
        let readable_end = match query.isolation {
            Some(Isolation::TransactionCommitted) => offsets.last_stable,
            Some(Isolation::HighWatermark) => offsets.high_watermark,
            Some(Isolation::LogEnd) | None => offsets.log_end,
        };
        let is_lagging =
            query.isolation.is_some() && state.leadership.is_lagging(offsets.high_watermark);
        let at =
            |offset, leader_epoch| Some(TimestampOffset { timestamp: -1, offset, leader_epoch });
        let in_log = |offset| at(offset, log.epoch_for_offset(offset).unwrap_or(LeaderEpoch::NONE));
        let highest_remote = || log.highest_remote_offset().ok_or(ErrorCode::OffsetNotAvailable);
        let found = match query.timestamp {
            timestamp::LATEST if is_lagging => return Err(ErrorCode::OffsetNotAvailable),
            timestamp::LATEST => return Ok(at(readable_end, state.end_epoch(log))),
            timestamp::EARLIEST => {
                return Ok(at(
                    offsets.log_start,
                    log.earliest_epoch().unwrap_or(LeaderEpoch::NONE),
                ));
            }
            timestamp::EARLIEST_LOCAL => return Ok(in_log(log.local_log_start_offset())),
            timestamp::LATEST_TIERED | timestamp::EARLIEST_PENDING_UPLOAD
                if log.tiering().is_none() =>
            {
                Ok(at(-1, LeaderEpoch::NONE))
            }
            timestamp::LATEST_TIERED => Ok(in_log(highest_remote()?)),
            timestamp::EARLIEST_PENDING_UPLOAD => {
                Ok(in_log((highest_remote()? + 1).max(offsets.log_start)))
            }
            _ => search(log),
        };
        let found = found.map_err(|error| {
            if matches!(error, ottla_log::Error::CacheMiss) {
                return ErrorCode::KafkaStorageError;
            }
            if matches!(error, ottla_log::Error::RecordTooLarge { .. }) {
                tracing::warn!(%error, "cannot look up an offset");
                return ErrorCode::InvalidRecord;
            }
            tracing::error!(%error, "cannot look up an offset");
            self.report(&error);
            ErrorCode::KafkaStorageError
        })?;
        match found {
            Some(found) if found.offset >= readable_end && is_lagging => {
                Err(ErrorCode::OffsetNotAvailable)
            }
            Some(found) if found.offset >= readable_end => Ok(None),
            None if is_lagging => Err(ErrorCode::OffsetNotAvailable),
            found => Ok(found),
        }
    }

    /// Returns the end offset of a leader epoch, or `None` if the epoch is unknown.
    ///
    /// # Errors
    /// Returns an epoch or leadership error, or `KAFKA_STORAGE_ERROR`.
    pub fn epoch_end(
        &self,
        current_leader_epoch: Option<LeaderEpoch>,
        leader_epoch: LeaderEpoch,
    ) -> Result<Option<EpochEnd>, ErrorCode> {
        let state = self.state.lock();
        let log = state.readable_log(current_leader_epoch, true, self.identity.broker_id)?;
        Ok(state.epoch_end(log, leader_epoch))
    }

    /// Advances the log start offset to `offset`, where -1 means the high watermark.
    ///
    /// # Errors
    /// Returns `POLICY_VIOLATION` if the cleanup policy is only `compact` or the topic is mirrored.
    /// Can also return `OFFSET_OUT_OF_RANGE`, a leadership error or `KAFKA_STORAGE_ERROR`.
    pub fn delete_records(&self, offset: i64) -> Result<DeleteRecordsOutcome, ErrorCode> {
        let mut state = self.state.lock();
        // DeleteRecords is allowed if the cleanup policy is empty (KIP-1161).
        let policy = state.settings.log.cleanup_policy;
        let writable = state.check_writable();
        let log = state.leader_log_to_delete(self.identity.broker_id)?;
        writable?;
        if policy.compact && !policy.delete {
            return Err(ErrorCode::PolicyViolation);
        }
        let requested = if offset == -1 { log.high_watermark() } else { offset };
        if requested < 0 || requested > log.high_watermark() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        match log.increment_log_start_offset(requested) {
            Ok(false) => {}
            Ok(true) => self.wake_follower_fetches(&state),
            Err(AppendError::Rejected(error)) => return Err(error.code),
            Err(AppendError::Storage(error)) => {
                drop(state);
                self.on_failure(&error);
                return Err(ErrorCode::KafkaStorageError);
            }
        }
        self.mark_if_emptied_as_leader(&mut state);
        state.stored.request_upload(0);
        let low_watermark = self.smallest_log_start(&state);
        drop(state);
        self.waiters.deleted(low_watermark);
        Ok(DeleteRecordsOutcome { requested, low_watermark })
    }

    /// Returns the smallest log start offset among the replicas that are alive or eligible to lead,
    /// or -1 if any of them has not fetched from this leader or the lock is stuck.
    ///
    /// # Errors
    /// Returns a leadership error or `KAFKA_STORAGE_ERROR`.
    pub fn low_watermark(&self) -> Result<i64, ErrorCode> {
        if self.is_replaced() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let Some(mut state) = self.state.lock_unless_stuck() else { return Ok(-1) };
        state.leader_log_to_delete(self.identity.broker_id)?;
        Ok(self.smallest_log_start(&state))
    }

    /// Returns the producers that have state in the log.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` after deletion or during a failover, or
    /// `KAFKA_STORAGE_ERROR`.
    pub fn active_producers(&self) -> Result<Vec<ActiveProducer>, ErrorCode> {
        let state = self.state.lock();
        Ok(state.readable_log(None, false, self.identity.broker_id)?.active_producers())
    }
}
