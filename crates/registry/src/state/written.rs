//! Tracks how records are stored in the topic: the exact bytes of their keys, and their timestamps.
//!
//! Another implementation may have encoded a key with a different member order or with whitespace.
//! Compaction compares only bytes, so state is fully deleted only when every encoding of its key
//! has a tombstone.

use std::collections::{BTreeMap, BTreeSet};

use super::delete::tombstone;
use super::entry::Entry;
use super::record::Record;
use super::registry::Registry;
use super::subject::Subject;

/// Key encodings written by other implementations, indexed by Ottla's encoding of the same key.
#[derive(Clone, Debug, Default)]
pub(super) struct ForeignKeys {
    /// The encodings that still hold a value. Ottla's encoding is included only if a tombstone was
    /// written under another encoding.
    held: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>,
    /// Keys, in Ottla's encoding, that were deleted but still have a value under some encoding.
    unfinished: BTreeSet<Vec<u8>>,
    /// True once a key has had its own offset in `seq`.
    has_sequences: bool,
}

impl ForeignKeys {
    fn apply(&mut self, key: &[u8], own: Vec<u8>, is_end: bool) {
        if key == own && !self.held.contains_key(&own) {
            return;
        }
        let held = self.held.entry(own.clone()).or_default();
        match (is_end, key == own) {
            (true, true) => drop(held.remove(key)),
            (true, false) => {
                held.remove(key);
                held.insert(own.clone());
            }
            (false, true) => {}
            (false, false) => drop(held.insert(key.to_vec())),
        }
        if held.is_empty() {
            self.held.remove(&own);
            self.unfinished.remove(&own);
        } else if is_end {
            self.unfinished.insert(own);
        } else {
            self.unfinished.remove(&own);
        }
    }

    /// Returns the encodings that need a tombstone. Ottla's encoding comes last, so that applying
    /// its tombstone clears the entry.
    fn tombstone_keys(&self, own: Vec<u8>) -> Vec<Vec<u8>> {
        let held = self.held.get(&own).into_iter().flatten();
        held.filter(|key| **key != own).cloned().chain([own.clone()]).collect()
    }
}

impl Registry {
    /// Returns true for a record that Redpanda ignores, because it has lost a race with another writer.
    /// Call this for every record in order.
    ///
    /// Redpanda puts the offset that it expects into the key. A tool that copies the topic changes the
    /// offsets, so a record counts as late only in a topic in which an earlier record was on time.
    pub fn has_lost_race(&mut self, key: &[u8], offset: i64) -> bool {
        #[derive(serde::Deserialize)]
        struct Sequenced {
            seq: i64,
        }
        let Ok(Sequenced { seq }) = serde_json::from_slice(key) else { return false };
        self.foreign_keys.has_sequences |= seq == offset;
        self.foreign_keys.has_sequences && offset > seq
    }

    /// Applies a record that is stored in the topic under the raw `key`.
    pub fn apply_written(&mut self, key: &[u8], entry: &Entry, timestamp_ms: i64) {
        self.foreign_keys.apply(key, entry.key(), entry.is_end());
        self.apply_entry(entry);
        if let Entry::Subjects(Record::Schema { subject, version, value: Some(_) }) = entry {
            self.written_ms.insert((subject.clone(), *version), timestamp_ms);
        }
    }

    /// Applies a record that [`Entry::decode`] rejected. Its ID and version are reserved, because
    /// data may refer to the ID and other implementations may be able to read the record.
    pub fn apply_unread(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((subject, version, id)) = Record::reserved_identifiers(key, value) else { return };
        // A tombstone for this version must also be written under this key.
        self.foreign_keys.apply(key, tombstone(&subject, version).key(), false);
        self.reserve_id(&subject, version, id);
        self.unreadable.insert((subject, version));
    }

    /// Returns the keys to write an entry under: Ottla's encoding and, for a tombstone, every other
    /// encoding that holds a value.
    #[must_use]
    pub fn keys_of(&self, entry: &Entry) -> Vec<Vec<u8>> {
        if entry.is_end() {
            self.foreign_keys.tombstone_keys(entry.key())
        } else {
            vec![entry.key()]
        }
    }

    /// Returns the keys that still hold deleted state. Write tombstones for them before anything
    /// else, or the state reappears once compaction removes the tombstone under the other encoding.
    #[must_use]
    pub fn unfinished_keys(&self) -> Vec<Vec<u8>> {
        let own = self.foreign_keys.unfinished.iter().cloned();
        own.flat_map(|own| self.foreign_keys.tombstone_keys(own)).collect()
    }

    /// Returns the timestamp of a version's record in milliseconds since the Unix epoch, if known.
    #[must_use]
    pub fn written_ms(&self, subject: &Subject, version: i32) -> Option<i64> {
        self.written_ms.get(&(subject.clone(), version)).copied()
    }
}
