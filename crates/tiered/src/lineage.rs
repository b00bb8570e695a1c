//! Determines which remote segments belong to a log. Performs no I/O.
//!
//! After an unclean election, remote storage can contain records that are not part of the log, at
//! offsets that the log has reused. Offsets therefore do not identify records, but leader epochs
//! do. Two logs that contain the same leader epoch are identical up to the lower of their end
//! offsets for that epoch. The newest epoch that a segment shares with the log thus determines how
//! much of the segment is valid.
use std::ops::Range;
use std::sync::Arc;

use ottla_log::{EpochStart, Log};

use crate::metadata::{RemoteSegment, SegmentIndex};

/// A snapshot of a log's leader epochs and offsets.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) log_start: i64,
    pub(crate) local_start: i64,
    pub(crate) log_end: i64,
}

/// A range of log offsets served by a single remote segment.
#[derive(Clone, Debug)]
pub(crate) struct SegmentRange {
    pub(crate) segment: Arc<RemoteSegment>,
    pub(crate) offsets: Range<i64>,
}

impl Lineage {
    pub(crate) fn from_log(log: &Log) -> Self {
        Self {
            epochs: log.leader_epochs().to_vec(),
            log_start: log.log_start_offset(),
            local_start: log.local_log_start_offset(),
            log_end: log.log_end_offset(),
        }
    }

    /// Returns the exclusive end of the offsets that a segment shares with the log, or the
    /// segment's start offset if it shares none.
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

    /// Returns the longest piece that starts at `offset`, or else the first piece after it.
    pub(crate) fn range_from(&self, index: &SegmentIndex, offset: i64) -> Option<SegmentRange> {
        let segment_range = |segment: &Arc<RemoteSegment>| {
            let offsets = offset.max(segment.start_offset)..self.shared_end(segment);
            (!offsets.is_empty()).then(|| SegmentRange { segment: Arc::clone(segment), offsets })
        };
        let holding = index
            .finished_at(offset)
            .filter_map(segment_range)
            .max_by_key(|segment_range| segment_range.offsets.end);
        holding.or_else(|| index.finished_after(offset).find_map(segment_range))
    }

    /// Returns non-overlapping pieces in offset order, starting at `offset`.
    pub(crate) fn segment_ranges<'a>(
        &'a self,
        index: &'a SegmentIndex,
        offset: i64,
    ) -> impl Iterator<Item = SegmentRange> + 'a {
        let first = self.range_from(index, offset);
        std::iter::successors(first, move |segment_range| {
            self.range_from(index, segment_range.offsets.end)
        })
    }

    /// Returns the ranges of remote-only offsets that no finished segment covers, in ascending
    /// order.
    pub(crate) fn gaps(&self, index: &SegmentIndex) -> Vec<Range<i64>> {
        let mut gaps = Vec::new();
        let mut next = self.log_start;
        for segment_range in self.segment_ranges(index, self.log_start) {
            gaps.push(next..segment_range.offsets.start.min(self.local_start));
            next = segment_range.offsets.end;
        }
        gaps.push(next..self.local_start);
        gaps.retain(|gap| !gap.is_empty());
        gaps
    }

    /// Returns true if a segment contains any of this log's records within `offsets`.
    pub(crate) fn holds_any(&self, segment: &RemoteSegment, offsets: &Range<i64>) -> bool {
        segment.start_offset.max(offsets.start) < self.shared_end(segment).min(offsets.end)
    }

    /// Returns the last offset of the contiguous remote segments that cover the start of the local
    /// log. If there are none, returns the last offset of the preceding segment, or -1. Only
    /// segments that belong entirely to the log are considered, because a follower can bootstrap
    /// only from those.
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

    /// Returns the first readable offset. It can exceed the log start offset if an earlier leader
    /// deleted segments.
    ///
    /// A log without epochs below its local log start offset keeps only the remote segments that
    /// lead up to that offset without a gap. Its epochs either were lost, in which case there is no
    /// gap, or show a deletion whose log start offset was never checkpointed. That deletion may
    /// have removed local segments that had not been copied.
    pub(crate) fn first_readable(&self, index: &SegmentIndex) -> i64 {
        if self.epochs.first().is_none_or(|first| first.start_offset >= self.local_start) {
            return self.gaps(index).last().map_or(self.log_start, |gap| gap.end);
        }
        let first = self.range_from(index, self.log_start);
        first.map_or(self.local_start, |segment_range| {
            segment_range.offsets.start.min(self.local_start)
        })
    }

    /// Returns true if the log start offset has passed all of a segment's records in this log, and
    /// all of its epochs. Segments from diverging epochs are kept until then, because another
    /// unclean election could make them valid again.
    pub(crate) fn has_passed(&self, segment: &RemoteSegment) -> bool {
        self.epochs.first().is_some_and(|first| {
            segment.last_epoch() < first.leader_epoch
                || (segment.last_epoch() == first.leader_epoch
                    && segment.end_offset < self.log_start)
        })
    }
}
