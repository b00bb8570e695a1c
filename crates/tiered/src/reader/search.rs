//! Searches the remote segments and then the local log.
use ottla_log::Log;

use crate::error::Result;
use crate::lineage::{Lineage, Piece};
use crate::metadata::PartitionId;
use crate::seams::LockedLog;
use crate::storage::{RemoteStorage, with_tiered};

/// The next step of a search.
pub(super) enum Next<T> {
    Remote(Piece),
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
        may_have: impl Fn(&Piece) -> bool,
        local: impl Fn(&Log) -> ottla_log::Result<T>,
    ) -> Result<Next<T>> {
        loop {
            // The scan can be long, so it runs outside the log's lock to avoid blocking appends.
            let lineage = with_tiered(log, |log| Ok(Lineage::of(log)))?;
            let piece = self.catalogue().with_index(partition, |index| {
                (lineage.pieces(index, offset.max(lineage.log_start)))
                    .take_while(|piece| piece.offsets.start < lineage.local_start)
                    .find(&may_have)
            });
            if let Some(piece) = piece {
                return Ok(Next::Remote(piece));
            }
            // Retry if local retention has since deleted a segment that the remote scan did not
            // cover.
            let answer = with_tiered(log, |log| {
                let is_same = log.local_log_start_offset() == lineage.local_start;
                Ok(is_same.then(|| local(log)).transpose()?)
            })?;
            if let Some(answer) = answer {
                return Ok(Next::Local(answer));
            }
        }
    }
}
