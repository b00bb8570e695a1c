//! Clamps offsets to this cluster's logs, and passes them to this broker's coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_broker::mirrored_offsets::{
    CopiedPartitions, CopyOffsets, CopyOutcome, LogBounds, MirroredOffset,
};
use ottla_client_core::admin::CommittedOffset;
use ottla_coordinator_runtime::{OFFSETS_TOPIC, partition_for};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_mirror::state::{MirrorPartition, Phase};
use ottla_wire::{ErrorCode, TopicIdPartition, TopicPartition};
use tokio::time::{Instant, sleep};

use super::report::Report;
use super::{Mode, SourceGroup, Topics};
use crate::host::HostParts;
use crate::source::MirrorError;

/// How long a step waits for a new topic, leader or coordinator.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The offsets of a request are one batch, which must stay below 1 MB with 4 KB of metadata each.
const REQUEST_OFFSETS_MAX: usize = 200;

/// The leaders of `__consumer_offsets`.
#[derive(PartialEq, Eq)]
pub(super) struct Coordinators {
    node_id: NodeId,
    leaders: Vec<(NodeId, LeaderEpoch)>,
}

/// The logs for which a round has offsets.
pub(super) struct Destination<'a> {
    host: &'a HostParts,
    topics: &'a Topics,
    bounds: BTreeMap<TopicPartition, LogBounds>,
    /// When to stop retrying coordinators.
    deadline: Instant,
}

impl Coordinators {
    pub async fn find_or_create(host: &HostParts) -> Result<Self, MirrorError> {
        host.broker.create_offsets_topic().await;
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            if let Some(coordinators) = Self::find(host) {
                return Ok(coordinators);
            }
            if !back_off(deadline).await {
                return Err(MirrorError::Unavailable(format!(
                    "{OFFSETS_TOPIC} cannot be created on the destination. It needs as many brokers \
                     as offsets.topic.replication.factor."
                )));
            }
        }
    }

    fn find(host: &HostParts) -> Option<Self> {
        let image = host.image();
        let topic = image.topics.by_name(OFFSETS_TOPIC)?;
        let partitions = (0..i32::MAX).map_while(|index| topic.partition(index));
        let leaders: Vec<_> = partitions.map(|each| (each.leader, each.leader_epoch)).collect();
        (!leaders.is_empty()).then_some(Self { node_id: host.node_id, leaders })
    }

    pub fn is_local(&self, group_id: &str) -> bool {
        let count = i32::try_from(self.leaders.len()).unwrap_or(i32::MAX);
        self.leaders[partition_for(group_id, count).unsigned_abs() as usize].0 == self.node_id
    }

    /// Fails if some groups may not have been in any broker's round.
    pub fn check(&self, host: &HostParts) -> Result<(), MirrorError> {
        let problem = if self.leaders.iter().any(|(leader, _)| !leader.is_valid()) {
            "has no leader"
        } else if Self::find(host).as_ref() != Some(self) {
            "has just changed its leader"
        } else {
            return Ok(());
        };
        Err(MirrorError::Unavailable(format!(
            "A partition of {OFFSETS_TOPIC} {problem} on the destination."
        )))
    }
}

impl<'a> Destination<'a> {
    /// Reads the bounds of the logs that are copies of the source's, and reports the other logs. The
    /// leader epoch ties the bounds to the phase, so they never include records from after a stop.
    pub async fn new(
        host: &'a HostParts,
        topics: &'a Topics,
        mut missing: BTreeSet<TopicPartition>,
        report: &mut Report,
    ) -> Self {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut bounds = BTreeMap::new();
        loop {
            let image = host.image();
            let mut ready = Vec::new();
            missing.retain(|partition| {
                let topic_id = topics[&*partition.topic].id;
                let state = MirrorPartition::find(
                    &image,
                    TopicIdPartition::new(topic_id, partition.partition),
                );
                let Some(state) = state.filter(|state| state.phase.follows_source()) else {
                    return false;
                };
                if state.failure.is_some() {
                    report.skip_topic(&partition.topic, "A partition has failed.");
                    return false;
                }
                if state.phase == Phase::Mirroring
                    && let Some(topic) = image.topics.by_id(topic_id)
                    && let Some(current) = topic.partition(partition.partition)
                {
                    ready.push((partition.clone(), current.leader_epoch));
                }
                true
            });
            bounds.extend(host.broker.log_bounds(&ready).await);
            missing.retain(|partition| !bounds.contains_key(partition));
            if missing.is_empty() || !back_off(deadline).await {
                break;
            }
        }
        for partition in missing {
            report.skip_topic(&partition.topic, "A partition is unavailable on the destination.");
        }
        Self { host, topics, bounds, deadline: Instant::now() + RETRY_TIMEOUT }
    }

    /// Copies or compares a group's offsets.
    pub async fn copy(
        &self,
        group: &SourceGroup,
        mode: Mode,
    ) -> Result<Vec<(TopicPartition, LogBounds, CopyOutcome)>, MirrorError> {
        let mut offsets = Vec::new();
        for (partition, committed) in &group.offsets {
            let Some(bounds) = self.bounds.get(partition) else { continue };
            let (offset, leader_epoch) = clamp(committed, *bounds);
            offsets.push(MirroredOffset {
                partition: partition.clone(),
                topic_id: self.topics[&*partition.topic].id,
                offset,
                leader_epoch,
                metadata: committed.metadata.clone(),
            });
        }
        let mut results = Vec::with_capacity(offsets.len());
        for offsets in offsets.chunks(REQUEST_OFFSETS_MAX) {
            let request = CopyOffsets {
                group_id: group.id.clone(),
                is_share_group: group.is_share_group,
                only_compares: mode == Mode::Compare,
                offsets: offsets.to_vec(),
            };
            let outcomes = self.send(&request).await?;
            for (copy, outcome) in offsets.iter().zip(outcomes) {
                results.push((copy.partition.clone(), self.bounds[&copy.partition], outcome));
            }
        }
        Ok(results)
    }

    async fn send(&self, request: &CopyOffsets) -> Result<Vec<CopyOutcome>, MirrorError> {
        let group_id = &request.group_id;
        loop {
            let code = match self.host.broker.copy_offsets(request).await {
                Ok(outcomes) => return Ok(outcomes),
                Err(code) => code,
            };
            if code == ErrorCode::UnsupportedVersion {
                return Err(MirrorError::Failed(format!(
                    "Group '{group_id}' is a share group, but share groups are disabled on the \
                     destination. Upgrade share.version, or add the group to groups.exclude."
                )));
            }
            if !back_off(self.deadline).await {
                return Err(MirrorError::Unavailable(format!(
                    "The destination's coordinator for group '{group_id}' responded with {}.",
                    code.name()
                )));
            }
        }
    }
}

pub(super) async fn copied_partitions(host: &HostParts) -> Result<CopiedPartitions, MirrorError> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        let result = host.broker.copied_partitions().await;
        if result.is_ok() || !back_off(deadline).await {
            return result.map_err(|code| {
                MirrorError::Unavailable(format!(
                    "A group coordinator on the destination responded with {}.",
                    code.name()
                ))
            });
        }
    }
}

/// Returns the offset and leader epoch to store. A consumer checks the epoch against the log, and
/// ignores metadata with a lower epoch (KIP-320). The epoch is therefore dropped if it belongs to
/// another offset, or if the log has not reached it.
fn clamp(committed: &CommittedOffset, bounds: LogBounds) -> (i64, LeaderEpoch) {
    if committed.offset < 0 {
        return (committed.offset, LeaderEpoch::NONE);
    }
    let offset = committed.offset.max(bounds.start).min(bounds.end);
    let epoch = committed.leader_epoch.map(LeaderEpoch);
    let epoch = epoch.filter(|epoch| offset == committed.offset && *epoch <= bounds.last_epoch);
    (offset, epoch.unwrap_or(LeaderEpoch::NONE))
}

/// Waits before a retry. Returns false instead if the deadline has passed.
async fn back_off(deadline: Instant) -> bool {
    if Instant::now() >= deadline {
        return false;
    }
    sleep(RETRY_INTERVAL).await;
    true
}
