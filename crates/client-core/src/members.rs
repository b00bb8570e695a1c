//! The identity of a consumer group member, and the subscriptions and assignments that members
//! exchange through the coordinator. Performs no I/O.
//!
//! Each serialized message starts with a 16-bit version. An unknown newer version is decoded as the
//! latest known version, which is safe because Kafka only ever appends fields.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use ottla_wire::messages::{
    consumer_protocol_assignment as assignment_message,
    consumer_protocol_subscription as subscription_message,
};
use ottla_wire::{Message, Reader};

use crate::topic_partition::{TopicPartition, by_topic};

/// A consumer's identity within its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// `group.id`.
    pub group_id: String,
    /// The member ID. With the classic protocol, the coordinator assigns it, and it is empty while
    /// the consumer is not in the group. With the consumer protocol, the consumer generates it.
    pub member_id: String,
    /// Generation, or member epoch with the consumer protocol; -1 outside the group.
    pub generation: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

impl GroupMetadata {
    /// Creates metadata with only a group ID, for a consumer that assigns its partitions manually.
    pub fn new(group_id: impl Into<String>) -> Self {
        Self {
            group_id: group_id.into(),
            member_id: String::new(),
            generation: -1,
            instance_id: None,
        }
    }
}

/// A member's subscription, as sent to the group leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// The subscribed topics.
    pub topics: Vec<String>,
    /// The assignor's user data.
    pub user_data: Option<Bytes>,
    /// The partitions that the member owns.
    pub owned: Vec<TopicPartition>,
    /// The generation in which the owned partitions were assigned, if any.
    pub generation: Option<i32>,
    /// `client.rack`.
    pub rack_id: Option<String>,
}

/// Decodes a subscription; `None` if the bytes are malformed.
pub fn subscription(bytes: &Bytes) -> Option<Subscription> {
    let message: ConsumerProtocolSubscription = decode_versioned(bytes)?;
    let mut owned = Vec::new();
    for topic in message.owned_partitions {
        let name: Arc<str> = topic.topic.into();
        let partitions = topic.partitions.into_iter();
        owned.extend(partitions.map(|partition| TopicPartition::new(Arc::clone(&name), partition)));
    }
    Some(Subscription {
        topics: message.topics,
        user_data: message.user_data,
        owned,
        generation: Some(message.generation_id).filter(|generation| *generation >= 0),
        rack_id: message.rack_id,
    })
}

/// Encodes a subscription.
pub fn encode_subscription(subscription: &Subscription) -> Bytes {
    let owned = by_topic(subscription.owned.iter().map(|key| (key.clone(), ())), |p, ()| p);
    let message = ConsumerProtocolSubscription {
        topics: subscription.topics.clone(),
        user_data: subscription.user_data.clone(),
        owned_partitions: owned
            .into_iter()
            .map(|(topic, partitions)| subscription_message::TopicPartition { topic, partitions })
            .collect(),
        generation_id: subscription.generation.unwrap_or(-1),
        rack_id: subscription.rack_id.clone(),
    };
    encode(&message)
}

/// Decodes an assignment, or returns `None` if it is malformed. Empty input is an empty assignment.
pub fn assignment(bytes: &Bytes) -> Option<Vec<TopicPartition>> {
    assignment_with_data(bytes).map(|(partitions, _)| partitions)
}

/// Like [`assignment`], but also returns the assignor's user data.
pub fn assignment_with_data(bytes: &Bytes) -> Option<(Vec<TopicPartition>, Option<Bytes>)> {
    if bytes.is_empty() {
        return Some((Vec::new(), None));
    }
    let message: ConsumerProtocolAssignment = decode_versioned(bytes)?;
    let mut partitions = Vec::new();
    for topic in message.assigned_partitions {
        let name: Arc<str> = topic.topic.into();
        let indexes = topic.partitions.into_iter();
        partitions.extend(indexes.map(|index| TopicPartition::new(Arc::clone(&name), index)));
    }
    partitions.sort();
    Some((partitions, message.user_data))
}

/// Encodes an assignment.
pub fn encode_assignment(partitions: &[TopicPartition]) -> Bytes {
    encode_assignment_with_data(partitions, None)
}

/// Like [`encode_assignment`], but includes the assignor's user data.
pub fn encode_assignment_with_data(
    partitions: &[TopicPartition],
    user_data: Option<Bytes>,
) -> Bytes {
    let topics = by_topic(partitions.iter().map(|key| (key.clone(), ())), |p, ()| p);
    let message = ConsumerProtocolAssignment {
        assigned_partitions: topics
            .into_iter()
            .map(|(topic, partitions)| assignment_message::TopicPartition { topic, partitions })
            .collect(),
        user_data,
    };
    encode(&message)
}

fn decode_versioned<M: Message>(bytes: &Bytes) -> Option<M> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16().ok()?;
    if version < *M::VERSIONS.start() {
        return None;
    }
    M::decode(&mut reader, version.min(*M::VERSIONS.end())).ok()
}

fn encode<M: Message>(message: &M) -> Bytes {
    let version = *M::VERSIONS.end();
    let body = message.encode_to_bytes(version).expect("topic names are shorter than 250 bytes");
    let mut bytes = BytesMut::with_capacity(2 + body.len());
    bytes.put_i16(version);
    bytes.put(body);
    bytes.freeze()
}
