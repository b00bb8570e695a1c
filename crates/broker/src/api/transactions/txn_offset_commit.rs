//! TxnOffsetCommit, versions 0 to 6: commits offsets that take effect when their transaction
//! commits.
//!
//! - v2: leader epochs
//! - v3: member ID and generation (KIP-447)
//! - v5: implicitly adds the offsets partition to the transaction (KIP-890)
//! - v6: topic IDs instead of names
//!
//! Unknown partitions are rejected here. The rest go through the transaction coordinator and then
//! the group coordinator.

use std::collections::HashMap;

use ottla_group_coordinator::{Body, Response};
use ottla_ids::ProducerEpoch;
use ottla_security::acl::{Operation, ResourceType};
use ottla_transaction_coordinator::Producer;
use ottla_wire::ErrorCode;
use ottla_wire::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use ottla_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

use crate::api::transactions::transaction_call::is_allowed;
use crate::api::transactions::verification::{ClientSupport, VerificationTarget, verify};
use crate::broker::Broker;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::request::RequestContext;

const FIRST_VERSION_WITH_IDS: i16 = 6;
const FIRST_VERSION_WITH_LOAD_IN_PROGRESS: i16 = 2;
const FIRST_VERSION_WITH_ABORTABLE: i16 = 4;
const FIRST_VERSION_WITH_IMPLICIT_ADD: i16 = 5;

pub(crate) async fn txn_offset_commit(
    broker: &Broker,
    context: &RequestContext,
    mut request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let error = if !is_allowed(broker, context, Operation::Write, &request.transactional_id) {
        Some(ErrorCode::TransactionalIdAuthorizationFailed)
    } else if !context.is_allowed(broker, Operation::Read, ResourceType::Group, &request.group_id) {
        Some(ErrorCode::GroupAuthorizationFailed)
    } else {
        None
    };
    if let Some(code) = error {
        let topics = request.topics.iter().map(|topic| error_result(topic, code)).collect();
        return TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() };
    }
    let mut results = ResponseTopics::default();
    let mut accepted = Vec::new();
    for topic in std::mem::take(&mut request.topics) {
        validate_topic(broker, context, topic, &mut accepted, &mut results);
    }
    if !accepted.is_empty() {
        request.topics.clone_from(&accepted);
        match commit(broker, context, request).await {
            Ok(topics) => topics.into_iter().for_each(|topic| results.add(topic)),
            Err(code) => {
                let code = for_client_version(code, context.version);
                accepted.iter().for_each(|topic| results.add(error_result(topic, code)));
            }
        }
    }
    TxnOffsetCommitResponse { topics: results.topics, ..TxnOffsetCommitResponse::default() }
}

/// Resolves a topic's name and ID, and splits its partitions into accepted and rejected.
fn validate_topic(
    broker: &Broker,
    context: &RequestContext,
    mut topic: TxnOffsetCommitRequestTopic,
    accepted: &mut Vec<TxnOffsetCommitRequestTopic>,
    results: &mut ResponseTopics,
) {
    let by_id = context.version >= FIRST_VERSION_WITH_IDS;
    let image = broker.image();
    let found =
        if by_id { image.topics.by_id(topic.topic_id) } else { image.topics.by_name(&topic.name) };
    let name = found.map_or(topic.name.as_str(), |found| &*found.name);
    // An unknown topic ID has no name to authorize.
    if (!by_id || found.is_some())
        && !context.is_allowed(broker, Operation::Read, ResourceType::Topic, name)
    {
        return results.add(error_result(&topic, ErrorCode::TopicAuthorizationFailed));
    }
    let Some(found) = found else {
        let code =
            if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
        return results.add(error_result(&topic, code));
    };
    topic.name = found.name.to_string();
    // Offsets are stored with the topic ID, so that they do not apply to a recreated topic with the
    // same name.
    topic.topic_id = found.id;
    let (known, unknown) = std::mem::take(&mut topic.partitions)
        .into_iter()
        .partition(|partition| found.partition(partition.partition_index).is_some());
    let unknown = TxnOffsetCommitRequestTopic { partitions: unknown, ..topic.clone() };
    if !unknown.partitions.is_empty() {
        results.add(error_result(&unknown, ErrorCode::UnknownTopicOrPartition));
    }
    topic.partitions = known;
    if !topic.partitions.is_empty() {
        accepted.push(topic);
    }
}

async fn commit(
    broker: &Broker,
    context: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> Result<Vec<TxnOffsetCommitResponseTopic>, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let index =
        broker.groups.partition_of(&request.group_id).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let found = broker.replicas.find(OFFSETS_TOPIC, index, &broker.image());
    let partition = found.map_err(|_| ErrorCode::NotCoordinator)?;
    let producer = Producer {
        transactional_id: request.transactional_id.clone(),
        producer_id: request.producer_id,
        producer_epoch: ProducerEpoch(request.producer_epoch),
    };
    let support = match context.version {
        FIRST_VERSION_WITH_IMPLICIT_ADD.. => ClientSupport::ImplicitPartitions,
        FIRST_VERSION_WITH_ABORTABLE.. => ClientSupport::AbortableError,
        _ => ClientSupport::None,
    };
    let targets = [VerificationTarget { partition: &partition, base_sequence: 0 }];
    let verified = verify(broker, &producer, &targets, support).await;
    let verification = verified
        .into_iter()
        .next()
        .unwrap_or(Err(ErrorCode::UnknownServerError))
        .map_err(|code| to_coordinator_error(code, context.version))?;
    let group_id = request.group_id.clone();
    let group_request = context.group_request(broker, Body::TxnOffsetCommit(request));
    match broker.groups.call_in_transaction(&group_id, group_request, verification).await? {
        Response::TxnOffsetCommit(response) => Ok(response.topics),
        other => unreachable!("unexpected coordinator response: {other:?}"),
    }
}

/// Maps an error from the offsets log or the transaction coordinator to a group coordinator error.
/// With the original code, the client would either fail or not rediscover its coordinator.
fn to_coordinator_error(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::ConcurrentTransactions if version < FIRST_VERSION_WITH_IMPLICIT_ADD => {
            ErrorCode::CoordinatorLoadInProgress
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::NetworkException => ErrorCode::CoordinatorLoadInProgress,
        code => code,
    }
}

/// Translates `COORDINATOR_LOAD_IN_PROGRESS` for clients before version 2, which do not handle it.
fn for_client_version(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::CoordinatorLoadInProgress if version < FIRST_VERSION_WITH_LOAD_IN_PROGRESS => {
            ErrorCode::CoordinatorNotAvailable
        }
        code => code,
    }
}

fn error_result(
    topic: &TxnOffsetCommitRequestTopic,
    code: ErrorCode,
) -> TxnOffsetCommitResponseTopic {
    let partitions = topic.partitions.iter().map(|known| TxnOffsetCommitResponsePartition {
        partition_index: known.partition_index,
        error_code: code.code(),
        ..TxnOffsetCommitResponsePartition::default()
    });
    TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..TxnOffsetCommitResponseTopic::default()
    }
}

/// The response topics, with an index by name.
#[derive(Default)]
struct ResponseTopics {
    topics: Vec<TxnOffsetCommitResponseTopic>,
    indexes: HashMap<String, usize>,
}

impl ResponseTopics {
    /// Adds a topic's partitions to the response, merging them into an existing entry if there is
    /// one.
    fn add(&mut self, topic: TxnOffsetCommitResponseTopic) {
        if !topic.name.is_empty() {
            if let Some(index) = self.indexes.get(&topic.name) {
                self.topics[*index].partitions.extend(topic.partitions);
                return;
            }
            self.indexes.insert(topic.name.clone(), self.topics.len());
        }
        self.topics.push(topic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kafka 3.x producers treat any unexpected error code as fatal.
    #[test]
    fn older_producers_get_retriable_errors() {
        let cases = [
            (ErrorCode::ConcurrentTransactions, ErrorCode::CoordinatorLoadInProgress),
            (ErrorCode::CoordinatorLoadInProgress, ErrorCode::CoordinatorLoadInProgress),
            (ErrorCode::NetworkException, ErrorCode::CoordinatorLoadInProgress),
            (ErrorCode::CoordinatorNotAvailable, ErrorCode::CoordinatorNotAvailable),
            (ErrorCode::NotCoordinator, ErrorCode::NotCoordinator),
            (ErrorCode::NotLeaderOrFollower, ErrorCode::NotCoordinator),
            (ErrorCode::KafkaStorageError, ErrorCode::NotCoordinator),
        ];
        for version in [3, 4] {
            for (code, expected) in cases {
                assert_eq!(to_coordinator_error(code, version), expected, "version {version}");
            }
        }
        let code = ErrorCode::ConcurrentTransactions;
        assert_eq!(to_coordinator_error(code, FIRST_VERSION_WITH_IMPLICIT_ADD), code);
        assert_eq!(
            for_client_version(to_coordinator_error(code, 1), 1),
            ErrorCode::CoordinatorNotAvailable,
            "version 1"
        );
    }
}
