//! Reads a partition's entries from a journal.
//!
//! A missing or corrupt object may have contained acknowledged records. If a later object has
//! records for the partition, any loss shows up as an offset gap when they are appended. Otherwise,
//! loss cannot be ruled out. In both cases, failover stops until an operator restores the object or
//! replaces it with an empty object.
use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_object_store::StoreError;
use ottla_tiered::PartitionId;
use ottla_wire::TopicIdPartition;

use super::JournalListing;
use super::object::ObjectIndex;
use crate::error::{Error, Result};
use crate::format::{FormatError, frame_bytes};
use crate::keys::JournalId;
use crate::rebuild::{BatchLocation, JournalTail, LOST_OBJECT_HINT, ObjectLoss};
use crate::snapshot::{Claim, Manifest};
use crate::storage::{LogStore, REQUESTS_MAX};

/// Size of the initial read for an object's index. Small objects are read completely.
const HEAD_READ_BYTES: usize = 128 << 10;
/// Maximum size of the batches cached with one journal's indexes.
const CACHED_BYTES_MAX: usize = 64 << 20;
/// Number of journals whose batches are cached for rebuilds. For any others, only the indexes are
/// cached.
const CACHED_JOURNALS_MAX: usize = 4;

/// The first bytes of an object.
#[derive(Debug)]
pub(super) struct ObjectHead {
    pub(super) index: std::result::Result<ObjectIndex, FormatError>,
    /// Zero for an empty object.
    index_bytes: u64,
    /// The batch data that was read along with the index.
    batches: Bytes,
}

/// A cache of one journal's objects, shared by all partitions that need them.
#[derive(Debug, Default)]
pub(super) struct ObjectHeadCache {
    by_number: BTreeMap<u64, ObjectHead>,
    cached_bytes: usize,
}

/// The journals read during rebuilds. A restore rebuilds every partition but reads each object only
/// once.
#[derive(Debug, Default)]
pub(super) struct RebuildCache {
    journals: BTreeMap<JournalId, Arc<tokio::sync::Mutex<ListedJournal>>>,
    /// For each partition, a missing object that may have held its last records.
    missing: BTreeMap<TopicIdPartition, String>,
}

/// The part of a journal that has been listed so far.
#[derive(Debug)]
struct ListedJournal {
    /// The number after the last object with entries.
    end: u64,
    heads: ObjectHeadCache,
}

impl RebuildCache {
    fn journal(&mut self, id: JournalId) -> Arc<tokio::sync::Mutex<ListedJournal>> {
        let has_room = self.journals.len() < CACHED_JOURNALS_MAX;
        let cached_bytes = if has_room { 0 } else { CACHED_BYTES_MAX };
        let listed = ListedJournal {
            end: 0,
            heads: ObjectHeadCache { cached_bytes, ..ObjectHeadCache::default() },
        };
        Arc::clone(self.journals.entry(id).or_insert_with(|| Arc::new(listed.into())))
    }
}

impl LogStore {
    /// Reads the current tail of the claimed journal without fencing it. A missing object is not an
    /// error here, so that a restore can keep the other records; see
    /// [`LogStore::missing_journal_object`].
    pub(crate) async fn read_unfenced_tail(
        &self,
        key: TopicIdPartition,
        manifest: &Manifest,
    ) -> Result<JournalTail> {
        self.failover_state.lock().rebuilds.missing.remove(&key);
        let Some(claim) = &manifest.claim else { return Ok(JournalTail::default()) };
        let shared = self.failover_state.lock().rebuilds.journal(claim.journal);
        let mut listed = shared.lock().await;
        let listing = self.list_journal_from(claim.journal, listed.end).await?;
        listed.end = listed.end.max(self.written_end(claim.journal, &listing).await?);
        let numbers = listing.start()..listed.end;
        let (tail, missing) =
            self.read_tail(key, manifest, claim, numbers, &mut listed.heads).await?;
        self.failover_state.lock().rebuilds.missing.extend(missing.map(|object| (key, object)));
        Ok(tail)
    }

    /// Returns the URL of a journal object that was missing during a partition's last
    /// [`LogStore::rebuild`] and may have held records past the end of the rebuilt log.
    #[must_use]
    pub fn missing_journal_object(&self, partition: &PartitionId) -> Option<String> {
        let failover_state = self.failover_state.lock();
        let object = failover_state.rebuilds.missing.get(&partition.key())?;
        Some(self.parts.store.url(object))
    }

    /// Lists a journal's objects starting at `first`, and all of its start markers. In a versioned
    /// bucket, listing the whole prefix would scan the delete marker of every object ever trimmed.
    pub(super) async fn list_journal_from(
        &self,
        id: JournalId,
        first: u64,
    ) -> Result<JournalListing> {
        let after = first.checked_sub(1).map(|before| id.object_key(before));
        let mut listing = JournalListing::default();
        for object in self.list_after(&id.prefix(), after.as_deref()).await? {
            if let Some((_, name)) = JournalId::parse(&object.key) {
                listing.add(name, &object);
            }
        }
        Ok(listing)
    }

    /// Returns a claim's moved pieces and its entries in the objects in `numbers`, all of which
    /// must have been written.
    pub(super) async fn read_complete_tail(
        &self,
        key: TopicIdPartition,
        manifest: &Manifest,
        claim: &Claim,
        numbers: Range<u64>,
        heads: &mut ObjectHeadCache,
    ) -> Result<JournalTail> {
        match self.read_tail(key, manifest, claim, numbers, heads).await? {
            (tail, None) => Ok(tail),
            (_, Some(object)) => {
                Err(self.unreadable(&object, format!("it does not exist; {LOST_OBJECT_HINT}")))
            }
        }
    }

    /// Like [`LogStore::read_complete_tail`], but returns the key of a missing object that may have held the last
    /// records instead of failing.
    async fn read_tail(
        &self,
        key: TopicIdPartition,
        manifest: &Manifest,
        claim: &Claim,
        numbers: Range<u64>,
        heads: &mut ObjectHeadCache,
    ) -> Result<(JournalTail, Option<String>)> {
        let id = claim.journal;
        let first = numbers.start.max(claim.first);
        let numbers = first..numbers.end.max(first);
        self.read_heads(id, numbers.clone(), heads).await?;
        let sources =
            claim.moved.iter().map(|piece| BatchLocation::from_piece(key, piece)).collect();
        let mut tail = JournalTail { sources, log_start: claim.log_start, time_ms: 0 };
        // An offset gap reveals whether a lost object had records for this partition, but only if a
        // later object has some too.
        let mut corrupt_object = None;
        let mut missing = None;
        let mut accepted_loss = None;
        for number in numbers {
            let (head, index) = match heads.by_number.get(&number).map(|it| (it, &it.index)) {
                Some((head, Ok(index))) => (head, index),
                Some((_, Err(cause))) => {
                    corrupt_object = Some((number, cause.clone()));
                    continue;
                }
                None => {
                    missing = Some(number);
                    continue;
                }
            };
            if head.index_bytes == 0 {
                accepted_loss = Some(ObjectLoss::Accepted);
            }
            let Some(entry) = index.entry(key, manifest.fencing_token.leader_epoch) else {
                continue;
            };
            tail.log_start = tail.log_start.max(entry.log_start);
            tail.time_ms = index.time_ms;
            if entry.bytes > 0 {
                let lost = corrupt_object.take().map(|(number, _)| number).or(missing.take());
                let unresolved = lost.map(|number| ObjectLoss::Unresolved(id.object_key(number)));
                let within = entry.position as usize..entry.position as usize + entry.bytes;
                tail.sources.push(BatchLocation {
                    key: id.object_key(number),
                    position: head.index_bytes + entry.position,
                    bytes: entry.bytes,
                    crc: entry.crc,
                    offsets: entry.offsets.clone(),
                    cached: (within.end <= head.batches.len()).then(|| head.batches.slice(within)),
                    preceding_loss: unresolved.or(accepted_loss.take()),
                });
            }
        }
        if let Some((number, mut cause)) = corrupt_object {
            if let FormatError::Corrupt(detail) = &mut cause {
                *detail = format!("{detail}; {LOST_OBJECT_HINT}");
            }
            return Err(self.format_error(&id.object_key(number), cause));
        }
        // The start marker advances before objects are trimmed, so a missing object at or after it
        // was lost.
        if let Some(number) = missing
            && self.list_journal(&id.start_marker_prefix()).await?.start() <= number
        {
            return Ok((tail, Some(id.object_key(number))));
        }
        Ok((tail, None))
    }

    async fn read_heads(
        &self,
        id: JournalId,
        numbers: Range<u64>,
        heads: &mut ObjectHeadCache,
    ) -> Result<()> {
        // A damaged object may have since been repaired or replaced.
        heads.by_number.retain(|_, head| head.index.is_ok());
        let unread: Vec<u64> = numbers.filter(|it| !heads.by_number.contains_key(it)).collect();
        let read = |number: u64| async move {
            self.read_head(id, number).await.map(|head| (number, head))
        };
        let mut reads = pin!(stream::iter(unread).map(read).buffer_unordered(REQUESTS_MAX));
        while let Some((number, head)) = reads.try_next().await? {
            let Some(mut head) = head else { continue };
            if heads.cached_bytes + head.batches.len() > CACHED_BYTES_MAX {
                head.batches = Bytes::new();
            }
            heads.cached_bytes += head.batches.len();
            heads.by_number.insert(number, head);
        }
        Ok(())
    }

    /// Reads an object's index and leading batches. Returns `None` if the object does not exist.
    pub(super) async fn read_head(&self, id: JournalId, number: u64) -> Result<Option<ObjectHead>> {
        let key = id.object_key(number);
        let mut read_len = HEAD_READ_BYTES.min(self.object_bytes);
        loop {
            let bytes = match self.get_range(&key, 0..read_len as u64).await {
                // An empty object has no range to read.
                Err(error @ Error::Store(StoreError::Rejected { .. })) => {
                    Some(self.get(&key).await?.filter(Bytes::is_empty).ok_or(error)?)
                }
                read => read?,
            };
            let Some(bytes) = bytes else { return Ok(None) };
            let index_bytes = frame_bytes(&bytes).unwrap_or(0);
            if bytes.len() == read_len && index_bytes > read_len {
                read_len = index_bytes;
                continue;
            }
            let batches = bytes.slice(index_bytes.min(bytes.len())..);
            // An operator accepts the loss of a missing or corrupt object by replacing it with an
            // empty object.
            let index = if bytes.is_empty() {
                Ok(ObjectIndex::default())
            } else {
                ObjectIndex::decode(&bytes)
            };
            return Ok(Some(ObjectHead { index, index_bytes: index_bytes as u64, batches }));
        }
    }
}
