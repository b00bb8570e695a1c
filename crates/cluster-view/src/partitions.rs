//! Per-partition details: the cause of an outage, and the active producers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_client::admin::PartitionDescription;
use ottla_client::cluster::{Node, PartitionMetadata};
use ottla_client::{Admin, Error, TopicPartition};

/// An idempotent or transactional producer, aggregated across the requested partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerSummary {
    pub producer_id: i64,
    pub partitions: Vec<i32>,
    /// The timestamp of its latest record.
    pub last_ms: Option<i64>,
    pub is_in_transaction: bool,
}

/// Returns whether the preferred replica is in sync but is not the leader.
#[must_use]
pub fn awaits_preferred_leader(partition: &PartitionMetadata) -> bool {
    let (Some(leader), Some(preferred)) = (partition.leader, partition.replicas.first()) else {
        return false;
    };
    leader != *preferred && partition.in_sync.contains(preferred)
}

/// Explains why a partition has no leader and how to restore it.
#[must_use]
pub fn explain_outage(partition: &PartitionDescription) -> String {
    let eligible = partition.eligible_leaders.iter().flatten();
    let mut complete: Vec<&Node> = partition.in_sync.iter().chain(eligible).collect();
    if complete.is_empty() {
        complete.extend(partition.last_known_eligible_leaders.iter().flatten());
    }
    let is_offline = |node: &Node| partition.offline.iter().any(|offline| offline.id == node.id);
    let step = |node: &&Node| match (node.host.is_empty(), is_offline(node)) {
        (true, _) => format!("broker {} is down: start it", node.id),
        (false, true) => format!(
            "broker {} has it in a failed log directory: repair the disk and restart the broker",
            node.id
        ),
        (false, false) => format!("broker {} is back and is about to become the leader", node.id),
    };
    let steps: Vec<String> = complete.iter().map(step).collect();
    let mut message = if steps.is_empty() {
        "No replica is known to have all its records.".to_owned()
    } else {
        format!("It needs one replica that has all its records; {}.", steps.join("; "))
    };
    let is_lagging = |node: &&Node| {
        !node.host.is_empty() && !is_offline(node) && complete.iter().all(|item| item.id != node.id)
    };
    if let Some(lagging) = partition.replicas.iter().find(is_lagging) {
        message += &format!(
            " As a last resort, an unclean election can make an out-of-sync replica the \
             leader, such as the replica on broker {}. Any records that it is missing are lost.",
            lagging.id
        );
    }
    message
}

/// Returns the producers known to the partition leaders, most recently active first. Requires Read
/// on the topic.
///
/// # Errors
/// Fails if the cluster does not respond or returns an error for a partition.
pub async fn active_producers(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Vec<ProducerSummary>, Error> {
    let mut writers: BTreeMap<i64, ProducerSummary> = BTreeMap::new();
    for (key, producers) in admin.describe_producers(partitions, None).await? {
        for producer in producers? {
            let writer = writers.entry(producer.producer_id).or_default();
            writer.producer_id = producer.producer_id;
            writer.partitions.push(key.partition);
            writer.last_ms =
                writer.last_ms.max(Some(producer.last_timestamp).filter(|ms| *ms >= 0));
            writer.is_in_transaction |= producer.transaction_start_offset.is_some();
        }
    }
    let mut writers: Vec<ProducerSummary> = writers.into_values().collect();
    writers.sort_by_key(|writer| Reverse(writer.last_ms));
    Ok(writers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_lists_complete_replicas_and_warns_about_data_loss() {
        let alive = |id| Node { id, host: "host".to_owned(), port: 1, rack: None };
        let mut partition = PartitionDescription {
            partition: 0,
            leader: None,
            leader_epoch: 4,
            replicas: vec![Node::unreachable(1), alive(2), alive(3)],
            in_sync: Vec::new(),
            offline: vec![Node::unreachable(1), alive(2)],
            eligible_leaders: Some(vec![Node::unreachable(1), alive(2)]),
            last_known_eligible_leaders: None,
        };
        let message = explain_outage(&partition);
        for part in [
            "broker 1 is down",
            "broker 2 has it in a failed log directory",
            "the replica on broker 3",
        ] {
            assert!(message.contains(part), "{message}");
        }
        partition.replicas.pop();
        assert!(!explain_outage(&partition).contains("unclean"));
    }
}
