//! Fences the journal of a previous leader.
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

use super::object::Index;
use super::reading::{Fronts, Rebuilds};
use crate::error::{Error, Result};
use crate::keys::JournalId;
use crate::rebuild::Tail;
use crate::snapshot::{Manifest, Rank};
use crate::storage::LogStore;

/// Maximum distance that a fence is placed ahead of a busy writer.
const AHEAD_MAX: u64 = 1 << 12;

/// State for reading other brokers' journals. Concurrent failovers share fences and cached indexes
/// until the last of them completes.
#[derive(Debug, Default)]
pub(crate) struct FailoverState {
    /// Ticket and rank of each new leader.
    waiting: BTreeMap<TopicIdPartition, (u64, Rank)>,
    journals: BTreeMap<JournalId, Arc<tokio::sync::Mutex<Fenced>>>,
    pub(super) rebuilds: Rebuilds,
}

/// A journal from which partitions are being recovered.
#[derive(Debug, Default)]
struct Fenced {
    /// The sequence number of the latest fence and the tickets of the leaders that it lists.
    fence: Option<(u64, Vec<u64>)>,
    start: u64,
    fronts: Fronts,
}

impl FailoverState {
    pub(crate) fn expect(&mut self, key: TopicIdPartition, ticket: u64, rank: Rank) {
        let known = self.waiting.entry(key).or_insert((ticket, rank));
        *known = (ticket, rank).max(*known);
    }

    pub(crate) fn forget(&mut self, key: TopicIdPartition, ticket: u64) {
        if self.waiting.get(&key).is_some_and(|(known, _)| *known == ticket) {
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
    pub(crate) async fn fenced_tail(
        &self,
        key: TopicIdPartition,
        ticket: u64,
        manifest: &Manifest,
    ) -> Result<Tail> {
        let Some(claim) = &manifest.claim else { return Ok(Tail::default()) };
        let shared =
            Arc::clone(self.failover_state.lock().journals.entry(claim.journal).or_default());
        let mut fenced = shared.lock().await;
        let number = match &fenced.fence {
            Some((number, named)) if *number >= claim.first && named.contains(&ticket) => *number,
            _ => {
                let waiting = self.failover_state.lock().waiting.clone();
                let named: Vec<u64> = waiting.values().map(|(ticket, _)| *ticket).collect();
                if !named.contains(&ticket) {
                    return Err(Error::Over);
                }
                let ranks = waiting.into_iter().map(|(key, (_, rank))| (key, rank)).collect();
                let index = Index { time_ms: self.now_ms(), entries: Vec::new(), fenced: ranks };
                let number =
                    self.write_fence(claim.journal, claim.first, index.encode().into()).await?;
                fenced.start = self.list_journal(&claim.journal.starts()).await?.start();
                if fenced.start > number {
                    return Err(Error::Contended);
                }
                fenced.fence = Some((number, named));
                number
            }
        };
        self.tail(key, manifest, claim, fenced.start..number, &mut fenced.fronts).await
    }

    /// Writes a fence at the first free sequence number at or after `first`, and returns that
    /// number.
    async fn write_fence(&self, id: JournalId, first: u64, fence: Bytes) -> Result<u64> {
        let start = self.list_journal(&id.starts()).await?.start();
        let listing = self.list_journal_from(id, start.max(first)).await?;
        let mut free = self.written_end(id, &listing).await?.max(first);
        while listing.objects.contains(&free) {
            free += 1;
        }
        let mut ahead = 0;
        while !self.put_if_absent(&id.object(free + ahead), fence.clone()).await? {
            ahead = (2 * ahead).max(1);
            if ahead > AHEAD_MAX {
                return Err(Error::Contended);
            }
        }
        if ahead > 1 {
            // The gap before the first fence is finite, so this race with the writer terminates.
            let listing = self.list_journal_from(id, free).await?;
            for gap in (free + 1).max(listing.start())..free + ahead {
                if !listing.objects.contains(&gap)
                    && self.put_if_absent(&id.object(gap), fence.clone()).await?
                {
                    return Ok(gap);
                }
            }
        }
        Ok(free + ahead)
    }
}
