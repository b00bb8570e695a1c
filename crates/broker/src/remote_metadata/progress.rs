//! Tracks which events have been applied to the catalog, as a position in each partition of the
//! topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_tiered::{Catalog, METADATA_TOPIC, SegmentEvent};
use ottla_wire::Uuid;
use ottla_wire::records::{Batch, BatchError, Batches, Record};
use tokio::sync::watch;

/// Maximum decompressed size of a batch. Larger batches are treated as unreadable.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// The position after the last event read from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub offset: i64,
    /// Leader epoch of the last event, or −1 if none has been read.
    pub last_epoch: LeaderEpoch,
}

impl Position {
    pub const fn at(offset: i64) -> Self {
        Self { offset, last_epoch: LeaderEpoch::NONE }
    }
}

/// The positions in all partitions, valid only for one topic ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Positions {
    pub topic_id: Uuid,
    pub by_partition: BTreeMap<i32, Position>,
}

impl Positions {
    fn get(&self, partition: i32) -> Position {
        self.by_partition.get(&partition).copied().unwrap_or(Position::at(0))
    }

    /// Returns the total number of events before these positions.
    pub fn event_count(&self) -> i64 {
        self.by_partition.values().map(|position| position.offset).sum()
    }
}

/// The catalog and its positions, which are updated together.
#[derive(Debug, Default)]
pub(super) struct CatalogProgress {
    pub catalog: Arc<Catalog>,
    positions: watch::Sender<Positions>,
}

impl CatalogProgress {
    /// Starts from the given positions. `events` must rebuild the catalog as of those positions.
    pub fn initialize(&self, positions: Positions, events: &[SegmentEvent]) {
        self.positions.send_modify(|known| {
            events.iter().for_each(|event| self.catalog.apply(event));
            *known = positions;
        });
    }

    /// Returns the positions, and the events that rebuild the catalog as of those positions.
    pub fn snapshot(&self) -> (Positions, Vec<SegmentEvent>) {
        let positions = self.positions.borrow();
        (positions.clone(), self.catalog.events())
    }

    pub fn event_count(&self) -> i64 {
        self.positions.borrow().event_count()
    }

    pub fn position(&self, partition: i32) -> Position {
        self.positions.borrow().get(partition)
    }

    /// Moves a partition's read position.
    pub fn seek(&self, partition: i32, position: Position) {
        self.positions.send_modify(|positions| {
            positions.by_partition.insert(partition, position);
        });
    }

    /// Applies the new events in these batches. Every broker skips records that are not valid
    /// events.
    ///
    /// # Errors
    /// Fails if a batch is corrupt. The position stays before that batch, because another replica
    /// may have an intact copy.
    pub fn apply(&self, partition: i32, batches: Bytes) -> Result<(), BatchError> {
        for batch in Batches::new(batches) {
            let batch = batch?;
            let records = if batch.is_control() { Vec::new() } else { decode_records(&batch)? };
            self.positions.send_modify(|positions| {
                let next = positions.get(partition).offset;
                for record in records.iter().filter(|record| record.offset >= next) {
                    self.apply_record(partition, record);
                }
                let position = Position {
                    offset: batch.next_offset(),
                    last_epoch: LeaderEpoch(batch.partition_leader_epoch),
                };
                positions.by_partition.insert(partition, position);
            });
        }
        Ok(())
    }

    fn apply_record(&self, partition: i32, record: &Record) {
        match SegmentEvent::decode(&record.value.clone().unwrap_or_default()) {
            Ok(Some(event)) => self.catalog.apply(&event),
            Ok(None) => {}
            Err(reason) => {
                let offset = record.offset;
                tracing::warn!(
                    partition,
                    offset,
                    reason,
                    "skipping a record in {METADATA_TOPIC} that is not a valid event"
                );
            }
        }
    }

    /// Waits until the events before `offset` are applied.
    pub async fn wait_for_offset(&self, topic_id: Uuid, partition: i32, offset: i64) {
        let mut changes = self.positions.subscribe();
        let is_reached =
            |now: &Positions| now.topic_id == topic_id && now.get(partition).offset >= offset;
        // `self` owns the sender, so the channel cannot close.
        let _ = changes.wait_for(is_reached).await;
    }
}

/// Verifies a batch's CRC and returns its records.
pub(super) fn decode_records(batch: &Batch) -> Result<Vec<Record>, BatchError> {
    batch.check_crc()?;
    batch.records(DECOMPRESSED_BYTES_MAX)?.iter().collect()
}
