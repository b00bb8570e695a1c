//! Rebuilds the producer state that snapshots do not cover by replaying batches.
use ottla_wire::records::BatchView;

use super::Log;
use crate::append::transaction_marker;
use crate::error::{Error, Result};
use crate::producers::Producers;
use crate::segment::{Scan, Segment};

/// How far to read back from a snapshot to find batches that a producer may retry. A producer's
/// in-flight batches are close together, although interleaved with other producers' batches.
const READ_BACK_BYTES: u64 = 64 << 20;

impl Log {
    /// Loads the latest snapshot and replays the following batches up to the log end offset. State
    /// that is already current is kept, because a snapshot may hold only each producer's last
    /// batch, and a producer may retry several batches after a crash.
    pub(super) fn reload_producers(&mut self, now_ms: i64) -> Result<()> {
        let start = self.retained_start_offset();
        if self.producers.end_offset() == self.log_end {
            self.producers.remove_snapshots_outside(start, self.log_end)?;
            self.producers.log_start_moved(start);
            self.producers.expire(now_ms);
            return Ok(());
        }
        self.producers.reload(start, self.log_end, now_ms)?;
        if self.producers.end_offset() >= self.log_end {
            return Ok(());
        }
        let from = self.floor_base(self.producers.end_offset());
        for segment in self.segments.range(from..).map(|(_, segment)| segment) {
            replay(&mut self.producers, segment, self.log_end)?;
        }
        self.producers.set_end_offset(self.log_end);
        Ok(())
    }

    /// Reads the batches before the snapshot at `end`, for producers with several batches in
    /// flight. This is rarely needed, so it is done once, on demand.
    pub(super) fn read_back_producers(&mut self, end: i64) -> Result<()> {
        let earlier = match self.read_back(end) {
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(partition = %self.name, %error, "cannot read the producers' earlier batches: retried batches may be rejected");
                self.producers.empty_at(end)
            }
            read => read?,
        };
        self.producers.remember_earlier(&earlier);
        Ok(())
    }

    /// Builds producer state from the records shortly before `end`.
    fn read_back(&self, end: i64) -> Result<Producers> {
        let start = self.read_back_from(end, READ_BACK_BYTES)?;
        let mut earlier = self.producers.empty_at(start);
        let from = self.floor_base(start);
        for segment in self.segments.range(from..end.max(from)).map(|(_, segment)| segment) {
            replay(&mut earlier, segment, end)?;
        }
        Ok(earlier)
    }

    /// Returns the offset that is about `bytes_max` bytes before `end`. It may precede the log
    /// start offset: if the retry of a deleted batch is rejected, its producer bumps the epoch and
    /// duplicates the later batches too.
    pub(super) fn read_back_from(&self, end: i64, bytes_max: u64) -> Result<i64> {
        let mut start = end;
        let mut left = bytes_max;
        for (base_offset, segment) in self.segments.range(..end).rev() {
            let bytes =
                segment.find_offset(end)?.map_or(segment.bytes(), |location| location.position);
            if bytes > left {
                let bound = segment.bound_at(bytes - left)?;
                start = bound.map_or(start, |bound| bound.min(start));
                break;
            }
            start = *base_offset;
            left -= bytes;
        }
        Ok(start)
    }
}

/// Applies a segment's batches below `end` that the producer state does not include yet.
pub(super) fn replay(producers: &mut Producers, segment: &Segment, end: i64) -> Result<()> {
    let start = producers.end_offset().max(segment.base_offset());
    let Some(location) = segment.find_offset(start)? else { return Ok(()) };
    let mut scan = Scan::headers(segment.records(), location.position, segment.bytes());
    while let Some(located) = scan.next()? {
        let header = located.header;
        if header.base_offset >= end {
            break;
        }
        let damaged =
            |detail: String| segment.corrupt(format!("batch at {}: {detail}", located.position));
        let marker = if header.is_control() && header.has_producer_id() {
            let bytes = scan.borrow(&located)?;
            let batch = BatchView::first(bytes).map_err(|error| damaged(error.to_string()))?;
            transaction_marker(&batch).map_err(damaged)?
        } else {
            None
        };
        // Aborted transactions are already in the transaction index.
        let _ = producers.apply(&header, marker);
    }
    Ok(())
}
