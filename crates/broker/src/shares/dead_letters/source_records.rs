//! Reads the original records whose key and value are copied to the dead-letter queue.

use ottla_log::Isolation;
use ottla_replicas::Tier;
use ottla_wire::ErrorCode;
use ottla_wire::records::{BatchError, Record, RecordReader};

use crate::shares::ShareLeader;
use crate::shares::acquire::read;
use crate::shares::unpack::{open_batch, read_error};

/// Reads records in ascending offset order, holding one record in memory at a time.
pub(super) struct SourceRecords<'a> {
    leader: &'a ShareLeader,
    /// The rest of the current batch.
    records: Option<RecordReader>,
    /// The last record read.
    current: Option<Record>,
    /// The first offset after the current batch.
    end: i64,
}

impl<'a> SourceRecords<'a> {
    pub fn new(leader: &'a ShareLeader) -> Self {
        Self { leader, records: None, current: None, end: 0 }
    }

    /// Returns the record at `offset`, or `None` if it is no longer in the log or cannot be
    /// decoded. Fails with `OFFSET_MOVED_TO_TIERED_STORAGE` while a remote read is pending.
    pub fn get(&mut self, offset: i64) -> Result<Option<&Record>, ErrorCode> {
        if offset >= self.end {
            self.read_batch(offset)?;
        }
        if self.current.as_ref().is_none_or(|record| record.offset < offset) {
            self.records = self.records.take().map(|records| records.starting_at(offset));
            match self.records.as_mut().and_then(Iterator::next).transpose() {
                Ok(record) => self.current = record,
                Err(error) => {
                    self.warn(offset, &error);
                    // Reopen the batch for its later records, which may still be readable.
                    self.end = offset + 1;
                }
            }
        }
        Ok(self.current.as_ref().filter(|record| record.offset == offset))
    }

    fn read_batch(&mut self, offset: i64) -> Result<(), ErrorCode> {
        self.records = None;
        self.current = None;
        // A read always returns at least one batch.
        let slice = match read(self.leader, offset, Isolation::HighWatermark, 1) {
            Err(ErrorCode::OffsetOutOfRange) => None,
            Ok((_, Tier::Pending)) => return Err(ErrorCode::OffsetMovedToTieredStorage),
            found => found?.0.slice,
        };
        let Some(slice) = slice else { return Ok(()) };
        let Some(location) = slice.batches().next().transpose().map_err(read_error)? else {
            return Ok(());
        };
        self.end = location.header.next_offset();
        match open_batch(&slice, &location)? {
            Ok(records) => self.records = Some(records),
            Err(error) => self.warn(offset, &error),
        }
        Ok(())
    }

    fn warn(&self, offset: i64, error: &BatchError) {
        tracing::warn!(
            topic = %self.leader.partition().topic(), partition = self.leader.id().partition, offset, %error,
            "cannot read a record: its dead-letter record has headers only"
        );
    }
}
