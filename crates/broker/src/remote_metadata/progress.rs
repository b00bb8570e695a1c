//! The events that the catalogue has taken: a position in each partition of the topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_remote_log::{Catalogue, Event, METADATA_TOPIC};
use ottla_wire::Uuid;
use ottla_wire::records::{Batch, BatchError, Batches, Record};
use tokio::sync::watch;

/// The size of a batch's records, unpacked, beyond which they count as unreadable.
const UNPACKED_BYTES_MAX: usize = 64 << 20;

/// The place behind the last event that was read from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub offset: i64,
    /// Leader epoch of that event; −1 before the first.
    pub last_epoch: i32,
}

impl Position {
    pub const fn at(offset: i64) -> Self {
        Self { offset, last_epoch: -1 }
    }
}

/// Positions in the topic with one id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Positions {
    pub topic_id: Uuid,
    pub by_partition: BTreeMap<i32, Position>,
}

impl Positions {
    fn get(&self, partition: i32) -> Position {
        self.by_partition.get(&partition).copied().unwrap_or(Position::at(0))
    }

    /// Number of the events before them.
    pub fn event_count(&self) -> i64 {
        self.by_partition.values().map(|position| position.offset).sum()
    }
}

/// The catalogue and its positions, which change together.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub catalogue: Arc<Catalogue>,
    positions: watch::Sender<Positions>,
}

impl Progress {
    /// Begins with a topic at these positions, behind which `events` lead.
    pub fn begin(&self, positions: Positions, events: &[Event]) {
        self.positions.send_modify(|known| {
            events.iter().for_each(|event| self.catalogue.apply(event));
            *known = positions;
        });
    }

    /// The positions, and events that rebuild the catalogue as it is there.
    pub fn snapshot(&self) -> (Positions, Vec<Event>) {
        let positions = self.positions.borrow();
        (positions.clone(), self.catalogue.events())
    }

    pub fn event_count(&self) -> i64 {
        self.positions.borrow().event_count()
    }

    pub fn position(&self, partition: i32) -> Position {
        self.positions.borrow().get(partition)
    }

    /// Goes on reading a partition at another place.
    pub fn seek(&self, partition: i32, position: Position) {
        self.positions.send_modify(|positions| {
            positions.by_partition.insert(partition, position);
        });
    }

    /// Applies the events in these batches that are new. A record that is no event is passed over, by every broker alike.
    ///
    /// # Errors
    /// A batch is damaged. The position stays before it: another replica may have it whole.
    pub fn apply(&self, partition: i32, batches: Bytes) -> Result<(), BatchError> {
        for batch in Batches::new(batches) {
            let batch = batch?;
            let records = if batch.is_control() { Vec::new() } else { records_of(&batch)? };
            self.positions.send_modify(|positions| {
                let next = positions.get(partition).offset;
                for record in records.iter().filter(|record| record.offset >= next) {
                    self.apply_record(partition, record);
                }
                let position = Position {
                    offset: batch.next_offset(),
                    last_epoch: batch.partition_leader_epoch,
                };
                positions.by_partition.insert(partition, position);
            });
        }
        Ok(())
    }

    fn apply_record(&self, partition: i32, record: &Record) {
        match Event::decode(&record.value.clone().unwrap_or_default()) {
            Ok(Some(event)) => self.catalogue.apply(&event),
            Ok(None) => {}
            Err(reason) => {
                let offset = record.offset;
                tracing::warn!(
                    partition,
                    offset,
                    reason,
                    "a record of {METADATA_TOPIC} is no event, and is passed over"
                );
            }
        }
    }

    /// Waits until the events before `offset` are applied.
    pub async fn reached(&self, topic_id: Uuid, partition: i32, offset: i64) {
        let mut changes = self.positions.subscribe();
        let is_there =
            |now: &Positions| now.topic_id == topic_id && now.get(partition).offset >= offset;
        // The sender is a part of `self`, so it is not dropped meanwhile.
        let _ = changes.wait_for(is_there).await;
    }
}

/// The records of a batch that is whole.
pub(super) fn records_of(batch: &Batch) -> Result<Vec<Record>, BatchError> {
    batch.check_crc()?;
    batch.records(UNPACKED_BYTES_MAX)?.iter().collect()
}
