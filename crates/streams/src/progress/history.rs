//! The contents of the progress topic, and where they make a partition start. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::{TopicPartition, Uuid};

use super::entry::{Entry, FirstStart, LastCommit};
use crate::gaps::RecentGaps;

/// Where to read a source partition that has no committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The partition has never been read. Records that are missing after this offset are a gap.
    Unread(i64),
    /// The committed offset has expired or was deleted. Reading continues at the log start, but not
    /// before this offset, at which the application first started.
    Lost(i64),
    /// The application has read another topic of the same name.
    Replaced(LastCommit),
}

#[derive(Debug, Default)]
pub(crate) struct History {
    sources: BTreeMap<Arc<str>, FirstStart>,
    patterns: BTreeSet<String>,
    partitions: BTreeMap<TopicPartition, LastCommit>,
    pub gaps: RecentGaps,
}

impl History {
    pub fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Source(topic, start) => {
                self.sources.insert(topic, start);
            }
            Entry::Pattern(pattern) => {
                self.patterns.insert(pattern);
            }
            Entry::Partition(partition, commit) => {
                self.partitions.insert(partition, commit);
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

    /// Returns where to read a partition of the topic that has the ID `topic_id` now, or `None` if
    /// the application has not seen the topic's name before.
    pub fn start(&self, partition: &TopicPartition, topic_id: Uuid) -> Option<Start> {
        let source = self.sources.get(&partition.topic)?;
        // Older brokers report no IDs.
        let is_current = |id: Uuid| id == topic_id || id == Uuid::ZERO || topic_id == Uuid::ZERO;
        let first = source.offsets.get(usize::try_from(partition.partition).ok()?).copied();
        Some(match (self.partitions.get(partition), first) {
            (Some(commit), _) if !is_current(commit.topic_id) => Start::Replaced(commit.clone()),
            (Some(_), Some(first)) if is_current(source.topic_id) => Start::Lost(first),
            (Some(_), _) => Start::Lost(0),
            (None, Some(first)) if is_current(source.topic_id) => Start::Unread(first),
            (None, Some(_)) => {
                Start::Replaced(LastCommit { topic_id: source.topic_id, metadata: String::new() })
            }
            (None, None) => Start::Unread(0),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_start_skips_records() {
        let [old, new] = [1, 2].map(|byte| Uuid::from_bytes([byte; 16]));
        let commit = |topic_id, metadata: &str| LastCommit { topic_id, metadata: metadata.into() };
        let partition = |index| TopicPartition::new("in", index);
        let mut history = History::default();
        assert_eq!(history.start(&partition(0), old), None);
        let first = FirstStart { topic_id: old, offsets: vec![10, 11, 12] };
        history.apply(Entry::Source("in".into(), first));
        history.apply(Entry::Partition(partition(1), commit(old, "times")));
        history.apply(Entry::Partition(partition(2), commit(new, "")));
        let cases = [
            (0, old, Start::Unread(10)),
            (0, Uuid::ZERO, Start::Unread(10)),
            (1, old, Start::Lost(11)),
            (3, old, Start::Unread(0)),
            (0, new, Start::Replaced(commit(old, ""))),
            (1, new, Start::Replaced(commit(old, "times"))),
            (2, new, Start::Lost(0)),
            (3, new, Start::Unread(0)),
        ];
        for (index, topic_id, start) in cases {
            assert_eq!(history.start(&partition(index), topic_id), Some(start), "{index}");
        }
    }
}
