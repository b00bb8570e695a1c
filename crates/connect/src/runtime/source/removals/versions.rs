//! Decides what happens to the keys under which a topic has one row. Performs no I/O.
//!
//! After a key column has changed its type, the snapshot writes each row under a new key. A consumer
//! that compares the keys' bytes needs a delete for the old key, but a sink may take both keys for
//! one row. The row's latest record is therefore repeated after the delete.

use super::super::live_rows::StoredKey;

/// The latest record of one stored key. `T` describes how to delete the key.
pub struct Version<T> {
    /// The key's [`key_hash`](super::super::live_rows::key_hash).
    pub hash: u64,
    /// Whether the key has other types than the table's current key.
    pub is_outdated: bool,
    pub timestamp: i64,
    pub state: State<T>,
}

impl<T> Version<T> {
    /// Returns true if this is a row from after the mark, whose key equals the other's.
    fn refreshes(&self, other: &Version<T>) -> bool {
        matches!(self.state, State::Refreshed(_))
            && self.hash == other.hash
            && self.is_outdated == other.is_outdated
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
    pub is_outdated: bool,
    pub row: T,
}

/// The work that the versions of one row need.
pub struct Outcome<T> {
    pub stale: Vec<Stale<T>>,
    /// The partitions and offsets of the records that must survive the deletes.
    pub refreshed: Vec<(i32, i64)>,
    /// Whether the row also remains under an equal key with other bytes. A sink would apply that
    /// key's delete to the live row, so it gets none.
    pub has_duplicate: bool,
}

impl<T> Outcome<T> {
    /// Compares the keys that a sink may take for the same row.
    pub fn of(versions: Vec<(StoredKey, Version<T>)>) -> Outcome<T> {
        let is_settled = |(key, version): &(StoredKey, Version<T>)| {
            versions.iter().any(|(other_key, other)| match other.state {
                State::Old(_) => false,
                State::Refreshed(_) => other.refreshes(version),
                // The delete of an outdated key is in the partition of the row's new key.
                State::Deleted => {
                    other_key.bytes == key.bytes && other.timestamp > version.timestamp
                }
                State::Foreign => true,
            })
        };
        let settled: Vec<bool> = versions.iter().map(is_settled).collect();
        let is_duplicate = |(key, version): &(StoredKey, Version<T>)| {
            matches!(version.state, State::Old(_))
                && versions.iter().any(|(other_key, other)| {
                    other.refreshes(version) && other_key.bytes != key.bytes
                })
        };
        let has_duplicate = versions.iter().any(is_duplicate);
        let mut outcome = Outcome { stale: Vec::new(), refreshed: Vec::new(), has_duplicate };
        for ((key, version), is_settled) in versions.into_iter().zip(settled) {
            let Version { hash, is_outdated, state, .. } = version;
            match state {
                State::Old(row) if !is_settled => {
                    outcome.stale.push(Stale { key, hash, is_outdated, row });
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

    /// Returns the number of deletes for two records of a row, in different partitions. A key in
    /// uppercase has an outdated type.
    fn deletes(records: [(&'static str, State<()>); 2]) -> usize {
        let version = |((bytes, state), index): ((&'static str, _), i32)| {
            let key = StoredKey { bytes: bytes.into(), partition: index };
            let hash = bytes.len() as u64;
            (key, Version { hash, is_outdated: bytes == "A", timestamp: index.into(), state })
        };
        Outcome::of(records.into_iter().zip(0..).map(version).collect()).stale.len()
    }

    #[test]
    fn an_old_key_is_deleted_unless_a_later_record_stands_for_it() {
        use State::{Deleted, Foreign, Old, Refreshed};
        assert_eq!(deletes([("a", Old(())), ("a", Refreshed(0))]), 0);
        assert_eq!(deletes([("A", Old(())), ("a", Refreshed(0))]), 1);
        assert_eq!(deletes([("a ", Old(())), ("a", Refreshed(0))]), 1);
        assert_eq!(deletes([("A", Old(())), ("a", Deleted)]), 1);
        assert_eq!(deletes([("A", Old(())), ("A", Deleted)]), 0);
        assert_eq!(deletes([("A", Deleted), ("A", Old(()))]), 1);
        assert_eq!(deletes([("A", Old(())), ("a", Foreign)]), 0);
    }
}
