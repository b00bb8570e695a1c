//! The rows of one persistent store, with keys of any length.
//!
//! The storage engine accepts keys of 1 to 65,535 bytes. Rows with such keys are in the store's own
//! keyspace. All other rows of a task share an overflow keyspace, which is created with the first
//! such row. An overflow entry's key is the store's name, the start of the row's key and a hash of
//! the rest. Its value is the rest of the row's key, followed by the row's value. Entries are thus
//! ordered by the start of their keys, and a scan sorts the entries that have the same start.

use std::iter;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use byteview::ByteView;
use fjall::{Database, Guard, Keyspace, OwnedWriteBatch, UserValue};
use ottla_streams_core::store::{Bounds, RowChange, StoredRange, StoredRows};
use ottla_streams_core::{Error, ErrorKind, Result};
use sha2::{Digest as _, Sha256};

use super::frozen::{Entries, FrozenKeyspace};
use super::options::EngineOptions;
use super::task_state::store_error;

/// Name of the overflow keyspace. It is not a valid store name, so it cannot collide with a store.
pub(super) const OVERFLOW: &str = "#overflow";
/// The storage engine's limit.
const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// Length of the start of a long key. This leaves room for a store name and a hash.
const KEY_START_BYTES: usize = 65_000;
const HASH_BYTES: usize = 32;
/// The size of an allocation that several rows share.
const SHARED_BYTES: usize = 16 * 1024;

/// A task's overflow keyspace, if it exists.
pub(super) type Overflow = Arc<OnceLock<Keyspace>>;

type Row = (Bytes, Bytes);

#[derive(Clone)]
pub(super) struct StoreRows {
    rows: Keyspace,
    overflow: Overflow,
    /// The prefix of the store's overflow entries: its name and a zero byte.
    prefix: Arc<[u8]>,
    /// The keyspaces as of the moment at which the rows are read, unless that is the present.
    frozen: Option<Arc<[FrozenKeyspace]>>,
}

impl StoreRows {
    pub fn new(store: &str, rows: Keyspace, overflow: &Overflow) -> Self {
        let prefix = [store.as_bytes(), &[0]].concat().into();
        Self { rows, overflow: Arc::clone(overflow), prefix, frozen: None }
    }

    /// Returns the rows as they are now. No other thread may be writing to them.
    pub fn freeze(&self, database: &Database) -> Self {
        let end = database.seqno();
        let frozen = self.keyspaces().map(|keyspace| FrozenKeyspace::new(keyspace, end)).collect();
        // A later overflow keyspace has none of these rows.
        let overflow = Arc::new(OnceLock::clone(&self.overflow));
        Self { overflow, frozen: Some(frozen), ..self.clone() }
    }

    fn frozen(&self, keyspace: &Keyspace) -> Option<&FrozenKeyspace> {
        let found = self.frozen.as_ref()?.iter().find(|frozen| frozen.keyspace == *keyspace);
        Some(found.expect("all of the store's keyspaces are frozen"))
    }

    fn find(&self, keyspace: &Keyspace, key: &[u8]) -> Result<Option<UserValue>> {
        let found = match self.frozen(keyspace) {
            Some(frozen) => frozen.get(key),
            None => keyspace.get(key),
        };
        found.map_err(|error| store_error(&error))
    }

    fn scan<K: AsRef<[u8]>>(&self, keyspace: &Keyspace, range: impl RangeBounds<K>) -> Entries {
        match self.frozen(keyspace) {
            Some(frozen) => {
                frozen.range((range.start_bound().map(K::as_ref), range.end_bound().map(K::as_ref)))
            }
            None => Box::new(keyspace.range(range).map(Guard::into_inner)),
        }
    }

    /// Returns the last rows within `bounds` in descending order, at least up to the one that reaches
    /// `bytes_max`. The store's own keyspace decides where they start, and a forward read from there
    /// also finds the overflow entries.
    pub fn read_backward(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<Row>> {
        let shorten = |key: &Bytes| key.slice(..key.len().min(KEY_START_BYTES));
        let key_of = |bound: &Bound<Bytes>| match bound {
            Bound::Included(key) | Bound::Excluded(key) => Some(shorten(key)),
            Bound::Unbounded => None,
        };
        let from = key_of(&bounds.0).map_or(Bound::Unbounded, Bound::Included);
        let to = key_of(&bounds.1).map_or(Bound::Unbounded, Bound::Included);
        let mut start = bounds.0.clone();
        let mut bytes = 0;
        for entry in self.scan::<Bytes>(&self.rows, (from, to)).rev() {
            let (key, value) = entry.map_err(|error| store_error(&error))?;
            let key = Bytes::copy_from_slice(&key);
            if !bounds.contains(&key) {
                continue;
            }
            bytes += key.len() + value.len();
            if bytes >= bytes_max {
                start = Bound::Included(key);
                break;
            }
        }
        let mut rows = self.range((start, bounds.1)).collect::<Result<Vec<_>>>()?;
        rows.reverse();
        Ok(rows)
    }

    /// Returns the size of the files of the store's own keyspace.
    pub fn disk_bytes(&self) -> u64 {
        self.rows.disk_space()
    }

    /// Returns the keyspaces that may have the store's rows.
    pub fn keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        iter::once(&self.rows).chain(self.overflow.get())
    }

    /// Adds changes to a batch, in order. Consecutive rows share an allocation, because they enter
    /// the same memtable and are freed together.
    pub fn write(
        &self,
        database: &Database,
        options: &EngineOptions,
        batch: &mut OwnedWriteBatch,
        changes: Vec<RowChange>,
    ) -> Result<()> {
        let mut content = Vec::new();
        let mut lengths = Vec::new();
        let mut changes = changes.into_iter().peekable();
        while let Some((key, value)) = changes.next() {
            content.extend_from_slice(&key);
            content.extend_from_slice(value.as_deref().unwrap_or_default());
            lengths.push((key.len(), value.map(|value| value.len())));
            if content.len() < SHARED_BYTES && changes.peek().is_some() {
                continue;
            }
            let shared = ByteView::new(&content);
            content.clear();
            let mut end = 0;
            let mut take = |length: usize| {
                end += length;
                shared.slice(end - length..end)
            };
            for (key_len, value_len) in lengths.drain(..) {
                self.write_row(database, options, batch, take(key_len), value_len.map(&mut take))?;
            }
        }
        Ok(())
    }

    /// Adds a change to a batch. A value of `None` deletes the row.
    fn write_row(
        &self,
        database: &Database,
        options: &EngineOptions,
        batch: &mut OwnedWriteBatch,
        key: ByteView,
        value: Option<ByteView>,
    ) -> Result<()> {
        match value {
            Some(value) if fits(&key) => batch.insert(&self.rows, key, value),
            None if fits(&key) => batch.remove(&self.rows, key),
            Some(value) => {
                let overflow = database
                    .keyspace(OVERFLOW, || options.keyspace(OVERFLOW))
                    .map_err(|error| store_error(&error))?;
                let overflow = self.overflow.get_or_init(|| overflow);
                let rest = split(&key).1;
                let entry = [&(rest.len() as u64).to_be_bytes()[..], rest, &value].concat();
                batch.insert(overflow, self.entry_key(&key), entry);
            }
            None => {
                if let Some(overflow) = self.overflow.get() {
                    batch.remove(overflow, self.entry_key(&key));
                }
            }
        }
        Ok(())
    }

    /// Returns the key of a row's overflow entry. The empty key has no hash, so that it is first.
    fn entry_key(&self, key: &[u8]) -> Vec<u8> {
        let (start, rest) = split(key);
        let mut entry_key = [&self.prefix[..], start].concat();
        if !key.is_empty() {
            entry_key.extend_from_slice(&Sha256::digest(rest));
        }
        entry_key
    }

    fn decode_entry(&self, entry_key: &[u8], entry: &[u8]) -> Result<Row> {
        let decode = || {
            let start = split(entry_key.get(self.prefix.len()..)?).0;
            let (length, content) = entry.split_first_chunk()?;
            let length = usize::try_from(u64::from_be_bytes(*length)).ok()?;
            let (rest, value) = content.split_at_checked(length)?;
            Some(([start, rest].concat().into(), Bytes::copy_from_slice(value)))
        };
        decode().ok_or_else(|| {
            Error::new(ErrorKind::ProcessorState, "local state cannot be used: a row is malformed")
        })
    }

    /// Returns the rows in the store's own keyspace, in key order.
    fn own_rows(&self, bounds: &Bounds) -> StoredRange<'_> {
        // No key in this keyspace is between a long key and its longest valid prefix.
        let from = match &bounds.0 {
            Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
                Bound::Excluded(key.slice(..KEY_BYTES_MAX))
            }
            from => from.clone(),
        };
        let to = match &bounds.1 {
            Bound::Included(key) | Bound::Excluded(key) if key.len() > KEY_BYTES_MAX => {
                Bound::Included(key.slice(..KEY_BYTES_MAX))
            }
            to => to.clone(),
        };
        Box::new(self.scan(&self.rows, (from, to)).map(|row| {
            let (key, value) = row.map_err(|error| store_error(&error))?;
            Ok((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)))
        }))
    }

    /// Returns the store's rows in the overflow keyspace, in key order.
    fn overflow_rows(&self, overflow: &Keyspace, bounds: Bounds) -> StoredRange<'_> {
        let from = match &bounds.0 {
            Bound::Included(key) | Bound::Excluded(key) => {
                [&self.prefix[..], split(key).0].concat()
            }
            Bound::Unbounded => self.prefix.to_vec(),
        };
        let last_start = match &bounds.1 {
            Bound::Included(key) | Bound::Excluded(key) => split(key).0,
            Bound::Unbounded => &[u8::MAX; KEY_START_BYTES],
        };
        let to = [&self.prefix[..], last_start, &[u8::MAX; HASH_BYTES]].concat();
        let entries = self.scan(overflow, from..=to).map(|entry| {
            let (entry_key, entry) = entry.map_err(|error| store_error(&error))?;
            self.decode_entry(&entry_key, &entry)
        });
        let is_selected =
            move |row: &Result<Row>| row.as_ref().map_or(true, |(key, _)| bounds.contains(key));
        let mut rows = entries.filter(is_selected).peekable();
        let groups = iter::from_fn(move || {
            let first = match rows.next()? {
                Ok(first) => first,
                Err(error) => return Some(vec![Err(error)]),
            };
            let start = Bytes::copy_from_slice(split(&first.0).0);
            let has_start =
                |row: &Result<Row>| row.as_ref().is_ok_and(|(key, _)| split(key).0 == &start[..]);
            let mut group = vec![first];
            group.extend(iter::from_fn(|| rows.next_if(has_start)?.ok()));
            group.sort_unstable();
            Some(group.into_iter().map(Ok).collect())
        });
        Box::new(groups.flatten())
    }
}

impl StoredRows for StoreRows {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        if fits(key) {
            return Ok(self.find(&self.rows, key)?.map(|value| Bytes::copy_from_slice(&value)));
        }
        let Some(overflow) = self.overflow.get() else { return Ok(None) };
        let entry_key = self.entry_key(key);
        let found = self.find(overflow, &entry_key)?;
        found.map(|entry| Ok(self.decode_entry(&entry_key, &entry)?.1)).transpose()
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        let own = self.own_rows(&bounds);
        let Some(overflow) = self.overflow.get() else { return own };
        let mut own = own.peekable();
        let mut others = self.overflow_rows(overflow, bounds).peekable();
        Box::new(iter::from_fn(move || match (own.peek(), others.peek()) {
            (Some(Ok((key, _))), Some(Ok((other, _)))) if other < key => others.next(),
            (None, _) | (_, Some(Err(_))) => others.next(),
            _ => own.next(),
        }))
    }

    fn approximate_len(&self) -> usize {
        let others =
            self.overflow.get().map_or(0, |overflow| overflow.prefix(&self.prefix).count());
        self.rows.approximate_len() + others
    }
}

/// Returns true if the storage engine accepts the key.
fn fits(key: &[u8]) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len())
}

/// Splits a key into its start and the rest.
fn split(key: &[u8]) -> (&[u8], &[u8]) {
    key.split_at(key.len().min(KEY_START_BYTES))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::{LeaderEpochs, Positions, TaskState};
    use super::*;

    fn key(byte: u8, length: usize, end: &str) -> Bytes {
        [&vec![byte; length][..], end.as_bytes()].concat().into()
    }

    #[test]
    fn rows_of_a_large_write_keep_their_own_values() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let stores: [Arc<str>; 2] = ["state".into(), "result".into()];
        let stage_states = Some(vec!["state".to_owned()]);
        let options = EngineOptions { stage_states, ..EngineOptions::default() };
        let state = TaskState::open_with(directory.path(), &stores, options).expect("opened");
        let change = |number: u8| {
            let length = usize::from(number);
            (key(number, length, ""), (number % 3 != 1).then(|| key(!number, 2 * length, "")))
        };
        let changes: Vec<_> = (0..=u8::MAX).map(change).collect();
        let writes = stores.iter().map(|store| (store.clone(), changes.clone())).collect();
        state.write(writes, &Positions::new(), &LeaderEpochs::default()).expect("written");
        drop(state);

        let state = TaskState::open(directory.path(), &stores).expect("opened");
        for store in &stores {
            let rows = state.rows(store).expect("a store");
            for (key, value) in &changes {
                assert_eq!(rows.get(key).expect("readable"), *value);
            }
        }
    }

    #[test]
    fn keys_of_any_length_are_stored_in_order() {
        let mut keys =
            vec![Bytes::new(), key(0, 1, ""), key(b'z', 1, ""), key(u8::MAX, 70_000, "")];
        for length in [1, KEY_START_BYTES, KEY_BYTES_MAX - 1, KEY_BYTES_MAX, 70_000] {
            keys.extend(["", "a", "y", "z"].map(|end| key(b'x', length, end)));
        }
        keys.sort();
        let numbered = keys.iter().cloned().zip((0..).map(|number: u8| Bytes::from(vec![number])));
        let mut expected: BTreeMap<_, _> = numbered.collect();
        let directory = tempfile::tempdir().expect("a temporary directory");
        let stores: [Arc<str>; 2] = ["counts".into(), "counts2".into()];
        let state = TaskState::open(directory.path(), &stores).expect("opened");
        let write = |store: &Arc<str>, changes| {
            state
                .write(vec![(store.clone(), changes)], &Positions::new(), &LeaderEpochs::default())
                .expect("written");
        };
        write(
            &stores[0],
            expected.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect(),
        );
        write(&stores[1], vec![(key(b'x', 70_000, "other"), Some(Bytes::new()))]);
        let deleted = key(b'x', 70_000, "y");
        expected.remove(&deleted);
        write(&stores[0], vec![(deleted, None)]);
        drop(state);

        let state = TaskState::open(directory.path(), &stores).expect("opened");
        let rows = state.rows("counts").expect("a store");
        let check = |bounds: Bounds| {
            let found = rows.range(bounds.clone()).map(|row| row.expect("readable"));
            let selected = expected.range(bounds).map(|(key, value)| (key.clone(), value.clone()));
            assert!(found.eq(selected), "a scan returned other rows");
        };
        check((Bound::Unbounded, Bound::Unbounded));
        for (index, from) in keys.iter().enumerate() {
            assert_eq!(rows.get(from).expect("readable").as_ref(), expected.get(from));
            for to in keys[index + 1..].iter().step_by(3) {
                check((Bound::Included(from.clone()), Bound::Excluded(to.clone())));
                check((Bound::Excluded(from.clone()), Bound::Included(to.clone())));
            }
        }
    }
}
