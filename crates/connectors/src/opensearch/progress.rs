//! Pure. Records of the current batch that are settled, and conflicts of versions that a repetition explains.
//!
//! The worker brings a whole batch again after a failure, less the partitions that the task has lost meanwhile. So records
//! are known by their places.

use std::collections::BTreeMap;

use ottla_connect_api::{ConnectError, RecordPlace, SinkPartition};

/// Progress of all partitions of a task.
#[derive(Debug, Default)]
pub struct Progress {
    partitions: BTreeMap<SinkPartition, Partition>,
}

#[derive(Debug, Default)]
struct Partition {
    /// False from the assignment until a whole batch is new to the server: records behind the committed offset may have
    /// been written before. One record says too little, as the server forgets the versions of deleted documents.
    has_caught_up: bool,
    /// True if records of the batch were written, and if some have met a conflict.
    has_written: bool,
    has_conflicts: bool,
    /// Offset behind the batches that are finished.
    end_offset: i64,
    /// Requests that each record of the batch was in, by offset.
    attempts: BTreeMap<i64, u32>,
    /// Records of the batch that need no more requests, by offset, with the reason of those that are refused.
    settled: BTreeMap<i64, Option<ConnectError>>,
}

impl Progress {
    /// Forgets the batch of a partition that was given or taken.
    pub fn reassigned(&mut self, key: &SinkPartition) {
        if let Some(partition) = self.partitions.get_mut(key) {
            *partition = Partition { end_offset: partition.end_offset, ..Partition::default() };
        }
    }

    /// Number of the batch's records that are settled.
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

    /// Settles a record that is not written. With an error it goes back to the worker.
    pub fn settle(&mut self, place: &RecordPlace, refusal: Option<ConnectError>) {
        self.partition(place).settled.insert(place.offset, refusal);
    }

    /// Notes a conflict. True if the server may have this very record from an earlier request or an earlier task. Offsets
    /// that go back while the task runs are rather those of a topic that was made anew.
    pub fn explain_conflict(&mut self, place: &RecordPlace) -> bool {
        let partition = self.partition(place);
        partition.has_conflicts = true;
        partition.attempts.get(&place.offset).is_some_and(|attempts| *attempts > 1)
            || (!partition.has_caught_up && place.offset >= partition.end_offset)
    }

    /// Ends a batch, and returns its refused records by their index.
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
            (partition.has_written, partition.has_conflicts) = (false, false);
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
    use crate::opensearch::tests::place;

    #[test]
    fn starts_and_second_attempts_explain_conflicts_and_new_topics_do_not() {
        let (mut progress, key) =
            (Progress::default(), SinkPartition { topic: "t".into(), partition: 0 });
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
