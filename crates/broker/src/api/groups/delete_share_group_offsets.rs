//! DeleteShareGroupOffsets (KIP-932): deletes an empty share group's offsets for entire topics.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use ottla_wire::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};

use super::share_group_state::{delete, is_enabled};
use crate::activity::Changes;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn delete_share_group_offsets(
    broker: &Broker,
    context: &RequestContext,
    mut request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    if !is_enabled(broker) {
        return error_response(ErrorCode::UnsupportedVersion);
    }
    if !context.is_allowed_on_group(broker, Operation::Delete, &request.group_id) {
        return error_response(ErrorCode::GroupAuthorizationFailed);
    }
    let mut unauthorized = Vec::new();
    request.topics.retain(|topic| {
        let may_read =
            context.is_allowed(broker, Operation::Read, ResourceType::Topic, &topic.topic_name);
        if !may_read {
            unauthorized
                .push(topic_result(topic.topic_name.clone(), ErrorCode::TopicAuthorizationFailed));
        }
        may_read
    });
    if request.group_id.is_empty() {
        return error_response(ErrorCode::InvalidGroupId);
    }
    let group_id = request.group_id.clone();
    let body = Body::DeleteShareGroupOffsets(request);
    let (mut response, state) = match context.call_group(broker, &group_id, body).await {
        Ok(Response::DeleteShareGroupOffsets(response, state)) => (response, state),
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => return error_response(code),
    };
    if response.error_code != ErrorCode::None.code() {
        return response;
    }
    let mut topics = Vec::new();
    if let Some(state) = state {
        for result in delete(&broker.persister, &broker.groups, state).await.results {
            let image = broker.image();
            let name = image.topics.by_id(result.topic_id).map(|topic| topic.name.to_string());
            let errors = result.partitions.iter().map(|partition| partition.error_code);
            let code = errors.into_iter().find(|code| *code != ErrorCode::None.code());
            let topic =
                topic_result(name.unwrap_or_default(), ErrorCode::from_code(code.unwrap_or(0)));
            topics
                .push(DeleteShareGroupOffsetsResponseTopic { topic_id: result.topic_id, ..topic });
        }
    }
    // List successfully deleted topics first, as Kafka does.
    topics.sort_by_key(|topic| topic.error_code != ErrorCode::None.code());
    topics.append(&mut response.responses);
    topics.extend(unauthorized);
    response.responses = topics;
    broker.activity.record_changes(
        context.requester(),
        Changes::for_deleted_share_offsets(&group_id, &response),
    );
    response
}

fn error_response(code: ErrorCode) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse {
        error_code: code.code(),
        error_message: Some(code.message().to_owned()),
        ..DeleteShareGroupOffsetsResponse::default()
    }
}

/// Builds the result for a topic. It has a message only if `code` is an error.
fn topic_result(topic_name: String, code: ErrorCode) -> DeleteShareGroupOffsetsResponseTopic {
    DeleteShareGroupOffsetsResponseTopic {
        topic_name,
        error_code: code.code(),
        error_message: (code != ErrorCode::None).then(|| code.message().to_owned()),
        ..DeleteShareGroupOffsetsResponseTopic::default()
    }
}
