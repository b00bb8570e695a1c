//! Collects the partition changes of one request.

use std::collections::BTreeSet;

use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_wire::{ErrorCode, TopicIdPartition};

/// At most one change for each partition. Every record is a difference from the state before the
/// request, so a second record would apply to a state that it was not built for.
#[derive(Default)]
pub(super) struct ChangeBatch {
    records: Vec<MetadataRecord>,
    changed: BTreeSet<TopicIdPartition>,
}

impl ChangeBatch {
    /// Adds a change, or returns `INVALID_REQUEST` if the partition already has one.
    pub fn push(&mut self, record: PartitionChangeRecord) -> Result<(), ErrorCode> {
        if !self.changed.insert(TopicIdPartition::new(record.topic_id, record.partition_id)) {
            return Err(ErrorCode::InvalidRequest);
        }
        self.records.push(MetadataRecord::PartitionChange(record));
        Ok(())
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn into_records(self) -> Vec<MetadataRecord> {
        self.records
    }
}
