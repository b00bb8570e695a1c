//! The wait for enough records.

use ottla_log::{FileSlice, Isolation};
use ottla_replicas::{Fetched, Registration, Tier, Until, Waiter};
use tokio::time::Instant;

use super::params::FetchParams;
use super::read::{FoundRecords, PartitionRead, read_all};
use crate::broker::Broker;

/// Reads until there are enough records, a partition fails, or the time is over.
pub(super) async fn read_enough(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    mut readings: Vec<PartitionRead>,
) -> Vec<PartitionRead> {
    if readings.is_empty() {
        return readings;
    }
    let mut first_high_watermarks = None;
    loop {
        let is_first = first_high_watermarks.is_none();
        let bytes = read_all(broker, listener, params, &mut readings, is_first);
        let committed = high_watermarks(&readings);
        let known = *first_high_watermarks.get_or_insert(committed);
        let has_news = (params.sends_high_watermark && committed > known) || is_urgent(&readings);
        if readings.iter().any(|reading| tier(reading) != Tier::Local) {
            if awaits_remote(&readings, bytes, params) {
                read_remote(broker, listener, params, &mut readings).await;
            }
            return readings;
        }
        let Some(deadline) = params.deadline.filter(|deadline| *deadline > Instant::now()) else {
            return readings;
        };
        if bytes >= params.bytes_min || has_news {
            return readings;
        }
        let missing = i64::try_from(params.bytes_min - bytes).unwrap_or(i64::MAX);
        let waiter = Waiter::for_bytes(missing);
        let _joined = join(&readings, &waiter, params);
        // An append between the read and the joining did not wake this request.
        if readings.iter().any(|reading| has_moved(reading, params)) {
            continue;
        }
        if params.replica.is_none() {
            // When the time is over the last read decides.
            let _ = tokio::time::timeout_at(deadline, waiter.woken()).await;
        } else if has_more_to_fetch(broker, &waiter, deadline).await {
            return readings;
        }
    }
}

/// Waits for remote records by `remote.fetch.max.wait.ms`, as Kafka does, and not by the request's own limit.
async fn read_remote(
    broker: &Broker,
    listener: &str,
    params: &FetchParams,
    readings: &mut [PartitionRead],
) {
    let deadline = Instant::now() + broker.replicas.remote_fetch_wait_max();
    let waiter = Waiter::for_bytes(1);
    let _joined = join(readings, &waiter, params);
    loop {
        let bytes = read_all(broker, listener, params, readings, false);
        if !awaits_remote(readings, bytes, params) || Instant::now() >= deadline {
            return;
        }
        let _ = tokio::time::timeout_at(deadline, waiter.woken()).await;
    }
}

/// True while remote records are on their way, and the response has no other reason to leave.
fn awaits_remote(readings: &[PartitionRead], bytes: usize, params: &FetchParams) -> bool {
    bytes < params.bytes_min.max(1)
        && !is_urgent(readings)
        && readings.iter().any(|reading| tier(reading) == Tier::Awaited)
}

fn tier(reading: &PartitionRead) -> Tier {
    reading.outcome.as_ref().map_or(Tier::Local, |read| read.tier)
}

/// True when the sender has to do something else than wait.
fn is_urgent(readings: &[PartitionRead]) -> bool {
    readings.iter().any(|reading| match &reading.outcome {
        Ok(read) => read.fetched.diverging.is_some() || read.preferred_replica.is_some(),
        Err(_) => true,
    })
}

/// Waits with a follower's fetch. Returns true if the follower should ask again, since this broker leads more partitions
/// than it may have asked for.
async fn has_more_to_fetch(broker: &Broker, waiter: &Waiter, deadline: Instant) -> bool {
    let soon = broker.replicas.follower_wait_max().map(|wait| Instant::now() + wait);
    let until = soon.filter(|soon| *soon < deadline);
    tokio::select! {
        woken = tokio::time::timeout_at(until.unwrap_or(deadline), waiter.woken()) => {
            woken.is_err() && until.is_some()
        }
        () = broker.replicas.leads_more() => true,
    }
}

fn join(readings: &[PartitionRead], waiter: &Waiter, params: &FetchParams) -> Vec<Registration> {
    let until = if params.isolation == Isolation::LogEnd { Until::Appended } else { Until::Bytes };
    let waiting = readings.iter().filter(|reading| !is_throttled(reading, params));
    let read = waiting.filter_map(|reading| reading.outcome.as_ref().ok());
    let join = |read: &FoundRecords, until| read.partition.waiters().join(waiter, until);
    let mut joined: Vec<Registration> = read.clone().map(|read| join(read, until)).collect();
    if params.sends_high_watermark {
        let next = |read: &FoundRecords| Until::Committed(read.fetched.offsets.high_watermark + 1);
        joined.extend(read.map(|read| join(read, next(read))));
    }
    joined
}

/// The sum of the high watermarks, which rises with any of them.
fn high_watermarks(readings: &[PartitionRead]) -> i64 {
    let read = readings.iter().filter_map(|reading| reading.outcome.as_ref().ok());
    read.map(|read| read.fetched.offsets.high_watermark).sum()
}

/// True when replication throttling keeps all records from a follower: further ones make no difference.
fn is_throttled(reading: &PartitionRead, params: &FetchParams) -> bool {
    let is_throttled = |fetched: &Fetched| {
        fetched.slice.as_ref().is_some_and(FileSlice::is_empty)
            && reading.asked.request.fetch_offset < fetched.offsets.log_end
    };
    params.replica.is_some()
        && reading.outcome.as_ref().is_ok_and(|read| is_throttled(&read.fetched))
}

fn has_moved(reading: &PartitionRead, params: &FetchParams) -> bool {
    if is_throttled(reading, params) {
        return false;
    }
    let Ok(read) = &reading.outcome else { return true };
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
