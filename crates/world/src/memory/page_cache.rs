//! Models which reads have to wait for the disk. It does not affect the bytes that they return.
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::SeededRandom;
use super::contents::PAGE_BYTES;
use super::faults::happens;

/// Stands for the time that the disk takes to read.
pub(super) type DiskWait = Arc<dyn Fn() + Send + Sync>;

/// The pages that are missing from the page cache.
#[derive(Default)]
pub(super) struct PageCache {
    /// File IDs and page numbers.
    evicted: BTreeSet<(u64, u64)>,
    pub(super) wait: Option<DiskWait>,
    /// One in this many reads misses regardless of its page (0 means never).
    pub(super) miss_one_in: u64,
}

impl PageCache {
    pub(super) fn evict(&mut self, file_id: u64, len: usize) {
        self.evicted.extend(pages(file_id, 0, len));
    }

    pub(super) fn misses(
        &self,
        file_id: u64,
        offset: u64,
        len: usize,
        random: &SeededRandom,
    ) -> bool {
        happens(random, self.miss_one_in)
            || pages(file_id, offset, len).any(|page| self.evicted.contains(&page))
    }

    /// Caches a range, and returns the wait if any of it was missing.
    pub(super) fn load(&mut self, file_id: u64, offset: u64, len: usize) -> Option<DiskWait> {
        let wait = self.wait.as_ref()?;
        let loaded = pages(file_id, offset, len).filter(|page| self.evicted.remove(page)).count();
        (loaded > 0).then(|| Arc::clone(wait))
    }
}

impl fmt::Debug for PageCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PageCache").field("evicted", &self.evicted).finish_non_exhaustive()
    }
}

fn pages(file_id: u64, offset: u64, len: usize) -> impl Iterator<Item = (u64, u64)> {
    let end = offset.saturating_add(len as u64).div_ceil(PAGE_BYTES as u64);
    (offset / PAGE_BYTES as u64..end).map(move |page| (file_id, page))
}
