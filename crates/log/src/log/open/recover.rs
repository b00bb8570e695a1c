//! Scans a segment to rebuild its indexes. After a crash, this also truncates a torn tail.
//!
//! A crash cannot tear records that were synced. Invalid bytes in their place are damage, and intact
//! records may follow them, so the scan fails instead and leaves the segment unchanged.
use ottla_ids::LeaderEpoch;
use ottla_wire::records::{BatchError, BatchHeader, BatchView};
use ottla_world::padding::ZEROS;

use crate::append::transaction_marker;
use crate::config::LogConfig;
use crate::epochs::{EpochStart, LeaderEpochs};
use crate::error::{Error, Result};
use crate::log::durability::RecoveryMarker;
use crate::producers::Producers;
use crate::segment::{AppendedBatch, LazyFile, LocatedBatch, Scan, ScanResult, Segment};

/// The facts about a segment that distinguish damage from a torn tail.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentBounds {
    /// The log's recovery point before the scan.
    pub(super) recovery_point: i64,
    /// True if the log was closed cleanly.
    pub(super) is_clean: bool,
    /// Base offset of the next segment.
    pub(super) next_base: Option<i64>,
}

/// The end of a segment's valid batches.
struct Tail {
    next_offset: i64,
    /// The reason why the following bytes are invalid, unless there are none or they are padding.
    error: Option<BatchError>,
}

/// State rebuilt by scanning a segment.
pub(super) struct Recovery<'a> {
    pub(super) epochs: &'a mut LeaderEpochs,
    /// State as of the segment's base offset.
    pub(super) producers: &'a mut Producers,
    pub(super) config: &'a LogConfig,
    pub(super) recovery_marker: &'a mut RecoveryMarker,
    pub(super) bounds: SegmentBounds,
    /// The leader epoch checkpoint is complete below this offset.
    pub(super) epochs_known_to: i64,
}

impl SegmentBounds {
    /// Returns the base offset of the next segment if this whole segment was synced.
    pub(super) fn synced_next_base(&self) -> Option<i64> {
        self.next_base.filter(|next_base| self.is_clean || *next_base <= self.recovery_point)
    }

    /// Checks a segment without changing any file.
    pub(super) fn verify(&self, segment: &Segment) -> Result<()> {
        self.scan(segment.records(), |_, _| Ok(())).map(drop)
    }

    /// Visits the valid batches at the start of a file, and fails if synced records follow them.
    fn scan(
        &self,
        records: &LazyFile,
        mut visit: impl FnMut(&LocatedBatch, &BatchView<'_>) -> Result<()>,
    ) -> Result<Tail> {
        let end_offset = self.synced_next_base().unwrap_or(i64::MAX);
        let mut scan = Scan::batches(records, 0, records.len()?).below(end_offset);
        let mut next_offset = records.base_offset();
        let mut position = 0;
        let error = loop {
            let located = match scan.find()? {
                ScanResult::End => return Ok(Tail { next_offset, error: None }),
                ScanResult::Invalid(error) => break error,
                ScanResult::Batch(located) => located,
            };
            let batch = BatchView::first(scan.borrow(&located)?);
            match batch.and_then(|batch| batch.check_crc().map(|()| batch)) {
                Ok(batch) => visit(&located, &batch)?,
                Err(error) => break error,
            }
            next_offset = located.header.next_offset();
            position = located.end();
        };
        let is_padding = is_padding(records, position)?;
        let synced_to = match self.synced_next_base() {
            Some(next_base) => next_base,
            None if self.is_clean && !is_padding => i64::MAX,
            None => self.recovery_point,
        };
        if next_offset < synced_to {
            let detail = format!(
                "the synced batch at position {position}, offset {next_offset}, is damaged: {error}"
            );
            return Err(Error::corrupt(&records.path(), detail));
        }
        Ok(Tail { next_offset, error: (!is_padding).then_some(error) })
    }
}

/// Returns true if only zero padding follows `position`, which means that the process was killed but
/// no data was lost.
fn is_padding(records: &LazyFile, position: u64) -> Result<bool> {
    if records.len()?.saturating_sub(position) > ZEROS.len() as u64 {
        return Ok(false);
    }
    let mut bytes = vec![0; ZEROS.len()];
    let count = records.read_up_to(&mut bytes, position)?;
    Ok(bytes[..count].iter().all(|byte| *byte == 0))
}

impl Recovery<'_> {
    /// Scans the segment and returns the number of bytes truncated. The caller seals the segment.
    pub(super) fn run(&mut self, segment: &mut Segment) -> Result<u64> {
        let records = segment.records().duplicate();
        segment.reset()?;
        let mut epoch_scan = EpochScan::default();
        let bounds = self.bounds;
        let tail = bounds.scan(&records, |located, batch| {
            self.apply_batch(segment, located, batch)?;
            epoch_scan.observe(self.epochs, &located.header);
            Ok(())
        })?;
        epoch_scan.finish(self.epochs, self.epochs_known_to);
        let cut = records.len()? - segment.bytes();
        if let Some(error) = tail.error {
            tracing::warn!(
                file = %records.path().display(), position = segment.bytes(), cut, %error,
                "truncating incomplete or corrupt data at the end of a segment"
            );
            // Bytes after the last record of a synced segment do not affect the recovery point.
            if bounds.synced_next_base().is_none() {
                let recovery_point = bounds.recovery_point.min(tail.next_offset);
                self.recovery_marker.set_for_truncation(recovery_point)?;
            }
        }
        segment.truncate_to_tracked_size()?;
        Ok(cut)
    }

    fn apply_batch(
        &mut self,
        segment: &mut Segment,
        located: &LocatedBatch,
        batch: &BatchView<'_>,
    ) -> Result<()> {
        let header = &located.header;
        if !segment.can_hold(header.last_offset()) {
            let detail = format!(
                "offset {} is too far from the segment's base offset",
                header.last_offset()
            );
            return Err(segment.corrupt(detail));
        }
        let appended = AppendedBatch {
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
            bytes: header.size() as u64,
        };
        let interval = u64::try_from(self.config.index_interval_bytes).unwrap_or(0);
        segment.index_batch(&appended, interval)?;
        let marker = transaction_marker(batch).map_err(|detail| {
            segment.corrupt(format!("batch at {}: {detail}", located.position))
        })?;
        if let Some(aborted) = self.producers.apply(header, marker) {
            segment.append_aborted(aborted)?;
        }
        Ok(())
    }

    /// Reads the leader epochs of an intact segment.
    pub(super) fn read_epochs(epochs: &mut LeaderEpochs, segment: &Segment) -> Result<()> {
        let mut scan = Scan::headers(segment.records(), 0, segment.bytes());
        let mut epoch_scan = EpochScan::default();
        while let Some(located) = scan.next()? {
            epoch_scan.observe(epochs, &located.header);
        }
        epoch_scan.finish(epochs, 0);
        Ok(())
    }
}

/// Finds new leader epochs in a segment. The checksum does not cover a batch's epoch, so an epoch
/// counts only once the next batch does not contradict it.
#[derive(Default)]
struct EpochScan {
    unconfirmed: Option<EpochStart>,
}

impl EpochScan {
    fn observe(&mut self, epochs: &mut LeaderEpochs, header: &BatchHeader) {
        let leader_epoch = LeaderEpoch(header.partition_leader_epoch);
        if let Some(start) = self.unconfirmed.take()
            && (leader_epoch >= start.leader_epoch || leader_epoch == LeaderEpoch::NONE)
        {
            epochs.assign_in_memory(start.leader_epoch, start.start_offset);
        }
        if leader_epoch > epochs.latest().map_or(LeaderEpoch::NONE, |latest| latest.leader_epoch) {
            self.unconfirmed = Some(EpochStart { leader_epoch, start_offset: header.base_offset });
        }
    }

    /// Accepts a new epoch in the last batch, unless the checkpoint should already have listed it.
    fn finish(self, epochs: &mut LeaderEpochs, known_to: i64) {
        if let Some(start) = self.unconfirmed.filter(|start| start.start_offset >= known_to) {
            epochs.assign_in_memory(start.leader_epoch, start.start_offset);
        }
    }
}
