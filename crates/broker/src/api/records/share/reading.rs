//! The wait for records, and their acquisition.

use std::sync::Arc;
use std::time::Duration;

use ottla_replicas::{Counters, Registration, Until, Waiter};
use ottla_wire::ErrorCode;
use ottla_wire::messages::ShareFetchRequest;
use tokio::time::Instant;

use super::topics::Topics;
use crate::broker::Broker;
use crate::request::RequestContext;
use crate::shares::{AcquiredRecords, Member, OpenedSession, PartitionId, ShareFetch, ShareLeader};

/// Acquire mode in which the number of records is no more than what is asked for (KIP-1206).
const EXACT: i8 = 1;

/// The limits of a request as a whole.
pub(super) struct Wanted {
    bytes_min: usize,
    bytes_max: usize,
    records_max: i64,
    range_records: i64,
    is_exact: bool,
    pub deadline: Instant,
}

/// The outcome in one partition. `None` without records.
pub(super) struct Reading {
    pub id: PartitionId,
    pub outcome: Result<Option<AcquiredRecords>, ErrorCode>,
}

impl Wanted {
    pub fn of(broker: &Broker, context: &RequestContext, request: &ShareFetchRequest) -> Self {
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

/// Acquires records for a member, as soon as there are some, every partition fails, one has another leader, or the time
/// is over.
pub(super) async fn read(
    broker: &Broker,
    context: &RequestContext,
    member: &Member,
    opened: &OpenedSession,
    wanted: &Wanted,
) -> Vec<Reading> {
    if opened.partitions.is_empty() || wanted.records_max <= 0 || wanted.bytes_max == 0 {
        return Vec::new();
    }
    let leaders = leaders(broker, context, member, &opened.partitions);
    let fetch = wanted.of_partition(member, opened);
    let waiter = Waiter::for_bytes(1);
    let mut joined = None;
    loop {
        let is_over = Instant::now() >= wanted.deadline;
        let readings = if is_over || has_enough(&leaders, wanted, &fetch) {
            acquire(&leaders, &fetch)
        } else {
            let without = leaders.iter().map(|(id, leader)| {
                let outcome = leader.as_ref().map(|_| None).map_err(|code| *code);
                Reading { id: *id, outcome }
            });
            without.collect()
        };
        if is_over || is_complete(&readings) {
            return readings;
        }
        if joined.is_some() {
            // When the time is over the next look decides.
            let _ = tokio::time::timeout_at(wanted.deadline, waiter.woken()).await;
        } else {
            // What happened since the look did not wake this request: it looks again before it sleeps.
            joined = Some(join(&leaders, &waiter));
        }
    }
}

/// A share partition, or the reason why the member can't read it here.
type Led = (PartitionId, Result<Arc<ShareLeader>, ErrorCode>);

/// The share partitions of a request. Those that nobody has fetched from yet begin to load.
fn leaders(
    broker: &Broker,
    context: &RequestContext,
    member: &Member,
    partitions: &[PartitionId],
) -> Vec<Led> {
    let image = broker.image();
    let mut topics = Topics::new(broker, context, &image);
    let mut leader = |id: PartitionId| {
        let partition = topics.find(id)?;
        broker.share_leader(&member.group_id, id.0, &partition)
    };
    partitions.iter().map(|id| (*id, leader(*id))).collect()
}

/// Has a waiter woken by appends, and by records that are given back.
fn join(leaders: &[Led], waiter: &Waiter) -> Vec<Registration> {
    let found = leaders.iter().filter_map(|(_, leader)| leader.as_ref().ok());
    let waiters = found.flat_map(|leader| [leader.partition().waiters(), leader.waiters()]);
    waiters.map(|waiters| waiters.join(waiter, Until::Bytes)).collect()
}

/// True when the partitions together have the bytes that a request wants at the least, or one of them has ended.
fn has_enough(leaders: &[Led], wanted: &Wanted, fetch: &ShareFetch) -> bool {
    if wanted.bytes_min <= 1 {
        return true;
    }
    let found = leaders.iter().filter_map(|(_, leader)| leader.as_ref().ok());
    if found.clone().any(|leader| !leader.leads_in(leader.leader_epoch())) {
        return true;
    }
    found.map(|leader| leader.readable_bytes(fetch)).sum::<usize>() >= wanted.bytes_min
}

/// Acquires records in one partition after the other, as far as the limits go.
fn acquire(leaders: &[Led], fetch: &ShareFetch) -> Vec<Reading> {
    let mut records_left = fetch.records_max;
    let readings = leaders.iter().map(|(id, leader)| {
        let outcome = match leader {
            Err(code) => Err(*code),
            Ok(_) if records_left <= 0 => Ok(None),
            Ok(leader) => leader.fetch(&ShareFetch { records_max: records_left, ..fetch.clone() }),
        };
        if let (Ok(Some(found)), Ok(leader)) = (&outcome, leader) {
            let records =
                found.ranges.iter().map(|range| range.last_offset - range.first_offset + 1);
            records_left -= records.sum::<i64>();
            Counters::add(&leader.partition().counters().bytes_out, found.slice.len() as u64);
        }
        Reading { id: *id, outcome }
    });
    readings.collect()
}

impl Wanted {
    /// The part of one of the session's partitions: each has the same number of bytes.
    fn of_partition(&self, member: &Member, opened: &OpenedSession) -> ShareFetch {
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

/// True when a response should not wait: with records, for a client that must find another leader, and without any
/// partition to wait for.
fn is_complete(readings: &[Reading]) -> bool {
    let is_moved = |code: &ErrorCode| {
        matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
    };
    readings.iter().any(|reading| match &reading.outcome {
        Ok(found) => found.is_some(),
        Err(code) => is_moved(code),
    }) || readings.iter().all(|reading| reading.outcome.is_err())
}
