//! Pure. Tracks which records in the current batch are settled, and which version conflicts are
//! explained by redelivery.
//!
//! After a failure, the worker redelivers the whole batch except for partitions that were revoked
//! in the meantime. Records are therefore identified by position rather than by index.

use std::collections::BTreeMap;

use ottla_connect_api::{ConnectError, RecordPlace, SinkPartition};

/// Progress of all partitions of a task.
#[derive(Debug, Default)]
pub struct Progress {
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

impl Progress {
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

    pub fn is_settled(&mut self, place: &RecordPlace) -> bool {
        self.partition(place).settled.contains_key(&place.offset)
    }

    /// Counts a request that may write the record.
    pub fn sending(&mut self, place: &RecordPlace) {
        let attempts = self.partition(place).attempts.entry(place.offset).or_default();
        *attempts = attempts.saturating_add(1);
    }

    /// Settles a record that was new to the server.
    pub fn written(&mut self, place: &RecordPlace) {
        self.partition(place).has_written = true;
        self.settle(place, None);
    }

    /// Marks a record as settled. If there is an error, it is reported to the worker.
    pub fn settle(&mut self, place: &RecordPlace, refusal: Option<ConnectError>) {
        self.partition(place).settled.insert(place.offset, refusal);
    }

    /// Records a version conflict. Returns whether an earlier request or task may already have
    /// written this same record. Offsets that go backward while the task runs indicate a recreated
    /// topic instead.
    pub fn explain_conflict(&mut self, place: &RecordPlace) -> bool {
        let partition = self.partition(place);
        partition.has_conflicts = true;
        partition.attempts.get(&place.offset).is_some_and(|attempts| *attempts > 1)
            || (!partition.has_caught_up && place.offset >= partition.end_offset)
    }

    /// Finishes a batch and returns its rejected records by index.
    pub fn finish(&mut self, places: &[RecordPlace]) -> Vec<(usize, ConnectError)> {
        let mut refused = Vec::new();
        for (index, place) in places.iter().enumerate() {
            let partition = self.partition(place);
            partition.has_caught_up |= place.offset < partition.end_offset;
            partition.end_offset = place.offset + 1;
            partition.attempts.remove(&place.offset);
            let refusal = partition.settled.remove(&place.offset).flatten();
            refused.extend(refusal.map(|error| (index, error)));
        }
        for partition in self.partitions.values_mut() {
            partition.has_caught_up |= partition.has_written && !partition.has_conflicts;
            partition.has_written = false;
            partition.has_conflicts = false;
        }
        refused
    }

    fn partition(&mut self, place: &RecordPlace) -> &mut Partition {
        let key = SinkPartition { topic: place.topic.clone(), partition: place.partition };
        self.partitions.entry(key).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::place;

    #[test]
    fn starts_and_second_attempts_explain_conflicts_and_new_topics_do_not() {
        let mut progress = Progress::default();
        let key = SinkPartition { topic: "t".into(), partition: 0 };
        progress.written(&place(3));
        assert!(progress.explain_conflict(&place(4)));
        progress.finish(&[3, 4].map(place));
        assert!(progress.explain_conflict(&place(5)));
        progress.finish(&[place(5)]);
        progress.written(&place(6));
        progress.finish(&[place(6)]);
        progress.sending(&place(7));
        assert!(!progress.explain_conflict(&place(7)));
        progress.sending(&place(7));
        assert!(progress.explain_conflict(&place(7)));
        progress.finish(&[place(7)]);
        progress.reassigned(&key);
        assert!(progress.explain_conflict(&place(8)) && !progress.explain_conflict(&place(0)));
        progress.finish(&[place(0)]);
        assert!(!progress.explain_conflict(&place(1)));
        assert_eq!(progress.settled_count(), 0);
    }
}
