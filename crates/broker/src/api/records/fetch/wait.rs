//! Delays a fetch until enough records are available.
//!
//! A request registers only with the partitions that it has read. Its session watches the others,
//! and hands them to the request when they change.

use std::pin::pin;
use std::time::Duration;

use ottla_log::{FileSlice, Isolation};
use ottla_replicas::fetch_session::FetchContext;
use ottla_replicas::{FetchResult, Registration, Tier, Waiter, WakeCondition, woken_fetch};
use tokio::time::{Instant, sleep_until};

use super::params::FetchParams;
use super::read::{FoundRecords, PartitionRead, read_all};
use super::selection::Selection;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Minimum wait for a partition whose lock is stuck, if there is nothing else to return.
const STUCK_WAIT_MIN: Duration = Duration::from_millis(500);

/// A fetch request that may have to wait.
pub(super) struct LongPoll<'a> {
    pub broker: &'a Broker,
    pub context: &'a RequestContext,
    pub params: &'a FetchParams,
    pub session: &'a FetchContext,
}

/// The next step of a request after a wait.
#[derive(PartialEq, Eq)]
enum AfterWait {
    /// Reads its partitions, and decides again.
    Recheck,
    /// Reads its partitions, and responds.
    Respond,
}

impl LongPoll<'_> {
    /// Reads until there are enough records, a partition fails, or the deadline passes.
    pub(super) async fn read_enough(&self, selection: &mut Selection) {
        if selection.reads.is_empty() && !self.session.has_parked() {
            return;
        }
        let mut pending_deadline = None;
        let mut bytes = self.read(&mut selection.reads, true).await;
        loop {
            let reads = &selection.reads;
            let has_tier = |wanted| reads.iter().any(|read| tier(read) == wanted);
            let mut bytes_min = self.params.bytes_min;
            let mut deadline = self.params.deadline;
            if has_tier(Tier::Pending) {
                deadline =
                    Some(*pending_deadline.get_or_insert_with(|| self.pending_deadline(reads)));
                bytes_min = bytes_min.max(1);
            } else if has_tier(Tier::Remote) {
                return;
            }
            if bytes >= bytes_min || is_urgent(reads, self.params) {
                return;
            }
            let Some(deadline) = deadline.filter(|deadline| *deadline > Instant::now()) else {
                return;
            };
            let next = self.wait(selection, bytes_min - bytes, deadline).await;
            woken_fetch::on_resumed();
            bytes = self.read(&mut selection.reads, false).await;
            if next == AfterWait::Respond {
                return;
            }
        }
    }

    /// Returns how long to wait for records that exist, but cannot be read yet.
    fn pending_deadline(&self, reads: &[PartitionRead]) -> Instant {
        if reads.iter().any(|read| read.outcome.as_ref().is_ok_and(FoundRecords::is_postponed)) {
            let earliest = Instant::now() + STUCK_WAIT_MIN;
            return self.params.deadline.map_or(earliest, |deadline| deadline.max(earliest));
        }
        // As in Kafka, the limit is `remote.fetch.max.wait.ms` and not the request's maximum wait time.
        Instant::now() + self.broker.replicas.remote_fetch_wait_max()
    }

    fn read(&self, reads: &mut [PartitionRead], is_first: bool) -> impl Future<Output = usize> {
        read_all(self.broker, &self.context.connection.listener, self.params, reads, is_first)
    }

    /// Waits until `bytes_missing` more bytes may be readable. A parked partition that changes is
    /// read by itself, so that a request for many bytes does not reread the others each time.
    async fn wait(
        &self,
        selection: &mut Selection,
        bytes_missing: usize,
        deadline: Instant,
    ) -> AfterWait {
        let params = self.params;
        let waiter = Waiter::for_bytes(i64::try_from(bytes_missing).unwrap_or(i64::MAX));
        let mut expired = pin!(self.expired(deadline));
        let mut registrations = Vec::new();
        let mut registered = 0;
        let rejected = selection.rejected.len();
        loop {
            let added = &selection.reads[registered..];
            register_waiter(added, &waiter, params, &mut registrations);
            // An append between the read and the registration would not have woken this request.
            if added.iter().any(|partition_read| has_advanced(partition_read, params)) {
                return AfterWait::Recheck;
            }
            registered = selection.reads.len();
            let changed = tokio::select! {
                biased;
                changed = self.session.changed() => changed,
                () = waiter.woken() => return AfterWait::Recheck,
                () = &mut expired => return AfterWait::Respond,
            };
            let Some(changed) = changed else { return AfterWait::Respond };
            selection.add(self.broker, self.context, params, changed);
            let added = &mut selection.reads[registered..];
            let bytes = self.read(added, true).await;
            if selection.rejected.len() > rejected {
                return AfterWait::Respond;
            }
            if is_urgent(added, params) || added.iter().any(|read| tier(read) != Tier::Local) {
                return AfterWait::Recheck;
            }
            waiter.credit(i64::try_from(bytes).unwrap_or(i64::MAX));
        }
    }

    /// Waits for the deadline. A follower's wait ends earlier if this broker may now lead partitions
    /// that the request does not include, or needs a sign of life.
    async fn expired(&self, mut deadline: Instant) {
        let replicas = &self.broker.replicas;
        let is_follower = self.params.replica.is_some();
        if is_follower && let Some(wait_max) = replicas.follower_wait_max() {
            deadline = deadline.min(Instant::now() + wait_max);
        }
        tokio::select! {
            () = sleep_until(deadline) => {}
            () = replicas.leadership_gained(), if is_follower => {}
        }
    }
}

fn tier(partition_read: &PartitionRead) -> Tier {
    partition_read.outcome.as_ref().map_or(Tier::Local, |read| read.tier)
}

/// Returns true if the client must learn of an error, a diverging epoch, a preferred replica or a
/// high watermark without waiting. A read covers one segment, so waiting would not add to a read that
/// has later segments either. As in Kafka, such a read ends the wait.
fn is_urgent(reads: &[PartitionRead], params: &FetchParams) -> bool {
    reads.iter().any(|partition_read| {
        let Ok(read) = &partition_read.outcome else { return true };
        let has_committed =
            Some(read.fetched.offsets.high_watermark) > partition_read.first_high_watermark;
        read.fetched.diverging.is_some()
            || (read.fetched.has_later_segments && !read.fetched.is_empty())
            || read.preferred_replica.is_some()
            || (params.sends_high_watermark && has_committed)
    })
}

fn register_waiter(
    reads: &[PartitionRead],
    waiter: &Waiter,
    params: &FetchParams,
    registrations: &mut Vec<Registration>,
) {
    let until = if params.isolation == Isolation::LogEnd {
        WakeCondition::Appended
    } else {
        WakeCondition::Bytes
    };
    let waiting = reads.iter().filter(|partition_read| !is_throttled(partition_read, params));
    let read = waiting.filter_map(|partition_read| partition_read.outcome.as_ref().ok());
    let join = |read: &FoundRecords, until| read.partition.waiters().register(waiter, until);
    registrations.extend(read.clone().map(|read| join(read, until)));
    if params.sends_high_watermark {
        let next =
            |read: &FoundRecords| WakeCondition::Committed(read.fetched.offsets.high_watermark + 1);
        registrations.extend(read.map(|read| join(read, next(read))));
    }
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
    if read.tier == Tier::Pending {
        return read.partition.version() != read.version;
    }
    let offsets = &read.fetched.offsets;
    if params.sends_high_watermark
        && read.partition.readable_end(Isolation::HighWatermark) != Ok(offsets.high_watermark)
    {
        return true;
    }
    read.partition.readable_end(params.isolation) != Ok(read.fetched.readable_end(params.isolation))
}
