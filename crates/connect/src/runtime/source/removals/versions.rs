//! Decides what happens to the keys under which a topic has one row. Performs no I/O.
//!
//! After a migration has changed the encoding of the keys, the snapshot writes each row under a new
//! key. A consumer that compares the keys' bytes needs a delete for the old key, but a sink may take
//! both keys for one row. The delete is therefore marked, so that such a sink can skip it, and the
//! row's latest record is repeated after it for the sinks that do not.

use super::super::key_shape::Encoding;
use super::super::live_rows::StoredKey;

/// The latest record of one stored key. `T` describes how to delete the key.
pub struct Version<T> {
    /// The key's [`key_hash`](super::super::live_rows::key_hash).
    pub hash: u64,
    pub encoding: Encoding,
    pub timestamp: i64,
    pub state: State<T>,
}

impl<T> Version<T> {
    /// Returns true if this is a row from after the mark, whose key is the other's in any encoding.
    fn supersedes(&self, other: &Version<T>) -> bool {
        matches!(self.state, State::Refreshed(_))
            && (self.hash == other.hash || other.encoding == Encoding::Retyped)
    }
}

/// The meaning of a key's latest record.
pub enum State<T> {
    /// A row from before the mark.
    Old(T),
    /// A row from after the mark, with its offset.
    Refreshed(i64),
    Deleted,
    /// A record from after the mark that may belong to another table.
    Foreign,
}

/// A key that must be deleted.
pub struct Stale<T> {
    pub key: StoredKey,
    pub hash: u64,
    pub encoding: Encoding,
    /// Whether the row remains, under the current encoding of this key.
    pub is_superseded: bool,
    pub row: T,
}

/// The work that the versions of one row need.
pub struct Outcome<T> {
    pub stale: Vec<Stale<T>>,
    /// The partitions and offsets of the records that must survive the deletes.
    pub refreshed: Vec<(i32, i64)>,
}

impl<T> Outcome<T> {
    /// Compares the keys that a sink may take for the same row.
    pub fn of(versions: Vec<(StoredKey, Version<T>)>) -> Outcome<T> {
        let is_settled = |(key, version): &(StoredKey, Version<T>)| {
            versions.iter().any(|(other_key, other)| match other.state {
                State::Old(_) => false,
                State::Refreshed(_) => other_key.bytes == key.bytes,
                // The delete of an outdated key is in the partition of the row's new key.
                State::Deleted => {
                    other_key.bytes == key.bytes && other.timestamp > version.timestamp
                }
                State::Foreign => true,
            })
        };
        let is_superseded = |version| versions.iter().any(|(_, other)| other.supersedes(version));
        let findings: Vec<(bool, bool)> =
            versions.iter().map(|entry| (is_settled(entry), is_superseded(&entry.1))).collect();
        let mut outcome = Outcome { stale: Vec::new(), refreshed: Vec::new() };
        for ((key, version), (is_settled, is_superseded)) in versions.into_iter().zip(findings) {
            let Version { hash, encoding, state, .. } = version;
            match state {
                State::Old(row) if !is_settled => {
                    outcome.stale.push(Stale { key, hash, encoding, is_superseded, row });
                }
                State::Refreshed(offset) => outcome.refreshed.push((key.partition, offset)),
                _ => {}
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether each delete for two records of a row is superseded. The records are in
    /// different partitions, and the key `A` has an earlier type.
    fn deletes(records: [(&'static str, State<()>); 2]) -> Vec<bool> {
        let version = |((bytes, state), index): ((&'static str, _), i32)| {
            let key = StoredKey { bytes: bytes.into(), partition: index };
            let encoding = if bytes == "A" { Encoding::Retyped } else { Encoding::Current };
            (key, Version { hash: bytes.len() as u64, encoding, timestamp: index.into(), state })
        };
        let outcome = Outcome::of(records.into_iter().zip(0..).map(version).collect());
        outcome.stale.iter().map(|stale| stale.is_superseded).collect()
    }

    #[test]
    fn an_old_key_is_deleted_unless_a_later_record_stands_for_it() {
        use State::{Deleted, Foreign, Old, Refreshed};
        assert!(deletes([("a", Old(())), ("a", Refreshed(0))]).is_empty());
        assert_eq!(deletes([("A", Old(())), ("a ", Refreshed(0))]), [true]);
        assert_eq!(deletes([("b", Old(())), ("a", Refreshed(0))]), [true]);
        assert_eq!(deletes([("a ", Old(())), ("a", Refreshed(0))]), [false]);
        assert_eq!(deletes([("A", Old(())), ("a", Deleted)]), [false]);
        assert!(deletes([("A", Old(())), ("A", Deleted)]).is_empty());
        assert_eq!(deletes([("A", Deleted), ("A", Old(()))]), [false]);
        assert!(deletes([("A", Old(())), ("a", Foreign)]).is_empty());
    }
}
