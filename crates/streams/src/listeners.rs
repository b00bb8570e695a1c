//! Listeners for the progress of state restoration and standby updates, and for gaps in the input.

use std::sync::Arc;

use ottla_client::TopicPartition;
use parking_lot::RwLock;

use crate::gaps::InputGap;

/// Receives restoration progress for the stores of active tasks, like Kafka's interface of the same
/// name.
///
/// The methods are called on the stream threads and block them.
pub trait StateRestoreListener: Send + Sync {
    /// Called when restoration of a store starts, with the range of changelog offsets to restore.
    fn on_restore_start(&self, _changelog: &TopicPartition, _store: &str, _start: i64, _end: i64) {}

    /// Called after a batch of records is restored. `next` is the offset of the next record.
    fn on_batch_restored(
        &self,
        _changelog: &TopicPartition,
        _store: &str,
        _next: i64,
        _records: u64,
    ) {
    }

    /// Called when a store is fully restored.
    fn on_restore_end(&self, _changelog: &TopicPartition, _store: &str, _records: u64) {}

    /// Called when restoration stops early because the task has migrated.
    fn on_restore_suspended(&self, _changelog: &TopicPartition, _store: &str, _records: u64) {}
}

/// Receives update progress for standby tasks' stores, like Kafka's interface of the same name.
///
/// The methods are called on the stream threads and block them.
pub trait StandbyUpdateListener: Send + Sync {
    /// Called when a store starts following its changelog, with the starting offset.
    fn on_update_start(&self, _changelog: &TopicPartition, _store: &str, _start: i64) {}

    /// Called after a batch of records is loaded. `next` is the offset of the next record.
    fn on_batch_loaded(
        &self,
        _changelog: &TopicPartition,
        _store: &str,
        _next: i64,
        _records: u64,
    ) {
    }

    /// Called when a store stops following its changelog.
    fn on_update_suspended(
        &self,
        _changelog: &TopicPartition,
        _store: &str,
        _reason: SuspendReason,
    ) {
    }
}

/// The reason why a standby task stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SuspendReason {
    /// The task has moved to another instance.
    Migrated,
    /// The task was promoted to active on this instance.
    Promoted,
}

type GapListener = dyn Fn(&InputGap) + Send + Sync;

/// An instance's listeners.
#[derive(Default)]
pub(crate) struct Listeners {
    pub restore: RwLock<Option<Arc<dyn StateRestoreListener>>>,
    pub standby: RwLock<Option<Arc<dyn StandbyUpdateListener>>>,
    pub gap: RwLock<Option<Box<GapListener>>>,
}

impl Listeners {
    pub fn gap(&self, gap: &InputGap) {
        if let Some(listener) = &*self.gap.read() {
            listener(gap);
        }
    }

    pub fn restore(&self, notify: impl FnOnce(&dyn StateRestoreListener)) {
        let listener = self.restore.read().clone();
        if let Some(listener) = listener {
            notify(&*listener);
        }
    }

    pub fn standby(&self, notify: impl FnOnce(&dyn StandbyUpdateListener)) {
        let listener = self.standby.read().clone();
        if let Some(listener) = listener {
            notify(&*listener);
        }
    }
}
