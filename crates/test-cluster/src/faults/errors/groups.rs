//! Error responses to the requests that concern groups and their offsets.

use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::delete_groups_response::DeletableGroupResult;
use ottla_wire::messages::find_coordinator_response::Coordinator;
use ottla_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use ottla_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_wire::messages::{
    ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatResponse, DeleteGroupsResponse,
    DescribeGroupsResponse, FindCoordinatorRequest, FindCoordinatorResponse, HeartbeatResponse,
    JoinGroupResponse, LeaveGroupResponse, ListGroupsResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
    OffsetFetchResponse, ShareGroupDescribeResponse, ShareGroupHeartbeatResponse,
    StreamsGroupDescribeResponse, StreamsGroupHeartbeatResponse, SyncGroupResponse,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, consumer_group_describe_response,
    describe_groups_response, share_group_describe_response, streams_group_describe_response,
};

use crate::faults::items::{FIND_COORDINATOR_KEYS_VERSION, OFFSET_FETCH_GROUPS_VERSION};

/// The first version of OffsetFetch with an error code for the group.
const OFFSET_FETCH_GROUP_ERROR_VERSION: i16 = 2;

pub(super) fn error_response(
    request: &RequestBody,
    version: i16,
    error_code: i16,
    per_partition: bool,
) -> Option<ResponseBody> {
    use RequestBody as R;
    Some(match request {
        R::OffsetCommit(request) => offset_commit(request, error_code).into(),
        R::TxnOffsetCommit(request) => txn_offset_commit(request, error_code).into(),
        R::OffsetDelete(request) if per_partition => offset_delete(request, error_code).into(),
        R::OffsetDelete(_) => OffsetDeleteResponse { error_code, ..Default::default() }.into(),
        R::OffsetFetch(request) => offset_fetch(request, version, error_code, per_partition).into(),
        R::FindCoordinator(request) => find_coordinator(request, version, error_code).into(),
        R::JoinGroup(request) => {
            let member_id = request.member_id.clone();
            let protocol_name = Some(String::new());
            JoinGroupResponse { error_code, member_id, protocol_name, ..Default::default() }.into()
        }
        R::SyncGroup(_) => SyncGroupResponse { error_code, ..Default::default() }.into(),
        R::Heartbeat(_) => HeartbeatResponse { error_code, ..Default::default() }.into(),
        R::LeaveGroup(_) => LeaveGroupResponse { error_code, ..Default::default() }.into(),
        R::ListGroups(_) => ListGroupsResponse { error_code, ..Default::default() }.into(),
        R::ConsumerGroupHeartbeat(_) => {
            ConsumerGroupHeartbeatResponse { error_code, ..Default::default() }.into()
        }
        R::ShareGroupHeartbeat(_) => {
            ShareGroupHeartbeatResponse { error_code, ..Default::default() }.into()
        }
        R::StreamsGroupHeartbeat(_) => {
            StreamsGroupHeartbeatResponse { error_code, ..Default::default() }.into()
        }
        _ => return error_for_each_group(request, error_code),
    })
}

fn error_for_each_group(request: &RequestBody, error_code: i16) -> Option<ResponseBody> {
    use RequestBody as R;
    Some(match request {
        R::DeleteGroups(request) => {
            let results = request.groups_names.iter().cloned().map(|group_id| {
                DeletableGroupResult { group_id, error_code, ..Default::default() }
            });
            DeleteGroupsResponse { results: results.collect(), ..Default::default() }.into()
        }
        R::DescribeGroups(request) => {
            use describe_groups_response::DescribedGroup;
            let group = |group_id| DescribedGroup { group_id, error_code, ..Default::default() };
            let groups = request.groups.iter().cloned().map(group).collect();
            DescribeGroupsResponse { groups, ..Default::default() }.into()
        }
        R::ConsumerGroupDescribe(request) => {
            use consumer_group_describe_response::DescribedGroup;
            let group = |group_id| DescribedGroup { group_id, error_code, ..Default::default() };
            let groups = request.group_ids.iter().cloned().map(group).collect();
            ConsumerGroupDescribeResponse { groups, ..Default::default() }.into()
        }
        R::ShareGroupDescribe(request) => {
            use share_group_describe_response::DescribedGroup;
            let group = |group_id| DescribedGroup { group_id, error_code, ..Default::default() };
            let groups = request.group_ids.iter().cloned().map(group).collect();
            ShareGroupDescribeResponse { groups, ..Default::default() }.into()
        }
        R::StreamsGroupDescribe(request) => {
            use streams_group_describe_response::DescribedGroup;
            let group = |group_id| DescribedGroup { group_id, error_code, ..Default::default() };
            let groups = request.group_ids.iter().cloned().map(group).collect();
            StreamsGroupDescribeResponse { groups, ..Default::default() }.into()
        }
        _ => return None,
    })
}

fn offset_commit(request: &OffsetCommitRequest, error_code: i16) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| OffsetCommitResponsePartition {
            partition_index: data.partition_index,
            error_code,
            ..Default::default()
        });
        OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    OffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}

fn txn_offset_commit(request: &TxnOffsetCommitRequest, error_code: i16) -> TxnOffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| TxnOffsetCommitResponsePartition {
            partition_index: data.partition_index,
            error_code,
            ..Default::default()
        });
        TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}

fn offset_delete(request: &OffsetDeleteRequest, error_code: i16) -> OffsetDeleteResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| OffsetDeleteResponsePartition {
            partition_index: data.partition_index,
            error_code,
        });
        OffsetDeleteResponseTopic { name: topic.name.clone(), partitions: partitions.collect() }
    });
    OffsetDeleteResponse { topics: topics.collect(), ..Default::default() }
}

fn offset_fetch(
    request: &OffsetFetchRequest,
    version: i16,
    error_code: i16,
    per_partition: bool,
) -> OffsetFetchResponse {
    if version >= OFFSET_FETCH_GROUPS_VERSION {
        let groups = request.groups.iter();
        let groups = groups.map(|group| offset_fetch_group(group, error_code, per_partition));
        return OffsetFetchResponse { groups: groups.collect(), ..Default::default() };
    }
    if version >= OFFSET_FETCH_GROUP_ERROR_VERSION && (!per_partition || request.topics.is_none()) {
        return OffsetFetchResponse { error_code, ..Default::default() };
    }
    let topics = request.topics.iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|index| OffsetFetchResponsePartition {
            partition_index: *index,
            committed_offset: -1,
            error_code,
            ..Default::default()
        });
        OffsetFetchResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    OffsetFetchResponse { topics: topics.collect(), ..Default::default() }
}

fn offset_fetch_group(
    group: &OffsetFetchRequestGroup,
    error_code: i16,
    per_partition: bool,
) -> OffsetFetchResponseGroup {
    let group_id = group.group_id.clone();
    if !per_partition || group.topics.is_none() {
        return OffsetFetchResponseGroup { group_id, error_code, ..Default::default() };
    }
    let topics = group.topics.iter().flatten().map(|topic| {
        let partitions =
            topic.partition_indexes.iter().map(|index| OffsetFetchResponsePartitions {
                partition_index: *index,
                committed_offset: -1,
                error_code,
                ..Default::default()
            });
        OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    OffsetFetchResponseGroup { group_id, topics: topics.collect(), ..Default::default() }
}

fn find_coordinator(
    request: &FindCoordinatorRequest,
    version: i16,
    error_code: i16,
) -> FindCoordinatorResponse {
    if version < FIND_COORDINATOR_KEYS_VERSION {
        return FindCoordinatorResponse { error_code, node_id: -1, port: -1, ..Default::default() };
    }
    let keys = request.coordinator_keys.iter().cloned();
    let coordinators = keys.map(|key| Coordinator {
        key,
        error_code,
        node_id: -1,
        port: -1,
        ..Default::default()
    });
    FindCoordinatorResponse { coordinators: coordinators.collect(), ..Default::default() }
}
