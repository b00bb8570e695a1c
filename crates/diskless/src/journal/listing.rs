//! Lists a journal's objects and start markers.
use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_object_store::Object;

use crate::error::Result;
use crate::keys::{JournalId, JournalName};
use crate::storage::LogStore;

/// The sequence numbers found under a journal's prefix.
#[derive(Debug, Default)]
pub(crate) struct JournalListing {
    pub(super) objects: BTreeSet<u64>,
    starts: BTreeSet<u64>,
    /// Time of the last write, according to the object store's clock.
    pub(crate) modified_ms: i64,
}

impl JournalListing {
    pub(crate) fn add(&mut self, name: JournalName, object: &Object) {
        match name {
            JournalName::Object(number) => self.objects.insert(number),
            JournalName::Start(number) => self.starts.insert(number),
        };
        self.modified_ms = self.modified_ms.max(object.modified_ms);
    }

    /// Returns the journal's start. The writer has passed all lower numbers, and snapshots cover
    /// their records.
    pub(crate) fn start(&self) -> u64 {
        self.starts.last().copied().unwrap_or(0)
    }

    /// Returns the keys of the objects and start markers below `number`.
    pub(crate) fn keys_before(&self, id: JournalId, number: u64) -> Vec<String> {
        let objects = self.objects.range(..number).map(|number| id.object_key(*number));
        objects
            .chain(self.starts.range(..number).map(|number| id.start_marker_key(*number)))
            .collect()
    }
}

impl LogStore {
    /// Lists the journal keys that begin with `prefix`.
    pub(super) async fn list_journal(&self, prefix: &str) -> Result<JournalListing> {
        let mut listing = JournalListing::default();
        for object in self.list(prefix).await? {
            if let Some((_, name)) = JournalId::parse(&object.key) {
                listing.add(name, &object);
            }
        }
        Ok(listing)
    }

    /// Advances a journal's start marker and then deletes the listed objects below it. Returns how
    /// many were deleted.
    pub(crate) async fn trim_journal(
        &self,
        id: JournalId,
        listing: &JournalListing,
        start: u64,
    ) -> Result<u64> {
        if start > listing.start() {
            self.put(&id.start_marker_key(start), Bytes::new()).await?;
        }
        self.delete(listing.keys_before(id, start.max(listing.start()))).await
    }

    /// Returns a sequence number that the writer is known to have reached: the number after the
    /// last listed object with entries, or else the journal's start.
    pub(crate) async fn written_end(&self, id: JournalId, listing: &JournalListing) -> Result<u64> {
        let numbers: Vec<u64> = listing.objects.range(listing.start()..).copied().collect();
        for number in numbers.into_iter().rev() {
            let head = self.read_head(id, number).await?;
            if head.is_some_and(|head| head.index.is_ok_and(|index| !index.entries.is_empty())) {
                return Ok(number + 1);
            }
        }
        Ok(listing.start())
    }
}
