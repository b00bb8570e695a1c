//! A common interface to Kafka's five share state requests. Each request has a group and one part
//! per partition, and each response has one outcome per part.

use ottla_metadata::share_progress::FirstUnfinished;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    WriteShareGroupStateRequest, WriteShareGroupStateResponse, delete_share_group_state_request,
    delete_share_group_state_response, initialize_share_group_state_request,
    initialize_share_group_state_response, read_share_group_state_request,
    read_share_group_state_response, read_share_group_state_summary_request,
    read_share_group_state_summary_response, write_share_group_state_request,
    write_share_group_state_response,
};
use ottla_wire::{ApiKey, ErrorCode, Uuid};

use super::request::{PartitionKey, Request, Response};

/// A request about the state of a group's share partitions.
pub trait StateRequest:
    ottla_wire::api::Request<Response: Clone + Send + Sync> + Default + Send + Sync + 'static
{
    /// The part for one partition.
    type Part: Clone + Send + Sync + 'static;
    /// The outcome for one partition.
    type Outcome: Clone + Send + Sync + 'static;

    /// Prefix of the error message for an unreachable coordinator.
    const ERROR_PREFIX: &'static str;

    /// Splits the request into its group ID and its parts, each with its topic ID.
    fn into_parts(self) -> (String, Vec<(Uuid, Self::Part)>);

    /// Adds a part. Returns false if the request is for another group or already contains the
    /// partition.
    fn add_part(&mut self, group_id: &str, topic_id: Uuid, part: &Self::Part) -> bool;

    /// Returns the share partition that a part refers to.
    fn key(group_id: &str, topic_id: Uuid, part: &Self::Part) -> PartitionKey;

    /// Converts a part to a coordinator request.
    fn coordinator_request(key: PartitionKey, part: Self::Part) -> Request;

    /// Extracts the outcome from a coordinator response. Returns `None` if the response is of
    /// another type.
    fn extract_outcome(response: Response) -> Option<Self::Outcome>;

    /// Builds an error outcome for a partition.
    fn error_outcome(partition: i32, code: ErrorCode, message: String) -> Self::Outcome;

    /// Returns an outcome's error code.
    fn code(outcome: &Self::Outcome) -> ErrorCode;

    /// Builds a response from outcomes, preserving their order.
    fn response(outcomes: Vec<(Uuid, Self::Outcome)>) -> Self::Response;

    /// Finds a partition's outcome in a response.
    fn find(response: &Self::Response, key: &PartitionKey) -> Option<Self::Outcome>;
}

/// Returns true for write requests, whose count and latency are recorded in metrics.
#[must_use]
pub fn is_write<R: StateRequest>() -> bool {
    R::API_KEY == ApiKey::WriteShareGroupState
}

/// Implements [`StateRequest`] for message types that differ only in their names.
macro_rules! state_request {
    (
        $request:ident of $topic:ident in $request_module:ident,
        $response:ident of $result:ident in $response_module:ident,
        asks $key:ident, $part:pat_param => $question:expr; gets $answer:ident, fails with $failure:literal
    ) => {
        impl StateRequest for $request {
            type Part = $request_module::PartitionData;
            type Outcome = $response_module::PartitionResult;

            const ERROR_PREFIX: &'static str = $failure;

            fn into_parts(self) -> (String, Vec<(Uuid, Self::Part)>) {
                let parts = self.topics.into_iter().flat_map(|topic| {
                    let topic_id = topic.topic_id;
                    topic.partitions.into_iter().map(move |part| (topic_id, part))
                });
                (self.group_id, parts.collect())
            }

            fn add_part(&mut self, group_id: &str, topic_id: Uuid, part: &Self::Part) -> bool {
                if self.topics.is_empty() {
                    group_id.clone_into(&mut self.group_id);
                } else if self.group_id != group_id {
                    return false;
                }
                let topic = self.topics.iter_mut().find(|known| known.topic_id == topic_id);
                let Some(topic) = topic else {
                    let partitions = vec![part.clone()];
                    let topic =
                        $request_module::$topic { topic_id, partitions, ..Default::default() };
                    self.topics.push(topic);
                    return true;
                };
                let is_new = topic.partitions.iter().all(|known| known.partition != part.partition);
                if is_new {
                    topic.partitions.push(part.clone());
                }
                is_new
            }

            fn key(group_id: &str, topic_id: Uuid, part: &Self::Part) -> PartitionKey {
                PartitionKey { topic_id, group_id: group_id.to_owned(), partition: part.partition }
            }

            fn coordinator_request($key: PartitionKey, $part: Self::Part) -> Request {
                $question
            }

            fn extract_outcome(response: Response) -> Option<Self::Outcome> {
                match response {
                    Response::$answer(outcome) => Some(outcome),
                    _ => None,
                }
            }

            fn error_outcome(partition: i32, code: ErrorCode, message: String) -> Self::Outcome {
                Self::Outcome {
                    partition,
                    error_code: code.code(),
                    error_message: Some(message),
                    ..Default::default()
                }
            }

            fn code(outcome: &Self::Outcome) -> ErrorCode {
                ErrorCode::from_code(outcome.error_code)
            }

            fn response(outcomes: Vec<(Uuid, Self::Outcome)>) -> $response {
                let mut response = $response::default();
                for (topic_id, outcome) in outcomes {
                    match response.results.iter_mut().find(|known| known.topic_id == topic_id) {
                        Some(known) => known.partitions.push(outcome),
                        None => response.results.push($response_module::$result {
                            topic_id,
                            partitions: vec![outcome],
                            ..Default::default()
                        }),
                    }
                }
                response
            }

            fn find(response: &$response, key: &PartitionKey) -> Option<Self::Outcome> {
                let topics = response.results.iter().filter(|topic| topic.topic_id == key.topic_id);
                let mut partitions = topics.flat_map(|topic| &topic.partitions);
                partitions.find(|known| known.partition == key.partition).cloned()
            }
        }
    };
}

state_request!(
    InitializeShareGroupStateRequest of InitializeStateData in initialize_share_group_state_request,
    InitializeShareGroupStateResponse of InitializeStateResult in initialize_share_group_state_response,
    asks key, part => Request::Initialize(key, part); gets Initialized, fails with "Unable to initialize share group state"
);
state_request!(
    ReadShareGroupStateRequest of ReadStateData in read_share_group_state_request,
    ReadShareGroupStateResponse of ReadStateResult in read_share_group_state_response,
    asks key, part => Request::Read(key, part); gets Read, fails with "Unable to read share group state"
);
state_request!(
    WriteShareGroupStateRequest of WriteStateData in write_share_group_state_request,
    WriteShareGroupStateResponse of WriteStateResult in write_share_group_state_response,
    asks key, part => Request::Write(key, part); gets Written, fails with "Unable to write share group state"
);
state_request!(
    DeleteShareGroupStateRequest of DeleteStateData in delete_share_group_state_request,
    DeleteShareGroupStateResponse of DeleteStateResult in delete_share_group_state_response,
    asks key, _ => Request::Delete(key); gets Deleted, fails with "Unable to delete share group state"
);
state_request!(
    ReadShareGroupStateSummaryRequest of ReadStateSummaryData in read_share_group_state_summary_request,
    ReadShareGroupStateSummaryResponse of ReadStateSummaryResult in read_share_group_state_summary_response,
    asks key, part => Request::ReadSummary {
        key,
        includes_first_unfinished: FirstUnfinished::is_asked_for(&part.unknown_tagged_fields),
    }; gets Summary,
    fails with "Unable to read share group state summary"
);
