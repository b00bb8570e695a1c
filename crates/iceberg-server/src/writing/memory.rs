//! Splits the `iceberg.memory.max.bytes` budget by purpose. All table writers on a node share it.

use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_iceberg::MemoryPool;
use ottla_iceberg::maintenance::MaintenanceLimits;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum number of tables per node that read whole data files concurrently, for compaction or key
/// lookups.
pub(super) const FILE_READERS_MAX: usize = 2;

/// Minimum and maximum fetch size.
const FETCH_BYTES_MIN: usize = 64 << 10;
const FETCH_BYTES_MAX: usize = 4 << 20;

pub(crate) struct MemoryBudget {
    /// Three sixteenths are for uncommitted rows.
    pub rows: MemoryPool,
    /// A quarter is for the keys of upsert tables.
    pub keys: MemoryPool,
    /// A sixteenth is for fetched records.
    fetch_bytes: usize,
    /// Half is for whole files: each reader holds one input file and one output file.
    file_bytes: u64,
    file_readers: Semaphore,
    tables: AtomicUsize,
}

impl MemoryBudget {
    pub fn new(limit_bytes: usize) -> Self {
        let sixteenth = limit_bytes / 16;
        let file_bytes = (8 * sixteenth / (2 * FILE_READERS_MAX)) as u64;
        Self {
            rows: MemoryPool::new(3 * sixteenth),
            keys: MemoryPool::new(4 * sixteenth),
            fetch_bytes: sixteenth,
            file_bytes: file_bytes.min(MaintenanceLimits::default().file_bytes),
            file_readers: Semaphore::new(FILE_READERS_MAX),
            tables: AtomicUsize::new(1),
        }
    }

    /// Sets the number of tables that this node writes.
    pub fn set_table_count(&self, count: usize) {
        self.tables.store(count.max(1), Ordering::Relaxed);
    }

    /// Returns the per-table fetch size.
    pub fn fetch_bytes(&self) -> i32 {
        let share = self.fetch_bytes / self.tables.load(Ordering::Relaxed);
        share.clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX) as i32
    }

    /// Returns the target size of a merged file.
    pub fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Acquires a permit to read whole data files.
    pub async fn acquire_file_permit(&self) -> SemaphorePermit<'_> {
        self.file_readers.acquire().await.expect("the semaphore is never closed")
    }
}
