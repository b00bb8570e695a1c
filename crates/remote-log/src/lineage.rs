//! Pure. The remote segments that belong to a log.
//!
//! After an unclean election the store has records that the log has not. Two logs with the same leader epoch are equal up
//! to where the first of them ends it, so the newest epoch that a segment shares with the log says how much of it counts.
use std::ops::Range;
use std::sync::Arc;

use ottla_log::{EpochStart, Log};

use crate::metadata::{RemoteSegment, SegmentIndex};

/// Leader epochs and offsets of a log at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) log_start: i64,
    pub(crate) local_start: i64,
    pub(crate) log_end: i64,
}

/// Offsets of a log that are read from one remote segment.
#[derive(Clone, Debug)]
pub(crate) struct Piece {
    pub(crate) segment: Arc<RemoteSegment>,
    pub(crate) offsets: Range<i64>,
}

impl Lineage {
    pub(crate) fn of(log: &Log) -> Self {
        Self {
            epochs: log.leader_epochs().to_vec(),
            log_start: log.log_start_offset(),
            local_start: log.local_log_start_offset(),
            log_end: log.log_end_offset(),
        }
    }

    /// End of the offsets that a segment shares with the log; its start offset if there are none.
    pub(crate) fn shared_end(&self, segment: &RemoteSegment) -> i64 {
        let mut end_in_segment = segment.next_offset();
        for epoch in segment.leader_epochs.iter().rev() {
            if let Ok(index) =
                self.epochs.binary_search_by_key(&epoch.leader_epoch, |own| own.leader_epoch)
            {
                let end = self.epochs.get(index + 1).map_or(self.log_end, |next| next.start_offset);
                return end.min(end_in_segment).max(segment.start_offset);
            }
            end_in_segment = end_in_segment.min(epoch.start_offset);
        }
        segment.start_offset
    }

    /// The piece that begins at `offset` and reaches furthest, or else the first one after it.
    pub(crate) fn piece_from(&self, index: &SegmentIndex, offset: i64) -> Option<Piece> {
        let piece = |segment: &Arc<RemoteSegment>| {
            let offsets = offset.max(segment.start_offset)..self.shared_end(segment);
            (!offsets.is_empty()).then(|| Piece { segment: Arc::clone(segment), offsets })
        };
        let holding =
            index.finished_at(offset).filter_map(piece).max_by_key(|piece| piece.offsets.end);
        holding.or_else(|| index.finished_after(offset).find_map(piece))
    }

    /// The pieces from `offset` on, in order and without overlap.
    pub(crate) fn pieces<'a>(
        &'a self,
        index: &'a SegmentIndex,
        offset: i64,
    ) -> impl Iterator<Item = Piece> + 'a {
        let first = self.piece_from(index, offset);
        std::iter::successors(first, move |piece| self.piece_from(index, piece.offsets.end))
    }

    /// The ranges of this log's remote-only offsets that no finished segment holds, in order.
    pub(crate) fn gaps(&self, index: &SegmentIndex) -> Vec<Range<i64>> {
        let mut gaps = Vec::new();
        let mut next = self.log_start;
        for piece in self.pieces(index, self.log_start) {
            gaps.push(next..piece.offsets.start.min(self.local_start));
            next = piece.offsets.end;
        }
        gaps.push(next..self.local_start);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }

    /// True if a segment holds some of this log's records within `offsets`.
    pub(crate) fn holds_any(&self, segment: &RemoteSegment, offsets: &Range<i64>) -> bool {
        segment.start_offset.max(offsets.start) < self.shared_end(segment).min(offsets.end)
    }

    /// The last offset of the segments that hold the local records from their start on without a gap; if there are none,
    /// that of the segment before, or -1. Only segments count that the log has as a whole: a follower can begin after no
    /// other.
    pub(crate) fn highest_remote_offset(&self, index: &SegmentIndex) -> i64 {
        let is_whole =
            |segment: &&Arc<RemoteSegment>| self.shared_end(segment) == segment.next_offset();
        let end_from = |offset: i64| {
            index.finished_at(offset).filter(is_whole).map(|segment| segment.end_offset).max()
        };
        let ends = std::iter::successors(end_from(self.local_start), |end| end_from(end + 1));
        let before = || {
            index
                .finished_before(self.local_start)
                .filter(|segment| segment.end_offset >= self.log_start)
                .find(is_whole)
        };
        ends.last().or_else(|| before().map(|segment| segment.end_offset)).unwrap_or(-1)
    }

    /// The first offset that can be read: an earlier leader may have deleted segments from this log's start on.
    pub(crate) fn first_readable(&self, index: &SegmentIndex) -> i64 {
        let first = self.piece_from(index, self.log_start);
        first.map_or(self.local_start, |piece| piece.offsets.start.min(self.local_start))
    }

    /// True when the log start has passed all that a segment has of this log, and all its epochs. Segments of other
    /// epochs stay until then: another unclean election may return to them.
    pub(crate) fn has_passed(&self, segment: &RemoteSegment) -> bool {
        self.epochs.first().is_some_and(|first| {
            segment.last_epoch() < first.leader_epoch
                || (segment.last_epoch() == first.leader_epoch
                    && segment.end_offset < self.log_start)
        })
    }
}
