//! Properties of the replicas' logs. A batch's header stands for the batch, because it holds the
//! offsets, the leader epoch and the checksum.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use ottla_replicas::{Partition, ReplicaStatus};
use ottla_wire::records::BatchHeader;

use crate::Violation;
use crate::invariants::{is_producer_reset, is_same_batch, require};

/// The log of one replica.
#[derive(Clone)]
pub(super) struct Log {
    pub name: String,
    pub start: i64,
    pub end: i64,
    is_compacted: bool,
    batches: Vec<BatchHeader>,
}

impl Log {
    pub fn read(node: i32, replica: &Partition, status: &ReplicaStatus) -> Result<Self> {
        let start = status.offsets.log_start;
        let mut batches = Vec::new();
        for batch in
            replica.with_log(|log| log.scan_batches(0, 0)).context("the log is closed")??
        {
            batch.check_crc()?;
            batches.push(*batch.view().header());
        }
        batches.retain(|batch| batch.next_offset() > start);
        Ok(Self {
            name: format!("{}-{} on node {node}", replica.topic(), replica.index()),
            start,
            end: status.offsets.log_end,
            is_compacted: status.is_compacted,
            batches,
        })
    }

    /// Checks that both logs have the same batches before `end`, as far as they have kept them.
    pub fn check_equal(&self, other: &Self, end: i64) -> Result<(), Violation> {
        let start = self.start.max(other.start);
        // A batch can straddle a range without offsets.
        if start >= end {
            return Ok(());
        }
        for (left, right) in [(self, other), (other, self)] {
            let shared = |batch: &&BatchHeader| batch.next_offset() > start;
            for batch in left.batches.iter().filter(shared).take_while(|it| it.base_offset < end) {
                let found = right.batches.iter().find(|found| {
                    found.base_offset < batch.next_offset()
                        && batch.base_offset < found.next_offset()
                });
                require!(
                    found.map_or(self.is_compacted, |it| is_same_batch(
                        it,
                        batch,
                        self.is_compacted
                    )),
                    "equal logs",
                    "{} has {batch:?}, but {} has {found:?}",
                    left.name,
                    right.name
                );
            }
        }
        Ok(())
    }

    /// Checks that the stop in this leader epoch has appended only markers, and that no transaction
    /// continues across it.
    pub fn check_stop(&self, stop_epoch: i32) -> Result<(), Violation> {
        let mut open = BTreeMap::new();
        for batch in &self.batches {
            require!(
                !is_producer_reset(batch),
                "stop appends only markers",
                "{} has {batch:?}",
                self.name
            );
            if batch.partition_leader_epoch >= stop_epoch && !batch.is_control() {
                require!(
                    open.is_empty(),
                    "stop aborts open transactions",
                    "{} has no markers for the producers and offsets {open:?}",
                    self.name
                );
                break;
            } else if batch.is_control() {
                open.remove(&batch.producer_id);
            } else if batch.is_transactional() && batch.count > 0 {
                open.entry(batch.producer_id).or_insert(batch.base_offset);
            }
        }
        Ok(())
    }

    /// Returns the IDs of the producers that have written before `offset`, but not since.
    pub fn producers_before(&self, offset: i64) -> BTreeSet<i64> {
        let mut ids = BTreeSet::new();
        for batch in self.batches.iter().filter(|batch| batch.has_producer_id()) {
            if batch.base_offset < offset {
                ids.insert(batch.producer_id);
            } else {
                ids.remove(&batch.producer_id);
            }
        }
        ids
    }

    /// Returns true if a producer ID has records both before `offset` and since.
    pub fn reuses_producer_id(&self, offset: i64) -> bool {
        let data = self.batches.iter().filter(|it| it.has_producer_id() && !it.is_control());
        let (before, after): (Vec<&BatchHeader>, Vec<_>) =
            data.partition(|batch| batch.base_offset < offset);
        after.iter().any(|new| before.iter().any(|old| old.producer_id == new.producer_id))
    }
}
