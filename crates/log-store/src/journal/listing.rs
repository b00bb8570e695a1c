//! The objects of a journal, and its start.
use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_object_store::Object;

use crate::error::Result;
use crate::keys::{JournalId, JournalName};
use crate::storage::LogStore;

/// The numbers in the folder of a journal.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(super) objects: BTreeSet<u64>,
    starts: BTreeSet<u64>,
    /// Time of the last write, by the store's clock.
    pub(crate) modified_ms: i64,
}

impl Listing {
    pub(crate) fn add(&mut self, name: JournalName, object: &Object) {
        match name {
            JournalName::Object(number) => self.objects.insert(number),
            JournalName::Start(number) => self.starts.insert(number),
        };
        self.modified_ms = self.modified_ms.max(object.modified_ms);
    }

    /// The writer has passed all numbers before this one, and snapshots cover their records.
    pub(crate) fn start(&self) -> u64 {
        self.starts.last().copied().unwrap_or(0)
    }

    /// Keys of the objects and starts before a number.
    pub(crate) fn keys_before(&self, id: JournalId, number: u64) -> Vec<String> {
        let objects = self.objects.range(..number).map(|number| id.object(*number));
        objects.chain(self.starts.range(..number).map(|number| id.start(*number))).collect()
    }
}

impl LogStore {
    /// Lists a journal's folder, or the part of it with a longer prefix.
    pub(super) async fn list_journal(&self, prefix: &str) -> Result<Listing> {
        let mut listing = Listing::default();
        for object in self.list(prefix).await? {
            if let Some((_, name)) = JournalId::parse(&object.key) {
                listing.add(name, &object);
            }
        }
        Ok(listing)
    }

    /// Raises the start of a journal, then deletes the listed objects before it. Returns their number.
    pub(crate) async fn cut_journal(
        &self,
        id: JournalId,
        listing: &Listing,
        start: u64,
    ) -> Result<u64> {
        if start > listing.start() {
            self.put(&id.start(start), Bytes::new()).await?;
        }
        self.delete(listing.keys_before(id, start.max(listing.start()))).await
    }

    /// The number after the last listed object with entries, and at least the start. The writer has got that far.
    pub(crate) async fn written_end(&self, id: JournalId, listing: &Listing) -> Result<u64> {
        let numbers: Vec<u64> = listing.objects.range(listing.start()..).copied().collect();
        for number in numbers.into_iter().rev() {
            let front = self.read_front(id, number).await?;
            if front.is_some_and(|front| front.index.is_ok_and(|index| !index.entries.is_empty())) {
                return Ok(number + 1);
            }
        }
        Ok(listing.start())
    }
}
