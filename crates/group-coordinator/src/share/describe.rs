//! Handles ShareGroupDescribe (KIP-932).

use ottla_state_machine::{Decision, Token};
use ottla_wire::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use ottla_wire::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};

use super::state::{Member, Share, ShareGroup};
use crate::assignor::simple;
use crate::coordinator::GroupCoordinator;
use crate::group::Metadata;
use crate::request::Response;

impl GroupCoordinator {
    pub(crate) fn describe_share_groups(
        &self,
        token: Token,
        request: &ShareGroupDescribeRequest,
    ) -> Decision<Self> {
        let groups =
            request.group_ids.iter().map(|group_id| match self.modern_group::<Share>(group_id) {
                Ok(group) => self.describe_share_group(group),
                Err(error) => DescribedGroup {
                    error_code: error.code.code(),
                    error_message: Some(error.message),
                    group_id: group_id.clone(),
                    ..DescribedGroup::default()
                },
            });
        let response = ShareGroupDescribeResponse {
            groups: groups.collect(),
            ..ShareGroupDescribeResponse::default()
        };
        Decision::answer(token, Response::ShareGroupDescribe(response))
    }

    fn describe_share_group(&self, group: &ShareGroup) -> DescribedGroup {
        let members = group.members.values();
        DescribedGroup {
            group_id: group.id.clone(),
            group_state: group.state().name().to_owned(),
            group_epoch: group.epoch.0,
            assignment_epoch: group.target_epoch.0,
            assignor_name: simple::NAME.to_owned(),
            members: members.map(|member| describe(member, self.metadata())).collect(),
            ..DescribedGroup::default()
        }
    }
}

/// Describes a member, omitting partitions of deleted topics.
fn describe(member: &Member, metadata: &Metadata) -> DescribedMember {
    let topics = member.assigned.iter().filter_map(|(topic, partitions)| {
        Some(TopicPartitions {
            topic_id: *topic,
            topic_name: metadata.name_of(*topic)?.to_owned(),
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        })
    });
    DescribedMember {
        member_id: member.id.clone(),
        rack_id: member.rack_id.clone(),
        member_epoch: member.epoch.0,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topic_names: member.details.topics.iter().cloned().collect(),
        assignment: Assignment { topic_partitions: topics.collect(), ..Assignment::default() },
        ..DescribedMember::default()
    }
}
