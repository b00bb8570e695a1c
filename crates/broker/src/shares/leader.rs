//! A share partition on its leader: the records in flight, and the log that they come from.
//!
//! Handlers give out and take back records under one short lock; the share partition's `keeper` stores what they
//! change, and ends locks in time.
//!
//! Nothing tells a leader that the group's offsets were reset or deleted: that needs an empty group, but the session of a
//! member that hangs outlives its membership. So a new session gets records only after the stored state was read again,
//! and the state is also read periodically while members fetch.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_log::{FileSlice, Isolation};
use ottla_metadata::config::ShareGroupConfig;
use ottla_replicas::{Partition, Waiters};
use ottla_share_partition::{
    Acknowledgement, AcquiredRange, GivenUp, Limits, Pause, Refusal, SharePartition, StoredWindow,
    Write,
};
use ottla_supervision::panics::CriticalMutex;
use ottla_wire::{ErrorCode, Uuid};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::acquire::acquire;
use super::sessions::PartitionId;
use super::state_store::ReadState;

/// Time after which a fetch causes the stored state to be read again. The fetch does not wait for that.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The parts of a [`ShareLeader`].
pub(super) struct LeaderParts {
    pub group_id: Arc<str>,
    pub topic_id: Uuid,
    pub partition: Arc<Partition>,
    pub leader_epoch: i32,
    pub config: Arc<ShareGroupConfig>,
}

/// A share partition that this broker leads, in one leader epoch.
#[derive(Debug)]
pub(crate) struct ShareLeader {
    group_id: Arc<str>,
    topic_id: Uuid,
    partition: Arc<Partition>,
    leader_epoch: i32,
    phase: CriticalMutex<Phase>,
    /// Fetches that wait for records to be given back, or for room in the window.
    waiters: Arc<Waiters>,
    /// Wakes the keeper.
    has_work: Notify,
    /// Wakes the writer of dead letters.
    has_given_up: Notify,
    /// The beginning of this share partition's time.
    since: Instant,
}

#[derive(Debug)]
enum Phase {
    Loading(Arc<ShareGroupConfig>),
    Active(Box<Active>),
    Ended(ErrorCode),
}

#[derive(Debug)]
struct Active {
    config: Arc<ShareGroupConfig>,
    records: SharePartition,
    state_epoch: i32,
    /// The last time at which the stored state was known to be this leader's.
    checked_at: Instant,
    /// The stored state is read again while this is later than `checked_at`.
    check_wanted_at: Instant,
    /// True when the last request was such a read. Reads that fail must not keep writes waiting.
    has_just_checked: bool,
    /// Acknowledgements whose write has not ended. Each is of records in flight, so they bound its length.
    waiting: Vec<Waiting>,
    /// The time until which the keeper sleeps, if it does.
    sleeps_until: Option<Duration>,
    /// True while no member has fetched since one has left.
    may_be_unused: bool,
}

#[derive(Debug)]
struct Waiting {
    write: u64,
    answer: oneshot::Sender<ErrorCode>,
}

/// The pauses of a share partition that has ended with its group's last session.
#[derive(Debug)]
pub(super) struct LeftPauses {
    state_epoch: i32,
    ended: Instant,
    pauses: Vec<Pause>,
}

impl LeftPauses {
    pub fn are_over(&self) -> bool {
        let passed = self.ended.elapsed();
        self.pauses.iter().all(|pause| pause.left <= passed)
    }
}

/// The state with which a share partition begins.
pub(super) enum Beginning {
    /// The group has not read from the partition yet, and begins at this offset.
    At(i64),
    Stored {
        window: StoredWindow,
        pauses: Option<LeftPauses>,
        /// The log end offset and the time at which this broker took the partition over from a former leader.
        takeover: Option<(i64, Instant)>,
    },
}

/// A member's fetch in one share partition.
#[derive(Clone, Debug)]
pub(crate) struct ShareFetch {
    pub member_id: Arc<str>,
    pub session_opened_at: Instant,
    pub bytes_max: usize,
    pub records_max: i64,
    pub range_records: i64,
    /// True when `records_max` holds to the record.
    pub is_exact: bool,
}

/// Records that a member has acquired.
#[derive(Debug)]
pub(crate) struct AcquiredRecords {
    /// Whole log batches; the ranges say which of their records are the member's.
    pub slice: FileSlice,
    pub ranges: Vec<AcquiredRange>,
}

/// The answer to an acknowledgement.
#[derive(Debug)]
pub(crate) enum Acknowledged {
    Now,
    /// Once it is stored.
    Later(oneshot::Receiver<ErrorCode>),
    Refused(Refusal),
    Failed(ErrorCode),
}

/// The way in which a member's session has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum SessionEnd {
    Closed,
    Disconnected,
}

/// The next thing to do for a share partition's keeper.
#[derive(Debug)]
pub(super) enum Work {
    Write {
        state_epoch: i32,
        write: Write,
    },
    /// Read the stored state, for [`ShareLeader::check`].
    Check,
    /// Until the time, or until there is more.
    Sleep {
        until: Option<Instant>,
        may_be_unused: bool,
    },
    Ended,
}

impl ShareLeader {
    pub(super) fn new(parts: LeaderParts) -> Self {
        let LeaderParts { group_id, topic_id, partition, leader_epoch, config } = parts;
        Self {
            group_id,
            topic_id,
            partition,
            leader_epoch,
            phase: CriticalMutex::new(Phase::Loading(config)),
            waiters: Arc::default(),
            has_work: Notify::new(),
            has_given_up: Notify::new(),
            since: Instant::now(),
        }
    }

    pub fn group_id(&self) -> &Arc<str> {
        &self.group_id
    }

    /// The topic's id and the partition's index.
    pub fn id(&self) -> PartitionId {
        (self.topic_id, self.partition.index())
    }

    pub fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Fetches that wait for this share partition.
    pub fn waiters(&self) -> &Arc<Waiters> {
        &self.waiters
    }

    /// True while that broker leads the partition in this leader epoch.
    pub fn is_led_by(&self, node_id: i32) -> bool {
        self.partition.leader() == (node_id, self.leader_epoch)
            && self.partition.log_offsets().is_ok()
    }

    /// True while it serves that leader epoch.
    pub fn leads_in(&self, leader_epoch: i32) -> bool {
        self.leader_epoch == leader_epoch && !matches!(*self.phase.lock(), Phase::Ended(_))
    }

    /// Applies the group's current settings.
    pub fn set_config(&self, config: &Arc<ShareGroupConfig>) {
        match &mut *self.phase.lock() {
            Phase::Loading(known) => *known = Arc::clone(config),
            Phase::Active(active) if active.config != *config => {
                active.records.set_limits(limits(config));
                active.config = Arc::clone(config);
            }
            Phase::Active(_) | Phase::Ended(_) => return,
        }
        // A larger window, or the end of the ordering, may free records.
        self.waiters.changed();
    }

    /// The configuration to load with; `None` once it has ended.
    pub fn config(&self) -> Option<Arc<ShareGroupConfig>> {
        match &*self.phase.lock() {
            Phase::Loading(config) => Some(Arc::clone(config)),
            Phase::Active(active) => Some(Arc::clone(&active.config)),
            Phase::Ended(_) => None,
        }
    }

    /// Begins to serve the stored state. Pauses go on unless the group's offsets were reset meanwhile.
    pub(super) fn loaded(&self, state_epoch: i32, read_at: Instant, beginning: Beginning) {
        let mut phase = self.phase.lock();
        let Phase::Loading(config) = &*phase else { return };
        let now = self.since.elapsed();
        let records = match beginning {
            Beginning::At(offset) => SharePartition::begin(offset, limits(config)),
            Beginning::Stored { window, pauses, takeover } => {
                let mut records = SharePartition::load(window, limits(config));
                if let Some(left) = pauses.filter(|left| left.state_epoch == state_epoch) {
                    let passed = left.ended.elapsed();
                    for pause in left.pauses.into_iter().filter(|pause| pause.left > passed) {
                        records.resume(&Pause { left: pause.left - passed, ..pause }, now);
                    }
                }
                if let Some((end, since)) = takeover
                    && let Some(left) = config.lock_duration.checked_sub(since.elapsed())
                {
                    records.await_former_locks(end, now + left);
                }
                records
            }
        };
        let active = Active {
            records,
            config: Arc::clone(config),
            state_epoch,
            checked_at: read_at,
            check_wanted_at: read_at,
            has_just_checked: false,
            waiting: Vec::new(),
            sleeps_until: None,
            may_be_unused: true,
        };
        *phase = Phase::Active(Box::new(active));
        drop(phase);
        self.waiters.changed();
    }

    /// Ends it. Acknowledgements that wait get the error.
    pub fn end(&self, code: ErrorCode) {
        let former = std::mem::replace(&mut *self.phase.lock(), Phase::Ended(code));
        if let Phase::Active(active) = former {
            answer(active.waiting, code);
        }
        self.waiters.changed();
        self.has_work.notify_one();
    }

    /// Ends it unless something is left to store, or a record is locked. `None` if it goes on.
    pub(super) fn end_if_stored(&self) -> Option<LeftPauses> {
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &*phase else { return None };
        if active.records.has_unstored_changes() || active.records.has_locks() {
            return None;
        }
        let pauses = active.records.pauses(self.since.elapsed());
        let left = LeftPauses { state_epoch: active.state_epoch, ended: Instant::now(), pauses };
        *phase = Phase::Ended(ErrorCode::NotLeaderOrFollower);
        Some(left)
    }

    /// Gives records to a member. `None` when there are none now.
    pub fn fetch(&self, fetch: &ShareFetch) -> Result<Option<AcquiredRecords>, ErrorCode> {
        let mut phase = self.phase.lock();
        let active = match &mut *phase {
            Phase::Loading(_) => return Ok(None),
            Phase::Active(active) => active,
            Phase::Ended(code) => return Err(*code),
        };
        active.may_be_unused = false;
        let periodic = Some(active.checked_at + CHECK_INTERVAL).filter(|at| *at <= Instant::now());
        let wanted_at =
            periodic.map_or(fetch.session_opened_at, |at| at.max(fetch.session_opened_at));
        if wanted_at > active.check_wanted_at {
            active.check_wanted_at = wanted_at;
            self.has_work.notify_one();
        }
        if active.checked_at < fetch.session_opened_at {
            return Ok(None);
        }
        let isolation = isolation(&active.config);
        let found = acquire(self, &mut active.records, isolation, fetch, self.since.elapsed());
        let next = active.records.next_timeout();
        let is_sooner =
            next.is_some_and(|next| active.sleeps_until.is_none_or(|until| next < until));
        if is_sooner || active.records.has_write() {
            self.has_work.notify_one();
        }
        found
    }

    /// The number of offsets in flight.
    pub fn in_flight(&self) -> i64 {
        match &*self.phase.lock() {
            Phase::Active(active) => active.records.in_flight(),
            Phase::Loading(_) | Phase::Ended(_) => 0,
        }
    }

    /// The number of bytes that a fetch could get now.
    pub fn readable_bytes(&self, fetch: &ShareFetch) -> usize {
        let phase = self.phase.lock();
        let Phase::Active(active) = &*phase else { return 0 };
        let unread = || active.records.wanted_keys().map(|wanted| wanted.first_offset);
        let Some(offset) = active.records.fetch_offset().or_else(unread) else { return 0 };
        let found = super::acquire::read(self, offset, isolation(&active.config), fetch.bytes_max);
        found.map_or(0, |(found, _)| found.len())
    }

    /// Takes a member's acknowledgements, all or none.
    pub fn acknowledge(&self, member_id: &str, given: &[Acknowledgement]) -> Acknowledged {
        let mut phase = self.phase.lock();
        let active = match &mut *phase {
            // Nothing was given out yet.
            Phase::Loading(_) => return Acknowledged::Refused(Refusal::NotFound),
            Phase::Active(active) => active,
            Phase::Ended(code) => return Acknowledged::Failed(*code),
        };
        match active.records.acknowledge(member_id, given, self.since.elapsed()) {
            Err(refusal) => Acknowledged::Refused(refusal),
            Ok(None) => Acknowledged::Now,
            Ok(Some(write)) => {
                let (answer, answered) = oneshot::channel();
                active.waiting.push(Waiting { write, answer });
                self.has_work.notify_one();
                Acknowledged::Later(answered)
            }
        }
    }

    /// Gives back what a member holds, after its session has ended.
    pub(super) fn release(&self, member_id: &str, end: SessionEnd) {
        let is_released = match &mut *self.phase.lock() {
            Phase::Active(active) => {
                active.may_be_unused = true;
                let now = self.since.elapsed();
                match end {
                    SessionEnd::Closed => active.records.release(member_id, now),
                    SessionEnd::Disconnected => active.records.disconnect(member_id, now),
                }
            }
            Phase::Loading(_) | Phase::Ended(_) => false,
        };
        if is_released {
            self.waiters.changed();
        }
        // The share partition may be unused now.
        self.has_work.notify_one();
    }

    /// Ends what has run out, and returns what is next.
    pub(super) fn next_work(&self) -> Work {
        let until = self.end_locks();
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &mut *phase else { return Work::Ended };
        let yields_to_write = active.has_just_checked && active.records.has_write();
        active.has_just_checked = active.check_wanted_at > active.checked_at && !yields_to_write;
        if active.has_just_checked {
            return Work::Check;
        }
        match active.records.take_write() {
            Some(write) => Work::Write { state_epoch: active.state_epoch, write },
            None => Work::Sleep { until, may_be_unused: active.may_be_unused },
        }
    }

    /// Ends the locks that have run out, and returns the time of the next one.
    pub(super) fn end_locks(&self) -> Option<Instant> {
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &mut *phase else { return None };
        let has_expired = active.records.expire(self.since.elapsed());
        active.sleeps_until = active.records.next_timeout();
        let until = active.sleeps_until.map(|until| self.since + until);
        drop(phase);
        if has_expired {
            self.waiters.changed();
        }
        until
    }

    /// Waits until there may be something to do.
    pub(super) async fn work(&self) {
        self.has_work.notified().await;
    }

    /// Compares the stored state with this leader's. If it was replaced, the share partition ends, and the next fetch loads
    /// the new state.
    pub(super) fn check(&self, stored: &ReadState) {
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &mut *phase else { return };
        if stored.state_epoch == active.state_epoch && active.records.continues(&stored.window) {
            active.checked_at = stored.read_at;
            drop(phase);
            self.waiters.changed();
            return;
        }
        drop(phase);
        tracing::info!(
            group = %self.group_id, topic = %self.partition.topic(), partition = self.partition.index(),
            "the offsets of the share group were reset: the share partition is loaded again"
        );
        self.end(ErrorCode::NotLeaderOrFollower);
    }

    /// Ends a write, and answers the acknowledgements in it.
    pub(super) fn written(&self, write: u64, outcome: Result<(), ErrorCode>) {
        let ended: Vec<Waiting> = {
            let mut phase = self.phase.lock();
            let Phase::Active(active) = &mut *phase else { return };
            active.records.written(write, outcome.is_ok(), self.since.elapsed());
            if active.records.given_up().next().is_some() {
                self.has_given_up.notify_one();
            }
            active.waiting.extract_if(.., |waiting| waiting.write == write).collect()
        };
        answer(ended, outcome.err().unwrap_or(ErrorCode::None));
        self.waiters.changed();
    }

    /// Waits until dead letters are due, and returns the first records that need one.
    pub(super) async fn given_up(
        &self,
        ranges_max: usize,
    ) -> (Vec<GivenUp>, Arc<ShareGroupConfig>) {
        loop {
            if let Phase::Active(active) = &*self.phase.lock() {
                let given_up: Vec<GivenUp> = active.records.given_up().take(ranges_max).collect();
                if !given_up.is_empty() {
                    return (given_up, Arc::clone(&active.config));
                }
            }
            self.has_given_up.notified().await;
        }
    }

    /// Ends the wait of records for their dead letters.
    pub(super) fn archive(&self, given_up: &[GivenUp]) {
        if let Phase::Active(active) = &mut *self.phase.lock() {
            given_up.iter().for_each(|range| active.records.archive(range));
        }
        self.has_work.notify_one();
    }
}

impl fmt::Display for ShareLeader {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} ({}-{})",
            self.group_id,
            self.partition.topic(),
            self.partition.index()
        )
    }
}

fn answer(waiting: Vec<Waiting>, code: ErrorCode) {
    for Waiting { answer, .. } in waiting {
        // The client may be gone.
        let _ = answer.send(code);
    }
}

fn isolation(config: &ShareGroupConfig) -> Isolation {
    match config.reads_committed {
        true => Isolation::TransactionCommitted,
        false => Isolation::HighWatermark,
    }
}

fn limits(config: &ShareGroupConfig) -> Limits {
    Limits {
        deliveries_max: config.deliveries_max,
        in_flight_max: config.record_locks_max,
        lock_duration: config.lock_duration,
        may_renew: config.may_renew,
        backoff: config.backoff,
        backoff_max: config.backoff_max,
        has_dead_letters: config.dead_letters.is_some(),
        is_ordered: config.is_ordered_by_key,
    }
}
