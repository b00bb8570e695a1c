//! OffsetDelete.
//!
//! Deletes committed offsets for topics that the group does not subscribe to (KIP-496).

use std::collections::HashMap;

use ottla_group_coordinator::{Body, Response};
use ottla_metadata::MetadataImage;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ottla_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

use crate::activity::Changes;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn offset_delete(
    broker: &Broker,
    context: &RequestContext,
    mut request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    if !context.is_allowed_on_group(broker, Operation::Delete, &request.group_id) {
        let error_code = ErrorCode::GroupAuthorizationFailed.code();
        return OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() };
    }
    let may_read =
        |topic: &str| context.is_allowed(broker, Operation::Read, ResourceType::Topic, topic);
    let unknown = take_unknown(&broker.image(), &mut request, may_read);
    let group_id = request.group_id.clone();
    match context.call_group(broker, &group_id, Body::OffsetDelete(request)).await {
        Ok(Response::OffsetDelete(mut response)) => {
            if response.error_code == ErrorCode::None.code() {
                merge(&mut response, unknown);
            }
            let changes = Changes::for_deleted_offsets(&group_id, &response);
            broker.activity.record_changes(context.requester(), changes);
            response
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => {
            OffsetDeleteResponse { error_code: code.code(), ..OffsetDeleteResponse::default() }
        }
    }
}

/// Removes unknown and unauthorized partitions from the request, and returns their error results.
pub(in crate::api) fn take_unknown(
    image: &MetadataImage,
    request: &mut OffsetDeleteRequest,
    may_read: impl Fn(&str) -> bool,
) -> Vec<OffsetDeleteResponseTopic> {
    let mut unknown = Vec::new();
    for topic in &mut request.topics {
        let (known, code) = if may_read(&topic.name) {
            (image.topics.by_name(&topic.name), ErrorCode::UnknownTopicOrPartition)
        } else {
            (None, ErrorCode::TopicAuthorizationFailed)
        };
        let mut partitions = Vec::new();
        topic.partitions.retain(|requested| {
            let index = requested.partition_index;
            let exists = known.is_some_and(|known| known.partition(index).is_some());
            if !exists {
                partitions.push(OffsetDeleteResponsePartition {
                    partition_index: index,
                    error_code: code.code(),
                });
            }
            exists
        });
        if !partitions.is_empty() {
            unknown.push(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions });
        }
    }
    request.topics.retain(|topic| !topic.partitions.is_empty());
    unknown
}

/// Merges the results. Unknown partitions come first, and known partitions are added to their
/// topic's existing entry, if any.
fn merge(response: &mut OffsetDeleteResponse, unknown: Vec<OffsetDeleteResponseTopic>) {
    let known = std::mem::replace(&mut response.topics, unknown);
    let mut unknown_topics: HashMap<String, usize> = HashMap::new();
    for (index, topic) in response.topics.iter().enumerate() {
        unknown_topics.entry(topic.name.clone()).or_insert(index);
    }
    for topic in known {
        match unknown_topics.get(&topic.name) {
            Some(index) => response.topics[*index].partitions.extend(topic.partitions),
            None => response.topics.push(topic),
        }
    }
}
