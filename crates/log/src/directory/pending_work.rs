//! The logs of a directory that wait for its background worker, which can thus skip all others.
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_wire::TopicPartition;
use parking_lot::Mutex;

use super::LogDirectory;

/// Work that a log can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PendingWork {
    /// [`crate::Log::try_resume`], because the disk is full.
    Resumption,
    /// [`crate::Log::remove_deleted_files`].
    FileRemoval,
}

/// The waiting logs for each kind of work.
pub(super) type WaitingLogs = Mutex<[BTreeSet<TopicPartition>; 2]>;

/// A log's place among the waiting logs, which it leaves when it is dropped.
#[derive(Debug)]
pub(crate) struct WorkRequests {
    waiting: Arc<WaitingLogs>,
    partition: TopicPartition,
    is_waiting: [bool; 2],
}

impl LogDirectory {
    /// Returns the open logs that wait for `work`.
    pub fn logs_waiting_for(&self, work: PendingWork) -> Vec<TopicPartition> {
        self.waiting_logs.lock()[work as usize].iter().cloned().collect()
    }

    pub(super) fn work_requests(&self, partition: &TopicPartition) -> WorkRequests {
        WorkRequests {
            waiting: Arc::clone(&self.waiting_logs),
            partition: partition.clone(),
            is_waiting: [false; 2],
        }
    }
}

impl WorkRequests {
    pub(crate) fn is_waiting(&self, work: PendingWork) -> bool {
        self.is_waiting[work as usize]
    }

    pub(crate) fn set(&mut self, work: PendingWork, is_waiting: bool) {
        if std::mem::replace(&mut self.is_waiting[work as usize], is_waiting) == is_waiting {
            return;
        }
        let mut waiting = self.waiting.lock();
        if is_waiting {
            waiting[work as usize].insert(self.partition.clone());
        } else {
            waiting[work as usize].remove(&self.partition);
        }
    }
}

impl Drop for WorkRequests {
    fn drop(&mut self) {
        self.set(PendingWork::Resumption, false);
        self.set(PendingWork::FileRemoval, false);
    }
}
