//! The journal writer, which has one object in flight at a time.
//!
//! A failed request may still reach the object store, so every retry sends identical bytes under
//! the same sequence number. If the conditional write finds the number taken, the writer reads the
//! object. Identical bytes mean that an earlier attempt succeeded. A fence ends the claims that it
//! outranks, and the other members' records go into the next object.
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

use super::gather::{Gathered, encode, gather};
use super::members::{Members, Membership, Phase, Turn};
use super::object::Index;
use crate::error::{Error, Result};
use crate::hedging::hedged;
use crate::keys::JournalId;
use crate::seams::{Journaled, LeaderLog};
use crate::snapshot::Rank;
use crate::storage::LogStore;
use crate::sweep::FENCE_LIFE;

/// After this long without a write, the writer assumes that a fence may have been written and swept
/// in the meantime.
const SILENCE_MAX: Duration = Duration::from_secs(FENCE_LIFE.as_secs() / 2);

/// This broker's journal for one broker epoch. It makes no requests until a partition claims it.
pub struct Journal<L> {
    pub(crate) store: Arc<LogStore>,
    pub(crate) id: JournalId,
    /// Never held while a log is locked or called.
    pub(super) members: Mutex<Members<L>>,
    /// The sequence number below which objects have been deleted.
    pub(super) trimmed: tokio::sync::Mutex<u64>,
    flight: tokio::sync::Mutex<Flight>,
    /// The time just before the journal was first listed.
    opened_ms: OnceCell<i64>,
    work: Notify,
}

/// An object that [`Journal::upload`] has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Uploaded {
    pub bytes: u64,
    pub partitions: usize,
}

#[derive(Default)]
struct Flight {
    object: Option<Pending>,
    /// Creation time of the last object whose sequence number the writer has passed.
    passed_ms: Option<i64>,
}

struct Pending {
    number: u64,
    made_ms: i64,
    bytes: Bytes,
    /// The offsets that each entry reaches, and whether that is the end of its log.
    entries: Vec<(Turn, Journaled, bool)>,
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
            flight: tokio::sync::Mutex::default(),
            opened_ms: OnceCell::new(),
            work: Notify::new(),
        }
    }

    /// Queues a partition after an append or a change of its log start offset. May be called under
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

    /// Writes the next object and notifies the logs in it. Returns `None` if there was nothing to
    /// write or a fence had taken the sequence number.
    ///
    /// # Errors
    /// Fails if an object storage request fails. The next call resends the same object.
    pub async fn upload(&self) -> Result<Option<Uploaded>> {
        let mut flight = self.flight.lock().await;
        if flight.object.is_none() {
            flight.object = self.make_object().await?;
        }
        let Some(object) = &flight.object else { return Ok(None) };
        let key = self.id.object(object.number);
        let mut other = None;
        let size = object.bytes.len();
        if !hedged(size, || self.store.put_if_absent(&key, object.bytes.clone())).await? {
            let found = hedged(size, || self.store.get(&key)).await?.ok_or(Error::Contended)?;
            other = (found != object.bytes).then(|| Index::decode(&found));
        }
        let Some(object) = flight.object.take() else { return Ok(None) };
        let since_ms = flight.passed_ms.replace(object.made_ms).or(self.opened_ms.get().copied());
        let silence_ms = since_ms.map_or(0, |since_ms| self.store.now_ms() - since_ms);

        let mut members = self.members.lock();
        members.next = object.number + 1;
        members.is_in_flight = false;
        let fence = match &other {
            Some(Ok(index)) if index.entries.is_empty() => Some(index.fenced.as_slice()),
            _ => None,
        };
        let is_unknown = other.is_some() && fence.is_none();
        if is_unknown || silence_ms > SILENCE_MAX.as_millis() as i64 {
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
        fenced.iter().for_each(|log| log.fenced());
        stored.iter().for_each(|(log, reach)| log.journaled(*reach));
        let bytes = object.bytes.len() as u64;
        let partitions = object.entries.len();
        Ok(other.is_none().then_some(Uploaded { bytes, partitions }))
    }

    async fn make_object(&self) -> Result<Option<Pending>> {
        let turns = self.members.lock().turns();
        let bytes_max = self.store.object_bytes;
        if turns.is_empty() {
            return Ok(None);
        }
        let made_ms = self.store.now_ms();
        let outcomes = self.store.blocking(move || Ok(gather(turns, bytes_max))).await?;
        let mut shares = Vec::new();
        let mut idle = Vec::new();
        let mut waiting = Vec::new();
        let mut members = self.members.lock();
        let number = members.next;
        for (turn, log, outcome) in &outcomes {
            if matches!(outcome, Gathered::NeedsSnapshot) {
                if let Some(member) = members.active(turn).filter(|it| it.stored == turn.stored) {
                    member.phase = Phase::Waiting { since: number };
                }
                waiting.push(Arc::clone(log));
            }
        }
        // Keep the logs so that they are dropped after the lock is released.
        let mut logs = Vec::new();
        for (turn, log, outcome) in outcomes {
            logs.push(log);
            match outcome {
                Gathered::Share(share) if members.send(&turn, share.reach()) => {
                    shares.push((turn, share))
                }
                Gathered::Share(_) => {}
                Gathered::Nothing | Gathered::NeedsSnapshot => idle.push((turn, true)),
            }
        }
        members.served(idle.into_iter());
        members.is_in_flight = !shares.is_empty();
        drop(members);
        waiting.iter().for_each(|log| log.wants_snapshot());
        let entries = shares.iter().map(|(turn, share)| (*turn, share.reach(), share.is_all));
        Ok((!shares.is_empty()).then(|| Pending {
            number,
            made_ms,
            bytes: encode(&shares, made_ms),
            entries: entries.collect(),
        }))
    }

    /// Records a successful upload and returns the logs to notify.
    fn apply(members: &mut Members<L>, object: &Pending) -> Vec<(Arc<L>, Journaled)> {
        members.written_bytes += object.bytes.len() as u64;
        let mut stored = Vec::new();
        let mut served = Vec::new();
        for (turn, reach, is_all) in &object.entries {
            let Some(member) = members.active(turn) else { continue };
            member.stored = member.stored.with(*reach);
            stored.extend(member.log.clone().map(|log| (log, member.stored)));
            served.push((*turn, *is_all));
        }
        members.served(served.into_iter());
        stored
    }

    /// Adds a leader as a member if necessary. From then on, a fence ends its claim.
    pub(crate) async fn seat(
        &self,
        key: TopicIdPartition,
        ticket: u64,
        rank: Rank,
        log: &Arc<L>,
    ) -> Result<Membership> {
        self.open().await?;
        self.members.lock().seat(key, ticket, rank, log)
    }

    /// Finds the first sequence number and verifies that the object store supports conditional
    /// writes. Does nothing after the first success.
    pub(crate) async fn open(&self) -> Result<()> {
        self.opened_ms.get_or_try_init(|| self.begin()).await.map(drop)
    }

    async fn begin(&self) -> Result<i64> {
        let now_ms = self.store.now_ms();
        let listing = self.store.list_journal(&self.id.folder()).await?;
        let start = self.id.start(listing.start());
        self.store.put_if_absent(&start, Bytes::new()).await?;
        if self.store.put_if_absent(&start, Bytes::new()).await? {
            return Err(Error::Unconditional { url: self.store.parts.store.url(&start) });
        }
        // An earlier cluster may have had the same broker epoch.
        let next = listing.objects.last().map_or(0, |last| last + 1).max(listing.start());
        *self.trimmed.lock().await = next;
        self.members.lock().next = next;
        Ok(now_ms)
    }

    /// Records a committed manifest that claims this journal starting at `first`.
    pub(crate) fn cover(
        &self,
        key: TopicIdPartition,
        ticket: u64,
        first: u64,
        covered: Journaled,
    ) -> Result<()> {
        let log = {
            let mut members = self.members.lock();
            members.cover(key, ticket, first, covered)?;
            members.by_key.get(&key).and_then(|member| member.log.clone())
        };
        self.work.notify_one();
        log.inspect(|log| log.journaled(covered));
        Ok(())
    }

    pub(crate) fn leave(&self, key: TopicIdPartition, ticket: u64) {
        let log = self.members.lock().leave(key, ticket);
        drop(log);
    }
}
