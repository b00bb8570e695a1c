//! The writer of a journal: one object in flight, with the same bytes on every try.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_remote_log::PartitionId;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell};

use super::gather::{Gathered, encode, gather};
use super::members::{Members, Phase, Seat, Turn};
use super::object::Index;
use crate::error::{Error, Result};
use crate::hedging::hedged;
use crate::keys::{JournalId, PartitionKey};
use crate::seams::{Journaled, LeaderLog};
use crate::snapshot::Rank;
use crate::storage::LogStore;
use crate::sweep::FENCE_LIFE;

/// A writer that has not written for so long may have slept through the whole life of a fence.
const SILENCE_MAX: Duration = Duration::from_secs(FENCE_LIFE.as_secs() / 2);

/// The journal of this broker in one broker epoch. It asks the store nothing until a partition claims it.
pub struct Journal<L> {
    pub(crate) store: Arc<LogStore>,
    pub(crate) id: JournalId,
    /// Never held while a log is locked or called.
    pub(super) members: Mutex<Members<L>>,
    /// The start up to which objects were deleted.
    pub(super) trimmed: tokio::sync::Mutex<u64>,
    flight: tokio::sync::Mutex<Flight>,
    /// Time before the first listing.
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
    /// Time at which the last object was made whose number is passed.
    passed_ms: Option<i64>,
}

struct Pending {
    number: u64,
    made_ms: i64,
    bytes: Bytes,
    /// The reach of each entry, and whether its log has no more.
    entries: Vec<(Turn, Journaled, bool)>,
}

impl<L> std::fmt::Debug for Journal<L> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Journal").field("id", &self.id).finish_non_exhaustive()
    }
}

impl<L: LeaderLog> Journal<L> {
    /// A journal without partitions. No other process may write under the same id.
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

    /// Takes note of an append, or of a higher log start. May be called under the log's lock.
    pub fn wake(&self, partition: &PartitionId) {
        if self.members.lock().wake(PartitionKey::of(partition)) {
            self.work.notify_one();
        }
    }

    /// Waits until [`Journal::upload`] may have work. For one task.
    pub async fn wait(&self) {
        while !self.members.lock().has_work() {
            self.work.notified().await;
        }
    }

    /// Writes the next object, and tells its logs. `None` when there was nothing to write, or a fence had the number.
    ///
    /// # Errors
    /// Failures of the store. The next call sends the same object.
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
        (members.next, members.is_in_flight) = (object.number + 1, false);
        let fence = match &other {
            Some(Ok(index)) if index.entries.is_empty() => Some(index.fenced.as_slice()),
            _ => None,
        };
        let is_unknown = other.is_some() && fence.is_none();
        if is_unknown || silence_ms > SILENCE_MAX.as_millis() as i64 {
            members.doubt_all();
        }
        let fenced = members.fence(fence.unwrap_or_default());
        let stored = if other.is_none() { Self::apply(&mut members, &object) } else { Vec::new() };
        drop(members);

        if is_unknown {
            let url = self.store.parts.store.url(&key);
            tracing::warn!(
                url,
                "an object in this broker's journal is damaged or foreign: all partitions claim the journal anew"
            );
        }
        fenced.iter().for_each(|log| log.fenced());
        stored.iter().for_each(|(log, reach)| log.journaled(*reach));
        let (bytes, partitions) = (object.bytes.len() as u64, object.entries.len());
        Ok(other.is_none().then_some(Uploaded { bytes, partitions }))
    }

    async fn make_object(&self) -> Result<Option<Pending>> {
        let (turns, bytes_max) = (self.members.lock().turns(), self.store.object_bytes);
        if turns.is_empty() {
            return Ok(None);
        }
        let made_ms = self.store.now_ms();
        let outcomes = self.store.blocking(move || Ok(gather(turns, bytes_max))).await?;
        let (mut shares, mut idle, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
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
        // The logs are dropped without the lock.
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

    /// Takes note of an object that was written, and returns the logs to tell.
    fn apply(members: &mut Members<L>, object: &Pending) -> Vec<(Arc<L>, Journaled)> {
        members.written_bytes += object.bytes.len() as u64;
        let (mut stored, mut served) = (Vec::new(), Vec::new());
        for (turn, reach, is_all) in &object.entries {
            let Some(member) = members.active(turn) else { continue };
            member.stored = member.stored.with(*reach);
            stored.extend(member.log.clone().map(|log| (log, member.stored)));
            served.push((*turn, *is_all));
        }
        members.served(served.into_iter());
        stored
    }

    /// Makes a leader a member, if it is none. From then on a fence ends its claim.
    pub(crate) async fn seat(
        &self,
        key: PartitionKey,
        ticket: u64,
        rank: Rank,
        log: &Arc<L>,
    ) -> Result<Seat> {
        self.open().await?;
        self.members.lock().seat(key, ticket, rank, log)
    }

    /// Finds the first number, and proves that the store refuses to replace an object. Asks the store once.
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

    /// Takes note of a committed manifest that claims this journal from `first` on.
    pub(crate) fn cover(
        &self,
        key: PartitionKey,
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

    pub(crate) fn leave(&self, key: PartitionKey, ticket: u64) {
        let log = self.members.lock().leave(key, ticket);
        drop(log);
    }
}
