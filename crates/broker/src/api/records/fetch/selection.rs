//! Separates the partitions that the client may read from those that get an error.

use std::collections::HashSet;
use std::sync::Arc;

use ottla_replicas::fetch_session::PartitionKey;
use ottla_replicas::fetch_session::context::PartitionToRead;
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;

use super::params::FetchParams;
use super::read::PartitionRead;
use super::response::{PartitionResponse, ReadProgress, error_data};
use crate::broker::Broker;
use crate::request::RequestContext;

/// Topics that the client may not read. Consumers are authorized per topic, and followers once for
/// the whole cluster.
enum UnauthorizedTopics {
    All,
    Topics(HashSet<Arc<str>>),
}

impl UnauthorizedTopics {
    fn new(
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

/// The partitions that a request has examined.
#[derive(Default)]
pub(super) struct Selection {
    pub reads: Vec<PartitionRead>,
    pub rejected: Vec<(PartitionKey, PartitionResponse)>,
}

impl Selection {
    /// Adds each partition either to those to read or to those with an error.
    pub(super) fn add(
        &mut self,
        broker: &Broker,
        context: &RequestContext,
        params: &FetchParams,
        requested: Vec<PartitionToRead>,
    ) {
        let unauthorized =
            UnauthorizedTopics::new(broker, context, params.replica.is_some(), &requested);
        let image = broker.image();
        self.reads.reserve(requested.len());
        for requested in requested {
            let error = match &requested.topic {
                topic if unauthorized.contains(topic.as_ref()) => {
                    ErrorCode::TopicAuthorizationFailed
                }
                None => ErrorCode::UnknownTopicId,
                Some(name) => {
                    let known = image.topics.by_name(name);
                    if known.is_some_and(|known| known.partition(requested.key.partition).is_some())
                    {
                        self.reads.push(PartitionRead {
                            topic: Arc::clone(name),
                            requested,
                            outcome: Err(ErrorCode::None),
                            first_high_watermark: None,
                        });
                        continue;
                    }
                    ErrorCode::UnknownTopicOrPartition
                }
            };
            let response = PartitionResponse {
                topic: requested.topic,
                data: error_data(requested.key.partition, error),
                slice: None,
                partition: None,
                progress: ReadProgress::Active,
            };
            self.rejected.push((requested.key, response));
        }
    }
}
