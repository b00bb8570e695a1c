//! The state of each log directory: whether it is online, stalled or cordoned, and its log count.
//!
//! Storage errors are reported here, and a dedicated thread takes a failed directory's partitions
//! offline. As in Kafka, the directory stays offline until the node restarts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ottla_log::Error;
use ottla_world::Disk;
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// An event for the node's log directory thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryEvent {
    /// A directory has failed. Sent at most once per directory.
    Failed(usize),
    /// There are assignments to report to the controller. Not sent again until it has accepted
    /// them.
    Assignments,
    /// The set of cordoned directories has changed.
    Cordoned,
    /// The node is shutting down.
    Stop,
}

/// A log directory's state.
#[derive(Debug)]
struct State {
    path: PathBuf,
    is_offline: AtomicBool,
    is_stalled: AtomicBool,
    is_cordoned: AtomicBool,
    logs: AtomicUsize,
}

/// All log directories that were opened at startup, in `log.dirs` order.
#[derive(Debug)]
pub(crate) struct DirectoryStates {
    disk: Arc<dyn Disk>,
    states: Vec<State>,
    events: UnboundedSender<DirectoryEvent>,
    waiting: Mutex<Option<UnboundedReceiver<DirectoryEvent>>>,
}

/// A guard that counts a log toward its directory's total until it is released.
#[derive(Debug)]
pub(crate) struct DirectorySlot {
    states: Arc<DirectoryStates>,
    directory: usize,
    is_taken: AtomicBool,
}

impl DirectoryStates {
    pub(in crate::replica_manager) fn new(
        disk: Arc<dyn Disk>,
        paths: impl Iterator<Item = PathBuf>,
    ) -> Self {
        let state = |path| State {
            path,
            is_offline: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
            is_cordoned: AtomicBool::new(false),
            logs: AtomicUsize::new(0),
        };
        let (events, waiting) = unbounded_channel();
        Self {
            disk,
            states: paths.map(state).collect(),
            events,
            waiting: Mutex::new(Some(waiting)),
        }
    }

    /// Takes the event receiver. Returns `None` if it has already been taken.
    pub(in crate::replica_manager) fn take_event_receiver(
        &self,
    ) -> Option<UnboundedReceiver<DirectoryEvent>> {
        self.waiting.lock().take()
    }

    pub(in crate::replica_manager) fn notify(&self, event: DirectoryEvent) {
        if self.events.send(event).is_err() {
            // The node is shutting down, and the event thread has exited.
            tracing::debug!(?event, "log directory event dropped: the node is shutting down");
        }
    }

    /// Reports a storage error. The directory goes offline if its disk is the cause.
    pub(crate) fn report(&self, directory: usize, error: &Error) {
        // A log that has moved may still hit an error on its old disk.
        let directory =
            error.path().and_then(|path| self.directory_containing(path)).unwrap_or(directory);
        if error.is_disk_failure() || (error.is_path_error() && self.is_gone(directory)) {
            self.fail(directory, error);
        }
    }

    /// Returns the log directory that contains `path`.
    pub(super) fn directory_containing(&self, path: &Path) -> Option<usize> {
        let holds = |directory: &usize| path.starts_with(&self.states[*directory].path);
        let depth = |directory: &usize| self.states[*directory].path.components().count();
        (0..self.states.len()).filter(holds).max_by_key(depth)
    }

    fn is_gone(&self, directory: usize) -> bool {
        let metadata = self.disk.metadata(&self.states[directory].path);
        !metadata.is_ok_and(|metadata| metadata.is_dir)
    }

    fn fail(&self, directory: usize, error: &Error) {
        let state = &self.states[directory];
        if !state.is_offline.swap(true, Ordering::AcqRel) {
            let error = error as &dyn std::error::Error;
            tracing::error!(
                directory = %state.path.display(), error,
                "the log directory has failed: its partitions are going offline; hint: check \
                 the disk, then restart the node"
            );
            self.notify(DirectoryEvent::Failed(directory));
        }
    }

    /// Returns true if the directory has failed.
    pub(crate) fn is_offline(&self, directory: usize) -> bool {
        self.states[directory].is_offline.load(Ordering::Acquire)
    }

    /// Returns true while the directory's disk does not respond.
    pub(crate) fn is_stalled(&self, directory: usize) -> bool {
        self.states[directory].is_stalled.load(Ordering::Acquire)
    }

    pub(super) fn set_stalled(&self, directory: usize, is_stalled: bool) {
        self.states[directory].is_stalled.store(is_stalled, Ordering::Release);
    }

    /// Returns true if the directory accepts no new logs (KIP-1066).
    pub(crate) fn is_cordoned(&self, directory: usize) -> bool {
        self.states[directory].is_cordoned.load(Ordering::Acquire)
    }

    /// Cordons exactly the directories for which `should_cordon` returns true. Returns true if anything
    /// changed.
    pub(in crate::replica_manager) fn cordon(&self, should_cordon: impl Fn(usize) -> bool) -> bool {
        let mut has_changed = false;
        for (directory, state) in self.states.iter().enumerate() {
            let cordoned = should_cordon(directory);
            has_changed |= state.is_cordoned.swap(cordoned, Ordering::AcqRel) != cordoned;
        }
        has_changed
    }

    /// Returns the number of failed directories.
    pub(crate) fn offline_count(&self) -> usize {
        (0..self.states.len()).filter(|directory| self.is_offline(*directory)).count()
    }

    /// Returns the number of logs in a directory, including future logs.
    pub(in crate::replica_manager) fn logs(&self, directory: usize) -> usize {
        self.states[directory].logs.load(Ordering::Relaxed)
    }

    /// Increments a directory's log count.
    pub(crate) fn slot(self: &Arc<Self>, directory: usize) -> DirectorySlot {
        self.states[directory].logs.fetch_add(1, Ordering::Relaxed);
        DirectorySlot { states: Arc::clone(self), directory, is_taken: AtomicBool::new(true) }
    }
}

impl DirectorySlot {
    /// Returns the directory's index.
    pub(crate) fn directory(&self) -> usize {
        self.directory
    }

    /// Reports a storage error from the log.
    pub(crate) fn report(&self, error: &Error) {
        self.states.report(self.directory, error);
    }

    /// Releases the slot, decrementing the directory's log count.
    pub(crate) fn release(&self) {
        if self.is_taken.swap(false, Ordering::Relaxed) {
            self.states.states[self.directory].logs.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for DirectorySlot {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use ottla_world::memory::MemoryDisk;

    use super::*;

    fn states() -> Arc<DirectoryStates> {
        let disk = MemoryDisk::new(1);
        disk.create_dir_all(Path::new("/a")).expect("an unused name");
        let paths = ["/a", "/b"].map(PathBuf::from);
        Arc::new(DirectoryStates::new(Arc::new(disk), paths.into_iter()))
    }

    fn error(path: &str, code: i32) -> Error {
        let cause = io::Error::from_raw_os_error(code);
        Error::Io { operation: "write", path: PathBuf::from(path), cause }
    }

    #[test]
    fn broken_disks_fail_their_directory_once_and_full_ones_never() {
        let states = states();
        let mut receiver = states.take_event_receiver().expect("not taken yet");
        states.report(0, &error("/a/t-0/0.log", 28));
        states.report(0, &error("/a/t-0/0.log", 2));
        assert!(!states.is_offline(0), "the directory still exists");
        states.report(1, &error("/a/t-0/0.log", 5));
        states.report(0, &error("/a/t-0/0.log", 5));
        assert!(
            states.is_offline(0) && !states.is_offline(1),
            "the error's path determines which directory goes offline"
        );
        states.report(1, &error("/b/t-0/0.log", 2));
        assert!(states.is_offline(0) && states.is_offline(1), "there is no /b");
        assert_eq!(states.offline_count(), 2);
        let events: Vec<_> = std::iter::from_fn(|| receiver.try_recv().ok()).collect();
        assert_eq!(events, [DirectoryEvent::Failed(0), DirectoryEvent::Failed(1)]);
    }

    #[test]
    fn logs_are_counted_until_their_slot_is_released() {
        let states = states();
        let slots = [states.slot(0), states.slot(1), states.slot(1)];
        assert_eq!((states.logs(0), states.logs(1)), (1, 2));
        drop(slots);
        assert_eq!((states.logs(0), states.logs(1)), (0, 0));
    }
}
