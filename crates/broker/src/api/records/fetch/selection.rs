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
pub(super) enum Unreadable {
    All,
    Topics(HashSet<Arc<str>>),
}

impl Unreadable {
    pub(super) fn of(
        broker: &Broker,
        context: &RequestContext,
        is_follower: bool,
        asked: &[PartitionToRead],
    ) -> Self {
        let mut topics = HashSet::new();
        if !broker.permissions.are_checked() {
            return Self::Topics(topics);
        }
        if is_follower {
            return if context.is_allowed_on_cluster(broker, Operation::ClusterAction) {
                Self::Topics(topics)
            } else {
                Self::All
            };
        }
        for same in asked.chunk_by(|one, next| one.topic == next.topic) {
            if let Some(topic) = &same[0].topic
                && !context.is_allowed_on_topic(broker, Operation::Read, topic, same.len())
            {
                topics.insert(Arc::clone(topic));
            }
        }
        Self::Topics(topics)
    }

    fn has(&self, topic: Option<&Arc<str>>) -> bool {
        match self {
            Self::All => true,
            Self::Topics(topics) => topic.is_some_and(|topic| topics.contains(topic)),
        }
    }
}

/// Splits the request into partitions to read and partitions with an error.
pub(super) fn sort_out(
    broker: &Broker,
    asked: Vec<PartitionToRead>,
    unreadable: &Unreadable,
) -> (Vec<PartitionRead>, Vec<(PartitionKey, PartitionResponse)>) {
    let image = broker.image();
    let mut readings = Vec::with_capacity(asked.len());
    let mut parts = Vec::new();
    for asked in asked {
        let error = match &asked.topic {
            topic if unreadable.has(topic.as_ref()) => ErrorCode::TopicAuthorizationFailed,
            None => ErrorCode::UnknownTopicId,
            Some(name) => {
                let known = image.topics.by_name(name);
                if known.is_some_and(|known| known.partition(asked.key.partition).is_some()) {
                    let topic = Arc::clone(name);
                    readings.push(PartitionRead { asked, topic, outcome: Err(ErrorCode::None) });
                    continue;
                }
                ErrorCode::UnknownTopicOrPartition
            }
        };
        let data = error_data(asked.key.partition, error);
        let part = PartitionResponse { topic: asked.topic, data, slice: None, partition: None };
        parts.push((asked.key, part));
    }
    (readings, parts)
}
