//! Separates the partitions that the client may read from those that get an error.

use std::collections::HashSet;
use std::sync::Arc;

use ottla_replicas::fetch_session::PartitionKey;
use ottla_replicas::fetch_session::context::PartitionToRead;
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;

use super::read::PartitionRead;
use super::response::{PartitionResponse, error_data};
use crate::broker::Broker;
use crate::request::RequestContext;

/// Topics that the client may not read. Consumers are authorized per topic, and followers once for
/// the whole cluster.
pub(super) enum UnauthorizedTopics {
    All,
    Topics(HashSet<Arc<str>>),
}

impl UnauthorizedTopics {
    pub(super) fn new(
        broker: &Broker,
        context: &RequestContext,
        is_follower: bool,
        requested: &[PartitionToRead],
    ) -> Self {
        let mut topics = HashSet::new();
        if !broker.permissions.has_authorizer() {
            return Self::Topics(topics);
        }
        if is_follower {
            return if context.is_allowed_on_cluster(broker, Operation::ClusterAction) {
                Self::Topics(topics)
            } else {
                Self::All
            };
        }
        for same in requested.chunk_by(|entry, next| entry.topic == next.topic) {
            if let Some(topic) = &same[0].topic
                && !context.is_allowed_on_topic(broker, Operation::Read, topic, same.len())
            {
                topics.insert(Arc::clone(topic));
            }
        }
        Self::Topics(topics)
    }

    fn contains(&self, topic: Option<&Arc<str>>) -> bool {
        match self {
            Self::All => true,
            Self::Topics(topics) => topic.is_some_and(|topic| topics.contains(topic)),
        }
    }
}

/// Splits the request into partitions to read and partitions with an error.
pub(super) fn split_valid(
    broker: &Broker,
    requested: Vec<PartitionToRead>,
    unauthorized: &UnauthorizedTopics,
) -> (Vec<PartitionRead>, Vec<(PartitionKey, PartitionResponse)>) {
    let image = broker.image();
    let mut reads = Vec::with_capacity(requested.len());
    let mut parts = Vec::new();
    for requested in requested {
        let error = match &requested.topic {
            topic if unauthorized.contains(topic.as_ref()) => ErrorCode::TopicAuthorizationFailed,
            None => ErrorCode::UnknownTopicId,
            Some(name) => {
                let known = image.topics.by_name(name);
                if known.is_some_and(|known| known.partition(requested.key.partition).is_some()) {
                    let topic = Arc::clone(name);
                    reads.push(PartitionRead { requested, topic, outcome: Err(ErrorCode::None) });
                    continue;
                }
                ErrorCode::UnknownTopicOrPartition
            }
        };
        let data = error_data(requested.key.partition, error);
        let part = PartitionResponse { topic: requested.topic, data, slice: None, partition: None };
        parts.push((requested.key, part));
    }
    (reads, parts)
}
