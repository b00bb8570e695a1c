//! Snapshots of a task's stores, which other threads read.
//!
//! A snapshot does not keep the database open, or a slow reader would keep the task from starting again.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use fjall::Database;
use ottla_streams_core::store::{Bounds, StoreSnapshot, StoredRange, StoredRows, collect_rows};
use ottla_streams_core::{Error, ErrorKind, Result};
use parking_lot::Mutex;

use super::store_rows::StoreRows;

/// A task's access to one of its stores.
pub(super) struct OpenStore(Arc<Open>);

struct Open {
    /// The rows of each snapshot. They are here so that they are dropped before the database.
    frozen: Mutex<HashMap<u64, StoreRows>>,
    next_id: AtomicU64,
    rows: StoreRows,
    database: Database,
}

struct FrozenStore {
    store: Weak<Open>,
    id: u64,
}

impl OpenStore {
    pub fn new(rows: StoreRows, database: Database) -> Self {
        Self(Arc::new(Open {
            frozen: Mutex::default(),
            next_id: AtomicU64::new(0),
            rows,
            database,
        }))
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
        let id = self.0.next_id.fetch_add(1, Ordering::Relaxed);
        let rows = self.0.rows.freeze(&self.0.database);
        self.0.frozen.lock().insert(id, rows);
        Some(Arc::new(FrozenStore { store: Arc::downgrade(&self.0), id }))
    }
}

impl FrozenStore {
    fn with_rows<T>(&self, read: impl FnOnce(&StoreRows) -> Result<T>) -> Result<T> {
        let closed = || Error::new(ErrorKind::InvalidStateStore, "the store has been closed");
        let store = self.store.upgrade().ok_or_else(closed)?;
        let rows = store.frozen.lock()[&self.id].clone();
        read(&rows)
    }
}

impl Drop for FrozenStore {
    fn drop(&mut self) {
        let Some(store) = self.store.upgrade() else { return };
        let rows = store.frozen.lock().remove(&self.id);
        // This can delete files, so the lock is released first.
        drop(rows);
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
