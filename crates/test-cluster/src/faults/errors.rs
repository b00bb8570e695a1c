//! The error response of each API, with the code in the field where Kafka puts it.

mod groups;
mod records;

use ottla_broker::forwarded_error;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::describe_configs_response::DescribeConfigsResult;
use ottla_wire::messages::describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic;
use ottla_wire::messages::describe_transactions_response::TransactionState;
use ottla_wire::messages::metadata_response::MetadataResponseTopic;
use ottla_wire::messages::{
    AddOffsetsToTxnResponse, ApiVersionsResponse, DescribeClientQuotasResponse,
    DescribeConfigsResponse, DescribeDelegationTokenResponse, DescribeLogDirsResponse,
    DescribeTopicPartitionsResponse, DescribeTransactionsResponse,
    DescribeUserScramCredentialsResponse, EndTxnResponse, InitProducerIdResponse,
    ListConfigResourcesResponse, ListTransactionsResponse, MetadataResponse,
};
use ottla_wire::{ApiKey, ErrorCode};

/// The first version of Metadata whose response can omit a topic's name.
const METADATA_NULL_NAME_VERSION: i16 = 12;

/// The first version of DescribeLogDirs with an error code for the whole request.
const DESCRIBE_LOG_DIRS_ERROR_VERSION: i16 = 3;

/// The broker's APIs for which [`error_response`] has no response. Applications rarely send them.
const UNSUPPORTED: [ApiKey; 13] = [
    ApiKey::WriteTxnMarkers,
    ApiKey::AlterReplicaLogDirs,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
    ApiKey::InitializeShareGroupState,
    ApiKey::ReadShareGroupState,
    ApiKey::WriteShareGroupState,
    ApiKey::DeleteShareGroupState,
    ApiKey::ReadShareGroupStateSummary,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::AlterShareGroupOffsets,
    ApiKey::DeleteShareGroupOffsets,
    ApiKey::StreamsGroupTopologyDescriptionUpdate,
];

/// Returns true if errors can be injected into one of the broker's APIs.
pub(super) fn has_error_response(api: ApiKey) -> bool {
    !UNSUPPORTED.contains(&api)
}

/// Returns the response in which every item of `request` fails with `code`. Where an API has an
/// error code both for a group and for each partition, and `code` suits both, `per_partition`
/// chooses between them.
pub(super) fn error_response(
    request: &RequestBody,
    version: i16,
    code: ErrorCode,
    per_partition: bool,
) -> Option<ResponseBody> {
    let per_partition = is_partition_error(code).unwrap_or(per_partition);
    records::error_response(request, version, code)
        .or_else(|| groups::error_response(request, version, code.code(), per_partition))
        .or_else(|| other_error_response(request, version, code.code()))
        .or_else(|| forwarded_error(request, version, code))
}

/// Returns whether Kafka reports an error for a partition or for a group, if that is fixed. Clients
/// retry an error only where they expect it.
fn is_partition_error(code: ErrorCode) -> Option<bool> {
    match code {
        ErrorCode::UnstableOffsetCommit
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupSubscribedToTopic => Some(true),
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::GroupIdNotFound
        | ErrorCode::UnknownMemberId
        | ErrorCode::StaleMemberEpoch => Some(false),
        _ => None,
    }
}

fn other_error_response(
    request: &RequestBody,
    version: i16,
    error_code: i16,
) -> Option<ResponseBody> {
    use RequestBody as R;
    Some(match request {
        R::Metadata(request) => {
            let no_name = (version < METADATA_NULL_NAME_VERSION).then(String::new);
            let topics = request.topics.iter().flatten().map(|topic| MetadataResponseTopic {
                error_code,
                name: topic.name.clone().or_else(|| no_name.clone()),
                topic_id: topic.topic_id,
                ..Default::default()
            });
            MetadataResponse { topics: topics.collect(), ..Default::default() }.into()
        }
        R::DescribeTopicPartitions(request) => {
            let topics = request.topics.iter().map(|topic| DescribeTopicPartitionsResponseTopic {
                error_code,
                name: Some(topic.name.clone()),
                ..Default::default()
            });
            DescribeTopicPartitionsResponse { topics: topics.collect(), ..Default::default() }
                .into()
        }
        R::DescribeConfigs(request) => {
            let results = request.resources.iter().map(|resource| DescribeConfigsResult {
                error_code,
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..Default::default()
            });
            DescribeConfigsResponse { results: results.collect(), ..Default::default() }.into()
        }
        R::DescribeTransactions(request) => {
            let states = request.transactional_ids.iter().map(|id| TransactionState {
                error_code,
                transactional_id: id.clone(),
                ..Default::default()
            });
            let transaction_states = states.collect();
            DescribeTransactionsResponse { transaction_states, ..Default::default() }.into()
        }
        R::InitProducerId(_) => {
            InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() }.into()
        }
        R::AddOffsetsToTxn(_) => {
            AddOffsetsToTxnResponse { error_code, ..Default::default() }.into()
        }
        R::EndTxn(_) => EndTxnResponse { error_code, ..Default::default() }.into(),
        R::ListTransactions(_) => {
            ListTransactionsResponse { error_code, ..Default::default() }.into()
        }
        R::ApiVersions(_) => ApiVersionsResponse { error_code, ..Default::default() }.into(),
        R::DescribeLogDirs(_) if version >= DESCRIBE_LOG_DIRS_ERROR_VERSION => {
            DescribeLogDirsResponse { error_code, ..Default::default() }.into()
        }
        R::ListConfigResources(_) => {
            ListConfigResourcesResponse { error_code, ..Default::default() }.into()
        }
        R::DescribeClientQuotas(_) => {
            DescribeClientQuotasResponse { error_code, ..Default::default() }.into()
        }
        R::DescribeUserScramCredentials(_) => {
            DescribeUserScramCredentialsResponse { error_code, ..Default::default() }.into()
        }
        R::DescribeDelegationToken(_) => {
            DescribeDelegationTokenResponse { error_code, ..Default::default() }.into()
        }
        _ => return None,
    })
}
