//! Keeps readers from waiting for the disk on a runtime worker or while they hold a lock.
//!
//! A lookup reads indexes and batch headers under its partition's lock. [`look_up`] runs it in a
//! mode in which a read of a log's file fails with [`Error::CacheMiss`] instead of waiting. The
//! lookup returns and so releases its locks, the missing ranges are loaded into the page cache, and
//! the lookup starts over.
//!
//! The loaded bytes are discarded, so every result comes from a single attempt on the current log.
//! Truncation, retention, compaction or deletion during a load can only make that load useless.
//!
//! The mode belongs to the thread, because appends, recovery and compaction share the search code
//! and must wait. It lasts for one synchronous call.
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use ottla_world::File;
use ottla_world::disk;
use ottla_world::worker::wait_for_disk;

use crate::error::{Error, Result};
use crate::segment::{FileName, LazyFile};

/// Maximum number of loads from one file for one lookup. A binary search of an index needs fewer.
const LOADS_PER_FILE_MAX: u32 = 32;
/// Minimum size of a lookup's first load from a file. It doubles with each further load, so that a
/// scan needs few attempts.
const READ_AHEAD_BYTES_MIN: u64 = 4 * 1024;
const READ_AHEAD_BYTES_MAX: u64 = 1 << 20;
/// Size of the buffer that a load reads into.
const BUFFER_BYTES: usize = 64 * 1024;

thread_local! {
    /// The misses of the attempt that this thread is running, if any.
    static MISSES: RefCell<Option<Vec<Miss>>> = const { RefCell::new(None) };
}

/// A range that is not in the page cache. It does not keep its file open.
#[derive(Debug)]
struct Miss {
    name: FileName,
    position: u64,
    len: u64,
}

/// Repeats `lookup` until everything that it reads from logs is in the page cache, and returns the
/// last result. `lookup` must be safe to repeat after a failed read.
///
/// If loading does not help, because it fails or its pages are evicted at once, a final attempt
/// waits for the disk. That attempt holds its locks, but does not occupy a runtime worker.
pub async fn look_up<T>(mut lookup: impl FnMut() -> T) -> T {
    let mut loads = BTreeMap::new();
    loop {
        let misses = match attempt(&mut lookup) {
            Ok(found) => return found,
            Err(misses) => misses,
        };
        // The waits are boxed so that they do not enlarge the future of every request.
        if !Box::pin(wait_for_disk(|| load_all(misses, &mut loads))).await {
            return Box::pin(wait_for_disk(lookup)).await;
        }
    }
}

/// Like [`look_up`], for a reader that takes no lock and can therefore wait in its second attempt.
pub async fn read_unlocked<T>(mut read: impl FnMut() -> T) -> T {
    if let Ok(found) = attempt(&mut read) {
        return found;
    }
    Box::pin(wait_for_disk(read)).await
}

/// Returns true if the current attempt has missed the page cache, so that it will be repeated.
pub fn has_missed() -> bool {
    MISSES.with_borrow(|misses| misses.as_ref().is_some_and(|misses| !misses.is_empty()))
}

/// Makes reads wait for the disk until the guard is dropped. Opening or changing a log cannot be
/// repeated, so it must not miss even if a lookup triggers it.
pub(crate) fn suspend_attempt() -> RestoreMode {
    RestoreMode(MISSES.take())
}

/// Restores the thread's previous mode when dropped, even after a panic.
#[derive(Debug)]
#[must_use]
pub(crate) struct RestoreMode(Option<Vec<Miss>>);

impl Drop for RestoreMode {
    fn drop(&mut self) {
        MISSES.set(self.0.take());
    }
}

fn attempt<T>(read: impl FnOnce() -> T) -> std::result::Result<T, Vec<Miss>> {
    let _restore = RestoreMode(MISSES.replace(Some(Vec::new())));
    let found = read();
    let misses = MISSES.take().expect("the attempt is in progress");
    if misses.is_empty() { Ok(found) } else { Err(misses) }
}

/// Reads until `buffer` is full or the file ends. During an attempt, it reads only cached bytes.
pub(crate) fn read_up_to(
    file: &dyn File,
    name: &FileName,
    buffer: &mut [u8],
    position: u64,
) -> Result<usize> {
    MISSES.with_borrow_mut(|misses| {
        let Some(misses) = misses else {
            return disk::read_up_to(file, buffer, position).map_err(name.io_error("read"));
        };
        let mut filled = 0;
        while filled < buffer.len() {
            let rest = &mut buffer[filled..];
            let position = position + filled as u64;
            match file.read_cached_at(rest, position) {
                Ok(Some(0)) => break,
                Ok(Some(count)) => filled += count,
                Ok(None) => {
                    misses.push(Miss { name: name.clone(), position, len: rest.len() as u64 });
                    return Err(Error::CacheMiss);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(name.io_error("read")(error)),
            }
        }
        Ok(filled)
    })
}

/// Loads the missing ranges and counts the loads per file. Returns false if loading does not help.
fn load_all(misses: Vec<Miss>, loads: &mut BTreeMap<PathBuf, u32>) -> bool {
    misses.into_iter().all(|mut miss| {
        let count = loads.entry(miss.name.path()).or_default();
        miss.len = miss.len.max((READ_AHEAD_BYTES_MIN << *count).min(READ_AHEAD_BYTES_MAX));
        *count += 1;
        // The next attempt does not need a deleted file. The final attempt reports other errors.
        *count <= LOADS_PER_FILE_MAX && load(miss).err().is_none_or(|error| error.is_path_error())
    })
}

fn load(Miss { name, position, len }: Miss) -> Result<()> {
    let file = LazyFile::from(name);
    let mut buffer = vec![0; BUFFER_BYTES.min(len as usize)];
    for position in (position..position + len).step_by(BUFFER_BYTES) {
        if file.read_up_to(&mut buffer, position)? < buffer.len() {
            break;
        }
    }
    Ok(())
}
