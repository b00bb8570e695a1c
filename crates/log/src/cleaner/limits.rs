//! Memory and I/O throughput limits for compaction.

/// Memory limits for one compaction run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerMemory {
    /// One thread's share of `log.cleaner.dedupe.buffer.size`.
    pub dedupe_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
    /// One thread's share of `log.cleaner.io.buffer.size`. Larger batches are still read.
    pub io_bytes: usize,
}

impl Default for CleanerMemory {
    fn default() -> CleanerMemory {
        CleanerMemory { dedupe_bytes: 128 << 20, load_factor: 0.9, io_bytes: 512 << 10 }
    }
}

/// An I/O throttle that a compaction calls before it reads or writes more bytes.
pub trait IoThrottle {
    /// Accounts for `bytes`, waiting if necessary. Returns false to abort the compaction.
    fn acquire(&self, bytes: u64) -> impl Future<Output = bool> + Send;
}

/// No throttle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unthrottled;

impl IoThrottle for Unthrottled {
    async fn acquire(&self, _bytes: u64) -> bool {
        true
    }
}
