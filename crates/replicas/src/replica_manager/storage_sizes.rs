//! The sizes of tiered and diskless logs. They come from what the leader's background tasks have
//! measured, so reporting them sends no request to object storage.

use ottla_metadata::replica_storage::ReplicaStorage;

use crate::{Partition, ReplicaManager};

/// The size of a log's remote segments or of its snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredSize {
    pub bytes: u64,
    /// The offset after the last stored record.
    pub end: i64,
}

impl ReplicaManager {
    /// Describes how a replica uses object storage, or returns `None` if it is neither tiered nor
    /// diskless, or if its lock is stuck.
    #[must_use]
    pub fn replica_storage(&self, partition: &Partition) -> Option<ReplicaStorage> {
        if partition.is_lock_stuck() {
            return None;
        }
        let is_tiered = partition.with_log(|log| log.tiering().is_some())?;
        let is_diskless = partition.is_configured_diskless();
        if !is_tiered && !is_diskless {
            return None;
        }
        let mut storage = ReplicaStorage { is_tiered, is_diskless, ..ReplicaStorage::default() };
        // The log of a leader that is still recovering is incomplete.
        if !partition.usage()?.is_leader || partition.is_serving_blocked() {
            return Some(storage);
        }
        let segments = if is_tiered {
            self.cluster.remote.load_full().and_then(|remote| remote.segments_size(partition))
        } else {
            Some(StoredSize::default())
        };
        if let Some(segments) = segments {
            let with_segments = |bytes: u64| i64::try_from(segments.bytes + bytes).ok();
            storage.total_bytes = bytes_from(partition, segments.end).and_then(with_segments);
            storage.object_bytes =
                self.snapshot_and_journal_bytes(partition).and_then(with_segments);
        }
        Some(storage)
    }

    fn snapshot_and_journal_bytes(&self, partition: &Partition) -> Option<u64> {
        if !partition.storage_task_spec().is_some_and(|spec| spec.snapshots_enabled) {
            return Some(0);
        }
        let snapshot = self.cluster.log_store.load_full()?.snapshot_size(partition)?;
        let Some(journaled_end) = partition.journaled_end_offset() else {
            return Some(snapshot.bytes);
        };
        let journaled = partition.with_log(|log| {
            let after_snapshot = log.bytes_from(snapshot.end).ok()?;
            Some(after_snapshot.saturating_sub(log.bytes_from(journaled_end).ok()?))
        })??;
        Some(snapshot.bytes + journaled)
    }
}

fn bytes_from(partition: &Partition, offset: i64) -> Option<u64> {
    partition.with_log(|log| log.bytes_from(offset).ok())?
}
