//! Exports a log's producer state and leader epochs at an offset, and imports them into a log that
//! was rebuilt from its batches.
use bytes::Bytes;
use ottla_wire::records::BatchView;

use super::status::Requirement;
use super::{FileSlice, Log};
use crate::append::transaction_marker;
use crate::epochs::{EpochStart, epochs_within};
use crate::error::{Error, Result};
use crate::producers::Producers;

/// A log's producer state at a given offset. It can be read without the log's lock.
#[derive(Debug)]
pub struct ProducersAt(ProducerSource);

#[derive(Debug)]
enum ProducerSource {
    Snapshot(Bytes),
    /// An earlier state and the batches to replay on top of it.
    Earlier(Box<Producers>, Vec<FileSlice>),
}

impl Log {
    /// Returns the number of compactions installed since the log was opened.
    pub fn compactions(&self) -> u64 {
        self.compactions
    }

    /// Locates the producer state that results from the batches below `offset`. `known` is an
    /// earlier result and its offset, which avoids rereading the batches before it.
    pub fn producers_at(&self, offset: i64, known: Option<(i64, &Bytes)>) -> Result<ProducersAt> {
        if offset >= self.log_end {
            return Ok(ProducersAt(ProducerSource::Snapshot(self.producers.snapshot_bytes()?)));
        }
        let mut earlier = self.producers.newest_snapshot_up_to(offset)?;
        let useful = earlier.end_offset().max(self.log_start)..=offset;
        if let Some((at, bytes)) = known.filter(|(at, _)| useful.contains(at)) {
            earlier = self.producers.decode_snapshot(at, bytes)?;
        }
        let slices = self.slices(earlier.end_offset()..offset)?;
        Ok(ProducersAt(ProducerSource::Earlier(Box::new(earlier), slices)))
    }

    /// Returns true if [`Log::adopt_history`] would sync the log, which a flush can do beforehand
    /// without the lock.
    pub fn history_needs_sync(
        &self,
        end: i64,
        producer_snapshot: &Bytes,
        now_ms: i64,
    ) -> Result<bool> {
        let mut producers = self.producers.decode_snapshot(end, producer_snapshot)?;
        producers.expire(now_ms);
        Ok(self.log_end <= end && !self.producers.agrees_with(&producers))
    }

    /// Imports the history of another log after its batches up to `end` have been copied. Batches
    /// alone do not reveal the epochs and producers whose records were removed by retention or
    /// compaction. If this log extends past `end`, only unknown producers are added, and `epochs`
    /// must reach the log end offset.
    ///
    /// # Errors
    /// Returns [`Error::Corrupt`] for a corrupt snapshot, leaving the log unchanged. Also fails on
    /// I/O errors.
    pub fn adopt_history(
        &mut self,
        end: i64,
        epochs: &[EpochStart],
        producer_snapshot: &Bytes,
        now_ms: i64,
    ) -> Result<()> {
        let mut producers = self.producers.decode_snapshot(end, producer_snapshot)?;
        producers.expire(now_ms);
        if self.log_end > end {
            // A log that starts later may have missed batches that make the snapshot obsolete.
            if self.retained_start_offset() <= end {
                self.producers.add_unknown(producers);
            }
            return self.mutate(Requirement::DirectoryEntries, |log| log.adopt_epochs(epochs));
        }
        self.mutate(Requirement::IntactRecords, |log| {
            if !log.producers.agrees_with(&producers) {
                // Only a snapshot at a segment's base offset survives every restart.
                if log.active().bytes() > 0 {
                    log.roll_at(log.next_base(), now_ms)?;
                }
                let base_offset = log.active().base_offset();
                let path = log.producers.replace(base_offset, producer_snapshot)?;
                log.unsynced.paths.push(path);
                log.sync_truncation()?;
            }
            log.log_end = end;
            log.adopt_epochs(epochs)
        })
    }

    /// Merges another log's epochs into this log's. In a log filled with compacted batches, each
    /// epoch starts at its first surviving batch, so the earlier start offset wins.
    fn adopt_epochs(&mut self, theirs: &[EpochStart]) -> Result<()> {
        let end = self.log_end;
        let theirs = epochs_within(theirs, self.retained_start_offset()..end);
        let Some(last) = theirs.last().map(|last| last.leader_epoch) else { return Ok(()) };
        // An epoch that was announced when the log was shorter has no records at that start offset.
        let is_real = |own: &&EpochStart| own.leader_epoch <= last || own.start_offset >= end;
        let mut all: Vec<EpochStart> =
            self.epochs.entries().iter().filter(is_real).copied().collect();
        all.extend(theirs);
        all.sort_by_key(|at| (at.leader_epoch, at.start_offset));
        all.dedup_by_key(|at| at.leader_epoch);
        let mut joined: Vec<EpochStart> = Vec::with_capacity(all.len());
        for next in all {
            joined.retain(|earlier| earlier.start_offset < next.start_offset);
            joined.push(next);
        }
        if joined != self.epochs.entries() {
            self.epochs.replace(joined)?;
        }
        Ok(())
    }
}

impl ProducersAt {
    /// Returns the producer state in the `.snapshot` file format. Blocks on disk I/O.
    pub fn read(self, now_ms: i64) -> Result<Bytes> {
        let (mut producers, slices) = match self.0 {
            ProducerSource::Snapshot(bytes) => return Ok(bytes),
            ProducerSource::Earlier(producers, slices) => (producers, slices),
        };
        for slice in &slices {
            for batch in slice.batches() {
                let batch = batch?;
                let mut marker = None;
                if batch.header.is_control() {
                    let bytes = slice.clone().truncated(batch.end).after(batch.start).read()?;
                    let view = BatchView::first(&bytes).map_err(|error| error.to_string());
                    marker = view.and_then(|view| transaction_marker(&view)).map_err(|detail| {
                        let offset = batch.header.base_offset;
                        Error::corrupt(producers.directory(), format!("offset {offset}: {detail}"))
                    })?;
                }
                // Aborted transactions are already in the transaction index.
                let _ = producers.apply(&batch.header, marker);
            }
        }
        producers.expire(now_ms);
        producers.snapshot_bytes()
    }
}
