//! The leader's side of a mirrored partition (`docs/adr/0014`).
//!
//! Until the mirror stops, the log has only the source's leader epochs, and a leader starts no epoch
//! in it. Every replica holds a prefix of the source's committed records, so replicas can differ only
//! in length. No batch is newer than the partition's own leader epoch. The first epoch of the stop is
//! therefore new to every replica, and ordinary replication takes over from there.
//!
//! A stop ends at an offset at which all replicas forget the source's producers. It is complete once
//! every replica that could be elected cleanly ends exactly there.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{AppendError, AppendInfo, EpochEnd, Log, LogSteps, producer_reset};
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{
    MirrorPartition, MirrorTopic, OpenTransaction, Phase, read_only_message,
};
use ottla_wire::records::{BatchMut, EndTransactionMarker};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::mirror_truncation::MirrorTruncation;
use super::state::PartitionState;
use super::steps::LogWhile;
use super::{Partition, PartitionAppendError};

/// A replica's view of a partition that is or was mirrored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MirrorRole {
    phase: Phase,
    /// See [`MirrorPartition::start_offset`].
    start_offset: i64,
    /// See [`MirrorPartition::producer_reset`].
    producer_reset: Option<i64>,
}

/// The result of writing the abort markers of a stop, if it needs any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorEnd {
    /// The offset after the last mirrored record.
    pub mirrored_end: i64,
    /// The offset after the abort markers.
    pub log_end: i64,
    pub aborted: Vec<OpenTransaction>,
}

impl MirrorRole {
    pub(crate) fn find(image: &MetadataImage, id: TopicIdPartition) -> Option<Box<Self>> {
        let MirrorPartition { phase, start_offset, producer_reset, .. } =
            MirrorPartition::find(image, id)?;
        Some(Box::new(Self { phase, start_offset: start_offset.unwrap_or(0), producer_reset }))
    }

    /// Returns the change that a log ending at `log_end` needs when a leader epoch begins.
    pub(super) fn truncation(&self, log_end: i64) -> Option<MirrorTruncation> {
        match self.phase {
            // Even if there are no such records, this drops a last epoch without records.
            Phase::Truncating { offset, .. } => Some(MirrorTruncation::To(offset.min(log_end))),
            Phase::Mirroring | Phase::Stopping { .. } if log_end < self.start_offset => {
                Some(MirrorTruncation::StartAt(self.start_offset))
            }
            _ => None,
        }
    }
}

impl PartitionState {
    fn mirror_phase(&self) -> Option<Phase> {
        self.leadership.assignment.mirror.as_ref().map(|role| role.phase)
    }

    /// Returns true while the log's leader epochs are those of a mirror's source.
    pub(super) fn follows_source(&self) -> bool {
        self.mirror_phase().is_some_and(Phase::follows_source)
    }

    /// Fails while only a mirror may change the log. The error during a stop is retriable.
    pub(super) fn check_writable(&self) -> Result<(), ErrorCode> {
        match self.mirror_phase() {
            None | Some(Phase::Stopped(_)) => Ok(()),
            Some(Phase::Stopping { .. }) => Err(ErrorCode::NotLeaderOrFollower),
            Some(_) => Err(ErrorCode::PolicyViolation),
        }
    }

    /// Returns the end of a leader epoch. A mirrored log responds as if the current leader epoch
    /// started at its end.
    pub(super) fn epoch_end(&self, log: &Log, epoch: LeaderEpoch) -> Option<EpochEnd> {
        log.end_offset_for_epoch(epoch).or_else(|| {
            (self.follows_source() && epoch.is_valid()).then(|| EpochEnd {
                leader_epoch: log.latest_epoch().unwrap_or(epoch),
                end_offset: log.log_end_offset(),
            })
        })
    }

    /// Returns the leader epoch that goes with the latest offset.
    pub(super) fn end_epoch(&self, log: &Log) -> LeaderEpoch {
        if self.follows_source() {
            log.latest_epoch().unwrap_or(LeaderEpoch::NONE)
        } else {
            self.leadership.leader_epoch()
        }
    }

    /// Tells the log where the current assignment resets the producers.
    pub(super) fn update_producer_reset(&mut self) {
        let offset =
            self.leadership.assignment.mirror.as_ref().and_then(|role| role.producer_reset);
        if let Some(log) = &mut self.log {
            log.set_producer_reset_offset(offset);
        }
    }

    /// Ends the mirrored records again if a power failure or an unclean election has left a new leader
    /// with another end than the stop's. This needs the control batch, which also takes any offsets up
    /// to the recorded reset, so that no local producer writes before it.
    pub(super) fn repair_mirror_end(&mut self, now_ms: i64) -> Result<(), ottla_log::Error> {
        let leader_epoch = self.leadership.leader_epoch();
        let (Some(Phase::Stopped(handover)), Some(log)) = (self.mirror_phase(), &mut self.log)
        else {
            return Ok(());
        };
        let log_end = log.log_end_offset();
        let last_epoch = log.epoch_for_offset(log_end - 1);
        let ends_with_mirrored = last_epoch.is_some_and(|epoch| epoch.0 < handover.epoch);
        let is_intact = match log.producer_reset_offset() {
            Some(reset) if log_end == reset => open_transactions(log).is_empty(),
            Some(reset) => log_end > reset && !ends_with_mirrored,
            None => !ends_with_mirrored && (last_epoch.is_some() || log_end > handover.offset),
        };
        if is_intact {
            return Ok(());
        }
        let mut batches = abort_markers(log, now_ms);
        let offset = log_end + batches.len() as i64;
        let lost = log.producer_reset_offset().map_or(0, |reset| reset - offset);
        batches.push(producer_reset(now_ms, i32::try_from(lost.max(1)).unwrap_or(i32::MAX)));
        match append_control_batches(log, leader_epoch, batches, now_ms) {
            Err(AppendError::Storage(error)) if !error.is_disk_full() => return Err(error),
            Err(error) => {
                tracing::error!(partition = %log.partition(), %error, "cannot reset the producers of a stopped mirror");
            }
            Ok(_) => {}
        }
        Ok(())
    }
}

impl Partition {
    /// Appends the source's batches unchanged, and adopts its log start offset. Batches from an epoch
    /// after `leader_epoch` are left out.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` in another epoch, `KAFKA_STORAGE_ERROR`, or why the batches
    /// are invalid.
    pub fn append_mirrored(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        records: Bytes,
        source_start: i64,
        now_ms: i64,
    ) -> Result<(), PartitionAppendError> {
        let mut state = self.state.lock_for_write();
        let (log, role) = self.mirrored_log(&mut state, leader_epoch)?;
        assert_eq!(role.phase, Phase::Mirroring, "a phase lasts for a whole leader epoch");
        let outcome = match log.increment_log_start_offset(source_start.min(log.high_watermark())) {
            Ok(_) if records.is_empty() => return Ok(()),
            Ok(_) => log.append_fetched(records, leader_epoch, now_ms),
            Err(error) => Err(error),
        };
        self.complete_append(state, outcome).map(drop)
    }

    /// Restarts the log at the recorded start of the source's log, if a full disk prevented that
    /// when the leader epoch began. This syncs files.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` in another epoch, or `KAFKA_STORAGE_ERROR`.
    pub fn skip_to_source_start(
        &self,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
    ) -> Result<(), PartitionAppendError> {
        let mut state = self.state.lock();
        let (log, role) = self.mirrored_log(&mut state, leader_epoch)?;
        if log.log_end_offset() >= role.start_offset {
            return Ok(());
        }
        drop(state);
        let is_due = |state: &PartitionState| {
            state.leadership.leader_epoch() == leader_epoch
                && state.log.as_ref().is_some_and(|log| log.log_end_offset() < role.start_offset)
        };
        let skipped = LogSteps::new(&mut LogWhile(self, is_due))
            .truncate_fully_and_start_at(role.start_offset, now_ms);
        self.waiters.changed();
        skipped.map_err(|error| {
            if matches!(error, ottla_log::Error::Stopped { .. }) {
                return PartitionAppendError::from_code(ErrorCode::NotLeaderOrFollower);
            }
            self.on_failure(&error);
            PartitionAppendError::from_code(ErrorCode::KafkaStorageError)
        })
    }

    /// Writes the abort markers of a stop whose first leader epoch is `stop_epoch`. Repeating this
    /// is harmless, because the partition accepts no other records until the stop is complete.
    ///
    /// # Errors
    /// The same as for [`Partition::skip_to_source_start`].
    pub fn end_mirror(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        stop_epoch: LeaderEpoch,
        now_ms: i64,
    ) -> Result<MirrorEnd, PartitionAppendError> {
        // A follower that has skipped ahead would never fetch records at lower offsets.
        self.skip_to_source_start(leader_epoch, now_ms)?;
        let mut state = self.state.lock();
        let (log, role) = self.mirrored_log(&mut state, leader_epoch)?;
        assert!(matches!(role.phase, Phase::Stopping { .. }), "a phase lasts for a whole epoch");
        let mirrored = log.end_offset_for_epoch(LeaderEpoch(stop_epoch.0 - 1));
        let mirrored_end = mirrored.map_or(log.log_end_offset(), |end| end.end_offset);
        let aborted = open_transactions(log);
        let mut log_end = log.log_end_offset();
        if aborted.is_empty() {
            drop(state);
        } else {
            let markers = abort_markers(log, now_ms);
            let outcome = append_control_batches(log, leader_epoch, markers, now_ms);
            log_end = self.complete_append(state, outcome)?.last_offset + 1;
        }
        self.request_flush();
        Ok(MirrorEnd { mirrored_end, log_end, aborted })
    }

    /// Returns true once the end of a stop is committed, and no eligible replica has further records
    /// from an earlier leader.
    ///
    /// # Errors
    /// The same as for [`Partition::skip_to_source_start`].
    pub fn has_committed_mirror_end(
        &self,
        leader_epoch: LeaderEpoch,
        end: &MirrorEnd,
    ) -> Result<bool, PartitionAppendError> {
        // A follower counts as having fetched only after it has truncated its log.
        let silent = self.silent_followers(leader_epoch)?;
        let mut state = self.state.lock();
        let (log, _) = self.mirrored_log(&mut state, leader_epoch)?;
        Ok(log.high_watermark() >= end.log_end
            && state.isr_len() >= state.min_isr()
            && !silent.into_iter().any(|id| state.leadership.is_in_sync(NodeId(id))))
    }

    /// Returns true if a mirror has to skip ahead of `offset`. Each replica does that by itself.
    pub(crate) fn skips_past(&self, offset: i64) -> bool {
        let state = self.state.lock();
        let role = state.leadership.assignment.mirror.as_ref();
        role.is_some_and(|role| {
            matches!(role.truncation(offset), Some(MirrorTruncation::StartAt(_)))
        })
    }

    /// Returns true if a transaction that began before `offset` is open.
    pub fn has_transaction_before(&self, offset: i64) -> bool {
        let open = self.with_log(|log| open_transactions(log)).unwrap_or_default();
        open.iter().any(|transaction| transaction.first_offset < offset)
    }

    /// Returns the followers that have not fetched in `leader_epoch`.
    ///
    /// # Errors
    /// The same as for [`Partition::skip_to_source_start`].
    pub fn silent_followers(
        &self,
        leader_epoch: LeaderEpoch,
    ) -> Result<Vec<i32>, PartitionAppendError> {
        let mut state = self.state.lock();
        self.mirrored_log(&mut state, leader_epoch)?;
        let leader = state.leadership.leader_state();
        let replicas = state.leadership.assignment.replicas.iter().copied();
        Ok(replicas
            .filter(|id| *id != self.identity.broker_id)
            .filter(|id| leader.and_then(|leader| leader.follower(*id)).is_none())
            .map(|id| id.0)
            .collect())
    }

    /// Returns the error for an append that [`PartitionState::check_writable`] has rejected.
    pub(super) fn read_only_error(&self, code: ErrorCode) -> PartitionAppendError {
        let mut error = PartitionAppendError::from_code(code);
        if let Some(mirror) = MirrorTopic::writer(&self.cluster.image(), self.topic()) {
            error.message = read_only_message(self.topic(), &mirror);
            error.includes_message = true;
        }
        error
    }

    fn mirrored_log<'a>(
        &self,
        state: &'a mut PartitionState,
        leader_epoch: LeaderEpoch,
    ) -> Result<(&'a mut Log, MirrorRole), PartitionAppendError> {
        let is_current = state.leadership.leader_epoch() == leader_epoch
            && state.leadership.leader_state().is_some();
        let role = state.leadership.assignment.mirror.as_deref().filter(|_| is_current).cloned();
        role.ok_or(ErrorCode::NotLeaderOrFollower)
            .and_then(|role| Ok((state.leader_log(self.identity.broker_id)?, role)))
            .map_err(PartitionAppendError::from_code)
    }
}

fn open_transactions(log: &Log) -> Vec<OpenTransaction> {
    let open = log.active_producers().into_iter().map(|producer| OpenTransaction {
        producer_id: producer.producer_id,
        first_offset: producer.current_transaction_start_offset,
    });
    open.filter(|transaction| transaction.first_offset >= 0).collect()
}

/// Returns the markers that abort the open transactions, whose coordinators are in the source cluster.
fn abort_markers(log: &Log, now_ms: i64) -> Vec<BytesMut> {
    let mut batches = Vec::new();
    for producer in log.active_producers() {
        if producer.current_transaction_start_offset >= 0 {
            let coordinator_epoch = producer.coordinator_epoch.0.max(0);
            let marker = EndTransactionMarker { is_commit: false, coordinator_epoch };
            let epoch = producer.producer_epoch.0.max(0);
            let batch = marker.batch(producer.producer_id, epoch, now_ms.max(0));
            batches.push(batch.expect("the producer and the timestamp are valid"));
        }
    }
    batches
}

fn append_control_batches(
    log: &mut Log,
    leader_epoch: LeaderEpoch,
    batches: Vec<BytesMut>,
    now_ms: i64,
) -> Result<AppendInfo, AppendError> {
    let mut records = BytesMut::new();
    for (mut bytes, offset) in batches.into_iter().zip(log.log_end_offset()..=i64::MAX) {
        let mut batch = BatchMut::first(&mut bytes).expect("the batch was just built");
        batch.set_base_offset(offset);
        batch.set_partition_leader_epoch(leader_epoch.0);
        records.extend_from_slice(&bytes);
    }
    log.append_as_follower(records.freeze(), leader_epoch, now_ms)
}
