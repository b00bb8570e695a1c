//! Limits the number of open files by closing the least recently used files.
//!
//! All of a broker's logs share the limit. An evicted file is reopened on demand. A file that is
//! being read, sent or synced stays open until that operation finishes, and still counts toward the
//! limit, so that fetches across many partitions cannot use up the descriptors that appends need.
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::File;
use crate::disk::is_out_of_descriptors;

/// One in this many files is closed if the system runs out of descriptors before the limit is
/// reached.
const EVICTION_DIVISOR: usize = 4;

/// The eviction order: a file's last-use time, then its number.
type LruKey = (u64, u64);

/// The files held open by a broker's logs.
#[derive(Debug)]
pub struct DescriptorCache {
    limit: usize,
    /// Number of files opened so far, which serves as the LRU clock. All uses between two opens
    /// have the same time.
    openings: AtomicU64,
    /// Keyed by each file's last-use time as of insertion, which may be stale.
    open: Mutex<BTreeMap<LruKey, Arc<OpenFile>>>,
    /// Files evicted while still in use.
    pinned: Mutex<Vec<Weak<dyn File>>>,
    /// The length of `pinned`, which lets the common case skip the lock.
    pinned_count: AtomicUsize,
}

/// A file that has a descriptor.
#[derive(Debug)]
pub struct OpenFile {
    file: Arc<dyn File>,
    number: u64,
    last_used: AtomicU64,
    /// The time component of the file's key in the table. Changed only under the table's lock.
    queued_at: AtomicU64,
}

impl OpenFile {
    /// Returns the underlying file.
    pub fn file(&self) -> &Arc<dyn File> {
        &self.file
    }
}

/// No limit.
impl Default for DescriptorCache {
    fn default() -> DescriptorCache {
        DescriptorCache::new(usize::MAX)
    }
}

impl DescriptorCache {
    /// Creates a limit of `limit` open files, with a minimum of one.
    pub fn new(limit: usize) -> DescriptorCache {
        DescriptorCache {
            limit: limit.max(1),
            openings: AtomicU64::new(0),
            open: Mutex::new(BTreeMap::new()),
            pinned: Mutex::new(Vec::new()),
            pinned_count: AtomicUsize::new(0),
        }
    }

    /// Returns the number of open files, excluding evicted files that are still in use.
    pub fn open_files(&self) -> usize {
        self.open.lock().len()
    }

    /// Returns true if files that cannot be closed take up half of the limit. Reads that can wait
    /// should not open more.
    pub fn is_congested(&self) -> bool {
        let limit = self.limit.div_ceil(2);
        self.pinned_count.load(Ordering::Relaxed) >= limit && self.count_pinned() >= limit
    }

    /// Returns the number of evicted files that are still in use.
    fn count_pinned(&self) -> usize {
        if self.pinned_count.load(Ordering::Relaxed) == 0 {
            return 0;
        }
        let mut pinned = self.pinned.lock();
        pinned.retain(|file| file.strong_count() > 0);
        self.pinned_count.store(pinned.len(), Ordering::Relaxed);
        pinned.len()
    }

    /// Closes evicted files, and keeps track of those that stay open because they are in use.
    fn evict(&self, files: Vec<Arc<OpenFile>>) {
        for open_file in files {
            let file = Arc::downgrade(&open_file.file);
            // Closing may block on the disk, so no lock is held.
            drop(open_file);
            if file.strong_count() > 0 {
                let mut pinned = self.pinned.lock();
                pinned.push(file);
                self.pinned_count.store(pinned.len(), Ordering::Relaxed);
            }
        }
    }

    /// Opens a file, evicting others if too many are open.
    ///
    /// # Errors
    /// Returns the error from `open`.
    pub fn open(&self, open: impl Fn() -> io::Result<Arc<dyn File>>) -> io::Result<Arc<OpenFile>> {
        loop {
            match open() {
                Ok(file) => return Ok(self.admit(file)),
                Err(error) if is_out_of_descriptors(&error) && self.evict_some() > 0 => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn admit(&self, file: Arc<dyn File>) -> Arc<OpenFile> {
        let number = self.openings.fetch_add(1, Ordering::Relaxed);
        let last_used = AtomicU64::new(number);
        let queued_at = AtomicU64::new(number);
        let admitted = Arc::new(OpenFile { file, number, last_used, queued_at });
        // A quarter of the limit always stays available, so that a slow reader cannot force every
        // append to reopen its files.
        let capacity = self.limit.saturating_sub(self.count_pinned()).max(self.limit.div_ceil(4));
        let mut open = self.open.lock();
        open.insert((number, number), Arc::clone(&admitted));
        let excess = open.len().saturating_sub(capacity);
        let evicted = take_oldest(&mut open, excess);
        drop(open);
        self.evict(evicted);
        admitted
    }

    /// Marks the file as recently used.
    pub fn touch(&self, file: &OpenFile) {
        file.last_used.store(self.openings.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Closes a file that will not be used again.
    pub fn close(&self, file: &OpenFile) {
        let mut open = self.open.lock();
        let closed = open.remove(&(file.queued_at.load(Ordering::Relaxed), file.number));
        drop(open);
        drop(closed);
    }

    /// Evicts some files to free descriptors, and returns the number evicted.
    fn evict_some(&self) -> usize {
        let mut open = self.open.lock();
        let count = open.len().div_ceil(EVICTION_DIVISOR);
        let evicted = take_oldest(&mut open, count);
        drop(open);
        let count = evicted.len();
        self.evict(evicted);
        count
    }
}

/// Removes and returns the least recently used files.
fn take_oldest(open: &mut BTreeMap<LruKey, Arc<OpenFile>>, count: usize) -> Vec<Arc<OpenFile>> {
    let mut taken = Vec::with_capacity(count);
    while taken.len() < count
        && let Some(((queued_at, number), file)) = open.pop_first()
    {
        let last_used = file.last_used.load(Ordering::Relaxed);
        if last_used > queued_at {
            file.queued_at.store(last_used, Ordering::Relaxed);
            open.insert((last_used, number), file);
        } else {
            taken.push(file);
        }
    }
    taken
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::memory::MemoryDisk;
    use crate::{Disk, OpenMode};

    fn opener(disk: &MemoryDisk, name: &str) -> impl Fn() -> io::Result<Arc<dyn File>> {
        let disk = disk.clone();
        let path = Path::new("/").join(name);
        move || disk.open(&path, OpenMode::Create)
    }

    #[test]
    fn least_recently_used_files_are_closed() {
        let disk = MemoryDisk::new(1);
        let descriptors = DescriptorCache::new(3);
        let open = |name: &str| Arc::downgrade(&descriptors.open(opener(&disk, name)).unwrap());
        let [a, b, c] = ["a", "b", "c"].map(open);
        descriptors.touch(&a.upgrade().unwrap());
        let d = open("d");
        let is_open = |file: &std::sync::Weak<OpenFile>| file.upgrade().is_some();
        assert_eq!([&a, &b, &c, &d].map(is_open), [true, false, true, true]);
        descriptors.touch(&c.upgrade().unwrap());
        let e = open("e");
        assert_eq!([&a, &c, &d, &e].map(is_open), [false, true, true, true]);
        descriptors.close(&c.upgrade().unwrap());
        descriptors.close(&d.upgrade().unwrap());
        assert_eq!(
            ([&c, &d, &e].map(is_open), descriptors.open_files()),
            ([false, false, true], 1)
        );
    }

    #[test]
    fn file_in_use_stays_open_after_eviction() {
        let disk = MemoryDisk::new(1);
        let descriptors = DescriptorCache::new(1);
        let file = Arc::clone(descriptors.open(opener(&disk, "a")).unwrap().file());
        descriptors.open(opener(&disk, "b")).unwrap();
        assert_eq!(descriptors.open_files(), 1);
        file.set_len(7).unwrap();
        assert_eq!(file.len().unwrap(), 7);
    }

    #[test]
    fn files_in_use_count_toward_the_limit() {
        let disk = MemoryDisk::new(1);
        let descriptors = DescriptorCache::new(16);
        let open = |number: usize| descriptors.open(opener(&disk, &number.to_string())).unwrap();
        let mut in_use = Vec::new();
        while !descriptors.is_congested() {
            in_use.push(Arc::clone(open(in_use.len()).file()));
            assert!(in_use.len() <= 20, "congestion was never reported to readers");
        }
        for number in 100..200 {
            open(number);
        }
        assert_eq!(descriptors.open_files(), 4);

        drop(in_use);
        assert!(!descriptors.is_congested());
        for number in 100..200 {
            open(number);
        }
        assert_eq!(descriptors.open_files(), 16);
    }

    #[test]
    fn descriptors_are_returned_when_the_system_has_none_left() {
        let disk = MemoryDisk::new(1);
        let descriptors = DescriptorCache::default();
        let system_has = 5;
        let limited = |name: &'static str| {
            let open = opener(&disk, name);
            let count = || descriptors.open_files();
            descriptors.open(move || match count() {
                open_files if open_files >= system_has => Err(io::Error::from_raw_os_error(24)),
                _ => open(),
            })
        };
        for name in ["a", "b", "c", "d", "e", "f", "g"] {
            limited(name).unwrap();
            assert!(descriptors.open_files() <= system_has, "{name}");
        }
        let none = || Err(io::Error::from_raw_os_error(24));
        assert_eq!(descriptors.open(none).unwrap_err().raw_os_error(), Some(24));
        assert_eq!(descriptors.open_files(), 0, "every file should have been closed first");
    }
}
