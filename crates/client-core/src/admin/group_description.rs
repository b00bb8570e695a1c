//! Describes groups and their members. Uses ConsumerGroupDescribe, or DescribeGroups for classic
//! groups and older brokers.

use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest,
    DescribeGroupsResponse,
};
use ottla_wire::messages::{
    consumer_group_describe_response as modern_response,
    describe_groups_response as classic_response,
};
use ottla_wire::{ErrorCode, GroupExplanation, Message as _};

use super::Admin;
use super::routing::known_operations;
use crate::cluster::{Node, Target};
use crate::error::{ApiError, Error, PerItem};
use crate::members;
use crate::topic_partition::TopicPartition;

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// The group ID.
    pub group_id: String,
    /// `Classic` or `Consumer`.
    pub group_type: String,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The group state, such as `Stable`, `Empty` or `Dead`.
    pub state: String,
    /// The name of the assignor in use, or empty if there is none.
    pub assignor: String,
    /// The group coordinator.
    pub coordinator: Node,
    /// Group epoch (KIP-848 groups).
    pub group_epoch: Option<i32>,
    /// Epoch of the target assignment (KIP-848 groups).
    pub assignment_epoch: Option<i32>,
    /// The members of the group.
    pub members: Vec<GroupMember>,
    /// Operations that the caller is authorized for, as Kafka's bit field; `None` when unknown.
    pub authorized_operations: Option<i32>,
    /// Rebalance reasons, offset expiry and consumption rate. Set only by
    /// [`Admin::explain_groups`], and only if the coordinator is an Ottla broker.
    pub explanation: Option<GroupExplanation>,
}

/// A group member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The member ID.
    pub member_id: String,
    /// `group.instance.id`, for static members.
    pub instance_id: Option<String>,
    /// The member's `client.rack`, if known.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// The client's address, with a leading `/` as in Kafka.
    pub host: String,
    /// Member epoch (KIP-848 groups).
    pub member_epoch: Option<i32>,
    /// True if a member of a KIP-848 group uses the classic protocol.
    pub is_classic: Option<bool>,
    /// The subscribed topics, or empty if unknown.
    pub subscription: Vec<String>,
    /// The partitions that the member owns.
    pub assignment: MemberPartitions,
    /// Partitions in the target assignment (KIP-848 groups).
    pub target_assignment: Option<MemberPartitions>,
}

/// The partitions assigned to a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberPartitions {
    /// The partitions, sorted; empty for protocols other than `consumer`.
    pub partitions: Vec<TopicPartition>,
    /// The serialized assignment (classic groups only).
    pub raw: Bytes,
}

impl Admin {
    /// Describes groups. As in Kafka's admin client, the result for a nonexistent group is
    /// `GROUP_ID_NOT_FOUND`.
    pub async fn describe_groups(
        &self,
        groups: &[String],
    ) -> Result<PerItem<String, GroupDescription>, Error> {
        self.describe_all(groups, &[]).await
    }

    /// Like [`Admin::describe_groups`], but also requests [`GroupDescription::explanation`]. This
    /// is an Ottla extension to the protocol, so other coordinators omit it.
    pub async fn explain_groups(
        &self,
        groups: &[String],
    ) -> Result<PerItem<String, GroupDescription>, Error> {
        self.describe_all(groups, &[GroupExplanation::question()]).await
    }

    /// Describes groups, adding the tagged fields `tagged_fields` to each request whose version supports
    /// them.
    async fn describe_all(
        &self,
        groups: &[String],
        tagged_fields: &[RawTaggedField],
    ) -> Result<PerItem<String, GroupDescription>, Error> {
        let mut results = Vec::new();
        for group in groups {
            let consumer_group = match self.describe_consumer_group(group, tagged_fields).await {
                Err(Error::UnsupportedVersion { .. }) => Err(None),
                Err(Error::Api(error)) => match error.code {
                    ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion => Err(None),
                    _ => Err(Some(error)),
                },
                Err(error) => return Err(error),
                Ok(description) => Ok(description),
            };
            let result = match consumer_group {
                Ok(description) => Ok(description),
                Err(Some(error)) => Err(error),
                Err(None) => match self.describe_classic_group(group, tagged_fields).await {
                    Ok(description) => Ok(description),
                    Err(Error::Api(error)) => Err(error),
                    Err(error) => return Err(error),
                },
            };
            results.push((group.clone(), result));
        }
        Ok(results)
    }

    async fn describe_consumer_group(
        &self,
        group: &str,
        tagged_fields: &[RawTaggedField],
    ) -> Result<GroupDescription, Error> {
        let build = |_| ConsumerGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            unknown_tagged_fields: tagged_fields.to_vec(),
            ..ConsumerGroupDescribeRequest::default()
        };
        let code = |response: &ConsumerGroupDescribeResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        let described = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(described.error_code, described.error_message.clone())?;
        let coordinator = self.coordinator_of(group).await?;
        consumer_group_description(described, coordinator)
    }

    async fn describe_classic_group(
        &self,
        group: &str,
        tagged_fields: &[RawTaggedField],
    ) -> Result<GroupDescription, Error> {
        let build = |version| DescribeGroupsRequest {
            groups: vec![group.to_owned()],
            unknown_tagged_fields: if DescribeGroupsRequest::is_flexible(version) {
                tagged_fields.to_vec()
            } else {
                Vec::new()
            },
            ..DescribeGroupsRequest::default()
        };
        let code = |response: &DescribeGroupsResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        let described = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(described.error_code, described.error_message.clone())?;
        // Before version 6 a group that does not exist is described as dead.
        if described.group_state == "Dead" {
            let message = Some(format!("Group {group} not found."));
            return Err(ApiError { code: ErrorCode::GroupIdNotFound, message }.into());
        }
        let coordinator = self.coordinator_of(group).await?;
        classic_group_description(described, coordinator)
    }

    pub(super) async fn coordinator_of(&self, group: &str) -> Result<Node, Error> {
        let node = self.cluster().find_coordinator(&Target::Group(group.to_owned())).await?;
        // FindCoordinator responses omit the rack, so prefer the node from the metadata.
        Ok(self.cluster().metadata().nodes.get(&node.id).cloned().unwrap_or(node))
    }
}

fn consumer_group_description(
    group: modern_response::DescribedGroup,
    coordinator: Node,
) -> Result<GroupDescription, Error> {
    let topics = |assignment: modern_response::Assignment| {
        let topics = assignment.topic_partitions.into_iter();
        topics.map(|topic| (topic.topic_name, topic.partitions))
    };
    let member = |member: modern_response::Member| GroupMember {
        member_id: member.member_id,
        instance_id: member.instance_id,
        rack_id: member.rack_id,
        client_id: member.client_id,
        host: member.client_host,
        member_epoch: Some(member.member_epoch),
        is_classic: match member.member_type {
            0 => Some(true),
            1 => Some(false),
            _ => None,
        },
        subscription: member.subscribed_topic_names,
        assignment: member_partitions(topics(member.assignment)),
        target_assignment: Some(member_partitions(topics(member.target_assignment))),
    };
    Ok(GroupDescription {
        explanation: decode_explanation(&group.unknown_tagged_fields, &coordinator)?,
        group_id: group.group_id,
        group_type: "Consumer".to_owned(),
        protocol_type: "consumer".to_owned(),
        state: group.group_state,
        assignor: group.assignor_name,
        coordinator,
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: known_operations(group.authorized_operations),
    })
}

fn decode_explanation(
    fields: &[RawTaggedField],
    coordinator: &Node,
) -> Result<Option<GroupExplanation>, Error> {
    GroupExplanation::find(fields).map_err(|error| Error::Malformed {
        api: "DescribeGroups",
        address: format!("{}:{}", coordinator.host, coordinator.port),
        detail: error.to_string(),
    })
}

/// Builds an assignment from topic names and partition indexes.
pub(super) fn member_partitions(
    topics: impl Iterator<Item = (String, Vec<i32>)>,
) -> MemberPartitions {
    let mut partitions = Vec::new();
    for (name, indexes) in topics {
        let name: Arc<str> = name.into();
        let keys = indexes.into_iter();
        partitions.extend(keys.map(|partition| TopicPartition::new(Arc::clone(&name), partition)));
    }
    partitions.sort();
    MemberPartitions { partitions, raw: Bytes::new() }
}

fn classic_group_description(
    group: classic_response::DescribedGroup,
    coordinator: Node,
) -> Result<GroupDescription, Error> {
    // A group that only commits offsets has an empty protocol type, but is still a consumer group.
    let is_consumer = matches!(group.protocol_type.as_str(), "consumer" | "");
    let member = |member: classic_response::DescribedGroupMember| {
        let assignment = is_consumer.then(|| members::assignment(&member.member_assignment));
        let subscription =
            is_consumer.then(|| members::subscription(&member.member_metadata)).flatten();
        GroupMember {
            member_id: member.member_id,
            instance_id: member.group_instance_id,
            rack_id: subscription.as_ref().and_then(|known| known.rack_id.clone()),
            client_id: member.client_id,
            host: member.client_host,
            member_epoch: None,
            is_classic: None,
            subscription: subscription.map(|known| known.topics).unwrap_or_default(),
            assignment: MemberPartitions {
                partitions: assignment.flatten().unwrap_or_default(),
                raw: member.member_assignment,
            },
            target_assignment: None,
        }
    };
    Ok(GroupDescription {
        explanation: decode_explanation(&group.unknown_tagged_fields, &coordinator)?,
        group_id: group.group_id,
        group_type: "Classic".to_owned(),
        protocol_type: group.protocol_type,
        state: group.group_state,
        assignor: group.protocol_data,
        coordinator,
        group_epoch: None,
        assignment_epoch: None,
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: known_operations(group.authorized_operations),
    })
}
