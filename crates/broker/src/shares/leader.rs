//! A share partition on its leader, which combines the in-flight record state with the partition's
//! log.
//!
//! Handlers acquire and acknowledge records under a single, briefly held lock. The `keeper` task
//! persists their changes and expires acquisition locks.
//!
//! The leader is not notified when the group's offsets are reset or deleted. Those operations
//! require an empty group, but a hung member's share session can outlive its membership and keep
//! stale state loaded here. A new session therefore gets records only after the persisted state has
//! been read again and checked against the leader's. The same check also runs periodically while
//! members are fetching.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{FileSlice, Isolation};
use ottla_metadata::config::ShareGroupConfig;
use ottla_replicas::{Partition, Waiters};
use ottla_share_partition::{
    AcknowledgeError, Acknowledgement, AcquiredRange, Limits, RangeBackoff, SharePartition,
    StateWrite, StoredWindow, UndeliverableRange,
};
use ottla_supervision::panics::CriticalMutex;
use ottla_time::MonotonicTime;
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};
use ottla_world::worker::simulation;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::acquire::acquire;
use super::state_store::ReadState;

/// Interval after which a fetch triggers another check of the persisted state. The fetch does not
/// wait for the check.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The inputs for creating a [`ShareLeader`].
pub(super) struct LeaderParts {
    pub group_id: Arc<str>,
    pub topic_id: Uuid,
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    pub config: Arc<ShareGroupConfig>,
}

/// A share partition that this broker leads, valid for one leader epoch.
#[derive(Debug)]
pub(crate) struct ShareLeader {
    group_id: Arc<str>,
    topic_id: Uuid,
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    phase: CriticalMutex<Phase>,
    /// Fetches waiting for records to be released or for room in the in-flight window.
    waiters: Arc<Waiters>,
    /// Wakes the keeper.
    has_work: Notify,
    /// Wakes the dead-letter writer.
    has_undeliverable: Notify,
    /// The origin of the times passed to `SharePartition`.
    since: Instant,
}

#[derive(Debug)]
enum Phase {
    Loading(Arc<ShareGroupConfig>),
    Active(Box<Active>),
    Closed(ErrorCode),
}

#[derive(Debug)]
struct Active {
    config: Arc<ShareGroupConfig>,
    records: SharePartition,
    state_epoch: i32,
    /// When the persisted state was last confirmed to match this leader's.
    checked_at: Instant,
    /// A check is due whenever this is later than `checked_at`.
    check_requested_at: Instant,
    /// Whether the last request was a check. This keeps failing checks from starving writes.
    has_just_checked: bool,
    /// Acknowledgments waiting for their write to complete. The number of in-flight records bounds
    /// the length.
    waiting: Vec<PendingAcknowledgement>,
    /// When the keeper next wakes up, if it has a timer set.
    sleeps_until: Option<MonotonicTime>,
    /// Set when a member leaves, and cleared by the next fetch.
    may_be_unused: bool,
}

#[derive(Debug)]
struct PendingAcknowledgement {
    write: u64,
    sender: oneshot::Sender<ErrorCode>,
}

/// The retry backoffs saved from a share partition that was closed along with its group's last
/// session.
#[derive(Debug)]
pub(super) struct SavedBackoffs {
    state_epoch: i32,
    closed_at: Instant,
    backoffs: Vec<RangeBackoff>,
}

impl SavedBackoffs {
    pub fn are_expired(&self) -> bool {
        let elapsed = self.closed_at.elapsed();
        self.backoffs.iter().all(|backoff| backoff.left <= elapsed)
    }
}

/// The initial state of a share partition.
pub(super) enum InitialState {
    /// The group has never read this partition, and starts at this offset.
    At(i64),
    Stored {
        window: StoredWindow,
        backoffs: Option<SavedBackoffs>,
        /// The log end offset and the time at which this broker took over from a previous leader.
        failover: Option<(i64, Instant)>,
    },
}

/// The parameters of a member's fetch from one share partition.
#[derive(Clone, Debug)]
pub(crate) struct ShareFetch {
    pub member_id: Arc<str>,
    pub session_opened_at: Instant,
    pub bytes_max: usize,
    pub records_max: i64,
    pub range_records: i64,
    /// Whether `records_max` is a strict limit.
    pub is_exact: bool,
}

/// Records that a member has acquired.
#[derive(Debug)]
pub(crate) struct AcquiredRecords {
    /// Complete log batches. `ranges` identifies the records that the member acquired.
    pub slice: FileSlice,
    pub ranges: Vec<AcquiredRange>,
}

/// The result of an acknowledgment.
#[derive(Debug)]
pub(crate) enum AcknowledgeOutcome {
    Done,
    /// The result arrives once the acknowledgment is persisted.
    Pending(oneshot::Receiver<ErrorCode>),
    Rejected(AcknowledgeError),
    Failed(ErrorCode),
}

/// How a member's session ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum SessionEnd {
    Closed,
    Disconnected,
}

/// The keeper's next action.
#[derive(Debug)]
pub(super) enum Work {
    Write {
        state_epoch: i32,
        write: StateWrite,
    },
    /// Read the persisted state for [`ShareLeader::check`].
    Check,
    /// Sleep until the deadline or until there is more work.
    Sleep {
        until: Option<Instant>,
        may_be_unused: bool,
    },
    Closed,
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
            has_undeliverable: Notify::new(),
            since: Instant::now(),
        }
    }

    pub fn group_id(&self) -> &Arc<str> {
        &self.group_id
    }

    /// Returns the topic ID and the partition index.
    pub fn id(&self) -> TopicIdPartition {
        TopicIdPartition::new(self.topic_id, self.partition.index())
    }

    pub fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the time on this share partition's own clock, which starts when it is created.
    fn now(&self) -> MonotonicTime {
        MonotonicTime(self.since.elapsed())
    }

    /// Returns the fetches waiting on this share partition.
    pub fn waiters(&self) -> &Arc<Waiters> {
        &self.waiters
    }

    /// Returns true if `node_id` still leads the partition in this leader epoch.
    pub fn is_led_by(&self, node_id: NodeId) -> bool {
        self.partition.leader() == (node_id, self.leader_epoch)
            && self.partition.log_offsets().is_ok()
    }

    /// Returns true if this instance belongs to `leader_epoch` and is not closed.
    pub fn leads_in(&self, leader_epoch: LeaderEpoch) -> bool {
        self.leader_epoch == leader_epoch && !matches!(*self.phase.lock(), Phase::Closed(_))
    }

    /// Applies the group's current settings.
    pub fn set_config(&self, config: &Arc<ShareGroupConfig>) {
        match &mut *self.phase.lock() {
            Phase::Loading(known) => *known = Arc::clone(config),
            Phase::Active(active) if active.config != *config => {
                active.records.set_limits(limits(config));
                active.config = Arc::clone(config);
            }
            Phase::Active(_) | Phase::Closed(_) => return,
        }
        // Enlarging the window or disabling key ordering can make more records available.
        self.waiters.changed();
    }

    /// Returns the group's configuration, or `None` if the share partition is closed.
    pub fn config(&self) -> Option<Arc<ShareGroupConfig>> {
        match &*self.phase.lock() {
            Phase::Loading(config) => Some(Arc::clone(config)),
            Phase::Active(active) => Some(Arc::clone(&active.config)),
            Phase::Closed(_) => None,
        }
    }

    /// Activates the share partition with its loaded state. Saved retry backoffs resume unless the
    /// group's offsets were reset in the meantime.
    pub(super) fn activate(&self, state_epoch: i32, read_at: Instant, initial_state: InitialState) {
        let mut phase = self.phase.lock();
        let Phase::Loading(config) = &*phase else { return };
        let now = self.now();
        let records = match initial_state {
            InitialState::At(offset) => SharePartition::starting_at(offset, limits(config)),
            InitialState::Stored { window, backoffs, failover } => {
                let mut records = SharePartition::load(window, limits(config));
                if let Some(left) = backoffs.filter(|left| left.state_epoch == state_epoch) {
                    let elapsed = left.closed_at.elapsed();
                    for backoff in
                        left.backoffs.into_iter().filter(|backoff| backoff.left > elapsed)
                    {
                        records.resume_backoff(
                            &RangeBackoff { left: backoff.left - elapsed, ..backoff },
                            now,
                        );
                    }
                }
                if let Some((end, since)) = failover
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
            check_requested_at: read_at,
            has_just_checked: false,
            waiting: Vec::new(),
            sleeps_until: None,
            may_be_unused: true,
        };
        *phase = Phase::Active(Box::new(active));
        drop(phase);
        self.waiters.changed();
    }

    /// Closes the share partition and fails pending acknowledgments with `code`.
    pub fn close(&self, code: ErrorCode) {
        let former = std::mem::replace(&mut *self.phase.lock(), Phase::Closed(code));
        if let Phase::Active(active) = former {
            complete_all(active.waiting, code);
        }
        self.waiters.changed();
        self.has_work.notify_one();
    }

    /// Closes the share partition and returns its retry backoffs. If it has unpersisted changes or
    /// locked records, leaves it open and returns `None`.
    pub(super) fn close_if_persisted(&self) -> Option<SavedBackoffs> {
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &*phase else { return None };
        if active.records.has_unstored_changes() || active.records.has_locks() {
            return None;
        }
        let backoffs = active.records.backoffs(self.now());
        let left =
            SavedBackoffs { state_epoch: active.state_epoch, closed_at: Instant::now(), backoffs };
        *phase = Phase::Closed(ErrorCode::NotLeaderOrFollower);
        Some(left)
    }

    /// Acquires records for a member. Returns `None` if none are currently available.
    pub fn fetch(&self, fetch: &ShareFetch) -> Result<Option<AcquiredRecords>, ErrorCode> {
        let mut phase = self.phase.lock();
        let active = match &mut *phase {
            Phase::Loading(_) => return Ok(None),
            Phase::Active(active) => active,
            Phase::Closed(code) => return Err(*code),
        };
        active.may_be_unused = false;
        let periodic =
            Some(active.checked_at + CHECK_INTERVAL).filter(|index| *index <= Instant::now());
        let requested_at =
            periodic.map_or(fetch.session_opened_at, |index| index.max(fetch.session_opened_at));
        if requested_at > active.check_requested_at {
            active.check_requested_at = requested_at;
            self.has_work.notify_one();
        }
        if active.checked_at < fetch.session_opened_at {
            return Ok(None);
        }
        let isolation = isolation(&active.config);
        let found = acquire(self, &mut active.records, isolation, fetch, self.now());
        self.check_in_simulation(&active.records);
        let next = active.records.next_timeout();
        let is_sooner =
            next.is_some_and(|next| active.sleeps_until.is_none_or(|until| next < until));
        if is_sooner || active.records.has_write() {
            self.has_work.notify_one();
        }
        found
    }

    /// Returns the number of in-flight offsets.
    pub fn in_flight(&self) -> i64 {
        match &*self.phase.lock() {
            Phase::Active(active) => active.records.in_flight(),
            Phase::Loading(_) | Phase::Closed(_) => 0,
        }
    }

    /// Returns the number of bytes currently available to a fetch.
    pub fn readable_bytes(&self, fetch: &ShareFetch) -> usize {
        let phase = self.phase.lock();
        let Phase::Active(active) = &*phase else { return 0 };
        let unread = || active.records.needed_keys().map(|needed| needed.first_offset);
        let Some(offset) = active.records.fetch_offset().or_else(unread) else { return 0 };
        let found = super::acquire::read(self, offset, isolation(&active.config), fetch.bytes_max);
        found.map_or(0, |(found, _)| found.len())
    }

    /// Applies a member's acknowledgments atomically.
    pub fn acknowledge(
        &self,
        member_id: &str,
        acknowledgements: &[Acknowledgement],
    ) -> AcknowledgeOutcome {
        let mut phase = self.phase.lock();
        let active = match &mut *phase {
            // No records have been acquired yet.
            Phase::Loading(_) => return AcknowledgeOutcome::Rejected(AcknowledgeError::NotFound),
            Phase::Active(active) => active,
            Phase::Closed(code) => return AcknowledgeOutcome::Failed(*code),
        };
        let outcome = active.records.acknowledge(member_id, acknowledgements, self.now());
        self.check_in_simulation(&active.records);
        match outcome {
            Err(error) => AcknowledgeOutcome::Rejected(error),
            Ok(None) => AcknowledgeOutcome::Done,
            Ok(Some(write)) => {
                let (sender, receiver) = oneshot::channel();
                active.waiting.push(PendingAcknowledgement { write, sender });
                self.has_work.notify_one();
                AcknowledgeOutcome::Pending(receiver)
            }
        }
    }

    /// Releases a member's records after its session ends.
    pub(super) fn release(&self, member_id: &str, end: SessionEnd) {
        let is_released = match &mut *self.phase.lock() {
            Phase::Active(active) => {
                active.may_be_unused = true;
                let now = self.now();
                match end {
                    SessionEnd::Closed => active.records.release(member_id, now),
                    SessionEnd::Disconnected => active.records.disconnect(member_id, now),
                }
            }
            Phase::Loading(_) | Phase::Closed(_) => false,
        };
        if is_released {
            self.waiters.changed();
        }
        // The share partition may now be unused.
        self.has_work.notify_one();
    }

    /// Expires locks and returns the keeper's next action.
    pub(super) fn next_work(&self) -> Work {
        let until = self.expire_locks();
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &mut *phase else { return Work::Closed };
        let yields_to_write = active.has_just_checked && active.records.has_write();
        active.has_just_checked = active.check_requested_at > active.checked_at && !yields_to_write;
        if active.has_just_checked {
            return Work::Check;
        }
        match active.records.take_write() {
            Some(write) => Work::Write { state_epoch: active.state_epoch, write },
            None => Work::Sleep { until, may_be_unused: active.may_be_unused },
        }
    }

    /// Expires overdue locks and returns the next expiration time.
    pub(super) fn expire_locks(&self) -> Option<Instant> {
        let mut phase = self.phase.lock();
        let Phase::Active(active) = &mut *phase else { return None };
        let has_expired = active.records.expire(self.now());
        self.check_in_simulation(&active.records);
        active.sleeps_until = active.records.next_timeout();
        let until = active.sleeps_until.map(|until| self.since + until.0);
        drop(phase);
        if has_expired {
            self.waiters.changed();
        }
        until
    }

    /// Waits until there may be something to do.
    pub(super) async fn wait_for_work(&self) {
        self.has_work.notified().await;
    }

    /// Compares the persisted state with this leader's. If the state was replaced, closes the share
    /// partition so that the next fetch reloads it.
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
            "the offsets of the share group were reset: reloading the share partition"
        );
        self.close(ErrorCode::NotLeaderOrFollower);
    }

    /// Completes a write and the acknowledgments that it contained.
    pub(super) fn complete_write(&self, write: u64, outcome: Result<(), ErrorCode>) {
        let ended: Vec<PendingAcknowledgement> = {
            let mut phase = self.phase.lock();
            let Phase::Active(active) = &mut *phase else { return };
            active.records.complete_write(write, outcome.is_ok(), self.now());
            self.check_in_simulation(&active.records);
            if active.records.undeliverable().next().is_some() {
                self.has_undeliverable.notify_one();
            }
            active.waiting.extract_if(.., |waiting| waiting.write == write).collect()
        };
        complete_all(ended, outcome.err().unwrap_or(ErrorCode::None));
        self.waiters.changed();
    }

    /// Returns the records that were archived without dead-letter records since the last call.
    pub(super) fn take_dropped(&self) -> Vec<UndeliverableRange> {
        match &mut *self.phase.lock() {
            Phase::Active(active) => active.records.take_dropped(),
            Phase::Loading(_) | Phase::Closed(_) => Vec::new(),
        }
    }

    /// Waits until dead-letter records are due, and returns the first `ranges_max` ranges that need
    /// them.
    pub(super) async fn undeliverable(
        &self,
        ranges_max: usize,
    ) -> (Vec<UndeliverableRange>, Arc<ShareGroupConfig>) {
        loop {
            if let Phase::Active(active) = &*self.phase.lock() {
                let undeliverable: Vec<UndeliverableRange> =
                    active.records.undeliverable().take(ranges_max).collect();
                if !undeliverable.is_empty() {
                    return (undeliverable, Arc::clone(&active.config));
                }
            }
            self.has_undeliverable.notified().await;
        }
    }

    /// Archives records that were waiting for the dead-letter writer.
    pub(super) fn archive(&self, undeliverable: &[UndeliverableRange]) {
        if let Phase::Active(active) = &mut *self.phase.lock() {
            undeliverable.iter().for_each(|range| active.records.archive(range));
        }
        self.has_work.notify_one();
    }

    fn check_in_simulation(&self, records: &SharePartition) {
        if simulation::is_active()
            && let Err(violation) = records.check_consistency()
        {
            panic!("share partition {self} is inconsistent: {violation}");
        }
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

fn complete_all(waiting: Vec<PendingAcknowledgement>, code: ErrorCode) {
    for PendingAcknowledgement { sender, .. } in waiting {
        // The client may be gone.
        let _ = sender.send(code);
    }
}

fn isolation(config: &ShareGroupConfig) -> Isolation {
    if config.reads_committed { Isolation::TransactionCommitted } else { Isolation::HighWatermark }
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
