//! DescribeTopicPartitions: describes topics by name, one page of partitions at a time (KIP-966).
//!
//! An empty topic list selects all topics, sorted by name. The cursor identifies the first
//! partition of the next page.

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage, TopicImage};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_topic_partitions_request::TopicRequest;
use ottla_wire::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use ottla_wire::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};

use super::metadata::{listener, offline_replicas};
use crate::broker::Broker;
use crate::internal_topics::is_internal;
use crate::request::RequestContext;

pub(crate) fn describe_topic_partitions(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let start = request.cursor.as_ref();
    if let Some(cursor) = start {
        let is_requested = request.topics.is_empty()
            || request.topics.iter().any(|topic| topic.name == cursor.topic_name);
        if cursor.partition_index < 0 || !is_requested {
            return invalid_cursor_response(request);
        }
    }
    let image = broker.image();
    let mut names: Vec<String> = if request.topics.is_empty() {
        image.topics.iter().map(|topic| topic.name.to_string()).collect()
    } else {
        request.topics.iter().map(|topic| topic.name.clone()).collect()
    };
    names.sort_unstable();
    names.dedup();
    if let Some(cursor) = start {
        names.retain(|name| *name >= cursor.topic_name);
    }
    let partitions_max = broker.settings().request_partitions_max;
    let mut left =
        usize::try_from(request.response_partition_limit.min(partitions_max)).unwrap_or(0).max(1);
    let mut response = DescribeTopicPartitionsResponse::default();
    let mut denied = Vec::new();
    let may_describe = |name: &String| {
        let operation = Operation::Describe;
        let resource = ResourceType::Topic;
        if request.topics.is_empty() {
            return context.is_allowed_quietly(broker, operation, resource, name);
        }
        let is_allowed = context.is_allowed(broker, operation, resource, name);
        if !is_allowed {
            denied.push(unauthorized(name));
        }
        is_allowed
    };
    for name in names.into_iter().filter(may_describe) {
        if left == 0 {
            response.next_cursor = Some(cursor(&name, 0));
            break;
        }
        let Some(topic) = image.topics.by_name(&name) else {
            response.topics.push(unknown(&name));
            continue;
        };
        let first = match start {
            Some(cursor) if cursor.topic_name == name => cursor.partition_index,
            _ => 0,
        };
        let partitions: Vec<_> = topic
            .partitions
            .range(first..)
            .take(left)
            .map(|(index, partition)| describe(&image, context, *index, partition))
            .collect();
        left -= partitions.len();
        let next = partitions.last().map_or(first, |last| last.partition_index + 1);
        response.topics.push(topic_result(topic, partitions));
        if left == 0 && topic.partitions.contains_key(&next) {
            response.next_cursor = Some(cursor(&name, next));
            break;
        }
    }
    for topic in &mut response.topics {
        let name = topic.name.as_deref().unwrap_or_default();
        topic.topic_authorized_operations =
            context.authorized_operations(broker, ResourceType::Topic, name);
    }
    response.topics.append(&mut denied);
    response
}

/// Builds the cursor for the next page. The topic does not have to exist.
fn cursor(topic: &str, partition_index: i32) -> Cursor {
    Cursor { topic_name: topic.to_owned(), partition_index, ..Cursor::default() }
}

/// Builds the result for an unauthorized topic, without revealing whether it exists.
fn unauthorized(name: &str) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: Some(name.to_owned()),
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

/// Builds the response to an invalid cursor, with an error for every topic.
fn invalid_cursor_response(
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let topic = |topic: &TopicRequest| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::InvalidRequest.code(),
        name: Some(topic.name.clone()),
        ..DescribeTopicPartitionsResponseTopic::default()
    };
    let topics = request.topics.iter().map(topic).collect();
    DescribeTopicPartitionsResponse { topics, ..Default::default() }
}

fn unknown(name: &str) -> DescribeTopicPartitionsResponseTopic {
    let code = if ottla_metadata::topic_name::check(name).is_err() {
        ErrorCode::InvalidTopicException
    } else {
        ErrorCode::UnknownTopicOrPartition
    };
    DescribeTopicPartitionsResponseTopic {
        error_code: code.code(),
        name: Some(name.to_owned()),
        is_internal: is_internal(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

fn topic_result(
    topic: &TopicImage,
    partitions: Vec<DescribeTopicPartitionsResponsePartition>,
) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: is_internal(&topic.name),
        partitions,
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

fn describe(
    image: &MetadataImage,
    context: &RequestContext,
    index: i32,
    partition: &PartitionImage,
) -> DescribeTopicPartitionsResponsePartition {
    let leader = image.broker(partition.leader).filter(|broker| broker.is_active());
    let listed = leader.is_some_and(|leader| listener(leader, context).is_some());
    let code = match leader {
        None => ErrorCode::LeaderNotAvailable,
        Some(_) if listed => ErrorCode::None,
        Some(_) => ErrorCode::ListenerNotFound,
    };
    DescribeTopicPartitionsResponsePartition {
        error_code: code.code(),
        partition_index: index,
        leader_id: if listed { partition.leader.0 } else { -1 },
        leader_epoch: partition.leader_epoch.0,
        replica_nodes: NodeId::to_wire(&partition.replicas),
        isr_nodes: NodeId::to_wire(&partition.isr),
        eligible_leader_replicas: Some(NodeId::to_wire(&partition.elr)),
        last_known_elr: Some(NodeId::to_wire(&partition.last_known_elr)),
        offline_replicas: offline_replicas(image, partition),
        ..DescribeTopicPartitionsResponsePartition::default()
    }
}
