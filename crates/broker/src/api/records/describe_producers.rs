//! DescribeProducers, version 0 (KIP-664).
//!
//! Lists the producers that have state in a partition's log.

use ottla_metadata::topic_name;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use ottla_wire::messages::{DescribeProducersRequest, DescribeProducersResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

/// Lists each partition's active producers.
pub(crate) async fn describe_producers(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let image = broker.image();
    let topics = request.topics.into_iter().map(|topic| {
        let name = topic.name.as_str();
        let code = match image.topics.by_name(name) {
            _ if topic_name::check(name).is_err() => Some(ErrorCode::InvalidTopicException),
            _ if !context.is_allowed(broker, Operation::Read, ResourceType::Topic, name) => {
                Some(ErrorCode::TopicAuthorizationFailed)
            }
            Some(_) => None,
            None => Some(ErrorCode::UnknownTopicOrPartition),
        };
        let error = code.map(|code| (code, message(code, name)));
        let partitions = topic
            .partition_indexes
            .iter()
            .map(|index| match &error {
                None => producers(broker, &topic.name, *index),
                Some((code, message)) => PartitionResponse {
                    error_message: Some(message.clone()),
                    ..failed(*index, *code)
                },
            })
            .collect();
        TopicResponse { name: topic.name, partitions, ..TopicResponse::default() }
    });
    DescribeProducersResponse { topics: topics.collect(), ..Default::default() }
}

/// Returns the error message for a topic: why its name is invalid, or else the error code's default
/// message.
fn message(code: ErrorCode, topic: &str) -> String {
    topic_name::check(topic).err().unwrap_or_else(|| code.message().to_owned())
}

fn producers(broker: &Broker, topic: &str, index: i32) -> PartitionResponse {
    let found = broker
        .replicas
        .find(topic, index, &broker.image())
        .and_then(|partition| partition.active_producers());
    let producers = match found {
        Ok(producers) => producers,
        Err(code) => return failed(index, code),
    };
    let active = producers.into_iter().map(|producer| ProducerState {
        producer_id: producer.producer_id,
        producer_epoch: i32::from(producer.producer_epoch.0),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp,
        coordinator_epoch: producer.coordinator_epoch.0,
        current_txn_start_offset: producer.current_transaction_start_offset,
        ..ProducerState::default()
    });
    PartitionResponse {
        partition_index: index,
        active_producers: active.collect(),
        ..PartitionResponse::default()
    }
}

fn failed(partition_index: i32, code: ErrorCode) -> PartitionResponse {
    PartitionResponse { partition_index, error_code: code.code(), ..Default::default() }
}
