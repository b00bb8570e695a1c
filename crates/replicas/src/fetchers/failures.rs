//! Reports a fetcher's failing partitions to the job monitor.

use std::collections::BTreeMap;
use std::fmt::Display;

use ottla_ids::NodeId;
use ottla_supervision::Job;
use ottla_wire::{TopicIdPartition, TopicPartition};

use crate::partition::Partition;

/// A fetcher's failing partitions. Successful fetches do not take the monitor's lock.
pub(super) struct Failures {
    job: Job,
    failing: BTreeMap<TopicIdPartition, TopicPartition>,
}

impl Failures {
    pub(super) fn new(job: Job) -> Self {
        Self { job, failing: BTreeMap::new() }
    }

    pub(super) fn on_failure(
        &mut self,
        partition: &Partition,
        leader: NodeId,
        error: &dyn Display,
    ) {
        let id = partition.key();
        let name = self.failing.entry(id).or_insert_with(|| partition.name());
        self.job.failed(name, format_args!("fetch from broker {leader}: {error}"));
    }

    /// Clears the failures of the partitions for which `is_resolved` returns true.
    pub(super) fn clear_where(&mut self, is_resolved: impl Fn(&TopicIdPartition) -> bool) {
        for (_, name) in self.failing.extract_if(.., |id, _| is_resolved(id)) {
            self.job.succeeded(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_supervision::JobKind;

    use super::*;
    use crate::fixture::Fixture;
    use crate::jobs::FETCH;

    #[tokio::test]
    async fn partitions_are_listed_until_they_are_withdrawn() {
        let mut fixture = Fixture::new();
        fixture.create("t", 2, &[]);
        let monitor = fixture.partitions().jobs();
        let mut failures = Failures::new(monitor.job(&FETCH));
        for index in [0, 1] {
            failures.on_failure(&fixture.partition("t", index), NodeId(2), &"CORRUPT_MESSAGE");
        }
        fixture.clock.advance(JobKind::GRACE);
        failures.clear_where(|id| id.partition == 0);
        let failing = monitor.failing();
        assert_eq!(failing[0].subjects, ["t-1"]);
        assert_eq!(failing[0].last_error, "fetch from broker 2: CORRUPT_MESSAGE");
    }
}
