//! OffsetFetch.
//!
//! - v2: a null topic list selects all topics
//! - v6: flexible encoding
//! - v7: `require_stable`
//! - v8: multiple groups
//! - v9: member ID and epoch
//! - v10: topic IDs instead of names

use ottla_group_coordinator::{Body, Response};
use ottla_metadata::MetadataImage;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use ottla_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};

use crate::api::response_limits::check_duplicates;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Limits duplicate groups and partitions. Each duplicate repeats the commit metadata, so four
/// request bytes can produce kilobytes of response.
///
/// # Errors
/// Returns the reason for closing the connection.
pub(crate) fn check_offset_fetch_duplicates(request: &OffsetFetchRequest) -> Result<(), String> {
    check_duplicates(request.groups.iter().map(|group| &group.group_id))?;
    let topics = request.topics.iter().flatten();
    check_duplicates(topics.flat_map(|topic| {
        topic.partition_indexes.iter().map(|index| (topic.name.as_str(), *index))
    }))?;
    for group in &request.groups {
        let topics = group.topics.iter().flatten();
        check_duplicates(topics.flat_map(|topic| {
            let name = (topic.name.as_str(), topic.topic_id);
            topic.partition_indexes.iter().map(move |index| (name, *index))
        }))?;
    }
    Ok(())
}

pub(crate) async fn offset_fetch(
    broker: &Broker,
    context: &RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    if context.version >= 8 {
        let mut response = OffsetFetchResponse::default();
        for group in request.groups {
            let result = fetch_group(broker, context, group, request.require_stable).await;
            response.groups.push(result);
        }
        return response;
    }
    fetch_single_group(broker, context, request).await
}

/// Fetches a group's offsets, for version 8 or later.
async fn fetch_group(
    broker: &Broker,
    context: &RequestContext,
    mut group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let by_id = context.version >= 10;
    let group_id = group.group_id.clone();
    let failed = |code: ErrorCode| OffsetFetchResponseGroup {
        group_id: group_id.clone(),
        error_code: code.code(),
        ..OffsetFetchResponseGroup::default()
    };
    if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
        return failed(ErrorCode::GroupAuthorizationFailed);
    }
    let mut rejected = Vec::new();
    if let Some(topics) = &mut group.topics {
        if by_id {
            rejected = resolve(&broker.image(), topics);
        }
        topics.retain(|topic| {
            let is_visible = may_describe(broker, context, &topic.name);
            if !is_visible {
                rejected.push(topic_error(topic, ErrorCode::TopicAuthorizationFailed, by_id));
            }
            is_visible
        });
    }
    let wants_all = group.topics.is_none();
    let request =
        OffsetFetchRequest { groups: vec![group], require_stable, ..OffsetFetchRequest::default() };
    let mut response = match context.call_group(broker, &group_id, Body::OffsetFetch(request)).await
    {
        Ok(Response::OffsetFetch(mut response)) => response.groups.pop().unwrap_or_default(),
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => failed(code),
    };
    if wants_all {
        response.topics.retain(|topic| is_visible(broker, context, &topic.name));
    }
    if by_id {
        let image = broker.image();
        // Drop topics that have since been deleted, because they have no ID.
        response.topics.retain_mut(|topic| match image.topics.id_of(&topic.name) {
            Some(id) => {
                topic.topic_id = id;
                true
            }
            None => false,
        });
    }
    if response.error_code == 0 {
        response.topics.extend(rejected);
    }
    response
}

fn may_describe(broker: &Broker, context: &RequestContext, topic: &str) -> bool {
    context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic)
}

/// Like [`may_describe`], but for a topic that the client did not request explicitly.
fn is_visible(broker: &Broker, context: &RequestContext, topic: &str) -> bool {
    context.is_allowed_quietly(broker, Operation::Describe, ResourceType::Topic, topic)
}

/// Resolves topic IDs to names. Removes unknown IDs and returns their error results.
fn resolve(
    image: &MetadataImage,
    topics: &mut Vec<OffsetFetchRequestTopics>,
) -> Vec<OffsetFetchResponseTopics> {
    let mut unknown = Vec::new();
    topics.retain_mut(|topic| match image.topics.by_id(topic.topic_id) {
        Some(found) => {
            topic.name = found.name.to_string();
            true
        }
        None => {
            unknown.push(topic_error(topic, ErrorCode::UnknownTopicId, true));
            false
        }
    });
    unknown
}

/// Builds the error result for a topic, identified by name or ID to match the request.
fn topic_error(
    topic: &OffsetFetchRequestTopics,
    code: ErrorCode,
    by_id: bool,
) -> OffsetFetchResponseTopics {
    let partition = |index: &i32| OffsetFetchResponsePartitions {
        partition_index: *index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code: code.code(),
        ..OffsetFetchResponsePartitions::default()
    };
    OffsetFetchResponseTopics {
        name: if by_id { String::new() } else { topic.name.clone() },
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.iter().map(partition).collect(),
        ..OffsetFetchResponseTopics::default()
    }
}

/// Handles versions before 8, which have a single group.
async fn fetch_single_group(
    broker: &Broker,
    context: &RequestContext,
    mut request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let group_id = request.group_id.clone();
    let failed = |topics: Option<Vec<OffsetFetchRequestTopic>>, code: ErrorCode| {
        // Version 1 has only per-partition error codes.
        let topics = topics.into_iter().flatten().filter(|_| context.version < 2);
        OffsetFetchResponse {
            topics: topics.map(|topic| legacy_topic_error(&topic, code)).collect(),
            error_code: code.code(),
            ..OffsetFetchResponse::default()
        }
    };
    if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
        return failed(request.topics, ErrorCode::GroupAuthorizationFailed);
    }
    let requested = request.topics.clone();
    let mut rejected = Vec::new();
    if let Some(topics) = &mut request.topics {
        topics.retain(|topic| {
            let is_visible = may_describe(broker, context, &topic.name);
            if !is_visible {
                rejected.push(legacy_topic_error(topic, ErrorCode::TopicAuthorizationFailed));
            }
            is_visible
        });
    }
    match context.call_group(broker, &group_id, Body::OffsetFetch(request)).await {
        Ok(Response::OffsetFetch(mut response)) => {
            if requested.is_none() {
                response.topics.retain(|topic| is_visible(broker, context, &topic.name));
            }
            if response.error_code == 0 {
                response.topics.extend(rejected);
            }
            response
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => failed(requested, code),
    }
}

fn legacy_topic_error(
    topic: &OffsetFetchRequestTopic,
    code: ErrorCode,
) -> OffsetFetchResponseTopic {
    let partition = |index: &i32| OffsetFetchResponsePartition {
        partition_index: *index,
        committed_offset: -1,
        metadata: Some(String::new()),
        error_code: code.code(),
        ..OffsetFetchResponsePartition::default()
    };
    OffsetFetchResponseTopic {
        name: topic.name.clone(),
        partitions: topic.partition_indexes.iter().map(partition).collect(),
        ..OffsetFetchResponseTopic::default()
    }
}
