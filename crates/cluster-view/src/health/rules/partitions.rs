//! Health rules for leaders and replicas. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::cluster::{PartitionMetadata, TopicMetadata};

use super::format_names;
use crate::format::pluralize;
use crate::health::{Facts, Finding, Subject, Urgency};

pub(super) fn without_leader(facts: &Facts) -> Vec<Finding> {
    let finding = |(topic, partitions): (&str, Vec<&PartitionMetadata>)| {
        let holders: BTreeSet<i32> =
            partitions.iter().flat_map(|item| item.replicas.iter().copied()).collect();
        let is_down = |id: &i32| facts.nodes.get(id).is_none_or(|node| node.is_down());
        let down: Vec<i32> = holders.into_iter().filter(is_down).collect();
        let (cause, next_step) = if down.is_empty() {
            (
                "no replica that was in sync is online".to_owned(),
                "restore the disk of the last in-sync replica; an unclean election loses the \
                 records that only that replica has"
                    .to_owned(),
            )
        } else {
            (
                format!("broker {} is unavailable", format_names(&down)),
                format!("start broker {}", format_names(&down)),
            )
        };
        Finding {
            urgency: Urgency::Now,
            rule: "no-leader",
            subject: Subject::Topic(topic.to_owned()),
            summary: format!("has {} without a leader", pluralize(partitions.len(), "partition")),
            cause,
            impact: match topic {
                "__consumer_offsets" => {
                    "the groups stored in those partitions cannot consume and are not listed"
                        .to_owned()
                }
                _ => format!(
                    "partition {} can be neither written nor read",
                    format_names(partitions.iter().map(|item| item.partition))
                ),
            },
            next_step,
            record: None,
        }
    };
    by_topic(facts, |_, partition| partition.leader.is_none()).into_iter().map(finding).collect()
}

pub(super) fn under_min_isr(facts: &Facts) -> Vec<Finding> {
    let is_short = |topic: &TopicMetadata, partition: &PartitionMetadata| {
        // Brokers cap the minimum ISR at the partition's replica count, excluding replicas that are
        // being added.
        let replicas = facts.settled_replicas(topic, partition);
        let min = facts.min_in_sync.get(&*topic.name).map_or(1, |min| replicas.min(*min));
        partition.leader.is_some() && partition.in_sync.len() < min
    };
    let finding = |(topic, partitions): (&str, Vec<&PartitionMetadata>)| {
        let mut missing = BTreeSet::new();
        for partition in &partitions {
            missing.extend(
                partition.replicas.iter().copied().filter(|id| !partition.in_sync.contains(id)),
            );
        }
        let full: Vec<i32> =
            missing.iter().copied().filter(|id| has_full_disk(facts, *id)).collect();
        let is_down = |id: &&i32| facts.nodes.get(*id).is_none_or(|node| node.is_down());
        let down: Vec<&i32> = missing.iter().filter(is_down).collect();
        let next_step = if !full.is_empty() {
            format!("free disk space on broker {}", format_names(&full))
        } else if down.is_empty() {
            "those brokers are running: check their logs for why they cannot fetch from the leader"
                .to_owned()
        } else {
            format!("bring back broker {}", format_names(down))
        };
        Finding {
            urgency: Urgency::Now,
            rule: "under-min-in-sync",
            subject: Subject::Topic(topic.to_owned()),
            summary: format!(
                "has {} below min.insync.replicas",
                pluralize(partitions.len(), "partition")
            ),
            cause: format!("broker {} is not in sync", format_names(&missing)),
            impact: "writes with acks=all are rejected, and consumers see no new records"
                .to_owned(),
            next_step,
            record: None,
        }
    };
    by_topic(facts, is_short).into_iter().map(finding).collect()
}

/// Reports live brokers with out-of-sync replicas. An unavailable broker gets a separate finding.
pub(super) fn out_of_sync(facts: &Facts) -> Vec<Finding> {
    let present = facts.nodes.iter().filter(|(_, node)| !node.is_down());
    let lagging =
        present.map(|(id, _)| (*id, facts.out_of_sync(*id))).filter(|(_, replicas)| *replicas > 0);
    let finding = |(id, replicas): (i32, usize)| Finding {
        urgency: Urgency::Lagging,
        rule: "out-of-sync",
        subject: Subject::Broker(id),
        summary: format!("has {} out of sync", pluralize(replicas, "replica")),
        cause: if has_full_disk(facts, id) {
            "one of its disks is full"
        } else {
            "it is catching up after a restart, or replicates more slowly than the leaders write"
        }
        .to_owned(),
        impact: "those partitions can tolerate one fewer failure".to_owned(),
        next_step: "if the number does not decrease, check its disk, network and log".to_owned(),
        record: None,
    };
    lagging.map(finding).collect()
}

pub(super) fn single_replicas(facts: &Facts) -> Vec<Finding> {
    let brokers = facts.nodes.values().filter(|node| node.address.is_some()).count();
    // Automatic topics may be waiting for their second replica, and the advice would fix them at two.
    if brokers == 2 && (!facts.moving.is_empty() || facts.nodes.values().any(|it| it.is_down())) {
        return Vec::new();
    }
    let finding = |topic: &str| Finding {
        urgency: Urgency::Info,
        rule: "single-replica",
        subject: Subject::Topic(topic.to_owned()),
        summary: "has one replica".to_owned(),
        cause: format!("its replication factor is 1 in a cluster of {brokers} brokers"),
        impact:
            "it is unavailable while its broker is down, and is lost if that broker's disk fails"
                .to_owned(),
        next_step: format!(
            "add replicas with ottla topics --alter --topic {topic} --replication-factor {}",
            brokers.min(3)
        ),
        record: None,
    };
    by_topic(facts, |_, partition| brokers > 1 && partition.replicas.len() == 1)
        .into_keys()
        // A diskless topic's records are stored in the bucket.
        .filter(|topic| !facts.diskless.contains(*topic))
        .map(finding)
        .collect()
}

fn has_full_disk(facts: &Facts, broker: i32) -> bool {
    facts.nodes.get(&broker).is_some_and(|node| !node.full_directories().is_empty())
}

/// Returns the partitions that match `has_fault`, grouped by topic name.
fn by_topic(
    facts: &Facts,
    has_fault: impl Fn(&TopicMetadata, &PartitionMetadata) -> bool,
) -> BTreeMap<&str, Vec<&PartitionMetadata>> {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (topic, partition) in
        facts.partitions().filter(|(topic, partition)| has_fault(topic, partition))
    {
        topics.entry(&topic.name).or_default().push(partition);
    }
    topics
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use crate::health::facts::examples::{cluster, lines, node, topic};

    #[test]
    fn partitions_name_the_broker_that_they_wait_for() {
        let mut facts = cluster(3);
        node(&mut facts, 3).is_fenced = true;
        topic(&mut facts, "lost", &[3], &[]);
        topic(&mut facts, "short", &[1, 3], &[1]);
        topic(&mut facts, "enough", &[1, 2, 3], &[1, 2]);
        facts.min_in_sync = [("short".to_owned(), 2), ("enough".to_owned(), 2)].into();
        let lines = lines(&facts);
        assert_eq!(
            lines[0],
            "now topic lost has 1 partition without a leader: broker 3 is unavailable"
        );
        assert_eq!(
            lines[1],
            "now topic short has 1 partition below min.insync.replicas: broker 3 is not in sync"
        );
        assert!(
            lines[2].starts_with("behind broker 3 is fenced") && lines[3].starts_with("look"),
            "{lines:?}"
        );
        assert_eq!(facts.summary()[2], "3 of 3 partitions not in sync");
    }

    #[test]
    fn only_brokers_that_are_down_need_to_be_brought_back() {
        let mut facts = cluster(3);
        topic(&mut facts, "t", &[1, 2, 3], &[1]);
        facts.min_in_sync = [("t".to_owned(), 2)].into();
        assert!(super::under_min_isr(&facts)[0].next_step.contains("are running"));
        node(&mut facts, 3).is_fenced = true;
        assert_eq!(super::under_min_isr(&facts)[0].next_step, "bring back broker 3");
    }

    #[test]
    fn out_of_sync_replica_is_reported_unless_it_is_being_added() {
        let mut facts = cluster(3);
        topic(&mut facts, "t", &[1, 2], &[1]);
        assert!(lines(&facts)[0].starts_with("behind broker 2 has 1 replica out of sync"));
        facts.moving.insert(TopicPartition::new("t", 0), 1);
        assert_eq!(facts.summary()[2], "1 partition in sync");
        facts.min_in_sync = [("t".to_owned(), 2)].into();
        assert!(lines(&facts).is_empty());
    }

    #[test]
    fn diskless_topic_is_not_reported_for_its_single_replica() {
        let mut facts = cluster(3);
        topic(&mut facts, "t", &[1], &[1]);
        facts.diskless.insert("t".to_owned());
        assert!(lines(&facts).is_empty());
    }

    #[test]
    fn single_replica_is_reported_only_with_several_brokers() {
        for (brokers, findings) in [(1, 0), (3, 1)] {
            let mut facts = cluster(brokers);
            topic(&mut facts, "t", &[1], &[1]);
            facts.min_in_sync = [("t".to_owned(), 2)].into();
            assert_eq!(lines(&facts).len(), findings);
            assert!(
                lines(&facts).iter().all(|line| line.starts_with("look topic t has one replica"))
            );
        }
    }
}
