//! Deletes the objects in this broker's journal that snapshots cover.
//!
//! The journal is trimmed up to the first object that any partition still pins. A partition that
//! pins too much is asked for a snapshot. If a partition has no leader to write one, its records
//! are copied into snapshot pieces, and the pin is released only after the manifest that lists them
//! has been committed.
use std::sync::Arc;

use ottla_wire::TopicIdPartition;

use super::Journal;
use super::members::PinnedRange;
use super::reading::ObjectHeadCache;
use crate::batches::{Chunk, from_offset};
use crate::error::Result;
use crate::rebuild::JournalTail;
use crate::snapshot::{Claim, Manifest, PieceWriter};
use crate::traits::LeaderLog;

/// Number of journal bytes that a partition may pin before it is asked for a snapshot.
const PINNED_BYTES_MAX: u64 = 1 << 30;
/// Number of trims to wait for a new leader before moving a partition's records out of the journal.
const TRIMS_BEFORE_MOVE: u32 = 3;

impl<L: LeaderLog> Journal<L> {
    /// Deletes the objects that snapshots cover, and requests snapshots from partitions that pin
    /// too many objects. Call this every few seconds. An idle journal makes no requests.
    ///
    /// # Errors
    /// Fails if an object storage request fails or an object is corrupt.
    pub async fn trim(&self) -> Result<()> {
        let mut trimmed = self.trimmed.lock().await;
        let (overdue, departed) = self.scan_pins();
        overdue.iter().for_each(|log| log.request_snapshot());
        let mut heads = ObjectHeadCache::default();
        let mut outcome = Ok(());
        for (key, leadership_id, pin) in departed {
            outcome = outcome.and(self.release(key, leadership_id, pin, &mut heads).await);
        }
        let start = self.members.lock().first_needed();
        assert!(start >= *trimmed, "object {start} is needed, but was trimmed up to {trimmed}");
        if start > *trimmed {
            let listing = self.store.list_journal_from(self.id, *trimmed).await?;
            self.store.trim_journal(self.id, &listing, start).await?;
            *trimmed = start;
        }
        outcome
    }

    /// Returns the logs that pin too much, and the pins of departed leaders.
    fn scan_pins(&self) -> (Vec<Arc<L>>, Vec<(TopicIdPartition, u64, PinnedRange)>) {
        let members = self.members.lock();
        let mut overdue = Vec::new();
        let mut departed = Vec::new();
        for (key, member) in &members.by_key {
            let Some(pin) = member.pin else { continue };
            let is_overdue = members.next - pin.first > self.store.pinned_objects_max
                || members.written_bytes - pin.bytes_before > PINNED_BYTES_MAX;
            match member.live_log() {
                Some(log) => overdue.extend(is_overdue.then(|| Arc::clone(log))),
                None => departed.push((*key, member.leadership_id, pin)),
            }
        }
        (overdue, departed)
    }

    /// Releases a departed leader's pin once no manifest needs its entries. A leaderless partition
    /// must not prevent the whole journal from being trimmed.
    async fn release(
        &self,
        key: TopicIdPartition,
        leadership_id: u64,
        pin: PinnedRange,
        heads: &mut ObjectHeadCache,
    ) -> Result<()> {
        let next = self.members.lock().next;
        let manifest = self.store.latest_snapshot(key).await?;
        let claimed = manifest.as_deref().and_then(|it| Some((it, it.claim.as_ref()?)));
        let left = match claimed.filter(|(_, it)| it.journal == self.id && it.first <= pin.last) {
            None => None,
            Some(_) if pin.trims < TRIMS_BEFORE_MOVE || pin.last >= next => {
                Some(PinnedRange { trims: pin.trims.saturating_add(1), ..pin })
            }
            Some((manifest, claim)) => {
                let tail = self
                    .store
                    .read_complete_tail(key, manifest, claim, pin.first..next, heads)
                    .await?;
                self.move_to_pieces(key, manifest, Claim { first: next, ..claim.clone() }, tail)
                    .await?;
                None
            }
        };
        let mut members = self.members.lock();
        let member = members.by_key.get_mut(&key);
        if let Some(member) =
            member.filter(|it| it.leadership_id == leadership_id && it.live_log().is_none())
        {
            member.pin = left;
        }
        Ok(())
    }

    /// Copies the records of `tail` into pieces and commits a manifest that lists them.
    async fn move_to_pieces(
        &self,
        key: TopicIdPartition,
        manifest: &Manifest,
        mut claim: Claim,
        tail: JournalTail,
    ) -> Result<()> {
        let store = self.store.as_ref();
        let number = manifest.number + 1;
        let mut writer = PieceWriter::new(key, number);
        let mut start = claim.moved.last().map_or(manifest.end, |last| last.offsets.end);
        let mut end = start;
        let mut batches = Vec::new();
        for (index, source) in tail.sources.iter().enumerate() {
            store.check_continuity(source, end)?;
            if source.offsets.end > end {
                batches.extend_from_slice(&from_offset(&store.download(source).await?, end));
                end = source.offsets.end;
            }
            let is_last = index + 1 == tail.sources.len();
            if batches.len() >= store.object_bytes || (is_last && start < end) {
                let bytes = std::mem::take(&mut batches).into();
                let chunk = Chunk { offsets: start..end, compacted_to: start, bytes };
                claim.moved.push(writer.write(store, chunk).await?);
                start = end;
            }
        }
        claim.log_start = tail.log_start;
        let time_ms = manifest.time_ms.max(tail.time_ms);
        let moved = Manifest { number, time_ms, claim: Some(claim), ..manifest.clone() };
        store.commit(key, &moved).await?;
        store.delete_replaced(key, Some(manifest), &moved).await;
        Ok(())
    }
}
