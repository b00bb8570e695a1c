//! Properties of a cluster that manages itself: there is only one cluster, and the balancer leaves
//! the operator's reassignments and throttles alone and cleans up its own. Without replication
//! settings, the topics follow the cluster's size.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::{ConfigResource, MetadataImage, PartitionImage};

use super::{RunningNode, require};
use crate::scenario::{Action, AdminOperation, OPERATOR_RATE, Scenario};
use crate::{Violation, coverage, trace};

const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const LISTS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

const MIN_ISR: &str = "min.insync.replicas";

/// The start of the keys under which the balancer records its moves.
const MOVE_PREFIX: &str = "ottla.balancer.move.";

/// Everything that has been observed about a self-managed cluster.
pub struct SelfManagementHistory {
    scenario: Arc<Scenario>,
    cluster_id: Option<String>,
    active_controller: Option<i32>,
    newest: Arc<MetadataImage>,
    /// When the replicas or the leader of a partition last changed, and how.
    pub last_move: (Duration, String),
}

impl SelfManagementHistory {
    pub fn new(scenario: Arc<Scenario>) -> Self {
        Self {
            scenario,
            cluster_id: None,
            active_controller: None,
            newest: Arc::new(MetadataImage::empty()),
            last_move: Default::default(),
        }
    }

    pub fn check(&mut self, nodes: &[RunningNode]) -> Result<(), Violation> {
        // A cluster exists once it has committed a record. Until then, its ID can vanish with the
        // only disk that was formatted for it, but two IDs never exist at the same time.
        if self.cluster_id.is_none() {
            let member = nodes.iter().find(|node| node.inspector.image().provenance.offset >= 0);
            self.cluster_id = member.map(|node| node.cluster_id.to_owned());
        }
        for node in nodes {
            let first = self.cluster_id.as_deref().unwrap_or(nodes[0].cluster_id);
            require!(
                first == node.cluster_id,
                "one cluster",
                "node {} is in cluster {}, but the first cluster was {first}",
                node.id,
                node.cluster_id
            );
            let image = node.inspector.image();
            if image.provenance.offset > self.newest.provenance.offset {
                let before = std::mem::replace(&mut self.newest, Arc::clone(&image));
                self.check_partitions(&before, &image)?;
                check_rates(&before, &image)?;
                check_minimums(&before, &image)?;
            }
        }
        let active = nodes.iter().max_by_key(|node| node.inspector.controller_epoch());
        if let Some(active) = active.filter(|node| node.inspector.is_active_controller())
            && self.active_controller.replace(active.id).is_some_and(|last| last != active.id)
            && balancer_moves(&self.newest).next().is_some()
        {
            coverage::hit("controller failover during moves");
        }
        Ok(())
    }

    /// Returns true if [`Self::last_move`] accounts for all changes in `image`.
    pub fn has_seen(&self, image: &MetadataImage) -> bool {
        self.newest.provenance.offset >= image.provenance.offset
    }

    /// Requires that only the operator's settings are left, and that every partition has its
    /// replication factor. The error says what is wrong.
    pub fn check_leftovers(&self, image: &MetadataImage) -> Result<(), String> {
        if let Some((key, _)) = balancer_moves(image).next() {
            return Err(format!("the balancer has not cleaned up after moving {key}"));
        }
        for (id, values) in image.configs.nodes().filter(|(id, _)| id.is_valid()) {
            for (key, value) in values.iter() {
                let is_expected = match image.broker(id) {
                    Some(_) => RATES.contains(&key.as_str()) && value == OPERATOR_RATE,
                    None => key == "ottla.retired.directories",
                };
                if !is_expected {
                    return Err(format!("node {id} still has {key}={value}"));
                }
            }
        }
        for topic in image.topics.iter() {
            let spec = self.scenario.topics.iter().find(|spec| spec.name == *topic.name);
            for key in LISTS {
                let found = image.configs.topic(&topic.name).and_then(|values| values.get(key));
                let expected = spec.and_then(|spec| spec.setting(key));
                if found.map(String::as_str) != expected {
                    return Err(format!("{} has {key}={found:?}, not {expected:?}", topic.name));
                }
            }
        }
        self.check_replication(image)
    }

    /// Requires that every topic has its replication factor, and its default minimum ISR.
    pub fn check_replication(&self, image: &MetadataImage) -> Result<(), String> {
        for topic in image.topics.iter() {
            let spec = self.scenario.topics.iter().find(|spec| spec.name == *topic.name);
            let internal = self.scenario.cluster.internal_replication_factor;
            let mut factor = spec.map_or(internal, |spec| spec.replication_factor) as usize;
            let is_diskless = spec.is_some_and(|spec| spec.enables("ottla.diskless.enable"));
            if self.scenario.has_default_replication() && !is_diskless {
                factor = image.brokers.len().min(3);
                let found = min_isr(image, &topic.name);
                if found != (factor == 3).then_some("2") {
                    return Err(format!("{} has {MIN_ISR}={found:?}", topic.name));
                }
            }
            if let Some(other) = topic.partitions.values().find(|it| it.replicas.len() != factor) {
                return Err(format!("{} should have {factor} replicas: {other:?}", topic.name));
            }
        }
        Ok(())
    }

    fn check_partitions(
        &mut self,
        before: &MetadataImage,
        after: &MetadataImage,
    ) -> Result<(), Violation> {
        let own_moves: BTreeMap<_, _> = balancer_moves(before).collect();
        for topic in after.topics.iter() {
            for (index, new) in &topic.partitions {
                let old = before.partition(topic.id, *index);
                if old.is_some_and(|old| old.replicas == new.replicas && old.leader == new.leader) {
                    continue;
                }
                let name = format!("{}-{index}", topic.name);
                let change = format!("{name} is on {:?} with leader {}", new.replicas, new.leader);
                self.last_move = (trace::now(), change);
                let Some(old) = old.filter(|old| old.is_reassigning()) else { continue };
                let requested = self.operator_targets(&topic.name, *index);
                let wanted = target(old);
                let listed: Vec<_> = wanted.iter().map(i32::to_string).collect();
                let listed = format!(";{};", listed.join(","));
                let is_balancers = own_moves.get(&*name).is_some_and(|own| own.contains(&listed));
                // In more steps, the reassignment and a later move could both have finished.
                let steps = new.partition_epoch.0 - old.partition_epoch.0;
                // A diskless failover replaces a replica, even one that the operator has chosen.
                let is_failover = !old.has_leader()
                    && new.has_leader()
                    && !old.replicas.contains(&new.leader)
                    && after.diskless_topics().any(|diskless| diskless.id == topic.id);
                // The operator's next reassignment can finish in one step, and free the partition.
                let is_replaced = origin(new) != origin(old)
                    && requested
                        .iter()
                        .any(|ids| ids.iter().copied().collect::<BTreeSet<_>>() == origin(new));
                let is_exempt = is_balancers || is_failover || is_replaced;
                if requested.contains(&&wanted) && !is_exempt && steps <= 2 {
                    coverage::hit("operator's reassignment continues");
                    require!(
                        requested.contains(&&target(new))
                            || wanted.iter().all(|id| new.replicas.contains(&NodeId(*id))),
                        "operator's reassignment",
                        "{name} was moving to {wanted:?}, but is now {new:?}"
                    );
                }
            }
        }
        Ok(())
    }

    /// Returns the replica lists that the operator may request for a partition.
    fn operator_targets(&self, name: &str, index: i32) -> Vec<&Vec<i32>> {
        let targets = self.scenario.steps.iter().filter_map(|step| match &step.action {
            Action::Admin(AdminOperation::Reassign { topic, partition, replicas }) => {
                (self.scenario.topics[*topic].name == name && *partition == index)
                    .then_some(replicas)
            }
            _ => None,
        });
        targets.collect()
    }
}

/// Checks that the operator's rates stay until their broker is unregistered.
fn check_rates(before: &MetadataImage, after: &MetadataImage) -> Result<(), Violation> {
    for id in after.brokers.keys() {
        for key in RATES {
            let rate = |image: &MetadataImage| {
                image.configs.get(&ConfigResource::broker(*id))?.get(key).cloned()
            };
            if rate(before).is_some_and(|rate| rate == OPERATOR_RATE) {
                require!(
                    rate(after) == rate(before),
                    "operator's throttle",
                    "broker {id} has {key}={:?} instead of {OPERATOR_RATE}",
                    rate(after)
                );
            }
        }
    }
    Ok(())
}

/// Checks that a topic's minimum ISR does not rise while a partition is still gaining its replicas.
fn check_minimums(before: &MetadataImage, after: &MetadataImage) -> Result<(), Violation> {
    for old in before.topics.iter() {
        let Some(new) = after.topics.by_id(old.id) else { continue };
        match (min_isr(before, &old.name), min_isr(after, &old.name)) {
            (None, Some(_)) => coverage::hit("minimum ISR rises"),
            (Some(_), None) => {
                coverage::hit("minimum ISR falls");
                continue;
            }
            _ => continue,
        }
        for (index, partition) in &old.partitions {
            let later = new.partition(*index).expect("a topic keeps its partitions");
            require!(
                origin(partition).len() >= 3 || origin(later).len() >= 3,
                "minimum ISR follows the replicas",
                "the minimum of {} has risen, but partition {index} is {later:?}",
                old.name
            );
        }
    }
    Ok(())
}

fn min_isr<'a>(image: &'a MetadataImage, topic: &str) -> Option<&'a str> {
    image.configs.topic(topic)?.get(MIN_ISR).map(String::as_str)
}

/// Returns the partitions that the balancer is moving, each with the record of its move.
fn balancer_moves(image: &MetadataImage) -> impl Iterator<Item = (&str, &String)> {
    let values = image.configs.get(&ConfigResource::broker(NodeId::NONE)).into_iter();
    let entries = values.flat_map(|values| values.iter());
    entries.filter_map(|(key, value)| Some((key.strip_prefix(MOVE_PREFIX)?, value)))
}

/// Returns the replicas that a partition has once its reassignment is complete.
fn target(partition: &PartitionImage) -> Vec<i32> {
    let staying = partition.replicas.iter().filter(|id| !partition.removing.contains(id));
    staying.map(|id| id.0).collect()
}

/// Returns the replicas that the partition had before its reassignment, if any.
fn origin(partition: &PartitionImage) -> BTreeSet<i32> {
    let original = partition.replicas.iter().filter(|id| !partition.adding.contains(id));
    original.map(|id| id.0).collect()
}
