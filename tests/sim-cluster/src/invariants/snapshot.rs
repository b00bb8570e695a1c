//! A copy of a replica's state and batch headers. Each update reads only the appended bytes, unless
//! the log was truncated, compacted or replaced.

use ottla_ids::NodeId;
use ottla_replicas::{Partition, ReplicaStatus};
use ottla_wire::records::BatchHeader;

#[derive(Clone, Debug)]
pub(super) struct ReplicaSnapshot {
    pub status: ReplicaStatus,
    /// The status in the previous snapshot of the same replica and process.
    pub previous: Option<ReplicaStatus>,
    pub isr: Vec<NodeId>,
    /// The local log. It may start with batches that have since been deleted.
    pub batches: Vec<BatchHeader>,
    /// The number of batches that were compared with the batches written in the same epoch.
    pub checked_written: usize,
    /// The offset below which the batches were compared with the committed batches.
    pub checked_end: i64,
    /// The segment and position after the last batch.
    end_position: (i64, u64),
}

impl ReplicaSnapshot {
    pub fn new(status: ReplicaStatus) -> Self {
        Self {
            status,
            previous: None,
            isr: Vec::new(),
            batches: Vec::new(),
            checked_written: 0,
            checked_end: 0,
            end_position: (0, 0),
        }
    }

    /// Takes the snapshot that follows `last`. Returns `None` if the disk cannot be read.
    pub fn take(replica: &Partition, status: ReplicaStatus, last: Option<Self>) -> Option<Self> {
        let last = last.filter(|last| last.status.generation == status.generation);
        let previous = last.as_ref().map(|last| last.status);
        let is_prefix = |last: &Self| {
            last.status.moves == status.moves && last.status.rewrites == status.rewrites
        };
        let mut snapshot = last.filter(is_prefix).unwrap_or_else(|| Self::new(status));

        let (base_offset, position) = snapshot.end_position;
        let (appended, end_position) = replica
            .with_log(|log| (log.scan_batches(base_offset, position), log.end_position()))?;
        snapshot.batches.extend(appended.ok()?.iter().map(|batch| *batch.view().header()));
        Some(Self { status, previous, isr: replica.isr(), end_position, ..snapshot })
    }
}
