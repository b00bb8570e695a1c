//! The placement of replicas and leaders that the balancer must reach. Each error says what is
//! missing.
//!
//! These checks share no code with the planner. They look for a single move that would improve the
//! placement. Without racks, there is none exactly when the counts differ by at most one.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage, TopicImage};

/// The rack of each broker.
pub struct Racks(BTreeMap<NodeId, Option<String>>);

impl Racks {
    pub fn new(racks: impl IntoIterator<Item = (NodeId, Option<String>)>) -> Self {
        Self(racks.into_iter().collect())
    }

    pub fn from_image(image: &MetadataImage) -> Self {
        Self::new(image.brokers.values().map(|broker| (broker.id, broker.rack.clone())))
    }

    /// Requires that no replica can move to a rack that has at least two fewer of its partition.
    pub fn check_spread(&self, topic: &TopicImage) -> Result<(), String> {
        for (index, partition) in &topic.partitions {
            for (from, to) in self.possible_moves(partition) {
                if self.in_rack_of(from, partition) >= self.in_rack_of(to, partition) + 2 {
                    return Err(format!(
                        "{}-{index} is on {:?} and leaves out the rack of broker {to}",
                        topic.name, partition.replicas
                    ));
                }
            }
        }
        Ok(())
    }

    /// Requires that the brokers' replicas, and their leaders, differ by at most one as far as racks
    /// allow.
    pub fn check_even(&self, topic: &TopicImage) -> Result<(), String> {
        let partitions = || topic.partitions.values();
        let replicas = self.count(partitions().flat_map(|partition| partition.replicas.clone()));
        let leaders = self.count(partitions().map(|partition| partition.leader));
        let has_racks = self.0.values().any(Option::is_some);
        for partition in partitions() {
            let keeps_spread = |from, to| {
                self.0[&from] == self.0[&to]
                    || self.in_rack_of(to, partition) < self.in_rack_of(from, partition)
            };
            let mut moves = self.possible_moves(partition);
            if moves
                .any(|(from, to)| replicas[&from] >= replicas[&to] + 2 && keeps_spread(from, to))
            {
                return Err(format!("{} has uneven replicas: {replicas:?}", topic.name));
            }
            // Racks may keep a partition away from the broker with the fewest leaders.
            let mut successors =
                self.0.keys().filter(|id| !has_racks || partition.replicas.contains(id));
            if successors.any(|id| leaders[&partition.leader] >= leaders[id] + 2) {
                return Err(format!("{} has uneven leaders: {leaders:?}", topic.name));
            }
        }
        Ok(())
    }

    fn possible_moves(&self, partition: &PartitionImage) -> impl Iterator<Item = (NodeId, NodeId)> {
        let free = self.0.keys().filter(|id| !partition.replicas.contains(id));
        free.flat_map(|to| partition.replicas.iter().map(|from| (*from, *to)))
    }

    /// Counts the partition's replicas in a broker's rack.
    fn in_rack_of(&self, broker: NodeId, partition: &PartitionImage) -> usize {
        partition.replicas.iter().filter(|id| self.0[*id] == self.0[&broker]).count()
    }

    fn count(&self, brokers: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, usize> {
        let mut counts: BTreeMap<_, _> = self.0.keys().map(|id| (*id, 0)).collect();
        for id in brokers {
            *counts.entry(id).or_default() += 1;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_wire::Uuid;
    use ottla_wire::messages::PartitionRecord;

    use super::*;

    /// Returns brokers with consecutive IDs. Each character is a rack, and a dash means none.
    fn racks(names: &str) -> Racks {
        let names = names.chars().map(|name| (name != '-').then(|| name.to_string()));
        Racks::new((1..).map(NodeId).zip(names))
    }

    fn topic(assignment: &[&[i32]]) -> TopicImage {
        let partitions = assignment.iter().map(|replicas| {
            let record = PartitionRecord {
                replicas: replicas.to_vec(),
                leader: replicas[0],
                ..PartitionRecord::default()
            };
            Arc::new(PartitionImage::from_record(&record))
        });
        TopicImage {
            id: Uuid::ONE,
            name: "topic".into(),
            partitions: (0..).zip(partitions).collect(),
        }
    }

    #[test]
    fn counts_must_be_even_as_far_as_racks_allow() {
        let check = |names, assignment| racks(names).check_even(&topic(assignment));
        assert_eq!(check("---", &[&[1, 2], &[3, 1]]), Ok(()));
        assert!(check("---", &[&[1, 2], &[2, 1]]).unwrap_err().contains("uneven replicas"));
        assert!(check("---", &[&[1, 2], &[1, 3]]).unwrap_err().contains("uneven leaders"));
        assert_eq!(check("abbb", &[&[1, 2], &[3, 1], &[4, 1]]), Ok(()));
        assert!(check("abbb", &[&[1, 2], &[2, 1]]).unwrap_err().contains("uneven replicas"));
    }

    #[test]
    fn replicas_must_use_the_available_racks() {
        assert_eq!(racks("aab").check_spread(&topic(&[&[1, 3], &[1, 2, 3]])), Ok(()));
        assert_eq!(racks("---").check_spread(&topic(&[&[1, 2]])), Ok(()));
        assert!(racks("aab").check_spread(&topic(&[&[1, 2]])).is_err());
    }
}
