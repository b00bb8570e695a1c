//! Reads and appends internal topic records in logs that no broker serves yet.

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::{AppendOrigin, Isolation, LeaderAppendOptions, Log, ReadOptions, Verification};
use ottla_wire::records::{BatchBuilder, BatchHeader, BatchOptions, Batches, Record};

use crate::metadata_log::log::BATCH_BYTES_MAX;

/// Number of bytes to read at a time.
const READ_BYTES: usize = 1 << 20;

/// Maximum size of a batch with several records, unless `max.message.bytes` is lower.
const APPEND_BYTES: usize = 16 << 10;

pub(super) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A log being restored, and the leader epoch for records that the restore appends.
pub(super) struct RestoredLog {
    pub log: Log,
    pub leader_epoch: LeaderEpoch,
    pub now_ms: i64,
}

impl RestoredLog {
    /// Calls `take` with every local record, in order.
    pub(super) fn read(
        &self,
        mut take: impl FnMut(&BatchHeader, Record) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        let mut next = self.log.local_log_start_offset();
        while next < self.log.log_end_offset() {
            let start_offset = next;
            let read = self.log.read(ReadOptions {
                start_offset,
                max_bytes: READ_BYTES,
                min_one_batch: true,
                isolation: Isolation::LogEnd,
            })?;
            // The last batch may be partial.
            for batch in Batches::new(read.slice.read()?).map_while(Result::ok) {
                let header = *batch.view().header();
                for record in batch.records(BATCH_BYTES_MAX)?.iter() {
                    take(&header, record?)?;
                }
                next = header.next_offset();
            }
            if next == start_offset {
                // Compaction has removed the rest.
                break;
            }
        }
        Ok(())
    }

    /// Appends key-value pairs as records.
    pub(super) fn append(
        &mut self,
        records: impl IntoIterator<Item = (Option<Bytes>, Option<Bytes>)>,
    ) -> Result<(), BoxError> {
        let bytes_max = APPEND_BYTES.min(self.log.config().max_message_bytes as usize);
        let now_ms = self.now_ms;
        let fits = |batch: &BatchBuilder, (key, value): &(Option<Bytes>, Option<Bytes>)| {
            let bytes = batch.next_record_bytes(now_ms, key.as_deref(), value.as_deref(), &[]);
            batch.is_empty() || batch.uncompressed_bytes() + bytes <= bytes_max
        };
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            while let Some((key, value)) = records.next_if(|record| fits(&batch, record)) {
                batch.append(now_ms, key.as_deref(), value.as_deref(), &[])?;
            }
            self.append_batch(batch.build()?.freeze())?;
        }
        Ok(())
    }

    pub(super) fn append_batch(&mut self, batch: Bytes) -> Result<(), BoxError> {
        let options = LeaderAppendOptions {
            leader_epoch: self.leader_epoch,
            now_ms: self.now_ms,
            transaction_version: 0,
            verification: Verification::NotRequired,
        };
        self.log.append(batch, AppendOrigin::Coordinator, options)?;
        Ok(())
    }
}
