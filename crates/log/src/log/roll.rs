//! Rolls new segments.
use std::sync::Arc;

use super::Log;
use super::durability::RollSync;
use super::status::Requirement;
use crate::error::{Error, Result};
use crate::names::FileKind;
use crate::segment::{AppendedBatch, Segment};

impl Log {
    /// Rolls a new segment unless the active segment is empty.
    pub fn roll(&mut self, now_ms: i64) -> Result<()> {
        self.mutate(Requirement::FreeSpace, |log| {
            if log.active().bytes() == 0 {
                return Ok(());
            }
            log.roll_at(log.next_base(), now_ms)
        })
    }

    /// Rolls if the active segment is older than `segment.ms`, as the next append would.
    pub fn roll_if_due(&mut self, now_ms: i64) -> Result<()> {
        self.mutate(Requirement::FreeSpace, |log| {
            let config = Arc::clone(&log.config);
            if log.active_mut().is_roll_due(now_ms, now_ms, &config)? {
                log.roll_at(log.next_base(), now_ms)?;
            }
            Ok(())
        })
    }

    /// Returns the base offset for the next segment, which is the offset after the last record. The
    /// log end offset may be higher, but recovery would mistake that gap for a lost tail.
    pub(super) fn next_base(&self) -> i64 {
        self.records_end.min(self.log_end)
    }

    /// Rolls if `batches` do not fit in the active segment or the segment is too old. A slow
    /// directory sync postpones the roll for as long as the segment's indexes have room.
    pub(super) fn roll_for(
        &mut self,
        batches: &[AppendedBatch],
        base_offset: i64,
        now_ms: i64,
    ) -> Result<()> {
        let config = Arc::clone(&self.config);
        let bytes = batches.iter().map(|batch| batch.bytes).sum();
        let last_offset = batches.last().map_or(base_offset, |batch| batch.last_offset);
        let timestamp = batches.iter().map(|batch| batch.max_timestamp).max().unwrap_or(-1);
        let active = self.active_mut();
        let is_due = active.is_full_for(bytes, last_offset, &config)?
            || active.is_roll_due(now_ms, timestamp, &config)?;
        if !is_due || (!self.prepare_roll()? && self.active().can_index(bytes, last_offset)?) {
            return Ok(());
        }
        let next_base = self.next_base();
        if last_offset - next_base <= i64::from(i32::MAX) {
            return self.roll_at(next_base, now_ms);
        }
        // The marker must be durably gone, or recovery would take this gap for a lost tail.
        self.roll_sync = None;
        self.roll_at(base_offset, now_ms)
    }

    /// Rolls a segment that has records, unless that would mean waiting for a slow disk.
    pub(super) fn try_roll(&mut self, now_ms: i64) -> Result<()> {
        if self.prepare_roll()? { self.roll_at(self.next_base(), now_ms) } else { Ok(()) }
    }

    /// Rolls a new segment at `base_offset`.
    pub(super) fn roll_at(&mut self, base_offset: i64, now_ms: i64) -> Result<()> {
        let is_synced = matches!(self.roll_sync.take(), Some(RollSync::Done));
        self.active_mut().seal()?;
        // The hold for a table counts from the modification time, and must not be shortened.
        if self.config.append_hold_ms.is_some() && self.config.table_hold_ms == 0 {
            self.active().date_back_if_copied(self.config.backfill_age_ms())?;
        }
        let replaced = self.segments.get(&base_offset).is_some_and(|segment| segment.bytes() > 0);
        if replaced || base_offset < self.active().base_offset() {
            let detail = format!("a segment at {base_offset} would overlap others");
            return Err(Error::corrupt(&self.directory, detail));
        }
        self.mark_unsynced_segment(base_offset)?;
        if !is_synced {
            self.sync_for_prefix_guarantee()?;
        }
        // If a gap follows the records, the recovery point may be past them. Lower it so that the
        // closed segment is synced.
        self.recovery_point = self.recovery_point.min(base_offset);
        // Take the snapshot at the new segment's base offset, so that recovery can start there.
        self.producers.set_end_offset(base_offset);
        if let Some(snapshot) = self.producers.take_snapshot()? {
            self.unsynced.paths.push(snapshot);
        }
        self.add_segment(base_offset, now_ms)
    }

    /// Returns true if the active segment has zero padding after its records, which is added at
    /// high write rates.
    pub fn has_padding(&self) -> bool {
        self.active().has_padding()
    }

    /// Trims the zero padding unless the log is still being written. Returns true if padding
    /// remains.
    pub fn trim_padding(&mut self, now_ms: i64) -> Result<bool> {
        self.mutate(Requirement::IntactRecords, |log| log.active_mut().trim_padding(now_ms))
    }

    /// Creates an empty active segment.
    pub(super) fn add_segment(&mut self, base_offset: i64, now_ms: i64) -> Result<()> {
        self.roll_sync = None;
        let created = Segment::create(&self.location, base_offset, &self.config, now_ms);
        if created.is_err() && !self.segments.contains_key(&base_offset) {
            // The next startup would mistake leftover files for a segment.
            let paths =
                Segment::without_files(&self.location, base_offset, &self.config, now_ms).paths();
            paths.iter().try_for_each(|path| self.remove_file(path))?;
        }
        let mut segment = created?;
        segment.set_jitter(jitter_ms(&self.config, &self.name, base_offset, now_ms));
        self.unsynced.names = true;
        self.recent.clear();
        self.segments.insert(base_offset, Box::new(segment));
        tracing::debug!(
            partition = %self.name,
            file = %FileKind::Records.path(&self.directory, base_offset).display(),
            "new segment"
        );
        Ok(())
    }
}

/// Returns a jitter below `segment.jitter.ms` that varies by partition and segment, so that logs do
/// not all roll at once.
fn jitter_ms(config: &crate::config::LogConfig, name: &str, base_offset: i64, now_ms: i64) -> i64 {
    let limit = config.segment_jitter_ms.min(config.roll_ms());
    if limit <= 0 {
        return 0;
    }
    let seed =
        name.bytes().fold(base_offset as u64 ^ (now_ms as u64).rotate_left(32), |mixed, byte| {
            (mixed ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
    (seed % limit.unsigned_abs()) as i64
}
