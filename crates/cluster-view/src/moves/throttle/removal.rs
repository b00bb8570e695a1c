//! Determines which settings to remove when a throttle ends, and which are still needed. Performs
//! no I/O.

use std::collections::BTreeSet;

use ottla_client::TopicPartition;
use ottla_client::admin::{AlterConfigOp, ConfigAlteration, ConfigResourceKind};

use super::alteration;

/// One of a topic's throttled replica lists.
pub(super) struct ThrottledReplicas {
    pub(super) topic: String,
    pub(super) key: String,
    /// Comma-separated `partition:broker` pairs, or `*` for all replicas.
    pub(super) value: String,
}

/// Changes to throttled replica lists.
#[derive(Debug, Default)]
pub(super) struct Removal {
    /// One alteration per changed topic.
    pub(super) topics: Vec<ConfigAlteration>,
    /// Brokers that appear in the remaining lists.
    remaining_brokers: BTreeSet<i32>,
    /// Whether a topic throttles all its replicas. Reassignments never set this wildcard.
    has_wildcard: bool,
}

impl Removal {
    /// Removes the partitions that match `should_remove` from `lists`, which must be grouped by topic.
    pub(super) fn new(
        lists: &[ThrottledReplicas],
        should_remove: impl Fn(&TopicPartition) -> bool,
    ) -> Self {
        let mut removal = Self::default();
        for ThrottledReplicas { topic, key, value } in lists {
            let entries: Vec<&str> = value.split(',').map(str::trim).collect();
            let is_removed = |entry: &str| {
                replica(entry).is_some_and(|(index, _)| {
                    should_remove(&TopicPartition::new(topic.as_str(), index))
                })
            };
            let kept: Vec<&str> =
                entries.iter().copied().filter(|entry| !is_removed(entry)).collect();
            removal.has_wildcard |= kept.contains(&"*");
            removal
                .remaining_brokers
                .extend(kept.iter().filter_map(|entry| Some(replica(entry)?.1)));
            let change = match kept.len() {
                left if left == entries.len() => continue,
                0 => AlterConfigOp::Delete,
                _ => AlterConfigOp::Set(kept.join(",")),
            };
            match removal.topics.last_mut().filter(|last| last.resource.name == *topic) {
                Some(last) => last.changes.push((key.clone(), change)),
                None => removal.topics.push(alteration(
                    ConfigResourceKind::Topic,
                    topic,
                    &[key.as_str()],
                    &change,
                )),
            }
        }
        removal
    }

    /// Returns whether a broker's rate still applies to a replica after the removal.
    pub(super) fn needs_rate(&self, broker: i32) -> bool {
        self.has_wildcard || self.remaining_brokers.contains(&broker)
    }
}

/// Parses a list entry into partition and broker.
fn replica(entry: &str) -> Option<(i32, i32)> {
    let (partition, broker) = entry.split_once(':')?;
    partition.parse().ok().zip(broker.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(topic: &str, key: &str, value: &str) -> ThrottledReplicas {
        ThrottledReplicas { topic: topic.to_owned(), key: key.to_owned(), value: value.to_owned() }
    }

    #[test]
    fn other_partitions_keep_their_entries_and_their_brokers_their_rates() {
        let lists = [list("t", "a", "0:1,1:2"), list("t", "b", "0:3"), list("u", "a", "0:4")];
        let removal = Removal::new(&lists, |key| *key == TopicPartition::new("t", 0));
        let [topic] = &removal.topics[..] else { panic!("{removal:?}") };
        let changes: Vec<_> = topic.changes.iter().map(|(_, change)| change.clone()).collect();
        assert_eq!(changes, [AlterConfigOp::Set("1:2".to_owned()), AlterConfigOp::Delete]);
        assert_eq!([1, 2, 3, 4].map(|id| removal.needs_rate(id)), [false, true, false, true]);
    }

    #[test]
    fn a_topic_that_throttles_all_replicas_keeps_its_list_and_all_rates() {
        let removal = Removal::new(&[list("t", "a", "0:1"), list("u", "a", "*")], |_| true);
        assert!(removal.topics.len() == 1 && removal.needs_rate(1));
    }
}
