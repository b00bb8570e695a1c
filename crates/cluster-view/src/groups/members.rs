//! Fetches group members using each group type's describe API, along with the `GroupExplanation`
//! that Ottla coordinators add.

use std::sync::Arc;

use ottla_client::wire::codec::RawTaggedField;
use ottla_client::wire::messages::streams_group_describe_response::{Subtopology, TaskIds};
use ottla_client::wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest,
};
use ottla_client::wire::{GroupExplanation, Message as _};
use ottla_client::{Error, Target, TopicPartition};
use ottla_client_core::members::assignment;

use super::coordinator::Batch;
use super::group::{Group, GroupKind, History, Member, Position};
use crate::authorized_operations::AuthorizedOperations;
use crate::services::connect::{CONNECT_PROTOCOL, config_topic};

/// The first version of DescribeGroups with authorized operations.
const AUTHORIZED_OPERATIONS_MIN_VERSION: i16 = 3;

/// Describes classic groups. Also fetches the `GroupExplanation` of streams groups, because their
/// own API does not carry it.
pub(super) async fn describe_classic_groups(batch: &mut Batch<'_>) -> Result<(), Error> {
    let ids = batch.ids(|group| matches!(group.kind, GroupKind::Classic | GroupKind::Streams));
    if ids.is_empty() {
        return Ok(());
    }
    let build = |version| DescribeGroupsRequest {
        groups: ids.clone(),
        include_authorized_operations: version >= AUTHORIZED_OPERATIONS_MIN_VERSION,
        unknown_tagged_fields: if DescribeGroupsRequest::is_flexible(version) {
            vec![GroupExplanation::question()]
        } else {
            Vec::new()
        },
    };
    let target = Target::Node(batch.broker);
    let versions = DescribeGroupsRequest::VERSIONS;
    for response in batch.cluster.attempt(&target, &versions, &build, None).await?.0.groups {
        if let Some(group) = batch.group(&response.group_id) {
            apply_explanation(group, &response.unknown_tagged_fields);
        }
        let group = batch.group_for_response(
            &response.group_id,
            response.error_code,
            response.error_message,
        );
        let Some(group) = group.filter(|group| group.kind == GroupKind::Classic) else { continue };
        describe(
            group,
            response.group_state,
            response.protocol_data,
            response.authorized_operations,
        );
        if response.protocol_type == CONNECT_PROTOCOL {
            let metadata = response.members.iter().map(|member| &member.member_metadata[..]);
            group.config_topics = metadata.filter_map(config_topic::name_in_metadata).collect();
        }
        let is_consumer_protocol = response.protocol_type == "consumer";
        group.members.extend(response.members.into_iter().map(|member| Member {
            id: member.member_id,
            instance_id: member.group_instance_id,
            client_id: member.client_id,
            host: member.client_host,
            partitions: if is_consumer_protocol {
                assignment(&member.member_assignment).unwrap_or_default()
            } else {
                Vec::new()
            },
        }));
    }
    Ok(())
}

pub(super) async fn describe_consumer_groups(batch: &mut Batch<'_>) -> Result<(), Error> {
    let request = ConsumerGroupDescribeRequest {
        group_ids: batch.ids(|group| group.kind == GroupKind::Consumer),
        include_authorized_operations: true,
        unknown_tagged_fields: vec![GroupExplanation::question()],
    };
    if request.group_ids.is_empty() {
        return Ok(());
    }
    for response in batch.cluster.call(batch.broker, &request).await?.groups {
        let Some(group) = batch.group_for_response(
            &response.group_id,
            response.error_code,
            response.error_message,
        ) else {
            continue;
        };
        apply_explanation(group, &response.unknown_tagged_fields);
        describe(
            group,
            response.group_state,
            response.assignor_name,
            response.authorized_operations,
        );
        group.members.extend(response.members.into_iter().map(|member| Member {
            id: member.member_id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.client_host,
            partitions: assigned(&member.assignment.topic_partitions, |topic| {
                (&topic.topic_name, &topic.partitions)
            }),
        }));
    }
    Ok(())
}

pub(super) async fn describe_share_groups(batch: &mut Batch<'_>) -> Result<(), Error> {
    let request = ShareGroupDescribeRequest {
        group_ids: batch.ids(|group| group.kind == GroupKind::Share),
        include_authorized_operations: true,
        ..ShareGroupDescribeRequest::default()
    };
    if request.group_ids.is_empty() {
        return Ok(());
    }
    for response in batch.cluster.call(batch.broker, &request).await?.groups {
        let Some(group) = batch.group_for_response(
            &response.group_id,
            response.error_code,
            response.error_message,
        ) else {
            continue;
        };
        describe(
            group,
            response.group_state,
            response.assignor_name,
            response.authorized_operations,
        );
        group.members.extend(response.members.into_iter().map(|member| Member {
            id: member.member_id,
            instance_id: None,
            client_id: member.client_id,
            host: member.client_host,
            partitions: assigned(&member.assignment.topic_partitions, |topic| {
                (&topic.topic_name, &topic.partitions)
            }),
        }));
    }
    Ok(())
}

pub(super) async fn describe_streams_groups(batch: &mut Batch<'_>) -> Result<(), Error> {
    let request = StreamsGroupDescribeRequest {
        group_ids: batch.ids(|group| group.kind == GroupKind::Streams),
        include_authorized_operations: true,
        ..StreamsGroupDescribeRequest::default()
    };
    if request.group_ids.is_empty() {
        return Ok(());
    }
    for response in batch.cluster.call(batch.broker, &request).await?.groups {
        let Some(group) = batch.group_for_response(
            &response.group_id,
            response.error_code,
            response.error_message,
        ) else {
            continue;
        };
        let assignor = response.assignor_name.unwrap_or_default();
        describe(group, response.group_state, assignor, response.authorized_operations);
        let topology =
            response.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
        group.members.extend(response.members.into_iter().map(|member| Member {
            id: member.member_id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.client_host,
            partitions: inputs(&topology, &member.assignment.active_tasks),
        }));
    }
    Ok(())
}

fn describe(group: &mut Group, state: String, assignor: String, operations: i32) {
    group.state = state;
    group.assignor = assignor;
    group.authorized_operations = AuthorizedOperations(Some(operations).filter(|bits| *bits >= 0));
}

/// Copies history and offsets from a `GroupExplanation`. A malformed explanation is ignored.
fn apply_explanation(group: &mut Group, fields: &[RawTaggedField]) {
    let Ok(Some(explanation)) = GroupExplanation::find(fields) else { return };
    let since_ms = explanation.known_since_ms;
    let rebalances = explanation.rebalances;
    group.history = Some(History { since_ms, rebalances });
    for topic in explanation.topics {
        let name: Arc<str> = topic.name.into();
        group.positions.extend(topic.offsets.iter().filter(|item| item.offset >= 0).map(|item| {
            Position {
                committed: Some(item.offset),
                committed_at_ms: Some(item.committed_at_ms),
                expires_at_ms: Some(item.expires_at_ms).filter(|time_ms| *time_ms >= 0),
                read_rate: Some(item.rate_millis as f64 / 1e3),
                ..Position::new(TopicPartition::new(Arc::clone(&name), item.partition))
            }
        }));
    }
}

/// Returns the input partitions of Kafka Streams tasks.
fn inputs(topology: &[Subtopology], tasks: &[TaskIds]) -> Vec<TopicPartition> {
    let mut inputs = Vec::new();
    for task in tasks {
        for part in topology.iter().filter(|part| part.subtopology_id == task.subtopology_id) {
            let repartitioned = part.repartition_source_topics.iter().map(|topic| &topic.name);
            let topics = part.source_topics.iter().chain(repartitioned);
            inputs.extend(topics.flat_map(|topic| partitions(topic, &task.partitions)));
        }
    }
    inputs
}

/// Returns the partitions in an assignment. Each group type has its own topic struct, from which
/// `parts` extracts the name and partitions.
fn assigned<T>(topics: &[T], parts: fn(&T) -> (&String, &Vec<i32>)) -> Vec<TopicPartition> {
    topics.iter().map(parts).flat_map(|(topic, indexes)| partitions(topic, indexes)).collect()
}

fn partitions(topic: &str, indexes: &[i32]) -> Vec<TopicPartition> {
    let topic: Arc<str> = topic.into();
    indexes.iter().map(|index| TopicPartition::new(Arc::clone(&topic), *index)).collect()
}
