//! The state that a log will have after a truncation, which is read beforehand without its lock.
use super::Log;
use super::replay::replay;
use crate::error::{Error, Result};
use crate::producers::Producers;
use crate::segment::{Segment, TimestampAt};

/// The inputs of one truncation.
pub(super) struct TruncationPlan {
    offset: i64,
    log_end: i64,
    /// The segments from the snapshot to the truncation offset.
    readers: Vec<Segment>,
    snapshot: Option<i64>,
    /// `None` if the truncation removes no batch, so that the log's producer state stays valid.
    producers: Option<Producers>,
}

/// The result of reading a plan's inputs.
pub(super) enum PlanOutcome {
    Ready(Box<RemainingState>),
    /// The snapshot at this offset must be removed first.
    DamagedSnapshot(i64),
}

/// The state of the records that a truncation keeps.
pub(super) struct RemainingState {
    pub(super) producers: Option<Producers>,
    /// The maximum timestamp in the last segment.
    pub(super) largest: TimestampAt,
}

impl TruncationPlan {
    /// Plans a truncation to an offset within the log's segments, without accessing the disk.
    pub(super) fn new(log: &Log, offset: i64) -> Self {
        let start = log.producer_history_start().min(offset);
        let snapshot = log.producers.newest_snapshot_within(start, offset);
        let producers = (log.producers.end_offset() != offset).then(|| {
            let mut producers = log.producers.empty_at(start);
            producers.set_synced_to(log.recovery_point.min(offset));
            producers
        });
        let segments = log.segments.range(log.floor_base(snapshot.unwrap_or(start))..=offset);
        let readers = segments.map(|(_, segment)| segment.reader()).collect();
        Self { offset, log_end: log.log_end, readers, snapshot, producers }
    }

    /// Reads the snapshot and the batches after it.
    pub(super) fn read(&mut self, now_ms: i64) -> Result<PlanOutcome> {
        let mut producers = self.producers.take();
        if let (Some(producers), Some(snapshot)) = (&mut producers, self.snapshot) {
            match producers.load_unexpired(snapshot, now_ms) {
                Err(error @ Error::Corrupt { .. }) => {
                    tracing::warn!(%error, "damaged producer snapshot removed");
                    return Ok(PlanOutcome::DamagedSnapshot(snapshot));
                }
                loaded => loaded?,
            }
        }
        let last = self.readers.last_mut().expect("a segment contains the truncation offset");
        last.truncate_in_memory(self.offset)?;
        let largest = last.largest_below(self.offset)?;
        if let Some(producers) = producers.as_mut().filter(|at| at.end_offset() < self.offset) {
            for reader in &self.readers {
                replay(producers, reader, self.offset)?;
                reader.release();
            }
            producers.set_end_offset(self.offset);
        }
        Ok(PlanOutcome::Ready(Box::new(RemainingState { producers, largest })))
    }

    /// Returns true if the log still has the batches that the plan has read.
    pub(super) fn applies_to(&self, log: &Log) -> bool {
        log.log_end == self.log_end
            && self.readers.last().map(Segment::base_offset) == Some(log.floor_base(self.offset))
            && self.readers.iter().all(|reader| log.is_current(reader))
    }
}
