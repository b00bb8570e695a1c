//! The simulated group coordinator's request handlers.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_wire::messages::find_coordinator_response::Coordinator;
use ottla_wire::messages::join_group_response::JoinGroupResponseMember;
use ottla_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use ottla_wire::messages::*;

use crate::broker::TOPIC_ID;
use crate::cluster::{SimulatedCluster, TOPIC, advance_time};
use crate::group::Phase;

/// Virtual time between checks while a request waits for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const HEARTBEAT_INTERVAL_MS: i32 = 200;

pub fn find_coordinator(
    simulated: &SimulatedCluster,
    request: &FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let state = simulated.state.lock();
    let failed = simulated.rng.chance_per_mille(state.faults.retriable_error);
    let node = state.coordinator;
    let coordinators = request.coordinator_keys.iter().map(|key| Coordinator {
        key: key.clone(),
        node_id: node,
        host: format!("n{node}"),
        port: 9092,
        error_code: if failed { ErrorCode::CoordinatorNotAvailable.code() } else { 0 },
        ..Coordinator::default()
    });
    FindCoordinatorResponse {
        coordinators: coordinators.collect(),
        ..FindCoordinatorResponse::default()
    }
}

/// Returns an error if the node is not the coordinator or is still loading.
pub fn coordinator_error(simulated: &SimulatedCluster, node: i32) -> Option<ErrorCode> {
    let state = simulated.state.lock();
    if state.coordinator != node {
        return Some(ErrorCode::NotCoordinator);
    }
    let rejects = simulated.rng.chance_per_mille(state.faults.retriable_error / 2);
    rejects.then_some(ErrorCode::CoordinatorLoadInProgress)
}

pub async fn join(
    simulated: &SimulatedCluster,
    node: i32,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    let failed = |code: ErrorCode, member_id: String| JoinGroupResponse {
        error_code: code.code(),
        member_id,
        ..JoinGroupResponse::default()
    };
    if let Some(code) = coordinator_error(simulated, node) {
        return failed(code, request.member_id);
    }
    let (id, generation) = {
        let mut state = simulated.state.lock();
        let mut id = request.member_id;
        let instance_id = request.group_instance_id.as_ref();
        if id.is_empty() {
            id = state.group.new_id();
            let Some(instance_id) = instance_id else {
                return failed(ErrorCode::MemberIdRequired, id);
            };
            state.group.replace_instance(instance_id, &id);
        }
        if let Err(code) = state.group.check_instance(instance_id, &id) {
            return failed(code, id);
        }
        let protocols = request.protocols.into_iter().map(|one| (one.name, one.metadata));
        let session = Duration::from_millis(request.session_timeout_ms as u64);
        let rebalance_timeout =
            Duration::from_millis(request.rebalance_timeout_ms.min(3000) as u64);
        let generation = state.group.generation;
        let kind = &request.protocol_type;
        let protocols = protocols.collect();
        let joined = state.group.join(&id, kind, protocols, session, rebalance_timeout);
        if let Err(code) = joined {
            return failed(code, id);
        }
        (id, generation)
    };
    loop {
        {
            let mut state = simulated.state.lock();
            state.group.try_complete_join();
            let group = &state.group;
            let Some(own) = group.members.get(&id) else {
                return failed(ErrorCode::UnknownMemberId, id);
            };
            // The leader may have sent the assignment before this member checks the phase.
            let is_preparing = matches!(group.phase, Phase::PreparingRebalance(_));
            if group.generation != generation && !is_preparing {
                let is_leader = group.leader == id;
                let members = group.members.iter().map(|(id, one)| JoinGroupResponseMember {
                    member_id: id.clone(),
                    metadata: one.metadata.clone(),
                    ..JoinGroupResponseMember::default()
                });
                return JoinGroupResponse {
                    generation_id: group.generation,
                    protocol_type: Some(own.protocol_type.clone()),
                    protocol_name: own.protocols.first().cloned(),
                    leader: group.leader.clone(),
                    members: if is_leader { members.collect() } else { Vec::new() },
                    member_id: id,
                    ..JoinGroupResponse::default()
                };
            }
        }
        advance_time(POLL_INTERVAL).await;
    }
}

pub async fn sync(
    simulated: &SimulatedCluster,
    node: i32,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let failed = |code: ErrorCode| SyncGroupResponse {
        error_code: code.code(),
        ..SyncGroupResponse::default()
    };
    if let Some(code) = coordinator_error(simulated, node) {
        return failed(code);
    }
    let mut assignments = Some(request.assignments);
    loop {
        {
            let mut state = simulated.state.lock();
            let group = &mut state.group;
            if let Err(code) = group.check(&request.member_id, request.generation_id) {
                return failed(code);
            }
            let is_leader = group.leader == request.member_id;
            if let Some(assignments) = assignments.take_if(|_| is_leader)
                && group.phase == Phase::CompletingRebalance
            {
                for assignment in assignments {
                    if let Some(member) = group.members.get_mut(&assignment.member_id) {
                        member.assignment = Some(assignment.assignment);
                    }
                }
                group.phase = Phase::Stable;
            }
            if group.phase == Phase::Stable {
                let own = group.members[&request.member_id].assignment.clone();
                return SyncGroupResponse {
                    assignment: own.unwrap_or_default(),
                    ..SyncGroupResponse::default()
                };
            }
        }
        advance_time(POLL_INTERVAL).await;
    }
}

pub fn heartbeat(
    simulated: &SimulatedCluster,
    node: i32,
    request: &HeartbeatRequest,
) -> HeartbeatResponse {
    let result = match coordinator_error(simulated, node) {
        Some(code) => Err(code),
        None => {
            let mut state = simulated.state.lock();
            let id = &request.member_id;
            let instance_id = request.group_instance_id.as_ref();
            let checked = state.group.check_instance(instance_id, id);
            checked.and_then(|()| state.group.check(id, request.generation_id))
        }
    };
    let error_code = result.err().map_or(0, ErrorCode::code);
    HeartbeatResponse { error_code, ..HeartbeatResponse::default() }
}

pub fn leave(simulated: &SimulatedCluster, request: &LeaveGroupRequest) -> LeaveGroupResponse {
    let mut state = simulated.state.lock();
    for member in &request.members {
        state.group.leave(&member.member_id);
    }
    LeaveGroupResponse::default()
}

pub fn consumer_heartbeat(
    simulated: &SimulatedCluster,
    node: i32,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    let result = match coordinator_error(simulated, node) {
        Some(code) => Err(code),
        None => {
            let mut state = simulated.state.lock();
            let count = state.partitions.len() as i32;
            let owned = request.topic_partitions.map(|topics| {
                topics.into_iter().flat_map(|topic| topic.partitions).collect::<BTreeSet<_>>()
            });
            // As in Kafka, an acknowledgment of the owned partitions alone is not a full request.
            let is_full = owned.is_some() && request.rebalance_timeout_ms != -1;
            state.group.heartbeat(&request.member_id, request.member_epoch, owned, is_full, count)
        }
    };
    let (member_epoch, assigned) = match result {
        Ok(response) => response,
        Err(code) => {
            let error_code = code.code();
            return ConsumerGroupHeartbeatResponse {
                error_code,
                ..ConsumerGroupHeartbeatResponse::default()
            };
        }
    };
    let assignment = assigned.map(|assigned| {
        let partitions: Vec<i32> = assigned.into_iter().collect();
        let topic =
            TopicPartitions { topic_id: TOPIC_ID, partitions, ..TopicPartitions::default() };
        Assignment { topic_partitions: vec![topic], ..Assignment::default() }
    });
    ConsumerGroupHeartbeatResponse {
        member_id: Some(request.member_id),
        member_epoch,
        heartbeat_interval_ms: HEARTBEAT_INTERVAL_MS,
        assignment,
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

pub fn commit(
    simulated: &SimulatedCluster,
    node: i32,
    request: &OffsetCommitRequest,
) -> OffsetCommitResponse {
    let rejected = coordinator_error(simulated, node);
    let mut state = simulated.state.lock();
    let id = &request.member_id;
    let epoch = request.generation_id_or_member_epoch;
    let allowed = match rejected {
        Some(code) => Err(code),
        None if state.uses_consumer_protocol => state.group.may_commit_in_epoch(id, epoch),
        None => state.group.may_commit(id, epoch),
    };
    let mut topics = Vec::new();
    for topic in &request.topics {
        if topic.name != TOPIC && topic.topic_id != TOPIC_ID {
            let violation = format!("a commit for {:?} with id {}", topic.name, topic.topic_id);
            state.violations.push(violation);
        }
        let mut partitions = Vec::new();
        for one in &topic.partitions {
            if allowed.is_ok() {
                let index = one.partition_index;
                let offset = one.committed_offset;
                state.group.committed.insert(index, offset);
                state.group.committed_epochs.insert(index, one.committed_leader_epoch);
                let violation = state.partitions[index as usize].check_commit(offset);
                state
                    .violations
                    .extend(violation.map(|violation| format!("partition {index}: {violation}")));
            }
            partitions.push(OffsetCommitResponsePartition {
                partition_index: one.partition_index,
                error_code: allowed.err().map_or(0, ErrorCode::code),
                ..OffsetCommitResponsePartition::default()
            });
        }
        topics.push(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            partitions,
            ..OffsetCommitResponseTopic::default()
        });
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}

pub fn committed(
    simulated: &SimulatedCluster,
    node: i32,
    request: &OffsetFetchRequest,
) -> OffsetFetchResponse {
    let code = coordinator_error(simulated, node).map_or(0, ErrorCode::code);
    let state = simulated.state.lock();
    let groups = request.groups.iter().map(|requested| {
        let partition_indexes =
            requested.topics.iter().flatten().flat_map(|topic| &topic.partition_indexes);
        let partitions = partition_indexes.map(|index| OffsetFetchResponsePartitions {
            partition_index: *index,
            committed_offset: state.group.committed.get(index).copied().unwrap_or(-1),
            committed_leader_epoch: state.group.committed_epochs.get(index).copied().unwrap_or(-1),
            metadata: Some(String::new()),
            ..OffsetFetchResponsePartitions::default()
        });
        let topic = OffsetFetchResponseTopics {
            name: TOPIC.to_owned(),
            partitions: partitions.collect(),
            ..OffsetFetchResponseTopics::default()
        };
        OffsetFetchResponseGroup {
            group_id: requested.group_id.clone(),
            topics: if code == 0 { vec![topic] } else { Vec::new() },
            error_code: code,
            ..OffsetFetchResponseGroup::default()
        }
    });
    OffsetFetchResponse { groups: groups.collect(), ..OffsetFetchResponse::default() }
}
