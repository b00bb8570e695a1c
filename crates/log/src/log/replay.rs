//! Rebuilds the producer state that snapshots do not cover by replaying batches.
use ottla_wire::records::BatchView;

use super::{Log, LogLock, LogSteps};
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
        let start = self.producer_history_start();
        if self.producers.end_offset() == self.log_end {
            self.producers.remove_snapshots_outside(start, self.log_end)?;
            self.producers.expire(now_ms);
        } else {
            self.producers.reload(start, self.log_end, now_ms)?;
        }
        if self.producers.end_offset() < self.log_end {
            let from = self.floor_base(self.producers.end_offset());
            for segment in self.segments.range(from..).map(|(_, segment)| segment) {
                replay(&mut self.producers, segment, self.log_end)?;
            }
            self.producers.set_end_offset(self.log_end);
        }
        self.producers.log_start_moved(self.retained_start_offset());
        Ok(())
    }

    /// Returns the lowest offset from which the producer state can be rebuilt.
    ///
    /// Unlike Kafka, the log also uses the snapshots and batches at and below its start offset. If it
    /// forgot the producers of deleted records, it would accept their retries out of order or twice.
    pub(super) fn producer_history_start(&self) -> i64 {
        self.retained_start_offset().min(self.first_base())
    }

    /// See [`LogSteps::read_back_producers`]. `end` is the offset of the loaded snapshot.
    pub(super) fn read_back_producers(&mut self, end: i64) -> Result<()> {
        assert_eq!(self.producers.unread_end(), Some(end));
        LogSteps::new(self).read_back_producers()
    }

    /// Returns readers of the segments that hold the last `bytes_max` bytes before `end`.
    pub(super) fn readers_before(&self, end: i64, bytes_max: u64) -> Vec<Segment> {
        let mut readers = Vec::new();
        let mut bytes = 0;
        for (_, segment) in self.segments.range(..end).rev() {
            // Any part of the newest segment may be after `end`.
            if !readers.is_empty() {
                bytes += segment.bytes();
            }
            readers.push(segment.reader());
            if bytes > bytes_max {
                break;
            }
        }
        readers.reverse();
        readers
    }
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Reads the batches before the loaded snapshot, for producers with several batches in flight.
    /// This is rarely needed, so it is done once, on demand.
    pub fn read_back_producers(&mut self) -> Result<()> {
        let prepare = |log: &mut Log| {
            let end = log.producers.unread_end();
            Ok(end.map(|end| {
                (end, log.readers_before(end, READ_BACK_BYTES), log.producers.empty_at(end))
            }))
        };
        while let Some((end, readers, mut earlier)) = self.locked(prepare)? {
            let outcome = read_back(&mut earlier, &readers, end);
            self.locked(|log| {
                if log.producers.unread_end() != Some(end) || !readers.iter().all(|reader| log.is_current(reader)) {
                    return Ok(());
                }
                match outcome {
                    Err(error @ Error::Corrupt { .. }) => {
                        tracing::warn!(partition = %log.name, %error, "cannot read the producers' earlier batches: retried batches may be rejected");
                        earlier = log.producers.empty_at(end);
                    }
                    read => read?,
                }
                log.producers.remember_earlier(&earlier);
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Builds producer state from the records shortly before `end`.
fn read_back(earlier: &mut Producers, readers: &[Segment], end: i64) -> Result<()> {
    earlier.set_end_offset(read_back_from(readers, end, READ_BACK_BYTES)?);
    for reader in readers {
        replay(earlier, reader, end)?;
        reader.release();
    }
    Ok(())
}

/// Returns the offset that is about `bytes_max` bytes before `end`. It may precede the log start
/// offset: if the retry of a deleted batch is rejected, its producer bumps the epoch and duplicates
/// the later batches too.
pub(super) fn read_back_from(readers: &[Segment], end: i64, bytes_max: u64) -> Result<i64> {
    let mut start = end;
    let mut left = bytes_max;
    for reader in readers.iter().rev() {
        let bytes = reader.find_offset(end)?.map_or(reader.bytes(), |location| location.position);
        if bytes > left {
            let bound = reader.bound_at(bytes - left)?;
            return Ok(bound.map_or(start, |bound| bound.min(start)));
        }
        reader.release();
        start = reader.base_offset();
        left -= bytes;
    }
    Ok(start)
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
