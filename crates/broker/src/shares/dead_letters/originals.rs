//! The records that dead letters copy.

use ottla_log::Isolation;
use ottla_replicas::Tier;
use ottla_wire::ErrorCode;
use ottla_wire::records::Record;

use crate::shares::ShareLeader;
use crate::shares::acquire::read;
use crate::shares::unpack::{unpack, unreadable};

/// Reads records by rising offsets, and keeps those of one batch.
pub(super) struct Originals<'a> {
    leader: &'a ShareLeader,
    records: Vec<Record>,
    /// The first offset behind that batch.
    end: i64,
}

impl<'a> Originals<'a> {
    pub fn of(leader: &'a ShareLeader) -> Self {
        Self { leader, records: Vec::new(), end: 0 }
    }

    /// The record at an offset. `None` if the log has lost it, or its batch can't be unpacked.
    /// `OFFSET_MOVED_TO_TIERED_STORAGE` while it is awaited from there.
    pub fn get(&mut self, offset: i64) -> Result<Option<&Record>, ErrorCode> {
        if offset >= self.end {
            self.read_batch(offset)?;
        }
        let found = self.records.binary_search_by_key(&offset, |record| record.offset);
        Ok(found.ok().map(|at| &self.records[at]))
    }

    fn read_batch(&mut self, offset: i64) -> Result<(), ErrorCode> {
        self.records.clear();
        // A read has one batch at the least.
        let slice = match read(self.leader, offset, Isolation::HighWatermark, 1) {
            Err(ErrorCode::OffsetOutOfRange) => None,
            Ok((_, Tier::Awaited)) => return Err(ErrorCode::OffsetMovedToTieredStorage),
            found => found?.0.slice,
        };
        let Some(slice) = slice else { return Ok(()) };
        let Some(place) = slice.batches().next().transpose().map_err(unreadable)? else {
            return Ok(());
        };
        self.end = place.header.next_offset();
        match unpack(&slice, &place)?.and_then(|records| records.iter().collect()) {
            Ok(records) => self.records = records,
            Err(error) => {
                let (topic, partition) = (self.leader.partition().topic(), self.leader.id().1);
                tracing::warn!(
                    %topic, partition, offset, %error,
                    "cannot unpack a batch: dead letters of its records have headers only"
                );
            }
        }
        Ok(())
    }
}
