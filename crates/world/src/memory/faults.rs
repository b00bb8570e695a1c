//! Injected disk faults and machine halts.
use std::io;
use std::path::{Path, PathBuf};

use super::SeededRandom;
use crate::Random;

/// Faults and their frequency. The default is a fault-free disk with unlimited capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// One in this many writes fails with an I/O error (0 means never).
    pub write_error_one_in: u64,
    /// One in this many reads fails with an I/O error (0 means never).
    pub read_error_one_in: u64,
    /// One in this many syncs fails with an I/O error (0 means never). Some unsynced bytes reach
    /// the disk and the rest are dropped, so the next sync succeeds without writing them.
    pub sync_error_one_in: u64,
    /// One in this many creations, renames and removals fails with an I/O error (0 means never).
    pub directory_error_one_in: u64,
    /// Renaming a directory fails with `CrossesDevices`, as in a lower layer of overlayfs.
    pub pins_directories: bool,
    /// One in this many reads and writes is short (0 means never).
    pub short_one_in: u64,
    /// Capacity for file data (0 means unlimited). A write that crosses the limit is short, and a
    /// write that starts beyond it fails with `StorageFull`. Creating a file may also fail on a
    /// full disk.
    pub capacity_bytes: u64,
    /// Failed syncs return `StorageFull` instead of an I/O error.
    pub sync_reports_full: bool,
    /// The machine halts when a file sync fails, so the caller never sees the sync error.
    pub sync_error_stops: bool,
}

/// Faults by path.
#[derive(Debug, Default)]
pub(super) struct FaultMap {
    everywhere: Faults,
    under: Vec<(PathBuf, Faults)>,
}

impl FaultMap {
    pub(super) fn set(&mut self, faults: Faults) {
        *self = FaultMap { everywhere: faults, under: Vec::new() };
    }

    pub(super) fn set_under(&mut self, path: &Path, faults: Faults) {
        self.under.retain(|(known, _)| known != path);
        self.under.push((path.to_owned(), faults));
    }

    /// Returns the faults for the longest configured prefix of `path`.
    pub(super) fn at(&self, path: &Path) -> Faults {
        let below = self.under.iter().filter(|(root, _)| path.starts_with(root));
        let closest = below.max_by_key(|(root, _)| root.as_os_str().len());
        closest.map_or(self.everywhere, |(_, faults)| *faults)
    }
}

/// Counts mutating operations and halts the machine during a chosen operation.
#[derive(Debug, Default)]
pub(super) struct Countdown {
    pub(super) operations: u64,
    left: Option<u64>,
    trigger: Option<Trigger>,
    pub(super) is_stopped: bool,
}

/// Starts a countdown when a matching path changes.
#[derive(Debug)]
struct Trigger {
    matches: fn(&Path) -> bool,
    operations: u64,
}

/// Whether an operation runs to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The operation completes normally.
    Complete,
    /// The machine halts during the operation. It may take partial or full effect, and its result
    /// is lost.
    Last,
}

impl Countdown {
    /// Halts the machine after this many more operations have completed.
    pub(super) fn stop_after(&mut self, operations: u64) {
        self.left = Some(operations);
    }

    /// Halts the machine this many operations after the next change to a matching path.
    pub(super) fn stop_after_change(&mut self, matches: fn(&Path) -> bool, operations: u64) {
        self.trigger = Some(Trigger { matches, operations });
    }

    pub(super) fn observe_change(&mut self, path: &Path) {
        if let Some(trigger) = self.trigger.take_if(|trigger| (trigger.matches)(path)) {
            self.stop_after(trigger.operations);
        }
    }

    /// Halts the machine immediately.
    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Restarts the machine.
    pub(super) fn restart(&mut self) {
        self.left = None;
        self.trigger = None;
        self.is_stopped = false;
    }

    pub(super) fn require_running(&self) -> io::Result<()> {
        if self.is_stopped { Err(stopped()) } else { Ok(()) }
    }

    pub(super) fn step(&mut self) -> io::Result<Step> {
        self.require_running()?;
        self.operations += 1;
        match &mut self.left {
            Some(0) => {
                self.is_stopped = true;
                Ok(Step::Last)
            }
            Some(left) => {
                *left -= 1;
                Ok(Step::Complete)
            }
            None => Ok(Step::Complete),
        }
    }
}

/// Returns the error that every operation gets while the machine is halted.
pub(super) fn stopped() -> io::Error {
    io::Error::other("the machine has stopped")
}

/// Fails a sync with the configured probability.
pub(super) fn fail_sync(random: &SeededRandom, faults: &Faults) -> io::Result<()> {
    match fail(random, faults.sync_error_one_in) {
        Err(_) if faults.sync_reports_full => Err(io::ErrorKind::StorageFull.into()),
        outcome => outcome,
    }
}

/// Fails with an I/O error with a probability of one in `one_in`.
pub(super) fn fail(random: &SeededRandom, one_in: u64) -> io::Result<()> {
    if happens(random, one_in) { Err(io::Error::from_raw_os_error(5)) } else { Ok(()) }
}

pub(super) fn happens(random: &SeededRandom, one_in: u64) -> bool {
    one_in > 0 && random.below(one_in) == 0
}
