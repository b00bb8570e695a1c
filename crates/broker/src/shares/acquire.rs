//! Reads records from the log and acquires them for a share group member.

use std::collections::HashSet;
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_log::{AbortedTransaction, FileSlice, Isolation, SliceBatch};
use ottla_replicas::{Fetch, FetchResult, PartitionRequest, Tier};
use ottla_share_partition::{AcquireRequest, LogBatch, SharePartition};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;

use super::keys::read_keys;
use super::leader::{AcquiredRecords, ShareFetch, ShareLeader};
use super::unpack::read_error;

/// Maximum number of log reads per fetch. Each read that acquires nothing skips a range with no
/// deliverable records.
const READS_MAX: usize = 16;

/// Maximum number of batch headers parsed per read. This keeps a large read of tiny batches cheap
/// when few records are needed.
const BATCHES_MAX: usize = 10_000;

/// The limits for one log read.
#[derive(Clone, Copy)]
pub(super) struct ReadLimits {
    pub bytes_max: usize,
    pub records_max: i64,
}

/// One or more batches read from the log.
pub(super) struct LogBatches {
    pub slice: FileSlice,
    pub offset_ranges: Vec<LogBatch>,
    pub locations: Vec<SliceBatch>,
}

/// Acquires records for a member. Returns `None` if none are currently available.
pub(super) fn acquire(
    leader: &ShareLeader,
    records: &mut SharePartition,
    isolation: Isolation,
    fetch: &ShareFetch,
    now: MonotonicTime,
) -> Result<Option<AcquiredRecords>, ErrorCode> {
    for _ in 0..READS_MAX {
        let has_new_keys = read_keys(leader, records, isolation)?;
        let Some(fetch_offset) = records.fetch_offset() else {
            if has_new_keys {
                continue;
            }
            return Ok(None);
        };
        let limits = ReadLimits { bytes_max: fetch.bytes_max, records_max: fetch.records_max };
        let start_offset = records.start_offset();
        let Some(LogBatches { slice, offset_ranges, locations }) =
            read_batches(leader, records, fetch_offset, isolation, limits)?
        else {
            if records.start_offset() > start_offset {
                continue;
            }
            return Ok(None);
        };
        let acquisition = AcquireRequest {
            member: Arc::clone(&fetch.member_id),
            fetch_offset,
            records_max: fetch.records_max,
            range_records: fetch.range_records,
            is_exact: fetch.is_exact,
        };
        let ranges = records.acquire(&acquisition, &offset_ranges, now);
        if let (Some(first), Some(last)) = (ranges.first(), ranges.last()) {
            let begin = locations
                .partition_point(|location| location.header.last_offset() < first.first_offset);
            let end = locations
                .partition_point(|location| location.header.base_offset <= last.last_offset);
            let slice = slice.truncated(locations[end - 1].end).after(locations[begin].start);
            return Ok(Some(AcquiredRecords { slice, ranges }));
        }
    }
    // There is more to skip. Wake the fetch to continue later, so that other requests can run
    // first.
    leader.waiters().changed();
    Ok(None)
}

/// Reads the batches starting at `offset` and updates the share partition's log start offset.
/// Returns `None` at the end of the log, before its start, or while a remote read is pending.
pub(super) fn read_batches(
    leader: &ShareLeader,
    records: &mut SharePartition,
    offset: i64,
    isolation: Isolation,
    limits: ReadLimits,
) -> Result<Option<LogBatches>, ErrorCode> {
    let (found, _) = match read(leader, offset, isolation, limits.bytes_max) {
        Err(ErrorCode::OffsetOutOfRange) => {
            records.set_log_start_offset(leader.partition().log_offsets()?.log_start);
            return Ok(None);
        }
        found => found?,
    };
    records.set_log_start_offset(found.offsets.log_start);
    let Some(slice) = found.slice.filter(|slice| !slice.is_empty()) else { return Ok(None) };
    let aborted = found.aborted_transactions.unwrap_or_default();
    let (offset_ranges, locations) = batches(&slice, offset, limits.records_max, aborted)?;
    Ok((!offset_ranges.is_empty()).then_some(LogBatches { slice, offset_ranges, locations }))
}

/// Reads the log starting at `fetch_offset`. The result is empty while a remote read is pending.
pub(super) fn read(
    leader: &ShareLeader,
    fetch_offset: i64,
    isolation: Isolation,
    bytes_max: usize,
) -> Result<(FetchResult, Tier), ErrorCode> {
    let request = PartitionRequest {
        fetch_offset,
        log_start_offset: -1,
        bytes_max: i32::try_from(bytes_max).unwrap_or(i32::MAX),
        current_leader_epoch: Some(leader.leader_epoch()),
        last_fetched_epoch: None,
    };
    let fetch = Fetch {
        replica: None,
        replica_epoch: BrokerEpoch::NONE,
        only_from_leader: true,
        isolation,
        bytes_left: bytes_max,
        min_one_batch: true,
    };
    leader.partition().fetch_any_tier(&request, &fetch)
}

/// Returns the offset ranges and slice positions of enough batches to supply `records_max` records.
fn batches(
    slice: &FileSlice,
    fetch_offset: i64,
    records_max: i64,
    aborted: Vec<AbortedTransaction>,
) -> Result<(Vec<LogBatch>, Vec<SliceBatch>), ErrorCode> {
    let mut transactions = AbortedTransactions::new(aborted);
    let mut offset_ranges = Vec::new();
    let mut locations = Vec::new();
    let mut found = 0;
    for batch in slice.batches().take(BATCHES_MAX) {
        let batch = batch.map_err(read_error)?;
        let first_offset = batch.header.base_offset;
        let last_offset = batch.header.last_offset();
        let has_records = !transactions.should_skip(&batch);
        if last_offset < fetch_offset {
            continue;
        }
        offset_ranges.push(LogBatch { first_offset, last_offset, has_records });
        locations.push(batch);
        if has_records {
            found += last_offset - first_offset.max(fetch_offset) + 1;
        }
        // Some of these records may already be in flight, so collect twice as many as requested.
        if found >= records_max.saturating_mul(2) {
            break;
        }
    }
    // The base offset after a gap may be damaged. The log checks it when a read starts there.
    if let [.., previous, last] = &offset_ranges[..]
        && previous.last_offset + 1 < last.first_offset
    {
        offset_ranges.pop();
        locations.pop();
    }
    Ok((offset_ranges, locations))
}

/// Tracks which aborted transactions are open while batches are scanned in offset order.
struct AbortedTransactions {
    /// Sorted by first offset, descending.
    upcoming: Vec<AbortedTransaction>,
    open: HashSet<i64>,
}

impl AbortedTransactions {
    fn new(mut aborted: Vec<AbortedTransaction>) -> Self {
        aborted.sort_by_key(|aborted| std::cmp::Reverse(aborted.first_offset));
        Self { upcoming: aborted, open: HashSet::new() }
    }

    /// Returns true for batches that are not delivered: transaction markers and aborted batches.
    fn should_skip(&mut self, batch: &SliceBatch) -> bool {
        let header = &batch.header;
        while let Some(next) =
            self.upcoming.pop_if(|next| next.first_offset <= header.last_offset())
        {
            self.open.insert(next.producer_id);
        }
        if header.is_control() {
            // An aborted transaction ends at its producer's next marker.
            self.open.remove(&header.producer_id);
            return true;
        }
        header.is_transactional() && self.open.contains(&header.producer_id)
    }
}
