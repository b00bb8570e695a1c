//! Snapshots of a task's stores, which other threads read.
//!
//! A snapshot does not keep the database open, or a slow reader would keep the task from starting again.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use fjall::{Database, Snapshot};
use ottla_streams_core::store::{Bounds, StoreSnapshot, StoredRange, StoredRows, collect_rows};
use ottla_streams_core::{Error, ErrorKind, Result};

use super::store_rows::StoreRows;

/// A task's access to one of its stores.
pub(super) struct OpenStore(Arc<Open>);

struct Open {
    rows: StoreRows,
    database: Database,
}

struct FrozenStore {
    store: Weak<Open>,
    snapshot: Snapshot,
}

impl OpenStore {
    pub fn new(rows: StoreRows, database: Database) -> Self {
        Self(Arc::new(Open { rows, database }))
    }
}

impl StoredRows for OpenStore {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        self.0.rows.get(key)
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        self.0.rows.range(bounds)
    }

    fn approximate_len(&self) -> usize {
        self.0.rows.approximate_len()
    }

    fn snapshot(&self) -> Option<Arc<dyn StoreSnapshot>> {
        let snapshot = self.0.database.snapshot();
        Some(Arc::new(FrozenStore { store: Arc::downgrade(&self.0), snapshot }))
    }
}

impl FrozenStore {
    fn with_rows<T>(&self, read: impl FnOnce(&StoreRows) -> Result<T>) -> Result<T> {
        let closed = || Error::new(ErrorKind::InvalidStateStore, "the store has been closed");
        let store = self.store.upgrade().ok_or_else(closed)?;
        read(&store.rows.at(self.snapshot.clone()))
    }
}

impl StoreSnapshot for FrozenStore {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        self.with_rows(|rows| rows.get(key))
    }

    fn read(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.with_rows(|rows| collect_rows(rows.range(bounds), bytes_max))
    }

    fn read_backward(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.with_rows(|rows| rows.read_backward(bounds, bytes_max))
    }
}
