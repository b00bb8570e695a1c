//! The journal writer, which has one object in flight at a time.
//!
//! If a sequence number is taken by a fence, the fence ends the claims that it outranks, and the
//! other members' records go into the next object.
//!
//! The writer may have missed a fence if it finds any other object, or if it was idle or paused
//! long enough for a sweep to have deleted a fence. In both cases, each member must commit a new
//! manifest before it acknowledges more records, and that commit fails if there is a newer leader.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_tiered::PartitionId;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell};
use tokio::time::Instant;

use super::gather::{GatherOutcome, encode, gather};
use super::members::{MemberState, Members, Membership, QueuedMember};
use super::object::ObjectIndex;
use super::pacing::Pacing;
use super::sizing::next_limit;
use super::write::{Write, WriteOutcome};
use crate::error::{Error, Result};
use crate::keys::JournalId;
use crate::snapshot::FencingToken;
use crate::storage::LogStore;
use crate::sweep::FENCE_RETENTION;
use crate::traits::{JournaledOffsets, LeaderLog};

/// After this long without a write, the writer assumes that a fence may have been written and swept
/// in the meantime.
const IDLE_MAX: Duration = Duration::from_secs(FENCE_RETENTION.as_secs() / 2);

/// This broker's journal for one broker epoch. It makes no requests until a partition claims it.
pub struct Journal<L> {
    pub(crate) store: Arc<LogStore>,
    pub(crate) id: JournalId,
    /// Never held while a log is locked or called.
    pub(super) members: Mutex<Members<L>>,
    /// The sequence number below which objects have been deleted.
    pub(super) trimmed: tokio::sync::Mutex<u64>,
    upload_state: tokio::sync::Mutex<UploadState>,
    /// The time just before the journal was first listed.
    opened_ms: OnceCell<i64>,
    pacing: Mutex<Pacing>,
    work: Notify,
}

/// An object that [`Journal::upload`] has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UploadStats {
    pub bytes: u64,
    pub partitions: usize,
    /// True if enough records were waiting to fill an object. The next upload should start at once.
    pub had_backlog: bool,
}

#[derive(Default)]
struct UploadState {
    object: Option<PendingObject>,
    /// Creation time of the last object whose sequence number the writer has passed.
    last_completed_ms: Option<i64>,
    /// The size limit for objects, once a backlog has shown how fast large writes are.
    bytes_max: Option<usize>,
}

struct PendingObject {
    number: u64,
    created_ms: i64,
    bytes: Bytes,
    /// The offsets that each entry reaches, and whether that is the end of its log.
    entries: Vec<(QueuedMember, JournaledOffsets, bool)>,
    has_backlog: bool,
}

impl<L> std::fmt::Debug for Journal<L> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Journal").field("id", &self.id).finish_non_exhaustive()
    }
}

impl<L: LeaderLog> Journal<L> {
    /// Creates a journal without members. No other process may write under the same `id`.
    #[must_use]
    pub fn new(store: Arc<LogStore>, id: JournalId) -> Self {
        Self {
            store,
            id,
            members: Mutex::new(Members::new()),
            trimmed: tokio::sync::Mutex::default(),
            upload_state: tokio::sync::Mutex::default(),
            opened_ms: OnceCell::new(),
            pacing: Mutex::default(),
            work: Notify::new(),
        }
    }

    /// Queues a partition after an append or a change to its log start offset. May be called under
    /// the log's lock.
    pub fn wake(&self, partition: &PartitionId) {
        if self.members.lock().wake(partition.key()) {
            self.work.notify_one();
        }
    }

    /// Waits until [`Journal::upload`] may have work. Only one task may call this.
    pub async fn wait(&self) {
        while !self.members.lock().has_work() {
            self.work.notified().await;
        }
    }

    /// Returns the minimum time between the starts of two uploads. It exceeds the configured
    /// interval after a hedge, so that hedges do not raise the maximum rate of writes.
    pub fn upload_interval(&self, configured: Duration) -> Duration {
        self.pacing.lock().interval(configured)
    }

    /// Writes the next object and notifies the logs in it. Returns `None` if there was nothing to
    /// write or a fence had taken the sequence number.
    ///
    /// # Errors
    /// Fails if an object storage request fails. The next call resends the same object.
    pub async fn upload(&self) -> Result<Option<UploadStats>> {
        let mut upload_state = self.upload_state.lock().await;
        if upload_state.object.is_none() {
            let bytes_max = upload_state.bytes_max.unwrap_or(self.store.object_bytes);
            upload_state.object = self.build_object(bytes_max).await?;
        }
        let Some(object) = &upload_state.object else { return Ok(None) };
        let key = self.id.object_key(object.number);
        // With a backlog, the network is the limit, and a hedge would compete for it.
        let hedge_delay = self.pacing.lock().on_started().filter(|_| !object.has_backlog);
        let bytes = object.bytes.clone();
        let write = Write { store: &self.store, pacing: &self.pacing, key: &key, bytes };
        let started_at = Instant::now();
        let other = match write.run(hedge_delay).await? {
            WriteOutcome::Written => None,
            WriteOutcome::Taken(found) => Some(ObjectIndex::decode(&found)),
        };
        let Some(object) = upload_state.object.take() else { return Ok(None) };
        if object.has_backlog && other.is_none() {
            let limit =
                next_limit(self.store.object_bytes, object.bytes.len(), started_at.elapsed());
            upload_state.bytes_max = Some(limit);
        }
        let since_ms = upload_state
            .last_completed_ms
            .replace(object.created_ms)
            .or(self.opened_ms.get().copied());
        let idle_ms = since_ms.map_or(0, |since_ms| self.store.now_ms() - since_ms);

        let mut members = self.members.lock();
        assert_eq!(object.number, members.next, "a journal's objects are numbered without gaps");
        members.next = object.number + 1;
        members.is_in_flight = false;
        let fence = match &other {
            Some(Ok(index)) if index.entries.is_empty() => Some(index.fenced.as_slice()),
            _ => None,
        };
        let is_unknown = other.is_some() && fence.is_none();
        if is_unknown || idle_ms > IDLE_MAX.as_millis() as i64 {
            members.require_new_claims();
        }
        let fenced = members.fence(fence.unwrap_or_default());
        let stored = if other.is_none() { Self::apply(&mut members, &object) } else { Vec::new() };
        drop(members);

        if is_unknown {
            let url = self.store.parts.store.url(&key);
            tracing::warn!(
                url,
                "an object in this broker's journal is damaged or was written by another \
                 process: all partitions will claim the journal again"
            );
        }
        fenced.into_iter().for_each(|log| log.deliver(L::on_fenced));
        for (log, offsets) in stored {
            log.deliver(move |log| log.on_journaled(offsets));
        }
        let bytes = object.bytes.len() as u64;
        let partitions = object.entries.len();
        Ok(other.is_none().then_some(UploadStats {
            bytes,
            partitions,
            had_backlog: object.has_backlog,
        }))
    }

    async fn build_object(&self, bytes_max: usize) -> Result<Option<PendingObject>> {
        let queued_members = self.members.lock().queued_members();
        if queued_members.is_empty() {
            return Ok(None);
        }
        let created_ms = self.store.now_ms();
        let outcomes = self.store.blocking(move || Ok(gather(queued_members, bytes_max))).await?;
        let mut contributions = Vec::new();
        let mut idle = Vec::new();
        let mut waiting = Vec::new();
        let mut members = self.members.lock();
        let number = members.next;
        for (queued, log, outcome) in &outcomes {
            if matches!(outcome, GatherOutcome::NeedsSnapshot) {
                if let Some(member) =
                    members.active_member(queued).filter(|it| it.stored == queued.stored)
                {
                    member.state = MemberState::Waiting { since: number };
                }
                waiting.push(Arc::clone(log));
            }
        }
        // Keep the logs so that they are dropped after the lock is released.
        let mut logs = Vec::new();
        for (queued, log, outcome) in outcomes {
            logs.push(log);
            match outcome {
                GatherOutcome::Records(contribution)
                    if members.pin_for_upload(&queued, contribution.offsets()) =>
                {
                    contributions.push((queued, contribution))
                }
                GatherOutcome::Records(_) => {}
                GatherOutcome::Nothing | GatherOutcome::NeedsSnapshot => idle.push((queued, true)),
            }
        }
        members.dequeue(idle.into_iter());
        members.is_in_flight = !contributions.is_empty();
        drop(members);
        waiting.iter().for_each(|log| log.request_snapshot());
        let entries = contributions.iter().map(|(queued, contribution)| {
            (*queued, contribution.offsets(), contribution.is_drained)
        });
        if contributions.is_empty() {
            return Ok(None);
        }
        let bytes = encode(&contributions, created_ms);
        let has_backlog = bytes.len() >= self.store.object_bytes
            || contributions.iter().any(|(_, contribution)| !contribution.is_drained);
        let entries = entries.collect();
        Ok(Some(PendingObject { number, created_ms, bytes, entries, has_backlog }))
    }

    /// Records a successful upload and returns the logs to notify.
    fn apply(members: &mut Members<L>, object: &PendingObject) -> Vec<(Arc<L>, JournaledOffsets)> {
        members.written_bytes += object.bytes.len() as u64;
        let mut stored = Vec::new();
        let mut uploaded = Vec::new();
        for (queued, offsets, is_drained) in &object.entries {
            let Some(member) = members.active_member(queued) else { continue };
            member.stored = member.stored.merge(*offsets);
            stored.extend(member.log.clone().map(|log| (log, member.stored)));
            uploaded.push((*queued, *is_drained));
        }
        members.dequeue(uploaded.into_iter());
        stored
    }

    /// Adds a leader as a member if necessary. From then on, a fence ends its claim.
    pub(crate) async fn join(
        &self,
        key: TopicIdPartition,
        leadership_id: u64,
        fencing_token: FencingToken,
        log: &Arc<L>,
    ) -> Result<Membership> {
        self.open().await?;
        self.members.lock().join(key, leadership_id, fencing_token, log)
    }

    /// Finds the first sequence number and verifies that the object store supports conditional
    /// writes. Does nothing after the first success.
    pub(crate) async fn open(&self) -> Result<()> {
        self.opened_ms.get_or_try_init(|| self.initialize()).await.map(drop)
    }

    async fn initialize(&self) -> Result<i64> {
        let now_ms = self.store.now_ms();
        let listing = self.store.list_journal(&self.id.prefix()).await?;
        let start = self.id.start_marker_key(listing.start());
        self.store.put_if_absent(&start, Bytes::new()).await?;
        if self.store.put_if_absent(&start, Bytes::new()).await? {
            return Err(Error::ConditionalWritesUnsupported {
                url: self.store.parts.store.url(&start),
            });
        }
        // An earlier cluster may have had the same broker epoch.
        let next = listing.objects.last().map_or(0, |last| last + 1).max(listing.start());
        let mut trimmed = self.trimmed.lock().await;
        *trimmed = next;
        self.members.lock().next = next;
        Ok(now_ms)
    }

    /// Records a committed manifest that claims this journal starting at `first`.
    pub(crate) fn on_snapshot_committed(
        &self,
        key: TopicIdPartition,
        leadership_id: u64,
        first: u64,
        covered: JournaledOffsets,
    ) -> Result<()> {
        let log = {
            let mut members = self.members.lock();
            members.on_snapshot_committed(key, leadership_id, first, covered)?;
            members.by_key.get(&key).and_then(|member| member.log.clone())
        };
        self.work.notify_one();
        log.inspect(|log| log.on_journaled(covered));
        Ok(())
    }

    pub(crate) fn leave(&self, key: TopicIdPartition, leadership_id: u64) {
        let log = self.members.lock().leave(key, leadership_id);
        drop(log);
    }
}
