//! Decides what stopping a node would break. Performs no I/O.

use std::collections::{BTreeMap, HashMap};

use ottla_client::TopicPartition;
use ottla_client::admin::QuorumInfo;

use crate::moves::Partition;

/// The state of the cluster, as far as it concerns one node.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub brokers: BTreeMap<i32, BrokerFacts>,
    pub partitions: BTreeMap<TopicPartition, Partition>,
    /// The topics that have a replica on the node.
    pub topics: HashMap<String, TopicFacts>,
    /// Empty unless the node is a voter.
    pub voters: Vec<Voter>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BrokerFacts {
    pub is_fenced: bool,
    /// True if the broker is not fenced and has responded during the check.
    pub is_responsive: bool,
    pub is_cordoned: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TopicFacts {
    pub min_in_sync: usize,
    pub is_diskless: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Voter {
    pub id: i32,
    pub is_caught_up: bool,
}

/// The effect of stopping a node on one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// No other replica is in sync.
    LosesLeader,
    /// Fewer than `min.insync.replicas` would remain in sync.
    BelowMinInSync,
    /// The partition has only one replica, so waiting cannot help.
    OnlyReplica,
    /// The partition has no more replicas than `min.insync.replicas`, so waiting cannot help.
    NoSpareReplica,
    /// Another broker would load the diskless partition from object storage.
    FailsOver,
}

/// A metadata quorum that would lose its majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumLoss {
    pub voters: usize,
    /// The number of voters that would remain and are caught up.
    pub remaining: usize,
    /// The other voters that are down or lagging.
    pub lagging: Vec<i32>,
}

/// The effects of stopping a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// True if the node is a broker that is already stopped or fenced.
    pub is_fenced: bool,
    pub partitions: BTreeMap<Impact, Vec<TopicPartition>>,
    pub quorum_loss: Option<QuorumLoss>,
}

impl Impact {
    /// Returns whether the node must not be stopped yet.
    #[must_use]
    pub fn is_blocking(self) -> bool {
        matches!(self, Self::LosesLeader | Self::BelowMinInSync)
    }
}

impl Verdict {
    /// Returns whether the node may be stopped.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        self.quorum_loss.is_none() && !self.partitions.keys().any(|impact| impact.is_blocking())
    }
}

impl Voter {
    /// Returns the voters of `latest`. A voter is caught up if it has reached the end of the log
    /// since `first`, an earlier description by the same leader.
    pub(super) fn compare(first: &QuorumInfo, latest: &QuorumInfo) -> Vec<Self> {
        // The leader reports the current time for itself.
        let since_ms = first.voters.iter().filter_map(|voter| voter.last_caught_up_ms).max();
        let voters = latest.voters.iter().map(|voter| {
            let is_caught_up = match since_ms {
                Some(since_ms) => voter.last_caught_up_ms >= Some(since_ms),
                // The first version of DescribeQuorum has no timestamps.
                None => voter.log_end_offset >= first.high_watermark,
            };
            Self { id: voter.id, is_caught_up: is_caught_up || voter.id == latest.leader_id }
        });
        voters.collect()
    }
}

/// Returns the effects of stopping the node `id`.
pub(super) fn decide(facts: &Facts, id: i32) -> Verdict {
    let mut partitions: BTreeMap<Impact, Vec<TopicPartition>> = BTreeMap::new();
    for (key, partition) in &facts.partitions {
        if let Some(topic) = facts.topics.get(&*key.topic)
            && let Some(impact) = impact(facts, id, *topic, partition)
        {
            partitions.entry(impact).or_default().push(key.clone());
        }
    }
    Verdict {
        is_fenced: facts.brokers.get(&id).is_some_and(|broker| broker.is_fenced),
        partitions,
        quorum_loss: quorum_loss(&facts.voters, id),
    }
}

fn impact(facts: &Facts, id: i32, topic: TopicFacts, partition: &Partition) -> Option<Impact> {
    if partition.leader.is_none() || !partition.in_sync.contains(&id) {
        return None;
    }
    let is_available = |other: &&i32| {
        **other != id && facts.brokers.get(*other).is_some_and(|broker| broker.is_responsive)
    };
    let remaining = partition.in_sync.iter().filter(is_available).count();
    if remaining >= topic.min_in_sync.max(1) {
        return None;
    }
    // A reassignment lists the old and the new replicas together. Waiting helps only if the
    // partition has a spare replica before or after it.
    let factor = partition.original_replicas().len().max(partition.target_replicas().len());
    if remaining > 0 {
        let has_spare = factor > topic.min_in_sync;
        return Some(if has_spare { Impact::BelowMinInSync } else { Impact::NoSpareReplica });
    }
    if topic.is_diskless && topic.min_in_sync.min(factor) <= 1 {
        let mut successors =
            facts.brokers.iter().filter(|(other, broker)| **other != id && !broker.is_cordoned);
        if successors.clone().any(|(_, broker)| broker.is_responsive) {
            return Some(Impact::FailsOver);
        }
        if successors.next().is_some() {
            return Some(Impact::LosesLeader);
        }
    }
    Some(if factor > 1 { Impact::LosesLeader } else { Impact::OnlyReplica })
}

fn quorum_loss(voters: &[Voter], id: i32) -> Option<QuorumLoss> {
    let others = || voters.iter().filter(|voter| voter.id != id);
    let remaining = others().filter(|voter| voter.is_caught_up).count();
    let is_voter = voters.iter().any(|voter| voter.id == id);
    (is_voter && remaining <= voters.len() / 2).then(|| QuorumLoss {
        voters: voters.len(),
        remaining,
        lagging: others().filter(|voter| !voter.is_caught_up).map(|voter| voter.id).collect(),
    })
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::QuorumReplica;

    use super::*;

    const UP: BrokerFacts =
        BrokerFacts { is_fenced: false, is_responsive: true, is_cordoned: false };
    const CRASHED: BrokerFacts = BrokerFacts { is_responsive: false, ..UP };

    fn partition(replicas: &[i32], in_sync: &[i32]) -> Partition {
        Partition {
            leader: in_sync.first().copied(),
            replicas: replicas.to_vec(),
            in_sync: in_sync.to_vec(),
            ..Partition::default()
        }
    }

    /// Returns the impact of stopping broker 1. The other brokers are numbered from 2.
    fn impact_of(
        others: &[BrokerFacts],
        topic: TopicFacts,
        partition: Partition,
    ) -> Option<Impact> {
        let facts = Facts {
            brokers: (1..).zip([UP].iter().chain(others).copied()).collect(),
            partitions: BTreeMap::from([(TopicPartition::new("t", 0), partition)]),
            topics: HashMap::from([("t".to_owned(), topic)]),
            voters: Vec::new(),
        };
        let verdict = decide(&facts, 1);
        let impact = verdict.partitions.keys().next().copied();
        assert_eq!(verdict.is_safe(), !impact.is_some_and(Impact::is_blocking));
        impact
    }

    fn topic(min_in_sync: usize) -> TopicFacts {
        TopicFacts { min_in_sync, is_diskless: false }
    }

    #[test]
    fn impact_depends_on_the_remaining_in_sync_replicas() {
        for (min_in_sync, partition, expected) in [
            (2, partition(&[1, 2, 3], &[1, 2, 3]), None),
            (2, partition(&[1, 2, 3], &[2, 1]), Some(Impact::BelowMinInSync)),
            (2, partition(&[1, 2, 3], &[2]), None),
            (1, partition(&[1, 2, 3], &[1]), Some(Impact::LosesLeader)),
            (2, partition(&[1], &[1]), Some(Impact::OnlyReplica)),
            (2, partition(&[1, 2], &[1, 2]), Some(Impact::NoSpareReplica)),
            (2, partition(&[1, 2], &[1]), Some(Impact::LosesLeader)),
            (1, Partition { leader: None, ..partition(&[1, 2], &[1]) }, None),
        ] {
            let found = impact_of(&[UP, UP], topic(min_in_sync), partition.clone());
            assert_eq!(found, expected, "{min_in_sync} {partition:?}");
        }
    }

    #[test]
    fn crashed_broker_that_is_still_in_the_isr_does_not_count() {
        let found = impact_of(&[UP, CRASHED], topic(2), partition(&[1, 2, 3], &[1, 2, 3]));
        assert_eq!(found, Some(Impact::BelowMinInSync));
    }

    #[test]
    fn reassignment_blocks_only_if_it_adds_a_spare_replica() {
        let growing = Partition { adding: vec![2], ..partition(&[1, 2], &[1]) };
        let moving = Partition { removing: vec![1], ..growing.clone() };
        let arrived = Partition { adding: vec![1], ..partition(&[2, 3, 1], &[2, 1]) };
        assert_eq!(impact_of(&[UP], topic(1), growing), Some(Impact::LosesLeader));
        assert_eq!(impact_of(&[UP], topic(1), moving), Some(Impact::OnlyReplica));
        assert_eq!(impact_of(&[UP, UP], topic(2), arrived), Some(Impact::BelowMinInSync));
    }

    #[test]
    fn diskless_partition_needs_a_broker_to_fail_over_to() {
        let diskless = TopicFacts { min_in_sync: 2, is_diskless: true };
        let cordoned = BrokerFacts { is_cordoned: true, ..UP };
        for (others, expected) in [
            (&[CRASHED, UP][..], Impact::FailsOver),
            (&[CRASHED], Impact::LosesLeader),
            (&[cordoned], Impact::OnlyReplica),
            (&[], Impact::OnlyReplica),
        ] {
            assert_eq!(impact_of(others, diskless, partition(&[1], &[1])), Some(expected));
        }
        let replicated = partition(&[1, 2, 3], &[1]);
        assert_eq!(impact_of(&[UP, UP], diskless, replicated), Some(Impact::LosesLeader));
    }

    #[test]
    fn remaining_voters_must_be_a_majority() {
        let is_safe = |caught_up: &[bool], id| {
            let voters = (1..).zip(caught_up.iter().copied());
            let voters: Vec<_> =
                voters.map(|(id, is_caught_up)| Voter { id, is_caught_up }).collect();
            quorum_loss(&voters, id).is_none()
        };
        assert!(is_safe(&[true, true, true], 1));
        assert!(is_safe(&[false, true, true], 1));
        assert!(is_safe(&[true, false, true, true, true], 1));
        assert!(is_safe(&[true, false, true], 4));
        assert!(!is_safe(&[true, false, true], 1));
        assert!(!is_safe(&[true, false, true, true], 1));
        assert!(!is_safe(&[true, true], 1));
    }

    #[test]
    fn voter_must_catch_up_after_the_check_has_begun() {
        let quorum = |times: [i64; 3]| {
            let voter = |(id, time)| QuorumReplica {
                id,
                last_caught_up_ms: Some(time),
                ..QuorumReplica::default()
            };
            let voters = (1..).zip(times).map(voter).collect();
            QuorumInfo { leader_id: 1, voters, ..QuorumInfo::default() }
        };
        let voters = Voter::compare(&quorum([1000, 900, 990]), &quorum([1500, 1400, 990]));
        let caught_up: Vec<bool> = voters.iter().map(|voter| voter.is_caught_up).collect();
        assert_eq!(caught_up, [true, true, false]);
    }
}
