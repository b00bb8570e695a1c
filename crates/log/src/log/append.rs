//! Appends records to the log as leader or follower.
use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_wire::ErrorCode;
use ottla_wire::records::{HEADER_BYTES, TimestampType};

use super::Log;
use super::status::Requirement;
use crate::append::{AppendOrigin, AppendRejection, ValidatedBatch, ValidatedBatches};
use crate::error::{AppendError, Result};
use crate::producers::verification::VerificationRequest;
use crate::producers::{
    BatchMetadata, ProducerAppend, ProducerCheck, Verification, VerificationGuard,
};
use crate::segment::{AppendedBatch, LogPosition};

/// Options for an append as leader.
#[derive(Clone, Copy, Debug)]
pub struct LeaderAppendOptions {
    /// The leader epoch to write into every batch.
    pub leader_epoch: LeaderEpoch,
    /// Wall-clock time in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// `transaction.version` of the coordinator that writes a marker (0, 1 or 2); 0 for anything else.
    pub transaction_version: i16,
    /// Verification of the first batch of a transaction (KIP-890).
    pub verification: Verification,
}

/// Result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record. For a duplicate, this is the originally assigned offset.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// The broker's time if `message.timestamp.type` is `LogAppendTime`, otherwise -1. For a
    /// duplicate, this is the original batch's maximum timestamp, as in Kafka.
    pub log_append_time_ms: i64,
    /// First offset of the log.
    pub log_start_offset: i64,
    /// Records written.
    pub record_count: i64,
    /// Bytes written; 0 for a duplicate.
    pub bytes: u64,
    /// The producer had sent this batch before; nothing was written.
    pub duplicate: bool,
    /// True for a producer's batch with a sequence number, by which a leader recognizes a retry.
    pub is_idempotent: bool,
    /// Leader epoch in which the batch was appended or detected as a duplicate, or -1 if there was
    /// nothing to append.
    pub leader_epoch: LeaderEpoch,
}

impl Log {
    /// Appends validated records. Records from a client or coordinator are assigned offsets and the
    /// leader epoch; records from the quorum leader already have both.
    ///
    /// # Errors
    /// A rejection leaves the log unchanged. A storage error takes the log offline.
    pub fn append_as_leader(
        &mut self,
        batches: ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.require(Requirement::FreeSpace)?;
        match batches.origin {
            AppendOrigin::Client | AppendOrigin::Coordinator => {
                self.append_assigning_offsets(batches, options)
            }
            AppendOrigin::RaftLeader | AppendOrigin::Replication => {
                self.append_with_offsets(batches, options.leader_epoch)
            }
        }
    }

    /// Checks whether a batch from a client or coordinator would be accepted, without appending it.
    ///
    /// # Errors
    /// The same as for [`Log::append_as_leader`].
    pub fn would_append(
        &mut self,
        batches: &ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> std::result::Result<(), AppendError> {
        self.require(Requirement::FreeSpace)?;
        let mut batch = *batches.batches.first().expect("validation rejects empty input");
        batch.header.base_offset = self.log_end;
        match self.check_producer(&batch, batches, options)? {
            ProducerCheck::Append | ProducerCheck::Duplicate(_) => Ok(()),
            ProducerCheck::Rejected(rejection) => Err(rejection.into()),
        }
    }

    /// Returns true if an append would first have to run [`crate::LogSteps::read_back_producers`].
    pub fn needs_read_back(
        &self,
        batches: &ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> bool {
        batches.origin == AppendOrigin::Client
            && batches.batches.first().is_some_and(|batch| {
                self.producers.unread_before(&batch.header).is_some()
                    && matches!(
                        self.check_producer_state(batch, batches, options),
                        ProducerCheck::Rejected(_)
                    )
            })
    }

    /// Handles a client's batch that a check outside the log has rejected. Nothing is appended.
    ///
    /// A retry of a batch that is already in the log succeeds anyway, because the producer must not
    /// be told that stored records have failed.
    ///
    /// # Errors
    /// Returns `rejection` unless the batch is a duplicate.
    pub fn reject_unless_duplicate(
        &mut self,
        batches: &ValidatedBatches,
        options: LeaderAppendOptions,
        rejection: AppendRejection,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.require(Requirement::FreeSpace)?;
        let mut batch = *batches.batches.first().expect("validation rejects empty input");
        batch.header.base_offset = self.log_end;
        if !batch.header.has_producer_id() {
            return Err(rejection.into());
        }
        match self.check_producer(&batch, batches, options)? {
            ProducerCheck::Duplicate(known) => Ok(self.duplicate(&known, options.leader_epoch)),
            ProducerCheck::Append | ProducerCheck::Rejected(_) => Err(rejection.into()),
        }
    }

    /// Starts verification for a producer that may be about to begin a transaction on this
    /// partition. Once the transaction coordinator confirms the transaction, pass the returned
    /// guard with the first batch. Returns `None` if the transaction is already open.
    pub fn verify(
        &mut self,
        request: VerificationRequest,
        now_ms: i64,
    ) -> Option<VerificationGuard> {
        self.producers.verify(request, now_ms)
    }

    /// Validates and appends in one call. Intended for coordinators and tests, where lock
    /// contention does not matter.
    pub fn append(
        &mut self,
        records: Bytes,
        origin: AppendOrigin,
        options: LeaderAppendOptions,
    ) -> std::result::Result<AppendInfo, AppendError> {
        let batches = self.append_policy().validate(records, origin, options.now_ms)?;
        self.append_as_leader(batches, options)
    }

    /// Appends records with the offsets that the leader assigned. Drops a partial last batch, and
    /// any batches from an epoch newer than `leader_epoch`, which the next leader must confirm.
    pub fn append_as_follower(
        &mut self,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.require(Requirement::FreeSpace)?;
        let batches = self.append_policy().validate(records, AppendOrigin::Replication, now_ms)?;
        self.append_with_offsets(batches, leader_epoch)
    }

    /// Like [`Log::append_as_follower`], for records that the caller fetches again from the new log
    /// end offset. A last batch that follows a gap is left for that fetch. Its base offset may be
    /// damaged, and only the source can compare it with the next batch.
    pub fn append_fetched(
        &mut self,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.append_replicated(records, leader_epoch, i64::MAX, now_ms)
    }

    /// Like [`Log::append_fetched`], for a follower. Records at or after the leader's high watermark
    /// have just been produced, so retention treats them as the leader does.
    pub fn append_replicated(
        &mut self,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        leader_high_watermark: i64,
        now_ms: i64,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.require(Requirement::FreeSpace)?;
        let policy = self.append_policy();
        let mut batches = policy.validate(records, AppendOrigin::Replication, now_ms)?;
        batches.copied_below = leader_high_watermark;
        if let [.., previous, last] = &batches.batches[..]
            && previous.header.next_offset() < last.header.base_offset
        {
            batches.batches.pop();
        }
        self.append_with_offsets(batches, leader_epoch)
    }

    /// Returns true if the first batch of fetched records begins before the log end offset and
    /// continues after it. Only a log without records accepts such a batch.
    pub fn ends_inside_first_batch(&self, records: Bytes, now_ms: i64) -> bool {
        let validated = self.append_policy().validate(records, AppendOrigin::Replication, now_ms);
        validated.ok().and_then(|batches| batches.batches.first().copied()).is_some_and(|first| {
            first.header.base_offset < self.log_end && self.log_end <= first.header.last_offset()
        })
    }

    fn append_assigning_offsets(
        &mut self,
        batches: ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> std::result::Result<AppendInfo, AppendError> {
        let mut batch = *batches.batches.first().expect("validation rejects empty input");
        batch.header.base_offset = self.log_end;
        batch.header.partition_leader_epoch = options.leader_epoch.0;
        if batch.header.next_offset() < self.log_end {
            // The offsets have overflowed.
            return Err(self.unexpected_offset(&batch.header, &batch.header));
        }
        let bytes = batches.bytes.len();
        self.check_fits_in_segment(bytes)?;
        if batch.header.has_producer_id() {
            match self.check_producer(&batch, &batches, options)? {
                ProducerCheck::Append => {}
                ProducerCheck::Duplicate(known) => {
                    return Ok(self.duplicate(&known, options.leader_epoch));
                }
                ProducerCheck::Rejected(rejection) => return Err(rejection.into()),
            }
        }
        let header = batch.header.encode();
        let pieces = [&header[..], &batches.bytes[HEADER_BYTES..]];
        self.mutate(Requirement::FreeSpace, |log| log.write(pieces, &[batch], options.now_ms))?;
        self.assert_applied(&batch.header);
        let log_append_time = self.config.timestamp_type == TimestampType::LogAppendTime;
        Ok(AppendInfo {
            base_offset: batch.header.base_offset,
            last_offset: batch.header.last_offset(),
            log_append_time_ms: if log_append_time { batch.header.max_timestamp } else { -1 },
            log_start_offset: self.log_start_offset(),
            record_count: i64::from(batch.header.count),
            bytes: bytes as u64,
            duplicate: false,
            is_idempotent: batch.header.base_sequence >= 0,
            leader_epoch: options.leader_epoch,
        })
    }

    fn check_fits_in_segment(&self, bytes: usize) -> std::result::Result<(), AppendRejection> {
        let maximum = self.config.segment_bytes;
        if i32::try_from(bytes).is_ok_and(|bytes| bytes <= maximum) {
            return Ok(());
        }
        Err(AppendRejection::new(
            ErrorCode::RecordListTooLarge,
            format!(
                "Message batch size is {bytes} bytes in append to partition {}, which exceeds the maximum \
                 configured segment size of {maximum}.",
                self.name
            ),
        ))
    }

    fn check_producer(
        &mut self,
        batch: &ValidatedBatch,
        batches: &ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> Result<ProducerCheck> {
        let checked = self.check_producer_state(batch, batches, options);
        if batches.origin == AppendOrigin::Client
            && matches!(checked, ProducerCheck::Rejected(_))
            && let Some(end) = self.producers.unread_before(&batch.header)
        {
            self.read_back_producers(end)?;
            return Ok(self.check_producer_state(batch, batches, options));
        }
        Ok(checked)
    }

    fn check_producer_state(
        &self,
        batch: &ValidatedBatch,
        batches: &ValidatedBatches,
        options: LeaderAppendOptions,
    ) -> ProducerCheck {
        self.producers.check(&ProducerAppend {
            header: &batch.header,
            marker: batch.marker,
            origin: batches.origin,
            requires_known_producer: batches.requires_known_producer,
            transaction_version: options.transaction_version,
            verification: options.verification,
            partition: &self.name,
        })
    }

    fn duplicate(&self, known: &BatchMetadata, leader_epoch: LeaderEpoch) -> AppendInfo {
        AppendInfo {
            base_offset: known.first_offset(),
            last_offset: known.last_offset,
            log_append_time_ms: known.timestamp,
            log_start_offset: self.log_start_offset(),
            record_count: 0,
            bytes: 0,
            duplicate: true,
            is_idempotent: true,
            leader_epoch,
        }
    }

    fn append_with_offsets(
        &mut self,
        batches: ValidatedBatches,
        leader_epoch: LeaderEpoch,
    ) -> std::result::Result<AppendInfo, AppendError> {
        self.require_epoch(&batches, leader_epoch)?;
        self.check_epoch_order(&batches.batches)?;
        let newer = |batch: &ValidatedBatch| {
            LeaderEpoch(batch.header.partition_leader_epoch) > leader_epoch
        };
        let kept = batches.batches.iter().position(newer).unwrap_or(batches.batches.len());
        let kept = &batches.batches[..kept];
        let (Some(first), Some(last)) = (kept.first(), kept.last()) else {
            return Ok(self.nothing_appended());
        };
        // A copy must take what its leader took before `segment.bytes` was lowered.
        if batches.origin != AppendOrigin::Replication {
            for batch in kept {
                self.check_fits_in_segment(batch.header.size())?;
            }
        }
        if first.header.base_offset >= self.log_end {
            return Ok(self.append_batches(&batches, kept)?);
        }
        // The log start offset falls inside this batch, so an empty log must restart at the batch's
        // base offset.
        let start = self.log_start;
        if start != self.log_end || first.header.last_offset() < start {
            return Err(self.unexpected_offset(&first.header, &last.header));
        }
        self.mutate(Requirement::FreeSpace, Log::sync_lowered_offsets)?;
        // No checkpoint may see the lower start offset, which would expose deleted records.
        let published = self.published.take();
        let appended = self
            .truncate_fully_and_start_at(first.header.base_offset, batches.now_ms)
            .and_then(|()| self.append_batches(&batches, kept))
            .and_then(|appended| {
                self.mutate(Requirement::DirectoryEntries, |log| log.move_log_start(start))?;
                Ok(AppendInfo { log_start_offset: start, ..appended })
            });
        self.published = published;
        self.publish();
        Ok(appended?)
    }

    /// Appends batches that the log has lost, ignoring the current segment size limit.
    pub(super) fn append_restored(&mut self, batches: &ValidatedBatches) -> Result<AppendInfo> {
        self.append_batches(batches, &batches.batches)
    }

    fn append_batches(
        &mut self,
        batches: &ValidatedBatches,
        kept: &[ValidatedBatch],
    ) -> Result<AppendInfo> {
        let (Some(first), Some(last)) = (kept.first(), kept.last()) else {
            return Ok(self.nothing_appended());
        };
        let bytes =
            self.mutate(Requirement::FreeSpace, |log| log.write_in_chunks(batches, kept))?;
        Ok(AppendInfo {
            base_offset: first.header.base_offset,
            last_offset: last.header.last_offset(),
            log_append_time_ms: -1,
            log_start_offset: self.log_start_offset(),
            record_count: kept.iter().map(|batch| i64::from(batch.header.count)).sum(),
            bytes,
            duplicate: false,
            is_idempotent: false,
            leader_epoch: LeaderEpoch(last.header.partition_leader_epoch),
        })
    }

    fn require_epoch(
        &self,
        batches: &ValidatedBatches,
        leader_epoch: LeaderEpoch,
    ) -> std::result::Result<(), AppendRejection> {
        if batches.origin != AppendOrigin::RaftLeader {
            return Ok(());
        }
        let epochs =
            batches.batches.iter().map(|batch| LeaderEpoch(batch.header.partition_leader_epoch));
        match epochs.into_iter().find(|epoch| *epoch != leader_epoch) {
            None => Ok(()),
            Some(epoch) => Err(AppendRejection::new(
                ErrorCode::InvalidRecord,
                format!(
                    "Append from Raft leader did not set the batch epoch correctly, expected {leader_epoch} \
                     but the batch has {epoch}"
                ),
            )),
        }
    }

    /// Rejects a batch whose leader epoch, which the checksum does not cover, is invalid or
    /// contradicts both of its neighbors.
    fn check_epoch_order(
        &self,
        batches: &[ValidatedBatch],
    ) -> std::result::Result<(), AppendRejection> {
        let epoch_of = |batch: &ValidatedBatch| LeaderEpoch(batch.header.partition_leader_epoch);
        let mut previous = self.epochs.epoch_of(self.records_end - 1).unwrap_or(LeaderEpoch::NONE);
        for (index, batch) in batches.iter().enumerate() {
            let epoch = epoch_of(batch);
            // A message in an old format has no epoch.
            if epoch == LeaderEpoch::NONE {
                continue;
            }
            let next = batches.get(index + 1).map(epoch_of);
            let next = next.filter(|next| *next >= previous && *next != LeaderEpoch::NONE);
            if epoch < LeaderEpoch::NONE
                || next.is_some_and(|next| !(previous..=next).contains(&epoch))
            {
                let message = format!(
                    "The leader epoch {epoch} of the batch at offset {} in {} is out of order",
                    batch.header.base_offset, self.name
                );
                return Err(AppendRejection::new(ErrorCode::CorruptMessage, message));
            }
            previous = epoch;
        }
        Ok(())
    }

    fn unexpected_offset(
        &self,
        first: &ottla_wire::records::BatchHeader,
        last: &ottla_wire::records::BatchHeader,
    ) -> AppendError {
        let message = format!(
            "Unexpected offset in append to {}. First offset {} is less than the next offset {}. Last offset \
             in append: {}. Log start offset = {}",
            self.name,
            first.base_offset,
            self.log_end,
            last.last_offset(),
            self.log_start
        );
        AppendRejection::new(ErrorCode::UnknownServerError, message).into()
    }

    fn nothing_appended(&self) -> AppendInfo {
        AppendInfo {
            base_offset: self.log_end,
            last_offset: self.log_end - 1,
            log_append_time_ms: -1,
            log_start_offset: self.log_start_offset(),
            record_count: 0,
            bytes: 0,
            duplicate: false,
            is_idempotent: false,
            leader_epoch: LeaderEpoch::NONE,
        }
    }

    /// Writes `kept`, a prefix of `batches`, using one write for as many as fit in a segment.
    fn write_in_chunks(
        &mut self,
        batches: &ValidatedBatches,
        kept: &[ValidatedBatch],
    ) -> Result<u64> {
        let segment_bytes = u64::try_from(self.config.segment_bytes).unwrap_or(0);
        let mut rest = kept;
        let mut position = 0;
        while !rest.is_empty() {
            let mut room = segment_bytes.saturating_sub(self.active().bytes());
            if (rest[0].header.size() as u64) > room {
                room = segment_bytes;
            }
            let mut count = 0;
            let mut len = 0;
            while let Some(batch) = rest.get(count)
                && (count == 0 || (len + batch.header.size()) as u64 <= room)
                && batch.header.last_offset() - rest[0].header.base_offset <= i64::from(i32::MAX)
            {
                len += batch.header.size();
                count += 1;
            }
            let piece = &batches.bytes[position..position + len];
            self.write([piece, &[]], &rest[..count], batches.now_ms)?;
            if rest[count - 1].header.last_offset() < batches.copied_below {
                self.active_mut().count_as_copied(len as u64);
            }
            rest = &rest[count..];
            position += len;
        }
        Ok(position as u64)
    }

    /// Writes batches whose headers are final, first rolling the segment if they do not fit.
    fn write(&mut self, pieces: [&[u8]; 2], batches: &[ValidatedBatch], now_ms: i64) -> Result<()> {
        self.complete_full_truncation()?;
        self.sync_lowered_offsets()?;
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Ok(()) };
        for batch in batches {
            let epoch = LeaderEpoch(batch.header.partition_leader_epoch);
            let epoch = if epoch == LeaderEpoch::NONE { self.assumed_epoch() } else { Some(epoch) };
            if let Some(epoch) = epoch {
                self.assign_epoch(epoch, batch.header.base_offset)?;
            }
        }
        let appended: Vec<AppendedBatch> = batches
            .iter()
            .map(|batch| AppendedBatch {
                last_offset: batch.header.last_offset(),
                max_timestamp: batch.header.max_timestamp,
                bytes: batch.header.size() as u64,
            })
            .collect();
        self.roll_for(&appended, first.header.base_offset, now_ms)?;
        let mut position = self.active().bytes();
        let interval = u64::try_from(self.config.index_interval_bytes).unwrap_or(0);
        self.active_mut().append(pieces, &appended, interval, now_ms)?;
        for batch in batches {
            let location = LogPosition { position, bytes: batch.header.size() as u64 };
            self.recent.push(batch.header.base_offset, batch.header.last_offset(), location);
            position += location.bytes;
            if let Some(aborted) = self.producers.apply(&batch.header, batch.marker) {
                self.active_mut().append_aborted(aborted)?;
            }
        }
        let base_offset = first.header.base_offset;
        let last_offset = last.header.last_offset();
        self.append_to_wal(
            base_offset,
            last_offset,
            LeaderEpoch(last.header.partition_leader_epoch),
            pieces,
        );
        self.log_end = last.header.next_offset();
        self.records_end = self.log_end;
        self.assert_offsets_ordered();
        self.update_inventory();
        Ok(())
    }
}
