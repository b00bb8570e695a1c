//! Reassignment progress in bytes. Performs no I/O.

use std::collections::BTreeSet;
use std::iter::Sum;

use ottla_client::TopicPartition;

use super::{BrokerState, Partition, Placement};

/// Progress of unfinished reassignments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub copied_bytes: i64,
    /// Grows while the partitions are written to.
    pub total_bytes: i64,
}

impl Progress {
    /// Returns the percentage copied, capped at 99 because only the controller decides when a
    /// reassignment is complete.
    #[must_use]
    pub fn percent(self) -> i64 {
        (self.copied_bytes.saturating_mul(100) / self.total_bytes.max(1)).min(99)
    }
}

impl Sum for Progress {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |sum, part| Self {
            copied_bytes: sum.copied_bytes + part.copied_bytes,
            total_bytes: sum.total_bytes + part.total_bytes,
        })
    }
}

impl Placement {
    /// Returns the progress of a partition's reassignment across all replicas being added.
    #[must_use]
    pub fn progress(&self, key: &TopicPartition, partition: &Partition) -> Progress {
        let total_bytes = self.size(key).unwrap_or_default();
        let replica_progress = |id: &i32| {
            let copied_bytes = if partition.in_sync.contains(id) {
                total_bytes
            } else {
                self.size_on(*id, key).unwrap_or_default().min(total_bytes)
            };
            Progress { copied_bytes, total_bytes }
        };
        partition.adding.iter().map(replica_progress).sum()
    }

    /// Returns any destination brokers that are down and therefore stalling these partitions'
    /// reassignments.
    pub fn unavailable_destinations<'p>(
        &self,
        partitions: impl IntoIterator<Item = &'p Partition>,
    ) -> BTreeSet<i32> {
        let is_down =
            |id: &i32| self.brokers.get(id).is_none_or(|broker| broker.state != BrokerState::Live);
        let destinations = partitions.into_iter().flat_map(|partition| &partition.adding);
        destinations.copied().filter(is_down).collect()
    }
}
