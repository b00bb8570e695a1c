//! The journal writer, which builds objects and applies their outcomes in order.
//!
//! If a fence has taken an object's sequence number, it ends the claims that it outranks. The other
//! members' records, including those in flight behind the fence, go into a new object.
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
use tokio::time::{Instant, sleep_until};

use super::gather::{GatherOutcome, encode, gather};
use super::members::{MemberState, Members, Membership};
use super::object::ObjectIndex;
use super::pipeline::{PendingObject, Pipeline, WriteOutcome};
use crate::error::{Error, Result};
use crate::format::Version;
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
    in_flight_max: u8,
    /// Never held while a log is locked or called.
    pub(super) members: Mutex<Members<L>>,
    /// The sequence number below which objects have been deleted.
    pub(super) trimmed: tokio::sync::Mutex<u64>,
    upload_state: tokio::sync::Mutex<UploadState>,
    /// The time just before the journal was first listed.
    opened_ms: OnceCell<i64>,
    work: Notify,
}

/// An object that [`Journal::upload`] has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UploadStats {
    pub bytes: u64,
    /// The time from reading the records to acknowledging them.
    pub duration: Duration,
}

struct UploadState {
    pipeline: Pipeline,
    /// Creation time of the last object whose sequence number the writer has passed.
    last_completed_ms: Option<i64>,
}

impl<L> std::fmt::Debug for Journal<L> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Journal").field("id", &self.id).finish_non_exhaustive()
    }
}

impl<L: LeaderLog> Journal<L> {
    /// Creates a journal without members. No other process may write under the same `id`. With an
    /// `in_flight_max` above 1, the journal is pipelined.
    #[must_use]
    pub fn new(store: Arc<LogStore>, id: JournalId, in_flight_max: u8) -> Self {
        let pipeline = Pipeline::new(Arc::clone(&store));
        Self {
            store,
            id,
            in_flight_max: in_flight_max.max(1),
            members: Mutex::new(Members::new()),
            trimmed: tokio::sync::Mutex::default(),
            upload_state: UploadState { pipeline, last_completed_ms: None }.into(),
            opened_ms: OnceCell::new(),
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
        let is_idle = self.upload_state.lock().await.pipeline.in_flight() == 0;
        if is_idle {
            self.wait_until_queued().await;
        }
    }

    /// Starts uploads at least `interval` apart until the oldest completes, and notifies the logs in
    /// it. The others continue during the next call. Returns `None` if there was nothing to write or
    /// a fence had taken the sequence number.
    ///
    /// # Errors
    /// Fails if an object storage request fails. The next call resends the same object.
    pub async fn upload(&self, interval: Duration) -> Result<Option<UploadStats>> {
        let mut upload_state = self.upload_state.lock().await;
        let pipeline = &mut upload_state.pipeline;
        while pipeline.in_flight() > 0 || self.members.lock().has_queued() {
            let next_start = pipeline.next_start(interval, self.in_flight_max);
            tokio::select! {
                biased;
                Some(completed) = pipeline.complete_oldest() => {
                    let (object, outcome) = completed?;
                    return Ok(self.complete(&mut upload_state, object, outcome));
                }
                () = self.wait_until_due(next_start) => {}
            }
            match self.build_object(pipeline.in_flight()).await? {
                Some(object) => pipeline.start(object),
                None if pipeline.in_flight() == 0 => break,
                None => {}
            }
        }
        Ok(None)
    }

    async fn wait_until_due(&self, start: Option<Instant>) {
        let Some(start) = start else { return std::future::pending().await };
        if start > Instant::now() {
            sleep_until(start).await;
        }
        self.wait_until_queued().await;
    }

    async fn wait_until_queued(&self) {
        while !self.members.lock().has_queued() {
            self.work.notified().await;
        }
    }

    /// Moves past the oldest object's sequence number.
    fn complete(
        &self,
        upload_state: &mut UploadState,
        object: PendingObject,
        outcome: WriteOutcome,
    ) -> Option<UploadStats> {
        let other = match outcome {
            WriteOutcome::Written => None,
            WriteOutcome::Taken(found) => Some(ObjectIndex::decode(&found)),
        };
        let since_ms = upload_state
            .last_completed_ms
            .replace(object.created_ms)
            .or(self.opened_ms.get().copied());
        let idle_ms = since_ms.map_or(0, |since_ms| self.store.now_ms() - since_ms);

        let mut members = self.members.lock();
        assert_eq!(object.number, members.next, "a journal's objects are numbered without gaps");
        members.next = object.number + 1;
        let fence = match &other {
            Some(Ok(index)) if index.entries.is_empty() => Some(index.fenced.as_slice()),
            _ => None,
        };
        let is_unknown = other.is_some() && fence.is_none();
        if is_unknown || idle_ms > IDLE_MAX.as_millis() as i64 {
            members.require_new_claims();
        }
        let fenced = members.fence(fence.unwrap_or_default());
        let stored = if other.is_none() {
            Self::apply(&mut members, &object)
        } else {
            for (queued, _) in
                object.entries.into_iter().chain(upload_state.pipeline.take_entries())
            {
                members.wake(queued.key);
            }
            Vec::new()
        };
        drop(members);

        if is_unknown {
            let url = self.store.parts.store.url(&object.key);
            tracing::warn!(
                url,
                "an object in this broker's journal is damaged or was written by another \
                 process: all partitions will claim the journal again"
            );
        }
        fenced.iter().for_each(|log| log.on_fenced());
        stored.iter().for_each(|(log, offsets)| log.on_journaled(*offsets));
        let bytes = object.bytes.len() as u64;
        other.is_none().then(|| UploadStats { bytes, duration: object.started_at.elapsed() })
    }

    /// Builds the next object. Each entry starts at its member's confirmed offset, so that it does
    /// not depend on the objects in flight.
    async fn build_object(&self, in_flight: u8) -> Result<Option<PendingObject>> {
        let queued_members = self.members.lock().queued_members();
        let bytes_max = self.store.object_bytes;
        if queued_members.is_empty() {
            return Ok(None);
        }
        let queued_count = queued_members.len();
        let started_at = Instant::now();
        let created_ms = self.store.now_ms();
        let outcomes = self.store.blocking(move || Ok(gather(queued_members, bytes_max))).await?;
        let mut is_full = outcomes.len() < queued_count;
        let mut contributions = Vec::new();
        let mut gathered = Vec::new();
        let mut waiting = Vec::new();
        let mut members = self.members.lock();
        let next = members.next;
        let number = next + u64::from(in_flight);
        for (queued, log, outcome) in &outcomes {
            if matches!(outcome, GatherOutcome::NeedsSnapshot) {
                if let Some(member) =
                    members.active_member(queued).filter(|it| it.stored == queued.stored)
                {
                    member.state = MemberState::Waiting { since: next };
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
                    if members.pin_for_upload(&queued, contribution.offsets(), number) =>
                {
                    is_full |= !contribution.is_drained;
                    gathered.push((queued, contribution.is_drained));
                    contributions.push((queued, contribution));
                }
                GatherOutcome::Records(_) => {}
                GatherOutcome::Nothing | GatherOutcome::NeedsSnapshot => {
                    gathered.push((queued, true));
                }
            }
        }
        members.dequeue(gathered.into_iter());
        drop(members);
        waiting.iter().for_each(|log| log.request_snapshot());
        let entries =
            contributions.iter().map(|(queued, contribution)| (*queued, contribution.offsets()));
        Ok((!contributions.is_empty()).then(|| PendingObject {
            number,
            key: self.id.object_key(number),
            created_ms,
            started_at,
            bytes: encode(&contributions, created_ms, in_flight),
            is_full,
            entries: entries.collect(),
        }))
    }

    /// Records a successful upload and returns the logs to notify.
    fn apply(members: &mut Members<L>, object: &PendingObject) -> Vec<(Arc<L>, JournaledOffsets)> {
        members.written_bytes += object.bytes.len() as u64;
        let mut stored = Vec::new();
        for (queued, offsets) in &object.entries {
            let Some(member) = members.active_member(queued) else {
                // A waiting member requests its snapshot when its log is next read.
                members.wake(queued.key);
                continue;
            };
            member.stored = member.stored.merge(*offsets);
            stored.extend(member.log.clone().map(|log| (log, member.stored)));
        }
        stored
    }

    /// Returns the highest format version of this journal's objects.
    pub(crate) fn version(&self) -> Version {
        if self.in_flight_max > 1 { Version::Pipelined } else { Version::Initial }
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
