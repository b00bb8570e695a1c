//! Looks up offsets by timestamp across remote and local records.
use ottla_ids::LeaderEpoch;
use ottla_log::{Log, TimestampOffset, TimestampSearch, TimestampTarget};
use ottla_wire::records::BatchView;

use super::cursor::Cursor;
use super::search::SearchStep;
use crate::error::Result;
use crate::lineage::{Lineage, SegmentRange};
use crate::metadata::PartitionId;
use crate::storage::{RemoteStorage, blocking, with_tiered};
use crate::traits::LockedLog;

/// Number of bytes a search reads at a time.
const SEARCH_BYTES: usize = 256 << 10;

/// The result of searching the local records.
enum LocalResult {
    Found(Option<TimestampOffset>),
    /// Records were removed during the search, and may now be in remote storage only.
    Outdated,
}

impl RemoteStorage {
    /// Returns the first record with a timestamp at or after `timestamp`. This is
    /// [`Log::offset_for_timestamp`] extended to remote records. The caller must check the result
    /// against the high watermark.
    ///
    /// # Errors
    /// See [`RemoteStorage::read`].
    pub async fn offset_for_timestamp(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        timestamp: i64,
    ) -> Result<Option<TimestampOffset>> {
        self.loaded(partition).await?;
        let mut offset = 0;
        loop {
            let may_have =
                |segment_range: &SegmentRange| segment_range.segment.max_timestamp_ms >= timestamp;
            let local = |log: &Log| Ok(log.prepare_search(TimestampTarget::AtLeast(timestamp)));
            let segment_range = match self.search(partition, log, offset, may_have, local)? {
                SearchStep::Local(search) => match search_local(log, search).await? {
                    LocalResult::Found(found) => return Ok(found),
                    LocalResult::Outdated => continue,
                },
                SearchStep::Remote(segment_range) => segment_range,
            };
            if let Some(found) = self.find(partition, log, &segment_range, timestamp).await? {
                return Ok(Some(found));
            }
            offset = segment_range.offsets.end;
        }
    }

    /// Returns the first record with the largest timestamp. This is [`Log::max_timestamp_offset`]
    /// extended to remote records.
    ///
    /// # Errors
    /// See [`RemoteStorage::read`].
    pub async fn max_timestamp_offset(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
    ) -> Result<Option<TimestampOffset>> {
        self.loaded(partition).await?;
        let (lineage, mut best) = loop {
            let (lineage, search) = with_tiered(log, |log| {
                Ok((Lineage::from_log(log), log.prepare_search(TimestampTarget::Max)))
            })?;
            if let LocalResult::Found(found) = search_local(log, search).await? {
                break (lineage, found);
            }
        };
        let mut segment_ranges: Vec<SegmentRange> = self.catalog().with_index(partition, |index| {
            let segment_ranges = lineage.segment_ranges(index, lineage.log_start);
            segment_ranges
                .take_while(|segment_range| segment_range.offsets.start < lineage.local_start)
                .collect()
        });
        segment_ranges
            .sort_by_key(|segment_range| std::cmp::Reverse(segment_range.segment.max_timestamp_ms));
        let rank = |found: &TimestampOffset| (found.timestamp, -found.offset);
        for segment_range in segment_ranges {
            let at_best = (segment_range.segment.max_timestamp_ms, -segment_range.offsets.start);
            if best.as_ref().is_some_and(|best| rank(best) >= at_best) {
                break;
            }
            best = best
                .into_iter()
                .chain(self.largest_in(partition, log, &segment_range).await?)
                .max_by_key(rank);
        }
        Ok(best)
    }

    /// Returns the first record with the largest timestamp in a piece. The segment's largest
    /// timestamp may be outside the piece.
    async fn largest_in(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        segment_range: &SegmentRange,
    ) -> Result<Option<TimestampOffset>> {
        let found = self
            .find(partition, log, segment_range, segment_range.segment.max_timestamp_ms)
            .await?;
        if found.is_some() {
            return Ok(found);
        }
        let mut cursor = Cursor::new(self, partition, segment_range, SEARCH_BYTES).await?;
        cursor.seek().await?;
        let mut largest = None::<TimestampOffset>;
        let record_bytes_max = record_bytes_max(log)?;
        while let Some(header) = cursor.header().await? {
            let is_larger = |largest: Option<TimestampOffset>, timestamp| {
                timestamp > largest.map_or(-1, |found| found.timestamp)
            };
            if is_larger(largest, header.max_timestamp) {
                let bytes = cursor.peek(header.size()).await?;
                let leader_epoch = LeaderEpoch(header.partition_leader_epoch);
                let note = |offset, timestamp| {
                    if offset >= segment_range.offsets.start && is_larger(largest, timestamp) {
                        largest = Some(TimestampOffset { timestamp, offset, leader_epoch });
                    }
                    false
                };
                let walked = BatchView::first(&bytes)
                    .and_then(|batch| batch.find_record(record_bytes_max, note));
                walked.map_err(|error| cursor.damaged(error))?;
            }
            cursor.skip(header.size());
        }
        Ok(largest)
    }

    /// Returns the first record in a piece with a timestamp at or after `timestamp`.
    async fn find(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        segment_range: &SegmentRange,
        timestamp: i64,
    ) -> Result<Option<TimestampOffset>> {
        let record_bytes_max = record_bytes_max(log)?;
        let mut cursor = Cursor::new(self, partition, segment_range, SEARCH_BYTES).await?;
        cursor.skip_to_time(timestamp);
        cursor.seek().await?;
        while let Some(header) = cursor.header().await? {
            if header.max_timestamp >= timestamp {
                let bytes = cursor.peek(header.size()).await?;
                let is_match =
                    |offset, found| offset >= segment_range.offsets.start && found >= timestamp;
                let found = BatchView::first(&bytes)
                    .and_then(|batch| batch.find_record(record_bytes_max, is_match));
                if let Some((offset, timestamp)) = found.map_err(|error| cursor.damaged(error))? {
                    return Ok(Some(TimestampOffset {
                        timestamp,
                        offset,
                        leader_epoch: LeaderEpoch(header.partition_leader_epoch),
                    }));
                }
            }
            cursor.skip(header.size());
        }
        Ok(None)
    }
}

/// Runs a search without the log's lock.
async fn search_local(log: &impl LockedLog, mut search: TimestampSearch) -> Result<LocalResult> {
    let (found, search) = blocking(move || (search.run(), search)).await?;
    if with_tiered(log, |log| Ok(log.finish_search(&search)))? {
        Ok(LocalResult::Found(found?))
    } else {
        Ok(LocalResult::Outdated)
    }
}

/// Returns the log's `max.decompressed.message.bytes`.
fn record_bytes_max(log: &impl LockedLog) -> Result<usize> {
    with_tiered(log, |log| {
        Ok(usize::try_from(log.config().max_decompressed_message_bytes).unwrap_or(usize::MAX))
    })
}
