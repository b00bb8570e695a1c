//! Reads remote batches for a fetch, along with their aborted transactions.
use bytes::Bytes;
use ottla_log::{AbortedTransaction, Isolation, Log, ReadError, ReadOptions};
use ottla_wire::records::{BatchHeader, BatchViews};

use super::cursor::Cursor;
use super::search::SearchStep;
use crate::error::{Error, Result};
use crate::lineage::{Lineage, SegmentRange};
use crate::metadata::PartitionId;
use crate::objects::SegmentKeys;
use crate::storage::{RemoteStorage, blocking, with_tiered};
use crate::traits::LockedLog;

/// The result of a read, consisting of complete batches from one segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteRecords {
    /// Starts with the batch that contains the requested offset, or else the next batch.
    pub records: Bytes,
    /// The aborted transactions in `records`. Set only for [`Isolation::TransactionCommitted`].
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
}

impl RemoteStorage {
    /// Like [`Log::read`], but for offsets before the local log start offset. After startup, waits
    /// until the partition's segments are known. An offset that turns out to be local is read from
    /// disk.
    ///
    /// # Errors
    /// Returns [`Error::OutOfRange`] for an offset before the log start offset, including when its
    /// segment expires during the read.
    pub async fn read(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        options: ReadOptions,
    ) -> Result<RemoteRecords> {
        self.loaded(partition).await?;
        let read = self.read_from(partition, log, options).await;
        let offset = options.start_offset;
        // Segments are deleted after the log start has passed them.
        if offset < with_tiered(log, |log| Ok(log.log_start_offset()))? {
            return Err(Error::OutOfRange { offset });
        }
        read
    }

    async fn read_from(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        options: ReadOptions,
    ) -> Result<RemoteRecords> {
        let mut offset = options.start_offset;
        loop {
            let (lineage, bound) = with_tiered(log, |log| {
                Ok((Lineage::from_log(log), bound(log, options.isolation)))
            })?;
            if offset < lineage.log_start {
                return Err(Error::OutOfRange { offset });
            }
            if offset >= lineage.local_start {
                return self.read_local(log, ReadOptions { start_offset: offset, ..options }).await;
            }
            let Some(mut segment_range) = self.range_at(partition, &lineage, offset) else {
                offset = self.end_of_gap(partition, &lineage, offset).await?;
                continue;
            };
            // Compaction may have emptied the end of a segment before the topic was tiered.
            offset = segment_range.offsets.end;
            segment_range.offsets.end = segment_range.offsets.end.min(bound);
            let records = match self.read_range(partition, &segment_range, options).await? {
                Some(records) => records,
                None if offset < bound => continue,
                None => Bytes::new(),
            };
            let aborted_transactions = match options.isolation {
                Isolation::TransactionCommitted => {
                    Some(self.aborted_in(partition, log, &records).await?)
                }
                Isolation::LogEnd | Isolation::HighWatermark => None,
            };
            return Ok(RemoteRecords { records, aborted_transactions });
        }
    }

    fn range_at(
        &self,
        partition: &PartitionId,
        lineage: &Lineage,
        offset: i64,
    ) -> Option<SegmentRange> {
        let segment_range =
            self.catalog().with_index(partition, |index| lineage.range_from(index, offset));
        segment_range.filter(|segment_range| segment_range.offsets.start == offset)
    }

    /// Returns the next readable offset after an offset that is not in any known segment. A gap at
    /// the start of the log is an error until the leader advances the log start offset. A later gap
    /// is skipped, because a consumer that resets to the beginning would never get past it.
    async fn end_of_gap(
        &self,
        partition: &PartitionId,
        lineage: &Lineage,
        offset: i64,
    ) -> Result<i64> {
        self.catch_up(partition).await?;
        let (first, next) = (self.catalog()).with_index(partition, |index| {
            (lineage.first_readable(index), lineage.range_from(index, offset))
        });
        if offset < first {
            return Err(Error::OutOfRange { offset });
        }
        let next = next.map_or(lineage.local_start, |segment_range| {
            segment_range.offsets.start.min(lineage.local_start)
        });
        if next > offset {
            let gap = offset..next;
            let found = self.find_unlisted(partition, lineage, std::slice::from_ref(&gap)).await?;
            if !found.complete.is_empty() {
                // The leader will re-register these segments, so the consumer must wait instead of
                // skipping them.
                return Err(Error::OutOfRange { offset });
            }
            tracing::warn!(%partition, offset, next, "records are missing in remote storage: skipping them");
        }
        Ok(next)
    }

    /// Reads complete batches from the start of a piece. Returns `None` if it has no batches.
    async fn read_range(
        &self,
        partition: &PartitionId,
        segment_range: &SegmentRange,
        options: ReadOptions,
    ) -> Result<Option<Bytes>> {
        if segment_range.offsets.is_empty() {
            return Ok(None);
        }
        let mut cursor = Cursor::new(self, partition, segment_range, options.max_bytes).await?;
        cursor.seek().await?;
        let Some(first) = cursor.header().await? else { return Ok(None) };
        let bytes_max = options.max_bytes.max(if options.min_one_batch { first.size() } else { 0 });
        // Scanning from the index entry used up part of the buffer. Accept a shorter read instead
        // of sending another request.
        let bytes = cursor.peek(first.size().max(bytes_max / 2).min(bytes_max)).await?;
        let bytes = bytes.slice(..bytes.len().min(bytes_max));
        let within =
            headers(&bytes).take_while(|header| header.base_offset < segment_range.offsets.end);
        Ok(Some(bytes.slice(..within.map(|header| header.size()).sum::<usize>())))
    }

    async fn read_local(
        &self,
        log: &impl LockedLog,
        options: ReadOptions,
    ) -> Result<RemoteRecords> {
        let read = with_tiered(log, |log| {
            log.read(options).map_err(|error| match error {
                ReadError::OutOfRange { offset, .. } => Error::OutOfRange { offset },
                ReadError::Storage(error) => error.into(),
            })
        })?;
        let slice = read.slice;
        let bytes = blocking(move || slice.read()).await??;
        let records = bytes.slice(..headers(&bytes).map(|header| header.size()).sum::<usize>());
        Ok(RemoteRecords { records, aborted_transactions: read.aborted_transactions })
    }

    /// Finds the aborted transactions in `records`. Their markers can be in the same segment, a
    /// later remote segment or the local log.
    async fn aborted_in(
        &self,
        partition: &PartitionId,
        log: &impl LockedLog,
        records: &[u8],
    ) -> Result<Vec<AbortedTransaction>> {
        let mut aborted = Vec::new();
        let transactional: Vec<BatchHeader> =
            headers(records).filter(BatchHeader::is_transactional).collect();
        let Some((first, last)) = transactional.first().zip(transactional.last()) else {
            return Ok(aborted);
        };
        let mut offset = first.base_offset;
        let bound = last.next_offset();
        loop {
            let may_have =
                |segment_range: &SegmentRange| !segment_range.segment.is_transaction_index_empty;
            let local = |log: &Log| log.aborted_transactions(offset, bound);
            let SegmentRange { segment, offsets } =
                match self.search(partition, log, offset, may_have, local)? {
                    SearchStep::Remote(segment_range) => segment_range,
                    SearchStep::Local(local) => return Ok([aborted, local].concat()),
                };
            offset = offsets.end;
            let keys = SegmentKeys::new(partition, &segment);
            let collected = self.manifest(&segment, &keys).await?.indexes.collect_aborted(
                offsets,
                bound,
                &mut aborted,
            );
            if collected.map_err(|detail| {
                self.unreadable(&keys.indexes, format!("transaction index: {detail}"))
            })? {
                return Ok(aborted);
            }
        }
    }
}

fn bound(log: &Log, isolation: Isolation) -> i64 {
    match isolation {
        Isolation::LogEnd => log.log_end_offset(),
        Isolation::HighWatermark => log.high_watermark(),
        Isolation::TransactionCommitted => log.last_stable_offset(),
    }
}

/// Iterates over the headers of the complete batches at the start of `bytes`.
fn headers(bytes: &[u8]) -> impl Iterator<Item = BatchHeader> {
    BatchViews::new(bytes).map_while(|batch| batch.ok().map(|batch| *batch.header()))
}
