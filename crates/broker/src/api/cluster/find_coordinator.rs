//! FindCoordinator: returns the broker that coordinates a group or a transactional ID.
//!
//! - v0–3: a single key
//! - v1: key types and error messages
//! - v4: multiple keys. Error messages are empty unless the whole request fails, either because the
//!   key type is invalid or because the client may not look up share coordinators.
//! - v6: share groups
//!
//! The first request for a coordinator creates its internal topic.

use std::borrow::Cow;

use ottla_coordinator_runtime::partition_for;
use ottla_security::acl::{Operation, ResourceType};
use ottla_share_coordinator::PartitionKey;
use ottla_wire::messages::find_coordinator_response::Coordinator;
use ottla_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::metadata::listener;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::request::RequestContext;

/// `CoordinatorType` codes.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

pub(crate) async fn find_coordinator(
    broker: &Broker,
    context: &RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    if context.version < 4 {
        let found = find(broker, context, request.key_type, &request.key).await;
        return FindCoordinatorResponse {
            error_code: found.error_code,
            error_message: found.error_message,
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            ..FindCoordinatorResponse::default()
        };
    }
    let has_type = [GROUP, TRANSACTION, SHARE].contains(&request.key_type);
    let request_level_error = ErrorCode::ClusterAuthorizationFailed.code();
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in &request.coordinator_keys {
        let mut found = find(broker, context, request.key_type, key).await;
        if has_type && found.error_code != request_level_error {
            found.error_message = Some(String::new());
        }
        coordinators.push(found);
    }
    FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() }
}

async fn find(broker: &Broker, context: &RequestContext, key_type: i8, key: &str) -> Coordinator {
    let may_describe = |resource| context.is_allowed(broker, Operation::Describe, resource, key);
    // A topic ID has several valid spellings, so share keys are normalized.
    let mut coordinator_key = Cow::Borrowed(key);
    let name = match key_type {
        GROUP if !may_describe(ResourceType::Group) => {
            return error_result(key, ErrorCode::GroupAuthorizationFailed);
        }
        TRANSACTION if !may_describe(ResourceType::TransactionalId) => {
            return error_result(key, ErrorCode::TransactionalIdAuthorizationFailed);
        }
        GROUP => OFFSETS_TOPIC,
        TRANSACTION => TRANSACTIONS_TOPIC,
        SHARE if context.version < 6 => return error_result(key, ErrorCode::InvalidRequest),
        SHARE if !context.is_allowed_on_cluster(broker, Operation::ClusterAction) => {
            return error_result(key, ErrorCode::ClusterAuthorizationFailed);
        }
        SHARE => {
            let Some(partition) = parse_share_key(key) else {
                return error_result(key, ErrorCode::InvalidRequest);
            };
            coordinator_key = Cow::Owned(partition.to_string());
            SHARE_STATE_TOPIC
        }
        _ => return error_result(key, ErrorCode::InvalidRequest),
    };
    broker.topics.create_missing(name, Requester::BROKER).await;
    let image = broker.routing_image();
    let Some(topic) = image.topics.by_name(name) else {
        return error_result(key, ErrorCode::CoordinatorNotAvailable);
    };
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let index = partition_for(&coordinator_key, count);
    let endpoint = topic
        .partition(index)
        .map(|partition| broker.route(name, index, partition.leader))
        .and_then(|leader| image.broker(leader))
        .filter(|leader| leader.is_active())
        // Recovery can outlast startup, and the coordinator does not exist until its log is open.
        .filter(|leader| {
            leader.id != broker.node_id || is_local(broker, key_type, &coordinator_key)
        })
        .and_then(|leader| Some((leader.id, listener(leader, context)?)));
    match endpoint {
        None => error_result(key, ErrorCode::CoordinatorNotAvailable),
        Some((node_id, endpoint)) => Coordinator {
            key: key.to_owned(),
            node_id: node_id.0,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            error_message: Some(ErrorCode::None.message().to_owned()),
            ..Coordinator::default()
        },
    }
}

fn is_local(broker: &Broker, key_type: i8, key: &str) -> bool {
    match key_type {
        GROUP => broker.groups.is_coordinator_for(key),
        TRANSACTION => broker.transactions.is_coordinator_for(key),
        _ => broker.shares.is_coordinator_for(key),
    }
}

/// Parses a key of the form `group:topic_id:partition`.
fn parse_share_key(key: &str) -> Option<PartitionKey> {
    let mut parts = key.rsplitn(3, ':');
    let partition = parts.next()?.parse().ok()?;
    let topic_id = parts.next()?.parse::<Uuid>().ok()?;
    let group_id = parts.next().filter(|group| !group.is_empty())?.to_owned();
    Some(PartitionKey { topic_id, group_id, partition })
}

fn error_result(key: &str, code: ErrorCode) -> Coordinator {
    Coordinator {
        key: key.to_owned(),
        node_id: -1,
        host: String::new(),
        port: -1,
        error_code: code.code(),
        error_message: Some(code.message().to_owned()),
        ..Coordinator::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::MetadataRecord;
    use ottla_wire::messages::RegisterBrokerRecord;
    use ottla_wire::messages::register_broker_record::BrokerEndpoint;

    use super::*;
    use crate::fixture::{BROKER, Fixture, context};

    /// Returns the node ID and the error code.
    async fn share_coordinator(fixture: &Fixture) -> (i32, ErrorCode) {
        let request = FindCoordinatorRequest {
            key_type: SHARE,
            coordinator_keys: vec!["group:AAAAAAAAAAAAAAAAAAAAAg:0".to_owned()],
            ..FindCoordinatorRequest::default()
        };
        let mut found = find_coordinator(&fixture.broker, &context(6), request).await.coordinators;
        let found = found.remove(0);
        (found.node_id, ErrorCode::from_code(found.error_code))
    }

    #[tokio::test]
    async fn share_coordinators_are_the_leaders_of_their_topic() {
        let mut fixture = Fixture::new();
        let broker = |broker_id| {
            let endpoint = BrokerEndpoint {
                name: "PLAINTEXT".to_owned(),
                host: "localhost".to_owned(),
                port: 9092,
                ..BrokerEndpoint::default()
            };
            MetadataRecord::RegisterBroker(RegisterBrokerRecord {
                broker_id,
                end_points: vec![endpoint],
                fenced: false,
                ..RegisterBrokerRecord::default()
            })
        };
        fixture.apply([broker(BROKER), broker(2)]);
        let not_available = (-1, ErrorCode::CoordinatorNotAvailable);
        assert_eq!(share_coordinator(&fixture).await, not_available, "the topic does not exist");
        assert!(fixture.image.topics.by_name(SHARE_STATE_TOPIC).is_none());
        let topic =
            fixture.create_replicated(SHARE_STATE_TOPIC, 1, &[], &[BROKER, 2], &[BROKER, 2]);
        assert_eq!(share_coordinator(&fixture).await, (BROKER, ErrorCode::None));
        fixture.move_leadership(topic, 2);
        assert_eq!(share_coordinator(&fixture).await, (2, ErrorCode::None));
    }
}
