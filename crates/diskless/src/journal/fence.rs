//! Fences a previous leader's journal.
//!
//! The new leader conditionally writes a fence at an unused sequence number in the old leader's
//! journal. The fence lists the partitions being taken over and the ranks of their new leaders. The
//! old leader cannot move past that number without reading the fence, so it acknowledges nothing
//! more for those partitions. Everything it acknowledged earlier is in a snapshot or at a lower
//! number.
//!
//! A fence is valid under two conditions. First, every lower number must be taken, so that the old
//! leader cannot add records that the new leader does not see. A busy writer may keep winning the
//! race for the next number, so the fence is placed progressively further ahead, and is then
//! written again at the first gap before that position.
//!
//! Second, the journal's start marker, read after the fence is written, must not be past the fence.
//! Otherwise, the number may have been free only because the writer had already used and trimmed
//! it.
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::TopicIdPartition;

use super::object::ObjectIndex;
use super::reading::{ObjectHeadCache, RebuildCache};
use crate::error::{Error, Result};
use crate::keys::JournalId;
use crate::rebuild::JournalTail;
use crate::snapshot::{FencingToken, Manifest};
use crate::storage::LogStore;

/// Maximum distance that a fence is placed ahead of a busy writer.
const FENCE_DISTANCE_MAX: u64 = 1 << 12;

/// State for reading other brokers' journals. Concurrent failovers share fences and cached indexes
/// until the last of them completes.
#[derive(Debug, Default)]
pub(crate) struct FailoverState {
    /// Ticket and rank of each new leader.
    waiting: BTreeMap<TopicIdPartition, (u64, FencingToken)>,
    journals: BTreeMap<JournalId, Arc<tokio::sync::Mutex<FencedJournal>>>,
    pub(super) rebuilds: RebuildCache,
}

/// A journal from which partitions are being recovered.
#[derive(Debug, Default)]
struct FencedJournal {
    /// The sequence number of the latest fence and the tickets of the leaders that it lists.
    fence: Option<(u64, Vec<u64>)>,
    start: u64,
    heads: ObjectHeadCache,
}

impl FailoverState {
    pub(crate) fn register(
        &mut self,
        key: TopicIdPartition,
        leadership_id: u64,
        fencing_token: FencingToken,
    ) {
        let known = self.waiting.entry(key).or_insert((leadership_id, fencing_token));
        *known = (leadership_id, fencing_token).max(*known);
    }

    pub(crate) fn unregister(&mut self, key: TopicIdPartition, leadership_id: u64) {
        if self.waiting.get(&key).is_some_and(|(known, _)| *known == leadership_id) {
            self.waiting.remove(&key);
        }
        if self.waiting.is_empty() {
            self.journals.clear();
        }
    }
}

impl LogStore {
    /// Fences the journal that a manifest claims and returns the records after the snapshot.
    /// Together they contain every acknowledged record, unless the manifest has since been
    /// replaced.
    pub(crate) async fn fence_and_read_tail(
        &self,
        key: TopicIdPartition,
        leadership_id: u64,
        manifest: &Manifest,
    ) -> Result<JournalTail> {
        let Some(claim) = &manifest.claim else { return Ok(JournalTail::default()) };
        let shared =
            Arc::clone(self.failover_state.lock().journals.entry(claim.journal).or_default());
        let mut fenced = shared.lock().await;
        let number = match &fenced.fence {
            Some((number, leadership_ids))
                if *number >= claim.first && leadership_ids.contains(&leadership_id) =>
            {
                *number
            }
            _ => {
                let waiting = self.failover_state.lock().waiting.clone();
                let leadership_ids: Vec<u64> =
                    waiting.values().map(|(leadership_id, _)| *leadership_id).collect();
                if !leadership_ids.contains(&leadership_id) {
                    return Err(Error::Cancelled);
                }
                let fencing_tokens = waiting
                    .into_iter()
                    .map(|(key, (_, fencing_token))| (key, fencing_token))
                    .collect();
                let index = ObjectIndex {
                    time_ms: self.now_ms(),
                    entries: Vec::new(),
                    fenced: fencing_tokens,
                };
                let number =
                    self.write_fence(claim.journal, claim.first, index.encode().into()).await?;
                fenced.start =
                    self.list_journal(&claim.journal.start_marker_prefix()).await?.start();
                if fenced.start > number {
                    return Err(Error::Conflict);
                }
                fenced.fence = Some((number, leadership_ids));
                number
            }
        };
        self.read_complete_tail(key, manifest, claim, fenced.start..number, &mut fenced.heads).await
    }

    /// Writes a fence at the first free sequence number at or after `first`, and returns that
    /// number.
    async fn write_fence(&self, id: JournalId, first: u64, fence: Bytes) -> Result<u64> {
        let start = self.list_journal(&id.start_marker_prefix()).await?.start();
        let listing = self.list_journal_from(id, start.max(first)).await?;
        let mut free = self.written_end(id, &listing).await?.max(first);
        while listing.objects.contains(&free) {
            free += 1;
        }
        let mut ahead = 0;
        while !self.put_if_absent(&id.object_key(free + ahead), fence.clone()).await? {
            ahead = (2 * ahead).max(1);
            if ahead > FENCE_DISTANCE_MAX {
                return Err(Error::Conflict);
            }
        }
        if ahead > 1 {
            // The gap before the first fence is finite, so this race with the writer terminates.
            let listing = self.list_journal_from(id, free).await?;
            for gap in (free + 1).max(listing.start())..free + ahead {
                if !listing.objects.contains(&gap)
                    && self.put_if_absent(&id.object_key(gap), fence.clone()).await?
                {
                    return Ok(gap);
                }
            }
        }
        Ok(free + ahead)
    }
}
