//! A search through the remote segments that ends in the local ones.
use ottla_log::Log;

use crate::error::Result;
use crate::lineage::{Lineage, Piece};
use crate::metadata::PartitionId;
use crate::seams::LockedLog;
use crate::storage::{RemoteStorage, with_tiered};

/// The next step of a search.
pub(super) enum Next<T> {
    Remote(Piece),
    /// No remote piece is left, and this is the answer of the local records.
    Local(T),
}

impl RemoteStorage {
    /// The first piece from `offset` on for which `may_have` holds, or else the answer of `local`.
    pub(super) fn search<T>(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        offset: i64,
        may_have: impl Fn(&Piece) -> bool,
        local: impl Fn(&Log) -> ottla_log::Result<T>,
    ) -> Result<Next<T>> {
        loop {
            // The walk may be long, so appends do not wait for it.
            let lineage = with_tiered(log, |log| Ok(Lineage::of(log)))?;
            let piece = self.catalogue().with_index(partition, |index| {
                (lineage.pieces(index, offset.max(lineage.log_start)))
                    .take_while(|piece| piece.offsets.start < lineage.local_start)
                    .find(&may_have)
            });
            if let Some(piece) = piece {
                return Ok(Next::Remote(piece));
            }
            // Local retention may have taken a segment that the walk has left out.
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
