//! Tracks owned partitions by topic ID and compares them with a target assignment. Performs no I/O.
//!
//! A topic that is deleted and recreated gets a new ID, so its partitions are revoked and added
//! again even though their names are unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client_core::TopicPartition;
use ottla_wire::Uuid;

use super::member::Partitions;

/// Owned partitions, with the topic names they had when assigned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnedPartitions(BTreeMap<Uuid, (Arc<str>, BTreeSet<i32>)>);

/// The changes needed to reach a target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reconciliation {
    /// The owned partitions after the reconciliation.
    pub(crate) owned: OwnedPartitions,
    /// Partitions to stop reading.
    pub(crate) revoked: Vec<TopicPartition>,
    /// Partitions to start reading.
    pub(crate) added: Vec<TopicPartition>,
    /// Topics whose names are not in the metadata yet; their partitions are added later.
    pub(crate) unresolved: Vec<Uuid>,
}

impl OwnedPartitions {
    /// Returns the partitions by topic ID, for use in heartbeats.
    pub(crate) fn partitions(&self) -> Partitions {
        self.0.iter().map(|(id, (_, partitions))| (*id, partitions.clone())).collect()
    }

    /// Computes the changes needed to reach `target`, deferring topics whose names are unknown.
    pub(crate) fn reconcile_with(
        &self,
        target: &Partitions,
        name_of: impl Fn(&Uuid) -> Option<Arc<str>>,
    ) -> Reconciliation {
        let mut change = Reconciliation::default();
        for (id, partitions) in target.iter().filter(|(_, partitions)| !partitions.is_empty()) {
            let known = self.0.get(id).map(|(name, _)| Arc::clone(name));
            match known.or_else(|| name_of(id)) {
                Some(name) => {
                    change.owned.0.insert(*id, (name, partitions.clone()));
                }
                None => change.unresolved.push(*id),
            }
        }
        change.revoked = self.difference(&change.owned);
        change.added = change.owned.difference(self);
        change
    }

    /// Returns the partitions that are not in `other`, sorted by name.
    fn difference(&self, other: &Self) -> Vec<TopicPartition> {
        let mut missing = Vec::new();
        for (id, (name, partitions)) in &self.0 {
            let has = |partition: &i32| {
                other.0.get(id).is_some_and(|(_, indexes)| indexes.contains(partition))
            };
            let partitions = partitions.iter().filter(|partition| !has(partition));
            missing.extend(partitions.map(|one| TopicPartition::new(Arc::clone(name), *one)));
        }
        missing.sort();
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(topic: u8) -> Uuid {
        Uuid::from_bytes([topic; 16])
    }

    fn target(topics: &[(u8, &[i32])]) -> Partitions {
        let entry = |(topic, partitions): &(u8, &[i32])| {
            (id(*topic), partitions.iter().copied().collect::<BTreeSet<i32>>())
        };
        topics.iter().map(entry).collect()
    }

    fn describe(change: &Reconciliation) -> String {
        let list = |keys: &[TopicPartition]| {
            keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        let unresolved = change.unresolved.len();
        format!("-[{}] +[{}] ?{unresolved}", list(&change.revoked), list(&change.added))
    }

    /// Topic 1 is `a`, topic 2 is `b`, and topic 3 is a recreated `a`. All others are unknown.
    fn name_of(topic: &Uuid) -> Option<Arc<str>> {
        let names = [(1, "a"), (2, "b"), (3, "a")];
        names.iter().find(|(known, _)| id(*known) == *topic).map(|(_, name)| Arc::from(*name))
    }

    #[test]
    fn reconciliation_lists_revoked_and_added_partitions() {
        let mut owned = OwnedPartitions::default();
        // target, expected changes
        let cases: [(&[(u8, &[i32])], &str); 7] = [
            (&[(1, &[0, 1])], "-[] +[a-0 a-1] ?0"),
            (&[(1, &[0, 1])], "-[] +[] ?0"),
            (&[(1, &[1, 2]), (2, &[0])], "-[a-0] +[a-2 b-0] ?0"),
            (&[(1, &[1, 2]), (9, &[0])], "-[b-0] +[] ?1"),
            (&[(3, &[1])], "-[a-1 a-2] +[a-1] ?0"),
            (&[(3, &[])], "-[a-1] +[] ?0"),
            (&[], "-[] +[] ?0"),
        ];
        for (requested, expected) in cases {
            let change = owned.reconcile_with(&target(requested), name_of);
            assert_eq!(describe(&change), expected, "{requested:?}");
            owned = change.owned;
        }
    }

    #[test]
    fn owned_topics_keep_their_name_without_metadata() {
        let owned = OwnedPartitions::default().reconcile_with(&target(&[(1, &[0])]), name_of).owned;
        let change = owned.reconcile_with(&target(&[(1, &[0, 1])]), |_| None);
        assert_eq!(describe(&change), "-[] +[a-1] ?0");
        assert_eq!(change.owned.partitions(), target(&[(1, &[0, 1])]));
    }
}
