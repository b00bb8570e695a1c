//! Tracks which records in the current batch are settled, and which version conflicts are explained
//! by redelivery. Performs no I/O.
//!
//! After a failure, the worker redelivers the whole batch except for partitions that were revoked
//! in the meantime. Records are therefore identified by position rather than by index.

use std::collections::BTreeMap;

use ottla_connect_api::{ConnectError, RecordPosition, SinkPartition};

/// A task's progress on all its partitions.
#[derive(Debug, Default)]
pub struct TaskProgress {
    partitions: BTreeMap<SinkPartition, Partition>,
}

#[derive(Debug, Default)]
struct Partition {
    /// False from assignment until an entire batch is new to the server, because records after the
    /// committed offset may have been written before. A single record is not enough evidence, since
    /// the server forgets the versions of deleted documents.
    has_caught_up: bool,
    /// Whether any record in the batch was written, and whether any had a version conflict.
    has_written: bool,
    has_conflicts: bool,
    /// The offset after the last completed batch.
    end_offset: i64,
    /// The number of times each record in the batch has been sent, by offset.
    attempts: BTreeMap<i64, u32>,
    /// The records in the batch that need no further requests, by offset, with the error for each
    /// rejected record.
    settled: BTreeMap<i64, Option<ConnectError>>,
}

impl TaskProgress {
    /// Discards the batch state of a partition that was assigned or revoked.
    pub fn reassigned(&mut self, key: &SinkPartition) {
        if let Some(partition) = self.partitions.get_mut(key) {
            *partition = Partition { end_offset: partition.end_offset, ..Partition::default() };
        }
    }

    /// Returns the number of settled records in the batch.
    pub fn settled_count(&self) -> usize {
        self.partitions.values().map(|partition| partition.settled.len()).sum()
    }

    pub fn is_settled(&mut self, position: &RecordPosition) -> bool {
        self.partition(position).settled.contains_key(&position.offset)
    }

    /// Counts a request that may write the record.
    pub fn sending(&mut self, position: &RecordPosition) {
        let attempts = self.partition(position).attempts.entry(position.offset).or_default();
        *attempts = attempts.saturating_add(1);
    }

    /// Settles a record that was new to the server.
    pub fn written(&mut self, position: &RecordPosition) {
        self.partition(position).has_written = true;
        self.settle(position, None);
    }

    /// Marks a record as settled. If there is an error, it is reported to the worker.
    pub fn settle(&mut self, position: &RecordPosition, error: Option<ConnectError>) {
        self.partition(position).settled.insert(position.offset, error);
    }

    /// Records a version conflict. Returns whether an earlier request or task may already have
    /// written this same record. Offsets that go backward while the task runs indicate a recreated
    /// topic instead.
    pub fn explain_conflict(&mut self, position: &RecordPosition) -> bool {
        let partition = self.partition(position);
        partition.has_conflicts = true;
        partition.attempts.get(&position.offset).is_some_and(|attempts| *attempts > 1)
            || (!partition.has_caught_up && position.offset >= partition.end_offset)
    }

    /// Finishes a batch and returns its rejected records by index.
    pub fn finish(&mut self, positions: &[RecordPosition]) -> Vec<(usize, ConnectError)> {
        let mut rejected = Vec::new();
        for (index, position) in positions.iter().enumerate() {
            let partition = self.partition(position);
            partition.has_caught_up |= position.offset < partition.end_offset;
            partition.end_offset = position.offset + 1;
            partition.attempts.remove(&position.offset);
            let rejection = partition.settled.remove(&position.offset).flatten();
            rejected.extend(rejection.map(|error| (index, error)));
        }
        for partition in self.partitions.values_mut() {
            partition.has_caught_up |= partition.has_written && !partition.has_conflicts;
            partition.has_written = false;
            partition.has_conflicts = false;
        }
        rejected
    }

    fn partition(&mut self, position: &RecordPosition) -> &mut Partition {
        let key = SinkPartition { topic: position.topic.clone(), partition: position.partition };
        self.partitions.entry(key).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::position;

    #[test]
    fn restarts_and_retries_explain_conflicts_but_recreated_topics_do_not() {
        let mut progress = TaskProgress::default();
        let key = SinkPartition { topic: "t".into(), partition: 0 };
        progress.written(&position(3));
        assert!(progress.explain_conflict(&position(4)));
        progress.finish(&[3, 4].map(position));
        assert!(progress.explain_conflict(&position(5)));
        progress.finish(&[position(5)]);
        progress.written(&position(6));
        progress.finish(&[position(6)]);
        progress.sending(&position(7));
        assert!(!progress.explain_conflict(&position(7)));
        progress.sending(&position(7));
        assert!(progress.explain_conflict(&position(7)));
        progress.finish(&[position(7)]);
        progress.reassigned(&key);
        assert!(
            progress.explain_conflict(&position(8)) && !progress.explain_conflict(&position(0))
        );
        progress.finish(&[position(0)]);
        assert!(!progress.explain_conflict(&position(1)));
        assert_eq!(progress.settled_count(), 0);
    }
}
