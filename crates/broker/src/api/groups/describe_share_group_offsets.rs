//! DescribeShareGroupOffsets (KIP-932): reads the start offsets of share partitions from the share
//! coordinators.
//!
//! Version 1 adds the lag (KIP-1226). A client can also request each partition's [`FirstUnfinished`].

use std::collections::{BTreeMap, HashMap};

use ottla_group_coordinator::{Body, Response};
use ottla_metadata::share_progress::FirstUnfinished;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::additions::Addition as _;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use ottla_wire::messages::read_share_group_state_summary_request::{
    PartitionData, ReadStateSummaryData,
};
use ottla_wire::messages::read_share_group_state_summary_response::PartitionResult;
use ottla_wire::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    ReadShareGroupStateSummaryRequest,
};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};

use super::end_offsets::end_offsets;
use super::share_group_state::is_enabled;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Sentinel for an unset offset or an unknown lag.
const UNKNOWN: i64 = -1;

pub(crate) async fn describe_share_group_offsets(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    let question = FirstUnfinished::is_asked_for(&request.unknown_tagged_fields)
        .then(FirstUnfinished::question);
    for group in request.groups {
        let group_id = group.group_id.clone();
        // Only errors from the coordinator include a message.
        let (topics, has_message) = if !is_enabled(broker) {
            (Err(ErrorCode::UnsupportedVersion), false)
        } else if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
            (Err(ErrorCode::GroupAuthorizationFailed), false)
        } else {
            let topics = describe(broker, context, group, question.as_slice()).await;
            let has_failed = topics.is_err();
            (topics, has_failed)
        };
        let code = topics.as_ref().err().copied().unwrap_or(ErrorCode::None);
        response.groups.push(DescribeShareGroupOffsetsResponseGroup {
            group_id,
            topics: topics.unwrap_or_default(),
            error_code: code.code(),
            error_message: has_message.then(|| code.message().to_owned()),
            ..DescribeShareGroupOffsetsResponseGroup::default()
        });
    }
    response
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    group: DescribeShareGroupOffsetsRequestGroup,
    questions: &[RawTaggedField],
) -> Result<Vec<DescribeShareGroupOffsetsResponseTopic>, ErrorCode> {
    let mut rejected = Vec::new();
    let requested = match group.topics {
        Some(topics) => resolve_partitions(broker, context, topics, &mut rejected),
        None => all_partitions(broker, context, &group.group_id).await?,
    };
    let mut topics = summary(broker, group.group_id, requested, questions).await;
    topics.extend(rejected);
    Ok(topics)
}

/// The topic name and partition indexes for each topic ID.
type RequestedPartitions = BTreeMap<Uuid, (String, Vec<i32>)>;

/// Resolves the requested partitions. Results for unauthorized and nonexistent topics are added to
/// `rejected`.
fn resolve_partitions(
    broker: &Broker,
    context: &RequestContext,
    topics: Vec<DescribeShareGroupOffsetsRequestTopic>,
    rejected: &mut Vec<DescribeShareGroupOffsetsResponseTopic>,
) -> RequestedPartitions {
    let image = broker.image();
    let mut requested = RequestedPartitions::new();
    for topic in topics {
        let name = topic.topic_name;
        let may_describe =
            context.is_allowed(broker, Operation::Describe, ResourceType::Topic, &name);
        let code = match (may_describe, image.topics.id_of(&name)) {
            (true, Some(id)) => {
                requested.insert(id, (name, topic.partitions));
                continue;
            }
            (true, None) => ErrorCode::None,
            (false, _) => ErrorCode::TopicAuthorizationFailed,
        };
        let partitions = topic.partitions.iter().map(|index| error_result(*index, code));
        rejected.push(DescribeShareGroupOffsetsResponseTopic {
            partitions: partitions.collect(),
            topic_name: name,
            ..DescribeShareGroupOffsetsResponseTopic::default()
        });
    }
    requested
}

/// Returns all of the group's initialized partitions, omitting topics that the client may not
/// describe.
async fn all_partitions(
    broker: &Broker,
    context: &RequestContext,
    group_id: &str,
) -> Result<RequestedPartitions, ErrorCode> {
    let body = Body::SharePartitions(group_id.to_owned());
    let partitions = match context.call_group(broker, group_id, body).await? {
        Response::SharePartitions(partitions) => partitions,
        other => unreachable!("unexpected coordinator response: {other:?}"),
    };
    let image = broker.image();
    let topics = partitions.into_iter().filter_map(|(id, partitions)| {
        let name = image.topics.by_id(id)?.name.to_string();
        context
            .is_allowed_quietly(broker, Operation::Describe, ResourceType::Topic, &name)
            .then(|| (id, (name, partitions.into_iter().collect())))
    });
    Ok(topics.collect())
}

/// Reads the partitions from their share coordinators, which also answer the `questions`.
async fn summary(
    broker: &Broker,
    group_id: String,
    mut requested: RequestedPartitions,
    questions: &[RawTaggedField],
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    if requested.is_empty() {
        return Vec::new();
    }
    let topics = requested.iter().map(|(topic_id, (_, partitions))| ReadStateSummaryData {
        topic_id: *topic_id,
        partitions: partitions
            .iter()
            .map(|partition| PartitionData {
                partition: *partition,
                unknown_tagged_fields: questions.to_vec(),
                ..PartitionData::default()
            })
            .collect(),
        ..ReadStateSummaryData::default()
    });
    let request = ReadShareGroupStateSummaryRequest {
        group_id,
        topics: topics.collect(),
        ..ReadShareGroupStateSummaryRequest::default()
    };
    let results = broker.persister.read_summary(request).await.results;
    let started = results.iter().flat_map(|topic| {
        let name = requested.get(&topic.topic_id).map_or("", |(name, _)| name.as_str());
        let started = topic.partitions.iter().filter(|result| has_lag(result));
        started.map(move |result| TopicPartition::new(name, result.partition))
    });
    let ends = end_offsets(broker, started.collect()).await;
    let topics = results.into_iter().map(|topic| {
        let (topic_name, _) = requested.remove(&topic.topic_id).unwrap_or_default();
        let partitions = topic.partitions.into_iter();
        DescribeShareGroupOffsetsResponseTopic {
            partitions: partitions
                .map(|result| describe_partition(&topic_name, &result, &ends))
                .collect(),
            topic_name,
            topic_id: topic.topic_id,
            ..DescribeShareGroupOffsetsResponseTopic::default()
        }
    });
    topics.collect()
}

/// Returns true if the lag can be computed, which requires a start offset and a delivery-complete
/// count.
fn has_lag(result: &PartitionResult) -> bool {
    result.error_code == ErrorCode::None.code()
        && result.start_offset != UNKNOWN
        && result.delivery_complete_count != -1
}

fn describe_partition(
    topic: &str,
    result: &PartitionResult,
    ends: &HashMap<TopicPartition, Result<i64, ErrorCode>>,
) -> DescribeShareGroupOffsetsResponsePartition {
    match ErrorCode::from_code(result.error_code) {
        ErrorCode::None => {}
        // A partition that does not exist has no start offset.
        ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidRequest => {
            return error_result(result.partition, ErrorCode::None);
        }
        // Kafka reports "no start offset" here too, which a client cannot distinguish from a group
        // that has not started consuming.
        _ => return error_result(result.partition, ErrorCode::CoordinatorNotAvailable),
    }
    let lag = match ends.get(&TopicPartition::new(topic, result.partition)) {
        Some(Ok(end)) => end - result.start_offset - i64::from(result.delivery_complete_count),
        Some(Err(code)) => return error_result(result.partition, *code),
        None => UNKNOWN,
    };
    let answers =
        result.unknown_tagged_fields.iter().filter(|field| field.tag == FirstUnfinished::TAG);
    DescribeShareGroupOffsetsResponsePartition {
        partition_index: result.partition,
        start_offset: result.start_offset,
        leader_epoch: result.leader_epoch,
        lag,
        unknown_tagged_fields: answers.cloned().collect(),
        ..DescribeShareGroupOffsetsResponsePartition::default()
    }
}

fn error_result(
    partition_index: i32,
    code: ErrorCode,
) -> DescribeShareGroupOffsetsResponsePartition {
    DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: UNKNOWN,
        lag: UNKNOWN,
        error_code: code.code(),
        error_message: (code != ErrorCode::None).then(|| code.message().to_owned()),
        ..DescribeShareGroupOffsetsResponsePartition::default()
    }
}
