//! A partition backed by a real log on an in-memory disk. Its high watermark can lag and its leader
//! can change.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_log::{
    AppendError, AppendOrigin, Isolation, LeaderAppendOptions, Log, LogConfig, OpenLogOptions,
    ReadOptions, Verification, VerificationGuard, VerificationRequest,
};
use ottla_state_machine::Millis;
use ottla_wire::ErrorCode;
use ottla_wire::records::{
    BatchBuilder, BatchOptions, BatchViews, EndedTransaction, ProducerIdAndEpoch,
};
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

const DIRECTORY: &str = "/data/topic-0";
const READ_BYTES: usize = 2_000;

/// A producer batch that holds a single numeric message.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProducerBatch {
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) sequence: i32,
    pub(super) is_transactional: bool,
    pub(super) message: u64,
}

/// Result of an append.
#[derive(Clone, Copy, Debug)]
pub(super) struct AppendResult {
    pub(super) offset: i64,
    pub(super) is_duplicate: bool,
    /// Set if the acknowledgement may be sent.
    pub(super) is_committed: bool,
}

/// A message as a consumer reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConsumedMessage {
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) sequence: i32,
    pub(super) message: u64,
}

pub(super) struct PartitionLog {
    disk: MemoryDisk,
    log: Log,
    now: Millis,
    leader_epoch: LeaderEpoch,
    /// Set while appended records wait for [`PartitionLog::commit`].
    pub(super) lags: bool,
    /// Messages that a `read_committed` consumer has read.
    seen: Vec<ConsumedMessage>,
}

fn open(disk: &MemoryDisk, now: Millis) -> Log {
    let config = LogConfig {
        segment_bytes: 3_000,
        segment_index_bytes: 120,
        index_interval_bytes: 300,
        ..LogConfig::default()
    };
    let options = OpenLogOptions::new(DIRECTORY, Arc::new(config), now);
    Log::open(Arc::new(disk.clone()) as Arc<dyn Disk>, options).expect("a log")
}

impl PartitionLog {
    pub(super) fn new(now: Millis) -> Self {
        let disk = MemoryDisk::new(1);
        let log = open(&disk, now);
        Self { disk, log, now, leader_epoch: LeaderEpoch(0), lags: false, seen: Vec::new() }
    }

    pub(super) fn set_now(&mut self, now: Millis) {
        self.now = now;
    }

    pub(super) fn verify(
        &mut self,
        sent: &ProducerBatch,
        starts_at_zero: bool,
    ) -> Option<VerificationGuard> {
        let request = VerificationRequest {
            producer_id: sent.producer.producer_id,
            producer_epoch: ProducerEpoch(sent.producer.producer_epoch),
            base_sequence: sent.sequence,
            starts_at_zero,
        };
        self.log.verify(request, self.now)
    }

    pub(super) fn append(
        &mut self,
        sent: &ProducerBatch,
        verification: Verification,
    ) -> Result<AppendResult, ErrorCode> {
        let options = LeaderAppendOptions { verification, ..self.options(0) };
        self.take(batch(sent, self.now), AppendOrigin::Client, options)
    }

    pub(super) fn append_for_coordinator(
        &mut self,
        sent: &ProducerBatch,
    ) -> Result<AppendResult, ErrorCode> {
        self.take(batch(sent, self.now), AppendOrigin::Coordinator, self.options(0))
    }

    pub(super) fn write_marker(
        &mut self,
        ended: EndedTransaction,
    ) -> Result<AppendResult, ErrorCode> {
        let options = self.options(ended.transaction_version);
        self.take(marker(ended, self.now), AppendOrigin::Coordinator, options)
    }

    /// Returns the epoch of the coordinator that wrote a producer's last marker.
    pub(super) fn coordinator_epoch(&self, producer_id: i64) -> Option<i32> {
        let producers = self.log.active_producers();
        let known = producers.iter().find(|producer| producer.producer_id == producer_id);
        known.map(|producer| producer.coordinator_epoch.0)
    }

    /// Checks whether a coordinator's batch would be appended.
    pub(super) fn would_append(
        &mut self,
        sent: &ProducerBatch,
        verification: Verification,
    ) -> Result<(), ErrorCode> {
        let options = LeaderAppendOptions { verification, ..self.options(0) };
        self.would_take(batch(sent, self.now), options)
    }

    pub(super) fn would_mark(&mut self, ended: EndedTransaction) -> Result<(), ErrorCode> {
        self.would_take(marker(ended, self.now), self.options(ended.transaction_version))
    }

    fn would_take(&mut self, batch: Bytes, options: LeaderAppendOptions) -> Result<(), ErrorCode> {
        let policy = self.log.append_policy();
        let batch = policy.validate(batch, AppendOrigin::Coordinator, self.now);
        let result = batch
            .map_err(AppendError::from)
            .and_then(|batch| self.log.would_append(&batch, options));
        result.map_err(error_code)
    }

    fn options(&self, transaction_version: i16) -> LeaderAppendOptions {
        LeaderAppendOptions {
            leader_epoch: self.leader_epoch,
            now_ms: self.now,
            transaction_version,
            verification: Verification::NotRequired,
        }
    }

    fn take(
        &mut self,
        batch: Bytes,
        origin: AppendOrigin,
        options: LeaderAppendOptions,
    ) -> Result<AppendResult, ErrorCode> {
        let appended = self.log.append(batch, origin, options).map_err(error_code)?;
        if !self.lags {
            self.commit();
        }
        Ok(AppendResult {
            offset: appended.base_offset,
            is_duplicate: appended.duplicate,
            is_committed: appended.last_offset < self.log.high_watermark(),
        })
    }

    /// Advances the high watermark to the log end.
    pub(super) fn commit(&mut self) {
        let end = self.log.log_end_offset();
        self.log.update_high_watermark(end).expect("the disk is healthy");
    }

    /// Elects a new leader that has only the first `kept` uncommitted records. If `restarts` is
    /// set, the log is reopened from its files.
    pub(super) fn depose(&mut self, kept: i64, restarts: bool) {
        let committed = self.log.high_watermark();
        let end = self.log.log_end_offset().min(committed.saturating_add(kept));
        if restarts {
            self.log = open(&self.disk, self.now);
        }
        self.log.truncate_to(end, self.now).expect("the disk is healthy");
        self.log.update_high_watermark(committed).expect("the disk is healthy");
        self.leader_epoch = self.leader_epoch.next();
        self.log.assign_epoch_start(self.leader_epoch).expect("the disk is healthy");
    }

    /// Truncates the log after a leader change.
    pub(super) fn truncate(&mut self, end: i64) {
        self.log.truncate_to(end, self.now).expect("the disk is healthy");
    }

    /// Returns all messages in the log.
    pub(super) fn all(&self) -> Vec<ConsumedMessage> {
        self.read(Isolation::LogEnd)
    }

    /// Returns the messages visible to a `read_committed` consumer, and checks that previously read
    /// messages are still present.
    pub(super) fn committed(&mut self) -> &[ConsumedMessage] {
        let found = self.read(Isolation::TransactionCommitted);
        assert!(found.starts_with(&self.seen), "{:?} became {found:?}", self.seen);
        self.seen = found;
        &self.seen
    }

    /// Checks that no transaction is open.
    pub(super) fn check_quiescent(&self) {
        assert_eq!(
            self.log.last_stable_offset(),
            self.log.log_end_offset(),
            "open transactions remain"
        );
    }

    /// Reads the log as a consumer does, skipping aborted messages.
    fn read(&self, isolation: Isolation) -> Vec<ConsumedMessage> {
        let end = match isolation {
            Isolation::LogEnd => self.log.log_end_offset(),
            Isolation::HighWatermark => self.log.high_watermark(),
            Isolation::TransactionCommitted => self.log.last_stable_offset(),
        };
        let mut found = Vec::new();
        let mut next = self.log.log_start_offset();
        while next < end {
            let options = ReadOptions {
                start_offset: next,
                max_bytes: READ_BYTES,
                min_one_batch: true,
                isolation,
            };
            let read = self.log.read(options).expect("a read");
            let mut aborted = read.aborted_transactions.unwrap_or_default();
            let bytes = read.slice.read().expect("the disk is healthy");
            let before = next;
            for view in BatchViews::new(&bytes) {
                let Ok(view) = view else { break };
                next = view.last_offset() + 1;
                let open = aborted.iter().position(|transaction| {
                    transaction.producer_id == view.producer_id
                        && transaction.first_offset <= view.base_offset
                });
                if view.is_control() {
                    // The marker ends the aborted transaction; the producer's next one is separate.
                    open.map(|open| aborted.remove(open));
                    continue;
                }
                if !(open.is_some() && view.is_transactional()) {
                    found.push(message(&view));
                }
            }
            assert!(next > before, "a read at offset {before} returned nothing (end offset {end})");
        }
        found
    }
}

fn error_code(error: AppendError) -> ErrorCode {
    match error {
        AppendError::Rejected(rejection) => rejection.code,
        AppendError::Storage(fault) => panic!("unexpected disk fault: {fault}"),
    }
}

fn marker(ended: EndedTransaction, now: Millis) -> Bytes {
    let ProducerIdAndEpoch { producer_id, producer_epoch } = ended.producer;
    let batch = ended.marker().batch(producer_id, producer_epoch, now);
    batch.map(BytesMut::freeze).expect("a marker")
}

fn batch(sent: &ProducerBatch, now: Millis) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer_id: sent.producer.producer_id,
        producer_epoch: sent.producer.producer_epoch,
        base_sequence: sent.sequence,
        is_transactional: sent.is_transactional,
        ..BatchOptions::default()
    });
    let value = sent.message.to_be_bytes();
    builder.append(now, None, Some(&value), &[]).expect("a record");
    builder.build().expect("a batch").freeze()
}

fn message(view: &ottla_wire::records::BatchView<'_>) -> ConsumedMessage {
    let contents = view.records(1 << 10).expect("records");
    let record = contents.views().next().expect("one record").expect("a complete record");
    let value = record.value.expect("a value").try_into().expect("eight bytes");
    ConsumedMessage {
        producer: ProducerIdAndEpoch {
            producer_id: view.producer_id,
            producer_epoch: view.producer_epoch,
        },
        sequence: view.base_sequence,
        message: u64::from_be_bytes(value),
    }
}
