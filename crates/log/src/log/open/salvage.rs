//! Removes the damaged batches from a log and keeps all others at their offsets.
//!
//! This is for a log that has no intact copy. Consumers skip the resulting gaps without an error,
//! and a lost marker can change the outcome of a transaction, so only an operator may request it.
use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_wire::records::BatchView;
use ottla_world::OpenMode;
use ottla_world::disk::write_all_at;

use super::files::create_rebuild_marker;
use super::{RecoveryProgress, UnopenedLog};
use crate::epochs::{EpochStart, LeaderEpochs, contradicting_epoch};
use crate::error::{Error, Result};
use crate::names::{CLEANED_SUFFIX, DAMAGED_SUFFIX, with_suffix};
use crate::segment::{LazyFile, Scan, ScanResult, Segment};

/// The empty file in a log's directory with which an operator requests this at the next startup.
pub(super) const SALVAGE_FILE: &str = "ottla-salvage";

/// Number of bytes copied at a time.
const COPY_BYTES: u64 = 1 << 20;

/// Position of the leader epoch in a batch.
const LEADER_EPOCH_AT: u64 = 12;

/// Adjacent batches with valid checksums and consecutive offsets.
#[derive(Clone, Debug)]
struct Run {
    bytes: Range<u64>,
    offsets: Range<i64>,
}

impl UnopenedLog {
    /// Salvages every segment and removes the request. After a crash, the next startup continues.
    pub(super) fn salvage(&mut self, progress: &RecoveryProgress) -> Result<()> {
        let directory = self.location.directory.clone();
        let recovery_point = self.options.recovery_point;
        let mut synced_end = self.options.log_start_offset;
        let base_offsets: Vec<i64> = self.segments.keys().copied().collect();
        let epochs = match LeaderEpochs::open(Arc::clone(&self.location.disk), &directory) {
            Err(Error::Corrupt { .. }) => Vec::new(),
            epochs => epochs?.entries().to_vec(),
        };
        for (index, &base_offset) in base_offsets.iter().enumerate() {
            if progress.is_stopped() {
                return Err(Error::Stopped { path: directory });
            }
            let next_base = base_offsets.get(index + 1).copied().unwrap_or(i64::MAX);
            let end = self.salvage_segment(base_offset, next_base)?;
            self.repair_epochs(base_offset, &epochs)?;
            if base_offset <= recovery_point {
                synced_end = synced_end.max(end);
            }
        }
        if synced_end < recovery_point {
            // The offsets of the lost records must not be assigned again.
            let config = &self.options.config;
            let now_ms = self.options.now_ms;
            let mut segment = Segment::create(&self.location, recovery_point, config, now_ms)?;
            segment.seal()?;
            self.segments.insert(recovery_point, Box::new(segment));
        }
        let disk = &self.location.disk;
        let sync_directory = || disk.sync_dir(&directory).map_err(Error::io("sync", &directory));
        sync_directory()?;
        let request = directory.join(SALVAGE_FILE);
        disk.remove_file(&request).map_err(Error::io("remove", &request))?;
        self.is_salvage_requested = false;
        sync_directory()
    }

    /// Rewrites a segment if it is damaged. Returns the offset after its last intact batch.
    fn salvage_segment(&mut self, base_offset: i64, next_base: i64) -> Result<i64> {
        let records = self.segments[&base_offset].records().duplicate();
        let end_offset = next_base.min(base_offset.saturating_add(1 << 31));
        let mut runs = ordered(&find_runs(&records, end_offset)?, base_offset);
        if !self.options.config.cleanup_policy.compact {
            drop_moved_past(&mut runs, base_offset, self.options.recovery_point);
        }
        let end = runs.last().map_or(base_offset, |run| run.offsets.end);
        let kept: Vec<Range<u64>> = runs.into_iter().map(|run| run.bytes).collect();
        let starts = std::iter::once(0).chain(kept.iter().map(|range| range.end));
        let ends = kept.iter().map(|range| range.start).chain([records.len()?]);
        let damaged: Vec<Range<u64>> =
            starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty()).collect();
        // Even next to intact batches, an index may be wrong or list records that are gone.
        create_rebuild_marker(&self.location, base_offset)?;
        self.unindexed.insert(base_offset);
        if damaged.is_empty() {
            return Ok(end);
        }
        let path = records.path();
        let rewritten = with_suffix(&path, CLEANED_SUFFIX);
        self.append_ranges(&records, &damaged, &with_suffix(&path, DAMAGED_SUFFIX))?;
        self.append_ranges(&records, &kept, &rewritten)?;
        let disk = &self.location.disk;
        disk.set_modified(&rewritten, records.modified_ms()?).map_err(Error::io("date", &path))?;
        disk.rename(&rewritten, &path).map_err(Error::io("rename", &rewritten))?;
        tracing::warn!(file = %path.display(), positions = ?damaged, "damaged bytes removed from a segment and kept in its .damaged file");
        let config = &self.options.config;
        let segment = Segment::open(&self.location, base_offset, config, self.options.now_ms)?;
        self.segments.insert(base_offset, Box::new(segment));
        Ok(end)
    }

    /// Restores the leader epochs of a segment's synced batches from the checkpoint.
    fn repair_epochs(&self, base_offset: i64, epochs: &[EpochStart]) -> Result<()> {
        let records = self.segments[&base_offset].records().duplicate();
        let mut scan = Scan::headers(&records, 0, records.len()?).below(self.recovery_point());
        let mut batches = 0;
        while let ScanResult::Batch(located) = scan.find()? {
            if let Some(epoch) = contradicting_epoch(epochs, &located.header) {
                let field = epoch.0.to_be_bytes();
                records.write(&mut [IoSlice::new(&field)], located.position + LEADER_EPOCH_AT)?;
                batches += 1;
            }
        }
        if batches > 0 {
            records.handle()?.sync_data().map_err(records.name().io_error("sync"))?;
            tracing::warn!(file = %records.path().display(), batches, "damaged leader epochs restored from the checkpoint");
        }
        Ok(())
    }

    /// Appends parts of a segment to the file at `path`, and syncs it.
    fn append_ranges(&self, records: &LazyFile, ranges: &[Range<u64>], path: &Path) -> Result<()> {
        let file =
            self.location.disk.open(path, OpenMode::Create).map_err(Error::io("create", path))?;
        let mut position = file.len().map_err(Error::io("stat", path))?;
        for range in ranges {
            for start in range.clone().step_by(COPY_BYTES as usize) {
                let mut bytes = vec![0; COPY_BYTES.min(range.end - start) as usize];
                records.read_exact(&mut bytes, start)?;
                write_all_at(file.as_ref(), &mut [IoSlice::new(&bytes)], position)
                    .map_err(Error::io("write", path))?;
                position += bytes.len() as u64;
            }
        }
        file.sync_all().map_err(Error::io("sync", path))
    }
}

/// Finds all batches with valid checksums, searching byte by byte after an invalid batch.
fn find_runs(records: &LazyFile, end_offset: i64) -> Result<Vec<Run>> {
    let len = records.len()?;
    let mut scan = Scan::batches(records, 0, len).below(end_offset);
    let mut runs: Vec<Run> = Vec::new();
    let mut position = 0;
    while position < len {
        scan.seek(position);
        let batch = match scan.find()? {
            ScanResult::Batch(located) => BatchView::first(scan.borrow(&located)?).ok(),
            ScanResult::Invalid(_) | ScanResult::End => None,
        };
        let Some(batch) = batch.filter(|batch| batch.check_crc().is_ok()) else {
            position += 1;
            continue;
        };
        let bytes = position..position + batch.size() as u64;
        position = bytes.end;
        match runs.last_mut() {
            Some(run) if run.bytes.end == bytes.start && run.offsets.end == batch.base_offset => {
                run.bytes.end = bytes.end;
                run.offsets.end = batch.next_offset();
            }
            _ => runs.push(Run { bytes, offsets: batch.base_offset..batch.next_offset() }),
        }
    }
    Ok(runs)
}

/// Drops the runs whose base offset is damaged, by the same rule as a scan.
fn ordered(runs: &[Run], base_offset: i64) -> Vec<Run> {
    let mut kept: Vec<Run> = Vec::new();
    for (index, run) in runs.iter().enumerate() {
        let lowest = kept.last().map_or(base_offset, |previous| previous.offsets.end);
        let contradicting = lowest + (run.offsets.end - run.offsets.start)..run.offsets.end;
        let is_too_high =
            runs.get(index + 1).is_some_and(|next| contradicting.contains(&next.offsets.start));
        if run.offsets.start >= lowest && !is_too_high {
            kept.push(run.clone());
        }
    }
    kept
}

/// Drops the last run if it follows a gap and would end at the recovery point without that gap. No
/// later batch contradicts its base offset, but the recovery point does.
fn drop_moved_past(runs: &mut Vec<Run>, base_offset: i64, recovery_point: i64) {
    let previous = runs.iter().rev().nth(1);
    let position = previous.map_or(0, |previous| previous.bytes.end);
    let lowest = previous.map_or(base_offset, |previous| previous.offsets.end);
    runs.pop_if(|last| {
        last.bytes.start == position
            && last.offsets.start >= recovery_point
            && lowest + (last.offsets.end - last.offsets.start) == recovery_point
    });
}
