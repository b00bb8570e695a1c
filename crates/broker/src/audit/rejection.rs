//! The responses to changes that are not made. Performs no I/O.

use ottla_audit::NotRecorded;
use ottla_wire::ErrorCode;
use ottla_wire::messages::delete_groups_response::DeletableGroupResult;
use ottla_wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use ottla_wire::messages::{
    AlterShareGroupOffsetsResponse, DeleteGroupsResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteShareGroupOffsetsResponse, OffsetDeleteResponse, RequestBody,
    ResponseBody,
};

use crate::api::cluster::log_dirs_error_response;

/// The error for a change that cannot be recorded, as in Redpanda.
pub(crate) const NOT_RECORDED: ErrorCode = ErrorCode::BrokerNotAvailable;

/// Builds the response to a change that cannot be recorded. The responses to the most common
/// changes include the reason.
pub(crate) fn rejection(
    request: &RequestBody,
    version: i16,
    error: &NotRecorded,
) -> Option<ResponseBody> {
    let mut response = error_response(request, version, NOT_RECORDED)?;
    let messages: Vec<&mut Option<String>> = match &mut response {
        ResponseBody::CreateTopics(response) => {
            response.topics.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::DeleteTopics(response) => {
            response.responses.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::CreatePartitions(response) => {
            response.results.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::IncrementalAlterConfigs(response) => {
            response.responses.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::CreateAcls(response) => {
            response.results.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::DeleteAcls(response) => {
            response.filter_results.iter_mut().map(|item| &mut item.error_message).collect()
        }
        ResponseBody::AlterUserScramCredentials(response) => {
            response.results.iter_mut().map(|item| &mut item.error_message).collect()
        }
        _ => Vec::new(),
    };
    for message in messages {
        *message = Some(error.to_string());
    }
    Some(response)
}

/// Builds the response with error `code` to a change, whether the broker or the controller handles
/// it. Returns `None` for the changes that are never rejected, and for other APIs.
pub(super) fn error_response(
    request: &RequestBody,
    version: i16,
    code: ErrorCode,
) -> Option<ResponseBody> {
    let error_code = code.code();
    Some(match request {
        RequestBody::DeleteRecords(request) => delete_records_error(request, error_code).into(),
        RequestBody::AlterReplicaLogDirs(request) => log_dirs_error_response(request, code).into(),
        RequestBody::DeleteGroups(request) => {
            let results = request.groups_names.iter().map(|name| DeletableGroupResult {
                group_id: name.clone(),
                error_code,
                ..DeletableGroupResult::default()
            });
            DeleteGroupsResponse { results: results.collect(), ..Default::default() }.into()
        }
        RequestBody::OffsetDelete(_) => {
            OffsetDeleteResponse { error_code, ..Default::default() }.into()
        }
        RequestBody::AlterShareGroupOffsets(_) => {
            AlterShareGroupOffsetsResponse { error_code, ..Default::default() }.into()
        }
        RequestBody::DeleteShareGroupOffsets(_) => {
            DeleteShareGroupOffsetsResponse { error_code, ..Default::default() }.into()
        }
        _ => return crate::api::error_response(request, version, code),
    })
}

fn delete_records_error(request: &DeleteRecordsRequest, error_code: i16) -> DeleteRecordsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| DeleteRecordsPartitionResult {
            partition_index: partition.partition_index,
            low_watermark: -1,
            error_code,
            ..DeleteRecordsPartitionResult::default()
        });
        DeleteRecordsTopicResult {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..DeleteRecordsTopicResult::default()
        }
    });
    DeleteRecordsResponse { topics: topics.collect(), ..DeleteRecordsResponse::default() }
}
