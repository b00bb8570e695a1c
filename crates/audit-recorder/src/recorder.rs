//! The recorder's interface for the rest of the node.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, mem};

use bytes::Bytes;
use ottla_audit::ocsf::{self, Occurrences, Origin};
use ottla_audit::{
    Action, BoxFuture, Caller, Event, Lifecycle, NotRecorded, Outcome, Reporter, Service, Status,
    Ticket,
};
use ottla_world::disk::read_file;
use ottla_world::{Clock, Disk, Random};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::folding::{Folder, is_foldable};
use crate::policy::{FailurePolicy, Policy};
use crate::spool::{Batch, Priority, Spool};

/// The name of the spool. It is a file, because Apache Kafka does not start on a log directory
/// that contains an unknown directory.
pub const SPOOL_FILE: &str = "ottla-audit-spool";

/// How long a change waits for the disk.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an intent waits for its outcome. A later outcome is recorded as a second event.
const INTENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The status detail of an intent, which is published only if no outcome replaces it.
const OUTCOME_UNKNOWN: &str =
    "The change was started, but its outcome was not recorded. It may have taken effect.";

const SPOOL_FULL: &str = "the spool is full, because events are not reaching the audit topic";

/// The inputs for opening a [`Recorder`].
pub struct RecorderParts {
    pub policy: Policy,
    pub origin: Origin,
    /// The directory that contains the spool.
    pub directory: PathBuf,
    pub capacity_bytes: usize,
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
}

/// Records a node's events. [`Recorder::run`] must be running for events to reach the disk.
pub struct Recorder {
    pub(crate) parts: RecorderParts,
    pub(crate) state: Mutex<State>,
    pub(crate) journal_changed: Notify,
    /// Notified when events are queued for delivery.
    queued: Notify,
    /// Notified when events have been delivered.
    delivered: Notify,
    pub(crate) last_write: watch::Sender<WriteResult>,
}

pub(crate) struct State {
    pub spool: Spool,
    pub folder: Folder,
    /// The number of the latest write that has started.
    pub write_number: u64,
    /// Events that were discarded and are not yet mentioned in the audit log.
    pub lost_events: u64,
    /// Whether the spool has turned an event away since events were last delivered.
    pub is_full: bool,
    /// Why the last delivery failed.
    pub delivery_error: Option<String>,
}

/// The result of bringing the journal up to date.
#[derive(Debug, Default)]
pub(crate) struct WriteResult {
    pub number: u64,
    pub error: Option<String>,
}

impl Recorder {
    /// Opens the spool, and queues the events that an earlier run left in it.
    ///
    /// # Errors
    /// Fails if the spool exists but cannot be read.
    pub fn open(parts: RecorderParts) -> io::Result<Self> {
        let path = parts.directory.join(SPOOL_FILE);
        let journal = match read_file(parts.disk.as_ref(), &path, u64::MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            result => result?,
        };
        // A standalone server may still hold the ID of an intent from an earlier run.
        let first_id = parts.random.next_u64() >> 16;
        let (spool, damaged_lines) = Spool::recover(&journal, parts.capacity_bytes, first_id);
        if damaged_lines > 0 {
            tracing::error!(
                path = %path.display(),
                damaged_lines,
                "skipping damaged lines in the audit spool; their events are lost"
            );
        }
        let state = State {
            spool,
            folder: Folder::default(),
            write_number: 0,
            lost_events: damaged_lines,
            is_full: false,
            delivery_error: None,
        };
        Ok(Self {
            parts,
            state: Mutex::new(state),
            journal_changed: Notify::new(),
            queued: Notify::new(),
            delivered: Notify::new(),
            last_write: watch::Sender::default(),
        })
    }

    /// Returns the operator's choice of events.
    #[must_use]
    pub fn policy(&self) -> &Policy {
        &self.parts.policy
    }

    /// Records an event that changed nothing, without waiting for the disk.
    pub fn record(&self, event: Event) {
        self.add(event, Some(Priority::Routine));
    }

    /// Like [`Recorder::record`], for an event that occurred `age_ms` ago.
    pub fn record_past(&self, event: Event, age_ms: u32) {
        let occurred_at_ms = self.parts.clock.now_ms() - i64::from(age_ms);
        self.add_at(event, occurred_at_ms, Some(Priority::Routine));
    }

    /// Records the start or stop of the node or of auditing.
    pub fn record_lifecycle(&self, change: Lifecycle) {
        self.add(lifecycle_event(change), Some(Priority::Repair));
    }

    /// Stores the intent to make a change, and returns its ID. Returns `None` if the change may be
    /// made without an intent.
    ///
    /// # Errors
    /// Fails if the intent cannot be stored and the change must therefore be rejected.
    pub async fn begin(
        &self,
        event: Event,
        priority: Priority,
    ) -> Result<Option<u64>, NotRecorded> {
        let event = event.with_outcome(Outcome::new(Status::Unknown, OUTCOME_UNKNOWN));
        let Some(event) = self.policy().filter(event) else { return Ok(None) };
        let is_required =
            priority == Priority::Change && self.policy().on_failure == FailurePolicy::Reject;
        let encoded = self.encode(&event, Occurrences::once(self.parts.clock.now_ms()));
        let intent = {
            let mut state = self.state.lock();
            if !state.spool.has_room(&encoded, priority) {
                // A request that exceeds an empty spool says nothing about the topic.
                state.is_full |= state.spool.oldest_id().is_some();
                return if is_required {
                    Err(NotRecorded(SPOOL_FULL.to_owned()))
                } else {
                    Ok(None)
                };
            }
            state.spool.hold(encoded, self.parts.clock.monotonic() + INTENT_TIMEOUT)
        };
        match self.sync().await {
            Err(error) if is_required => {
                self.state.lock().spool.release(intent);
                Err(NotRecorded(error))
            }
            _ => Ok(Some(intent)),
        }
    }

    /// Replaces an intent with the outcomes of its change, and waits until they are on disk.
    pub async fn finish(&self, intent: Option<u64>, events: Vec<Event>, priority: Priority) {
        // The outcomes take over the room that their intent occupied.
        let is_held = intent.is_some_and(|intent| self.state.lock().spool.is_held(intent));
        let limit = match intent {
            Some(_) if is_held => None,
            Some(_) => Some(Priority::Repair),
            None => Some(priority),
        };
        let mut is_added = false;
        for event in events {
            let is_denial = event.outcome.status == Status::Denied;
            is_added |= self.add(event, if is_denial { Some(Priority::Routine) } else { limit });
        }
        // The journal must contain the outcomes before it drops the intent.
        let is_released = intent.is_some_and(|intent| self.state.lock().spool.release(intent));
        if is_added || is_released {
            // The change has been made, and the writer reports a failure.
            let _ = self.sync().await;
        }
    }

    /// Waits until everything that has been recorded is on disk.
    ///
    /// # Errors
    /// Returns the reason if the spool cannot be written.
    pub async fn sync(&self) -> Result<(), String> {
        let number = self.state.lock().write_number + 1;
        self.journal_changed.notify_one();
        let mut writes = self.last_write.subscribe();
        let written = async {
            let write = writes.wait_for(|write| write.number >= number).await;
            write.expect("the recorder owns the sender").error.clone().map_or(Ok(()), Err)
        };
        timeout(SYNC_TIMEOUT, written).await.unwrap_or_else(|_| {
            Err(format!("the spool was not synced within {} s", SYNC_TIMEOUT.as_secs()))
        })
    }

    /// Returns the oldest events that are not in the topic yet.
    #[must_use]
    pub fn batch(&self) -> Option<Batch> {
        self.state.lock().spool.batch()
    }

    /// Returns the number of events that are not in the topic yet.
    #[must_use]
    pub fn undelivered_events(&self) -> usize {
        self.state.lock().spool.queued_events()
    }

    /// Waits until events may have been queued. Only one task may call this.
    pub async fn events_queued(&self) {
        self.queued.notified().await;
    }

    /// Removes the events up to `last_id`, which are now in the topic.
    pub fn acknowledge(&self, last_id: u64) {
        {
            let mut state = self.state.lock();
            state.spool.acknowledge(last_id);
            state.is_full = false;
            state.delivery_error = None;
        }
        self.journal_changed.notify_one();
        self.delivered.notify_waiters();
    }

    /// Notes why events cannot be delivered, for `ottla status`.
    pub fn delivery_failed(&self, error: String) {
        self.state.lock().delivery_error = Some(error);
    }

    /// Returns the reason why events are being turned away or do not reach the disk, if they are.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let write_error = self.last_write.borrow().error.clone();
        write_error.or_else(|| self.state.lock().is_full.then(|| SPOOL_FULL.to_owned()))
    }

    /// Queues the folded events, and waits up to `wait_max` until all events are in the topic.
    pub async fn drain(&self, wait_max: Duration) {
        self.end_interval();
        let drained = async {
            loop {
                let delivered = self.delivered.notified();
                if self.state.lock().spool.oldest_id().is_none() {
                    return;
                }
                delivered.await;
            }
        };
        // Any remaining events stay in the spool.
        let _ = timeout(wait_max, drained).await;
    }

    /// Queues the folded events, the expired intents, and the notice of any lost events.
    pub(crate) fn end_interval(&self) {
        let folded = self.state.lock().folder.end_interval();
        for (event, occurrences) in folded {
            self.push(&event, occurrences, Some(Priority::Routine));
        }
        let lost_events = {
            let mut state = self.state.lock();
            state.spool.expire(self.parts.clock.monotonic());
            if state.is_full { 0 } else { mem::take(&mut state.lost_events) }
        };
        if lost_events > 0 {
            tracing::error!(lost_events, "audit events were lost");
            let event = lifecycle_event(Lifecycle::EventsLost(lost_events));
            self.push(&event, Occurrences::once(self.parts.clock.now_ms()), None);
        }
        self.queued.notify_one();
    }

    /// Filters, folds and queues an event. Returns true if it was queued.
    fn add(&self, event: Event, limit: Option<Priority>) -> bool {
        self.add_at(event, self.parts.clock.now_ms(), limit)
    }

    fn add_at(&self, event: Event, time_ms: i64, limit: Option<Priority>) -> bool {
        let Some(mut event) = self.policy().filter(event) else { return false };
        if limit == Some(Priority::Routine) && is_foldable(&event) {
            let Some(first) = self.state.lock().folder.fold(event, time_ms) else { return false };
            event = first;
        }
        self.push(&event, Occurrences::once(time_ms), limit)
    }

    /// Queues an event, unless it exceeds `limit`. Returns true if it was queued.
    fn push(&self, event: &Event, occurrences: Occurrences, limit: Option<Priority>) -> bool {
        let encoded = self.encode(event, occurrences);
        {
            let mut state = self.state.lock();
            if limit.is_some_and(|priority| !state.spool.has_room(&encoded, priority)) {
                state.lost_events += occurrences.count;
                state.is_full |= state.spool.oldest_id().is_some();
                return false;
            }
            state.spool.push(encoded);
        }
        self.journal_changed.notify_one();
        self.queued.notify_one();
        true
    }

    fn encode(&self, event: &Event, occurrences: Occurrences) -> Vec<Bytes> {
        let next_uid = || {
            let mut bytes = [0; 16];
            self.parts.random.fill(&mut bytes);
            format!("{:032x}", u128::from_be_bytes(bytes))
        };
        let encoded = ocsf::encode(event, occurrences, &self.parts.origin, next_uid);
        encoded.into_iter().map(Bytes::from).collect()
    }
}

/// Returns the number of events in the spool of a node that no longer audits.
#[must_use]
pub fn abandoned_events(disk: &dyn Disk, path: &Path) -> usize {
    let journal = read_file(disk, path, u64::MAX).unwrap_or_default();
    Spool::recover(&journal, 0, 0).0.queued_events()
}

fn lifecycle_event(change: Lifecycle) -> Event {
    let is_loss = matches!(change, Lifecycle::EventsLost(_));
    let status = if is_loss { Status::Failure } else { Status::Success };
    Event::new(Service::Kafka, Caller::default(), Action::Lifecycle(change))
        .with_outcome(Outcome::new(status, ""))
}

impl fmt::Debug for Recorder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Recorder").finish_non_exhaustive()
    }
}

/// Services that are embedded in the node record their events directly.
impl Reporter for Recorder {
    fn begin<'a>(&'a self, event: &'a Event) -> BoxFuture<'a, Result<Option<Ticket>, NotRecorded>> {
        Box::pin(async move {
            let intent = Recorder::begin(self, event.clone(), Priority::Change).await?;
            Ok(Some(Ticket { node_id: self.parts.origin.node_id, intent }))
        })
    }

    fn finish(&self, ticket: Ticket, events: Vec<Event>) -> BoxFuture<'_, ()> {
        Box::pin(Recorder::finish(self, ticket.intent, events, Priority::Change))
    }

    fn record(&self, event: Event) {
        Recorder::record(self, event);
    }
}
