//! The state that the cluster must reach after the faults stop. Each error says what is missing.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_replicas::{ReplicaRole, ReplicaStatus};
use ottla_wire::TopicIdPartition;

use super::RunningNode;
use super::quorum::have_same_contents;
use crate::exemptions::Exemption;
use crate::scenario::NodeSpec;

/// The job under which a broker lists the records that share groups have dropped.
const DROPS_JOB: &str = "dead-letter-drop";

/// The open replicas of one partition.
pub(super) type Statuses = BTreeMap<NodeId, ReplicaStatus>;

/// Returns the active controller's metadata if all nodes have it and all brokers are unfenced.
pub(super) fn agreed_image(
    expected: &[NodeSpec],
    nodes: &[RunningNode],
) -> Result<Arc<MetadataImage>, String> {
    let active: Vec<_> =
        nodes.iter().filter(|node| node.inspector.is_active_controller()).collect();
    let [controller] = active[..] else {
        return Err(format!("{} controllers are active", active.len()));
    };
    let image = controller.inspector.image();
    for &NodeSpec { id, is_broker, .. } in expected {
        let Some(node) = nodes.iter().find(|node| node.id == id) else {
            return Err(format!("node {id} is not running"));
        };
        if is_broker && !image.broker(NodeId(id)).is_some_and(|broker| broker.is_active()) {
            return Err(format!("broker {id} is unregistered, fenced or shutting down"));
        }
        if !have_same_contents(&node.inspector.image(), &image) {
            return Err(format!("node {id} does not have the active controller's metadata"));
        }
    }
    Ok(image)
}

/// Runs `check` on the current state of every partition in `image`.
pub(super) fn check_partitions(
    image: &MetadataImage,
    nodes: &[RunningNode],
    check: impl Fn(TopicIdPartition, &PartitionImage, &Statuses) -> Result<(), String>,
) -> Result<(), String> {
    let mut statuses: BTreeMap<TopicIdPartition, Statuses> = BTreeMap::new();
    for node in nodes {
        for (key, _, status) in node.online_replicas() {
            statuses.entry(key).or_default().insert(NodeId(node.id), status);
        }
    }
    for topic in image.topics.iter() {
        for (index, metadata) in &topic.partitions {
            let key = TopicIdPartition::new(topic.id, *index);
            check(key, metadata, &statuses.remove(&key).unwrap_or_default())
                .map_err(|reason| format!("{}-{index}: {reason}", topic.name))?;
        }
    }
    match statuses.first_key_value() {
        Some((key, replicas)) => {
            Err(format!("nodes {:?} host the deleted {key:?}", replicas.keys()))
        }
        None => Ok(()),
    }
}

/// Requires a serving leader and a full ISR. Returns the leader's status.
pub(super) fn check_in_sync<'a>(
    metadata: &PartitionImage,
    replicas: &'a Statuses,
) -> Result<&'a ReplicaStatus, String> {
    if metadata.is_reassigning() {
        return Err(format!("a reassignment is in progress: {metadata:?}"));
    }
    for node in &metadata.replicas {
        let reason = match replicas.get(node) {
            None => "is offline",
            Some(status) if status.is_disk_full => "has a full disk",
            Some(status) if status.leader_epoch != metadata.leader_epoch => "is in another epoch",
            Some(_) if !metadata.isr.contains(node) => "is not in the ISR",
            Some(_) => continue,
        };
        return Err(format!("replica {node} {reason}: {metadata:?}"));
    }
    let leader = replicas.get(&metadata.leader).filter(|status| status.role == ReplicaRole::Leader);
    leader.ok_or_else(|| format!("no leader is serving: {metadata:?}"))
}

/// Additionally requires equal offsets and no pending work. A follower's log start offset may be
/// ahead of the leader's up to `log_start_max`.
pub(super) fn check_settled(
    metadata: &PartitionImage,
    replicas: &Statuses,
    log_start_max: i64,
) -> Result<(), String> {
    let leader = check_in_sync(metadata, replicas)?.offsets;
    let log_starts = leader.log_start..=log_start_max.max(leader.log_start);
    for (node, status) in replicas {
        let offsets = status.offsets;
        let reason = if !metadata.replicas.contains(node) {
            "is no longer assigned"
        } else if status.has_isr_proposal {
            "has a pending ISR change"
        } else if offsets.log_end != leader.log_end {
            "has a different log end offset"
        } else if !log_starts.contains(&offsets.log_start) {
            "has a different log start offset"
        } else if offsets.high_watermark != offsets.log_end {
            "has uncommitted records"
        } else if offsets.last_stable != offsets.log_end {
            "has an open transaction"
        } else {
            Exemption::FollowerStartsLater.applies_if(offsets.log_start > leader.log_start);
            continue;
        };
        return Err(format!("replica {node} {reason}: {offsets:?}; the leader has {leader:?}"));
    }
    Ok(())
}

/// Requires that no background job is failing and no log is moving between directories.
pub(super) fn check_background_work(node: &RunningNode) -> Result<(), String> {
    let id = node.id;
    let is_excused = |name| Exemption::DeliveryAttemptsExhausted.applies_if(name == DROPS_JOB);
    if let Some(job) = node.inspector.failing_jobs().iter().find(|job| !is_excused(job.kind.name)) {
        return Err(format!("job {} is failing on node {id}: {}", job.kind.name, job.last_error));
    }
    match node.inspector.replicas().iter().find(|replica| replica.future_usage().is_some()) {
        Some(moving) => Err(format!("node {id} is moving {}-{}", moving.topic(), moving.index())),
        None => Ok(()),
    }
}
