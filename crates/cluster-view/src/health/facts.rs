//! All that the rules know of a cluster, at one moment. Pure.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Display;
use std::sync::Arc;

use ottla_client::admin::{LogDirDescription, QuorumInfo};
use ottla_client::cluster::{MetadataImage, PartitionMetadata, TopicMetadata};
use ottla_client::wire::additions::JobFailure;
use ottla_client::{Error, ErrorCode, ErrorKind, PerItem, TopicPartition};

use crate::activity::Event;
use crate::figures::{count, counted};
use crate::groups::Group;
use crate::services::connect::Connector;
use crate::services::sql::Query;
use crate::topics::is_internal;
use crate::traffic::NodeReport;
use crate::transactions::QuietTransaction;

/// Time without a fetch after which a controller counts as away. Followers fetch twice a second.
const VOTER_SILENCE_MS: i64 = 10_000;

/// Facts of a cluster. Those of a source that did not answer are empty, and [`Facts::gaps`] says so.
#[derive(Debug, Default)]
pub struct Facts {
    pub now_ms: i64,
    pub image: Arc<MetadataImage>,
    /// Brokers, also fenced ones, and controllers.
    pub nodes: BTreeMap<i32, NodeFacts>,
    /// The error says why the controllers gave no answer; `None` for a user who may not ask.
    pub(super) quorum: Option<Result<QuorumInfo, String>>,
    /// Partitions that are being reassigned, each with the number of replicas that it is adding.
    pub(super) moving: HashMap<TopicPartition, usize>,
    /// `min.insync.replicas` of the topics that have a replica out of sync.
    pub(super) min_in_sync: HashMap<String, usize>,
    /// Diskless topics among those that have one replica.
    pub(super) diskless: HashSet<String>,
    pub groups: Vec<Group>,
    /// Deletions that are near, in the partitions in which groups lag.
    pub(super) deletions: HashMap<TopicPartition, Deletion>,
    /// Open transactions whose producers have been quiet for a while.
    pub(super) transactions: Vec<QuietTransaction>,
    pub connectors: Vec<Connector>,
    pub queries: Vec<Query>,
    /// Records that queries have passed over lately, by the id of the query.
    pub(super) passed_over: BTreeMap<String, PassedRecords>,
    pub(super) events: Vec<Event>,
    /// Background jobs that keep failing, by name and node.
    pub(super) failing_jobs: BTreeMap<(String, i32), JobFailure>,
    pub gaps: Vec<Gap>,
}

/// A broker, a controller, or both.
#[derive(Debug, Default)]
pub struct NodeFacts {
    /// Address for clients; `None` for a controller that is no broker.
    pub address: Option<String>,
    pub rack: Option<String>,
    pub is_fenced: bool,
    /// The reason why a broker that is not fenced gave no answer.
    pub silence: Option<String>,
    pub directories: PerItem<String, LogDirDescription>,
    pub report: Option<NodeReport>,
}

/// Records that retention will delete.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deletion {
    pub(super) before_offset: i64,
    pub(super) within_ms: i64,
    pub(super) retention_ms: i64,
}

/// Records that one query has passed over.
#[derive(Clone, Debug, Default)]
pub(super) struct PassedRecords {
    pub(super) count: usize,
    /// Of the latest one.
    pub(super) reason: String,
    pub(super) record: Option<(TopicPartition, i64)>,
}

/// A part that could not be looked at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub part: String,
    pub reason: String,
    /// True if its source should have answered; false if the user may not ask, or the broker cannot tell.
    pub is_fault: bool,
}

impl Gap {
    pub fn fault(part: impl Display, reason: impl Display) -> Self {
        Self { part: part.to_string(), reason: reason.to_string(), is_fault: true }
    }

    pub fn limit(part: impl Display, reason: impl Display) -> Self {
        Self { is_fault: false, ..Self::fault(part, reason) }
    }

    /// The gap that the error of a request leaves.
    pub(super) fn of(part: impl Display, error: &Error) -> Self {
        match error.code() {
            Some(code) if code.name().ends_with("AUTHORIZATION_FAILED") => {
                Self::limit(part, format_args!("the user lacks a permission ({})", code.name()))
            }
            code if code == Some(ErrorCode::UnsupportedVersion)
                || error.kind() == ErrorKind::Unsupported =>
            {
                Self::limit(part, "this broker cannot tell")
            }
            _ => Self::fault(part, error),
        }
    }
}

impl NodeFacts {
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.is_fenced || self.silence.is_some()
    }

    /// Free and total bytes of the volume that has least room.
    #[must_use]
    pub fn room(&self) -> Option<(i64, i64)> {
        let online = self.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok());
        online.filter_map(|directory| directory.usable_bytes.zip(directory.total_bytes)).min()
    }
}

impl Facts {
    /// All partitions, with their topics.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&TopicMetadata, &PartitionMetadata)> {
        self.image
            .topics
            .values()
            .flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
    }

    /// The cluster in numbers, as a list of phrases. Internal topics are not counted.
    #[must_use]
    pub fn summary(&self) -> [String; 4] {
        let topics = self.image.topics.values().filter(|topic| !is_internal(topic)).count();
        let (mut all, mut lacking) = (0_usize, 0_usize);
        for (_, partition) in self.partitions().filter(|(topic, _)| !is_internal(topic)) {
            all += 1;
            lacking += usize::from(
                partition.leader.is_none() || partition.in_sync.len() < partition.replicas.len(),
            );
        }
        let partitions = match (all, lacking) {
            (0, _) => counted(all, "partition"),
            (_, 0) => format!("{} in sync", counted(all, "partition")),
            _ => format!("{} of {} not in sync", count(lacking), counted(all, "partition")),
        };
        [
            counted(self.nodes.len(), "node"),
            counted(topics, "topic"),
            partitions,
            counted(self.groups.len(), "group"),
        ]
    }

    /// The number of partitions that a broker leads.
    #[must_use]
    pub fn led_by(&self, broker: i32) -> usize {
        self.partitions().filter(|(_, partition)| partition.leader == Some(broker)).count()
    }

    /// The number of a broker's replicas that are not in sync, but for those of a reassignment.
    #[must_use]
    pub fn out_of_sync(&self, broker: i32) -> usize {
        let lacks = |(topic, partition): &(&TopicMetadata, &PartitionMetadata)| {
            partition.replicas.contains(&broker)
                && !partition.in_sync.contains(&broker)
                && !self.moving.contains_key(&TopicPartition::new(
                    Arc::clone(&topic.name),
                    partition.partition,
                ))
        };
        self.partitions().filter(lacks).count()
    }

    /// A node's roles and state, in words.
    #[must_use]
    pub fn role(&self, id: i32) -> String {
        let quorum = self.quorum.as_ref().and_then(|quorum| quorum.as_ref().ok());
        let is_voter =
            quorum.is_some_and(|quorum| quorum.voters.iter().any(|voter| voter.id == id));
        let is_active = quorum.is_some_and(|quorum| quorum.leader_id == id);
        let node = self.nodes.get(&id);
        let is_silent =
            node.is_some_and(|node| node.silence.is_some()) || self.absent_voters().contains(&id);
        let is_fenced = node.is_some_and(|node| node.is_fenced);
        let words = [
            (node.is_some_and(|node| node.address.is_some()), "broker"),
            (is_voter, if is_active { "active controller" } else { "controller" }),
            (is_fenced || is_silent, if is_fenced { "fenced" } else { "no answer" }),
        ];
        words
            .iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, word)| *word)
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Controllers that do not follow the active one.
    pub(super) fn absent_voters(&self) -> Vec<i32> {
        let Some(Ok(quorum)) = &self.quorum else { return Vec::new() };
        let followers = quorum.voters.iter().filter(|voter| voter.id != quorum.leader_id);
        let absent = followers
            .filter(|voter| self.unheard_ms(voter.id).is_none_or(|ms| ms > VOTER_SILENCE_MS));
        absent.map(|voter| voter.id).collect()
    }

    /// Time since the active controller has heard of a node, by the clock of that controller.
    pub(super) fn unheard_ms(&self, id: i32) -> Option<i64> {
        let quorum = self.quorum.as_ref()?.as_ref().ok()?;
        let replicas = || quorum.voters.iter().chain(&quorum.observers);
        let latest = replicas().filter_map(|replica| replica.last_fetch_ms).max()?;
        let own = replicas()
            .filter(|replica| replica.id == id)
            .filter_map(|replica| replica.last_fetch_ms)
            .max()?;
        Some(latest.saturating_sub(own))
    }
}

/// Facts for tests.
#[cfg(test)]
pub(super) mod examples {
    use ottla_client::Uuid;
    use ottla_client::admin::QuorumReplica;

    use super::*;

    pub(in crate::health) const NOW_MS: i64 = 1_800_000_000_000;

    /// A healthy cluster whose nodes are brokers and controllers.
    pub(in crate::health) fn cluster(nodes: i32) -> Facts {
        let voter =
            |id| QuorumReplica { id, last_fetch_ms: Some(NOW_MS), ..QuorumReplica::default() };
        let quorum = QuorumInfo {
            leader_id: 1,
            voters: (1..=nodes).map(voter).collect(),
            ..QuorumInfo::default()
        };
        let node = |id| {
            let (address, report) = (Some(format!("host-{id}:9092")), Some(NodeReport::default()));
            (id, NodeFacts { address, report, ..NodeFacts::default() })
        };
        Facts {
            now_ms: NOW_MS,
            nodes: (1..=nodes).map(node).collect(),
            quorum: Some(Ok(quorum)),
            ..Facts::default()
        }
    }

    /// Adds a topic of one partition, which the first replica in sync leads.
    pub(in crate::health) fn topic(
        facts: &mut Facts,
        name: &str,
        replicas: &[i32],
        in_sync: &[i32],
    ) {
        let partitions = vec![PartitionMetadata {
            partition: 0,
            error: None,
            leader: in_sync.first().copied(),
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            in_sync: in_sync.to_vec(),
            offline: Vec::new(),
        }];
        let topic = TopicMetadata {
            name: name.into(),
            topic_id: Uuid::ZERO,
            is_internal: false,
            partitions,
        };
        Arc::make_mut(&mut facts.image).topics.insert(name.into(), topic);
    }

    pub(in crate::health) fn node(facts: &mut Facts, id: i32) -> &mut NodeFacts {
        facts.nodes.get_mut(&id).expect("a node of the cluster")
    }

    /// Each finding on a line.
    pub(in crate::health) fn lines(facts: &Facts) -> Vec<String> {
        let findings = crate::health::rules::findings(facts).into_iter();
        findings
            .map(|one| format!("{} {} {}: {}", one.label(), one.subject, one.summary, one.cause))
            .collect()
    }
}
