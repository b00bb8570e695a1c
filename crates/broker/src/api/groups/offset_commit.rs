//! OffsetCommit.
//!
//! - v2–4: retention time in the request
//! - v6: leader epochs
//! - v7: static members
//! - v9: consumer rebalance protocol
//! - v10: topic IDs instead of names
//!
//! Unknown partitions are rejected here, and the rest go to the coordinator.

use std::collections::HashMap;

use ottla_group_coordinator::{Body, Response};
use ottla_metadata::MetadataImage;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::messages::offset_commit_request::OffsetCommitRequestTopic;
use ottla_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ottla_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn offset_commit(
    broker: &Broker,
    context: &RequestContext,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        let unauthorized = |topic| error_result(topic, ErrorCode::GroupAuthorizationFailed);
        let topics = request.topics.iter().map(unauthorized).collect();
        return OffsetCommitResponse { topics, ..OffsetCommitResponse::default() };
    }
    let by_id = context.version >= 10;
    let may_read =
        |topic: &str| context.is_allowed(broker, Operation::Read, ResourceType::Topic, topic);
    let mut topics = ValidatedTopics::default();
    {
        let image = broker.image();
        for topic in std::mem::take(&mut request.topics) {
            topics.validate(&image, topic, by_id, may_read);
        }
    }
    let ValidatedTopics { accepted, mut results } = topics;
    if !accepted.is_empty() {
        request.topics = accepted;
        let group_id = request.group_id.clone();
        let requested = request.topics.clone();
        match context.call_group(broker, &group_id, Body::OffsetCommit(request)).await {
            // Nothing was rejected locally, so keep the topics as the request listed them.
            Ok(Response::OffsetCommit(response)) if results.topics.is_empty() => {
                results.topics = response.topics;
            }
            Ok(Response::OffsetCommit(response)) => {
                for topic in response.topics {
                    results.add(topic);
                }
            }
            Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
            Err(code) => {
                for topic in requested {
                    results.add(error_result(&topic, code));
                }
            }
        }
    }
    OffsetCommitResponse { topics: results.topics, ..OffsetCommitResponse::default() }
}

/// A request's topics, split into valid topics for the coordinator and error results for the rest.
#[derive(Default)]
struct ValidatedTopics {
    accepted: Vec<OffsetCommitRequestTopic>,
    results: ResponseTopics,
}

impl ValidatedTopics {
    fn validate(
        &mut self,
        image: &MetadataImage,
        mut topic: OffsetCommitRequestTopic,
        by_id: bool,
        may_read: impl Fn(&str) -> bool,
    ) {
        let found = if by_id {
            image.topics.by_id(topic.topic_id)
        } else {
            image.topics.by_name(&topic.name)
        };
        let name = found.map_or(topic.name.as_str(), |found| &*found.name);
        // An unknown topic ID has no name to authorize.
        if (!by_id || found.is_some()) && !may_read(name) {
            self.results.add(error_result(&topic, ErrorCode::TopicAuthorizationFailed));
            return;
        }
        let Some(found) = found else {
            let code =
                if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
            self.results.add(error_result(&topic, code));
            return;
        };
        topic.name = found.name.to_string();
        // Offsets are stored with the topic ID, so that a recreated topic with the same name does
        // not inherit them.
        topic.topic_id = found.id;
        let (known, unknown): (Vec<_>, Vec<_>) = std::mem::take(&mut topic.partitions)
            .into_iter()
            .partition(|partition| found.partition(partition.partition_index).is_some());
        if !unknown.is_empty() {
            topic.partitions = unknown;
            self.results.add(error_result(&topic, ErrorCode::UnknownTopicOrPartition));
        }
        if !known.is_empty() {
            topic.partitions = known;
            self.accepted.push(topic);
        }
    }
}

fn error_result(topic: &OffsetCommitRequestTopic, code: ErrorCode) -> OffsetCommitResponseTopic {
    let partition = |index| OffsetCommitResponsePartition {
        partition_index: index,
        error_code: code.code(),
        ..OffsetCommitResponsePartition::default()
    };
    OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(|known| partition(known.partition_index)).collect(),
        ..OffsetCommitResponseTopic::default()
    }
}

/// Response topics, merged so that each topic appears once.
#[derive(Default)]
struct ResponseTopics {
    topics: Vec<OffsetCommitResponseTopic>,
    /// Index into `topics`, keyed by topic name, or by ID if the name is empty.
    indexes: HashMap<(String, Option<Uuid>), usize>,
}

impl ResponseTopics {
    fn add(&mut self, topic: OffsetCommitResponseTopic) {
        let id = topic.name.is_empty().then_some(topic.topic_id);
        let position = self.indexes.entry((topic.name.clone(), id)).or_insert(self.topics.len());
        match self.topics.get_mut(*position) {
            Some(known) => known.partitions.extend(topic.partitions),
            None => self.topics.push(topic),
        }
    }
}
