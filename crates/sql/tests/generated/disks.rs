//! Stores that have snapshots, as those on disk do.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use ottla_streams_core::Result;
use ottla_streams_core::store::{Bounds, StoreSnapshot, StoredRange, StoredRows, collect_rows};
use ottla_streams_core::task::Task;

/// A task's persistent stores.
#[derive(Default)]
pub struct Disks(Vec<(Arc<str>, Disk)>);

#[derive(Clone)]
struct Disk(Arc<Mutex<Snapshot>>);

#[derive(Clone)]
struct Snapshot {
    rows: Arc<BTreeMap<Bytes, Bytes>>,
    reads: Arc<AtomicUsize>,
}

impl Disks {
    /// Gives a task empty stores. `reads` counts the entries that are read from their snapshots.
    pub fn attach(task: &mut Task, reads: &Arc<AtomicUsize>) -> Self {
        let mut disks = Vec::new();
        for name in task.stores_on_disk() {
            let empty = Snapshot { rows: Arc::default(), reads: Arc::clone(reads) };
            let disk = Disk(Arc::new(Mutex::new(empty)));
            task.keep_on_disk(&name, Box::new(disk.clone()));
            disks.push((name, disk));
        }
        Self(disks)
    }

    /// Writes the task's committed changes.
    pub fn save(&self, task: &mut Task) -> Result<()> {
        for (name, disk) in &self.0 {
            let changes = task.take_changes(name)?;
            let mut current = disk.0.lock().expect("no panic");
            for (key, value) in changes {
                let rows = Arc::make_mut(&mut current.rows);
                match value {
                    Some(value) => rows.insert(key, value),
                    None => rows.remove(&key),
                };
            }
        }
        Ok(())
    }
}

impl Disk {
    fn current(&self) -> Snapshot {
        self.0.lock().expect("no panic").clone()
    }
}

impl StoredRows for Disk {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.current().rows.get(key).cloned())
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        let current = self.current();
        let rows = current.rows.range(bounds).map(|(key, value)| Ok((key.clone(), value.clone())));
        Box::new(Vec::from_iter(rows).into_iter())
    }

    fn approximate_len(&self) -> usize {
        self.current().rows.len()
    }

    fn snapshot(&self) -> Option<Arc<dyn StoreSnapshot>> {
        Some(Arc::new(self.current()))
    }
}

impl Snapshot {
    fn collect<'r>(
        &self,
        rows: impl Iterator<Item = (&'r Bytes, &'r Bytes)>,
        bytes_max: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let rows = rows.map(|(key, value)| Ok((key.clone(), value.clone())));
        let rows = collect_rows(rows, bytes_max)?;
        self.reads.fetch_add(rows.len(), Ordering::Relaxed);
        Ok(rows)
    }
}

impl StoreSnapshot for Snapshot {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(self.rows.get(key).cloned())
    }

    fn read(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.collect(self.rows.range(bounds), bytes_max)
    }

    fn read_backward(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.collect(self.rows.range(bounds).rev(), bytes_max)
    }
}
