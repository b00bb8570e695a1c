//! Samples the running nodes and runs the checks on whatever changed since the last sample.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{Handover, MirrorPartition, Notice, Phase};
use ottla_node::inspect::Inspector;
use ottla_replicas::{Partition, ReplicaRole, ReplicaStatus};
use ottla_wire::{TopicIdPartition, TopicPartition};

use super::partition::PartitionHistory;
use super::quorum::QuorumHistory;
use super::snapshot::ReplicaSnapshot;
use super::{changes, recovery};
use crate::exemptions::Exemption;
use crate::scenario::{NodeSpec, Scenario};
use crate::{Violation, coverage};

/// A node that has started and is not stopping. It may be frozen.
pub struct RunningNode<'a> {
    pub id: i32,
    /// Increases with each start.
    pub incarnation: u32,
    pub cluster_id: &'a str,
    pub inspector: &'a Inspector,
}

impl RunningNode<'_> {
    /// Returns the replicas whose logs are open and have not failed.
    pub fn online_replicas(
        &self,
    ) -> impl Iterator<Item = (TopicIdPartition, Arc<Partition>, ReplicaStatus)> {
        self.inspector.replicas().into_iter().filter_map(|replica| {
            let status = replica.status().filter(|status| !status.is_offline)?;
            Some((TopicIdPartition::new(replica.topic_id(), replica.index()), replica, status))
        })
    }
}

/// Everything that has been observed inside one cluster.
#[derive(Default)]
pub struct Invariants {
    nodes: Vec<NodeSpec>,
    /// The topics whose followers may advance their log start offsets on their own.
    expiring_topics: BTreeSet<String>,
    /// The topics for which the scenario sends DeleteRecords.
    trimmed_topics: BTreeSet<String>,
    always_diskless_topics: BTreeSet<String>,
    compacted_topics: BTreeSet<String>,
    may_lose_records: bool,
    /// The incarnation and image of each node in its last sample.
    processes: BTreeMap<NodeId, (u32, Arc<MetadataImage>)>,
    quorum: QuorumHistory,
    /// The voters according to the last active controller.
    voters: Option<Vec<i32>>,
    partitions: BTreeMap<TopicIdPartition, TrackedPartition>,
}

#[derive(Default)]
struct TrackedPartition {
    history: PartitionHistory,
    replicas: BTreeMap<NodeId, ReplicaSnapshot>,
    /// The nodes that have an online replica in the current sample.
    online: Vec<NodeId>,
    has_changed: bool,
    /// The highest log end offset of a leader that went offline. It may have passed a deletion on
    /// to its followers after its last sample.
    unsampled_deletion_max: i64,
    /// Whether a mirror is removing committed records, which suspends the checks.
    is_truncating: bool,
    /// Whether a stop has interrupted that truncation.
    is_partly_truncated: bool,
}

impl TrackedPartition {
    fn on_unsampled(&mut self, last: &ReplicaStatus) {
        if last.role == ReplicaRole::Leader {
            self.unsampled_deletion_max = self.unsampled_deletion_max.max(last.offsets.log_end);
        }
    }
}

impl Invariants {
    pub fn new(scenario: &Scenario) -> Self {
        Self {
            nodes: scenario.cluster.nodes.clone(),
            expiring_topics: scenario.expiring_topics(),
            trimmed_topics: scenario.trimmed_topics(),
            always_diskless_topics: scenario
                .always_diskless_topics()
                .map(|topic| topic.name.clone())
                .collect(),
            compacted_topics: scenario.compacted_topics(),
            ..Self::default()
        }
    }

    /// Allows the loss of committed records, except in the metadata log and in diskless topics.
    pub fn permit_loss(&mut self) {
        self.may_lose_records = true;
    }

    /// Adds topics that get a DeleteRecords request.
    pub fn expect_deletions(&mut self, topics: BTreeSet<String>) {
        self.trimmed_topics.extend(topics);
    }

    /// Sets the nodes that a recovered cluster consists of.
    pub fn expect_nodes(&mut self, nodes: Vec<NodeSpec>) {
        self.nodes = nodes;
    }

    /// Adds a mirrored partition's new state. The history starts again after a truncation.
    pub fn observe_mirror(
        &mut self,
        key: TopicIdPartition,
        before: &MirrorPartition,
        state: &MirrorPartition,
    ) {
        let is_truncating = matches!(state.phase, Phase::Truncating { .. });
        // A single node can complete a truncation within one tick.
        let has_set_aside = state.notices.iter().any(|notice| {
            matches!(notice, Notice::SetAside { .. }) && !before.notices.contains(notice)
        });
        let tracked = self.partitions.entry(key).or_default();
        let mut stop_epochs = std::mem::take(&mut tracked.history.ledger.stop_epochs);
        match state.phase {
            Phase::Aligning(Handover { epoch, .. })
            | Phase::Stopping { epoch, .. }
            | Phase::Stopped(Handover { epoch, .. }) => stop_epochs.push(epoch),
            Phase::Truncating { .. } | Phase::Mirroring => {}
        }
        if tracked.is_truncating != is_truncating || has_set_aside {
            let is_partly_truncated =
                Exemption::StopDuringTruncation.applies_if(!state.phase.follows_source());
            *tracked = TrackedPartition {
                is_truncating,
                is_partly_truncated,
                ..TrackedPartition::default()
            };
        }
        tracked.history.ledger.is_mirrored = true;
        tracked.history.ledger.stop_epochs = stop_epochs;
        tracked.history.mirror_start = state.start_offset.unwrap_or(0);
    }

    /// Checks the safety properties. An unchanged replica costs one comparison.
    pub fn check(&mut self, nodes: &[RunningNode]) -> Result<(), Violation> {
        let previous = self.quorum.newest().cloned();
        for node in nodes {
            self.sample(node)?;
        }
        let Some(image) = self.quorum.newest() else { return Ok(()) };
        let previous = previous.filter(|previous| !Arc::ptr_eq(previous, image));
        if let Some(previous) = &previous {
            changes::report(previous, image);
        }
        for (key, tracked) in &mut self.partitions {
            let is_offline = |node: &NodeId, _: &mut _| !tracked.online.contains(node);
            let offline: Vec<_> = tracked.replicas.extract_if(.., is_offline).collect();
            offline.iter().for_each(|(_, replica)| tracked.on_unsampled(&replica.status));
            tracked.online.clear();
            let has_changed = std::mem::take(&mut tracked.has_changed) || previous.is_some();
            if !has_changed || tracked.is_truncating {
                continue;
            }
            let Some(topic) = image.topics.by_id(key.topic_id) else { continue };
            let Some(metadata) = topic.partition(key.partition) else { continue };
            tracked.history.may_lose_records =
                self.may_lose_records && !self.always_diskless_topics.contains(&*topic.name);
            tracked.history.may_lose_records |= tracked.is_partly_truncated;
            tracked.history.is_diskless = image.diskless_topics().any(|it| it.id == topic.id);
            tracked.history.ledger.is_compacted |= self.compacted_topics.contains(&*topic.name);
            tracked.history.ledger.is_internal = topic.name.starts_with("__");
            tracked.history.check(metadata, &mut tracked.replicas).map_err(|violation| {
                let detail = format!("{}-{}: {}", topic.name, key.partition, violation.detail);
                Violation::new(violation.property, detail)
            })?;
        }
        Ok(())
    }

    /// Like [`Invariants::check`], but also checks the internal consistency of every log.
    pub fn check_consistency(&mut self, nodes: &[RunningNode]) -> Result<(), Violation> {
        for node in nodes {
            for (_, replica, _) in node.online_replicas() {
                if let Some(Err(error)) = replica.with_log(|log| log.check_consistency()) {
                    let detail = format!(
                        "{}-{}: node {}: {error}",
                        replica.topic(),
                        replica.index(),
                        node.id
                    );
                    return Err(Violation::new("log consistency", detail));
                }
            }
        }
        self.check(nodes)
    }

    /// Succeeds if all nodes agree on the metadata and all replicas are in sync. This can hold while
    /// clients are writing. The error says what is missing.
    pub fn replicated(&self, nodes: &[RunningNode]) -> Result<(), String> {
        let image = recovery::agreed_image(&self.nodes, nodes)?;
        recovery::check_partitions(&image, nodes, |_, metadata, replicas| {
            recovery::check_in_sync(metadata, replicas).map(drop)
        })
    }

    /// Like [`Invariants::replicated`], but also requires equal offsets and no unfinished work.
    pub fn recovered(&self, nodes: &[RunningNode]) -> Result<(), String> {
        let image = recovery::agreed_image(&self.nodes, nodes)?;
        recovery::check_partitions(&image, nodes, |key, metadata, replicas| {
            recovery::check_settled(metadata, replicas, self.log_start_max(&image, key))?;
            let tracked = self.partitions.get(&key);
            match tracked.filter(|tracked| tracked.replicas.len() < replicas.len()) {
                Some(tracked) => {
                    Err(format!("only replicas {:?} are readable", tracked.replicas.keys()))
                }
                None => Ok(()),
            }
        })?;
        nodes.iter().try_for_each(recovery::check_background_work)
    }

    /// Succeeds if the replicas of one topic are in sync and have equal offsets.
    pub fn settled(&self, nodes: &[RunningNode], topic: &str) -> Result<(), String> {
        let image = recovery::agreed_image(&self.nodes, nodes)?;
        recovery::check_partitions(&image, nodes, |key, metadata, replicas| {
            if image.topics.id_of(topic) != Some(key.topic_id) {
                return Ok(());
            }
            recovery::check_settled(metadata, replicas, self.log_start_max(&image, key))
        })
    }

    /// Succeeds if only the replicas in directories for which `is_full` holds are out of service.
    pub fn unaffected_replicas_serve(
        &self,
        nodes: &[RunningNode],
        is_full: impl Fn(i32, usize) -> bool,
    ) -> Result<(), String> {
        let image = self.quorum.newest().ok_or("no node is running")?;
        for node in self.nodes.iter().filter(|node| node.is_broker) {
            let has_space = (0..node.directories).any(|index| !is_full(node.id, index));
            if has_space && !image.broker(NodeId(node.id)).is_some_and(|broker| broker.is_active())
            {
                return Err(format!(
                    "broker {} is fenced, although a directory has space",
                    node.id
                ));
            }
        }
        recovery::check_partitions(image, nodes, |_, metadata, replicas| {
            let is_affected =
                |id: &NodeId| replicas.get(id).is_none_or(|status| is_full(id.0, status.directory));
            if metadata.replicas.iter().any(is_affected) {
                return Ok(());
            }
            recovery::check_in_sync(metadata, replicas).map(drop)
        })
    }

    /// Returns the log start offset of each partition's current leader in the last sample.
    pub fn leader_starts(&self) -> impl Iterator<Item = (TopicPartition, i64)> {
        self.partitions.iter().filter_map(|(key, tracked)| {
            let topic = self.quorum.newest()?.topics.by_id(key.topic_id)?;
            let metadata = topic.partition(key.partition)?;
            let status = tracked.replicas.get(&metadata.leader)?.status;
            let serves =
                status.role == ReplicaRole::Leader && status.leader_epoch == metadata.leader_epoch;
            (serves && !tracked.history.ledger.is_internal).then(|| {
                (TopicPartition::new(&*topic.name, key.partition), status.offsets.log_start)
            })
        })
    }

    /// Returns the highest log start offset among the replicas of each partition in the last sample.
    pub fn log_starts(&self) -> impl Iterator<Item = (TopicPartition, i64)> {
        self.partitions.iter().filter_map(|(key, tracked)| {
            let starts = tracked.replicas.values().map(|replica| replica.status.offsets.log_start);
            let start = starts.max().filter(|start| *start > 0)?;
            let topic = self.quorum.newest()?.topics.by_id(key.topic_id)?;
            let partition = TopicPartition::new(&*topic.name, key.partition);
            (!tracked.history.ledger.is_internal).then_some((partition, start))
        })
    }

    /// Returns the topic of each partition in which a non-transactional producer bumped its epoch.
    pub fn topics_with_epoch_bumps(&self) -> impl Iterator<Item = &str> {
        self.partitions.iter().filter_map(|(key, tracked)| {
            let topic = self.quorum.newest()?.topics.by_id(key.topic_id)?;
            let ledger = &tracked.history.ledger;
            (!ledger.is_internal && ledger.has_epoch_bump()).then_some(&*topic.name)
        })
    }

    /// Checks a node's part in the quorum, and updates the snapshots of its replicas.
    fn sample(&mut self, node: &RunningNode) -> Result<(), Violation> {
        let id = NodeId(node.id);
        let image = node.inspector.image();
        let last = self.processes.insert(id, (node.incarnation, Arc::clone(&image)));
        let last = last.filter(|(incarnation, _)| *incarnation == node.incarnation);
        let has_restarted = last.is_none();
        if last.is_none_or(|(_, last)| !Arc::ptr_eq(&last, &image)) {
            self.quorum.check_image(id, &image)?;
        }
        if let Some(epoch) = node.inspector.controller_epoch() {
            self.quorum.check_leader(id, epoch, &image)?;
            let known = self.voters.replace(node.inspector.voters());
            if known.is_some() && known != self.voters {
                coverage::hit("voters changed");
            }
        }

        for (key, replica, status) in node.online_replicas() {
            let tracked = self.partitions.entry(key).or_default();
            tracked.online.push(id);
            if has_restarted || tracked.replicas.get(&id).is_none_or(|last| last.status != status) {
                tracked.has_changed = true;
                let last = tracked.replicas.remove(&id).filter(|_| !has_restarted);
                if let Some(snapshot) = ReplicaSnapshot::take(&replica, status, last) {
                    tracked.replicas.insert(id, snapshot);
                } else {
                    tracked.on_unsampled(&status);
                }
            }
        }
        Ok(())
    }

    /// Returns the highest log start offset that a follower may have, which can exceed the leader's.
    fn log_start_max(&self, image: &MetadataImage, key: TopicIdPartition) -> i64 {
        let topic = image.topics.by_id(key.topic_id);
        if topic.is_some_and(|topic| self.expiring_topics.contains(&*topic.name)) {
            return i64::MAX;
        }
        let is_trimmed = topic.is_some_and(|topic| self.trimmed_topics.contains(&*topic.name));
        self.partitions.get(&key).map_or(0, |tracked| {
            let unsampled = if is_trimmed { tracked.unsampled_deletion_max } else { 0 };
            tracked.history.ledger.deleted_before.max(unsampled)
        })
    }
}
