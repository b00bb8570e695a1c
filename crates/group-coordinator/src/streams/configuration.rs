//! The heartbeat steps between updating the member and assigning its tasks: validating the topology
//! and its topics, and bumping the group epoch if necessary.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_wire::ErrorCode;
use ottla_wire::messages::StreamsGroupHeartbeatRequest;
use ottla_wire::messages::streams_group_heartbeat_request::{TaskOffset, Topology as Sent};

use super::state::{Draft, TaskOffsets};
use super::tasks::{TaskId, Tasks};
use super::topology::{ConfiguredTopology, Topology, configure, topology_record};
use crate::group::CauseKind;
use crate::modern::GroupError;

/// The validated topology epoch while topics are missing or incorrectly partitioned.
const NOT_VALIDATED: i32 = -1;

impl Draft<'_> {
    /// Applies the request's topology and task offsets and checks the cluster's topics. Bumps the
    /// group epoch if `force` is set or a change requires a new assignment.
    pub(super) fn configure(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        reported: Option<&Tasks>,
        force: bool,
    ) -> Result<(), GroupError> {
        let topology = self.apply_topology(request.topology.as_ref())?;
        let hash = self.compare_topics(&topology)?;
        let configured = self.group.soft.details.configured.clone();
        let configured = configured.filter(|configured| configured.is_ready());
        let validated = configured.as_ref().map_or(NOT_VALIDATED, |_| topology.epoch);
        if let (Some(configured), Some(reported)) = (configured, reported) {
            check_tasks(&configured, reported)?;
        }
        self.apply_offsets(request)?;
        let configs = self.settings().assignment_configs();
        let has_other_topics = hash != self.group.metadata_hash;
        let has_other_state = validated != self.group.details.validated_topology;
        if has_other_topics || has_other_state {
            self.add_cause(
                CauseKind::TopicsChanged,
                "topics of the topology were created, deleted or changed",
            );
        }
        if force
            || has_other_topics
            || has_other_state
            || configs != self.group.details.assignment_configs
        {
            self.write_next_epoch(hash, validated, &configs);
        }
        Ok(())
    }

    /// Returns the group's topology, which the first member supplies. Later members must send the
    /// same topology or an older epoch.
    fn apply_topology(&mut self, sent: Option<&Sent>) -> Result<Arc<Topology>, GroupError> {
        let known = self.group.details.topology.clone();
        match (known, sent.map(topology_record)) {
            (Some(known), None) => Ok(known),
            (Some(known), Some(sent)) if known.epoch > sent.epoch => Ok(known),
            (Some(known), Some(sent)) if *known == Topology::new(&sent) => Ok(known),
            (Some(_), Some(_)) => {
                let message = "Topology updates are not supported yet.";
                Err(GroupError::new(ErrorCode::InvalidRequest, message))
            }
            (None, Some(sent)) => {
                self.write_topology(sent);
                self.group.details.topology.clone().ok_or_else(without_topology)
            }
            (None, None) => Err(without_topology()),
        }
    }

    /// Reconfigures the topology if topics may have changed, and returns the topics' hash.
    fn compare_topics(&mut self, topology: &Topology) -> Result<i64, GroupError> {
        if !self.is_metadata_stale() && self.group.soft.details.configured.is_some() {
            return Ok(self.group.metadata_hash);
        }
        let hash = self.metadata.hash_of(&topology.topics());
        if hash != self.group.metadata_hash || self.group.soft.details.configured.is_none() {
            let configured = configure(topology, self.metadata)?;
            let soft = &mut self.group.soft;
            let is_missing = !configured.missing.is_empty();
            soft.details.missing_since =
                is_missing.then(|| soft.details.missing_since.unwrap_or(self.now));
            soft.details.configured = Some(Arc::new(configured));
        }
        self.mark_metadata_checked();
        Ok(hash)
    }

    fn apply_offsets(&mut self, request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
        if request.task_offsets.is_none() && request.task_end_offsets.is_none() {
            return Ok(());
        }
        let known = self.group.soft.details.task_offsets.get(&request.member_id);
        let mut offsets = known.map(|known| TaskOffsets::clone(known)).unwrap_or_default();
        if let Some(sent) = &request.task_offsets {
            offsets.offsets = by_task(sent)?;
        }
        if let Some(sent) = &request.task_end_offsets {
            offsets.end_offsets = by_task(sent)?;
        }
        self.group.soft.details.task_offsets.insert(request.member_id.clone(), Arc::new(offsets));
        Ok(())
    }
}

fn without_topology() -> GroupError {
    let message = "The topology is null and the group topology is also null.";
    GroupError::new(ErrorCode::UnknownServerError, message)
}

/// Rejects tasks that are not in the topology.
fn check_tasks(configured: &ConfiguredTopology, reported: &Tasks) -> Result<(), GroupError> {
    for task in reported.active.iter().chain(&reported.standby).chain(&reported.warmup) {
        let TaskId { subtopology, partition } = task;
        let known = configured.subtopologies.get(&**subtopology);
        let message = match known.map(|known| known.tasks) {
            Some(tasks) if (0..tasks).contains(partition) => continue,
            Some(tasks) => format!(
                "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: \
                 {tasks}"
            ),
            None => format!("Subtopology {subtopology} does not exist in the topology."),
        };
        return Err(GroupError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

fn by_task(sent: &[TaskOffset]) -> Result<BTreeMap<TaskId, i64>, GroupError> {
    let mut offsets = BTreeMap::new();
    for TaskOffset { subtopology_id, partition, offset, .. } in sent {
        let task =
            TaskId { subtopology: Arc::from(subtopology_id.as_str()), partition: *partition };
        if offsets.insert(task, *offset).is_some() {
            let message = format!(
                "Task offsets contain a duplicate entry for subtopology {subtopology_id} and partition {partition}."
            );
            return Err(GroupError::new(ErrorCode::InvalidRequest, message));
        }
    }
    Ok(offsets)
}
