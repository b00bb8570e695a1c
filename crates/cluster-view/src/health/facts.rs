//! A snapshot of the cluster state that the health rules evaluate. Performs no I/O.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Display;
use std::sync::Arc;

use ottla_client::admin::{LogDirDescription, QuorumInfo};
use ottla_client::cluster::{MetadataImage, PartitionMetadata, TopicMetadata};
use ottla_client::wire::additions::JobFailure;
use ottla_client::{Error, ErrorCode, ErrorKind, PerItem, TopicPartition};
use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_mirror::protocol::PartitionStatus;

use crate::activity::Event;
use crate::format::{count, pluralize};
use crate::groups::Group;
use crate::moves::status::BalancerStatus;
use crate::services::connect::Connector;
use crate::services::sql::Query;
use crate::topics::is_internal;
use crate::traffic::NodeReport;
use crate::transactions::IdleTransaction;

/// A volume is considered full when its free space is below both this value and 1% of its size.
const FREE_BYTES_MIN: i64 = 256_000_000;
/// A small volume is also full when a batch of the default `max.message.bytes` does not fit.
const BATCH_BYTES: i64 = 1_100_000;

/// Time without a fetch after which a controller is considered unavailable. Followers fetch twice
/// per second.
const VOTER_TIMEOUT_MS: i64 = 10_000;

/// Facts about a cluster. If a source did not respond, its fields are empty and it is listed in
/// [`Facts::gaps`].
#[derive(Debug, Default)]
pub struct Facts {
    pub now_ms: i64,
    pub image: Arc<MetadataImage>,
    /// Controllers and brokers, including fenced brokers.
    pub nodes: BTreeMap<i32, NodeFacts>,
    /// The quorum, or the reason why the controllers did not respond. `None` if the user is not
    /// authorized.
    pub(super) quorum: Option<Result<QuorumInfo, String>>,
    /// Partitions being reassigned, each with the number of replicas being added.
    pub(super) moving: HashMap<TopicPartition, usize>,
    /// The state is `off` if the controllers have no balancer or did not respond.
    pub(super) balancer: BalancerStatus,
    /// `min.insync.replicas` for each topic with an out-of-sync replica.
    pub(super) min_in_sync: HashMap<String, usize>,
    /// Single-replica diskless topics.
    pub(super) diskless: HashSet<String>,
    pub groups: Vec<Group>,
    /// Whether every broker has listed its groups.
    pub(super) has_all_coordinators_answered: bool,
    /// Upcoming retention deletions in partitions where a group has lag.
    pub(super) deletions: HashMap<TopicPartition, Deletion>,
    /// Open transactions whose producers have been idle for a while.
    pub(super) transactions: Vec<IdleTransaction>,
    pub connectors: Vec<Connector>,
    /// Connectors that are known only from a status topic, by the group ID of their workers.
    pub group_connectors: BTreeMap<String, Vec<Connector>>,
    pub queries: Vec<Query>,
    pub(super) push_queries: Vec<Query>,
    pub(super) idle_work: Vec<IdleWork>,
    /// Records that queries skipped recently, by query ID.
    pub(super) skipped_records: BTreeMap<String, SkippedRecords>,
    /// The partitions of cluster mirrors, ordered by mirror.
    pub(super) mirrors: Vec<PartitionStatus>,
    pub(super) events: Vec<Event>,
    /// Background jobs that keep failing, by name and node.
    pub(super) failing_jobs: BTreeMap<(String, i32), JobFailure>,
    pub(super) ineffective_settings: IneffectiveSettings,
    /// Brokers whose metadata is out of date. The other facts do not come from these brokers.
    pub(super) stale_views: Vec<StaleView>,
    /// The cluster IDs of the bootstrap servers that belong to other clusters, by address.
    pub(super) other_clusters: BTreeMap<String, String>,
    pub gaps: Vec<Gap>,
}

/// How a broker's metadata differs from the newest metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StaleView {
    pub(super) broker: i32,
    pub(super) newest_broker: i32,
    /// The number of brokers that are active in only one of the two.
    pub(super) brokers: usize,
    /// The number of partitions with a different leader epoch or ISR.
    pub(super) partitions: usize,
}

/// A broker, a controller, or both.
#[derive(Debug, Default)]
pub struct NodeFacts {
    /// Client address. `None` for a controller-only node.
    pub address: Option<String>,
    pub rack: Option<String>,
    pub is_fenced: bool,
    /// The reason why an unfenced broker did not respond.
    pub request_error: Option<String>,
    /// Whether the broker is known to be running although it did not respond.
    pub(super) is_unreachable: bool,
    pub directories: PerItem<String, LogDirDescription>,
    pub report: Option<NodeReport>,
}

/// Connectors or queries that should be running, and are not.
#[derive(Debug)]
pub(super) struct IdleWork {
    pub(super) kind: WorkKind,
    /// The topic that stores them.
    pub(super) topic: String,
    /// The connectors, or the views, streams and tables that the queries write.
    pub(super) names: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkKind {
    Connectors,
    /// The connectors of a dedicated MirrorMaker process.
    MirrorMaker,
    Queries,
}

/// Records that retention will delete.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deletion {
    pub(super) before_offset: i64,
    pub(super) within_ms: i64,
    pub(super) retention_ms: i64,
}

/// Records skipped by a query.
#[derive(Clone, Debug, Default)]
pub(super) struct SkippedRecords {
    pub(super) count: usize,
    /// Why the most recent record was skipped.
    pub(super) reason: String,
    pub(super) record: Option<(TopicPartition, i64)>,
}

/// Something that could not be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub part: String,
    pub reason: String,
    /// True if the source should have responded. False if the user is not authorized or the broker
    /// does not support the request.
    pub is_fault: bool,
}

impl Gap {
    pub fn fault(part: impl Display, reason: impl Display) -> Self {
        Self { part: part.to_string(), reason: reason.to_string(), is_fault: true }
    }

    pub fn limit(part: impl Display, reason: impl Display) -> Self {
        Self { is_fault: false, ..Self::fault(part, reason) }
    }

    /// Converts a request error to a gap.
    pub(super) fn from_error(part: impl Display, error: &Error) -> Self {
        match error.code() {
            Some(code) if code.name().ends_with("AUTHORIZATION_FAILED") => {
                Self::limit(part, format_args!("the user lacks a permission ({})", code.name()))
            }
            code if code == Some(ErrorCode::UnsupportedVersion)
                || error.kind() == ErrorKind::Unsupported =>
            {
                Self::limit(part, "this broker does not support the request")
            }
            _ => Self::fault(part, error),
        }
    }
}

impl NodeFacts {
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.is_fenced || self.request_error.is_some()
    }

    /// Returns the free and total bytes of the volume with the least free space.
    #[must_use]
    pub fn disk_space(&self) -> Option<(i64, i64)> {
        let online = self.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok());
        online.filter_map(|directory| directory.usable_bytes.zip(directory.total_bytes)).min()
    }

    /// Returns the paths of the log directories whose volume is full.
    pub(super) fn full_directories(&self) -> Vec<&str> {
        let is_full = |(free, total): (i64, i64)| {
            free < (total / 100).min(FREE_BYTES_MIN) || free < (total / 8).min(BATCH_BYTES)
        };
        let online = self.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok());
        online
            .filter(|directory| {
                directory.usable_bytes.zip(directory.total_bytes).is_some_and(is_full)
            })
            .map(|directory| directory.path.as_str())
            .collect()
    }
}

/// The numbers of partitions that a broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeaderCounts {
    /// Partitions that [`Facts::summary`] counts.
    pub external: usize,
    pub internal: usize,
}

impl LeaderCounts {
    #[must_use]
    pub fn total(self) -> usize {
        self.external + self.internal
    }
}

impl Facts {
    /// Returns all partitions with their topics.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&TopicMetadata, &PartitionMetadata)> {
        self.image
            .topics
            .values()
            .flat_map(|topic| topic.partitions.iter().map(move |item| (topic, item)))
    }

    /// Returns the node, topic, partition and group counts as phrases, excluding internal topics.
    #[must_use]
    pub fn summary(&self) -> [String; 4] {
        let topics = self.image.topics.values().filter(|topic| !is_internal(topic)).count();
        let mut all = 0_usize;
        let mut under_replicated = 0_usize;
        for (topic, partition) in self.partitions().filter(|(topic, _)| !is_internal(topic)) {
            all += 1;
            under_replicated += usize::from(
                partition.leader.is_none()
                    || partition.in_sync.len() < self.settled_replicas(topic, partition),
            );
        }
        let partitions = match (all, under_replicated) {
            (0, _) => pluralize(all, "partition"),
            (_, 0) => format!("{} in sync", pluralize(all, "partition")),
            _ => format!(
                "{} of {} not in sync",
                count(under_replicated),
                pluralize(all, "partition")
            ),
        };
        [
            pluralize(self.nodes.len(), "node"),
            pluralize(topics, "topic"),
            partitions,
            pluralize(self.groups.len(), "group"),
        ]
    }

    /// Returns the number of a partition's replicas, without those that a reassignment is adding.
    pub(super) fn settled_replicas(
        &self,
        topic: &TopicMetadata,
        partition: &PartitionMetadata,
    ) -> usize {
        let key = TopicPartition::new(&*topic.name, partition.partition);
        partition.replicas.len().saturating_sub(self.moving.get(&key).copied().unwrap_or(0))
    }

    /// Counts the partitions that a broker leads.
    #[must_use]
    pub fn leader_counts(&self, broker: i32) -> LeaderCounts {
        let mut counts = LeaderCounts::default();
        let led = self.partitions().filter(|(_, partition)| partition.leader == Some(broker));
        for (topic, _) in led {
            if is_internal(topic) {
                counts.internal += 1;
            } else {
                counts.external += 1;
            }
        }
        counts
    }

    /// Returns the number of out-of-sync replicas on a broker, excluding partitions being
    /// reassigned.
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

    /// Describes a node's roles and state.
    #[must_use]
    pub fn role(&self, id: i32) -> String {
        let quorum = self.quorum.as_ref().and_then(|quorum| quorum.as_ref().ok());
        let is_voter =
            quorum.is_some_and(|quorum| quorum.voters.iter().any(|voter| voter.id == id));
        let is_active = quorum.is_some_and(|quorum| quorum.leader_id == id);
        let node = self.nodes.get(&id);
        let is_unresponsive = node.is_some_and(|node| node.request_error.is_some())
            || self.unavailable_voters().contains(&id);
        let is_fenced = node.is_some_and(|node| node.is_fenced);
        let words = [
            (node.is_some_and(|node| node.address.is_some()), "broker"),
            (is_voter, if is_active { "active controller" } else { "controller" }),
            (is_fenced || is_unresponsive, if is_fenced { "fenced" } else { "no answer" }),
        ];
        words
            .iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, word)| *word)
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Returns the voters that are not fetching from the active controller.
    pub(super) fn unavailable_voters(&self) -> Vec<i32> {
        let Some(Ok(quorum)) = &self.quorum else { return Vec::new() };
        let followers = quorum.voters.iter().filter(|voter| voter.id != quorum.leader_id);
        let absent = followers.filter(|voter| {
            self.since_last_fetch_ms(voter.id).is_none_or(|ms| ms > VOTER_TIMEOUT_MS)
        });
        absent.map(|voter| voter.id).collect()
    }

    /// Returns the time since the active controller last heard from a node, measured on the
    /// controller's clock.
    pub(super) fn since_last_fetch_ms(&self, id: i32) -> Option<i64> {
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

    /// Returns a healthy cluster of combined broker and controller nodes.
    pub(in crate::health) fn cluster(nodes: i32) -> Facts {
        let voter =
            |id| QuorumReplica { id, last_fetch_ms: Some(NOW_MS), ..QuorumReplica::default() };
        let quorum = QuorumInfo {
            leader_id: 1,
            voters: (1..=nodes).map(voter).collect(),
            ..QuorumInfo::default()
        };
        let node = |id| {
            let address = Some(format!("host-{id}:9092"));
            let report = Some(NodeReport::default());
            (id, NodeFacts { address, report, ..NodeFacts::default() })
        };
        Facts {
            now_ms: NOW_MS,
            nodes: (1..=nodes).map(node).collect(),
            quorum: Some(Ok(quorum)),
            ..Facts::default()
        }
    }

    /// Adds a single-partition topic, led by the first in-sync replica.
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
        facts.nodes.get_mut(&id).expect("the node is in the cluster")
    }

    /// Formats each finding as one line.
    pub(in crate::health) fn lines(facts: &Facts) -> Vec<String> {
        let findings = crate::health::rules::findings(facts).into_iter();
        findings
            .map(|item| {
                format!("{} {} {}: {}", item.label(), item.subject, item.summary, item.cause)
            })
            .collect()
    }
}
