//! Error responses for forwarded requests, used when the controller is unreachable or the client is
//! not authorized. Depending on the API, the error is set per item or at the top level.

use std::collections::{BTreeMap, BTreeSet};

use ottla_security::Principal;
use ottla_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use ottla_wire::messages::alter_partition_reassignments_request::ReassignablePartition;
use ottla_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ottla_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use ottla_wire::messages::create_acls_response::AclCreationResult;
use ottla_wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use ottla_wire::messages::create_topics_response::CreatableTopicResult;
use ottla_wire::messages::delete_acls_response::DeleteAclsFilterResult;
use ottla_wire::messages::delete_topics_response::DeletableTopicResult;
use ottla_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResponse;
use ottla_wire::messages::{
    AddRaftVoterResponse, AlterClientQuotasRequest, AlterClientQuotasResponse, AlterConfigsRequest,
    AlterConfigsResponse, AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsResponse,
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteAclsResponse, DeleteTopicsRequest, DeleteTopicsResponse, DescribeAclsResponse,
    DescribeClusterResponse, DescribeQuorumResponse, ElectLeadersRequest, ElectLeadersResponse,
    ExpireDelegationTokenResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    ListPartitionReassignmentsResponse, RemoveRaftVoterResponse, RenewDelegationTokenResponse,
    RequestBody, ResponseBody, UnregisterBrokerResponse, UnregisterControllerResponse,
    UpdateFeaturesResponse, alter_client_quotas_response,
};
use ottla_wire::{ErrorCode, Uuid};

use super::access::delegation_token_requests::create_error_response;
use super::node_errors::node_error;

/// The error message for an ACL change when no authorizer is configured.
const NO_AUTHORIZER: &str = "No Authorizer is configured.";

/// The metadata log's topic name, which clients cannot create.
const CLUSTER_METADATA: &str = "__cluster_metadata";

/// Returns true if a request's timeout has already expired on arrival. This never applies to
/// requests without a timeout, or to requests that leave the controller nothing to do and so get an
/// immediate response.
pub(crate) fn is_expired_on_arrival(request: &RequestBody) -> bool {
    let (timeout_ms, has_work) = match request {
        RequestBody::CreateTopics(request) => {
            let names = request.topics.iter().map(|topic| &topic.name);
            (request.timeout_ms, has_unique(names.filter(|name| *name != CLUSTER_METADATA)))
        }
        RequestBody::DeleteTopics(request) => (request.timeout_ms, has_unique_topic(request)),
        RequestBody::CreatePartitions(request) => {
            (request.timeout_ms, has_unique(request.topics.iter().map(|topic| &topic.name)))
        }
        RequestBody::ElectLeaders(request) => {
            let topics = request.topic_partitions.as_ref();
            (request.timeout_ms, topics.is_none_or(|topics| !topics.is_empty()))
        }
        RequestBody::AlterPartitionReassignments(request) => {
            (request.timeout_ms, !request.topics.is_empty())
        }
        _ => return false,
    };
    timeout_ms <= 0 && has_work
}

/// Returns true if at least one topic is listed exactly once, by name or by ID but not both.
fn has_unique_topic(request: &DeleteTopicsRequest) -> bool {
    let (by_id, by_name): (Vec<_>, Vec<_>) =
        request.topics.iter().partition(|topic| topic.topic_id != Uuid::ZERO);
    let names = by_name.iter().filter_map(|topic| topic.name.as_ref());
    let ids = by_id.iter().filter(|topic| topic.name.is_none()).map(|topic| topic.topic_id);
    has_unique(names.chain(&request.topic_names)) || has_unique(ids)
}

/// Returns true if at least one key occurs exactly once. Duplicates are rejected regardless of the
/// timeout.
fn has_unique<Key: Ord>(keys: impl Iterator<Item = Key>) -> bool {
    let mut counts: BTreeMap<Key, usize> = BTreeMap::new();
    keys.for_each(|key| *counts.entry(key).or_default() += 1);
    counts.values().any(|count| *count == 1)
}

/// Builds the response to `request` with error `code`. Returns `None` for APIs that the controller
/// does not handle.
#[must_use]
pub fn error_response(
    request: &RequestBody,
    version: i16,
    code: ErrorCode,
) -> Option<ResponseBody> {
    let message = match code {
        // Kafka sends no message with this error.
        ErrorCode::RequestTimedOut => None,
        ErrorCode::SecurityDisabled => Some(NO_AUTHORIZER.to_owned()),
        code => Some(code.message().to_owned()),
    };
    let error_code = code.code();
    let error_message = message;
    Some(match request {
        RequestBody::CreateTopics(request) => create_topics(request, error_code, error_message),
        RequestBody::DeleteTopics(request) => delete_topics(request, error_code, error_message),
        RequestBody::CreatePartitions(request) => {
            create_partitions(request, error_code, error_message)
        }
        RequestBody::AlterConfigs(request) => alter_configs(request, error_code, error_message),
        RequestBody::IncrementalAlterConfigs(request) => {
            incremental_alter_configs(request, error_code, error_message)
        }
        RequestBody::ElectLeaders(request) => {
            elect_leaders(request, version, error_code, error_message)
        }
        RequestBody::AlterPartitionReassignments(request) => {
            alter_reassignments(request, error_code, error_message)
        }
        RequestBody::ListPartitionReassignments(_) => {
            let rejected = ListPartitionReassignmentsResponse::default();
            ListPartitionReassignmentsResponse { error_code, error_message, ..rejected }.into()
        }
        RequestBody::DescribeQuorum(_) => {
            DescribeQuorumResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::UpdateFeatures(_) => {
            UpdateFeaturesResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::AddRaftVoter(_) => {
            AddRaftVoterResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::RemoveRaftVoter(_) => {
            RemoveRaftVoterResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::UnregisterBroker(_) => {
            UnregisterBrokerResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::AlterClientQuotas(request) => {
            alter_client_quotas(request, error_code, error_message)
        }
        RequestBody::AlterUserScramCredentials(request) => {
            alter_user_scram_credentials(request, error_code, error_message)
        }
        RequestBody::CreateDelegationToken(_) => {
            let anonymous = Principal::anonymous();
            create_error_response(version, code, &anonymous, &anonymous)
        }
        RequestBody::RenewDelegationToken(_) => {
            RenewDelegationTokenResponse { error_code, ..Default::default() }.into()
        }
        RequestBody::ExpireDelegationToken(_) => {
            ExpireDelegationTokenResponse { error_code, ..Default::default() }.into()
        }
        RequestBody::UnregisterController(_) => {
            UnregisterControllerResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::DescribeCluster(_) => {
            DescribeClusterResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::DescribeAcls(_) => {
            DescribeAclsResponse { error_code, error_message, ..Default::default() }.into()
        }
        RequestBody::CreateAcls(request) => {
            let rejected = AclCreationResult { error_code, error_message, ..Default::default() };
            let results = vec![rejected; request.creations.len()];
            CreateAclsResponse { results, ..Default::default() }.into()
        }
        RequestBody::DeleteAcls(request) => {
            let rejected =
                DeleteAclsFilterResult { error_code, error_message, ..Default::default() };
            let filter_results = vec![rejected; request.filters.len()];
            DeleteAclsResponse { filter_results, ..Default::default() }.into()
        }
        request => return node_error(request.api_key(), code),
    })
}

fn create_topics(
    request: &CreateTopicsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let topics = request
        .topics
        .iter()
        .map(|topic| CreatableTopicResult {
            name: topic.name.clone(),
            error_code,
            error_message: error_message.clone(),
            ..CreatableTopicResult::default()
        })
        .collect();
    CreateTopicsResponse { topics, ..CreateTopicsResponse::default() }.into()
}

fn delete_topics(
    request: &DeleteTopicsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let by_name = request.topic_names.iter().map(|name| (Some(name.clone()), None));
    let both = request.topics.iter().map(|topic| (topic.name.clone(), Some(topic.topic_id)));
    let responses = by_name.chain(both).map(|(name, id)| DeletableTopicResult {
        name,
        topic_id: id.unwrap_or_default(),
        error_code,
        error_message: error_message.clone(),
        ..DeletableTopicResult::default()
    });
    let responses = responses.collect();
    DeleteTopicsResponse { responses, ..DeleteTopicsResponse::default() }.into()
}

fn create_partitions(
    request: &CreatePartitionsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let results = request
        .topics
        .iter()
        .map(|topic| CreatePartitionsTopicResult {
            name: topic.name.clone(),
            error_code,
            error_message: error_message.clone(),
            ..CreatePartitionsTopicResult::default()
        })
        .collect();
    CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() }.into()
}

fn alter_configs(
    request: &AlterConfigsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let responses = request.resources.iter().map(|resource| AlterConfigsResourceResponse {
        error_code,
        error_message: error_message.clone(),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..AlterConfigsResourceResponse::default()
    });
    let responses = responses.collect();
    AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }.into()
}

fn incremental_alter_configs(
    request: &IncrementalAlterConfigsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let responses = request.resources.iter().map(|resource| IncrementalResponse {
        error_code,
        error_message: error_message.clone(),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..IncrementalResponse::default()
    });
    let responses = responses.collect();
    IncrementalAlterConfigsResponse { responses, ..Default::default() }.into()
}

fn alter_client_quotas(
    request: &AlterClientQuotasRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let entries = request.entries.iter().map(|entry| {
        let entity = entry.entity.iter().map(|part| alter_client_quotas_response::EntityData {
            entity_type: part.entity_type.clone(),
            entity_name: part.entity_name.clone(),
            ..Default::default()
        });
        alter_client_quotas_response::EntryData {
            error_code,
            error_message: error_message.clone(),
            entity: entity.collect(),
            ..Default::default()
        }
    });
    AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }.into()
}

/// Builds one result per distinct user.
fn alter_user_scram_credentials(
    request: &AlterUserScramCredentialsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let users: BTreeSet<&String> =
        deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name)).collect();
    let results = users.into_iter().map(|user| AlterUserScramCredentialsResult {
        user: user.clone(),
        error_code,
        error_message: error_message.clone(),
        ..AlterUserScramCredentialsResult::default()
    });
    AlterUserScramCredentialsResponse { results: results.collect(), ..Default::default() }.into()
}

/// Version 0 has only per-partition error codes.
fn elect_leaders(
    request: &ElectLeadersRequest,
    version: i16,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let result = |partition_id: &i32| PartitionResult {
        partition_id: *partition_id,
        error_code,
        error_message: error_message.clone(),
        ..PartitionResult::default()
    };
    let results = request.topic_partitions.iter().flatten().map(|topic| ReplicaElectionResult {
        topic: topic.topic.clone(),
        partition_result: topic.partitions.iter().map(result).collect(),
        ..ReplicaElectionResult::default()
    });
    let replica_election_results = results.collect();
    let error_code = if version == 0 { 0 } else { error_code };
    ElectLeadersResponse { error_code, replica_election_results, ..Default::default() }.into()
}

fn alter_reassignments(
    request: &AlterPartitionReassignmentsRequest,
    error_code: i16,
    error_message: Option<String>,
) -> ResponseBody {
    let response = |partition: &ReassignablePartition| ReassignablePartitionResponse {
        partition_index: partition.partition_index,
        error_code,
        error_message: error_message.clone(),
        ..ReassignablePartitionResponse::default()
    };
    let topics = request.topics.iter().map(|topic| ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(response).collect(),
        ..ReassignableTopicResponse::default()
    });
    let responses = topics.collect();
    AlterPartitionReassignmentsResponse {
        error_code,
        error_message,
        responses,
        ..Default::default()
    }
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::messages::delete_topics_request::DeleteTopicState;
    use ottla_wire::messages::elect_leaders_request::TopicPartitions;

    #[test]
    fn requests_without_time_left_time_out() {
        for (timeout_ms, expected) in [(-1, true), (0, true), (1, false)] {
            let request = DeleteTopicsRequest {
                topic_names: vec!["t".to_owned()],
                timeout_ms,
                ..DeleteTopicsRequest::default()
            };
            let request = RequestBody::from(request);
            assert_eq!(is_expired_on_arrival(&request), expected, "{timeout_ms}");
            let Some(ResponseBody::DeleteTopics(response)) =
                error_response(&request, 6, ErrorCode::RequestTimedOut)
            else {
                panic!("expected a response for the same API");
            };
            let result = &response.responses[0];
            assert_eq!((result.error_code, result.error_message.as_deref()), (7, None));
        }
    }

    #[test]
    fn duplicate_topics_do_not_count_as_work() {
        let named =
            |name: &str| DeleteTopicState { name: Some(name.to_owned()), ..Default::default() };
        let with_id = |byte| DeleteTopicState {
            topic_id: Uuid::from_bytes([byte; 16]),
            ..DeleteTopicState::default()
        };
        let both = DeleteTopicState { name: Some("a".to_owned()), ..with_id(1) };
        let cases = [
            (vec![], false),
            (vec![named("a")], true),
            (vec![named("a"), named("a")], false),
            (vec![named("a"), named("a"), named("b")], true),
            (vec![with_id(1)], true),
            (vec![with_id(1), with_id(1)], false),
            (vec![DeleteTopicState::default()], false),
            (vec![both], false),
        ];
        for (topics, expected) in cases {
            let request = DeleteTopicsRequest { topics, ..DeleteTopicsRequest::default() };
            let text = format!("{request:?}");
            assert_eq!(is_expired_on_arrival(&RequestBody::from(request)), expected, "{text}");
        }
    }

    #[test]
    fn errors_are_set_per_partition() {
        let request = ElectLeadersRequest {
            topic_partitions: Some(vec![TopicPartitions {
                topic: "t".to_owned(),
                partitions: vec![0, 3],
                ..TopicPartitions::default()
            }]),
            ..ElectLeadersRequest::default()
        };
        let request = RequestBody::from(request);
        for (version, top_level) in [(0, 0), (1, 7), (2, 7)] {
            let rejected = error_response(&request, version, ErrorCode::RequestTimedOut);
            let Some(ResponseBody::ElectLeaders(response)) = rejected else {
                panic!("expected a response for the same API");
            };
            let partitions = &response.replica_election_results[0].partition_result;
            let codes: Vec<_> =
                partitions.iter().map(|entry| (entry.partition_id, entry.error_code)).collect();
            assert_eq!(codes, [(0, 7), (3, 7)]);
            assert_eq!(response.error_code, top_level, "version {version}");
        }
    }
}
