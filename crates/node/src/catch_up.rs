//! Decides from the metadata whether a broker's replicas have caught up. Performs no I/O.
//!
//! Metadata from before a restart can still list the broker in an ISR. The controller removes the
//! broker from every ISR of a partition that has another leader no later than in the batch that
//! registers the new process, and a broker does not finish starting until it has read that batch.
//! From then on, ISR membership means that the current process has caught up.

use ottla_ids::NodeId;
use ottla_metadata::{LeaderRecovery, MetadataImage, PartitionImage};

use crate::http::NotReady;

/// Maximum number of partitions that a reason names.
const NAMES_MAX: usize = 5;

/// Succeeds if the broker is in sync for all its partitions that have a leader. `image` must include
/// the registration of the broker's current process.
///
/// # Errors
/// Returns a description of what is lagging.
pub(crate) fn check_replicas(image: &MetadataImage, broker: NodeId) -> Result<(), NotReady> {
    // The partitions that wait for this broker have no leader until it is unfenced.
    if image.broker(broker).is_none_or(|registration| registration.fenced) {
        return Err(NotReady::Fenced);
    }
    let mut lagging = image.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        let lagging = partitions.filter(|(_, partition)| is_lagging(partition, broker));
        lagging.map(|(index, _)| (&topic.name, index))
    });
    let first = lagging.by_ref().take(NAMES_MAX);
    let names: Vec<String> = first.map(|(topic, index)| format!("{topic}-{index}")).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(NotReady::ReplicasLagging { names, others: lagging.count() })
}

fn is_lagging(partition: &PartitionImage, broker: NodeId) -> bool {
    if partition.leader == broker {
        // The leader of a diskless partition may still be downloading the log.
        return partition.leader_recovery == LeaderRecovery::Recovering;
    }
    // A replica that a reassignment is adding may be throttled, and no partition depends on it yet.
    partition.has_leader()
        && partition.replicas.contains(&broker)
        && !partition.adding.contains(&broker)
        && !partition.isr.contains(&broker)
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;
    use ottla_wire::messages::{
        MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
    };

    use super::*;

    const TOPIC_ID: Uuid = Uuid::from_bytes([7; 16]);

    /// Checks broker 1 in a cluster with one topic.
    fn check(fenced: bool, partitions: Vec<PartitionRecord>) -> Result<(), String> {
        let broker = RegisterBrokerRecord { broker_id: 1, fenced, ..Default::default() };
        let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC_ID, ..Default::default() };
        let mut records =
            vec![MetadataRecord::RegisterBroker(broker), MetadataRecord::Topic(topic)];
        records.extend((0..).zip(partitions).map(|(partition_id, partition)| {
            MetadataRecord::Partition(PartitionRecord { partition_id, ..partition })
        }));
        let mut image = MetadataImage::empty();
        for record in &records {
            image.apply(record).expect("a valid record");
        }
        check_replicas(&image, NodeId(1)).map_err(|error| error.to_string())
    }

    fn partition(leader: i32, replicas: &[i32], isr: &[i32]) -> PartitionRecord {
        PartitionRecord {
            topic_id: TOPIC_ID,
            leader,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            ..Default::default()
        }
    }

    #[test]
    fn leaderless_added_and_foreign_replicas_do_not_lag() {
        let partitions = vec![
            partition(2, &[1, 2, 3], &[1, 2]),
            partition(-1, &[1, 2], &[2]),
            partition(2, &[2, 3], &[2]),
            PartitionRecord { adding_replicas: vec![1], ..partition(2, &[1, 2], &[2]) },
        ];
        assert_eq!(check(false, partitions.clone()), Ok(()));
        assert_eq!(check(true, partitions), Err("the broker is fenced".to_owned()));
    }

    #[test]
    fn followers_outside_the_isr_and_recovering_leaders_lag() {
        let mut partitions = vec![partition(2, &[1, 2], &[2]); 6];
        partitions.push(PartitionRecord { leader_recovery_state: 1, ..partition(1, &[1], &[1]) });
        let expected = "these replicas have not caught up: t-0, t-1, t-2, t-3, t-4 and 2 more";
        assert_eq!(check(false, partitions), Err(expected.to_owned()));
    }
}
