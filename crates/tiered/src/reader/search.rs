//! Searches the remote segments and then the local log.
use ottla_log::Log;

use crate::error::Result;
use crate::lineage::{Lineage, SegmentRange};
use crate::metadata::PartitionId;
use crate::storage::{RemoteStorage, with_tiered};
use crate::traits::LockedLog;

/// The next step of a search.
pub(super) enum SearchStep<T> {
    Remote(SegmentRange),
    /// The result from the local log, when no remote piece is left.
    Local(T),
}

impl RemoteStorage {
    /// Returns the first piece at or after `offset` that matches `may_have`, or else the result of
    /// `local`.
    pub(super) fn search<T>(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        offset: i64,
        may_have: impl Fn(&SegmentRange) -> bool,
        local: impl Fn(&Log) -> ottla_log::Result<T>,
    ) -> Result<SearchStep<T>> {
        loop {
            // The scan can be long, so it runs outside the log's lock to avoid blocking appends.
            let lineage = with_tiered(log, |log| Ok(Lineage::from_log(log)))?;
            let segment_range = self.catalog().with_index(partition, |index| {
                (lineage.segment_ranges(index, offset.max(lineage.log_start)))
                    .take_while(|segment_range| segment_range.offsets.start < lineage.local_start)
                    .find(&may_have)
            });
            if let Some(segment_range) = segment_range {
                return Ok(SearchStep::Remote(segment_range));
            }
            // Retry if local retention has since deleted a segment that the remote scan did not
            // cover.
            let result = with_tiered(log, |log| {
                let is_same = log.local_log_start_offset() == lineage.local_start;
                Ok(is_same.then(|| local(log)).transpose()?)
            })?;
            if let Some(result) = result {
                return Ok(SearchStep::Local(result));
            }
        }
    }
}
