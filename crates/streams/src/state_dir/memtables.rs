//! Limits the memory of a task's writes while the storage engine's only worker is busy.
//!
//! The engine leaves it to that worker to seal a full memtable, and delays writes only for sealed
//! memtables. During a long flush or compaction, the active memtable would therefore grow without a
//! limit. Each of those writes would also queue another request to seal it, and the worker deadlocks
//! if it finds its own queue full. The task prevents both by sealing its memtables itself.

use std::time::Duration;

use fjall::{AbstractTree as _, Database, Keyspace, PersistMode};

/// The number of sealed memtables per keyspace with which a task continues. At four, the engine
/// itself would wait, even for a worker that has failed.
pub(super) const SEALED_MAX: usize = 2;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Seals a keyspace's memtable if it exceeds `bytes_max`, and waits if too many are not flushed yet.
/// Call this after each write.
pub(super) fn limit(database: &Database, keyspace: &Keyspace, bytes_max: u64) -> fjall::Result<()> {
    if keyspace.tree.active_memtable().size() > bytes_max {
        keyspace.rotate_memtable()?;
    }
    while keyspace.sealed_memtable_count() > SEALED_MAX {
        // This returns an error if the worker has failed.
        database.persist(PersistMode::Buffer)?;
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
