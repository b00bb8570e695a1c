//! Delays a fetch until enough records are available.

use ottla_log::{FileSlice, Isolation};
use ottla_replicas::{FetchResult, Registration, Tier, Waiter, WakeCondition};
use tokio::time::Instant;

use super::params::FetchParams;
use super::read::{FoundRecords, PartitionRead, read_all};
use crate::broker::Broker;

/// Reads until there are enough records, a partition fails, or the deadline passes.
pub(super) async fn read_enough(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    mut reads: Vec<PartitionRead>,
) -> Vec<PartitionRead> {
    if reads.is_empty() {
        return reads;
    }
    let mut first_high_watermarks = None;
    loop {
        let is_first = first_high_watermarks.is_none();
        let bytes = read_all(broker, listener, params, &mut reads, is_first).await;
        let committed = high_watermarks(&reads);
        let known = *first_high_watermarks.get_or_insert(committed);
        let has_update = (params.sends_high_watermark && committed > known) || is_urgent(&reads);
        if reads.iter().any(|partition_read| tier(partition_read) != Tier::Local) {
            if awaits_remote(&reads, bytes, params) {
                read_remote(broker, listener, params, &mut reads).await;
            }
            return reads;
        }
        let Some(deadline) = params.deadline.filter(|deadline| *deadline > Instant::now()) else {
            return reads;
        };
        if bytes >= params.bytes_min || has_update {
            return reads;
        }
        let missing = i64::try_from(params.bytes_min - bytes).unwrap_or(i64::MAX);
        let waiter = Waiter::for_bytes(missing);
        let _registrations = register_waiter(&reads, &waiter, params);
        // An append between the read and the registration would not have woken this request.
        if reads.iter().any(|partition_read| has_advanced(partition_read, params)) {
            continue;
        }
        if params.replica.is_none() {
            // After a timeout, the next iteration does a final read.
            let _ = tokio::time::timeout_at(deadline, waiter.woken()).await;
        } else if has_more_to_fetch(broker, &waiter, deadline).await {
            return reads;
        }
    }
}

/// Waits for remote records. As in Kafka, the limit is `remote.fetch.max.wait.ms` and not the
/// request's maximum wait time.
async fn read_remote(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    reads: &mut [PartitionRead],
) {
    let deadline = Instant::now() + broker.replicas.remote_fetch_wait_max();
    let waiter = Waiter::for_bytes(1);
    let _registrations = register_waiter(reads, &waiter, params);
    loop {
        let bytes = read_all(broker, listener, params, reads, false).await;
        if !awaits_remote(reads, bytes, params) || Instant::now() >= deadline {
            return;
        }
        let _ = tokio::time::timeout_at(deadline, waiter.woken()).await;
    }
}

/// Returns true if a remote read is in progress and there is no other reason to respond yet.
fn awaits_remote(reads: &[PartitionRead], bytes: usize, params: &FetchParams) -> bool {
    bytes < params.bytes_min.max(1)
        && !is_urgent(reads)
        && reads.iter().any(|partition_read| tier(partition_read) == Tier::Pending)
}

fn tier(partition_read: &PartitionRead) -> Tier {
    partition_read.outcome.as_ref().map_or(Tier::Local, |read| read.tier)
}

/// Returns true if the client must act on an error, a diverging epoch or a preferred replica
/// without waiting.
fn is_urgent(reads: &[PartitionRead]) -> bool {
    reads.iter().any(|partition_read| match &partition_read.outcome {
        Ok(read) => read.fetched.diverging.is_some() || read.preferred_replica.is_some(),
        Err(_) => true,
    })
}

/// Waits on behalf of a follower's fetch. Returns true if the follower should fetch again because
/// this broker may now lead partitions that the request does not include, or needs a sign of life.
async fn has_more_to_fetch(broker: &Broker, waiter: &Waiter, deadline: Instant) -> bool {
    let soon = broker.replicas.follower_wait_max().map(|wait| Instant::now() + wait);
    let until = soon.filter(|soon| *soon < deadline);
    tokio::select! {
        woken = tokio::time::timeout_at(until.unwrap_or(deadline), waiter.woken()) => {
            woken.is_err() && until.is_some()
        }
        () = broker.replicas.leadership_gained() => true,
    }
}

fn register_waiter(
    reads: &[PartitionRead],
    waiter: &Waiter,
    params: &FetchParams,
) -> Vec<Registration> {
    let until = if params.isolation == Isolation::LogEnd {
        WakeCondition::Appended
    } else {
        WakeCondition::Bytes
    };
    let waiting = reads.iter().filter(|partition_read| !is_throttled(partition_read, params));
    let read = waiting.filter_map(|partition_read| partition_read.outcome.as_ref().ok());
    let join = |read: &FoundRecords, until| read.partition.waiters().register(waiter, until);
    let mut registrations: Vec<Registration> = read.clone().map(|read| join(read, until)).collect();
    if params.sends_high_watermark {
        let next =
            |read: &FoundRecords| WakeCondition::Committed(read.fetched.offsets.high_watermark + 1);
        registrations.extend(read.map(|read| join(read, next(read))));
    }
    registrations
}

/// Returns the sum of the high watermarks, which increases whenever any of them does.
fn high_watermarks(reads: &[PartitionRead]) -> i64 {
    let read = reads.iter().filter_map(|partition_read| partition_read.outcome.as_ref().ok());
    read.map(|read| read.fetched.offsets.high_watermark).sum()
}

/// Returns true if replication throttling withheld all records from a follower, so that new appends
/// make no difference.
fn is_throttled(partition_read: &PartitionRead, params: &FetchParams) -> bool {
    let is_throttled = |fetched: &FetchResult| {
        fetched.slice.as_ref().is_some_and(FileSlice::is_empty)
            && partition_read.requested.request.fetch_offset < fetched.offsets.log_end
    };
    params.replica.is_some()
        && partition_read.outcome.as_ref().is_ok_and(|read| is_throttled(&read.fetched))
}

fn has_advanced(partition_read: &PartitionRead, params: &FetchParams) -> bool {
    if is_throttled(partition_read, params) {
        return false;
    }
    let Ok(read) = &partition_read.outcome else { return true };
    let offsets = &read.fetched.offsets;
    if params.sends_high_watermark
        && read.partition.readable_end(Isolation::HighWatermark) != Ok(offsets.high_watermark)
    {
        return true;
    }
    let isolation = params.isolation;
    let seen = match isolation {
        Isolation::LogEnd => offsets.log_end,
        Isolation::HighWatermark => offsets.high_watermark,
        Isolation::TransactionCommitted => offsets.last_stable,
    };
    read.partition.readable_end(isolation) != Ok(seen)
}
