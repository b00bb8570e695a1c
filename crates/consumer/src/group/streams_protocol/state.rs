//! Member state for a streams group, and the heartbeats that report it. Performs no I/O.
//!
//! A task is reported as owned as soon as a response assigns it, even before the caller has created
//! it. Otherwise the coordinator could immediately give the unreported task to another member while
//! this member is still starting it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_wire::messages::streams_group_heartbeat_request::{
    Endpoint, KeyValue, TaskIds, TaskOffset, Topology,
};
use ottla_wire::messages::streams_group_heartbeat_response::{
    EndpointToPartitions, TaskIds as AssignedIds,
};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::view::{StreamsGroupView, StreamsStatus, StreamsTask, StreamsTasks, TaskOffsets};
use crate::config::ConsumerConfig;
use crate::group::GroupMetadata;

/// The endpoint information epoch used when a member has no valid endpoint information.
const NO_ENDPOINTS: i32 = -1;

/// The information that a member sends when it joins.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StreamsMemberConfig {
    /// The application's topology. The coordinator rejects a member whose topology differs from the
    /// group's.
    pub topology: Topology,
    /// The ID shared by all members in one process, which also share the process's on-disk state.
    pub process_id: String,
    /// The host and port from `application.server`.
    pub endpoint: Option<(String, u16)>,
    /// The `client.tag.*` settings, without their prefix.
    pub client_tags: BTreeMap<String, String>,
    /// Whether to ask all members to shut down.
    pub shutdown_application: bool,
}

impl StreamsMemberConfig {
    /// Creates a configuration with no endpoint and no client tags.
    pub fn new(topology: Topology, process_id: impl Into<String>) -> Self {
        Self {
            topology,
            process_id: process_id.into(),
            endpoint: None,
            client_tags: BTreeMap::new(),
            shutdown_application: false,
        }
    }
}

/// A single membership, lasting from the first heartbeat until the member is fenced or leaves.
#[derive(Debug)]
pub(super) struct MemberState {
    /// Fields of the first heartbeat.
    join_request: StreamsGroupHeartbeatRequest,
    /// Member epoch; 0 until the coordinator has assigned one.
    epoch: i32,
    assigned: StreamsTasks,
    state: ReportedState,
    /// State that the coordinator has acknowledged.
    acknowledged: Option<ReportedState>,
    /// The state sent in the in-flight heartbeat.
    in_flight: Option<ReportedState>,
    endpoints: Vec<EndpointToPartitions>,
    endpoint_epoch: i32,
}

#[derive(Clone, Debug)]
struct ReportedState {
    /// The assigned tasks, plus revoked tasks that the caller has not released yet.
    owned: StreamsTasks,
    offsets: TaskOffsets,
}

impl MemberState {
    pub(super) fn new(
        member: StreamsMemberConfig,
        consumer: &ConsumerConfig,
        offsets: TaskOffsets,
    ) -> Self {
        let tags = member.client_tags.into_iter().map(|(key, value)| KeyValue {
            key,
            value,
            ..KeyValue::default()
        });
        let endpoint = |(host, port)| Endpoint { host, port, ..Endpoint::default() };
        let timeout = consumer.poll_interval_max.as_millis();
        let joining = StreamsGroupHeartbeatRequest {
            rack_id: Some(consumer.client.rack.clone()).filter(|rack| !rack.is_empty()),
            rebalance_timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
            topology: Some(member.topology),
            process_id: Some(member.process_id),
            user_endpoint: member.endpoint.map(endpoint),
            client_tags: Some(tags.collect()),
            shutdown_application: member.shutdown_application,
            ..StreamsGroupHeartbeatRequest::default()
        };
        Self {
            join_request: joining,
            epoch: 0,
            assigned: StreamsTasks::default(),
            state: ReportedState { owned: StreamsTasks::default(), offsets },
            acknowledged: None,
            in_flight: None,
            endpoints: Vec::new(),
            endpoint_epoch: NO_ENDPOINTS,
        }
    }

    /// Sets the tasks that the caller still holds. All other tasks are released unless they are
    /// assigned.
    pub(super) fn set_held(&mut self, held: &StreamsTasks) {
        self.state.owned = held.union(&self.assigned);
    }

    /// Sets the offsets for the next heartbeat.
    pub(super) fn set_offsets(&mut self, offsets: TaskOffsets) {
        self.state.offsets = offsets;
    }

    /// Returns whether the owned tasks differ from what the coordinator has acknowledged. Offset
    /// changes can wait for the next regular heartbeat.
    pub(super) fn has_unreported_changes(&self) -> bool {
        self.acknowledged.as_ref().is_none_or(|known| known.owned != self.state.owned)
    }

    /// Builds the next heartbeat. It contains only the changes, or the full state after a failed
    /// heartbeat.
    pub(super) fn next_heartbeat(
        &mut self,
        metadata: &GroupMetadata,
    ) -> StreamsGroupHeartbeatRequest {
        let mut request = match self.epoch {
            0 => self.join_request.clone(),
            _ => StreamsGroupHeartbeatRequest::default(),
        };
        request.group_id.clone_from(&metadata.group_id);
        request.member_id.clone_from(&metadata.member_id);
        request.instance_id.clone_from(&metadata.instance_id);
        request.member_epoch = self.epoch;
        request.endpoint_information_epoch = self.endpoint_epoch;
        request.shutdown_application = self.join_request.shutdown_application;
        let ReportedState { owned, offsets } = &self.state;
        if self.epoch == 0 || self.has_unreported_changes() {
            request.active_tasks = Some(to_task_ids(&owned.active));
            request.standby_tasks = Some(to_task_ids(&owned.standby));
            request.warmup_tasks = Some(to_task_ids(&owned.warmup));
        }
        if self.acknowledged.as_ref().is_none_or(|known| known.offsets != *offsets) {
            request.task_offsets = Some(to_task_offsets(&offsets.positions));
            request.task_end_offsets = Some(to_task_offsets(&offsets.ends));
        }
        self.in_flight = Some(self.state.clone());
        request
    }

    /// Applies a response. If it omits the tasks or endpoints, they are unchanged.
    pub(super) fn heartbeat_succeeded(
        &mut self,
        metadata: GroupMetadata,
        response: StreamsGroupHeartbeatResponse,
    ) -> StreamsGroupView {
        self.acknowledged = self.in_flight.take();
        self.epoch = response.member_epoch;
        if response.active_tasks.is_some() {
            self.assigned = StreamsTasks {
                active: parse_tasks(response.active_tasks),
                standby: parse_tasks(response.standby_tasks),
                warmup: parse_tasks(response.warmup_tasks),
            };
            self.state.owned = self.state.owned.union(&self.assigned);
        }
        self.endpoint_epoch = response.endpoint_information_epoch;
        if let Some(endpoints) = response.partitions_by_user_endpoint {
            self.endpoints = endpoints;
        }
        let statuses = response
            .status
            .into_iter()
            .flatten()
            .map(|one| (StreamsStatus::from_code(one.status_code), one.status_detail));
        let duration = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        StreamsGroupView {
            metadata: GroupMetadata { generation: self.epoch, ..metadata },
            tasks: self.assigned.clone(),
            statuses: statuses.collect(),
            endpoints: self.endpoints.clone(),
            heartbeat_interval: duration(response.heartbeat_interval_ms),
            task_offset_interval: duration(response.task_offset_interval_ms),
        }
    }

    /// Records that the heartbeat failed or its response was lost.
    pub(super) fn heartbeat_failed(&mut self) {
        self.acknowledged = None;
        self.in_flight = None;
        // A new coordinator restarts this epoch and could reach the same value with different
        // endpoints.
        self.endpoint_epoch = NO_ENDPOINTS;
    }
}

fn to_task_ids(tasks: &BTreeSet<StreamsTask>) -> Vec<TaskIds> {
    let mut subtopologies: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (subtopology, partition) in tasks {
        subtopologies.entry(subtopology).or_default().push(*partition);
    }
    let ids = subtopologies.into_iter().map(|(id, partitions)| TaskIds {
        subtopology_id: id.to_owned(),
        partitions,
        ..TaskIds::default()
    });
    ids.collect()
}

fn to_task_offsets(offsets: &BTreeMap<StreamsTask, i64>) -> Vec<TaskOffset> {
    let offsets = offsets.iter().map(|((subtopology, partition), offset)| TaskOffset {
        subtopology_id: subtopology.clone(),
        partition: *partition,
        offset: *offset,
        ..TaskOffset::default()
    });
    offsets.collect()
}

fn parse_tasks(assigned: Option<Vec<AssignedIds>>) -> BTreeSet<StreamsTask> {
    let mut tasks = BTreeSet::new();
    for AssignedIds { subtopology_id, partitions, .. } in assigned.into_iter().flatten() {
        tasks.extend(partitions.into_iter().map(|partition| (subtopology_id.clone(), partition)));
    }
    tasks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> MemberState {
        let config = StreamsMemberConfig::new(Topology::default(), "process");
        MemberState::new(config, &ConsumerConfig::new("a:1", Some("app")), TaskOffsets::default())
    }

    /// Formats the next heartbeat's epoch, active and standby partitions, and optional fields.
    fn next(member: &mut MemberState) -> String {
        let request = member.next_heartbeat(&GroupMetadata::new("app"));
        let shown = |tasks: Option<Vec<TaskIds>>| {
            tasks.map_or("-".to_owned(), |ids| {
                format!("{:?}", ids.into_iter().flat_map(|ids| ids.partitions).collect::<Vec<_>>())
            })
        };
        let active = shown(request.active_tasks);
        let standby = shown(request.standby_tasks);
        let topology = request.topology.map_or("", |_| " topology");
        let offsets = request.task_offsets.map_or("", |_| " offsets");
        format!("{} {active} {standby}{topology}{offsets}", request.member_epoch)
    }

    /// Responds with an epoch and, optionally, the partitions of the active and standby tasks.
    fn respond(member: &mut MemberState, epoch: i32, tasks: Option<[&[i32]; 2]>) -> StreamsTasks {
        let ids = |partitions: &[i32]| {
            let subtopology_id = "0".to_owned();
            let partitions = partitions.to_vec();
            vec![AssignedIds { subtopology_id, partitions, ..AssignedIds::default() }]
        };
        let response = StreamsGroupHeartbeatResponse {
            member_epoch: epoch,
            active_tasks: tasks.map(|[active, _]| ids(active)),
            standby_tasks: tasks.map(|[_, standby]| ids(standby)),
            ..StreamsGroupHeartbeatResponse::default()
        };
        member.heartbeat_succeeded(GroupMetadata::new("app"), response).tasks
    }

    #[test]
    fn heartbeats_carry_only_changes_until_one_fails() {
        let mut member = member();
        assert_eq!(next(&mut member), "0 [] [] topology offsets");
        member.heartbeat_failed();
        assert_eq!(next(&mut member), "0 [] [] topology offsets");
        let assigned = respond(&mut member, 1, Some([&[0, 1], &[2]]));
        assert_eq!(next(&mut member), "1 [0, 1] [2]");
        assert_eq!(respond(&mut member, 1, None), assigned);
        assert_eq!(next(&mut member), "1 - -");
        respond(&mut member, 2, None);

        let positions = [(("0".to_owned(), 2), 7)].into();
        member.set_offsets(TaskOffsets { positions, ..TaskOffsets::default() });
        assert!(!member.has_unreported_changes(), "offsets wait for the next heartbeat");
        assert_eq!(next(&mut member), "2 - - offsets");
        member.heartbeat_failed();
        assert_eq!(next(&mut member), "2 [0, 1] [2] offsets");
    }

    #[test]
    fn tasks_are_owned_from_assignment_until_release() {
        let mut member = member();
        next(&mut member);
        let first = respond(&mut member, 1, Some([&[0, 1], &[]]));
        next(&mut member);
        // The caller is still creating the first tasks when one of them is reassigned as a standby.
        let second = respond(&mut member, 1, Some([&[0], &[1]]));
        member.set_held(&first);
        assert!(!member.has_unreported_changes());
        member.heartbeat_failed();
        assert_eq!(next(&mut member), "1 [0, 1] [] offsets");
        respond(&mut member, 1, None);
        member.set_held(&second);
        assert_eq!(next(&mut member), "1 [0] [1]");
    }

    #[test]
    fn tasks_that_the_caller_never_saw_are_released() {
        let mut member = member();
        next(&mut member);
        respond(&mut member, 1, Some([&[0], &[]]));
        next(&mut member);
        let none = respond(&mut member, 1, Some([&[], &[]]));
        member.set_held(&none);
        assert_eq!(next(&mut member), "1 [] []");
    }
}
