//! The embedded consumer protocol: the subscriptions and assignments carried inside classic
//! protocol messages.
//!
//! The bytes come from clients. As in Kafka, malformed bytes result in `UNKNOWN_SERVER_ERROR`.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_wire::codec::{Message, Reader, encode_numbered, split_number};
use ottla_wire::messages::consumer_protocol_assignment::TopicPartition;
use ottla_wire::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, JoinGroupRequest,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::consumer::state::Member;
use crate::group::Metadata;
use crate::modern::Assignment;

/// The protocol type used by Kafka consumers.
pub(in crate::consumer) const PROTOCOL_TYPE: &str = "consumer";

/// Decodes the subscription in a JoinGroup request. All of a member's protocols carry the same
/// subscription, so only the first is read.
pub(in crate::consumer) fn subscription_of(
    request: &JoinGroupRequest,
) -> Result<ConsumerProtocolSubscription, ErrorCode> {
    let first = request.protocols.first().ok_or(ErrorCode::UnknownServerError)?;
    read(&first.metadata).map_err(|_| ErrorCode::InconsistentGroupProtocol)
}

/// Decodes a message. An unknown newer version is decoded as the latest known version, because it
/// starts with the same fields.
pub(in crate::consumer) fn read<M: Message>(bytes: &Bytes) -> Result<M, ErrorCode> {
    let (version, body) = split_number(bytes).map_err(|_| ErrorCode::UnknownServerError)?;
    let version = version.min(*M::VERSIONS.end());
    M::decode(&mut Reader::new(&body), version).map_err(|_| ErrorCode::UnknownServerError)
}

/// Encodes a classic member's assignment for its SyncGroup response.
pub(in crate::consumer) fn assignment_of(
    member: &Member,
    metadata: &Metadata,
) -> Result<Bytes, ErrorCode> {
    let classic =
        member.details.classic.as_ref().and_then(|classic| classic.supported_protocols.first());
    let protocol = classic.ok_or(ErrorCode::UnknownServerError)?;
    let topics = member.assigned.iter();
    write(
        topics.map(|(topic, partitions)| (*topic, partitions.keys())),
        &protocol.metadata,
        metadata,
    )
}

/// Encodes an assignment using the version of the member's `subscription`.
pub(in crate::consumer) fn write<'a, Partitions: Iterator<Item = &'a i32>>(
    topics: impl Iterator<Item = (Uuid, Partitions)>,
    subscription: &Bytes,
    metadata: &Metadata,
) -> Result<Bytes, ErrorCode> {
    let topics = topics.filter_map(|(topic, partitions)| {
        Some(TopicPartition {
            topic: metadata.name_of(topic)?.to_owned(),
            partitions: partitions.copied().collect(),
        })
    });
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: topics.collect(), user_data: None };
    let (version, _) = split_number(subscription).map_err(|_| ErrorCode::UnknownServerError)?;
    let version = version.clamp(0, *ConsumerProtocolAssignment::VERSIONS.end());
    encode_numbered(version, version, &assignment).map_err(|_| ErrorCode::UnknownServerError)
}

/// Returns an assignment's partitions by topic ID, omitting deleted topics.
pub(in crate::consumer) fn partitions_of(
    assignment: &ConsumerProtocolAssignment,
    metadata: &Metadata,
) -> Assignment {
    let topics: BTreeMap<Uuid, _> = assignment
        .assigned_partitions
        .iter()
        .filter(|topic| !topic.partitions.is_empty())
        .filter_map(|topic| {
            Some((metadata.id_of(&topic.topic)?, topic.partitions.iter().copied().collect()))
        })
        .collect();
    topics
}
