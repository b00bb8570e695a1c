//! AlterShareGroupOffsets (KIP-932): sets the start offsets of an empty share group.

use std::collections::HashMap;

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    InitializeShareGroupStateResponse,
};

use super::share_group_state::{initialize, is_enabled};
use crate::activity::Changes;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn alter_share_group_offsets(
    broker: &Broker,
    context: &RequestContext,
    mut request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    if !is_enabled(broker) {
        return error_response(ErrorCode::UnsupportedVersion);
    }
    if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        return error_response(ErrorCode::GroupAuthorizationFailed);
    }
    let unauthorized = take_unauthorized(broker, context, &mut request);
    if request.group_id.is_empty() {
        return error_response(ErrorCode::InvalidGroupId);
    }
    let group_id = request.group_id.clone();
    let body = Body::AlterShareGroupOffsets(request);
    let (mut response, state) = match context.call_group(broker, &group_id, body).await {
        Ok(Response::AlterShareGroupOffsets(response, state)) => (response, state),
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => return error_response(code),
    };
    if response.error_code != ErrorCode::None.code() {
        return response;
    }
    if let Some(state) = state {
        let results = initialize(&broker.persister, &broker.groups, state).await;
        add_failures(&mut response, &results);
    }
    response.responses.extend(unauthorized);
    broker.activity.record_changes(
        context.requester(),
        Changes::for_reset_share_offsets(&group_id, &response),
    );
    response
}

fn error_response(code: ErrorCode) -> AlterShareGroupOffsetsResponse {
    AlterShareGroupOffsetsResponse {
        error_code: code.code(),
        error_message: Some(code.message().to_owned()),
        ..AlterShareGroupOffsetsResponse::default()
    }
}

/// Removes the topics that the client may not read from the request, and returns their error
/// results.
fn take_unauthorized(
    broker: &Broker,
    context: &RequestContext,
    request: &mut AlterShareGroupOffsetsRequest,
) -> Vec<AlterShareGroupOffsetsResponseTopic> {
    let may_read =
        |topic: &str| context.is_allowed(broker, Operation::Read, ResourceType::Topic, topic);
    let topics = std::mem::take(&mut request.topics);
    let (readable, unauthorized): (Vec<_>, Vec<_>) =
        topics.into_iter().partition(|topic| may_read(&topic.topic_name));
    request.topics = readable;
    let code = ErrorCode::TopicAuthorizationFailed;
    let rejected = unauthorized.into_iter().map(|topic| AlterShareGroupOffsetsResponseTopic {
        partitions: topic
            .partitions
            .iter()
            .map(|partition| AlterShareGroupOffsetsResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.code(),
                error_message: Some(code.message().to_owned()),
                ..AlterShareGroupOffsetsResponsePartition::default()
            })
            .collect(),
        topic_name: topic.topic_name,
        ..AlterShareGroupOffsetsResponseTopic::default()
    });
    rejected.collect()
}

/// Copies the share coordinators' errors into the response.
fn add_failures(
    response: &mut AlterShareGroupOffsetsResponse,
    results: &InitializeShareGroupStateResponse,
) {
    let results: HashMap<_, _> = results
        .results
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().map(|result| ((topic.topic_id, result.partition), result))
        })
        .collect();
    for topic in &mut response.responses {
        for partition in &mut topic.partitions {
            if let Some(result) = results.get(&(topic.topic_id, partition.partition_index))
                && partition.error_code == ErrorCode::None.code()
            {
                partition.error_code = result.error_code;
                partition.error_message.clone_from(&result.error_message);
            }
        }
    }
}
