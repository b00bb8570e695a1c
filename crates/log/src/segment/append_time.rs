//! When a segment's last record was produced, for retention that does not trust old timestamps.
//!
//! That time is the file's modification time, which needs no stored format. A segment that was
//! filled by copying, such as a new replica's, would get the time of the copy and be kept up to twice
//! as long. Its timestamps apply instead, and its file is dated back when it is closed. Only the
//! copy of a backfill counts from the time of the copy, because it would otherwise expire at once.
use super::Segment;
use crate::error::Result;

impl Segment {
    /// Records that the last `bytes` were copied from another log.
    pub(crate) fn count_as_copied(&mut self, bytes: u64) {
        self.copied_bytes += bytes;
    }

    /// Returns the later of the maximum timestamp and the time of the last produced record.
    pub(crate) fn latest_time(&self, backfill_age_ms: i64) -> Result<i64> {
        let timestamp = self.retention_timestamp()?;
        if self.is_ordinary_copy(backfill_age_ms)? {
            return Ok(timestamp);
        }
        Ok(timestamp.max(self.modified_ms()?))
    }

    /// Gives the file of a sealed copy the time of its maximum timestamp.
    pub(crate) fn date_back_if_copied(&self, backfill_age_ms: i64) -> Result<()> {
        if !self.is_ordinary_copy(backfill_age_ms)? {
            return Ok(());
        }
        let timestamp = self.retention_timestamp()?;
        self.set_modified_ms(timestamp.min(self.modified_ms()?));
        Ok(())
    }

    /// Sets the file's modification time. A failure only delays the segment's expiration.
    pub(crate) fn set_modified_ms(&self, modified_ms: i64) {
        if let Err(error) = self.records.set_modified_ms(modified_ms) {
            tracing::debug!(%error, "cannot set the modification time of a segment");
        }
    }

    /// Returns true if the whole segment was copied, and is not a backfill.
    fn is_ordinary_copy(&self, backfill_age_ms: i64) -> Result<bool> {
        if self.bytes == 0 || self.copied_bytes < self.bytes {
            return Ok(false);
        }
        Ok(self.modified_ms()?.saturating_sub(self.retention_timestamp()?) <= backfill_age_ms)
    }
}
