//! The entries of one partition in a journal.
use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::object::Index;
use crate::error::Result;
use crate::format::{Flaw, frame_bytes};
use crate::keys::{JournalId, PartitionKey};
use crate::rebuild::{Source, Tail};
use crate::snapshot::{Claim, Manifest};
use crate::storage::{LogStore, REQUESTS_MAX};

/// Bytes that are asked for to get an index. Small objects come whole.
const FRONT_BYTES: usize = 128 << 10;
/// Bytes of batches that are kept with the indexes of one journal.
const CACHED_BYTES_MAX: usize = 64 << 20;

/// The first bytes of an object.
#[derive(Debug)]
pub(super) struct Front {
    pub(super) index: std::result::Result<Index, Flaw>,
    index_bytes: u64,
    /// The first of the batches.
    batches: Bytes,
}

/// The objects of one journal that were read, for all partitions that need them.
#[derive(Debug, Default)]
pub(super) struct Fronts {
    by_number: BTreeMap<u64, Front>,
    cached_bytes: usize,
}

impl LogStore {
    /// The tail that the claimed journal has now, without a fence.
    pub(crate) async fn listed_tail(&self, key: PartitionKey, manifest: &Manifest) -> Result<Tail> {
        let Some(claim) = &manifest.claim else { return Ok(Tail::default()) };
        let listing = self.list_journal(&claim.journal.folder()).await?;
        let numbers = listing.start()..self.written_end(claim.journal, &listing).await?;
        self.tail(key, manifest, claim, numbers, &mut Fronts::default()).await
    }

    /// The records that a claim has moved, and its entries in the objects with these numbers.
    pub(super) async fn tail(
        &self,
        key: PartitionKey,
        manifest: &Manifest,
        claim: &Claim,
        numbers: Range<u64>,
        fronts: &mut Fronts,
    ) -> Result<Tail> {
        let (id, first) = (claim.journal, numbers.start.max(claim.first));
        let numbers = first..numbers.end.max(first);
        self.read_fronts(id, numbers.clone(), fronts).await?;
        let sources = claim.moved.iter().map(|piece| Source::piece(key, piece)).collect();
        let mut tail = Tail { sources, log_start: claim.log_start, time_ms: 0 };
        // Offsets show whether a lost object had records of the partition, but only if a later one has some.
        let mut doubt = None;
        for number in numbers {
            let (front, index) = match fronts.by_number.get(&number).map(|it| (it, &it.index)) {
                Some((front, Ok(index))) => (front, index),
                Some((_, Err(flaw))) => {
                    doubt = Some((number, flaw.clone()));
                    continue;
                }
                None => continue,
            };
            let Some(entry) = index.entry(key, manifest.rank.leader_epoch) else { continue };
            (tail.log_start, tail.time_ms) = (tail.log_start.max(entry.log_start), index.time_ms);
            if entry.bytes > 0 {
                doubt = None;
                let within = entry.position as usize..entry.position as usize + entry.bytes;
                tail.sources.push(Source {
                    key: id.object(number),
                    position: front.index_bytes + entry.position,
                    bytes: entry.bytes,
                    crc: entry.crc,
                    offsets: entry.offsets.clone(),
                    cached: (within.end <= front.batches.len())
                        .then(|| front.batches.slice(within)),
                });
            }
        }
        let Some((number, mut flaw)) = doubt else { return Ok(tail) };
        if let Flaw::Damaged(detail) = &mut flaw {
            detail.push_str("; it may hold acknowledged records: delete it to go on without them");
        }
        Err(self.flawed(&id.object(number), flaw))
    }

    async fn read_fronts(
        &self,
        id: JournalId,
        numbers: Range<u64>,
        fronts: &mut Fronts,
    ) -> Result<()> {
        // A damaged object may have been mended or deleted since.
        fronts.by_number.retain(|_, front| front.index.is_ok());
        let unread: Vec<u64> = numbers.filter(|it| !fronts.by_number.contains_key(it)).collect();
        let read = |number: u64| async move {
            self.read_front(id, number).await.map(|front| (number, front))
        };
        let mut reads = pin!(stream::iter(unread).map(read).buffer_unordered(REQUESTS_MAX));
        while let Some((number, front)) = reads.try_next().await? {
            let Some(mut front) = front else { continue };
            if fronts.cached_bytes + front.batches.len() > CACHED_BYTES_MAX {
                front.batches = Bytes::new();
            }
            fronts.cached_bytes += front.batches.len();
            fronts.by_number.insert(number, front);
        }
        Ok(())
    }

    /// `None` for an object that was deleted.
    pub(super) async fn read_front(&self, id: JournalId, number: u64) -> Result<Option<Front>> {
        let (key, mut wanted) = (id.object(number), FRONT_BYTES.min(self.object_bytes));
        loop {
            let Some(bytes) = self.get_range(&key, 0..wanted as u64).await? else {
                return Ok(None);
            };
            let index_bytes = frame_bytes(&bytes).unwrap_or(0);
            if bytes.len() == wanted && index_bytes > wanted {
                wanted = index_bytes;
                continue;
            }
            let batches = bytes.slice(index_bytes.min(bytes.len())..);
            let index = Index::decode(&bytes);
            return Ok(Some(Front { index, index_bytes: index_bytes as u64, batches }));
        }
    }
}
