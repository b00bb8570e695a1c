//! Recovers a segment after a crash: keeps the valid batches, truncates a torn tail, and rebuilds
//! the indexes.
use ottla_ids::LeaderEpoch;
use ottla_wire::records::{BatchError, BatchHeader, BatchView};

use crate::append::transaction_marker;
use crate::config::LogConfig;
use crate::epochs::{EpochStart, LeaderEpochs};
use crate::error::Result;
use crate::log::durability::RecoveryMarker;
use crate::producers::Producers;
use crate::segment::{AppendedBatch, LocatedBatch, Scan, ScanResult, Segment};

/// State rebuilt by scanning a segment.
pub(super) struct Recovery<'a> {
    pub(super) epochs: &'a mut LeaderEpochs,
    /// State as of the segment's base offset.
    pub(super) producers: &'a mut Producers,
    pub(super) config: &'a LogConfig,
    pub(super) recovery_marker: &'a mut RecoveryMarker,
    /// Recovery point before the scan.
    pub(super) recovery_point: i64,
    /// The leader epoch checkpoint is complete below this offset.
    pub(super) epochs_known_to: i64,
}

impl Recovery<'_> {
    /// Scans the segment and returns the number of bytes truncated. The caller seals the segment.
    pub(super) fn run(&mut self, segment: &mut Segment) -> Result<u64> {
        let records = segment.records().duplicate();
        let end = records.len()?;
        segment.reset()?;
        let mut scan = Scan::batches(&records, 0, end);
        let mut expected = segment.base_offset();
        let mut epoch_scan = EpochScan::default();
        let broken = loop {
            let located = match scan.find()? {
                ScanResult::End => break None,
                ScanResult::Invalid(error) => break Some(error),
                ScanResult::Batch(located) => located,
            };
            let bytes = scan.borrow(&located)?;
            let whole = BatchView::first(bytes).and_then(|batch| batch.check_crc().map(|()| batch));
            match whole {
                // The CRC does not cover the base offset: a torn write may leave zeros there.
                Ok(batch)
                    if batch.base_offset < expected || batch.last_offset() < batch.base_offset =>
                {
                    let base_offset = batch.base_offset;
                    let last_offset = batch.last_offset();
                    break Some(BatchError::OffsetRange { base_offset, last_offset });
                }
                Ok(batch) => {
                    expected = batch.next_offset();
                    self.apply_batch(segment, &located, &batch)?;
                    epoch_scan.observe(self.epochs, &located.header);
                }
                Err(error) => break Some(error),
            }
        };
        epoch_scan.finish(self.epochs, self.epochs_known_to);
        self.epochs.write_pending_unless_full()?;
        let cut = end - segment.bytes();
        if let Some(error) = broken
            && !segment.ends_in_padding()?
        {
            tracing::warn!(
                file = %records.path().display(), position = segment.bytes(), cut, %error,
                "truncating incomplete or corrupt data at the end of a segment"
            );
            self.recovery_marker.set_for_truncation(self.recovery_point.min(expected))?;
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

    /// Reads the leader epochs of an intact segment. The checkpoint is written only after all
    /// segments have been read, so that a crash cannot leave it incomplete.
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
