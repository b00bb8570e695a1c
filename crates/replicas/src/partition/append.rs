//! Appends records as the leader.
//!
//! This is the first stage of a produce request. When [`Partition::append`] returns, the order of
//! the records is fixed, but they are not yet durable. [`Partition::is_durable`] reports when they
//! are. Depending on the settings, that requires replication (`acks=all`), a disk sync
//! (`ottla.durability` or `flush.messages`), or an upload to object storage (diskless
//! partitions).
//!
//! Each batch is written to its segment before it is acknowledged (ADR 13). If the log syncs, the
//! high watermark waits for the log directory's WAL or a flush, and so does everything that waits
//! for a commit.

use std::ops::DerefMut;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{
    AppendError, AppendInfo, AppendOrigin, AppendRejection, DurablePosition, LeaderAppendOptions,
    Log, Offsets, RecordError, Verification, VerificationGuard, VerificationRequest,
};
use ottla_wire::ErrorCode;

use super::Partition;
use super::durability::is_flushed;
use super::predecessor::Predecessor;
use super::state::PartitionState;
use crate::cluster::Cluster;
use crate::waiters::ENOUGH;

/// Options for an append.
#[derive(Clone, Copy, Debug)]
pub struct AppendOptions {
    pub origin: AppendOrigin,
    /// The producer's `acks`. -1 enforces `min.insync.replicas`.
    pub required_acks: i16,
    pub now_ms: i64,
    /// The `transaction.version` of the coordinator that writes a marker; 0 otherwise.
    pub transaction_version: i16,
    /// For a transaction's first batch, proof that the transaction coordinator knows about it.
    pub verification: Verification,
    pub predecessor: Predecessor,
}

/// Why an append failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionAppendError {
    pub code: ErrorCode,
    pub message: String,
    /// True if the response includes the message. As in Kafka, few errors do.
    pub includes_message: bool,
    pub record_errors: Vec<RecordError>,
    /// The log start offset, or -1 if unknown.
    pub log_start_offset: i64,
}

impl PartitionAppendError {
    /// Creates a failure with the error code's default message.
    #[must_use]
    pub fn from_code(code: ErrorCode) -> Self {
        let message = code.message().to_owned();
        Self {
            code,
            message,
            includes_message: false,
            record_errors: Vec::new(),
            log_start_offset: -1,
        }
    }

    fn from_rejection(error: AppendRejection, log: &Log) -> Self {
        let AppendRejection { code, message, record_errors } = error;
        let includes_message = !record_errors.is_empty();
        Self {
            code,
            message,
            includes_message,
            record_errors,
            log_start_offset: log.log_start_offset(),
        }
    }
}

impl Partition {
    /// Appends records as the leader.
    ///
    /// # Errors
    /// Returns the error for the producer if the records are invalid or the partition cannot accept
    /// them.
    pub fn append(
        self: &Arc<Self>,
        records: Bytes,
        append: AppendOptions,
    ) -> Result<AppendInfo, PartitionAppendError> {
        self.append_in(None, records, append, None)
    }

    /// Like [`Partition::append`], with an additional check of the batch. The check runs without
    /// the partition's lock, and only if the batch is well-formed and within the topic's limits.
    ///
    /// # Errors
    /// Additionally returns the check's rejection, unless the batch is a retry of one that is
    /// already in the log.
    pub fn append_checked(
        self: &Arc<Self>,
        records: Bytes,
        append: AppendOptions,
        check: &mut dyn FnMut() -> Result<(), AppendRejection>,
    ) -> Result<AppendInfo, PartitionAppendError> {
        self.append_in(None, records, append, Some(check))
    }

    /// Like [`Partition::append`], but only if the partition is still in `leader_epoch`.
    ///
    /// # Errors
    /// Additionally returns `NOT_LEADER_OR_FOLLOWER` in a later epoch, even if this broker is the
    /// leader again.
    pub fn append_in_epoch(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        records: Bytes,
        append: AppendOptions,
    ) -> Result<AppendInfo, PartitionAppendError> {
        self.append_in(Some(leader_epoch), records, append, None)
    }

    fn append_in(
        self: &Arc<Self>,
        leader_epoch: Option<LeaderEpoch>,
        records: Bytes,
        append: AppendOptions,
        check: Option<&mut dyn FnMut() -> Result<(), AppendRejection>>,
    ) -> Result<AppendInfo, PartitionAppendError> {
        let broker_id = self.identity.broker_id;
        let validated = self.policy.load().validate(records, append.origin, append.now_ms);
        let rejection = check.filter(|_| validated.is_ok()).and_then(|check| check().err());
        // A coordinator keeps its partition until the leader epoch ends.
        if (append.origin == AppendOrigin::Client && self.is_stalled())
            || self.unapplied_leader().is_some()
        {
            return Err(PartitionAppendError::from_code(ErrorCode::NotLeaderOrFollower));
        }
        let mut state = self.state.lock_for_write();
        let options = |leader_epoch| LeaderAppendOptions {
            leader_epoch,
            now_ms: append.now_ms,
            transaction_version: append.transaction_version,
            verification: append.verification,
        };
        if let (Ok(batches), Some(log)) = (&validated, &state.log)
            && log.needs_read_back(batches, options(state.leadership.leader_epoch()))
            && state.leadership.is_leader(broker_id)
        {
            drop(state);
            ottla_world::worker::block_in_place(|| self.read_back_producers());
            state = self.state.lock_for_write();
        }
        // Leadership and ISR errors take precedence over validation errors.
        state.leader_log(broker_id).map_err(PartitionAppendError::from_code)?;
        if leader_epoch.is_some_and(|epoch| epoch != state.leadership.leader_epoch()) {
            return Err(PartitionAppendError::from_code(ErrorCode::NotLeaderOrFollower));
        }
        state.check_writable().map_err(|code| self.read_only_error(code))?;
        // Coordinators wait for the high watermark, so they cannot acknowledge anything either.
        if append.origin == AppendOrigin::Client && state.has_stood_down(&self.cluster) {
            return Err(PartitionAppendError::from_code(ErrorCode::NotLeaderOrFollower));
        }
        let enough_replicas = state.isr_len() >= state.min_isr();
        // Object storage acts as a diskless partition's replica. Markers are still accepted so that
        // transactions can complete.
        let is_journal_backlog_full =
            state.stored.is_full() && append.origin == AppendOrigin::Client;
        if append.required_acks == -1 && !enough_replicas || is_journal_backlog_full {
            return Err(PartitionAppendError::from_code(ErrorCode::NotEnoughReplicas));
        }
        let options = options(state.leadership.leader_epoch());
        let is_required = state.requires_known_producer(append.predecessor, &self.cluster);
        let validated = validated.map(|batches| batches.require_known_producer(is_required));
        let log = state.leader_log(broker_id).map_err(PartitionAppendError::from_code)?;
        let batches =
            validated.map_err(|error| PartitionAppendError::from_rejection(error, log))?;
        let outcome = match rejection {
            None => log.append_as_leader(batches, options),
            Some(rejection) => log.reject_unless_duplicate(&batches, options, rejection),
        };
        self.complete_append(state, outcome)
    }

    /// Advances the high watermark after an append, releases the lock, and wakes the waiters.
    pub(super) fn complete_append(
        self: &Arc<Self>,
        mut state: impl DerefMut<Target = PartitionState>,
        outcome: Result<AppendInfo, AppendError>,
    ) -> Result<AppendInfo, PartitionAppendError> {
        let log = state.log.as_ref().expect("the caller has held the lock since its append");
        let appended = match outcome {
            Ok(appended) => appended,
            Err(AppendError::Rejected(error)) => {
                return Err(PartitionAppendError::from_rejection(error, log));
            }
            Err(AppendError::Storage(error)) => {
                let is_offline = log.is_offline();
                drop(state);
                // A full disk blocks only appends. Reads continue, so no waiters need to be woken.
                if is_offline {
                    self.on_failure(&error);
                }
                return Err(PartitionAppendError::from_code(ErrorCode::KafkaStorageError));
            }
        };
        let has_padding = log.has_padding();
        if !appended.duplicate {
            state.stored.request_upload(appended.bytes);
        }
        let is_flush_due = state.is_flush_due();
        let progress = state.advance(&self.cluster);
        let is_replicated = state.leadership.is_replicated();
        drop(state);
        self.counters.appended(&appended);
        if is_flush_due {
            self.request_flush();
        }
        if has_padding {
            self.request_trim();
        }
        if is_replicated {
            self.waiters.appended(i64::try_from(appended.bytes).unwrap_or(ENOUGH));
        }
        match progress {
            Ok(progress) => self.wake_waiters(progress, appended.bytes),
            Err(error) => {
                self.on_failure(&error);
                return Err(PartitionAppendError::from_code(ErrorCode::KafkaStorageError));
            }
        }
        Ok(appended)
    }

    /// Checks whether a batch would be accepted, without appending it.
    ///
    /// # Errors
    /// Returns the error that [`Partition::append`] would return.
    pub fn would_append(
        &self,
        records: Bytes,
        append: AppendOptions,
    ) -> Result<(), PartitionAppendError> {
        let validated = self.policy.load().validate(records, append.origin, append.now_ms);
        let mut state = self.state.lock();
        let options = LeaderAppendOptions {
            leader_epoch: state.leadership.leader_epoch(),
            now_ms: append.now_ms,
            transaction_version: append.transaction_version,
            verification: append.verification,
        };
        let log =
            state.leader_log(self.identity.broker_id).map_err(PartitionAppendError::from_code)?;
        let batches =
            validated.map_err(|error| PartitionAppendError::from_rejection(error, log))?;
        match log.would_append(&batches, options) {
            Ok(()) => Ok(()),
            Err(AppendError::Rejected(error)) => {
                Err(PartitionAppendError::from_rejection(error, log))
            }
            Err(AppendError::Storage(_)) => {
                Err(PartitionAppendError::from_code(ErrorCode::KafkaStorageError))
            }
        }
    }

    /// Returns a verification guard for a producer that may be about to begin a transaction, or
    /// `None` if its transaction is already open.
    ///
    /// # Errors
    /// Returns a leadership error or `KAFKA_STORAGE_ERROR`.
    pub fn verify(
        &self,
        request: VerificationRequest,
        now_ms: i64,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        let mut state = self.state.lock_for_write();
        Ok(state.leader_log(self.identity.broker_id)?.verify(request, now_ms))
    }

    /// Returns true if everything below `offset` can be acknowledged. The records must be on all
    /// in-sync replicas if `required_acks` is -1, on disk if `ottla.durability` or `flush.messages`
    /// requires it, and in object storage if the partition is diskless.
    ///
    /// # Errors
    /// Returns `NOT_ENOUGH_REPLICAS_AFTER_APPEND`, or the error for lost leadership, deletion or a
    /// disk failure.
    pub fn is_durable(&self, offset: i64, required_acks: i16) -> Result<bool, ErrorCode> {
        self.state.lock().is_durable(self.identity.broker_id, offset, required_acks)
    }

    /// Returns true if an append can be acknowledged; see [`Partition::is_durable`].
    ///
    /// # Errors
    /// Additionally returns `NOT_LEADER_OR_FOLLOWER` if leadership has changed since the append,
    /// unless the records were committed anyway.
    pub fn is_acknowledged(
        &self,
        appended: &AppendInfo,
        required_acks: i16,
    ) -> Result<bool, ErrorCode> {
        // The disk may have held the append up until another broker took over.
        if self.is_replaced() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let Some(mut state) = self.state.lock_unless_stuck() else {
            self.state.announce_writer();
            return Ok(false);
        };
        if !state.leadership.has_led_since(appended.leader_epoch) {
            return match state.is_committed(appended) {
                Some(true) => Ok(true),
                Some(false) | None => Err(ErrorCode::NotLeaderOrFollower),
            };
        }
        state.is_durable(self.identity.broker_id, appended.last_offset + 1, required_acks)
    }

    /// Returns true if the producer should wait for the next leader, which, as far as is known, has
    /// the appended records and may still commit them.
    ///
    /// An idempotent producer must retry at once instead. It keeps sending later batches to the
    /// next leader, which recognizes a retry only among the producer's last five batches.
    pub fn awaits_next_leader(&self, appended: &AppendInfo) -> bool {
        if self.is_stalled() {
            return false;
        }
        if self.is_replaced() {
            return !appended.is_idempotent;
        }
        let Some(state) = self.state.lock_unless_stuck() else { return false };
        !appended.is_idempotent
            && state.leadership.follows(self.identity.broker_id)
            && state.is_committed(appended).is_none()
    }

    /// Returns the log's offsets if this broker has been the leader continuously since
    /// `leader_epoch`.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` or `KAFKA_STORAGE_ERROR`.
    pub fn offsets_led_since(&self, leader_epoch: LeaderEpoch) -> Result<Offsets, ErrorCode> {
        let state = self.state.lock();
        let offsets = state.log()?.offsets();
        if state.leadership.has_led_since(leader_epoch) {
            Ok(offsets)
        } else {
            Err(ErrorCode::NotLeaderOrFollower)
        }
    }

    /// Returns true if the backlog for the disk or object storage is so large that producers must
    /// wait before sending more.
    pub fn is_backlogged(&self) -> bool {
        let Some(state) = self.state.lock_unless_stuck() else { return true };
        state.log.as_ref().is_some_and(Log::is_backlogged) || state.stored.is_backlogged()
    }

    /// Notes that the WAL has committed appended records.
    pub(crate) fn on_wal_commit(&self, committed: DurablePosition) {
        let _ = self.with_log(|log| log.on_wal_commit(committed));
        self.on_durable_end_moved(committed.bytes);
    }

    /// Advances the high watermark after at most `bytes` more bytes have become durable.
    pub(super) fn on_durable_end_moved(&self, bytes: u64) {
        let progress = self.state.lock().advance(&self.cluster);
        match progress {
            Ok(progress) => self.wake_waiters(progress, bytes),
            Err(error) => self.on_failure(&error),
        }
    }

    /// Wakes waiters after `bytes` bytes of records were appended or became durable.
    fn wake_waiters(&self, progress: AppendProgress, bytes: u64) {
        let AppendProgress { high_watermark, durable_end, stable_moved } = progress;
        if high_watermark.is_some() {
            let bytes = i64::try_from(bytes).unwrap_or(ENOUGH);
            // The end of a transaction makes all records that it held back readable at once.
            self.waiters.readable(if stable_moved { ENOUGH } else { bytes });
        }
        if let Some(end) = high_watermark.max(durable_end) {
            self.waiters.committed(end);
        }
    }
}

/// A partition's progress after an append or a flush.
struct AppendProgress {
    /// The high watermark, if it moved.
    high_watermark: Option<i64>,
    /// The end offset of the records on disk, if acknowledgments wait for the disk.
    durable_end: Option<i64>,
    /// True if the gap between the last stable offset and the high watermark has shrunk.
    stable_moved: bool,
}

impl PartitionState {
    /// Raises the high watermark as far as the in-sync replicas allow.
    fn advance(&mut self, cluster: &Cluster) -> Result<AppendProgress, ottla_log::Error> {
        let stable_before = self.stable_gap();
        let high_watermark = self.advance_high_watermark(cluster)?;
        Ok(AppendProgress {
            high_watermark,
            durable_end: self.log.as_ref().filter(|log| log.syncs()).map(Log::durable_end),
            stable_moved: stable_before > 0 && self.stable_gap() < stable_before,
        })
    }

    /// Returns whether an append is committed (`true`) or lost (`false`), regardless of the current
    /// leader, or `None` if that is undecided. This relies on an offset and a leader epoch
    /// identifying the same record on all replicas.
    fn is_committed(&self, appended: &AppendInfo) -> Option<bool> {
        let log = self.log.as_ref().filter(|log| !log.is_offline());
        let last = appended.last_offset;
        let is_present = |log: &&Log| {
            last < log.log_end_offset() && log.epoch_for_offset(last) == Some(appended.leader_epoch)
        };
        match log.filter(is_present) {
            Some(log) => (last < log.high_watermark()).then_some(true),
            None => Some(false),
        }
    }

    fn is_durable(
        &mut self,
        broker_id: NodeId,
        offset: i64,
        required_acks: i16,
    ) -> Result<bool, ErrorCode> {
        let log = self.leader_log(broker_id)?;
        let is_committed = required_acks != -1 || log.high_watermark() >= offset;
        let is_flushed = is_flushed(log, offset, required_acks);
        if required_acks == -1 && is_committed && self.maximal_isr_len() < self.min_isr() {
            return Err(ErrorCode::NotEnoughReplicasAfterAppend);
        }
        Ok(is_committed && is_flushed && self.stored.acknowledged_end() >= offset)
    }

    pub(super) fn is_flush_due(&self) -> bool {
        let flush_messages = self.settings.log.flush_messages;
        self.log.as_ref().is_some_and(|log| {
            // Flush closed segments promptly to keep crash recovery short.
            log.has_closed_unflushed()
                || log.waits_for_flush()
                || (flush_messages < i64::MAX
                    && log.log_end_offset() - log.recovery_point() >= flush_messages)
        })
    }

    /// Returns the number of offsets held back by open transactions.
    fn stable_gap(&self) -> i64 {
        self.log.as_ref().map_or(0, |log| log.high_watermark() - log.last_stable_offset())
    }
}
