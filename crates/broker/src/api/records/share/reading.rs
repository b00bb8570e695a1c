//! Waits for records and acquires them for a member.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::page_cache::look_up;
use ottla_replicas::{Counters, Registration, Waiter, WakeCondition};
use ottla_wire::messages::ShareFetchRequest;
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

use super::topics::TopicCache;
use crate::broker::Broker;
use crate::request::RequestContext;
use crate::shares::{AcquiredRecords, Member, OpenedSession, ShareFetch, ShareLeader};

/// The acquire mode in which the requested number of records is a strict limit (KIP-1206).
const EXACT: i8 = 1;

/// The limits that apply to the whole request.
pub(super) struct FetchLimits {
    bytes_min: usize,
    bytes_max: usize,
    records_max: i64,
    range_records: i64,
    is_exact: bool,
    pub deadline: Instant,
}

/// The outcome for one partition, which is `Ok(None)` if there are no records.
pub(super) struct PartitionRead {
    pub id: TopicIdPartition,
    pub outcome: Result<Option<AcquiredRecords>, ErrorCode>,
}

impl FetchLimits {
    pub fn from_request(
        broker: &Broker,
        context: &RequestContext,
        request: &ShareFetchRequest,
    ) -> Self {
        let mut bytes_max = request.max_bytes.min(broker.settings().fetch_bytes_max);
        let quota = &broker.quotas.fetched_bytes;
        if quota.is_set()
            && let Some(burst) = quota.burst(context)
        {
            bytes_max = bytes_max.min(burst as i32);
        }
        let wait_ms = u64::try_from(request.max_wait_ms).unwrap_or(0);
        Self {
            bytes_min: usize::try_from(request.min_bytes.min(bytes_max)).unwrap_or(0),
            bytes_max: usize::try_from(bytes_max).unwrap_or(0),
            records_max: i64::from(request.max_records),
            range_records: i64::from(request.batch_size),
            is_exact: request.share_acquire_mode == EXACT,
            deadline: Instant::now() + Duration::from_millis(wait_ms),
        }
    }
}

/// Acquires records for a member. Returns as soon as there are records, every partition has failed,
/// a partition's leader has changed, or the deadline has passed.
pub(super) async fn read(
    broker: &Broker,
    context: &RequestContext,
    member: &Member,
    opened: &OpenedSession,
    limits: &FetchLimits,
) -> Vec<PartitionRead> {
    if opened.partitions.is_empty() || limits.records_max <= 0 || limits.bytes_max == 0 {
        return Vec::new();
    }
    let leaders = leaders(broker, context, member, &opened.partitions);
    let fetch = limits.for_partition(member, opened);
    let waiter = Waiter::for_bytes(1);
    let mut registrations = None;
    loop {
        let is_expired = Instant::now() >= limits.deadline;
        let reads = if is_expired || look_up(|| has_enough(&leaders, limits, &fetch)).await {
            acquire(&leaders, &fetch).await
        } else {
            let without = leaders.iter().map(|(id, leader)| {
                let outcome = leader.as_ref().map(|_| None).map_err(|code| *code);
                PartitionRead { id: *id, outcome }
            });
            without.collect()
        };
        if is_expired || is_complete(&reads) {
            return reads;
        }
        if registrations.is_some() {
            // After a timeout, the next iteration makes a final attempt.
            let _ = tokio::time::timeout_at(limits.deadline, waiter.woken()).await;
        } else {
            // Changes between the attempt and the registration would not wake this request, so try
            // once more before sleeping.
            registrations = Some(register_waiter(&leaders, &waiter));
        }
    }
}

/// A share partition, or the reason why the member can't read it here.
type LeaderLookup = (TopicIdPartition, Result<Arc<ShareLeader>, ErrorCode>);

/// Looks up the request's share partitions, and starts loading any that have not been fetched from
/// yet.
fn leaders(
    broker: &Broker,
    context: &RequestContext,
    member: &Member,
    partitions: &[TopicIdPartition],
) -> Vec<LeaderLookup> {
    let image = broker.image();
    let mut topics = TopicCache::new(broker, context, &image);
    let mut leader = |id: TopicIdPartition| {
        let partition = topics.find(id)?;
        // A leader that has stood down would never have new records for the member.
        if partition.successor().is_some() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        broker.share_leader(&member.group_id, id.topic_id, &partition)
    };
    partitions.iter().map(|id| (*id, leader(*id))).collect()
}

/// Registers a waiter to be woken by appends and by released records.
fn register_waiter(leaders: &[LeaderLookup], waiter: &Waiter) -> Vec<Registration> {
    let found = leaders.iter().filter_map(|(_, leader)| leader.as_ref().ok());
    let waiters = found.flat_map(|leader| [leader.partition().waiters(), leader.waiters()]);
    waiters.map(|waiters| waiters.register(waiter, WakeCondition::Bytes)).collect()
}

/// Returns true if the partitions have `min_bytes` available in total, or if this broker no longer
/// leads one of them.
fn has_enough(leaders: &[LeaderLookup], limits: &FetchLimits, fetch: &ShareFetch) -> bool {
    if limits.bytes_min <= 1 {
        return true;
    }
    let found = leaders.iter().filter_map(|(_, leader)| leader.as_ref().ok());
    if found.clone().any(|leader| !leader.leads_in(leader.leader_epoch())) {
        return true;
    }
    found.map(|leader| leader.readable_bytes(fetch)).sum::<usize>() >= limits.bytes_min
}

/// Acquires records from each partition in turn, within the limits.
async fn acquire(leaders: &[LeaderLookup], fetch: &ShareFetch) -> Vec<PartitionRead> {
    let mut records_left = fetch.records_max;
    let mut reads = Vec::with_capacity(leaders.len());
    for (id, leader) in leaders {
        let outcome = match leader {
            Err(code) => Err(*code),
            Ok(_) if records_left <= 0 => Ok(None),
            Ok(leader) => {
                let fetch = ShareFetch { records_max: records_left, ..fetch.clone() };
                // An attempt that misses the page cache fails before it acquires any records.
                look_up(|| leader.fetch(&fetch)).await
            }
        };
        if let (Ok(Some(found)), Ok(leader)) = (&outcome, leader) {
            let records =
                found.ranges.iter().map(|range| range.last_offset - range.first_offset + 1);
            records_left -= records.sum::<i64>();
            Counters::add(&leader.partition().counters().bytes_out, found.slice.len() as u64);
        }
        reads.push(PartitionRead { id: *id, outcome });
    }
    reads
}

impl FetchLimits {
    /// Returns the limits for one of the session's partitions. The byte limit is split evenly.
    fn for_partition(&self, member: &Member, opened: &OpenedSession) -> ShareFetch {
        ShareFetch {
            member_id: Arc::clone(&member.member_id),
            session_opened_at: opened.opened_at,
            bytes_max: (self.bytes_max / opened.partitions.len().max(1)).max(1),
            records_max: self.records_max,
            range_records: self.range_records,
            is_exact: self.is_exact,
        }
    }
}

/// Returns true if the response should be sent now: there are records, the client must find a new
/// leader, or no partition is left to wait for.
fn is_complete(reads: &[PartitionRead]) -> bool {
    let is_moved = |code: &ErrorCode| {
        matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
    };
    reads.iter().any(|partition_read| match &partition_read.outcome {
        Ok(found) => found.is_some(),
        Err(code) => is_moved(code),
    }) || reads.iter().all(|partition_read| partition_read.outcome.is_err())
}
