//! Describing share groups (KIP-932) and managing their start offsets.

use std::sync::Arc;

use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use ottla_wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::share_group_describe_response::{DescribedGroup, Member};
use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};

use super::Admin;
use super::group_description::{GroupDescription, GroupMember, member_partitions};
use super::routing::{in_order_of, known_operations};
use crate::cluster::Node;
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::{TopicPartition, by_topic};

/// A share group's position in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharePartitionOffset {
    /// The offset of the first record whose delivery is not complete.
    pub start_offset: i64,
    /// The epoch of the leader that stored the start offset, if known.
    pub leader_epoch: Option<i32>,
    /// The number of records whose delivery is not complete, if known (KIP-1226).
    pub lag: Option<i64>,
}

impl Admin {
    /// Describes share groups.
    pub async fn describe_share_groups(
        &self,
        groups: &[String],
    ) -> Result<PerItem<String, GroupDescription>, Error> {
        let mut results = Vec::new();
        for group in groups {
            let result = match self.describe_share_group(group).await {
                Ok(description) => Ok(description),
                Err(Error::Api(error)) => Err(error),
                Err(error) => return Err(error),
            };
            results.push((group.clone(), result));
        }
        Ok(results)
    }

    async fn describe_share_group(&self, group: &str) -> Result<GroupDescription, Error> {
        let build = |_| ShareGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            ..ShareGroupDescribeRequest::default()
        };
        let code = |response: &ShareGroupDescribeResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        let entry = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(entry.error_code, entry.error_message.clone())?;
        Ok(to_description(entry, self.coordinator_of(group).await?))
    }

    /// Returns a share group's start offsets, for all of its partitions if `partitions` is `None`.
    /// The result is `None` for a partition without a start offset, in which case the group's
    /// `share.auto.offset.reset` applies.
    pub async fn list_share_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<PerItem<TopicPartition, Option<SharePartitionOffset>>, Error> {
        let topics = partitions.map(|partitions| {
            let keys = partitions.iter().map(|key| (key.clone(), ()));
            let topics = by_topic(keys, |partition, ()| partition).into_iter().map(
                |(topic_name, partitions)| DescribeShareGroupOffsetsRequestTopic {
                    topic_name,
                    partitions,
                    ..DescribeShareGroupOffsetsRequestTopic::default()
                },
            );
            topics.collect()
        });
        let group_request = DescribeShareGroupOffsetsRequestGroup {
            group_id: group.to_owned(),
            topics,
            ..DescribeShareGroupOffsetsRequestGroup::default()
        };
        let build = |_| DescribeShareGroupOffsetsRequest {
            groups: vec![group_request.clone()],
            ..DescribeShareGroupOffsetsRequest::default()
        };
        let code = |response: &DescribeShareGroupOffsetsResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        let entry = response.groups.into_iter().next().ok_or(ErrorCode::UnknownServerError)?;
        ApiError::check(entry.error_code, entry.error_message)?;
        let mut offsets = Vec::new();
        for topic in entry.topics {
            let name: Arc<str> = topic.topic_name.into();
            offsets.extend(topic.partitions.into_iter().map(|entry| {
                let key = TopicPartition::new(Arc::clone(&name), entry.partition_index);
                let offset = SharePartitionOffset {
                    start_offset: entry.start_offset,
                    leader_epoch: Some(entry.leader_epoch).filter(|epoch| *epoch >= 0),
                    lag: Some(entry.lag).filter(|lag| *lag >= 0),
                };
                let offset = Some(offset).filter(|offset| offset.start_offset >= 0);
                (key, ApiError::check(entry.error_code, entry.error_message).map(|()| offset))
            }));
        }
        Ok(offsets)
    }

    /// Sets the start offsets of an empty share group. The outer `ApiError` applies to the whole
    /// group.
    pub async fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &[(TopicPartition, i64)],
    ) -> Result<Result<PerItem<TopicPartition, ()>, ApiError>, Error> {
        let topics = by_topic(offsets.iter().cloned(), |partition_index, start_offset| {
            AlterShareGroupOffsetsRequestPartition {
                partition_index,
                start_offset,
                ..AlterShareGroupOffsetsRequestPartition::default()
            }
        });
        let topic = |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic {
            topic_name,
            partitions,
            ..AlterShareGroupOffsetsRequestTopic::default()
        };
        let request = AlterShareGroupOffsetsRequest {
            group_id: group.to_owned(),
            topics: topics.into_iter().map(topic).collect(),
            ..AlterShareGroupOffsetsRequest::default()
        };
        let build = |_| request.clone();
        let code = |response: &AlterShareGroupOffsetsResponse| response.error_code;
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        if let Err(error) = ApiError::check(response.error_code, response.error_message) {
            return Ok(Err(error));
        }
        let mut results = Vec::new();
        for topic in response.responses {
            let name: Arc<str> = topic.topic_name.into();
            results.extend(topic.partitions.into_iter().map(|entry| {
                let key = TopicPartition::new(Arc::clone(&name), entry.partition_index);
                (key, ApiError::check(entry.error_code, entry.error_message))
            }));
        }
        Ok(Ok(in_order_of(offsets.iter().map(|(key, _)| key.clone()), results)))
    }

    /// Deletes an empty share group's offsets for `topics`. The outer `ApiError` applies to the
    /// whole group.
    pub async fn delete_share_group_offsets(
        &self,
        group: &str,
        topics: &[String],
    ) -> Result<Result<PerItem<String, ()>, ApiError>, Error> {
        let named = topics.iter().map(|topic| DeleteShareGroupOffsetsRequestTopic {
            topic_name: topic.clone(),
            ..DeleteShareGroupOffsetsRequestTopic::default()
        });
        let request = DeleteShareGroupOffsetsRequest {
            group_id: group.to_owned(),
            topics: named.collect(),
            ..DeleteShareGroupOffsetsRequest::default()
        };
        let build = |_| request.clone();
        let code = |response: &DeleteShareGroupOffsetsResponse| response.error_code;
        let (response, _) = self.send_to_coordinator(group, &build, code).await?;
        if let Err(error) = ApiError::check(response.error_code, response.error_message) {
            return Ok(Err(error));
        }
        let results = response.responses.into_iter().map(|entry| {
            (entry.topic_name, ApiError::check(entry.error_code, entry.error_message))
        });
        Ok(Ok(in_order_of(topics.iter().cloned(), results.collect())))
    }
}

fn to_description(group: DescribedGroup, coordinator: Node) -> GroupDescription {
    let member = |member: Member| GroupMember {
        member_id: member.member_id,
        instance_id: None,
        rack_id: member.rack_id,
        client_id: member.client_id,
        host: member.client_host,
        member_epoch: Some(member.member_epoch),
        is_classic: None,
        subscription: member.subscribed_topic_names,
        assignment: member_partitions(
            member
                .assignment
                .topic_partitions
                .into_iter()
                .map(|topic| (topic.topic_name, topic.partitions)),
        ),
        target_assignment: None,
    };
    GroupDescription {
        group_id: group.group_id,
        group_type: "Share".to_owned(),
        protocol_type: "share".to_owned(),
        state: group.group_state,
        assignor: group.assignor_name,
        coordinator,
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: known_operations(group.authorized_operations),
        explanation: None,
    }
}
