//! The topics that the group leader assigns, with their replica racks (KIP-881).

use std::collections::{BTreeMap, BTreeSet};

use ottla_client_core::cluster::{MetadataImage, PartitionMetadata};

use super::Member;

/// The racks that host a partition's replicas.
pub(super) type Racks = BTreeSet<String>;

/// The topics to assign, with each partition's racks by partition index.
pub(super) type Topics = BTreeMap<String, Vec<Racks>>;

/// Returns whether rack matching can improve locality. It can if some member's rack has replicas
/// and the partitions are not all replicated to the same racks.
pub(super) fn needs_rack_matching<'a>(
    members: &[&Member],
    partitions: impl Iterator<Item = &'a Racks> + Clone,
) -> bool {
    let all: BTreeSet<&String> = partitions.clone().flatten().collect();
    let has_replicas = |member: &&Member| member.rack().is_some_and(|rack| all.contains(rack));
    members.iter().any(has_replicas) && partitions.into_iter().any(|racks| racks.len() < all.len())
}

/// The topic metadata on which the group leader based the current assignment. If it changes, a
/// rebalance is needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AssignedTopics(BTreeMap<String, Vec<Replicas>>);

impl AssignedTopics {
    pub(crate) fn new<'a>(
        image: &MetadataImage,
        names: impl IntoIterator<Item = &'a str>,
    ) -> AssignedTopics {
        let replicas = |name: &str| {
            let partitions = image.topic(name).into_iter().flat_map(|topic| &topic.partitions);
            partitions.map(|partition| Replicas::new(image, partition)).collect()
        };
        AssignedTopics(names.into_iter().map(|name| (name.to_owned(), replicas(name))).collect())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Adds the partitions of `later` that are new and that the assignment covers.
    pub(crate) fn add_assigned(&mut self, later: AssignedTopics, assigned: &BTreeSet<(&str, i32)>) {
        for (name, partitions) in later.0 {
            let known = self.0.entry(name.clone()).or_default();
            let new = (0..).zip(partitions).skip(known.len());
            let covered = new.take_while(|(index, _)| assigned.contains(&(&name, *index)));
            known.extend(covered.map(|(_, replicas)| replicas));
        }
    }

    /// Converts the topics to the assignors' input format.
    pub(super) fn topics(&self) -> Topics {
        let racks = |partitions: &Vec<Replicas>| partitions.iter().map(Replicas::racks).collect();
        self.0.iter().map(|(name, partitions)| (name.clone(), racks(partitions))).collect()
    }

    /// Returns whether a topic's partition count has changed or, if `compare_racks` is set, whether
    /// replicas have moved to other racks.
    pub(crate) fn have_changed(&self, image: &MetadataImage, compare_racks: bool) -> bool {
        let now = AssignedTopics::new(image, self.names().map(String::as_str));
        self.0.values().zip(now.0.values()).any(|(before, now)| {
            let moved = || before.iter().zip(now).any(|(before, now)| !before.matches(now));
            before.len() != now.len() || (compare_racks && moved())
        })
    }
}

/// The brokers that host a partition's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Replicas {
    /// Each available broker's rack, or `None` if it has no `broker.rack`.
    available: BTreeMap<i32, Option<String>>,
    /// Brokers that are not in the metadata, so their racks are unknown.
    unavailable: BTreeSet<i32>,
}

impl Replicas {
    fn new(image: &MetadataImage, partition: &PartitionMetadata) -> Replicas {
        let mut replicas = Replicas::default();
        for id in &partition.replicas {
            match image.nodes.get(id) {
                Some(node) => {
                    replicas.available.insert(*id, node.rack.clone());
                }
                None => {
                    replicas.unavailable.insert(*id);
                }
            }
        }
        replicas
    }

    fn racks(&self) -> Racks {
        self.available.values().flatten().cloned().collect()
    }

    /// Returns whether both replica sets are on the same racks. A broker that is unavailable in one
    /// set is assumed to have the same rack as in the other, because a restart does not move
    /// replicas.
    fn matches(&self, other: &Replicas) -> bool {
        self.racks_with_fallback(other) == other.racks_with_fallback(self)
    }

    fn racks_with_fallback<'a>(&'a self, other: &'a Replicas) -> BTreeSet<&'a Option<String>> {
        let known = self.unavailable.iter().filter_map(|id| other.available.get(id));
        self.available.values().chain(known).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_client_core::cluster::{Node, TopicMetadata};
    use ottla_wire::Uuid;

    use super::*;

    /// Builds metadata for topic `t`. `1:a 2:b` lists brokers with their racks, and `1,2 2,1` lists
    /// each partition's replicas.
    fn image(brokers: &str, partitions: &str) -> MetadataImage {
        let mut image = MetadataImage::default();
        for broker in brokers.split_whitespace() {
            let (id, rack) = broker.split_once(':').expect("id:rack");
            let id = id.parse().expect("a number");
            let rack = Some(rack.to_owned()).filter(|rack| !rack.is_empty());
            image.nodes.insert(id, Node { id, rack, ..Node::default() });
        }
        let partitions = (0..).zip(partitions.split_whitespace()).map(|(partition, replicas)| {
            let replicas = replicas.split(',').map(|id| id.parse().expect("a number")).collect();
            PartitionMetadata { partition, replicas, ..PartitionMetadata::default() }
        });
        let name: Arc<str> = "t".into();
        let topic = TopicMetadata {
            name: Arc::clone(&name),
            topic_id: Uuid::ZERO,
            is_internal: false,
            partitions: partitions.collect(),
        };
        image.topics.insert(name, topic);
        image
    }

    #[test]
    fn moved_replicas_need_a_rebalance_and_unavailable_brokers_do_not() {
        // old brokers and partitions, new brokers and partitions, changed when comparing racks,
        // changed when ignoring racks
        let cases = [
            ("1:a 2:b", "1,2", "1:a 2:b", "1,2", false, false),
            ("1:a 2:b", "1,2", "1:a 2:b", "1,2 2,1", true, true),
            ("1:a 2:b", "1,2", "1:a 2:c", "1,2", true, false),
            ("1:a 2:b 3:c", "1,2", "1:a 2:b 3:c", "1,3", true, false),
            ("1:a 2:b 3:b", "1,2", "1:a 2:b 3:b", "1,3", false, false),
            ("1:a 2:b", "1,2", "1:a", "1,2", false, false),
            ("1:a", "1,2", "1:a 2:b", "1,2", false, false),
            ("1:a 2:b 3:c", "1,2", "1:a 3:c", "3,2", true, false),
            ("1:a 2:", "1,2", "1:a 2:b", "1,2", true, false),
        ];
        for (brokers, partitions, brokers_now, partitions_now, changed, counts_changed) in cases {
            let assigned = AssignedTopics::new(&image(brokers, partitions), ["t"]);
            let now = image(brokers_now, partitions_now);
            let case = format!("{brokers} / {partitions} -> {brokers_now} / {partitions_now}");
            assert_eq!(assigned.have_changed(&now, true), changed, "{case}");
            assert_eq!(assigned.have_changed(&now, false), counts_changed, "{case}, counts");
        }
    }
}
