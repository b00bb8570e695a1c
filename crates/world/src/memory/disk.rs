//! An in-memory disk that gives fewer guarantees than most real file systems.
//!
//! Data is guaranteed to survive a crash only once the file is synced, and a directory entry only
//! once its directory is synced. The seed determines which unsynced pages, sectors and entries
//! survive. A file's size may end up larger or smaller than its surviving data.
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::SeededRandom;
use super::contents::{ContentChange, Contents};
use super::faults::{Countdown, FaultMap, Faults, Step, fail, fail_sync, happens, stopped};
use super::namespace::{Namespace, NamespaceChange, Node, ROOT_ID};
use super::page_cache::PageCache;
use crate::Random;
use crate::disk::{DirEntry, Disk, File, Lock, Metadata, OpenMode, Space};

/// An in-memory disk. Clones share the same state.
#[derive(Clone, Debug)]
pub struct MemoryDisk(Arc<Mutex<State>>);

/// The kind of a call that could wait for a real disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCall {
    /// Creates a file.
    Create,
    /// Syncs a file or a directory.
    Sync,
    Other,
}

#[derive(Debug)]
struct State {
    names: Namespace,
    files: BTreeMap<u64, Contents>,
    next_id: u64,
    /// The modification time of new files.
    file_time_ms: i64,
    /// Number of restarts so far. A restart invalidates all earlier handles.
    starts: u64,
    locks: BTreeMap<PathBuf, u64>,
    /// Files that have had a failed sync since the last restart and have not been rewritten.
    failed_syncs: BTreeSet<PathBuf>,
    faults: FaultMap,
    /// The number of bytes that the files in each of these directories may use.
    volumes: BTreeMap<PathBuf, u64>,
    page_cache: PageCache,
    countdown: Countdown,
    random: SeededRandom,
    observer: fn(DiskCall, &Path),
}

impl MemoryDisk {
    /// Creates an empty disk whose faults and crashes are determined by `seed`.
    pub fn new(seed: u64) -> MemoryDisk {
        MemoryDisk(Arc::new(Mutex::new(State {
            names: Namespace::new(),
            files: BTreeMap::new(),
            next_id: ROOT_ID + 1,
            file_time_ms: 0,
            starts: 0,
            locks: BTreeMap::new(),
            failed_syncs: BTreeSet::new(),
            faults: FaultMap::default(),
            volumes: BTreeMap::new(),
            page_cache: PageCache::default(),
            countdown: Countdown::default(),
            random: SeededRandom::new(seed),
            observer: |_, _| {},
        })))
    }

    /// Persists directory changes in order, so that a crash loses only the most recent changes.
    /// This models file systems with metadata journaling, such as ext4 and XFS.
    #[must_use]
    pub fn with_ordered_directory_ops(self) -> MemoryDisk {
        self.state().names.keep_order();
        self
    }

    /// Gives new files this modification time instead of 0. Writes do not change it.
    #[must_use]
    pub fn with_file_time(self, wall_ms: i64) -> MemoryDisk {
        self.state().file_time_ms = wall_ms;
        self
    }

    /// Makes one in `one_in` calls of [`File::read_cached_at`] miss (0 means never). Unlike a
    /// fault, this survives a restart.
    pub fn set_cache_misses(&self, one_in: u64) {
        self.state().page_cache.miss_one_in = one_in;
    }

    /// Empties the page cache. A read of an evicted page calls `wait`, which may block.
    pub fn evict(&self, wait: impl Fn() + Send + Sync + 'static) {
        let state = &mut *self.state();
        state.page_cache.wait = Some(Arc::new(wait));
        for (id, contents) in &state.files {
            state.page_cache.evict(*id, contents.bytes.len());
        }
    }

    /// Calls `observer` before each call that could wait for a real disk.
    pub fn set_observer(&self, observer: fn(DiskCall, &Path)) {
        self.state().observer = observer;
    }

    /// Sets the faults for the whole disk.
    pub fn set_faults(&self, faults: Faults) {
        self.state().faults.set(faults);
    }

    /// Overrides the faults under `path`, to simulate the failure of one of several disks.
    pub fn set_faults_under(&self, path: &Path, faults: Faults) {
        self.state().faults.set_under(path, faults);
    }

    /// Makes `path` a volume that has `free_bytes` left, or lifts its limit. Unlike a fault, the
    /// limit survives a restart, and only removing or shrinking files in `path` frees space.
    pub fn limit_volume(&self, path: &Path, free_bytes: Option<u64>) {
        let state = &mut *self.state();
        match free_bytes {
            Some(free) => state.volumes.insert(path.to_owned(), state.bytes_under(path) + free),
            None => state.volumes.remove(path),
        };
    }

    /// Returns the number of mutating operations so far, as counted by [`MemoryDisk::stop_after`].
    pub fn operations(&self) -> u64 {
        self.state().countdown.operations
    }

    /// Allows `operations` more operations and then halts the machine during the next. That
    /// operation fails but may have taken effect. All later operations fail until
    /// [`MemoryDisk::crash`] or [`MemoryDisk::kill`] restarts the machine.
    pub fn stop_after(&self, operations: u64) {
        self.state().countdown.stop_after(operations);
    }

    /// Like [`MemoryDisk::stop_after`], but starts counting when a matching path is next created,
    /// renamed or removed.
    pub fn stop_after_change(&self, matches: fn(&Path) -> bool, operations: u64) {
        self.state().countdown.stop_after_change(matches, operations);
    }

    /// Halts the machine immediately.
    pub fn stop(&self) {
        self.state().countdown.stop();
    }

    /// Returns the files that have had a failed sync since the last restart and have not been
    /// rewritten. Reading them may return bytes that are not on disk and that no later sync will
    /// write.
    pub fn failed_syncs(&self) -> BTreeSet<PathBuf> {
        self.state().failed_syncs.clone()
    }

    /// Returns true if the machine has halted.
    pub fn is_stopped(&self) -> bool {
        self.state().countdown.is_stopped
    }

    /// Simulates a power failure and reboot. The seed determines whether unsynced pages and
    /// directory entries are kept, torn or lost. Existing handles and locks become invalid, and
    /// faults are cleared.
    pub fn crash(&self) {
        let state = &mut *self.state();
        state.names.crash(&state.random);
        for contents in state.files.values_mut() {
            contents.crash(&state.random);
        }
        state.restart();
    }

    /// Simulates killing and restarting the process, which preserves the page cache. Existing
    /// handles and locks become invalid, and faults are cleared.
    pub fn kill(&self) {
        self.state().restart();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn observe(&self, call: DiskCall, path: &Path) {
        let observer = self.state().observer;
        observer(call, path);
    }

    /// Runs a mutating operation, which fails if the machine has halted or halts during it.
    fn change<T>(&self, change: impl FnOnce(&mut State, Step) -> io::Result<T>) -> io::Result<T> {
        self.state().run(change)
    }

    fn change_namespace<T>(
        &self,
        path: &Path,
        change: impl FnOnce(&mut State) -> io::Result<T>,
    ) -> io::Result<T> {
        self.change(|state, _| {
            state.countdown.observe_change(path);
            fail(&state.random, state.faults.at(path).directory_error_one_in)?;
            change(state)
        })
    }
}

impl State {
    fn run<T>(&mut self, change: impl FnOnce(&mut State, Step) -> io::Result<T>) -> io::Result<T> {
        let step = self.countdown.step()?;
        if step == Step::Complete {
            return change(self, step);
        }
        if self.random.below(2) == 0 {
            // The caller must not learn whether it succeeded.
            let _ = change(self, step);
        }
        Err(stopped())
    }

    fn restart(&mut self) {
        self.starts += 1;
        self.locks.clear();
        self.failed_syncs.clear();
        self.faults.set(Faults::default());
        self.countdown.restart();
        self.files.values_mut().for_each(|contents| contents.handles = 0);
        self.drop_unlinked();
    }

    /// Drops files that are unlinked and have no open handle.
    fn drop_unlinked(&mut self) {
        let named = self.names.files();
        self.files.retain(|id, contents| contents.handles > 0 || named.contains(id));
    }

    fn contents(&mut self, id: u64) -> &mut Contents {
        self.files.get_mut(&id).expect("a linked or open file has contents")
    }

    fn part_of(&self, len: usize, faults: &Faults) -> usize {
        if len > 1 && happens(&self.random, faults.short_one_in) {
            1 + self.random.below(len as u64 - 1) as usize
        } else {
            len
        }
    }

    fn used_bytes(&self) -> u64 {
        self.files.values().map(|contents| contents.bytes.len() as u64).sum()
    }

    fn bytes_under(&self, path: &Path) -> u64 {
        self.names.files_under(path).map(|id| self.files[&id].bytes.len() as u64).sum()
    }

    /// Returns the space that is left for `path`, or `None` if it is unlimited.
    fn free_bytes(&self, path: &Path) -> Option<u64> {
        let capacity = self.faults.at(path).capacity_bytes;
        let on_disk = (capacity > 0).then(|| capacity.saturating_sub(self.used_bytes()));
        let volumes = self.volumes.iter().filter(|(root, _)| path.starts_with(root));
        let on_volumes = volumes.map(|(root, limit)| limit.saturating_sub(self.bytes_under(root)));
        on_volumes.chain(on_disk).min()
    }

    /// Returns the size that the file can grow to, up to `requested`.
    fn allowed_size(&self, file: &MemoryFile, requested: usize) -> usize {
        let len = self.files[&file.id].bytes.len();
        if requested <= len {
            return requested;
        }
        let Some(free) = self.free_bytes(&file.path) else { return requested };
        let limit = len.saturating_add(usize::try_from(free).unwrap_or(usize::MAX));
        requested.min(limit)
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<u64> {
        let id = match (self.names.find(path), mode) {
            (Some(Node::Directory(_)), _) => return Err(ErrorKind::IsADirectory.into()),
            (Some(Node::File(_)), OpenMode::CreateNew) => {
                return Err(ErrorKind::AlreadyExists.into());
            }
            (Some(Node::File(id)), _) => id,
            (None, OpenMode::Read | OpenMode::Write) => return Err(ErrorKind::NotFound.into()),
            (None, _) => {
                self.names.require_parent(path)?;
                if self.free_bytes(path) == Some(0) && self.random.below(2) == 0 {
                    return Err(ErrorKind::StorageFull.into());
                }
                let id = self.next_id;
                self.next_id += 1;
                self.files.entry(id).or_default().modified_ms = self.file_time_ms;
                self.names.change(NamespaceChange::Add(path.to_owned(), Node::File(id)));
                id
            }
        };
        if mode == OpenMode::Truncate {
            self.contents(id).apply(ContentChange::Resize(0));
        }
        Ok(id)
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let moved = self.names.node(from)?;
        self.names.require_parent(to)?;
        if moved.is_directory() && self.faults.at(from).pins_directories {
            return Err(ErrorKind::CrossesDevices.into());
        }
        match (moved, self.names.find(to)) {
            (Node::File(_), Some(Node::Directory(_))) => return Err(ErrorKind::IsADirectory.into()),
            (Node::Directory(_), Some(_)) if !self.names.children(to).is_empty() => {
                return Err(ErrorKind::DirectoryNotEmpty.into());
            }
            _ => {}
        }
        self.names.change(NamespaceChange::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }
}

impl Disk for MemoryDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let exists = self.state().names.find(path).is_some();
        let creates = !exists && !matches!(mode, OpenMode::Read | OpenMode::Write);
        self.observe(if creates { DiskCall::Create } else { DiskCall::Other }, path);
        let id = if exists && mode != OpenMode::Truncate {
            let state = &mut *self.state();
            state.countdown.require_running()?;
            state.open(path, mode)?
        } else {
            self.change_namespace(path, |state| state.open(path, mode))?
        };
        let state = &mut *self.state();
        state.contents(id).handles += 1;
        Ok(Arc::new(MemoryFile {
            disk: self.clone(),
            id,
            path: path.to_owned(),
            start: state.starts,
            writable: mode != OpenMode::Read,
        }))
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.observe(DiskCall::Other, path);
        let state = self.state();
        state.countdown.require_running()?;
        Ok(match state.names.node(path)? {
            Node::Directory(_) => Metadata { len: 0, is_dir: true, modified_ms: 0 },
            Node::File(id) => {
                let contents = &state.files[&id];
                let len = contents.bytes.len() as u64;
                Metadata { len, is_dir: false, modified_ms: contents.modified_ms }
            }
        })
    }

    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        self.observe(DiskCall::Other, path);
        self.change(|state, _| {
            if let Node::File(id) = state.names.node(path)? {
                state.contents(id).modified_ms = modified_ms;
            }
            Ok(())
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.observe(DiskCall::Other, path);
        let mut ancestors: Vec<&Path> = path.ancestors().collect();
        ancestors.reverse();
        for ancestor in ancestors {
            let found = self.state().names.find(ancestor);
            match found {
                Some(Node::Directory(_)) => {}
                Some(Node::File(_)) => return Err(ErrorKind::NotADirectory.into()),
                None => self.change_namespace(ancestor, |state| {
                    let node = Node::Directory(state.next_id);
                    state.next_id += 1;
                    state.names.change(NamespaceChange::Add(ancestor.to_owned(), node));
                    Ok(())
                })?,
            }
        }
        self.state().countdown.require_running()
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.observe(DiskCall::Other, path);
        let state = self.state();
        state.countdown.require_running()?;
        fail(&state.random, state.faults.at(path).read_error_one_in)?;
        if !state.names.node(path)?.is_directory() {
            return Err(ErrorKind::NotADirectory.into());
        }
        let mut entries = Vec::new();
        for (child, node) in state.names.children(path) {
            if let Some(name) = child.file_name().and_then(|name| name.to_str()) {
                entries.push(DirEntry { name: name.to_owned(), is_dir: node.is_directory() });
            }
        }
        entries.sort();
        Ok(entries)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.observe(DiskCall::Other, from);
        self.change_namespace(from, |state| state.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.observe(DiskCall::Other, path);
        self.change_namespace(path, |state| match state.names.node(path)? {
            Node::Directory(_) => Err(ErrorKind::IsADirectory.into()),
            Node::File(_) => {
                state.names.change(NamespaceChange::Remove(path.to_owned()));
                Ok(())
            }
        })
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.observe(DiskCall::Other, path);
        self.change_namespace(path, |state| {
            state.names.node(path)?;
            state.names.change(NamespaceChange::Remove(path.to_owned()));
            Ok(())
        })
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.observe(DiskCall::Sync, path);
        self.change(|state, _| {
            state.names.node(path)?;
            fail_sync(&state.random, &state.faults.at(path))?;
            state.names.sync(path);
            state.drop_unlinked();
            Ok(())
        })
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let state = self.state();
        let total_bytes = match state.faults.at(path).capacity_bytes {
            0 => 1 << 40,
            capacity => capacity,
        };
        let free_bytes = state.free_bytes(path).unwrap_or_else(|| total_bytes - state.used_bytes());
        Ok(Space { total_bytes, free_bytes })
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.open(path, OpenMode::Create)?;
        let state = &mut *self.state();
        if state.locks.contains_key(path) {
            return Err(ErrorKind::WouldBlock.into());
        }
        let start = state.starts;
        state.locks.insert(path.to_owned(), start);
        Ok(Box::new(MemoryLock { disk: self.clone(), path: path.to_owned(), start }))
    }
}

#[derive(Debug)]
struct MemoryLock {
    disk: MemoryDisk,
    path: PathBuf,
    start: u64,
}

impl Lock for MemoryLock {}

impl Drop for MemoryLock {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.locks.get(&self.path) == Some(&self.start) {
            state.locks.remove(&self.path);
        }
    }
}

#[derive(Debug)]
struct MemoryFile {
    disk: MemoryDisk,
    id: u64,
    /// The path that the file was opened with, used to look up faults.
    path: PathBuf,
    start: u64,
    writable: bool,
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.starts == self.start
            && let Some(contents) = state.files.get_mut(&self.id)
        {
            contents.handles -= 1;
        }
    }
}

impl MemoryFile {
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.state();
        state.countdown.require_running()?;
        if state.starts != self.start {
            return Err(io::Error::other("this handle is from before the crash"));
        }
        Ok(state)
    }

    fn change<T>(
        &self,
        change: impl FnOnce(&mut State, Faults, Step) -> io::Result<T>,
    ) -> io::Result<T> {
        if !self.writable {
            return Err(ErrorKind::PermissionDenied.into());
        }
        let state = &mut *self.state()?;
        state.run(|state, step| {
            let faults = state.faults.at(&self.path);
            fail(&state.random, faults.write_error_one_in)?;
            change(state, faults, step)
        })
    }
}

impl File for MemoryFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disk.observe(DiskCall::Other, &self.path);
        let wait = self.state()?.page_cache.load(self.id, offset, buffer.len());
        if let Some(wait) = wait {
            wait();
        }
        let state = self.state()?;
        let faults = state.faults.at(&self.path);
        fail(&state.random, faults.read_error_one_in)?;
        let bytes = &state.files[&self.id].bytes;
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
        let len = state.part_of(buffer.len().min(bytes.len() - start), &faults);
        buffer[..len].copy_from_slice(&bytes[start..start + len]);
        Ok(len)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        let state = self.state()?;
        if state.page_cache.misses(self.id, offset, buffer.len(), &state.random) {
            return Ok(None);
        }
        drop(state);
        self.read_at(buffer, offset).map(Some)
    }

    fn write_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        self.disk.observe(DiskCall::Other, &self.path);
        let mut bytes = Vec::new();
        slices.iter().for_each(|slice| bytes.extend_from_slice(slice));
        let offset = usize::try_from(offset).map_err(|_| ErrorKind::FileTooLarge)?;
        self.change(|state, faults, step| {
            if step == Step::Last {
                bytes.truncate(state.random.below(bytes.len() as u64 + 1) as usize);
            }
            bytes.truncate(state.part_of(bytes.len(), &faults));
            let end = state.allowed_size(self, offset + bytes.len());
            if end <= offset && !bytes.is_empty() {
                return Err(ErrorKind::StorageFull.into());
            }
            bytes.truncate(end - offset);
            let written = bytes.len();
            state.contents(self.id).apply(ContentChange::Write { offset, bytes });
            Ok(written)
        })
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.state()?.files[&self.id].bytes.len() as u64)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.observe(DiskCall::Other, &self.path);
        let len = usize::try_from(len).map_err(|_| ErrorKind::FileTooLarge)?;
        self.change(|state, _, _| {
            state.contents(self.id).apply(ContentChange::Resize(len));
            Ok(())
        })
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.disk.observe(DiskCall::Other, &self.path);
        let len = usize::try_from(len).map_err(|_| ErrorKind::FileTooLarge)?;
        self.change(|state, _, _| {
            if state.allowed_size(self, len) < len {
                return Err(ErrorKind::StorageFull.into());
            }
            if state.files[&self.id].bytes.len() < len {
                state.contents(self.id).apply(ContentChange::Resize(len));
            }
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.observe(DiskCall::Sync, &self.path);
        let state = &mut *self.state()?;
        state.run(|state, _| {
            let faults = state.faults.at(&self.path);
            let outcome = fail_sync(&state.random, &faults);
            let contents = state.files.get_mut(&self.id).expect("an open file has contents");
            match outcome {
                Ok(()) => {
                    contents.sync();
                    if state.failed_syncs.contains(&self.path) && contents.is_durable() {
                        state.failed_syncs.remove(&self.path);
                    }
                }
                Err(_) => {
                    contents.fail_sync(&state.random);
                    state.failed_syncs.insert(self.path.clone());
                    if faults.sync_error_stops {
                        state.countdown.stop();
                        return Err(stopped());
                    }
                }
            }
            outcome
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
