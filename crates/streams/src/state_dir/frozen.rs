//! A keyspace as of one moment, whose cost does not grow with later writes.
//!
//! The storage engine's own snapshots keep every later memtable in memory, and every later file on
//! disk. A frozen keyspace keeps only those of its moment.

use std::ops::Bound;

use fjall::{AbstractTree as _, Keyspace, KvPair, SeqNo, UserValue};
use lsm_tree::Tree;

pub(super) type Entries = Box<dyn DoubleEndedIterator<Item = fjall::Result<KvPair>>>;
pub(super) type KeyBounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Drop this before the database closes, because that deletes the files that only it uses.
pub(super) struct FrozenKeyspace {
    pub keyspace: Keyspace,
    /// The sequence number of the first later write.
    end: SeqNo,
    /// The engine does not export the type that this function holds.
    scan: Box<dyn Fn(KeyBounds<'_>) -> Entries + Send + Sync>,
}

impl FrozenKeyspace {
    pub fn new(keyspace: &Keyspace, end: SeqNo) -> Self {
        let version = keyspace.tree.get_version_history_lock().latest_version();
        let scan = Box::new(move |bounds: KeyBounds<'_>| -> Entries {
            let entries =
                Tree::create_internal_range::<&[u8], _>(version.clone(), &bounds, end, None);
            Box::new(entries.map(|entry| {
                let entry = entry?;
                Ok((entry.key.user_key, entry.value))
            }))
        });
        Self { keyspace: keyspace.clone(), end, scan }
    }

    pub fn get(&self, key: &[u8]) -> fjall::Result<Option<UserValue>> {
        // Most rows have not changed since. Unlike a scan, a lookup uses the files' filters.
        let current = self.keyspace.tree.get_internal_entry(key, SeqNo::MAX)?;
        if let Some(entry) = current.filter(|entry| entry.key.seqno < self.end) {
            return Ok(Some(entry.value));
        }
        let found = self.range((Bound::Included(key), Bound::Included(key))).next();
        Ok(found.transpose()?.map(|(_, value)| value))
    }

    pub fn range(&self, bounds: KeyBounds<'_>) -> Entries {
        (self.scan)(bounds)
    }
}
