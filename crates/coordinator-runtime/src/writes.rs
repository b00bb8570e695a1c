//! Accumulates records until they are appended. Several decisions can share a batch
//! (`group.coordinator.append.linger.ms`).
//!
//! A decision is split across batches only if it exceeds `max.message.bytes`, and then between its
//! independent parts, such as the records of different groups. If a single part is too large, a
//! client's request is rejected. The coordinator's own work, such as a timeout, is split further
//! instead: nobody could be told of the rejection, and every retry would fail in the same way.

use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::Verification;
use ottla_replicas::{AppendOptions, Partition};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;

use super::batches::{self, EncodedRecord};
use super::log_config::{CoordinatorLogConfig, Linger};
use super::shard::{BatchType, CoordinatorShard, RecordOf};

/// Records that have been applied but not yet appended.
pub(super) struct WriteBuffer<S: CoordinatorShard> {
    partition: Arc<Partition>,
    /// The leader epoch in which the shard is the partition's only writer.
    leader_epoch: LeaderEpoch,
    log_config: CoordinatorLogConfig,
    /// Complete batches, in log order.
    sealed: Vec<(Bytes, AppendOptions)>,
    /// Records for the next batch.
    open: Vec<EncodedRecord>,
    open_bytes: usize,
    flush: Option<Flush>,
    shard: PhantomData<fn(S)>,
}

/// The cause of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    /// A request whose sender waits for the response.
    Request,
    /// A timer or an internal request.
    Internal,
}

/// Condition for appending the open batch.
enum Flush {
    /// After this many iterations of the shard's loop.
    AfterIterations(usize),
    At(MonotonicTime),
}

impl<S: CoordinatorShard> WriteBuffer<S> {
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        log_config: CoordinatorLogConfig,
    ) -> Self {
        Self {
            partition,
            leader_epoch,
            log_config,
            sealed: Vec::new(),
            open: Vec::new(),
            open_bytes: 0,
            flush: None,
            shard: PhantomData,
        }
    }

    /// Checks whether the log would accept a transactional record. The shard's task is the
    /// partition's only writer, so the result stays valid until the append.
    ///
    /// # Errors
    /// Returns the error that the append would fail with.
    pub(super) fn check_append(
        &self,
        record: &RecordOf<S>,
        verification: Verification,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let batch_type = S::batch_type(record);
        let entries = encode_records::<S>(std::slice::from_ref(record), now_ms)?;
        let batch =
            batches::build_batch(batch_type, &entries, self.log_config.compression, now_ms)?;
        let append = batches::append_options(batch_type, verification, now_ms);
        self.partition.would_append(batch, append).map_err(|failure| {
            tracing::debug!(code = ?failure.code, reason = %failure.message, "transactional record rejected");
            match failure.code {
                ErrorCode::InvalidProducerEpoch
                | ErrorCode::TransactionCoordinatorFenced
                | ErrorCode::InvalidTxnState => failure.code,
                code => batches::error_for_client(code),
            }
        })
    }

    /// Adds either all of a decision's records or none of them.
    ///
    /// # Errors
    /// Returns `UNKNOWN_SERVER_ERROR` if the records exceed the topic's `max.message.bytes`.
    pub(super) fn add(
        &mut self,
        records: &[RecordOf<S>],
        trigger: Trigger,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let Some(first) = records.first() else { return Ok(()) };
        let batch_type = S::batch_type(first);
        let entries = encode_records::<S>(records, now_ms)?;
        let bytes_max = usize::try_from(self.partition.settings().log.max_message_bytes);
        let bytes_max = bytes_max.unwrap_or(0);
        let bytes: usize = entries.iter().map(EncodedRecord::bytes_max).sum();
        let fits = batches::fits(bytes, self.log_config.compression, bytes_max);
        if matches!(batch_type, BatchType::Plain { .. }) && fits {
            if !batches::fits(self.open_bytes + bytes, self.log_config.compression, bytes_max) {
                self.seal()?;
            }
            self.open_bytes += bytes;
            self.open.extend(entries);
            return Ok(());
        }
        let compression = self.log_config.compression;
        let build = |part: &[EncodedRecord], may_split| {
            batches::split_into_batches(batch_type, part, may_split, compression, bytes_max, now_ms)
        };
        let split = build(&entries, false).or_else(|code| {
            if !matches!(batch_type, BatchType::Plain { .. }) {
                return Err(code);
            }
            let mut batches = Vec::new();
            let mut rest = entries.as_slice();
            for records in records.chunk_by(S::must_share_batch) {
                let (part, later) = rest.split_at(records.len());
                rest = later;
                // Tombstones are independent of each other.
                let has_values = part.iter().any(|entry| entry.value.is_some());
                batches.extend(build(part, trigger == Trigger::Internal || !has_values)?);
            }
            Ok(batches)
        });
        let batches = split.inspect_err(|_| {
            let coordinator = S::NAME;
            let partition = self.partition.index();
            tracing::warn!(
                coordinator,
                partition,
                bytes,
                bytes_max,
                "coordinator write rejected: its records exceed the topic's max.message.bytes"
            );
        })?;
        self.seal()?;
        let append = batches::append_options(batch_type, Verification::NotRequired, now_ms);
        self.sealed.extend(batches.into_iter().map(|batch| (batch, append)));
        Ok(())
    }

    /// Completes the open batch.
    fn seal(&mut self) -> Result<(), ErrorCode> {
        let Some(now_ms) = self.open.last().map(|entry| entry.now_ms) else { return Ok(()) };
        let batch_type = S::PLAIN;
        let compression = self.log_config.compression;
        let batch = batches::build_batch(batch_type, &self.open, compression, now_ms)?;
        let append = batches::append_options(batch_type, Verification::NotRequired, now_ms);
        self.sealed.push((batch, append));
        self.open.clear();
        self.open_bytes = 0;
        self.flush = None;
        Ok(())
    }

    /// Returns true if it is time to append. `queued_commands` is the number of queued commands.
    pub(super) fn is_due(&mut self, queued_commands: usize, now: MonotonicTime) -> bool {
        if !self.sealed.is_empty() {
            return true;
        }
        if self.open.is_empty() {
            return false;
        }
        match &mut self.flush {
            None => {
                let (flush, is_due) = match self.log_config.linger {
                    Linger::Adaptive => {
                        (Flush::AfterIterations(queued_commands), queued_commands == 0)
                    }
                    Linger::Fixed(time) => (Flush::At(now.saturating_add(time)), time.is_zero()),
                };
                self.flush = Some(flush);
                is_due
            }
            Some(Flush::AfterIterations(iterations)) => {
                *iterations = iterations.saturating_sub(1);
                *iterations == 0
            }
            Some(Flush::At(at)) => *at <= now,
        }
    }

    /// Returns when the open batch's linger time ends.
    pub(super) fn deadline(&self) -> Option<MonotonicTime> {
        match self.flush {
            Some(Flush::At(at)) => Some(at),
            Some(Flush::AfterIterations(_)) | None => None,
        }
    }

    /// Appends all records and returns the log end offset.
    ///
    /// # Errors
    /// If the log cannot be written or the leader epoch has changed, returns the error to send to
    /// waiting clients. Batches appended before the failure stay in the log.
    pub(super) fn flush(&mut self) -> Result<i64, ErrorCode> {
        self.seal()?;
        let mut end = -1;
        for (batch, append) in self.sealed.drain(..) {
            match self.partition.append_in_epoch(self.leader_epoch, batch, append) {
                Ok(appended) => end = appended.last_offset + 1,
                Err(failure) => return Err(batches::error_for_client(failure.code)),
            }
        }
        Ok(end)
    }
}

fn encode_records<S: CoordinatorShard>(
    records: &[RecordOf<S>],
    now_ms: i64,
) -> Result<Vec<EncodedRecord>, ErrorCode> {
    let entry = |record| {
        let (key, value) = S::encode(record).map_err(|_| ErrorCode::UnknownServerError)?;
        Ok(EncodedRecord { now_ms, key, value })
    };
    records.iter().map(entry).collect()
}
