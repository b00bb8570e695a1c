//! Determines partition ownership for the sticky assignors from the members' subscriptions.
//! Performs no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_client_core::{TopicPartition, by_topic};
use ottla_wire::Reader;

use super::{Member, Topics};

/// A member's owned partitions, and the generation in which they were assigned.
type OwnedPartitions = (Vec<TopicPartition>, i32);

/// The member ID of each partition's owner.
pub(super) type Owners<'a> = HashMap<TopicPartition, &'a str>;

/// Returns the owner of each partition, which is the claimant with the newest generation. A
/// partition has no owner if two members of that generation claim it.
pub(super) fn owners<'a>(
    members: &[&'a Member],
    topics: &Topics,
    owned: fn(&Member) -> OwnedPartitions,
) -> Owners<'a> {
    let mut claims: HashMap<TopicPartition, (i32, Option<&str>)> = HashMap::new();
    for member in members {
        let (partitions, generation) = owned(member);
        for partition in partitions {
            let index = usize::try_from(partition.partition).ok();
            let known = topics.get(&*partition.topic).zip(index);
            let exists = known.is_some_and(|(partitions, index)| index < partitions.len());
            let is_subscribed =
                member.subscription.topics.iter().any(|topic| **topic == *partition.topic);
            if !exists || !is_subscribed {
                continue;
            }
            let claim = claims.entry(partition).or_insert((generation, Some(&member.id)));
            if generation > claim.0 {
                *claim = (generation, Some(&member.id));
            } else if generation == claim.0 && claim.1 != Some(&member.id) {
                claim.1 = None;
            }
        }
    }
    claims.into_iter().filter_map(|(key, (_, id))| id.map(|id| (key, id))).collect()
}

/// Returns the partitions that a cooperative member still owns, according to its subscription.
pub(super) fn owned_by_subscription(member: &Member) -> OwnedPartitions {
    let subscription = &member.subscription;
    // Subscriptions before version 2 carry the generation in the assignor's user data.
    let user_data_generation =
        subscription.user_data.as_ref().and_then(|data| Reader::new(data).i32().ok());
    let generation = subscription.generation.or(user_data_generation).unwrap_or(-1);
    (subscription.owned.clone(), generation)
}

/// Returns the partitions that an eager member revoked for this rebalance, according to its user
/// data.
pub(super) fn owned_by_user_data(member: &Member) -> OwnedPartitions {
    let nothing = (Vec::new(), -1);
    let Some(data) = &member.subscription.user_data else { return nothing };
    read_previous(data).unwrap_or(nothing)
}

fn read_previous(data: &Bytes) -> Option<OwnedPartitions> {
    let mut reader = Reader::new(data);
    let topics = reader.array(false, 6, |reader| {
        let topic: Arc<str> = reader.string(false)?.into();
        let indexes = reader.array(false, 4, Reader::i32)?;
        Ok((topic, indexes))
    });
    let mut partitions = Vec::new();
    for (topic, indexes) in topics.ok()? {
        let named = indexes.into_iter().map(|index| TopicPartition::new(Arc::clone(&topic), index));
        partitions.extend(named);
    }
    // The original format has no generation.
    Some((partitions, reader.i32().unwrap_or(-1)))
}

/// Encodes an eager sticky member's previous assignment as user data.
pub(super) fn previous_assignment(owned: &[TopicPartition], generation: i32) -> Option<Bytes> {
    if owned.is_empty() {
        return None;
    }
    let topics = by_topic(owned.iter().map(|key| (key.clone(), ())), |index, ()| index);
    let mut bytes = BytesMut::new();
    bytes.put_i32(i32::try_from(topics.len()).ok()?);
    for (topic, indexes) in topics {
        bytes.put_i16(i16::try_from(topic.len()).ok()?);
        bytes.put_slice(topic.as_bytes());
        bytes.put_i32(i32::try_from(indexes.len()).ok()?);
        indexes.into_iter().for_each(|index| bytes.put_i32(index));
    }
    bytes.put_i32(generation);
    Some(bytes.freeze())
}
