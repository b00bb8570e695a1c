//! Error responses to the requests that a partition's leader or a producer's coordinator handles.

use bytes::Bytes;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ottla_wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use ottla_wire::messages::describe_producers_response::{PartitionResponse, TopicResponse};
use ottla_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use ottla_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use ottla_wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use ottla_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_wire::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, DescribeProducersRequest, DescribeProducersResponse, FetchRequest,
    FetchResponse, ListOffsetsRequest, ListOffsetsResponse, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, ProduceRequest, ProduceResponse, ShareAcknowledgeResponse,
    ShareFetchResponse,
};
use ottla_wire::{ErrorCode, Records};

/// The first version of Fetch with sessions, and therefore with a top-level error code.
const FETCH_SESSION_VERSION: i16 = 7;

/// Kafka's value for an offset in an error response.
const NO_OFFSET: i64 = -1;

pub(super) fn error_response(
    request: &RequestBody,
    version: i16,
    code: ErrorCode,
) -> Option<ResponseBody> {
    use RequestBody as R;
    let error_code = code.code();
    Some(match request {
        R::Produce(request) => produce(request, error_code).into(),
        R::Fetch(_) if version >= FETCH_SESSION_VERSION && is_session_error(code) => {
            FetchResponse { error_code, ..Default::default() }.into()
        }
        R::Fetch(request) => fetch(request, error_code).into(),
        R::ListOffsets(request) => list_offsets(request, error_code).into(),
        R::AddPartitionsToTxn(request) => add_partitions(request, error_code).into(),
        R::DeleteRecords(request) => delete_records(request, error_code).into(),
        R::OffsetForLeaderEpoch(request) => offset_for_leader_epoch(request, error_code).into(),
        R::DescribeProducers(request) => describe_producers(request, error_code).into(),
        R::ShareFetch(_) => ShareFetchResponse { error_code, ..Default::default() }.into(),
        R::ShareAcknowledge(_) => {
            ShareAcknowledgeResponse { error_code, ..Default::default() }.into()
        }
        _ => return None,
    })
}

fn is_session_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

fn produce(request: &ProduceRequest, error_code: i16) -> ProduceResponse {
    let topics = request.topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|data| PartitionProduceResponse {
            index: data.index,
            error_code,
            base_offset: NO_OFFSET,
            ..Default::default()
        });
        TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: partitions.collect(),
            ..Default::default()
        }
    });
    ProduceResponse { responses: topics.collect(), ..Default::default() }
}

fn fetch(request: &FetchRequest, error_code: i16) -> FetchResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| PartitionData {
            partition_index: data.partition,
            error_code,
            high_watermark: NO_OFFSET,
            records: Some(Records::Bytes(Bytes::new())),
            ..Default::default()
        });
        FetchableTopicResponse {
            topic: topic.topic.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    FetchResponse { responses: topics.collect(), ..Default::default() }
}

fn list_offsets(request: &ListOffsetsRequest, error_code: i16) -> ListOffsetsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| ListOffsetsPartitionResponse {
            partition_index: data.partition_index,
            error_code,
            ..Default::default()
        });
        ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    ListOffsetsResponse { topics: topics.collect(), ..Default::default() }
}

/// Later versions are sent only by brokers.
fn add_partitions(
    request: &AddPartitionsToTxnRequest,
    error_code: i16,
) -> AddPartitionsToTxnResponse {
    let topics = request.v3_and_below_topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|index| AddPartitionsToTxnPartitionResult {
            partition_index: *index,
            partition_error_code: error_code,
            ..Default::default()
        });
        AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: partitions.collect(),
            ..Default::default()
        }
    });
    let results_by_topic_v3_and_below = topics.collect();
    AddPartitionsToTxnResponse { results_by_topic_v3_and_below, ..Default::default() }
}

fn delete_records(request: &DeleteRecordsRequest, error_code: i16) -> DeleteRecordsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| DeleteRecordsPartitionResult {
            partition_index: data.partition_index,
            error_code,
            low_watermark: NO_OFFSET,
            ..Default::default()
        });
        DeleteRecordsTopicResult {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    DeleteRecordsResponse { topics: topics.collect(), ..Default::default() }
}

fn offset_for_leader_epoch(
    request: &OffsetForLeaderEpochRequest,
    error_code: i16,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|data| EpochEndOffset {
            partition: data.partition,
            error_code,
            ..Default::default()
        });
        OffsetForLeaderTopicResult {
            topic: topic.topic.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() }
}

fn describe_producers(
    request: &DescribeProducersRequest,
    error_code: i16,
) -> DescribeProducersResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|index| PartitionResponse {
            partition_index: *index,
            error_code,
            ..Default::default()
        });
        TopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    DescribeProducersResponse { topics: topics.collect(), ..Default::default() }
}
