//! Looks up and authorizes partitions by topic ID.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_replicas::Partition;
use ottla_security::acl::Operation;
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};

use crate::broker::Broker;
use crate::request::RequestContext;

/// The topics in a request, each looked up once.
pub(super) struct TopicCache<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    image: &'a MetadataImage,
    known: HashMap<Uuid, Result<Arc<str>, ErrorCode>>,
}

impl<'a> TopicCache<'a> {
    pub fn new(broker: &'a Broker, context: &'a RequestContext, image: &'a MetadataImage) -> Self {
        Self { broker, context, image, known: HashMap::new() }
    }

    /// Returns the partition if the member may read it.
    pub fn find(&mut self, id: TopicIdPartition) -> Result<Arc<Partition>, ErrorCode> {
        let TopicIdPartition { topic_id, partition: index } = id;
        let broker = self.broker;
        let context = self.context;
        let image = self.image;
        let name = self.known.entry(topic_id).or_insert_with(|| {
            let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
            if context.is_allowed_on_topic(broker, Operation::Read, &topic.name, 1) {
                Ok(Arc::clone(&topic.name))
            } else {
                Err(ErrorCode::TopicAuthorizationFailed)
            }
        });
        let name = name.as_ref().map_err(|code| *code)?;
        let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        if topic.partition(index).is_none() {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        broker.replicas.find(name, index, image)
    }
}
