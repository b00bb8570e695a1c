//! The contents of the progress topic, and where they make a partition start. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::admin::TopicOffset;
use ottla_client::{TopicPartition, Uuid};

use super::entry::{Entry, FirstStart, LastCommit};
use crate::gaps::RecentGaps;

/// Where to read a partition that has no committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The partition has never been read. Records that are missing after this offset are a gap.
    Unread(i64),
    /// The committed offset has expired or was deleted. Reading continues at this copy of it.
    Lost(LastCommit),
    /// The application has read another topic of the same name.
    Replaced(LastCommit),
}

#[derive(Debug, Default)]
pub(crate) struct History {
    sources: BTreeMap<Arc<str>, FirstStart>,
    patterns: BTreeSet<String>,
    partitions: BTreeMap<TopicPartition, LastCommit>,
    pub gaps: RecentGaps,
    pub changelogs: BTreeMap<Arc<str>, Uuid>,
}

impl History {
    pub fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Source(topic, start) => {
                self.sources.entry(topic).or_insert(start);
            }
            Entry::Pattern(pattern) => {
                self.patterns.insert(pattern);
            }
            Entry::Partition(partition, commit) => {
                self.partitions.insert(partition, commit);
            }
            Entry::Changelog(topic, topic_id) => {
                self.changelogs.insert(topic, topic_id);
            }
            Entry::Gaps(_, gaps) => gaps.into_iter().for_each(|gap| self.gaps.add(gap)),
        }
    }

    pub fn has_source(&self, topic: &str) -> bool {
        self.sources.contains_key(topic)
    }

    pub fn has_pattern(&self, pattern: &str) -> bool {
        self.patterns.contains(pattern)
    }

    /// Returns where to read a partition of the topic that has the ID `topic_id` now. Returns `None`
    /// for an unknown source topic, and for a repartition topic that has not been read.
    pub fn start(&self, partition: &TopicPartition, topic_id: Uuid) -> Option<Start> {
        if let Some(commit) = self.last_commit(partition, topic_id) {
            return Some(Start::Lost(commit.clone()));
        }
        let source = self.sources.get(&partition.topic)?;
        // Older brokers report no IDs.
        let is_current = |id: Uuid| id == topic_id || id == Uuid::ZERO || topic_id == Uuid::ZERO;
        let first = source.offsets.get(usize::try_from(partition.partition).ok()?).copied();
        Some(match (self.partitions.get(partition), first) {
            (Some(commit), _) if !is_current(commit.topic_id) => Start::Replaced(commit.clone()),
            // Without IDs, the stored offset could skip the records of a recreated topic.
            (Some(commit), first) => {
                let first = first.filter(|_| is_current(source.topic_id));
                Start::Lost(LastCommit { offset: first.unwrap_or(0), ..commit.clone() })
            }
            (None, Some(first)) if is_current(source.topic_id) => Start::Unread(first),
            (None, Some(offset)) => {
                let metadata = String::new();
                Start::Replaced(LastCommit { topic_id: source.topic_id, offset, metadata })
            }
            (None, None) => Start::Unread(0),
        })
    }

    /// Returns the start of a partition if the application has read an earlier topic of that name.
    pub fn replaced(&self, partition: &TopicPartition, topic_id: Uuid) -> Option<Start> {
        let commit = self.partitions.get(partition)?;
        let are_known = commit.topic_id != Uuid::ZERO && topic_id != Uuid::ZERO;
        (are_known && commit.topic_id != topic_id).then(|| Start::Replaced(commit.clone()))
    }

    /// Restores the metadata of a task's offsets, which tools remove when they move them. If any
    /// offset has moved back, the task is meant to process old records, and its times start over.
    pub fn restore_metadata(&self, committed: &mut [TopicOffset]) {
        let last = |one: &TopicOffset| self.last_commit(&one.partition, one.topic_id);
        let has_moved_back = |one: &TopicOffset| {
            one.offset.metadata.is_empty()
                && last(one).is_some_and(|last| one.offset.offset < last.offset)
        };
        if committed.iter().any(has_moved_back) {
            return;
        }
        for one in committed.iter_mut().filter(|one| one.offset.metadata.is_empty()) {
            let last = self.partitions.get(&one.partition);
            one.offset.metadata = last.map(|last| last.metadata.clone()).unwrap_or_default();
        }
    }

    /// Returns the last commit in a partition, if it is known to belong to the topic with this ID.
    fn last_commit(&self, partition: &TopicPartition, topic_id: Uuid) -> Option<&LastCommit> {
        let commit = self.partitions.get(partition)?;
        (commit.topic_id == topic_id && topic_id != Uuid::ZERO).then_some(commit)
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::OffsetAndMetadata;

    use super::*;

    const OLD: Uuid = Uuid::from_bytes([1; 16]);
    const NEW: Uuid = Uuid::from_bytes([2; 16]);

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new("in", index)
    }

    fn commit(topic_id: Uuid, offset: i64, metadata: &str) -> LastCommit {
        LastCommit { topic_id, offset, metadata: metadata.into() }
    }

    #[test]
    fn only_the_first_start_skips_records() {
        let mut history = History::default();
        assert_eq!(history.start(&partition(0), OLD), None);
        let first = FirstStart { topic_id: OLD, offsets: vec![10, 11, 12] };
        history.apply(Entry::Source("in".into(), first));
        history.apply(Entry::Partition(partition(1), commit(OLD, 20, "times")));
        history.apply(Entry::Partition(partition(2), commit(NEW, 5, "")));
        let cases = [
            (0, OLD, Start::Unread(10)),
            (0, Uuid::ZERO, Start::Unread(10)),
            (1, OLD, Start::Lost(commit(OLD, 20, "times"))),
            (1, Uuid::ZERO, Start::Lost(commit(OLD, 11, "times"))),
            (3, OLD, Start::Unread(0)),
            (0, NEW, Start::Replaced(commit(OLD, 10, ""))),
            (1, NEW, Start::Replaced(commit(OLD, 20, "times"))),
            (2, NEW, Start::Lost(commit(NEW, 5, ""))),
            (3, NEW, Start::Unread(0)),
        ];
        for (index, topic_id, start) in cases {
            assert_eq!(history.start(&partition(index), topic_id), Some(start), "{index}");
        }
    }

    #[test]
    fn first_of_two_concurrent_starts_counts_and_survives_compaction() {
        let entries = [10, 11].map(|offset| {
            Entry::Source("in".into(), FirstStart { topic_id: OLD, offsets: vec![offset] })
        });
        assert_ne!(entries[0].encode().0, entries[1].encode().0);
        let mut history = History::default();
        entries.into_iter().for_each(|entry| history.apply(entry));
        assert_eq!(history.start(&partition(0), OLD), Some(Start::Unread(10)));
    }

    #[test]
    fn moved_offsets_keep_their_times_unless_one_has_moved_back() {
        let mut history = History::default();
        history.apply(Entry::Partition(partition(0), commit(OLD, 5, "a")));
        history.apply(Entry::Partition(partition(1), commit(OLD, 0, "b")));
        for (offset, expected) in [(6, ["a", "b"]), (5, ["a", "b"]), (4, ["", ""])] {
            let mut committed = [(0, offset), (1, 0)].map(|(index, offset)| TopicOffset {
                partition: partition(index),
                topic_id: OLD,
                offset: OffsetAndMetadata { offset, ..OffsetAndMetadata::default() },
            });
            history.restore_metadata(&mut committed);
            assert_eq!(committed.map(|one| one.offset.metadata), expected, "{offset}");
        }
    }
}
